//! Kills the leader repeatedly while clients write and leases are held. No acknowledged write may
//! be lost, no lease may have 2 holders, and new leases must be granted.
//!
//! The tests print the failover times. `HALE_KILLS` sets the number of rounds under load.

use hale_harness::{Fleet, Member, SETTLE_TIMEOUT, Writers, assert_written, wait_until};
use std::io::Write;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// The default number of rounds.
const KILLS: usize = 5;
/// The number of concurrent writers.
const CLIENTS: usize = 4;

fn now_ns() -> u128 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_nanos()
}

/// The time from a kill to the next lease and the next write, in milliseconds.
struct Latency {
    lease: u128,
    write: u128,
}

fn kill_the_leader(fleet: &mut Fleet, writers: &Writers) -> Latency {
    let leader = fleet.leader();
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    // The leader holds one lease, and 2 nodes compete for another.
    let before: Vec<usize> = ["a", "b", "c"].map(|n| fleet.ticks(n).len()).to_vec();
    fleet.hold(leader, "a");
    fleet.hold(one, "b");
    fleet.hold(other, "b");
    wait_until("two leases are held", SETTLE_TIMEOUT, || {
        fleet.ticks("a").len() > before[0] && fleet.ticks("b").len() > before[1]
    });
    let acked = writers.count();
    wait_until("the clients write", SETTLE_TIMEOUT, || {
        writers.count() > acked
    });

    let (killed, killed_at) = (now_ns(), Instant::now());
    fleet.members[leader].kill9();
    // The survivors request a new lease, and the one that the killed leader held.
    wait_until(
        "a run begins without the killed leader",
        SETTLE_TIMEOUT,
        || fleet.hold(one, "c").is_some(),
    );
    fleet.hold(other, "a");
    let mut granted = 0;
    wait_until("a new lease is granted", SETTLE_TIMEOUT, || {
        let tick = fleet.ticks("c").get(before[2]).map(|(_, at)| *at);
        granted = tick.unwrap_or(0);
        tick.is_some()
    });
    let mut written = None;
    wait_until("a write is acknowledged again", SETTLE_TIMEOUT, || {
        written = writers.first_after(killed_at);
        written.is_some()
    });
    fleet.members[leader].run();
    fleet.leader();
    fleet.wait_until_idle();
    Latency {
        lease: (granted - killed) / 1_000_000,
        write: (written.unwrap() - killed_at).as_millis(),
    }
}

fn print_latencies(what: &str, mut all: Vec<u128>) {
    all.sort_unstable();
    let at = |part: usize| all[(all.len() * part / 100).min(all.len() - 1)];
    let (median, p90, max) = (at(50), at(90), all[all.len() - 1]);
    let text = format!(
        "\n{what} after {} kills of the leader: median {median} ms, p90 {p90} ms, max {max} ms\n",
        all.len()
    );
    std::io::stderr().write_all(text.as_bytes()).unwrap();
}

#[test]
fn killing_the_leader_loses_no_write_and_leases_are_granted_again() {
    let kills = std::env::var("HALE_KILLS").ok();
    let kills: usize = kills.map_or(KILLS, |k| k.parse().unwrap());
    let mut fleet = Fleet::of(3);
    let clients: Vec<_> = fleet.members.iter().map(|m| m.client()).collect();
    let writers = Writers::start(CLIENTS, &clients);
    let took: Vec<Latency> = (0..kills)
        .map(|_| kill_the_leader(&mut fleet, &writers))
        .collect();
    let acked = writers.end();
    fleet.wait_until_idle();
    let chain = fleet.converged_chain();
    print_latencies("a new lease", took.iter().map(|t| t.lease).collect());
    print_latencies(
        "a write by any client",
        took.iter().map(|t| t.write).collect(),
    );
    let text = format!(
        "{} writes were acknowledged, the chain has {} entries\n",
        acked.len(),
        chain.entries.len()
    );
    std::io::stderr().write_all(text.as_bytes()).unwrap();
    assert_written(&chain, &acked);
    chain.assert_sound();
    for name in ["a", "b", "c"] {
        fleet.assert_held_by_one(name);
    }
}

/// Returns whether the leader has sent no heartbeat for longer than an election timeout.
fn is_idle(leader: &Member) -> bool {
    let metrics = leader.client().try_get("/metrics").text();
    let lines = metrics
        .lines()
        .filter(|l| l.starts_with("hale_raft_silent_seconds"));
    let mut seconds = lines.map(|l| l.rsplit(' ').next().unwrap().parse::<f64>().unwrap());
    seconds.any(|silence| (1.0..2.0).contains(&silence))
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn the_first_write_to_an_idle_cluster_replaces_its_killed_leader() {
    let mut fleet = Fleet::of(3);
    let (mut took, mut acked) = (vec![], vec![]);
    for _ in 0..KILLS {
        let leader = fleet.leader();
        wait_until("the cluster is idle", SETTLE_TIMEOUT, || {
            is_idle(&fleet.members[leader])
        });
        let client = fleet.members[(leader + 1) % 3].client();
        let killed_at = Instant::now();
        fleet.members[leader].kill9();
        let writers = Writers::start(1, &[client]);
        wait_until("a write is acknowledged", SETTLE_TIMEOUT, || {
            writers.count() > 0
        });
        took.push((writers.first_after(killed_at).unwrap() - killed_at).as_millis());
        acked.extend(writers.end());
        fleet.members[leader].run();
    }
    print_latencies("a write to an idle cluster", took);
    assert_written(&fleet.converged_chain(), &acked);
}
