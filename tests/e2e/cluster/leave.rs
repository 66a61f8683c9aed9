//! Hosts that leave the cluster or are removed from it.

use hale_harness::{Fleet, SETTLE_TIMEOUT, wait_for, wait_until};
use std::io::Write;
use std::time::Instant;

fn report(text: &str) {
    std::io::stderr()
        .write_all(format!("\n{text}\n").as_bytes())
        .unwrap();
}

/// Returns whether a node has a host on its roster, in any state.
fn lists_member(fleet: &Fleet, node: usize, host: &str) -> bool {
    let members = fleet.members[node].get("/v1/members?consistency=stale");
    let mut all = members["members"].as_array().unwrap().iter();
    all.any(|m| m["host"] == host)
}

fn leave(fleet: &mut Fleet, node: usize) {
    let host = fleet.members[node].host.clone();
    let rest: Vec<usize> = (0..fleet.members.len())
        .filter(|n| *n != node && fleet.members[*n].is_started())
        .collect();
    let started_at = Instant::now();
    fleet.members[node]
        .cli(&["leave", "--reason", "retired", "--by", "ana"])
        .succeeded();
    let left = Instant::now();
    for n in &rest {
        let what = format!("{} knows that {host} has left", fleet.members[*n].host);
        wait_until(&what, SETTLE_TIMEOUT, || !lists_member(fleet, *n, &host));
    }
    report(&format!(
        "hale leave of {host}: took {:?}, seen by {} others {:?} later",
        left - started_at,
        rest.len(),
        left.elapsed()
    ));
    let code = fleet.members[node].wait_for_exit(SETTLE_TIMEOUT);
    assert_eq!(code, Some(0), "the process must exit cleanly");
    let again = fleet.members[node].refuses_to_start();
    assert_eq!(again.code, Some(1), "{again}");
    for word in ["left its cluster", "hale join", "hale audit verify"] {
        assert!(again.stderr.contains(word), "`{word}`: {again}");
    }
}

#[test]
fn a_leaving_host_transfers_leadership_and_cannot_restart() {
    let mut fleet = Fleet::of(4);
    let leader = fleet.leader();
    leave(&mut fleet, leader);
    assert_ne!(fleet.leader(), leader, "the leader did not change");
    wait_until("a remaining node starts a run", SETTLE_TIMEOUT, || {
        let follower = fleet.follower();
        fleet.hold(follower, "a").is_some()
    });
    let follower = fleet.follower();
    leave(&mut fleet, follower);
    fleet.settle();
    fleet.wait_until_idle();
    let chain = fleet.converged_chain();
    let removals = chain.entries.iter().filter(|e| e["kind"] == "removal");
    assert_eq!(removals.count(), 2);
    // The last node cannot leave, because the audit log would be lost.
    let leader = fleet.leader();
    let other = fleet.follower();
    leave(&mut fleet, other);
    let refused = fleet.members[leader].cli(&["leave"]);
    assert_eq!(refused.code, Some(4), "{refused}");
    assert!(refused.stderr.contains("next: "), "{refused}");
    fleet.converged_chain().assert_sound();
}

#[test]
fn a_removed_host_loses_its_leases_and_its_access() {
    let mut fleet = Fleet::of(3);
    let removed = fleet.follower();
    let host = fleet.members[removed].host.clone();
    let rest: Vec<usize> = (0..3).filter(|n| *n != removed).collect();
    fleet.hold(removed, "a").unwrap();
    wait_until("the node holds a lease", SETTLE_TIMEOUT, || {
        !fleet.ticks("a").is_empty()
    });
    fleet.members[rest[0]]
        .cli(&["remove", &host, "--yes", "--reason", "scrapped"])
        .succeeded();
    let started_at = Instant::now();
    for n in &rest {
        // The removal itself revokes the lease, so the first linearizable read must show that.
        let view = wait_for("the leases can be read", SETTLE_TIMEOUT, || {
            fleet.members[*n].get_ok("/v1/leases")
        });
        let mut leases = view["leases"].as_array().unwrap().iter();
        assert!(leases.all(|lease| lease["live"] == false), "{view}");
        let what = format!("{} drops {host}", fleet.members[*n].host);
        wait_until(&what, SETTLE_TIMEOUT, || !lists_member(&fleet, *n, &host));
    }
    report(&format!(
        "hale remove of a holder: lease revoked and member dropped {:?} after the command",
        started_at.elapsed()
    ));
    // No peer responds to the removed node, so requests that need one fail.
    let other = &fleet.members[rest[1]].host;
    for path in [
        "/v1/leases".to_owned(),
        "/v1/audit/verify".to_owned(),
        format!("/v1/hosts/{other}/telemetry"),
    ] {
        let response = fleet.members[removed].client().try_get(&path);
        assert_eq!(response.status, 503, "{path}: {}", response.text());
    }
    assert!(fleet.hold(removed, "b").is_none());
    let ticks = fleet.ticks("a").len();
    // Another node gets the lease, and the group settles without the removed one.
    wait_until("another node gets the lease", SETTLE_TIMEOUT, || {
        fleet.hold(rest[0], "a").is_some()
    });
    wait_until("the new holder runs its step", SETTLE_TIMEOUT, || {
        fleet.ticks("a").len() > ticks
    });
    let readiness = fleet.members[removed].anonymous_client().try_get("/readyz");
    assert_eq!(readiness.status, 503, "{}", readiness.text());
    fleet.members[removed].kill9();
    fleet.wait_until_idle();
    fleet.settle();
    fleet.converged_chain().assert_sound();
}

#[test]
fn the_only_voter_can_leave_but_cannot_be_removed() {
    let mut fleet = Fleet::of(2);
    let (voter, other) = (fleet.leader(), fleet.follower());
    let host = fleet.members[voter].host.clone();
    let refused = fleet.members[other].cli(&["remove", &host, "--yes", "--reason", "x"]);
    assert_eq!(refused.code, Some(4), "{refused}");
    for word in ["no majority", "hale leave"] {
        assert!(refused.stderr.contains(word), "`{word}`: {refused}");
    }
    let freeze = ["freeze", "--by", "ana", "--reason", "it goes on"];
    fleet.members[other].cli(&freeze).succeeded();
    leave(&mut fleet, voter);
    fleet.members[other]
        .cli(&["thaw", "--by", "ana"])
        .succeeded();
    fleet.converged_chain().assert_sound();
}

#[test]
fn concurrent_leaves_are_serialized() {
    let mut fleet = Fleet::of(4);
    let leader = fleet.leader();
    let (voters, _) = fleet.raft_roles(&fleet.members[leader]).unwrap();
    let leaving: Vec<usize> = (0..4)
        .filter(|n| *n != leader && voters.contains(&fleet.members[*n].host))
        .collect();
    assert_eq!(leaving.len(), 2);
    std::thread::scope(|scope| {
        for n in &leaving {
            let member = &fleet.members[*n];
            scope.spawn(|| member.cli(&["leave", "--by", "ana"]).succeeded());
        }
    });
    for n in leaving {
        assert_eq!(fleet.members[n].wait_for_exit(SETTLE_TIMEOUT), Some(0));
    }
    fleet.settle();
    let freeze = ["freeze", "--by", "ana", "--reason", "it goes on"];
    fleet.members[leader].cli(&freeze).succeeded();
    fleet.converged_chain().assert_sound();
}

#[test]
fn a_host_that_joined_and_lost_its_ledger_founds_no_second_cluster() {
    let mut fleet = Fleet::of(2);
    let other = fleet.follower();
    fleet.members[other].stop();
    std::fs::remove_dir_all(fleet.members[other].data.join("ledger")).unwrap();
    std::fs::remove_dir_all(fleet.members[other].data.join("chain")).unwrap();
    let refused = fleet.members[other].refuses_to_start();
    assert_eq!(refused.code, Some(1), "{refused}");
    assert!(refused.stderr.contains("holds no ledger"), "{refused}");
}
