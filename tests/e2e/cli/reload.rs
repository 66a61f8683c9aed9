//! Reloading the configuration of a real node with SIGHUP, and `hale config check`.

use hale_harness::{
    Node, Playbook, Scene, Scratch, Service, WAIT_TIMEOUT, check, command, free_port, hale,
    wait_for, wait_until,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::fs;

/// Replaces the configuration file, signals the node, and returns the new reload status.
#[track_caller]
fn reload(node: &Node, text: &str) -> Value {
    let status = || node.get("/v1/status")["config"].clone();
    let before = status();
    fs::write(node.config_path(), text).unwrap();
    let pid = Pid::from_raw(node.pid().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::HUP).unwrap();
    wait_for("the node reloads", WAIT_TIMEOUT, || {
        Some(status()).filter(|after| *after != before)
    })
}

fn config(node: &Node) -> String {
    fs::read_to_string(node.config_path()).unwrap()
}

/// Returns the number of samples in the baseline of each health check, by service.
fn samples(node: &Node, service: &str) -> u64 {
    let all = node.get("/v1/hosts/test-host/baselines?series=health.up");
    let mut all = all["baselines"].as_array().unwrap().iter();
    let own = all.find(|reading| reading["service"] == service);
    own.map_or(0, |r| r["baseline"]["samples"].as_u64().unwrap())
}

#[test]
fn a_reload_applies_changes_and_keeps_baselines_incidents_and_runs() {
    let scratch = Scratch::new();
    let (broken, gate) = (scratch.text_path("echo.broken"), scratch.text_path("gate"));
    let wait = format!("touch {gate}.reached; until [ -e {gate} ]; do sleep 0.1; done");
    let wait = command("wait", &[&scratch.script("wait", &wait)]);
    Playbook::of("echo_revive", "echo")
        .step(wait.replace("10s", "45s"))
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(&scratch);
    let mut scene = Scene::prepare("echo", scratch, "", "tags = { rack = \"a\" }");
    scene.node.start_again();
    scene.learn();
    let (node, scratch) = (&scene.node, &scene.scratch);
    let mut events = scene.break_it();
    wait_until("the run starts", WAIT_TIMEOUT, || {
        scratch.path("gate.reached").exists()
    });
    let incident = node.get("/v1/incidents")["incidents"][0]["id"].clone();
    let learned = samples(node, "echo");

    let shop = Service::start(&scratch.path("shop.broken"));
    let added = format!("[services.shop]\nhealth_url = {:?}\n", shop.url());
    let text = config(node).replace("rack = \"a\"", "rack = \"b\"") + &added;
    assert_eq!(reload(node, &text)["reloads"], 1);
    assert!(samples(node, "echo") >= learned);
    assert_eq!(node.get("/v1/incidents")["incidents"][0]["id"], incident);
    assert_eq!(node.get("/v1/hosts")["hosts"][0]["tags"]["rack"], "b");
    wait_until("the new check runs", WAIT_TIMEOUT, || {
        samples(node, "shop") >= 10
    });
    scratch.write("gate", "");
    let record = scene.record(&mut events, "echo");
    assert_eq!(record["incident_id"], incident);
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");

    // The next run uses another directory, a fact of the new service, and the new mode.
    let repair = ["/bin/rm", "-f", "${service.marker}"];
    let playbook = Playbook::of("shop_revive", "shop")
        .step(command("repair", &repair))
        .verify(check("repaired", "steps.repair.exit == 0"));
    scratch.write("other/shop.yaml", playbook.yaml());
    let text = text
        .replace("/playbooks\"", "/other\"")
        .replace("[decision]\n", "[decision]\nmode = \"ask\"\n");
    let text = format!("{text}marker = {:?}\n", scratch.path("shop.broken"));
    assert_eq!(reload(node, &text)["reloads"], 2);
    assert_eq!(node.get("/v1/status")["mode"], "ask");
    assert_eq!(node.get("/v1/status")["playbooks"], 1);
    shop.break_it();
    let approval = scene.pending_approval();
    assert_eq!(approval["playbook"], "shop_revive");
    node.cli(&["approve", approval["id"].as_str().unwrap()])
        .succeeded();
    wait_until("the playbook repairs it", WAIT_TIMEOUT, || {
        !shop.is_broken()
    });

    let is_judged = || {
        let all = node.get("/v1/hosts/test-host/baselines?series=health.up");
        let name = all["baselines"][0]["series"].clone();
        let label = name["labels"]["check"].as_str().unwrap().bytes();
        let label: String = label.map(|b| format!("%{b:02X}")).collect();
        let path = format!("/v1/hosts/test-host/series/health.up%7Bcheck=%22{label}%22%7D");
        !node.get(&path)["sensitivity"].is_null()
    };
    assert!(is_judged());
    let ignored = "[[baseline.overrides]]\nseries = \"health.*\"\nignore = true\n";
    reload(node, &format!("{text}{ignored}"));
    assert!(!is_judged());
}

#[test]
fn an_invalid_file_is_rejected_whole_and_restart_keys_are_named() {
    let scratch = Scratch::new();
    let node = Node::new(&scratch, "[decision]\nmode = \"observe\"\n").start();
    let (valid, path) = (config(&node), node.config_path());
    let path = path.to_str().unwrap();
    let is_successful = || {
        let metrics = node.client().try_get("/metrics").text();
        metrics.contains("\nhale_config_last_reload_successful 1")
    };
    assert!(is_successful());

    let changed = valid.replace("observe", "ask");
    for (invalid, cause) in [
        ("[notify]\nwebhook_url = \"https://h.test/hunter2", "line"),
        ("[breakers]\nhosts_percent = 0", "breakers.hosts_percent"),
        ("[playbooks]\ndisabled = [\"typo\"]", "`typo`"),
        ("[notify]\nwebhook_url_env = \"HALE_UNSET\"", "HALE_UNSET"),
    ] {
        let status = reload(&node, &format!("{changed}{invalid}"));
        let error = status["error"].as_str().unwrap();
        assert!(error.contains(cause), "{error}");
        assert!(node.log().contains(error));
        assert_eq!(node.get("/v1/status")["mode"], "observe");
        let checked = hale(&["config", "check", path]);
        assert_eq!(checked.code, Some(1), "{checked}");
        assert!(checked.stderr.contains(cause), "{checked}");
    }
    assert!(!node.log().contains("hunter2"));
    assert!(!is_successful());
    assert!(node.cli(&["status"]).stdout.contains("reload failed"));

    let moved = format!("127.0.0.1:{}", free_port());
    let text = changed.replace(&node.addr().to_string(), &moved);
    let status = reload(&node, &text);
    assert_eq!(status["error"], Value::Null);
    assert_eq!(status["needs_restart"], json!(["node.listen"]));
    assert!(node.log().contains("only after a restart: node.listen"));
    assert_eq!(node.get("/v1/status")["mode"], "ask");
    assert!(is_successful());
    let checked = hale(&["config", "check", "--config", path, "--json"]);
    assert_eq!(checked.succeeded().json()["valid"], true);
    assert_eq!(reload(&node, &changed)["needs_restart"], json!([]));
}

#[test]
fn the_command_fails_whenever_the_node_rejects_the_file() {
    let scratch = Scratch::new();
    let node = Node::new(&scratch, "[decision]\nmode = \"observe\"\n").start();
    let (valid, pid) = (config(&node), node.pid().to_string());
    let path = node.config_path().display().to_string();

    // As under systemd after an edit of `hale.env`, only the command has the variable.
    let run = |args: &[&str]| {
        let mut command = hale_harness::hale_command(args);
        command.env("HALE_NEW_URL", "http://127.0.0.1:9/");
        hale_harness::run(&mut command, WAIT_TIMEOUT)
    };
    let added = "[notify]\nwebhook_url_env = \"HALE_NEW_URL\"";
    fs::write(&path, format!("{valid}{added}")).unwrap();
    run(&["config", "check", &path]).succeeded();
    for count in 1..=2 {
        let rejected = run(&["config", "reload", "--pid", &pid]);
        assert!(
            rejected.code == Some(1) && rejected.stderr.contains("HALE_NEW_URL"),
            "{rejected}"
        );
        assert_eq!(node.get("/v1/status")["config"]["rejected_reloads"], count);
    }

    let moved = format!("127.0.0.1:{}", free_port());
    let changed = valid.replace("observe", "ask");
    fs::write(&path, changed.replace(&node.addr().to_string(), &moved)).unwrap();
    let reloaded = node.cli(&["config", "reload"]).succeeded();
    assert!(reloaded.stderr.contains("node.listen"), "{reloaded}");
    assert_eq!(node.get("/v1/status")["mode"], "ask");

    let other = run(&["config", "reload", "--pid", &std::process::id().to_string()]);
    assert!(
        other.code == Some(1) && other.stderr.contains("not a node"),
        "{other}"
    );
}
