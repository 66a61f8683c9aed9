//! The setting `restart` and the library's restart of a running service, on a real node.

use hale_harness::{Node, Scratch, Service, WAIT_TIMEOUT, wait_for, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs;

/// Starts a node that has seen `echo` work, and whose restart repairs it.
fn start(scratch: &Scratch, setting: &str) -> (Service, Node) {
    let service = Service::start(&scratch.path("echo.broken"));
    let (url, marker) = (service.url(), &service.broken);
    let config = format!(
        "[telemetry]\ninterval = \"500ms\"\n[services.echo]\nhealth_url = {url:?}\n\
         restart_command = [\"/bin/rm\", {marker:?}]\n{setting}\n"
    );
    let node = Node::new(scratch, &config).start();
    wait_until("it has a snapshot", WAIT_TIMEOUT, || {
        node.log().contains("recorded a known good state")
    });
    (service, node)
}

fn consent(node: &Node) -> Value {
    let listed = node.cli(&["services", "echo", "--json"]).json();
    listed["services"][0]["coverage"]["consent"].clone()
}

fn request(node: &Node) -> String {
    wait_for("approval is requested", WAIT_TIMEOUT, || {
        let all = node.get("/v1/approvals");
        all["approvals"].get(0).map(Value::to_string)
    })
}

#[test]
fn a_refused_restart_waits_until_a_reload_leaves_it_to_the_failing_check() {
    let scratch = Scratch::new();
    let (service, node) = start(&scratch, "restart = \"ask\"");
    assert_eq!(consent(&node)["state"], "refused");

    fs::write(&service.broken, "500").unwrap();
    let request = request(&node);
    assert!(
        request.contains("`[services.echo]` has `restart ="),
        "{request}"
    );
    assert!(service.is_broken());

    let config = fs::read_to_string(node.config_path()).unwrap();
    fs::write(node.config_path(), config.replace("restart = \"ask\"", "")).unwrap();
    let pid = Pid::from_raw(node.pid().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::HUP).unwrap();
    wait_until("it is restarted", WAIT_TIMEOUT, || !service.is_broken());
    wait_until("its check passes", WAIT_TIMEOUT, || {
        consent(&node)["state"] == "when_check_fails"
    });
}

#[test]
fn status_503_needs_approval_even_with_consent() {
    let scratch = Scratch::new();
    let (service, node) = start(&scratch, "restart = \"auto\"");
    assert_eq!(consent(&node)["state"], "given");

    service.break_it();
    let request = request(&node);
    assert!(request.contains("may have been switched off"), "{request}");
    assert!(service.is_broken());
}

#[test]
fn an_unknown_value_is_refused_with_the_known_ones() {
    for section in ["decision", "services.echo"] {
        let scratch = Scratch::new();
        let config = format!("[{section}]\nrestart = \"always\"\n");
        let error = Node::new(&scratch, &config).refuses_to_start().stderr;
        let error = Vec::from_iter(error.split_whitespace()).join(" ");
        assert!(error.contains(r#""auto", "checks" or "ask""#), "{error}");
    }
}
