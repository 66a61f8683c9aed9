//! Kills a node at each phase of a run and restarts it. No step of a non-idempotent playbook may
//! run twice, every grant must be closed with a record, and the audit log must verify.

use hale_harness::{Events, Playbook, Scene, Scratch, WAIT_TIMEOUT, command, wait_until};
use serde_json::json;
use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

/// Returns a playbook whose slow steps log their start and end. The second repairs the service.
/// A step does not end while a file is named after its `begin` line, so a kill cannot miss it.
fn slow(scratch: &Scratch, verifies: bool) -> Playbook {
    let (did, broken) = (scratch.text_path("did"), scratch.text_path("victim.broken"));
    let slowly = scratch.script(
        "slowly",
        &format!(
            "echo \"begin $1\" >> '{did}'\n[ \"$1\" = second ] && rm -f '{broken}'\nsleep 0.4\n\
             while [ -e \"${{0%/*}}/begin $1\" ]; do sleep 0.05; done\n\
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

/// Kills and restarts the node once the playbook has logged `line`, and unblocks that step.
fn kill_at(scene: &mut Scene, line: &str, events: &mut Events) {
    wait_until(
        &format!("the run reaches `{line}`\n{}", events.timeline()),
        WAIT_TIMEOUT,
        || scene.step_log().iter().any(|l| l == line),
    );
    scene.node.kill9();
    std::fs::remove_file(scene.scratch.path(line)).unwrap();
    scene.node.start_again();
}

/// Waits until all runs have ended, checks the invariants and returns the outcomes.
fn settled(scene: &Scene) -> Vec<String> {
    wait_until("every grant is closed", WAIT_TIMEOUT, || {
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

/// Approves a non-idempotent run, kills its node at `line` and checks that no step ran twice.
/// Returns the outcomes.
fn kill_non_idempotent_run(line: &str, verifies: bool) -> Vec<String> {
    let mut scene = scene(|s| slow(s, verifies).not_idempotent());
    scene.scratch.write(line, "");
    let mut events = scene.break_it();
    let approval = scene.pending_approval();
    let id = approval["id"].as_str().unwrap();
    scene.node.post(
        &format!("/v1/approvals/{id}/approve"),
        &json!({ "by": "ana" }),
    );
    kill_at(&mut scene, line, &mut events);
    let (outcomes, counts) = (settled(&scene), start_counts(&scene));
    print_outcome("a non-idempotent run", line, &outcomes, &counts);
    for step in ["first", "second", "third"] {
        assert!(
            counts.get(step).is_none_or(|n| *n <= 1),
            "{:?}",
            scene.step_log()
        );
    }
    outcomes
}

fn a_non_idempotent_run_repeats_no_step(line: &str) {
    kill_non_idempotent_run(line, true);
}

fn a_rollback_is_closed_without_success(line: &str) {
    let outcomes = kill_non_idempotent_run(line, false);
    assert!(!outcomes.contains(&"success".to_owned()), "{outcomes:?}");
}

fn an_idempotent_run_is_settled(line: &str) {
    let mut scene = scene(|s| slow(s, true));
    scene.scratch.write(line, "");
    let mut events = scene.break_it();
    kill_at(&mut scene, line, &mut events);
    let (outcomes, counts) = (settled(&scene), start_counts(&scene));
    print_outcome("an idempotent run", line, &outcomes, &counts);
    let entries = scene.node.chain().entries;
    let grants = entries.iter().filter(|e| e["kind"] == "intent").count();
    for (step, n) in &counts {
        assert!(
            *n <= grants + 1,
            "{step} started {n} times under {grants} grants"
        );
    }
}

/// Defines a test of `$check` for each kill point, by default those of a successful run.
macro_rules! at_kill_points {
    ($check:ident) => {
        at_kill_points!(
            $check,
            during_the_pre_check: "begin pre",
            after_the_pre_check: "end pre",
            during_the_first_step: "begin first",
            after_the_first_step: "end first",
            during_the_second_step: "begin second",
            after_the_last_step: "end third",
            during_the_verification: "begin verify",
            after_the_verification: "end verify",
        );
    };
    ($check:ident, $($name:ident: $line:literal,)+) => {
        mod $check {
            $(#[test]
            fn $name() {
                super::$check($line);
            })+
        }
    };
}

at_kill_points!(a_non_idempotent_run_repeats_no_step);
at_kill_points!(an_idempotent_run_is_settled);
at_kill_points!(
    a_rollback_is_closed_without_success,
    during_its_first_step: "begin undo_second",
    after_its_first_step: "end undo_second",
    during_its_last_step: "begin undo_first",
);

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
        wait_until("the first run starts", WAIT_TIMEOUT, || {
            !scene.step_log().is_empty()
        });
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
