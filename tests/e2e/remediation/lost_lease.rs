//! A node in a cluster of three loses its lease between two steps that change a file.

use hale_harness::{Fleet, Network, Playbook, SETTLE_TIMEOUT, check, command, wait_until};
use serde_json::{Value, json};

const VICTIM: usize = 2;

/// Starts three nodes with two playbooks that move a file aside and then wait.
fn fleet(network: Option<Network>) -> Fleet {
    let mut fleet = Fleet::new(network);
    let scratch = &fleet.scratch;
    let path = scratch
        .write("site.pem", "certificate")
        .display()
        .to_string();
    let waiting = scratch.text_path("waiting");
    let wait = scratch.script("wait", &format!("touch '{waiting}'\nexec sleep 50"));
    for (name, scope) in [("swap_own", "service"), ("swap_shared", "custom:a")] {
        Playbook::of(name, "a")
            .change()
            .scope(scope)
            .step(format!(
                "name: back_up\ntype: file\noperation: move_aside\npath: {path}"
            ))
            .step(command("wait", &[&wait]))
            .verify(check("works", "true"))
            .undo(command("clean_up", &["rm", &waiting]))
            .write(scratch);
    }
    fleet.found();
    fleet.grow(2);
    fleet.settle();
    fleet
}

fn run_first_step(fleet: &Fleet, playbook: &str) {
    let path = format!("/v1/playbooks/{playbook}/run");
    fleet.members[VICTIM].post(&path, &json!({ "service": "a", "by": "test" }));
    wait_until("the second step runs", SETTLE_TIMEOUT, || {
        fleet.scratch.path("waiting").exists()
    });
    assert!(!fleet.scratch.path("site.pem").exists());
}

fn wait_for_expiry(fleet: &Fleet) {
    wait_until("the lease has expired", SETTLE_TIMEOUT, || {
        let view = fleet.members[0].get_ok("/v1/leases");
        view.is_some_and(|view| view["leases"][0]["live"] == false)
    });
}

/// Waits for the playbook's successor to end, and returns its outcome.
fn outcome(fleet: &Fleet, playbook: &str) -> Value {
    let outcomes = || -> Vec<Value> {
        let chain = fleet.members[0].chain();
        let records = chain.records().into_iter();
        let own = records.filter(|r| r["decision"]["playbook_selected"] == playbook);
        own.map(|record| record["outcome"].clone()).collect()
    };
    wait_until("both runs are recorded", SETTLE_TIMEOUT, || {
        outcomes().len() >= 2
    });
    fleet.wait_until_idle();
    fleet.converged_chain().assert_sound();
    let mut outcomes = outcomes();
    let last = outcomes.pop().unwrap();
    assert!(
        outcomes.iter().all(|o| o["status"] == "abandoned"),
        "{outcomes:?}"
    );
    last
}

fn assert_rolled_back(fleet: &Fleet, playbook: &str) {
    let outcome = outcome(fleet, playbook);
    assert_eq!(outcome["status"], "rolled_back", "{outcome}");
    assert_eq!(fleet.scratch.read("site.pem"), "certificate");
}

#[test]
fn a_killed_node_rolls_back_unless_another_run_has_held_the_scope() {
    let mut fleet = fleet(None);
    let kill_during = |fleet: &mut Fleet, playbook| {
        run_first_step(fleet, playbook);
        fleet.members[VICTIM].kill9();
        wait_for_expiry(fleet);
        let ticks = fleet.ticks("a").len();
        let other = fleet.hold(0, "a").unwrap();
        wait_until("the other run acts", SETTLE_TIMEOUT, || {
            fleet.ticks("a").len() > ticks
        });
        fleet.members[VICTIM].run();
        other
    };
    kill_during(&mut fleet, "swap_own");
    assert_rolled_back(&fleet, "swap_own");

    let other = kill_during(&mut fleet, "swap_shared");
    let outcome = outcome(&fleet, "swap_shared");
    assert_eq!(outcome["status"], "failed", "{outcome}");
    let reason = outcome["reason"].as_str().unwrap();
    assert!(
        reason.contains(&other) && reason.contains("site.pem"),
        "{reason}"
    );
    assert!(!fleet.scratch.path("site.pem").exists());
}

#[test]
fn a_node_that_was_cut_off_rolls_back_once_it_reaches_the_majority() {
    let test = "a_node_that_was_cut_off_rolls_back_once_it_reaches_the_majority";
    let Some(network) = Network::of(test, 3) else {
        return;
    };
    let fleet = fleet(Some(network));
    let network = fleet.network.as_ref().unwrap();
    run_first_step(&fleet, "swap_shared");
    network.partition(&[VICTIM], &[0, 1]);
    wait_for_expiry(&fleet);
    assert!(
        !fleet.scratch.path("site.pem").exists(),
        "it acted without a lease"
    );
    network.heal();
    assert_rolled_back(&fleet, "swap_shared");
}
