//! Maintenance windows, through the command line of a real node.

use hale_harness::{
    Fleet, Node, Playbook, Scene, Scratch, Start, WAIT_TIMEOUT, check, command, hale, skipped,
    wait_for, wait_until,
};
use serde_json::{Value, json};

/// Runs a command line that has no spaces within its arguments, and returns its JSON output.
#[track_caller]
fn run(node: &Node, line: &str) -> Value {
    let args: Vec<&str> = line.split(' ').chain(["--json"]).collect();
    let ended = node.cli(&args);
    assert_eq!(ended.code, Some(0), "{line}: {ended:?}");
    serde_json::from_str(&ended.stdout).unwrap()
}

#[track_caller]
fn assert_refused(node: &Node, line: &str, why: &str) {
    let ended = node.cli(&line.split(' ').collect::<Vec<_>>());
    let is_refused = ended.code != Some(0) && ended.stderr.contains(why);
    assert!(is_refused, "{line}: {ended:?}");
}

fn logged(node: &Node, kind: &str) -> Vec<Value> {
    let page = node.get(&format!("/v1/audit/entries?kind={kind}"));
    let entries = page["entries"].as_array().unwrap();
    entries.iter().map(|entry| entry["body"].clone()).collect()
}

/// Starts a node that watches the service `echo` and has a playbook that repairs it.
fn scene() -> Scene {
    let scratch = Scratch::new();
    let broken = scratch.text_path("echo.broken");
    Playbook::of("echo_revive", "echo")
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(&scratch);
    let mut scene = Scene::prepare("echo", scratch, "", "");
    scene.node.start_again();
    scene.learn();
    scene
}

/// Waits until a window holds the incident of `echo`, checks that nothing was done about it, and
/// returns its ID.
#[track_caller]
fn held(scene: &Scene, window: &Value) -> String {
    let node = &scene.node;
    let window = window["id"].as_str().unwrap();
    let id = wait_for("the incident is held", WAIT_TIMEOUT, || {
        let open = node.get("/v1/incidents?service=echo");
        let id = open["incidents"][0]["id"].as_str()?.to_owned();
        let why = node.get(&format!("/v1/incidents/{id}/why"));
        let gate = why["decision"]["gates"].as_array()?.last()?;
        (gate["name"] == "maintenance" && gate["value"].as_str()?.contains(window)).then_some(id)
    });
    assert!(
        node.cli(&["why", &id])
            .stdout
            .contains("has not fixed it: maintenance window")
    );
    assert!(scene.service.is_broken());
    assert_eq!(node.get("/v1/approvals")["approvals"], json!([]));
    assert!(node.chain().records_of(&id).is_empty());
    id
}

#[track_caller]
fn assert_repaired(scene: &Scene, incident: &str) {
    let record = wait_for("the incident is handled", WAIT_TIMEOUT, || {
        let chain = scene.node.chain();
        chain.records_of(incident).first().copied().cloned()
    });
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    assert!(!scene.service.is_broken());
    scene.assert_nothing_is_left();
}

#[test]
fn a_fault_in_a_window_is_repaired_only_after_its_end() {
    let mut scene = scene();
    let start = "maintenance start --host test-host --for 2h --reason password=hunter2 --by ada";
    let window = run(&scene.node, start)["window"].clone();
    assert!(!window["reason"].as_str().unwrap().contains("hunter2"));
    scene.service.break_it();
    let incident = held(&scene, &window);

    scene.node.kill9();
    scene.node.start_again();
    let node = &scene.node;
    assert_eq!(run(node, "maintenance ls"), json!([window]));
    assert_eq!(node.get("/v1/status")["maintenance"], json!([window]));
    assert!(node.cli(&["status"]).stdout.contains("in maintenance"));
    assert_eq!(held(&scene, &window), incident);

    let ended = run(node, "maintenance end --by bob");
    assert_repaired(&scene, &incident);
    assert_eq!(ended["ended"]["by"], "local:test-host");
    let mut entries = logged(node, "maintenance");
    for (entry, claimed) in entries.iter_mut().zip(["ada", "bob"]) {
        let actor = entry.as_object_mut().unwrap().remove("actor").unwrap();
        assert_eq!(actor["claimed_name"], claimed);
    }
    assert_eq!(entries, [window, ended]);
    assert!(node.cli(&["audit", "tail"]).stdout.contains("ended mnt_"));
    let export = scene.scratch.text_path("audit.jsonl");
    run(node, &format!("audit export {export}"));
    assert_eq!(hale(&["audit", "verify", &export]).code, Some(0));

    run(node, "freeze --reason password=hunter2 --by a@example.com");
    let freeze = &logged(node, "freeze")[0];
    assert!(!freeze.to_string().contains("hunter2"), "{freeze}");
    assert_eq!(freeze["actor"]["claimed_name"], "a@example.com");
}

#[test]
fn a_held_incident_is_repaired_when_the_window_expires() {
    let scene = scene();
    let node = &scene.node;
    run(
        node,
        "maintenance start --service other --for 1h --reason x",
    );
    let started = run(
        node,
        "maintenance start --service echo --for 30s --reason x",
    );
    assert_eq!(started["warnings"], json!([]));
    scene.service.break_it();
    let incident = held(&scene, &started["window"]);
    wait_for("the window expires", WAIT_TIMEOUT, || {
        let active = node.get("/v1/maintenance");
        active["windows"].get(1).is_none().then_some(())
    });
    assert_repaired(&scene, &incident);
}

#[test]
fn a_window_is_selected_unambiguously_and_survives_a_restore() {
    let scene = scene();
    let node = &scene.node;
    let start = |scope| format!("maintenance start {scope} --for 1h --reason update");
    assert_refused(node, "maintenance end", "none is active");
    assert_refused(node, &start("--host typo"), "not in this cluster");
    let host = run(node, &start("--host test-host"));
    let service = run(node, &start("--host test-host --service typo"));
    assert!(service["warnings"][0].as_str().unwrap().contains("typo"));
    assert_refused(node, "maintenance end", "2 windows match");
    assert_refused(node, "maintenance end --service echo", "no active window");
    assert_refused(node, "maintenance end mnt_0", "window mnt_0 not found");
    let ended = run(node, "maintenance end --host test-host");
    assert_eq!(ended["id"], host["window"]["id"]);

    let backup = scene.scratch.text_path("hale.backup");
    run(node, &format!("backup {backup}"));
    let scratch = Scratch::new();
    let mut restored = Scene::prepare("echo", scratch, "", "");
    run(
        &restored.node,
        &format!("restore {backup} --host test-host --bind 127.0.0.1:0 --yes"),
    );
    restored.node.start_again();
    assert_eq!(
        run(&restored.node, "maintenance ls"),
        json!([service["window"]])
    );
    assert_eq!(logged(&restored.node, "maintenance").len(), 3);
}

#[test]
fn a_command_runs_in_a_window_of_its_own_and_keeps_its_exit_code() {
    let scratch = Scratch::new();
    let mut node = Node::new(&scratch, "").start();
    let other = run(
        &node,
        "maintenance start --host test-host --service shop --for 1h --reason x",
    );
    let wrapped = |node: &Node, rest: &[&str]| {
        let data = node.data_dir().display().to_string();
        let start = [
            "maintenance",
            "run",
            "--data-dir",
            &data,
            "--service",
            "shop",
        ];
        hale(&[&start[..], rest].concat())
    };
    let commands: [(&[&str], _, &str); 5] = [
        (&["--", "echo", "$HOME", "--json"], 0, "$HOME --json\n"),
        (&["--", "sh", "-c", "exit 7"], 7, ""),
        (&["--", "sh", "-c", "kill $PPID; exec sleep 600"], 143, ""),
        (&["--", "/etc/passwd"], 126, ""),
        (&["--", "/no/such/program"], 127, ""),
    ];
    for (command, code, output) in commands {
        let ended = wrapped(&node, command);
        assert_eq!(
            (ended.code, &*ended.stdout),
            (Some(code), output),
            "{ended:?}"
        );
        assert_eq!(run(&node, "maintenance ls"), json!([other["window"]]));
    }
    let entries = logged(&node, "maintenance");
    assert_eq!(entries.len(), 1 + 2 * commands.len());
    assert!(
        entries
            .iter()
            .all(|e| e["host"] == "test-host" && e["service"] == "shop")
    );

    node.stop();
    let refused = wrapped(&node, &["--", "echo", "ran"]);
    assert_eq!((refused.code, &*refused.stdout), (Some(3), ""));
    let forced = wrapped(&node, &["--best-effort", "--", "echo", "ran"]);
    assert_eq!((forced.code, &*forced.stdout), (Some(0), "ran\n"));
}

#[test]
fn an_expired_window_stays_expired_when_the_clock_is_set_back() {
    let library = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    if !std::path::Path::new(&library).exists() {
        return skipped("a clock that is set back", "libfaketime is not installed");
    }
    let mut fleet = Fleet::new(None);
    let clock = fleet.scratch.write("clock", "+2h");
    let variables = [
        ("LD_PRELOAD", library.as_str()),
        ("FAKETIME_TIMESTAMP_FILE", clock.to_str().unwrap()),
        ("FAKETIME_NO_CACHE", "1"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ];
    fleet.members[0]
        .env
        .extend(variables.map(|(name, value)| (name.into(), value.into())));
    fleet.found();
    let node = &mut fleet.members[0];
    let reasons = |node: &hale_harness::Member| {
        let windows = node.get("/v1/status")["maintenance"].clone();
        Vec::from_iter(
            windows
                .as_array()
                .unwrap()
                .iter()
                .map(|w| w["reason"].clone()),
        )
    };
    for length in ["4s", "1h"] {
        node.cli(&["maintenance", "start", "--for", length, "--reason", length])
            .succeeded();
    }
    wait_until("the expiry is stored", WAIT_TIMEOUT, || {
        node.data.join("expired-windows.json").exists()
    });
    fleet.scratch.write("clock", "+0");
    assert_eq!(reasons(node), ["1h"]);
    node.stop();
    node.run();
    assert_eq!(reasons(node), ["1h"]);
}

#[test]
fn a_renamed_member_keeps_its_registered_name_and_its_windows() {
    let mut fleet = Fleet::of(2);
    let node = &mut fleet.members[1];
    node.stop();
    let registered = std::mem::replace(&mut node.host, "web.example.com".into());
    node.start = Start::Node;
    node.run();
    node.cli(&[
        "maintenance",
        "start",
        "--host",
        &registered,
        "--for",
        "1h",
        "--reason",
        "upgrade",
    ])
    .succeeded();
    let status = node.get("/v1/status");
    assert_eq!(status["host"], registered);
    assert_eq!(status["maintenance"][0]["reason"], "upgrade");
    assert!(
        status["problems"]
            .to_string()
            .contains("is named web.example.com")
    );
}
