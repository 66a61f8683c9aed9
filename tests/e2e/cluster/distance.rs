//! A cluster with default settings whose hosts are far apart, on a path that loses 1 % of the packets.

use hale_harness::{Fleet, Relay, SETTLE_TIMEOUT, Start, Writers, assert_written, wait_until};
use std::time::Duration;

/// Forms a cluster of 3 whose nodes, and their joins, reach each other only through relays.
fn distant_fleet(round_trip: Duration) -> (Fleet, Vec<Relay>) {
    let mut fleet = Fleet::new(None);
    fleet.add(Start::Node);
    fleet.add(Start::Node);
    let mut relays = vec![];
    for member in &mut fleet.members {
        let relay = Relay::to(member.udp, round_trip);
        member.advertise = Some(relay.addr);
        relays.push(relay);
    }
    fleet.found();
    for n in 1..3 {
        fleet.members[n].start = fleet.joining();
        fleet.members[n].run();
    }
    fleet.settle();
    (fleet, relays)
}

/// Writes through every running node, and returns the acknowledged writes.
fn write_through_each(fleet: &Fleet) -> Vec<String> {
    let all = Vec::from_iter(fleet.running().map(|m| Writers::start(1, &[m.client()])));
    wait_until("each node commits writes", SETTLE_TIMEOUT, || {
        all.iter().all(|writers| writers.count() >= 3)
    });
    all.into_iter().flat_map(Writers::end).collect()
}

#[test]
fn a_cluster_forms_commits_and_replaces_its_leader_at_300_ms() {
    let (mut fleet, _relays) = distant_fleet(Duration::from_millis(300));
    let mut acked = write_through_each(&fleet);
    let leader = fleet.leader();
    fleet.members[leader].kill9();
    acked.extend(write_through_each(&fleet));
    fleet.members[leader].run();
    let chain = fleet.converged_chain();
    assert_written(&chain, &acked);
    chain.assert_sound();
}

#[test]
fn status_and_doctor_name_a_round_trip_beyond_the_limit_until_it_ends() {
    let (fleet, relays) = distant_fleet(Duration::ZERO);
    let member = &fleet.members[0];
    let reports_latency = |args: &[&str]| member.cli(args).stdout.contains("network latency");
    let set_round_trip = |time| relays.iter().for_each(|relay| relay.set_round_trip(time));
    let _writers = Writers::start(1, &[member.client()]);
    set_round_trip(Duration::from_millis(1500));
    for args in [&["status", "--stale"][..], &["doctor"]] {
        wait_until("the latency is named", SETTLE_TIMEOUT, || {
            reports_latency(args)
        });
    }
    set_round_trip(Duration::ZERO);
    wait_until("the report ends", SETTLE_TIMEOUT, || {
        !reports_latency(&["status", "--stale"])
    });
}
