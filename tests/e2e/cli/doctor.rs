//! End-to-end tests of `hale doctor`.

use hale_harness::{Disk, Node, ProcessOutput, Scratch, WAIT_TIMEOUT, free_port, hale, wait_for};
use serde_json::Value;
use std::net::{TcpListener, UdpSocket};
use std::time::{Duration, SystemTime};

/// Runs the command without a node. `sections` follows `[node]`.
fn doctor(scratch: &Scratch, port: u16, sections: &str, options: &[&str]) -> ProcessOutput {
    let data = scratch.text_path("data/hale");
    let config = format!("[node]\nlisten = \"127.0.0.1:{port}\"\ndata_dir = {data:?}\n{sections}");
    scratch.write("hale.toml", config);
    let file = scratch.text_path("hale.toml");
    hale(&[&["doctor", "--config", &file], options].concat())
}

/// Returns the findings of a check that have a status, each as `message | fix`.
fn found(report: &Value, check: &str, status: &str) -> Vec<String> {
    let all = report["findings"].as_array().unwrap();
    assert!(
        all.iter()
            .all(|f| f["fix"].is_null() == (f["status"] == "ok")),
        "{report:#}"
    );
    let those = all
        .iter()
        .filter(|f| f["check"] == check && f["status"] == status);
    let line = |f: &Value| format!("{} | {}", f["message"].as_str().unwrap(), f["fix"]);
    those.map(line).collect()
}

#[track_caller]
fn assert_found(report: &Value, check: &str, status: &str, words: &[&str]) {
    let has_words = |line: &String| words.iter().all(|word| line.contains(word));
    assert!(
        found(report, check, status).iter().any(has_words),
        "no {status} finding of {check} with {words:?}: {report:#}"
    );
}

#[test]
fn a_usable_host_passes_every_check_and_nothing_is_created() {
    let scratch = Scratch::new();
    let report = doctor(&scratch, free_port(), "", &["--json"])
        .succeeded()
        .json();
    assert_eq!(report["ok"], true);
    let findings = report["findings"].as_array().unwrap().iter();
    let mut checks: Vec<&str> = findings.map(|f| f["check"].as_str().unwrap()).collect();
    checks.dedup();
    assert_eq!(
        checks.join(" "),
        "system config notify node privileges sources clock ports disk"
    );
    assert_found(&report, "node", "ok", &["no node is running"]);
    assert!(!scratch.path("data").exists());
}

#[test]
fn used_ports_and_unreadable_sources_fail_with_their_fixes() {
    let scratch = Scratch::new();
    let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    let (api, cluster) = (tcp.local_addr().unwrap(), udp.local_addr().unwrap());
    let (log, twice) = (scratch.text_path("gone.log"), free_port());
    let sections = format!(
        "[cluster]\nbind = \"{cluster}\"\n[telemetry]\nstatsd = \"127.0.0.1:{twice}\"\n\
         [telemetry.syslog]\nudp = \"127.0.0.1:{twice}\"\n[[telemetry.logs]]\npath = {log:?}\n\
         [[telemetry.postgres]]\nurl = \"postgres://hale:hunter2@127.0.0.1:{}/shop\"\n",
        free_port()
    );
    let ended = doctor(&scratch, api.port(), &sections, &["--json"]);
    let report = ended.json();
    assert_eq!((ended.code, &report["ok"]), (Some(1), &Value::Bool(false)));
    assert_found(
        &report,
        "ports",
        "failed",
        &[&format!("TCP {api}"), "node.listen"],
    );
    assert_found(
        &report,
        "ports",
        "failed",
        &[&format!("UDP {cluster}"), "cluster.bind"],
    );
    assert_found(&report, "ports", "failed", &["telemetry.syslog.udp"]);
    assert_found(&report, "sources", "failed", &[&log, "[[telemetry.logs]]"]);
    assert_found(&report, "sources", "failed", &["[[telemetry.postgres]]"]);
    assert!(!ended.stdout.contains("hunter2"));
    let text = doctor(&scratch, api.port(), &sections, &[]).stdout;
    assert!(
        text.starts_with("5 failures, ") && text.contains("fix: change `node.listen`"),
        "{text}"
    );
}

#[test]
fn an_invalid_configuration_fails_and_the_other_checks_still_run() {
    let scratch = Scratch::new();
    let data = scratch.write("file", "").display().to_string();
    let ended = doctor(
        &scratch,
        free_port(),
        "lisen = 1",
        &["--json", "--data-dir", &data],
    );
    assert_eq!(ended.code, Some(1));
    assert_found(&ended.json(), "config", "failed", &["lisen"]);
    assert_found(&ended.json(), "ports", "skipped", &["configuration"]);
    assert_found(&ended.json(), "disk", "failed", &["Not a directory"]);
}

#[test]
fn a_node_that_can_page_no_one_is_a_warning() {
    let scratch = Scratch::new();
    let warnings = |sections: &str| {
        let report = doctor(&scratch, free_port(), sections, &["--json"]);
        found(&report.succeeded().json(), "notify", "warning").join("\n")
    };
    assert!(warnings("").contains("can page no one, because it has no notifier"));

    // The secrets are in the node's environment, and not in that of the command.
    let notifier = "tags = { team = 'web' }\n[notify.webhook.ops]\n\
                    url = { env = 'HALE_UNSET' }\nsecret = { env = 'HALE_UNSET' }\n";
    assert_eq!(warnings(notifier), "");
    for (condition, pages) in [
        ("urgency = ['page']", true),
        ("tags = { team = 'web' }", true),
        ("urgency = ['notice']", false),
        ("tags = { team = 'db' }", false),
        ("outcome = ['digest']", false),
    ] {
        let said = warnings(&format!(
            "{notifier}[[notify.routes]]\nto = ['webhook.ops']\n{condition}"
        ));
        assert_eq!(said.contains("its routes"), !pages, "{condition}: {said}");
    }
}

#[test]
fn a_clock_that_was_set_back_is_a_warning() {
    let scratch = Scratch::new();
    let file = std::fs::File::open(scratch.write("data/hale/life", "1")).unwrap();
    file.set_modified(SystemTime::now() + Duration::from_secs(7200))
        .unwrap();
    let report = doctor(&scratch, free_port(), "", &["--json"])
        .succeeded()
        .json();
    assert_found(&report, "clock", "warning", &["set back", "life"]);
}

#[test]
fn a_small_disk_is_a_warning_and_a_full_one_fails() {
    let scratch = Scratch::new();
    let Some(disk) = Disk::small("doctor", &scratch.path("data"), 48) else {
        return;
    };
    let report = doctor(&scratch, free_port(), "", &["--json"])
        .succeeded()
        .json();
    assert_found(&report, "disk", "warning", &["too little to reserve"]);
    assert_found(&report, "disk", "warning", &["in memory"]);
    disk.fill(30);
    let report = doctor(&scratch, free_port(), "", &["--json"]).json();
    assert_found(
        &report,
        "disk",
        "failed",
        &["too little to record", "free at least"],
    );
}

#[test]
fn a_running_node_is_asked_and_its_ports_are_not_a_conflict() {
    let scratch = Scratch::new();
    let log = scratch.text_path("shop.log");
    let sections = format!(
        "[decision]\nmode = \"observe\"\n[telemetry]\ninterval = \"250ms\"\n\
         [[telemetry.logs]]\npath = {log:?}\n"
    );
    let mut node = Node::new(&scratch, &sections).start();
    let config = node.config_path().display().to_string();
    let examine = || hale(&["doctor", "--json", "--config", &config]).json();
    let report = examine();
    assert_found(&report, "node", "ok", &["is ready, in mode observe"]);
    assert_found(&report, "ports", "ok", &[&node.addr().to_string()]);
    assert_found(&report, "sources", "failed", &[&log]);
    assert!(
        report.to_string().contains("the node runs as"),
        "{report:#}"
    );
    scratch.write("shop.log", "");
    wait_for("the log is read", WAIT_TIMEOUT, || {
        (examine()["ok"] == true).then_some(())
    });
    node.kill9();
    assert_found(&examine(), "node", "ok", &["no node is running"]);
}
