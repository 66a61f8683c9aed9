//! Network partitions of 5 nodes: only a majority acts, and the audit logs converge afterwards.

use hale_harness::{Fleet, Network, SETTLE_TIMEOUT, wait_until};
use serde_json::json;
use std::io::Write;
use std::time::Instant;

fn report(text: &str) {
    std::io::stderr()
        .write_all(format!("\n{text}\n").as_bytes())
        .unwrap();
}

fn write(fleet: &Fleet, node: usize, by: &str, at_most: u64) -> bool {
    let budget = json!({ "name": "b", "service": "nothing", "at_most": at_most, "by": by });
    fleet.members[node]
        .post_ok("/v1/budgets", &budget)
        .is_some()
}

/// Returns the leader, if these nodes agree on one.
fn leader_of(fleet: &Fleet, nodes: &[usize]) -> Option<usize> {
    let hosts: Option<Vec<String>> = nodes
        .iter()
        .map(|n| {
            let view = fleet.members[*n].get_ok("/v1/leader")?;
            Some(view["host"].as_str()?.to_owned())
        })
        .collect();
    let hosts = hosts?;
    hosts
        .iter()
        .all(|h| *h == hosts[0])
        .then(|| fleet.index_of(&hosts[0]))
}

fn a_minority_grants_nothing(fleet: &Fleet, network: &Network) {
    // The minority consists of the leader and 1 follower.
    let leader = fleet.leader();
    let minority = [leader, (leader + 1) % 5];
    let majority: Vec<usize> = (0..5).filter(|n| !minority.contains(n)).collect();
    network.partition(&minority, &majority);
    let started_at = Instant::now();
    wait_until("the majority has a leader", SETTLE_TIMEOUT, || {
        leader_of(fleet, &majority).is_some_and(|l| majority.contains(&l))
    });
    wait_until("the majority grants a lease", SETTLE_TIMEOUT, || {
        fleet.hold(majority[0], "a").is_some()
    });
    wait_until("the holder runs its step", SETTLE_TIMEOUT, || {
        !fleet.ticks("a").is_empty()
    });
    report(&format!(
        "partition 2|3: the majority acts after {:?}",
        started_at.elapsed()
    ));
    for n in minority {
        let ran = fleet.hold(n, "b");
        assert!(ran.is_none(), "{}: {ran:?}", fleet.members[n].host);
        assert!(!write(fleet, n, "the minority", 11));
    }
    wait_until("the old leader reports stale state", SETTLE_TIMEOUT, || {
        fleet.members[leader].ledger_age_ms() > 5_000
    });
    let readiness = fleet.members[leader].anonymous_client().try_get("/readyz");
    assert_eq!(readiness.status, 503, "{}", readiness.text());
    assert!(write(fleet, majority[1], "the majority", 12));
    assert!(fleet.ticks("b").is_empty(), "the minority never acts");
    network.heal();
    let healed = Instant::now();
    let chain = fleet.converged_chain();
    report(&format!(
        "healed: all chains equal after {:?}",
        healed.elapsed()
    ));
    let by = |text: &str| {
        chain
            .entries
            .iter()
            .filter(|e| e["body"]["actor"]["claimed_name"] == text)
            .count()
    };
    assert_eq!((by("the majority"), by("the minority")), (1, 0));
    fleet.settle();
    wait_until("the minority acts again", SETTLE_TIMEOUT, || {
        fleet.hold(minority[0], "b").is_some()
    });
}

fn a_leader_behind_a_one_way_partition_is_replaced(fleet: &Fleet, network: &Network) {
    let leader = fleet.leader();
    let rest: Vec<usize> = (0..5).filter(|n| *n != leader).collect();
    // Drops the leader's outgoing packets.
    for n in &rest {
        network.cut(leader, *n);
    }
    let started_at = Instant::now();
    wait_until("the others have a leader", SETTLE_TIMEOUT, || {
        leader_of(fleet, &rest).is_some_and(|l| l != leader)
    });
    wait_until("the others commit a write", SETTLE_TIMEOUT, || {
        write(fleet, rest[0], "while the leader cannot send", 13)
    });
    report(&format!(
        "one-way cut of the leader: the others write after {:?}",
        started_at.elapsed()
    ));
    network.heal();
    fleet.leader();
    fleet.converged_chain();
    // Drops the leader's incoming packets.
    let leader = fleet.leader();
    for n in (0..5).filter(|n| *n != leader) {
        network.cut(n, leader);
    }
    let started_at = Instant::now();
    let rest: Vec<usize> = (0..5).filter(|n| *n != leader).collect();
    let mut n = 20;
    wait_until(
        "the others write while the leader cannot receive",
        SETTLE_TIMEOUT,
        || {
            n += 1;
            write(fleet, rest[0], "while the leader cannot receive", n)
        },
    );
    report(&format!(
        "a leader that receives nothing: the others write after {:?}",
        started_at.elapsed()
    ));
    network.heal();
    fleet.leader();
    fleet.wait_until_idle();
    fleet.converged_chain().assert_sound();
}

#[test]
fn only_a_majority_acts_and_the_audit_logs_converge() {
    let test = "only_a_majority_acts_and_the_audit_logs_converge";
    let Some(network) = Network::of(test, 5) else {
        return;
    };
    let fleet = Fleet::within(network, 5);
    let network = fleet.network.as_ref().unwrap();
    a_minority_grants_nothing(&fleet, network);
    a_leader_behind_a_one_way_partition_is_replaced(&fleet, network);
    for name in ["a", "b"] {
        fleet.assert_held_by_one(name);
    }
}

#[test]
fn a_leader_with_a_full_disk_steps_down_until_space_is_freed() {
    let test = "a_leader_with_a_full_disk_steps_down_until_space_is_freed";
    let mut fleet = Fleet::new(None);
    let Some(disk) = hale_harness::Disk::small(test, &fleet.members[0].data, 80) else {
        return;
    };
    fleet.found();
    fleet.grow(2);
    fleet.settle();
    if fleet.leader() != 0 {
        let host = fleet.members[0].host.clone();
        fleet.members[0]
            .cli(&["transfer-leadership", &host])
            .succeeded();
        assert_eq!(fleet.leader(), 0);
    }
    disk.fill(8);
    let started_at = Instant::now();
    wait_until("another node leads", SETTLE_TIMEOUT, || {
        leader_of(&fleet, &[1, 2]).is_some_and(|l| l != 0)
    });
    report(&format!(
        "a full disk: another node leads after {:?}",
        started_at.elapsed()
    ));
    let mut n = 30;
    wait_until(
        "a write through a node with free space",
        SETTLE_TIMEOUT,
        || {
            n += 1;
            write(&fleet, 1, "with room", n)
        },
    );
    // The full node still serves requests and forwards writes.
    wait_until("a write through the full node", SETTLE_TIMEOUT, || {
        n += 1;
        write(&fleet, 0, "through the full one", n)
    });
    let log = fleet.members[0].log();
    assert!(log.contains("stepping down as leader"), "{log}");
    // It stays a follower while the cluster keeps committing.
    for at_most in 1..=10 {
        wait_until("a later write is committed", SETTLE_TIMEOUT, || {
            write(&fleet, 1, "while the disk is full", at_most)
        });
    }
    assert_ne!(fleet.leader(), 0, "the full node leads again");
    disk.empty();
    let host = fleet.members[0].host.clone();
    wait_until("leadership is transferred back", SETTLE_TIMEOUT, || {
        fleet.members[1]
            .cli(&["transfer-leadership", &host])
            .success()
    });
    wait_until("the node leads again", SETTLE_TIMEOUT, || {
        fleet.agreed_leader() == Some(0)
    });
    assert!(write(&fleet, 0, "with room again", 99));
    fleet.converged_chain().assert_sound();
    drop(fleet);
    drop(disk);
}
