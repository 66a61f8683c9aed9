//! Steps on paths that another account has chosen, with a link, a log line or a file.

use super::*;
use serde_json::json;
use std::os::unix::fs::lchown;

const ACCOUNT: u32 = 61_234;

/// Returns a site with the account's `home/a.log` and root's `other/a.log`, which anyone may read.
/// The account's links `home/own` and `home/out` lead to the two directories. This needs root.
fn site() -> Option<Site> {
    let site = rustix::process::geteuid().is_root().then(Site::new)?;
    site.chmod("", 0o755);
    for name in ["home", "other"] {
        fs::create_dir(site.path(name)).unwrap();
        fs::write(site.path(name).join("a.log"), "line\n").unwrap();
    }
    symlink(".", site.path("home/own")).unwrap();
    symlink("../other", site.path("home/out")).unwrap();
    for name in ["home", "home/a.log", "home/own", "home/out"] {
        lchown(site.path(name), Some(ACCOUNT), None).unwrap();
    }
    Some(site)
}

/// Performs steps for the account's service, which has logged a path. Stops at the first failure.
async fn run(site: &Site, steps: &[&str], logged: &str) -> ActionResult {
    let steps = steps
        .iter()
        .enumerate()
        .map(|(n, step)| format!("  - {{ name: s{n}, {step} }}\n"));
    let text = format!(
        "metadata: {{ name: own, version: 1.0.0 }}\nsteps:\n{}",
        String::from_iter(steps).replace("DIR", site.dir.path().to_str().unwrap())
    );
    let mut env = env();
    env.insert(
        "service".into(),
        json!({"user": ACCOUNT.to_string(), "lock_file": site.path("cache")}),
    );
    env.insert(
        "incident".into(),
        json!({"events": [{"message": site.path(logged)}]}),
    );
    env.insert("steps".into(), json!({}));
    let mut last = None;
    for step in hale_playbooks::parse_linted(&text).unwrap().steps {
        let (_running, stop) = stop();
        let perform = Perform {
            step: step.clone(),
            ..perform(step.action, env.clone())
        };
        let done = last.insert(site.tools.perform(&site.context, perform, stop).await);
        if done.status != StepStatus::Success {
            break;
        }
        env.get_mut("steps").unwrap()[step.name] = done.result.clone();
    }
    last.unwrap()
}

#[tokio::test]
async fn a_link_lets_a_step_change_only_the_accounts_own_files() {
    for keys in [
        "/*.log, operation: truncate",
        "/*.log, operation: delete",
        "/**, operation: compress",
        ", operation: sweep, where: item.type == 'file'",
        "/a.log, operation: move_aside",
        "/a.log, operation: mode, mode: '0666'",
        ", operation: owner, owner: '1', recursive: true",
        "/a.log, operation: write, content: x",
        "/new/er, operation: directory",
    ] {
        let Some(site) = site() else { return };
        let before = site.attributes("other/a.log");
        let refused = run(
            &site,
            &[&format!("type: file, path: DIR/home/out{keys}")],
            "",
        )
        .await;
        assert_eq!(refused.status, StepStatus::Failed, "{keys}");
        assert!(
            refused.message.contains("another user controls"),
            "{refused:?}"
        );
        assert_eq!(
            (site.read("other/a.log"), site.attributes("other/a.log")),
            ("line\n".into(), before)
        );
        let done = run(
            &site,
            &[&format!("type: file, path: DIR/home/own{keys}")],
            "",
        )
        .await;
        assert_eq!(done.status, StepStatus::Success, "{keys}: {done:?}");
    }
}

#[tokio::test]
async fn a_link_lets_a_step_read_only_what_the_account_can_read() {
    for step in [
        "type: inspect, source: lines, path: DIR/home/out/*",
        "type: log_check, pattern: x, path: DIR/home/out/a.log",
        "type: file, operation: copy, path: DIR/copy, source: DIR/home/out/a.log",
    ] {
        let Some(site) = site() else { return };
        assert_eq!(
            run(&site, &[step], "").await.status,
            StepStatus::Success,
            "{step}"
        );
        site.chmod("other/a.log", 0o600);
        let refused = run(&site, &[step], "").await;
        assert!(
            refused.message.contains("another user controls"),
            "{refused:?}"
        );
    }
}

#[tokio::test]
async fn neither_real_path_nor_a_rollback_hides_who_placed_a_link() {
    let Some(site) = site() else { return };
    let step = "type: inspect, source: files, path: DIR/home/o*, select: item.real_path";
    assert_eq!(
        run(&site, &[step], "").await.result["items"],
        json!(["", site.path("home")])
    );
    let step = "type: file, operation: symlink, path: DIR/home/out, target: a.log";
    assert!(changed(&site.step(step).await) && changed(&site.undo(step).await));
    assert_eq!(site.attributes("home/out").0, ACCOUNT);
}

#[tokio::test]
async fn a_logged_path_must_belong_to_the_service() {
    let extract = "type: value, values: { text: 'incident.events[0].message', path: result.text }";
    for step in [
        "type: file, operation: move_aside, path: '${steps.s0.path}'",
        "type: command, argv: [rm, '${steps.s0.path}']",
    ] {
        let Some(site) = site() else { return };
        for logged in [
            "other/a.log",
            "home/out/a.log",
            "home/../other/a.log",
            "home/*/../../other/a.log",
        ] {
            let refused = run(&site, &[extract, step], logged).await;
            assert!(refused.message.contains("does not belong"), "{refused:?}");
        }
        let verified = format!("{extract}, verified: It is a test.");
        for (first, logged) in [
            (extract, "home/a.log"),
            (extract, "cache"),
            (&verified, "other/a.log"),
        ] {
            let done = run(&site, &[first, step], logged).await;
            assert!(
                done.status == StepStatus::Success && !site.path(logged).exists(),
                "{done:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_path_from_a_file_leads_only_where_its_author_could_go() {
    let Some(site) = site() else { return };
    let delete = "type: file, operation: delete, path: '${steps.s0.items}'";
    for (config, remains) in [("home/a.log", true), ("shop.conf", false)] {
        fs::write(
            site.path(config),
            site.path("other/a.log").to_str().unwrap(),
        )
        .unwrap();
        let read = format!("type: inspect, source: lines, path: DIR/{config}, select: item.text");
        let done = run(&site, &[&read, delete], "").await;
        assert_eq!(site.path("other/a.log").exists(), remains, "{done:?}");
    }
}

#[tokio::test]
async fn a_sweep_keeps_to_its_depth_its_condition_and_its_tree() {
    let (site, outside) = (Site::new(), Site::new());
    for name in [
        "a/b/deep",
        "empty/soon",
        "marked/.hale-keep",
        "node/key",
        "spared/file",
    ] {
        fs::create_dir_all(site.path(name).parent().unwrap()).unwrap();
        fs::write(site.path(name), "").unwrap();
    }
    symlink(outside.path(""), site.path("link")).unwrap();
    let step = "type: file, operation: sweep, path: DIR, depth: 2, where: item.name != 'shop.conf', \
                skip: item.name == 'spared'";
    let done = run(&site, &[step], "").await;
    assert_eq!(
        (done.status, &done.result["count"]),
        (StepStatus::Success, &json!(4))
    );
    assert!(
        ["a/b/deep", "node/key", "shop.conf", "spared/file"]
            .iter()
            .all(|name| site.path(name).exists())
    );
    assert!(outside.path("cache").exists());
    let refused = run(&site, &[&step.replace("DIR", "DIR/node")], "").await;
    assert!(refused.message.contains("is protected"), "{refused:?}");
}
