mod net;

use super::*;
use expect_test::expect;
use net::Net;
use proptest::prelude::*;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn node(i: usize) -> NodeId {
    NodeId::from_bytes([i as u8; 32])
}

fn group(voters: usize, me: usize) -> Event {
    Event::Group {
        configs: vec![(0..voters).map(node).collect()],
        me: node(me),
    }
}

fn campaign(voters: usize) -> Campaign {
    let mut c = Campaign::new(Settings::default(), 7);
    assert!(c.on(ms(0), group(voters, 0)).is_empty() || voters == 1);
    c
}

/// Advances time to the next effect.
fn next(c: &mut Campaign) -> (Duration, Vec<Effect>) {
    loop {
        let now = c.next_due().unwrap();
        let effects = c.on(now, Event::Tick);
        if !effects.is_empty() {
            return (now, effects);
        }
    }
}

fn granted(round: u64, from: usize) -> Event {
    Event::PreVoted {
        round,
        from: node(from),
        granted: true,
    }
}

fn round(effects: &[Effect]) -> u64 {
    match effects {
        [Effect::RequestPreVotes { round, .. }] => *round,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_sole_voter_campaigns_immediately_and_retries() {
    let mut c = Campaign::new(Settings::default(), 7);
    assert_eq!(c.on(ms(3), group(1, 0)), [Effect::Elect]);
    assert!(c.on(ms(4), Event::Lost).is_empty());
    let (at, effects) = next(&mut c);
    assert!(at <= ms(4) + Settings::default().lease + Settings::default().spread);
    assert_eq!(effects, [Effect::Elect]);
    c.on(at, Event::Leading);
    assert_eq!(c.next_due(), None);

    let mut c = Campaign::new(Settings::default(), 7);
    c.on(ms(1), Event::Able(false));
    assert!(c.on(ms(3), group(1, 0)).is_empty());
    assert_eq!(c.on(ms(5), Event::Able(true)), [Effect::Elect]);
}

#[test]
fn a_pre_vote_needs_a_majority_of_both_joint_configurations() {
    for (old, new, too_few) in [(1, 3, vec![1]), (3, 5, vec![2, 3])] {
        let mut c = Campaign::new(Settings::default(), 7);
        let configs = vec![(0..old).map(node).collect(), (0..new).map(node).collect()];
        let me = node(new - 1);
        c.on(ms(0), Event::Group { configs, me });
        let (at, effects) = next(&mut c);
        let round = round(&effects);
        for from in too_few {
            assert!(c.on(at, granted(round, from)).is_empty());
        }
        assert_eq!(c.on(at, granted(round, 0)), [Effect::Elect]);
    }
}

#[test]
fn learners_and_ineligible_voters_do_not_campaign() {
    let mut learner = campaign(3);
    learner.on(ms(1), group(3, 9));
    assert_eq!(learner.next_due(), None);
    assert!(learner.on(ms(90_000), Event::Tick).is_empty());
    assert!(learner.on(ms(90_001), Event::TakeOver).is_empty());

    let mut full = campaign(3);
    full.on(ms(1), Event::Able(false));
    assert_eq!(full.next_due(), None);
    assert!(full.on(ms(90_000), Event::Tick).is_empty());
    assert!(full.would_grant(ms(90_000)), "its vote still counts");
    assert!(full.on(ms(90_001), Event::Able(true)).is_empty());
    let (at, effects) = next(&mut full);
    assert!(at <= ms(90_001) + Settings::default().spread);
    assert_eq!(round(&effects), 1);
}

#[test]
fn a_majority_of_pre_votes_starts_an_election() {
    let mut c = campaign(5);
    let (at, effects) = next(&mut c);
    let request = Effect::RequestPreVotes {
        round: 1,
        of: (1..5).map(node).collect(),
    };
    assert_eq!(effects, [request]);
    assert!(at > Settings::default().lease);
    let refused = Event::PreVoted {
        round: 1,
        from: node(3),
        granted: false,
    };
    for too_few in [
        granted(1, 1),
        granted(1, 1),
        refused,
        granted(0, 2),
        granted(1, 0),
        granted(1, 8),
    ] {
        assert!(c.on(at, too_few).is_empty());
    }
    assert_eq!(c.on(at, granted(1, 2)), [Effect::Elect]);
    assert!(c.on(at, granted(1, 4)).is_empty(), "once");
}

#[test]
fn pre_votes_repeat_until_a_leader_makes_contact() {
    let mut c = campaign(3);
    let (first, _) = next(&mut c);
    let (second, effects) = next(&mut c);
    let retry = Settings::default().retry;
    assert_eq!(round(&effects), 2);
    assert!(second >= first + retry && second <= first + retry + retry / 2);
    assert!(c.on(second, granted(1, 1)).is_empty(), "of an old round");
    assert!(c.on(second, Event::LeaderContact).is_empty());
    assert!(
        c.on(second, granted(2, 1)).is_empty(),
        "not needed any more"
    );
    assert!(c.next_due().unwrap() > second + Settings::default().lease);
    assert!(!c.would_grant(second + Settings::default().lease));
    assert!(c.would_grant(second + Settings::default().lease + LEASE_MARGIN));
}

#[test]
fn a_failed_election_restarts_with_a_pre_vote() {
    let Settings { lease, spread, .. } = Settings::default();
    for lost in [false, true] {
        let mut c = campaign(3);
        let (at, _) = next(&mut c);
        assert_eq!(c.on(at, granted(1, 1)), [Effect::Elect]);
        if lost {
            c.on(at, Event::Lost);
        }
        let (again, effects) = next(&mut c);
        assert_eq!(round(&effects), 2);
        let max_delay = if lost {
            spread
        } else {
            lease + LEASE_MARGIN + spread
        };
        assert!(again <= at + max_delay);
    }
}

#[test]
fn a_deposed_leader_waits_a_lease() {
    let mut c = campaign(3);
    c.on(ms(0), Event::Leading);
    assert!(!c.would_grant(ms(5_000)) && c.next_due().is_none());
    c.on(ms(5_000), Event::Following);
    assert!(!c.would_grant(ms(5_000) + Settings::default().lease));
    assert!(c.next_due().unwrap() > ms(5_000) + Settings::default().lease);
}

/// Traces a transfer at 1,000 ms, with leader contact at 990 ms and optionally at 1,050 ms.
fn handover(has_late_contact: bool) -> String {
    let mut c = campaign(3);
    c.on(ms(990), Event::LeaderContact);
    let mut early = c.on(ms(1_000), Event::TakeOver);
    if has_late_contact {
        early.extend(c.on(ms(1_050), Event::LeaderContact));
    }
    assert!(early.is_empty());
    let mut out = String::new();
    for _ in 0..7 {
        let (at, effects) = next(&mut c);
        let action = if effects == [Effect::Elect] {
            "elect"
        } else {
            "ask"
        };
        out += &format!("{action} {} ", at.as_millis());
    }
    out
}

#[test]
fn a_handover_starts_several_elections_after_the_lease() {
    expect!["elect 1291 elect 1328 elect 1366 elect 1403 elect 1441 ask 1801 ask 1913 "]
        .assert_eq(&handover(false));
    expect!["elect 1351 elect 1388 elect 1426 elect 1463 elect 1501 ask 1861 ask 1973 "]
        .assert_eq(&handover(true));
}

#[test]
fn a_handover_ends_on_success_or_timeout() {
    let mut c = campaign(3);
    c.on(ms(1_000), Event::TakeOver);
    c.on(ms(1_100), Event::Leading);
    assert_eq!(c.next_due(), None);

    let mut c = campaign(3);
    c.on(ms(1_000), Event::TakeOver);
    for beat in (1_000..8_000).step_by(60) {
        while c.next_due().is_some_and(|due| due <= ms(beat)) {
            assert!(
                c.on(ms(beat), Event::Tick)
                    .iter()
                    .all(|e| *e != Effect::Elect)
                    || beat == 1_000
            );
        }
        assert!(c.on(ms(beat), Event::LeaderContact).is_empty());
    }
    assert!(matches!(c.phase, Phase::Waiting { .. }));
}

/// Returns the sorted delays from a leader's failure at a random time to the first election.
fn failovers(n: usize, runs: u64, loss_permille: u64) -> Vec<u64> {
    let one = |seed| {
        let mut net = Net::led(n, seed, loss_permille);
        let failed_at = 1_000 + seed * 7 % 60;
        net.run(failed_at);
        assert!(net.elections.is_empty() || loss_permille > 0);
        net.elections.clear();
        let leader = net.leader().unwrap();
        net.up[leader] = false;
        net.run(failed_at + 3_000);
        net.elections
            .first()
            .map_or(9_999, |(at, _)| at - failed_at)
    };
    let mut all: Vec<u64> = (0..runs).map(one).collect();
    all.sort_unstable();
    all
}

#[test]
fn failover_starts_within_a_second_of_virtual_time() {
    let Settings {
        lease,
        spread,
        retry,
    } = Settings::default();
    let bound = (lease + spread + 2 * retry).as_millis() as u64;
    let mut table = String::new();
    for (n, loss) in [(3, 0), (5, 0), (3, 20), (5, 20), (3, 50), (5, 50)] {
        let all = failovers(n, 500, loss);
        let within = all.iter().filter(|t| **t <= bound).count();
        assert!(within >= 495, "{n} nodes, {loss} ‰: {within}");
        let (median, p99) = (all[250], all[495]);
        table += &format!("{n} nodes, {loss} ‰ lost: median {median} ms, p99 {p99} ms\n");
    }
    expect![[r#"
        3 nodes, 0 ‰ lost: median 324 ms, p99 424 ms
        5 nodes, 0 ‰ lost: median 307 ms, p99 390 ms
        3 nodes, 20 ‰ lost: median 328 ms, p99 429 ms
        5 nodes, 20 ‰ lost: median 309 ms, p99 389 ms
        3 nodes, 50 ‰ lost: median 332 ms, p99 444 ms
        5 nodes, 50 ‰ lost: median 310 ms, p99 408 ms
    "#]]
    .assert_eq(&table);
}

#[test]
fn a_quiet_network_has_one_leader_and_keeps_it() {
    for seed in 0..20 {
        for n in [3, 5] {
            let mut net = Net::new(n, seed, 0);
            net.run(3_000);
            let (leader, elections) = (net.leader().unwrap(), net.elections.len());
            net.run(10_000);
            assert_eq!(
                (net.leader(), net.elections.len()),
                (Some(leader), elections)
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// `Net::elect` asserts the property under arbitrary partitions and loss.
    #[test]
    fn no_election_starts_while_a_majority_has_leader_contact(
        seed: u64,
        five: bool,
        loss in 0u64..400,
        cuts in prop::collection::vec((0usize..5, any::<bool>(), 1u64..700), 0..12),
    ) {
        let n = if five { 5 } else { 3 };
        let mut net = Net::led(n, seed, loss);
        for (index, is_cut, wait) in cuts {
            net.cut[index % n] = is_cut;
            net.run(net.now + wait);
        }
    }

    #[test]
    fn a_partitioned_follower_does_not_disrupt_the_leader(seed: u64, five: bool, away in 1u64..20_000) {
        let n = if five { 5 } else { 3 };
        let mut net = Net::led(n, seed, 0);
        net.run(500);
        net.cut[1] = true;
        net.run(500 + away);
        net.cut[1] = false;
        net.run(3_000 + away);
        prop_assert!(net.elections.is_empty());
        prop_assert_eq!(net.leader(), Some(0));
        prop_assert!(net.terms.iter().all(|t| *t == 1));
    }

    #[test]
    fn a_partitioned_leader_is_replaced_and_steps_down(seed: u64, five: bool) {
        let n = if five { 5 } else { 3 };
        let mut net = Net::led(n, seed, 0);
        net.run(500);
        net.cut[0] = true;
        net.run(3_000);
        net.cut[0] = false;
        net.run(4_000);
        let leader = net.leader();
        prop_assert!(leader.is_some_and(|l| l != 0));
        prop_assert!(net.leads_since[0].is_none());
    }

    #[test]
    fn runs_with_the_same_seed_are_identical(seed: u64, loss in 0u64..300) {
        let trace = |seed| {
            let mut net = Net::new(5, seed, loss);
            net.run(4_000);
            (net.elections, net.terms, net.sent)
        };
        prop_assert_eq!(trace(seed), trace(seed));
    }
}
