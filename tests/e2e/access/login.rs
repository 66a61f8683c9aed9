//! OIDC logins against a real provider, and HTTPS. `curl` with a cookie jar stands in for the person.

use hale_harness::{
    Fleet, Guarded, Node, ProcessOutput, Scratch, WAIT_TIMEOUT, free_port, hale_command, run,
    skipped, wait_for, wait_until,
};
use regex::Regex;
use serde_json::json;
use std::fs::File;
use std::path::PathBuf;
use std::process::Command;

/// A page and the URL at which the redirects ended.
#[derive(Debug)]
struct Page {
    url: String,
    html: String,
}

struct Browser(PathBuf);

impl Browser {
    fn open(&self, url: &str, form: &[(String, String)]) -> Page {
        let mut curl = Command::new("curl");
        curl.args(["-sSL", "--noproxy", "*", "-w", "\n%{url_effective}", url]);
        curl.arg("-b").arg(&self.0).arg("-c").arg(&self.0);
        for (name, value) in form {
            curl.args(["--data-urlencode", &format!("{name}={value}")]);
        }
        let output = run(&mut curl, WAIT_TIMEOUT).succeeded().stdout;
        let (html, url) = output.rsplit_once('\n').unwrap();
        Page {
            url: url.into(),
            html: html.into(),
        }
    }

    /// Submits the provider's forms as `login` until none is left.
    fn log_in(&self, url: &str, login: &str) -> Page {
        let form = Regex::new(r#"(?s)<form[^>]*action="(http[^"]+)"[^>]*>(.*?)</form>"#).unwrap();
        let hidden = Regex::new(r#"type="hidden" name="(\w+)" value="([^"]*)""#).unwrap();
        let mut page = self.open(url, &[]);
        for _ in 0..8 {
            let Some(found) = form.captures(&page.html) else {
                break;
            };
            let mut fields: Vec<_> = hidden
                .captures_iter(&found[2])
                .map(|c| (c[1].to_owned(), c[2].to_owned()))
                .collect();
            fields.extend(
                [("login", login), ("password", "any")].map(|(k, v)| (k.to_owned(), v.to_owned())),
            );
            page = self.open(&found[1], &fields);
        }
        page
    }
}

#[test]
fn people_log_in_with_a_browser_or_a_device_code_and_get_their_groups_role() {
    let cache = std::env::var_os("XDG_CACHE_HOME")
        .map_or(std::env::home_dir().unwrap().join(".cache"), PathBuf::from);
    let home = cache.join("hale/oidc");
    if !home.join("provider/node_modules/oidc-provider").exists() {
        return skipped(
            "login",
            "oidc-provider is not installed; tests/run installs it",
        );
    }
    let (mut fleet, port) = (Fleet::new(None), free_port());
    let secret = fleet.scratch.write("secret", "s3cret & more\n");
    let oidc = format!(
        "[oidc]\nissuer = 'http://127.0.0.1:{port}'\nclient_id = 'hale'\nclient_secret_file = {secret:?}\n\
         [[oidc.roles]]\ngroup = 'staff'\nrole = 'viewer'\n[[oidc.roles]]\ngroup = 'sre'\nrole = 'operator'\n"
    );
    fleet.members[0].sections += &oidc;
    fleet.found();
    // The second node does not lead, so the first must verify its logins.
    fleet.add(fleet.joining());
    fleet.members[1].sections += &oidc;
    fleet.members[1].run();
    let (scratch, leader, node) = (&fleet.scratch, &fleet.members[0], &fleet.members[1]);
    let base = format!("http://{}", node.http);

    let down = node.anonymous_client().try_get("/auth/login");
    assert!(
        down.status == 503 && down.text().contains("OIDC provider"),
        "{}",
        down.text()
    );
    let script = hale_harness::repository().join("tests/e2e/access/provider.mjs");
    let mut provider = Command::new(home.join("bin/node"));
    provider
        .arg(script)
        .args([&port.to_string(), &format!("{base}/auth/callback")])
        .current_dir(home.join("provider"));
    let log = File::create(scratch.path("provider.log")).unwrap();
    let _provider = Guarded::spawn(provider.stdout(log.try_clone().unwrap()).stderr(log));
    wait_until("the provider is up", WAIT_TIMEOUT, || {
        node.anonymous_client().try_get("/auth/login").status == 303
    });

    let browse = |url: &str, login: &str| {
        Browser(scratch.path(&format!("cookies-{login}"))).log_in(url, login)
    };
    let page = browse(&format!("{base}/auth/login"), "ada.staff.sre");
    assert_eq!(page.url, format!("{base}/ui/"), "{page:?}");
    let csrf = Regex::new(r#"name="csrf" value="(\w+)""#).unwrap();
    let form = [("csrf".into(), csrf.captures(&page.html).unwrap()[1].into())];
    let ada = Browser(scratch.path("cookies-ada.staff.sre"));
    ada.open(&format!("{base}/ui/freeze"), &form);
    assert_eq!(leader.get("/v1/freeze")["by"], "oidc:ada");
    let actor = leader.get("/v1/audit/entries?kind=freeze")["entries"][0]["body"]["actor"].clone();
    let subject = format!("http://127.0.0.1:{port}#ada.staff.sre");
    assert_eq!(
        actor,
        json!({"name": "oidc:ada", "role": "operator", "method": "oidc", "subject": subject, "claimed_name": null})
    );
    node.cli(&["user", "rm", "oidc:ada"]).succeeded();
    wait_until("the session has ended", WAIT_TIMEOUT, || {
        ada.open(&page.url, &[]).url.ends_with("/ui/login")
    });

    let guest = browse(&format!("{base}/auth/login"), "eve.guests");
    assert!(guest.html.contains("eve has no role"), "{guest:?}");
    let forged = node.anonymous_client().try_post(
        "/v1/login/token",
        &json!({"id_token": "eyJhbGciOiJub25lIn0.e30."}),
    );
    assert_eq!(forged.status, 401, "{}", forged.text());

    let hale = |args: &[&str]| {
        let mut command = hale_command(args);
        command.env("XDG_CONFIG_HOME", scratch.path("config"));
        command
    };
    let mut login = Guarded::spawn(
        hale(&["login", "--addr", &base]).stderr(File::create(scratch.path("login.log")).unwrap()),
    );
    let link = wait_for("the link is printed", WAIT_TIMEOUT, || {
        let log = scratch.read("login.log");
        Some(
            log.strip_prefix("Open ")?
                .split_once(" and confirm")?
                .0
                .to_owned(),
        )
    });
    browse(&link, "bo.staff");
    assert!(
        wait_for("the login ends", WAIT_TIMEOUT, || login.exit_status()).success(),
        "{}",
        scratch.read("login.log")
    );
    let me = run(&mut hale(&["whoami", "--json"]), WAIT_TIMEOUT)
        .succeeded()
        .json();
    assert_eq!(
        (&me["name"], &me["role"]),
        (&json!("oidc:bo"), &json!("viewer"))
    );
    assert_eq!(run(&mut hale(&["thaw"]), WAIT_TIMEOUT).code, Some(4));
    run(&mut hale(&["logout"]), WAIT_TIMEOUT).succeeded();
    assert_eq!(leader.get("/v1/users")["users"], json!([]));
}

#[test]
fn https_follows_its_certificate_files_and_survives_bad_ones() {
    let scratch = Scratch::new();
    let install = |name: &str, extension: &str| {
        std::fs::copy(
            scratch.path(&format!("{name}.{extension}")),
            scratch.path(&format!("live.{extension}")),
        )
        .unwrap()
    };
    scratch.certificate("old");
    scratch.certificate("new");
    install("old", "crt");
    install("new", "key");
    let (chain, key) = (scratch.path("live.crt"), scratch.path("live.key"));
    let mut node = Node::new(
        &scratch,
        &format!("[api]\ntls_certificate = {chain:?}\ntls_key = {key:?}\n"),
    );
    let refused = node.refuses_to_start();
    assert!(
        refused
            .to_string()
            .contains("not the key of the first certificate"),
        "{refused}"
    );
    install("old", "key");
    node.start_again();

    let addr = format!("https://localhost:{}", node.addr().port());
    let trusting = |name: &str| -> ProcessOutput {
        node.cli(&[
            "whoami",
            "--addr",
            &addr,
            "--ca-file",
            &scratch.text_path(&format!("{name}.crt")),
        ])
    };
    trusting("old").succeeded();
    let untrusted = trusting("new");
    assert!(
        untrusted.code == Some(3) && untrusted.stderr.contains("--ca-file"),
        "{untrusted}"
    );
    node.cli(&["whoami"]).succeeded();

    install("new", "crt");
    wait_until("the mismatch is noticed", WAIT_TIMEOUT, || {
        trusting("old").succeeded();
        node.log().contains("the previous certificate stays in use")
    });
    install("new", "key");
    wait_until("the new certificate is served", WAIT_TIMEOUT, || {
        trusting("new").success()
    });
}
