//! Runs the simulation with fixed seeds. `hale-chaos sim --runs N` runs more.

use hale_chaos::{FaultKind, Happened, Scenario, What, World, judge, sim};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

#[test]
fn invariants_hold_for_200_seeds() {
    let result = sim::live(1..201, &Scenario::default(), None, |simulation| {
        let (seed, violations) = (simulation.seed, simulation.wrong);
        assert!(violations.is_empty(), "seed {seed}: {violations:#?}");
        Ok::<_, Infallible>(true)
    });
    let Ok(()) = result;
}

#[test]
fn invariants_hold_for_1_3_and_7_hosts() {
    for hosts in [1, 3, 7] {
        let scenario = Scenario {
            hosts,
            ..Scenario::default()
        };
        for seed in 1_000..1_020 {
            let violations = judge(&World::run(seed, &scenario));
            assert!(
                violations.is_empty(),
                "{hosts} hosts, seed {seed}: {violations:#?}"
            );
        }
    }
}

#[test]
fn invariants_hold_with_churn_on_a_wide_area_network() {
    let scenario = Scenario {
        wide_area: true,
        churn: true,
        ..Scenario::default()
    };
    let (mut replacements, mut orphans, mut fastest_ms) = (0, 0, u64::MAX);
    let result = sim::live(1..25, &scenario, None, |simulation| {
        assert_eq!(simulation.wrong, [], "seed {}", simulation.seed);
        let (mut asked, mut open) = (BTreeMap::new(), BTreeMap::new());
        for Happened { at_ms, what } in simulation.log {
            match what {
                What::Asked { ask, .. } => drop(asked.insert(ask, at_ms)),
                What::Answered { ask, .. } => fastest_ms = fastest_ms.min(at_ms - asked[&ask]),
                What::Granted { fence, host, .. } => drop(open.insert(fence, host)),
                What::Closed { fence, .. } => drop(open.remove(&fence)),
                What::Fault { fault } => {
                    if let Some(host) = fault.strip_prefix("a new node has replaced host ") {
                        replacements += 1;
                        orphans += open.values().filter(|h| h.to_string() == host).count();
                    }
                }
                _ => {}
            }
        }
        Ok::<_, Infallible>(true)
    });
    let Ok(()) = result;
    assert!(replacements > 72 && orphans > 3, "{replacements} {orphans}");
    assert!((300..400).contains(&fastest_ms), "{fastest_ms} ms");
}

#[test]
fn a_useless_fix_stops_at_2_of_8_hosts_and_a_useful_one_reaches_all() {
    for seed in 0..24_u64 {
        let faults = if seed < 4 { 0 } else { 24 };
        let log = World::run_rollout(
            seed,
            &Scenario {
                hosts: 8,
                faults,
                ..Scenario::default()
            },
        );
        assert_eq!(judge(&log), [], "seed {seed}");
        let changed = BTreeSet::from_iter(log.iter().filter_map(|happened| match happened.what {
            What::Acted { host, .. } => Some(host),
            _ => None,
        }));
        if faults == 0 {
            assert_eq!(
                changed.len(),
                if seed.is_multiple_of(2) { 8 } else { 2 },
                "seed {seed}"
            );
        }
    }
}

#[test]
fn invariants_hold_for_regression_seeds() {
    // These seeds were found without key operations. They cover a power loss in a step and again in
    // its rollback, a grant that arrives in a snapshot, and a late response to an earlier report.
    let scenario = Scenario {
        operations: 0,
        ..Scenario::default()
    };
    for seed in [12_151, 15_380, 16_233, 16_491, 1_006_545, 1_028_301] {
        let violations = judge(&World::run(seed, &scenario));
        assert!(violations.is_empty(), "seed {seed}: {violations:#?}");
    }
    // A deposed leader serves a read of the ledger.
    let violations = judge(&World::run(21_504, &Scenario::default()));
    assert!(violations.is_empty(), "seed 21504: {violations:#?}");
    // A snapshot arrives after later entries were acknowledged.
    let violations = judge(&World::run(8_030_214, &Scenario::default()));
    assert!(violations.is_empty(), "seed 8030214: {violations:#?}");
}

#[test]
fn the_seeds_cover_rollbacks_under_a_new_lease() {
    let has_successor = |seed| {
        let mut seen = BTreeSet::new();
        World::run(seed, &Scenario::default())
            .iter()
            .any(|h| match &h.what {
                What::Acted {
                    execution, step, ..
                } => seen.insert(execution.clone()) && step == "undo_second",
                _ => false,
            })
    };
    assert!((1..201).any(has_successor));
}

#[test]
fn the_simulation_is_deterministic() {
    let run = |seed| World::run(seed, &Scenario::default());
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

#[test]
fn omitting_a_fault_does_not_change_the_others() {
    let scenario = Scenario::default();
    let without = Scenario {
        without: [3, 5].into(),
        ..scenario.clone()
    };
    assert_eq!(World::faults(9, &scenario), World::faults(9, &without));
    let started = |s: &Scenario| {
        let log = World::run(9, s);
        let events = log.iter().filter_map(|h| match &h.what {
            What::Fault { fault } if fault.contains("begins") => Some(fault.clone()),
            _ => None,
        });
        events.collect::<Vec<_>>()
    };
    let (all, some) = (started(&scenario), started(&without));
    assert_eq!(all.len(), some.len() + 2);
    assert!(some.iter().all(|f| all.contains(f)));
}

#[test]
fn the_seeds_cover_every_kind_of_event() {
    let mut missing = vec![
        "granted",
        "renewed",
        "expired",
        "closed",
        "acted",
        "appended",
        "copied",
        "leads",
        "acknowledged",
        "frozen",
        "waits",
        "asked",
        "answered",
        "unanswered",
    ];
    let mut kinds = std::collections::BTreeSet::new();
    for seed in 1..30 {
        let happened = World::run(seed, &Scenario::default());
        let events: Vec<_> = happened
            .iter()
            .map(|h| serde_json::to_string(&h.what).unwrap())
            .collect();
        missing.retain(|w| {
            !events
                .iter()
                .any(|t| t.contains(&format!("\"what\":\"{w}\"")))
        });
        for fault in World::faults(seed, &Scenario::default()) {
            kinds.insert(
                format!("{:?}", fault.kind)
                    .split('(')
                    .next()
                    .unwrap()
                    .to_owned(),
            );
        }
        let ends = events
            .iter()
            .filter(|t| t.contains("\"what\":\"ends\""))
            .count();
        assert_eq!(ends, 5);
    }
    assert_eq!(missing, Vec::<&str>::new(), "never happened");
    assert_eq!(kinds.len(), 12, "{kinds:?}");
    assert!(kinds.contains(&format!("{:?}", FaultKind::Freeze)));
}

#[test]
fn checkpoints_agree_and_pruning_waits_for_the_archive() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 1..=50 {
        let events = hale_chaos::cosigning::run(seed);
        assert_eq!(hale_chaos::judge(&events), [], "seed {seed}");
        seen.extend(events.into_iter().filter_map(|event| match event.what {
            hale_chaos::What::Fault { fault } => Some(fault),
            hale_chaos::What::Cosigned { .. } => Some("cosigned".to_owned()),
            hale_chaos::What::Pruned { .. } => Some("pruned".to_owned()),
            _ => None,
        }));
    }
    for expected in [
        "cosigned",
        "pruned",
        "pruning refused",
        "handover to 5 voters",
        "forged tree",
        "recovery",
        "restore",
    ] {
        assert!(seen.contains(expected), "{expected}: {seen:?}");
    }
    assert_eq!(hale_chaos::cosigning::run(7), hale_chaos::cosigning::run(7));
}
