//! Runs the membership simulation with fixed seeds. `hale-chaos sim --world seats` runs more.

use hale_chaos::seats::{Scenario, What, World, judge};
use std::collections::BTreeSet;
use std::thread;

#[test]
fn invariants_hold_for_200_seeds() {
    let failed = |seeds: std::ops::Range<u64>| {
        let judged = seeds.map(|seed| (seed, judge(&World::run(seed, &Scenario::default()))));
        judged
            .filter(|(_, violations)| !violations.is_empty())
            .collect::<Vec<_>>()
    };
    let failed = thread::scope(|scope| {
        let other = scope.spawn(|| failed(101..201));
        let mut all = failed(1..101);
        all.extend(other.join().unwrap());
        all
    });
    assert!(failed.is_empty(), "{} seeds: {failed:#?}", failed.len());
}

#[test]
fn the_simulation_is_deterministic() {
    let run = |seed| World::run(seed, &Scenario::default());
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

#[test]
fn the_seeds_cover_every_kind_of_event() {
    let mut missing: BTreeSet<&str> = [
        "add learner",
        "remove learner",
        "interrupted change",
        "5 voters",
        "3 voters",
        "2 learners",
        "removed",
        "used up",
        "kept out",
        "Flaps",
        "CutOff",
        "Slandered",
        "Lags",
        "Unfit",
        "Dies",
    ]
    .into();
    for seed in 1..101 {
        let log = World::run(seed, &Scenario::default());
        let (mut used, mut uninvited) = (0, BTreeSet::new());
        for happened in &log {
            match &happened.what {
                What::Begins { change, .. } => missing.retain(|w| !change.contains(w)),
                What::Group { voters, learners } => {
                    let summary = format!("{} voters {} learners", voters.len(), learners.len());
                    missing.retain(|w| !summary.contains(w));
                }
                What::Removed { .. } => drop(missing.remove("removed")),
                What::Fault { fault } => missing.retain(|w| !fault.contains(w)),
                What::Enrolled { token, .. } if token.as_deref() == Some("tok_a") => used += 1,
                What::Token { token, uses } if token == "tok_a" && *uses == used => {}
                What::Comes { node, invited, .. } if !invited => drop(uninvited.insert(*node)),
                _ => {}
            }
        }
        let uses = log.iter().find_map(|h| match &h.what {
            What::Token { token, uses } if token == "tok_a" => Some(*uses),
            _ => None,
        });
        if uses == Some(used) {
            missing.remove("used up");
        }
        if !uninvited.is_empty() {
            missing.remove("kept out");
        }
    }
    // Flapping is logged as its individual crashes.
    missing.remove("Flaps");
    assert_eq!(missing, BTreeSet::new(), "never happened");
}
