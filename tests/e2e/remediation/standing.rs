//! How standing approvals begin and end. The demo's test has an unattended run under one.

use hale_harness::{Playbook, Scene, Scratch, WAIT_TIMEOUT, check, command, wait_for};
use serde_json::{Value, json};

fn write_playbook(scratch: &Scratch, text: &str) {
    let broken = scratch.text_path("echo.broken");
    Playbook::of("echo_revive", "echo")
        .step(command("say", &["/bin/echo", text]))
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("fine", "steps.repair.exit == 0"))
        .write(scratch);
}

/// Returns a node that asks to run a new playbook, and the request's ID.
fn asking(settings: &str) -> (Scene, String) {
    let scratch = Scratch::new();
    write_playbook(&scratch, "one");
    let settings = format!("[decision.autonomy]\nnew = \"ask\"\n{settings}");
    let mut scene = Scene::prepare("echo", scratch, &settings, "");
    scene.node.start_again();
    scene.learn();

    scene.service.break_it();
    let id = scene.pending_approval()["id"].as_str().unwrap().to_owned();
    (scene, id)
}

#[track_caller]
fn standing_when(scene: &Scene, state: &str) -> Value {
    wait_for(&format!("it is {state}"), WAIT_TIMEOUT, || {
        let listed = scene.node.cli(&["standing", "--json"]).json();
        listed.get(0).filter(|one| one["state"] == state).cloned()
    })
}

fn approved_for_good() -> (Scene, String) {
    let (scene, id) = asking("");
    let answer = scene.node.cli(&["approve", &id, "--always"]).succeeded();
    assert!(answer.stdout.contains("Once this run has worked"));
    standing_when(&scene, "active");
    scene.wait_until_resolved();
    (scene, id)
}

#[test]
fn it_survives_a_crash_and_is_in_the_report_with_its_revocation() {
    let (mut scene, id) = approved_for_good();
    scene.node.kill9();
    scene.node.start_again();
    assert_eq!(
        standing_when(&scene, "active")["runs"][0]["outcome"],
        "success"
    );

    scene.node.cli(&["standing", "revoke", &id]).succeeded();
    assert_eq!(
        standing_when(&scene, "ended")["end"],
        "local:test-host revoked it"
    );
    let report = scene
        .node
        .client()
        .try_get("/v1/audit/reports/soc2?format=json")
        .text();
    for line in [
        format!("Approved {id} as a standing approval"),
        format!("Ended the standing approval {id}"),
    ] {
        assert!(report.contains(&line), "{line}: {report}");
    }
    scene.assert_nothing_is_left();
}

#[test]
fn a_fault_that_returns_at_once_needs_approval_again() {
    let (mut scene, _) = approved_for_good();

    // The ledger must remember the run, and not only the node.
    scene.node.stop();
    scene.node.start_again();
    scene.service.break_it();
    scene.pending_approval();
    let ended = standing_when(&scene, "ended");
    assert_eq!(
        [&ended["end"], &ended["uses"]],
        [&json!("the fault returned on test-host"), &json!(0)]
    );
}

#[test]
fn an_edit_of_the_playbook_ends_it() {
    let (scene, _) = approved_for_good();
    write_playbook(&scene.scratch, "two");
    assert_eq!(
        standing_when(&scene, "ended")["end"],
        "its playbook has changed"
    );
}

#[test]
fn it_cannot_override_a_rule_and_the_request_stays_pending() {
    let (scene, id) = asking("[[decision.rules]]\nservice = \"echo\"\nlevel = \"ask\"\n");
    let refusal = scene.node.cli(&["approve", &id, "--always"]);
    assert!(
        refusal.stderr.contains("cannot be approved for good"),
        "{}",
        refusal.stderr
    );
    assert_eq!(scene.pending_approval()["id"], id);
    assert_eq!(scene.node.cli(&["standing", "--json"]).json(), json!([]));
}
