//! Tests gossip on a simulated network with delays and packet loss. All times are virtual.

use hale_chaos::gossip::Cluster;
use hale_membership::{Event, Member, Membership, Profile, Settings, State, Tip, Tuning};
use hale_model::Digest;
use std::sync::Arc;
use std::time::Duration;

const NODES: usize = 20;

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn profile(n: usize) -> Profile {
    Cluster::profile(n).unwrap()
}

fn profiles(w: &Cluster, n: usize) -> usize {
    w.view(n).iter().filter(|m| m.profile.is_some()).count()
}

fn seen(w: &Cluster, by: usize, of: usize) -> Member {
    let mut view = w.view(by).into_iter();
    view.find(|m| m.contact == w.contact(of)).unwrap()
}

/// Returns the nodes that were reported as down.
fn downs(w: &Cluster) -> Vec<usize> {
    let downs = w.heard.iter().filter(|h| !h.up);
    downs.map(|h| h.of).collect()
}

/// Starts all nodes in turn, with the first as their seed.
fn formed(seed: u64, loss_percent: u64) -> Cluster {
    let mut w = Cluster::new(NODES, seed, loss_percent);
    for n in 0..NODES {
        w.start(n, &[0]).unwrap();
        w.run(ms(20));
    }
    assert!(w.run_until(ms(30_000), |w| w.all_see(NODES)), "not formed");
    w
}

#[test]
fn twenty_nodes_find_each_other_through_one_seed() {
    let mut w = formed(1, 0);
    assert!(w.now() < ms(5_000), "it took {:?}", w.now());
    let have_profiles = |w: &Cluster| (0..NODES).all(|n| profiles(w, n) == NODES);
    assert!(
        w.run_until(ms(60_000), have_profiles),
        "profiles are not known everywhere"
    );
    assert_eq!(seen(&w, 7, 3).profile, Some(profile(3).into()));
}

#[test]
fn a_failure_is_detected_everywhere_within_ten_seconds() {
    let mut w = formed(2, 0);
    w.run(ms(5_000));
    let died = w.now();
    w.kill(11);
    assert!(
        w.run_until(ms(30_000), |w| w.all_see(NODES - 1)),
        "the failure was not detected"
    );
    assert!(w.now() - died < ms(10_000), "it took {:?}", w.now() - died);
    assert!(downs(&w).iter().all(|n| *n == 11));
}

#[test]
fn an_idle_cluster_probes_less_often_and_still_detects_a_failure() {
    for seed in 20..25 {
        let mut w = formed(seed, 0);
        w.run(ms(90_000));
        let before = w.traffic().packets;
        w.run(ms(60_000));
        // A probe per second and its acknowledgement would be 120.
        let per_node = (w.traffic().packets - before) / NODES as u64;
        assert!((20..45).contains(&per_node), "{per_node} packets a minute");
        w.kill(11);
        assert!(
            w.run_until(ms(30_000), |w| w.all_see(NODES - 1)),
            "seed {seed}"
        );
        assert!(downs(&w).iter().all(|n| *n == 11));
    }
}

#[test]
fn five_percent_packet_loss_causes_no_false_failures() {
    for seed in 3..5 {
        let mut w = formed(seed, 5);
        w.run(ms(120_000));
        assert_eq!(downs(&w), Vec::<usize>::new(), "seed {seed}");
        assert!(w.all_see(NODES));
    }
}

#[test]
fn a_node_that_was_restarted_is_alive_again_at_once() {
    let mut w = formed(6, 0);
    w.kill(4);
    assert!(w.run_until(ms(20_000), |w| w.all_see(NODES - 1)));
    w.start(4, &[9, 0]).unwrap();
    // Gossip may miss a node, which then learns of the restart from a probe or an exchange.
    let nearly_all = |w: &Cluster| (0..NODES).filter(|n| w.alive(*n) == NODES).count() >= NODES - 1;
    assert!(
        w.run_until(ms(3_000), nearly_all),
        "the restart did not propagate"
    );
    assert!(w.run_until(ms(20_000), |w| w.all_see(NODES)));
}

#[test]
fn a_node_rejoins_after_its_clock_was_set_back() {
    let mut w = formed(14, 2);
    w.kill(4);
    w.run(ms(1_000));
    w.clock_ms -= 30 * 24 * 3_600_000;
    w.start(4, &[9, 0]).unwrap();
    let restarted_at = w.now();
    w.run(ms(8_000));
    let is_alive = |w: &Cluster, n| seen(w, n, 4).state == State::Alive;
    let all = |w: &Cluster| (0..NODES).all(|n| is_alive(w, n)) && w.all_see(NODES);
    assert!(w.run_until(ms(20_000), all), "the rejoin did not propagate");
    assert!(
        w.now() - restarted_at < ms(20_000),
        "it took {:?}",
        w.now() - restarted_at
    );
    assert_eq!(w.view(0).len(), NODES);
}

#[test]
fn seeds_are_retried_until_one_responds() {
    let mut w = Cluster::new(NODES, 7, 0);
    for n in 0..3 {
        w.start(n, &[]).unwrap();
    }
    for n in 0..3 {
        w.kill(n);
    }
    w.start(3, &[0, 1]).unwrap();
    w.run(ms(20_000));
    assert_eq!(w.alive(3), 1);
    w.start(1, &[]).unwrap();
    assert!(w.run_until(ms(20_000), |w| w.alive(3) == 2 && w.alive(1) == 2));
}

#[test]
fn a_partitioned_cluster_merges_again() {
    let mut w = formed(8, 0);
    let half = NODES / 2;
    w.cut = (0..NODES)
        .flat_map(|a| (0..NODES).map(move |b| (a, b)))
        .filter(|(a, b)| (*a < half) != (*b < half))
        .collect();
    assert!(
        w.run_until(ms(60_000), |w| w.all_see(half)),
        "the halves do not notice"
    );
    w.cut.clear();
    assert!(
        w.run_until(ms(180_000), |w| w.all_see(NODES)),
        "the halves stay apart"
    );
}

#[test]
fn a_graceful_leave_propagates_quickly() {
    let mut w = formed(9, 0);
    w.give(5, Event::Leave);
    w.run(ms(200));
    w.kill(5);
    let left = w.now();
    assert!(w.run_until(ms(20_000), |w| w.all_see(NODES - 1)));
    assert!(w.now() - left < ms(3_000), "it took {:?}", w.now() - left);
}

#[test]
fn the_latest_of_many_profile_updates_reaches_every_node() {
    let mut w = formed(10, 0);
    w.run(ms(10_000));
    for size in 1..=500 {
        let chain = Some(Tip {
            size,
            hash: Digest::of(&size.to_be_bytes()),
        });
        w.give(
            2,
            Event::Profile(Profile {
                chain,
                ..profile(2)
            }),
        );
        w.run(ms(10));
    }
    let has_propagated = |w: &Cluster| {
        (0..NODES).all(|n| {
            let chain = seen(w, n, 2).profile.and_then(|p| p.chain);
            chain.is_some_and(|t| t.size == 500)
        })
    };
    assert!(w.run_until(ms(60_000), has_propagated));
}

#[test]
fn the_simulation_is_deterministic() {
    let history = |seed| {
        let mut w = formed(seed, 5);
        w.kill(3);
        w.run(ms(20_000));
        w.trace()
    };
    assert_eq!(history(11), history(11));
    assert_ne!(history(11), history(12));
}

#[test]
fn spoofed_and_malformed_packets_are_rejected() {
    let mut w = formed(12, 0);
    let stolen = w.node(1).unwrap().everything().unwrap();
    // Deliver a packet whose claimed sender is not the connection's peer.
    let (to, bytes) = loop {
        w.run(ms(50));
        if let Some(packet) = w.packet_from(1) {
            break packet;
        }
    };
    let refused = |w: &Cluster, n: usize| w.node(n).unwrap().counts().refused_packets;
    let before = refused(&w, to);
    let from = w.contact(2).node;
    w.give(to, Event::Packet { from, bytes });
    assert_eq!(refused(&w, to), before + 1);
    // Deliver garbage and a truncated exchange.
    for bytes in [vec![7; 300], vec![0; 5_000]] {
        w.give(0, Event::Packet { from, bytes });
    }
    w.give(0, Event::Everything(stolen[..stolen.len() / 2].to_vec()));
    assert!(refused(&w, 0) >= 3);
    assert!(w.all_see(NODES));
}

#[test]
fn an_evicted_node_is_down_and_has_no_profile() {
    let mut w = formed(13, 0);
    let gone = w.contact(6).node;
    w.give(0, Event::Evict(gone));
    let seen = seen(&w, 0, 6);
    assert_eq!((seen.state, seen.profile), (State::Down, None));
}

/// Returns a forged exchange for `target` that reports the nodes `of` as down.
fn forged_exchange(world: &Cluster, of: &[usize], target: usize) -> Vec<u8> {
    let settings = Settings {
        key: world.key(4).clone(),
        addr: world.contact(4).addr,
        started_ms: world.clock_ms,
        seed: 7,
        admit: Arc::new(|_| true),
        tuning: Tuning::default(),
    };
    let mut forger = Membership::new(settings, &profile(4)).unwrap();
    let known = world.node(target).unwrap().everything().unwrap();
    forger.on(ms(1), Event::Everything(known));
    for n in of {
        forger.on(ms(1), Event::Evict(world.contact(*n).node));
    }
    forger.everything().unwrap()
}

#[test]
fn members_refute_repeated_false_failure_reports() {
    for seed in 1..20 {
        let mut world = Cluster::new(5, seed, 2);
        for n in 0..4 {
            world.start(n, &[0]).unwrap();
        }
        // The forging node only sends, and never responds.
        let is_alive = |w: &Cluster, by, of| {
            let view = w.view(by);
            let found = view.iter().find(|m| m.contact == w.contact(of));
            found.is_some_and(|m| m.state == State::Alive)
        };
        let all_alive = |w: &Cluster| (0..4).all(|by| (0..4).all(|of| is_alive(w, by, of)));
        assert!(
            world.run_until(ms(20_000), all_alive),
            "seed {seed}: the cluster did not form"
        );
        for round in 0..25usize {
            // At random times, one node or each in turn receives a claim that all others are down.
            let target = if seed % 2 == 0 { 1 } else { round % 4 };
            let others: Vec<usize> = (0..4).filter(|n| *n != target).collect();
            let bytes = forged_exchange(&world, &others, target);
            world.give(target, Event::Everything(bytes));
            let pause = ms(world.random(400));
            world.run(pause);
        }
        assert!(
            world.run_until(ms(8_000), all_alive),
            "seed {seed}: they are not all alive again"
        );
    }
}
