//! An account gains nothing from its configuration or its PID file. These tests need root.

use super::*;
use std::os::unix::fs::{chown, lchown};
use std::os::unix::process::CommandExt;

const ACCOUNT: u32 = 61_001;
const OTHER_ACCOUNT: u32 = 61_002;

/// Returns a site with the account's directory `home`, and root's directory `private`.
fn site() -> Option<Site> {
    let site = rustix::process::geteuid().is_root().then(Site::new)?;
    for (name, mode) in [("", 0o755), ("home", 0o755), ("private", 0o700)] {
        fs::create_dir_all(site.path(name)).unwrap();
        site.chmod(name, mode);
    }
    chown(site.path("home"), Some(ACCOUNT), None).unwrap();
    Some(site)
}

fn write(site: &Site, name: &str, owner: u32, text: &str) {
    let mut file = fs::File::create(site.path(name)).unwrap();
    site.chmod(name, 0o755);
    chown(site.path(name), Some(owner), None).unwrap();
    let text = text.replace("DIR", site.dir.path().to_str().unwrap());
    std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
}

async fn run(site: &Site, step: &str) -> ActionResult {
    let text = format!(
        "metadata:\n  name: revive\n  version: \"1.0.0\"\n  idempotent: true\n  description: The shop \
         does not respond and its health check fails again and again. Repairs its files.\n\
         steps: [{{ name: it, {} }}, {{ name: last, type: command, argv: [shopctl] }}]\n\
         verification: [{{ name: works, type: condition, condition: \"true\" }}]\n\
         no_rollback_reason: None is needed.\n",
        step.replace("DIR", site.dir.path().to_str().unwrap())
    );
    let playbook = hale_playbooks::parse("revive.yaml", &text).unwrap();
    site.perform(&playbook.steps[0]).await
}

#[tokio::test]
async fn no_form_of_nginx_test_creates_a_file_that_its_author_could_not() {
    let nginx = "[nginx, -t, -e, stderr, -c, DIR/nginx.conf]";
    for step in [
        format!("type: service, operation: test_config, argv: {nginx}"),
        format!("type: command, argv: {nginx}"),
        format!("{EDIT}, validate: {nginx}"),
        "type: service, operation: test_config, argv: [sh, DIR/check]".to_owned(),
    ] {
        let Some(site) = site() else { return };
        write(
            &site,
            "check",
            0,
            "#!/bin/sh\nexec nginx -t -e stderr -c DIR/nginx.conf\n",
        );
        write(
            &site,
            "nginx.conf",
            0,
            "pid DIR/home/pid; events {} include *.part;",
        );
        write(&site, "log.part", ACCOUNT, "error_log DIR/private/marker;");
        let refused = run(&site, &step).await;
        assert_eq!(refused.status, StepStatus::Failed, "{step}");
        assert!(
            format!("{refused:?}").contains("Permission denied"),
            "{refused:?}"
        );
        assert!(!site.path("private/marker").exists(), "{step}");

        write(&site, "log.part", ACCOUNT, "error_log DIR/home/log;");
        assert_eq!(
            run(&site, &step).await.status,
            StepStatus::Success,
            "{step}"
        );
        assert_eq!(site.attributes("home/log").0, ACCOUNT);

        write(&site, "log.part", 0, "error_log DIR/private/marker;");
        assert_eq!(
            run(&site, &step).await.status,
            StepStatus::Success,
            "{step}"
        );
        assert!(site.path("private/marker").exists(), "{step}");
    }
}

#[tokio::test]
async fn an_account_that_can_add_an_include_controls_a_configuration_and_two_accounts_are_refused()
{
    let Some(site) = site() else { return };
    let step = "type: service, operation: test_config, argv: [cat, DIR/main.conf]";
    write(
        &site,
        "main.conf",
        0,
        "include main.conf\ninclude home/*.conf",
    );
    let message = run(&site, step).await.message;
    assert!(message.ends_with("(tested as 61001)"), "{message}");
    write(&site, "other.conf", OTHER_ACCOUNT, "");
    write(
        &site,
        "main.conf",
        0,
        "include other.conf\ninclude home/*.conf",
    );
    let refused = run(&site, step).await;
    assert_eq!(refused.status, StepStatus::Failed);
    assert!(
        refused.message.contains("user 61001 and user 61002"),
        "{refused:?}"
    );
}

#[tokio::test]
async fn an_accounts_pid_file_leads_only_to_its_own_processes() {
    let Some(site) = site() else { return };
    let start = |uid| {
        let mut cat = Command::new("cat");
        cat.stdin(std::process::Stdio::piped())
            .uid(uid)
            .spawn()
            .unwrap()
    };
    let (mut of_root, mut own) = (start(0), start(ACCOUNT));
    write(&site, "root.pid", 0, &of_root.id().to_string());
    write(&site, "home/master.pid", 0, &of_root.id().to_string());
    write(&site, "home/copy.pid", ACCOUNT, &of_root.id().to_string());
    write(&site, "home/own.pid", ACCOUNT, &own.id().to_string());
    symlink(site.path("root.pid"), site.path("home/link.pid")).unwrap();
    lchown(site.path("home/link.pid"), Some(ACCOUNT), None).unwrap();
    let mut wrong = vec![];
    for (file, expected) in [
        ("root.pid", "sent CONT to 1"),
        ("home/master.pid", "sent CONT to 1"),
        ("home/own.pid", "sent CONT to 1"),
        ("home/copy.pid", "may name only"),
        ("home/link.pid", "may name only"),
        ("home/own.pid, parent: true", "may name only"),
    ] {
        let step = format!(
            "type: process, operation: signal, signal: CONT, match: {{ pid_file: DIR/{file} }}"
        );
        let message = run(&site, &step).await.message;
        wrong.extend((!message.contains(expected)).then_some((file, message)));
    }
    for child in [&mut of_root, &mut own] {
        child.kill().unwrap();
        child.wait().unwrap();
    }
    assert_eq!(wrong, []);
}
