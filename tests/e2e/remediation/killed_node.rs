//! Kills a node at each phase of a run and restarts it. No step of a non-idempotent playbook may
//! run twice, every grant must be closed with a record, and the audit log must verify.

use hale_harness::{Events, Playbook, Scene, Scratch, WAIT_TIMEOUT, command, wait_until};
use serde_json::json;
use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Where a run of three steps can be killed: as soon as `step_log` has this line.
const MOMENTS: [&str; 8] = [
    "begin pre",
    "end pre",
    "begin first",
    "end first",
    "begin second",
    "end third",
    "begin verify",
    "end verify",
];

/// Returns a playbook whose slow steps log their start and end. The second repairs the service.
fn slow(scratch: &Scratch, verifies: bool) -> Playbook {
    let (did, broken) = (scratch.text_path("did"), scratch.text_path("victim.broken"));
    let slowly = scratch.script(
        "slowly",
        &format!(
            "echo \"begin $1\" >> '{did}'\n[ \"$1\" = second ] && rm -f '{broken}'\nsleep 0.4\n\
             echo \"end $1\" >> '{did}'\nexit \"${{2:-0}}\""
        ),
    );
    let part = |name: &str| command(name, &[&slowly, name]);
    let undo = |name: &str, of: &str| format!("{}\nundoes: {of}", part(name));
    let verdict = if verifies { "0" } else { "1" };
    Playbook::of("victim_revive", "victim")
        .pre_check(part("pre"))
        .step(part("first"))
        .step(part("second"))
        .step(part("third"))
        .verify(command("verify", &[&slowly, "verify", verdict]))
        .undo(undo("undo_first", "first"))
        .undo(undo("undo_second", "second"))
}

fn scene(playbook: impl FnOnce(&Scratch) -> Playbook) -> Scene {
    let scratch = Scratch::new();
    playbook(&scratch).write(&scratch);
    let extra = "[executor]\nlease_ttl = \"5s\"\n";
    let mut scene = Scene::prepare("victim", scratch, extra, "");
    scene.node.start_again();
    scene
}

/// Kills and restarts the node once the playbook has logged `line`.
fn kill_at(scene: &mut Scene, line: &str, events: &mut Events) {
    wait_until(
        &format!("the run reaches `{line}`\n{}", events.timeline()),
        WAIT_TIMEOUT,
        || scene.step_log().iter().any(|l| l == line),
    );
    scene.node.kill9();
    scene.node.start_again();
}

/// Waits until all runs have ended, checks the invariants and returns the outcomes.
fn settled(scene: &Scene) -> Vec<String> {
    wait_until("every grant is closed", SETTLE_TIMEOUT, || {
        let chain = scene.node.chain();
        scene.node.get("/v1/leases")["leases"] == json!([])
            && scene.node.get("/v1/executions")["executions"] == json!([])
            && chain.open_intents().is_empty()
            && !chain.records().is_empty()
    });
    scene.assert_nothing_is_left();
    let chain = scene.node.chain();
    let status = |r: &serde_json::Value| r["outcome"]["status"].as_str().unwrap().to_owned();
    chain.records().into_iter().map(status).collect()
}

/// Returns how often each step started.
fn start_counts(scene: &Scene) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for line in scene.step_log() {
        if let Some(part) = line.strip_prefix("begin ") {
            *counts.entry(part.to_owned()).or_insert(0) += 1;
        }
    }
    counts
}

fn print_outcome(
    what: &str,
    kill_point: &str,
    outcomes: &[String],
    counts: &BTreeMap<String, usize>,
) {
    let text = format!("\nkill -9 of {what} at `{kill_point}`: {outcomes:?}, started {counts:?}\n");
    std::io::stderr().write_all(text.as_bytes()).unwrap();
}

#[test]
fn a_run_that_must_not_be_repeated_runs_no_step_twice_wherever_its_node_is_killed() {
    for kill_point in MOMENTS {
        let mut scene = scene(|s| slow(s, true).not_idempotent());
        let mut events = scene.break_it();
        let approval = scene.pending_approval();
        let id = approval["id"].as_str().unwrap();
        scene.node.post(
            &format!("/v1/approvals/{id}/approve"),
            &json!({ "by": "ana" }),
        );
        kill_at(&mut scene, kill_point, &mut events);
        let outcomes = settled(&scene);
        let counts = start_counts(&scene);
        print_outcome(
            "a run that must not be repeated",
            kill_point,
            &outcomes,
            &counts,
        );
        for step in ["first", "second", "third"] {
            assert!(
                counts.get(step).is_none_or(|n| *n <= 1),
                "{kill_point}: {counts:?} {:?}",
                scene.step_log()
            );
        }
    }
}

#[test]
fn a_run_that_may_be_repeated_is_settled_wherever_its_node_is_killed() {
    for kill_point in MOMENTS {
        let mut scene = scene(|s| slow(s, true));
        let mut events = scene.break_it();
        kill_at(&mut scene, kill_point, &mut events);
        let outcomes = settled(&scene);
        let counts = start_counts(&scene);
        print_outcome("a run that may be repeated", kill_point, &outcomes, &counts);
        let grants = scene
            .node
            .chain()
            .entries
            .iter()
            .filter(|e| e["kind"] == "intent")
            .count();
        for (part, n) in &counts {
            assert!(
                *n <= grants + 1,
                "{kill_point}: {part} began {n} times under {grants} grants"
            );
        }
    }
}

#[test]
fn a_node_killed_while_it_undoes_leaves_no_grant_open() {
    for kill_point in ["begin undo_second", "end undo_second", "begin undo_first"] {
        let mut scene = scene(|s| slow(s, false).not_idempotent());
        let mut events = scene.break_it();
        let approval = scene.pending_approval();
        let id = approval["id"].as_str().unwrap();
        scene.node.post(
            &format!("/v1/approvals/{id}/approve"),
            &json!({ "by": "ana" }),
        );
        kill_at(&mut scene, kill_point, &mut events);
        let outcomes = settled(&scene);
        let counts = start_counts(&scene);
        print_outcome("a run that is undone", kill_point, &outcomes, &counts);
        assert!(!outcomes.contains(&"success".to_owned()), "{outcomes:?}");
        for step in ["first", "second", "third"] {
            assert!(
                counts.get(step).is_none_or(|n| *n <= 1),
                "{kill_point}: {counts:?}"
            );
        }
    }
}

#[test]
fn an_approval_request_survives_a_kill() {
    let mut scene = scene(|s| slow(s, true).not_idempotent());
    scene.break_it();
    let original = scene.pending_approval();
    scene.node.kill9();
    scene.node.start_again();
    let again = scene.pending_approval();
    assert_eq!(
        again["plan_digest"], original["plan_digest"],
        "the plan changed"
    );
    assert!(scene.step_log().is_empty(), "{:?}", scene.step_log());
    let mut events = scene.node.events();
    let id = again["id"].as_str().unwrap();
    scene.node.post(
        &format!("/v1/approvals/{id}/approve"),
        &json!({ "by": "ana" }),
    );
    let record = scene.record(&mut events, "victim");
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    assert!(
        start_counts(&scene).values().all(|n| *n == 1),
        "{:?}",
        scene.step_log()
    );
    scene.assert_nothing_is_left();
}

#[test]
fn repeated_kills_lose_no_audit_entries() {
    let mut scene = scene(|s| slow(s, true));
    let mut entries = 0;
    for round in 0..6 {
        std::fs::write(&scene.service.broken, "broken\n").unwrap();
        // Varies the time of the kill. The invariants must hold at any time.
        hale_harness::pause(Duration::from_millis(300 + 370 * round));
        scene.node.kill9();
        scene.node.start_again();
        let now = scene.node.chain().entries.len();
        assert!(
            now >= entries,
            "the chain had {entries} entries and has {now}"
        );
        entries = now;
    }
    std::fs::remove_file(&scene.service.broken).ok();
    let outcomes = settled(&scene);
    print_outcome("a node repeatedly", "any", &outcomes, &start_counts(&scene));
}
