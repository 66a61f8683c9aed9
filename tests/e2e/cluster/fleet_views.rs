//! `hale status` and `hale incidents` on a real cluster that loses hosts.

use hale_harness::{
    Fleet, Member, Playbook, ProcessOutput, SETTLE_TIMEOUT, Service, check, command, wait_for,
};
use serde_json::{Value, json};

fn cli(node: &Member, line: &str) -> ProcessOutput {
    node.cli(&line.split(' ').collect::<Vec<_>>())
}

/// Returns the incidents of the service `echo` that match the options.
fn incidents(node: &Member, options: &str) -> Vec<Value> {
    let listed = cli(node, &format!("incidents --json --service echo {options}"));
    listed.json().as_array().unwrap().clone()
}

/// Starts 3 nodes, of which the last watches and repairs the service `echo`.
fn fleet() -> (Fleet, Service) {
    let mut fleet = Fleet::new(None);
    let service = Service::start(&fleet.scratch.path("broken"));
    let broken = fleet.scratch.text_path("broken");
    Playbook::of("echo_revive", "echo")
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(&fleet.scratch);
    fleet.found();
    fleet.grow(1);
    let last = fleet.add(fleet.joining());
    let last = &mut fleet.members[last];
    last.sections = format!(
        "{}[services.echo]\nhealth_url = {:?}\n\
         [decision]\nexecute_at = 0.05\nask_at = 0.05\n[decision.autonomy]\nnew = \"auto\"\n",
        last.sections.replace("\"2s\"", "\"250ms\""),
        service.url()
    );
    last.run();
    fleet.settle();
    wait_for("the health check has a baseline", SETTLE_TIMEOUT, || {
        let known = fleet.members[2].get("/v1/hosts/host-3/baselines?series=health.up");
        let samples = known["baselines"][0]["baseline"]["samples"].as_u64();
        samples.filter(|n| *n >= 10)
    });
    (fleet, service)
}

#[test]
fn dead_hosts_are_named_and_their_history_is_read_from_the_audit_log() {
    let (mut fleet, service) = fleet();
    let first = &fleet.members[0];
    let cluster = wait_for("every host responds", SETTLE_TIMEOUT, || {
        let cluster = cli(first, "status --json").json()["cluster"].clone();
        (cluster["silent"] == json!([])).then_some(cluster)
    });
    assert_eq!(
        (&cluster["hosts"], &cluster["quorum"]),
        (&json!(3), &json!(true))
    );
    service.break_it();
    let live = wait_for("the incident is repaired", SETTLE_TIMEOUT, || {
        let resolved = incidents(first, "--state resolved --host host-3 --since 1h").pop();
        resolved.filter(|row| row["outcome"] == "success")
    });
    let id = live["id"].as_str().unwrap();
    assert_eq!(live["from_audit_log"], false);
    assert!(incidents(first, "--state all --host host-2").is_empty());
    assert!(incidents(first, "--state all --since 2999-01-01").is_empty());
    let typo = cli(first, "incidents --host host-9");
    assert!(
        typo.code == Some(1) && typo.stderr.contains("host-9"),
        "{typo}"
    );

    fleet.members[2].kill9();
    let first = &fleet.members[0];
    let status = cli(first, "status");
    assert!(status.stdout.contains("host-3 did not respond"), "{status}");
    assert!(!status.stdout.contains(" healthy"), "{status}");
    assert_history(first, &live);
    assert!(incidents(first, "--state open").is_empty());
    assert!(incidents(first, "--host host-3 --since 2999-01-01").is_empty());
    let why = cli(first, &format!("why {id}")).succeeded();
    assert!(why.stdout.contains("echo_revive"), "{why}");

    fleet.members[1].kill9();
    let first = &fleet.members[0];
    let status = cli(first, "status --json");
    let cluster = &status.json()["cluster"];
    assert_eq!(status.code, Some(1), "{status}");
    assert_eq!(cluster["silent"], json!(["host-2", "host-3"]));
    assert_eq!(
        (&cluster["quorum"], &cluster["voters_responding"]),
        (&json!(false), &json!(1))
    );
    assert_history(first, &live);
}

/// Checks that a dead host's incident is listed and shown as the host itself reported it.
#[track_caller]
fn assert_history(node: &Member, live: &Value) {
    let recorded = incidents(node, "--host host-3").pop().unwrap();
    assert_eq!(recorded["from_audit_log"], true);
    for field in [
        "id",
        "host",
        "service",
        "severity",
        "state",
        "opened_at",
        "playbook",
        "outcome",
    ] {
        assert_eq!(recorded[field], live[field], "{field}");
    }
    let table = cli(node, "incidents --state all --service echo");
    assert!(table.stdout.contains("  host-3  "), "{table}");
    assert!(table.stderr.contains("host-3 did not respond"), "{table}");
    let shown = cli(node, &format!("incidents {}", live["id"].as_str().unwrap())).succeeded();
    for text in ["health check", "success", "from the audit log"] {
        assert!(shown.stdout.contains(text), "{shown}");
    }
}
