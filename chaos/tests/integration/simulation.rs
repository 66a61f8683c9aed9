//! A fixed set of seeds in every test run; more by `hale-chaos sim --runs N`.

use hale_chaos::{FaultKind, Scenario, What, World, judge, sim};
use std::collections::BTreeSet;
use std::convert::Infallible;

#[test]
fn nothing_that_must_hold_is_broken_in_two_hundred_worlds() {
    let told = sim::live(1..201, &Scenario::default(), None, |lived| {
        let (seed, wrong) = (lived.seed, lived.wrong);
        assert!(wrong.is_empty(), "seed {seed}: {wrong:#?}");
        Ok::<_, Infallible>(true)
    });
    let Ok(()) = told;
}

#[test]
fn nothing_is_broken_in_groups_of_one_three_and_seven() {
    for hosts in [1, 3, 7] {
        let scenario = Scenario {
            hosts,
            ..Scenario::default()
        };
        for seed in 1_000..1_020 {
            let wrong = judge(&World::run(seed, &scenario));
            assert!(wrong.is_empty(), "{hosts} hosts, seed {seed}: {wrong:#?}");
        }
    }
}

/// Worlds in which something once did not hold.
#[test]
fn what_was_broken_once_holds() {
    // The power fails in a step, and again while it is undone; a host that was away hears of its
    // grant from a snapshot; a late answer is to an earlier report of a run. Nobody wrote or read keys then.
    let scenario = Scenario {
        operations: 0,
        ..Scenario::default()
    };
    for seed in [12_151, 15_380, 16_233, 16_491, 1_006_545, 1_028_301] {
        let wrong = judge(&World::run(seed, &scenario));
        assert!(wrong.is_empty(), "seed {seed}: {wrong:#?}");
    }
    // Who led before, and is followed no more, says what the ledger held.
    let wrong = judge(&World::run(21_504, &Scenario::default()));
    assert!(wrong.is_empty(), "seed 21504: {wrong:#?}");
    // A snapshot comes after what follows it was vouched for.
    let wrong = judge(&World::run(8_030_214, &Scenario::default()));
    assert!(wrong.is_empty(), "seed 8030214: {wrong:#?}");
}

#[test]
fn the_worlds_include_rollbacks_under_a_new_lease() {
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
fn one_seed_is_one_run() {
    let run = |seed| World::run(seed, &Scenario::default());
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

#[test]
fn a_fault_that_is_left_out_leaves_the_others_as_they_were() {
    let scenario = Scenario::default();
    let without = Scenario {
        without: [3, 5].into(),
        ..scenario.clone()
    };
    assert_eq!(World::faults(9, &scenario), World::faults(9, &without));
    let begun = |s: &Scenario| {
        let log = World::run(9, s);
        let told = log.iter().filter_map(|h| match &h.what {
            What::Fault { fault } if fault.contains("begins") => Some(fault.clone()),
            _ => None,
        });
        told.collect::<Vec<_>>()
    };
    let (all, some) = (begun(&scenario), begun(&without));
    assert_eq!(all.len(), some.len() + 2);
    assert!(some.iter().all(|f| all.contains(f)));
}

#[test]
fn worlds_are_not_empty() {
    let mut words = vec![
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
        let told: Vec<_> = happened
            .iter()
            .map(|h| serde_json::to_string(&h.what).unwrap())
            .collect();
        words.retain(|w| {
            !told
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
        let ends = told
            .iter()
            .filter(|t| t.contains("\"what\":\"ends\""))
            .count();
        assert_eq!(ends, 5);
    }
    assert_eq!(words, Vec::<&str>::new(), "never happened");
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
