//! A cluster of 3 nodes converges on one audit log after hangs, restarts, address changes, a wiped
//! node and the loss of its quorum.

use hale_harness::{Fleet, SETTLE_TIMEOUT, Start, Writers, assert_written, wait_until};
use serde_json::{Value, json};
use std::io::Write;
use std::time::Instant;

fn report(text: &str) {
    std::io::stderr()
        .write_all(format!("\n{text}\n").as_bytes())
        .unwrap();
}

/// Writes an entry through a node, and returns whether it was acknowledged.
fn write(fleet: &Fleet, node: usize, by: &str, at_most: u64) -> bool {
    let budget = json!({ "name": "b", "service": "nothing", "at_most": at_most, "by": by });
    fleet.members[node]
        .post_ok("/v1/budgets", &budget)
        .is_some()
}

fn others(fleet: &Fleet, except: usize) -> Vec<usize> {
    (0..fleet.members.len()).filter(|n| *n != except).collect()
}

fn freeze_is_seen_everywhere(fleet: &Fleet) {
    for frozen in [true, false] {
        let subcommand = if frozen { "freeze" } else { "thaw" };
        let via = fleet.follower();
        let started_at = Instant::now();
        fleet.members[via]
            .cli(&[subcommand, "--reason", "a test", "--by", "ana"])
            .succeeded();
        let done = Instant::now();
        for member in &fleet.members {
            wait_until(
                &format!("{} sees the {subcommand}", member.host),
                SETTLE_TIMEOUT,
                || member.get("/v1/freeze?consistency=stale")["frozen"] == frozen,
            );
        }
        report(&format!(
            "{subcommand}: on all nodes {:?} after the command began, {:?} after it ended",
            started_at.elapsed(),
            done.elapsed()
        ));
        if frozen {
            let run = json!({ "service": "a", "by": "ana" });
            for member in &fleet.members {
                let refused = member.client().try_post("/v1/playbooks/hold_a/run", &run);
                assert_eq!(refused.error()[2], "hale thaw", "{}", refused.text());
            }
        }
    }
}

fn leadership_is_transferred_to_the_named_host(fleet: &Fleet) {
    for _ in 0..2 {
        let leader = fleet.leader();
        let to = others(fleet, leader)[1];
        let via = others(fleet, leader)[0];
        let host = fleet.members[to].host.clone();
        let started_at = Instant::now();
        fleet.members[via]
            .cli(&["transfer-leadership", &host])
            .succeeded();
        report(&format!(
            "transfer-leadership {host}: {:?}",
            started_at.elapsed()
        ));
        assert_eq!(fleet.leader(), to, "{host} is not the leader");
    }
    let refused = fleet.members[0].cli(&["transfer-leadership", "host-99"]);
    assert!(
        refused.stderr.contains("hale members"),
        "an unknown host: {refused}"
    );
}

fn a_leader_that_hangs_is_replaced(fleet: &Fleet) {
    let leader = fleet.leader();
    let rest = others(fleet, leader);
    let clients: Vec<_> = rest.iter().map(|n| fleet.members[*n].client()).collect();
    fleet.members[leader].freeze();
    let writers = Writers::start(2, &clients);
    let started_at = Instant::now();
    wait_until(
        "a write without the leader that hangs",
        SETTLE_TIMEOUT,
        || writers.count() > 5,
    );
    report(&format!(
        "SIGSTOP of the leader: a write after {:?}",
        writers.first_after(started_at).unwrap() - started_at
    ));
    fleet.members[leader].resume();
    // The old leader catches up as a follower.
    assert!(rest.contains(&fleet.leader()));
    let acked = writers.end();
    assert_written(&fleet.converged_chain(), &acked);
}

fn a_hung_follower_causes_no_election(fleet: &Fleet) {
    let leader = fleet.leader();
    let hung = others(fleet, leader)[0];
    let term = |n: usize| fleet.members[n].get("/v1/voters")["term"].clone();
    let before = term(leader);
    let clients = [leader, others(fleet, leader)[1]].map(|n| fleet.members[n].client());
    fleet.members[hung].freeze();
    let writers = Writers::start(2, &clients);
    wait_until("writes without the follower", SETTLE_TIMEOUT, || {
        writers.count() > 20
    });
    fleet.members[hung].resume();
    let acked = writers.end();
    assert_written(&fleet.converged_chain(), &acked);
    assert_eq!(fleet.leader(), leader, "the leader changed");
    assert_eq!(term(leader), before, "an election took place");
}

#[test]
fn the_cluster_tolerates_a_hung_node_which_then_catches_up() {
    let fleet = Fleet::of(3);
    freeze_is_seen_everywhere(&fleet);
    leadership_is_transferred_to_the_named_host(&fleet);
    a_leader_that_hangs_is_replaced(&fleet);
    a_hung_follower_causes_no_election(&fleet);
    fleet.converged_chain().assert_sound();
}

/// Starts every node and checks that the `written` entries have survived.
fn restart_all(fleet: &mut Fleet, written: &[Value], how: &str) {
    let started_at = Instant::now();
    for member in &mut fleet.members {
        member.spawn();
    }
    for member in &mut fleet.members {
        member.ready();
    }
    fleet.leader();
    report(&format!(
        "{how}: one leader again after {:?}",
        started_at.elapsed()
    ));
    wait_until("a write is committed", SETTLE_TIMEOUT, || {
        write(fleet, 1, how, 7)
    });
    report(&format!("{how}: a write after {:?}", started_at.elapsed()));
    assert!(write(fleet, 2, how, 8), "{how}: another write");
    let chain = fleet.converged_chain();
    assert!(chain.entries.len() >= written.len());
    assert_eq!(&chain.entries[..written.len()], written);
}

#[test]
fn a_cluster_comes_back_from_restarts_moves_and_a_wiped_node() {
    let mut fleet = Fleet::of(3);
    assert!(write(&fleet, 1, "before", 5));
    let written = fleet.converged_chain().entries;
    for member in &mut fleet.members {
        member.kill9();
    }
    restart_all(&mut fleet, &written, "kill -9 of all nodes");

    let written = fleet.converged_chain().entries;
    for member in &mut fleet.members {
        member.stop();
    }
    restart_all(&mut fleet, &written, "a restart of all nodes");

    // All addresses change. The other 2 nodes get the first one's as a seed.
    let written = fleet.converged_chain().entries;
    for member in &mut fleet.members {
        member.stop();
        member.move_ports();
    }
    let seed = fleet.members[0].seed();
    for member in &mut fleet.members[1..] {
        member.start = Start::Join(vec![seed.clone()], None);
    }
    restart_all(&mut fleet, &written, "a move of all nodes");

    a_wiped_node_rejoins(&mut fleet);
}

fn a_wiped_node_rejoins(fleet: &mut Fleet) {
    // The removal is refused until the other nodes are known to be alive.
    fleet.settle();
    let wiped = fleet.follower();
    let host = fleet.members[wiped].host.clone();
    fleet.members[wiped].kill9();
    std::fs::remove_dir_all(&fleet.members[wiped].data).unwrap();
    let via = others(fleet, wiped)[0];
    let request = json!({ "by": "ana", "may_replace": false });
    let token = fleet.members[via].post("/v1/tokens", &request);
    let token = token["token"].as_str().unwrap().to_owned();
    let seeds = vec![fleet.members[via].seed()];
    fleet.members[wiped].start = Start::Join(seeds, Some(token));
    // The host name is in use until the old node is removed.
    let refused = fleet.members[wiped].refuses_to_start();
    assert!(
        refused.code == Some(1) && refused.stderr.contains("hale remove"),
        "{refused}"
    );
    fleet.members[via]
        .cli(&["remove", &host, "--yes", "--reason", "wiped"])
        .succeeded();
    fleet.members[wiped].run();
    fleet.settle();
    fleet.converged_chain().assert_sound();
    report("a wiped node: rejoined as a voter with the whole audit log");
}

#[test]
fn without_a_quorum_writes_fail_and_stale_reads_succeed() {
    let mut fleet = Fleet::of(3);
    let survivor = fleet.follower();
    let gone = others(&fleet, survivor);
    for n in &gone {
        fleet.members[*n].kill9();
    }
    let member = &fleet.members[survivor];
    // Monitoring continues without a quorum.
    let seen = |path: &str| member.get(path);
    let telemetry = format!("/v1/hosts/{}/telemetry", member.host);
    let before = seen(&telemetry);
    for _ in 0..2 {
        let started_at = Instant::now();
        let budget = json!({ "name": "b", "service": "nothing", "at_most": 3, "by": "ana" });
        let refused = member.client().try_post("/v1/budgets", &budget);
        let took = started_at.elapsed();
        assert_eq!(refused.status, 503, "{}", refused.text());
        let [code, message, next] = refused.error();
        assert!(next.contains("hale voters"), "{message}; {next}");
        assert_eq!(code, "unavailable", "{message}");
        report(&format!(
            "no quorum: a write is refused after {took:?}: {message}; next: {next}"
        ));
    }
    let first = member.ledger_age_ms();
    wait_until("stale reads report a growing age", SETTLE_TIMEOUT, || {
        member.ledger_age_ms() > first.max(5_000)
    });
    let readiness = member.anonymous_client().try_get("/readyz");
    assert_eq!(readiness.status, 503, "{}", readiness.text());
    let fresh = member.client().try_get("/v1/leases");
    assert_eq!(fresh.status, 503, "{}", fresh.text());
    wait_until("new telemetry is collected", SETTLE_TIMEOUT, || {
        seen(&telemetry) != before
    });
    let voters = member.cli(&["voters"]);
    report(&format!("no quorum: hale voters: {voters}"));
    assert!(fleet.hold(survivor, "a").is_none(), "a run started");
    assert_eq!(fleet.ticks("a"), []);

    for n in &gone {
        fleet.members[*n].spawn();
    }
    wait_until("a run starts with a quorum", SETTLE_TIMEOUT, || {
        fleet.hold(survivor, "b").is_some()
    });
    wait_until("the run's step is done", SETTLE_TIMEOUT, || {
        !fleet.ticks("b").is_empty()
    });
    for n in &gone {
        fleet.members[*n].ready();
    }
    fleet.wait_until_idle();
    fleet.converged_chain().assert_sound();
}
