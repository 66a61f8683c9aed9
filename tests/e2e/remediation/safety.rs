//! Modes, impact, withdrawals, guards, the hourly circuit breaker and redaction, on a real node.
//! The gallery covers the guards that need systemd.

use hale_harness::{
    Guarded, Node, Playbook, Scene, Scratch, Service, WAIT_TIMEOUT, check, command, wait_for,
    wait_until, webhook,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::process::Command;

fn repair(scratch: &Scratch) -> String {
    command(
        "repair",
        &["/bin/rm", "-f", &scratch.text_path("echo.broken")],
    )
}

fn playbook() -> Playbook {
    Playbook::of("echo_revive", "echo").verify(check("repaired", "steps.repair.exit == 0"))
}

fn mode(name: &str) -> String {
    format!("[decision]\nmode = \"{name}\"\nexecute_at = 0.05\nask_at = 0.05\n")
}

/// Starts a node whose playbook repairs `echo` after the steps that it already has.
fn start(scratch: Scratch, playbook: Playbook, config: &str) -> Scene {
    playbook.step(repair(&scratch)).write(&scratch);
    let mut scene = Scene::prepare("echo", scratch, config, "");
    scene.node.start_again();
    scene.learn();
    scene
}

fn unattended(scene: &Scene) -> Value {
    scene.node.get("/v1/playbooks/echo_revive")["unattended"].clone()
}

#[track_caller]
fn assert_repairs_unattended(scene: &Scene) {
    let record = scene.record(&mut scene.break_it(), "echo");
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    assert_eq!(record["decision"]["execution_mode"], "autonomous");
    scene.wait_until_resolved();
}

/// Breaks the service, expects an approval request that gives `reason`, and returns its ID.
#[track_caller]
fn expect_request(scene: &Scene, reason: &str) -> String {
    scene.service.break_it();
    let request = scene.pending_approval();
    let rationale = request["rationale"].as_str().unwrap();
    assert!(rationale.contains(reason), "{rationale}");
    assert!(scene.service.is_broken());
    request["id"].as_str().unwrap().to_owned()
}

#[track_caller]
fn approve(scene: &Scene, request: &str) {
    assert_eq!(scene.node.cli(&["approve", request]).code, Some(0));
    wait_until("it is repaired", WAIT_TIMEOUT, || {
        !scene.service.is_broken()
    });
}

#[test]
fn a_new_directory_is_safe_and_one_from_0_5_is_auto_until_a_mode_is_set() {
    let scratch = Scratch::new();
    let mut node = Node::new(&scratch, "[decision.autonomy]\n").start();
    assert_eq!(node.get("/v1/status")["mode"], "safe");
    node.stop();
    std::fs::remove_file(node.data_dir().join("safe-by-default")).unwrap();
    for (config, expected) in [
        ("", "auto"),
        ("", "auto"),
        (&*mode("ask"), "ask"),
        ("", "safe"),
    ] {
        node.reconfigure(config);
        node.start_again();
        assert_eq!(node.get("/v1/status")["mode"], expected);
        let shown = node.cli(&["status"]).stdout;
        let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            shown.contains("written by 0.5.0"),
            expected == "auto",
            "{shown}"
        );
        node.stop();
    }
}

#[test]
fn observe_mode_records_what_would_have_run() {
    let scene = start(Scratch::new(), playbook(), &mode("observe"));
    let record = scene.record(&mut scene.break_it(), "echo");
    assert_eq!(record["outcome"]["status"], "would_have_run", "{record:#}");
    assert_eq!(record["decision"]["playbook_selected"], "echo_revive");
    assert!(scene.service.is_broken());
    assert_eq!(unattended(&scene), false);
    assert_eq!(scene.node.get("/v1/approvals")["approvals"], json!([]));
    scene.assert_nothing_is_left();
}

#[test]
fn ask_mode_is_a_ceiling_for_rules() {
    let config = mode("ask") + "[[decision.rules]]\nplaybook = \"echo_revive\"\nlevel = \"auto\"\n";
    let scene = start(Scratch::new(), playbook(), &config);
    approve(&scene, &expect_request(&scene, "`ask` mode"));
}

#[test]
fn a_change_needs_approval_in_safe_mode_and_not_in_auto_mode() {
    let scene = start(Scratch::new(), playbook().change(), "");
    assert_eq!(unattended(&scene), false);
    approve(&scene, &expect_request(&scene, "a change in `safe` mode"));
    let scene = start(Scratch::new(), playbook().change(), &mode("auto"));
    assert_eq!(unattended(&scene), true);
    assert_repairs_unattended(&scene);
}

#[test]
fn a_routine_playbook_runs_none_of_its_steps_if_one_is_a_change() {
    let scratch = Scratch::new();
    let note = command("first", &[&Scene::note(&scratch), "ran"]);
    let mkdir = command("make", &["mkdir", &scratch.text_path("made")]) + "\nwhen: \"true\"";
    let scene = start(scratch, playbook().step(note).step(mkdir), "");
    let listed = scene.node.cli(&["playbook", "ls"]).stdout;
    assert!(
        listed.contains("routine") && listed.contains("partly"),
        "{listed}"
    );
    let request = expect_request(&scene, "step `make` has the impact `change`");
    assert!(scene.step_log().is_empty() && !scene.scratch.path("made").exists());
    approve(&scene, &request);
    assert!(scene.scratch.path("made").exists());
}

#[test]
fn an_execute_bit_is_restored_only_with_approval_or_a_rule_that_names_the_playbook() {
    for (pattern, is_allowed) in [("echo_*", false), ("echo_revive", true)] {
        let scratch = Scratch::new();
        let program = scratch.write("quarantined", "");
        let chmod = command("chmod", &["chmod", "755", program.to_str().unwrap()]);
        let rule = format!("[[decision.rules]]\nplaybook = \"{pattern}\"\nlevel = \"auto\"\n");
        let scene = start(
            scratch,
            playbook().change().step(chmod),
            &(mode("auto") + &rule),
        );
        match is_allowed {
            true => assert_repairs_unattended(&scene),
            false => drop(expect_request(&scene, "an execute bit")),
        }
    }
}

#[test]
fn a_paused_service_is_resumed_only_with_approval_or_keep_running() {
    for keep_running in [false, true] {
        let scratch = Scratch::new();
        let process = Guarded::spawn(Command::new("sleep").arg("600"));
        let pid = process.pid().to_string();
        let pid_file = scratch.write("echo.pid", &pid);
        let config = mode("auto")
            + &format!("[services.echo]\npid_file = {pid_file:?}\nkeep_running = {keep_running}\n");
        let scene = start(
            scratch,
            playbook().step(command("resume", &["kill", "-CONT", &pid])),
            &config,
        );
        kill_process(Pid::from_raw(pid.parse().unwrap()).unwrap(), Signal::STOP).unwrap();
        match keep_running {
            true => assert_repairs_unattended(&scene),
            false => drop(expect_request(&scene, "echo is paused")),
        }
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        assert_eq!(stat.contains(") T "), !keep_running, "{stat}");
    }
}

#[test]
fn a_running_service_that_closes_its_port_is_restarted_only_after_its_reopen_timeout() {
    for (reopens, timeout) in [(true, "5m"), (false, "2s")] {
        let scratch = Scratch::new();
        let process = Guarded::spawn(Command::new("sleep").arg("600"));
        let pid_file = scratch.write("echo.pid", process.pid().to_string());
        let config = mode("auto")
            + &format!("[services.echo]\npid_file = {pid_file:?}\nreopen_timeout = {timeout:?}\n");
        let restart = command("restart", &[&Scene::note(&scratch), "restarted"]);
        let mut scene = start(scratch, playbook().step(restart), &config);
        let mut events = scene.node.events();
        let (port, broken) = (scene.service.port, scene.service.broken.clone());
        // Closes the port that the node checks.
        scene.service = Service::start(&broken);
        if reopens {
            let is_waiting = || scene.node.log().contains("to reopen port");
            wait_until("the run waits", WAIT_TIMEOUT, is_waiting);
            scene.service = Service::start_on(port, &broken);
        }
        let record = scene.record(&mut events, "echo");
        assert_eq!(scene.step_log().is_empty(), reopens, "{record:#}");
    }
}

#[test]
fn a_new_process_is_starting_only_until_it_passes_a_check_between_two_cycles() {
    for has_passed in [true, false] {
        let scratch = Scratch::new();
        let restart = command("restart", &[&Scene::note(&scratch), "restarted"]);
        let steps = playbook().step(restart).step(repair(&scratch));
        steps.write(&scratch);
        let pid_file = scratch.path("echo.pid");
        let config = mode("auto") + &format!("[services.echo]\npid_file = {pid_file:?}\n");
        let mut scene = Scene::prepare("echo", scratch, &config, "");
        // Only the first collection cycle is a regular one.
        let hourly = scene.node.sections().replace("250ms", "1h");
        scene.node.reconfigure(&hourly);
        scene.node.start_again();
        let wait_for_checks = |count: usize| {
            let total = scene.service.requests() + count;
            wait_until("it is checked", WAIT_TIMEOUT, || {
                scene.service.requests() >= total
            });
        };
        wait_for_checks(2);
        let mut events = scene.node.events();
        if !has_passed {
            scene.service.break_it();
        }
        let process = Guarded::spawn(Command::new("sleep").arg("600"));
        std::fs::write(&pid_file, process.pid().to_string()).unwrap();
        let is_waiting = || scene.node.log().contains("waiting for a start");
        if has_passed {
            // A check in the process's first second does not count.
            wait_for_checks(2);
            scene.service.break_it();
            scene.record(&mut events, "echo");
        } else {
            wait_until("the run waits", WAIT_TIMEOUT, is_waiting);
        }
        assert_eq!(is_waiting(), !has_passed, "{}", scene.node.log());
        assert_eq!(scene.step_log().is_empty(), !has_passed);
    }
}

#[test]
fn the_hourly_breaker_requests_approval_and_notifies_even_after_a_restart() {
    let (url, received) = webhook();
    let config = format!("[breakers]\nruns_per_hour = 1\n[notify]\nwebhook_url = \"{url}\"\n");
    let mut scene = start(Scratch::new(), playbook(), &config);
    assert_repairs_unattended(&scene);
    scene.node.kill9();
    scene.node.start_again();
    let request = expect_request(&scene, "circuit breaker has tripped");
    wait_for("the webhook is notified", WAIT_TIMEOUT, || {
        received
            .try_iter()
            .find(|text| text.contains("circuit breaker"))
    });
    approve(&scene, &request);
}

#[test]
fn secrets_and_personal_data_reach_neither_the_audit_log_nor_the_api() {
    let scratch = Scratch::new();
    let printed = "postgres://shop:MADEUP1@db/shop MADEUP2@example.com 4111 1111 1111 1111 \
                   078-05-1120 member 7654321 readable";
    let print = command(
        "print",
        &[&scratch.script("print", &format!("echo {printed}"))],
    );
    let login = command(
        "login",
        &["/bin/echo", "--password", "MADEUP3", "token=MADEUP4"],
    );
    let log = scratch.write("echo.log", "");
    let config = format!(
        "[redaction]\npatterns = ['member (?<secret>\\d+)']\n[services.echo]\nlog_path = {log:?}\n"
    );
    let expecting = print + "\nexpect: result.stdout.contains('@example.com')";
    let scene = start(scratch, playbook().step(expecting).step(login), &config);
    std::fs::write(&log, format!("ERROR {printed}\n")).unwrap();
    let record = scene.record(&mut scene.break_it(), "echo");
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    let (node, export) = (&scene.node, scene.scratch.text_path("audit.jsonl"));
    assert_eq!(node.cli(&["audit", "export", &export]).code, Some(0));
    let why = node.cli(&["why", record["incident_id"].as_str().unwrap(), "--json"]);
    let dry_run = node.cli(&["playbook", "run", "echo_revive", "--dry-run"]);
    let all = [
        scene.scratch.read("audit.jsonl"),
        why.stdout,
        dry_run.stdout,
        node.log(),
    ]
    .concat();
    assert!(all.contains("member *** readable"), "{all}");
    for secret in ["MADEUP", "1111 1111", "078-05", "7654321 "] {
        assert!(!all.contains(secret), "{secret} in {all}");
    }
}
