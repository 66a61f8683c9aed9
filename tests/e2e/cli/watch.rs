//! `hale watch` and `hale ping` on a real node.

use hale_harness::{
    Client, Node, ProcessOutput, Scratch, Service, WAIT_TIMEOUT, hale_command, run, wait_until,
};
use serde_json::{Value, json};

/// Starts a node whose service `echo` has no check.
fn start(scratch: &Scratch) -> (Service, Node) {
    let service = Service::start(&scratch.path("echo.broken"));
    let config =
        "[telemetry]\ninterval = \"500ms\"\n[services.echo]\nrestart_command = [\"/bin/true\"]\n";
    (service, Node::new(scratch, config).start())
}

fn watch(node: &Node, args: &[&str]) -> ProcessOutput {
    let data_dir = node.data_dir();
    let common = ["watch", "--json", "--data-dir", data_dir.to_str().unwrap()];
    run(&mut hale_command(&[&common, args].concat()), WAIT_TIMEOUT)
}

fn checks(node: &Node) -> Value {
    watch(node, &[]).json()["checks"].clone()
}

fn await_state(node: &Node, state: &str) {
    wait_until(&format!("the check {state}"), WAIT_TIMEOUT, || {
        checks(node)[0]["state"] == state
    });
}

#[test]
fn a_check_is_in_force_once_added_and_gone_once_removed() {
    let scratch = Scratch::new();
    let (service, node) = start(&scratch);
    let listed = || node.get("/v1/services")["services"][0]["checks"].clone();

    let added = watch(&node, &["echo", "--url", &service.url()])
        .succeeded()
        .json();
    assert_eq!(added["coverage"]["consent"]["state"], "when_check_fails");
    assert_eq!(listed(), json!(["echo"]));
    await_state(&node, "passes");
    service.break_it();
    await_state(&node, "fails");

    watch(&node, &["--remove", "echo"]).succeeded();
    assert_eq!((listed(), checks(&node)), (json!([]), json!([])));
    assert_eq!(watch(&node, &["--remove", "echo"]).code, Some(1));
}

#[test]
fn a_check_that_is_wrong_changes_nothing() {
    let scratch = Scratch::new();
    let (service, node) = start(&scratch);
    let url = service.url();
    for (args, code, says) in [
        (
            &["echo", "--url", &url, "--expect", "Sign in"][..],
            1,
            "does not pass",
        ),
        (&["echo", "--", "/no/such/plugin"], 1, "/no/such/plugin"),
        (
            &["echo", "--user", "no-such-account", "--", "true"],
            1,
            "no account",
        ),
        (&["ehco", "--", "true"], 2, "name one of these: echo"),
        (
            &["echo", "--url", "ftp://localhost/"],
            2,
            "not an HTTP or HTTPS URL",
        ),
        (&["echo", "--every", "0s"], 2, "out of range"),
        (
            &["echo", "--every", "1m", "--file", "/no/such/file"],
            1,
            "/no/such/file",
        ),
    ] {
        let output = watch(&node, args);
        let said = format!("{}{}", output.stdout, output.stderr);
        assert!(
            output.code == Some(code) && said.contains(says),
            "{args:?}: {said}"
        );
    }
    assert_eq!(checks(&node), json!([]));
}

#[test]
fn a_programs_arguments_reach_it_unchanged() {
    let scratch = Scratch::new();
    let (_service, node) = start(&scratch);
    let text = "a \"b\" \\ $HOME\n[node]\u{7f}";
    let script = format!("test ${{#0}} = {}", text.len());
    watch(&node, &["echo", "--", "sh", "-c", &script, text]).succeeded();
    await_state(&node, "passes");
}

#[test]
fn a_heartbeats_token_feeds_it_and_opens_nothing_else() {
    let scratch = Scratch::new();
    let (_service, node) = start(&scratch);
    let added = watch(
        &node,
        &["export", "--every", "1s", "--grace", "2s", "--http"],
    )
    .succeeded()
    .json();
    watch(&node, &["other", "--every", "1h"]).succeeded();
    let token = added["token"].as_str().unwrap();
    assert!(!scratch.read("conf.d/watch-export.toml").contains(token));
    await_state(&node, "fails");

    let job = Client {
        addr: node.addr(),
        token: Some(token.into()),
    };
    wait_until("it passes", WAIT_TIMEOUT, || {
        job.post("/v1/heartbeats/export", &json!({}));
        checks(&node)[0]["state"] == "passes"
    });
    assert_eq!(job.try_post("/v1/heartbeats/other", &json!({})).status, 401);
    assert_eq!(job.try_get("/v1/status").status, 401);

    node.cli(&["ping", "other"]).succeeded();
    wait_until("the other passes", WAIT_TIMEOUT, || {
        checks(&node)[1]["state"] == "passes"
    });
    assert_eq!(node.cli(&["ping", "missing"]).code, Some(1));
}
