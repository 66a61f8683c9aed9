//! Runs the membership simulation with fixed seeds. `hale-chaos sim --world seats` runs more.

use hale_chaos::seats::{Happened, Scenario, What, World, judge};
use hale_chaos::sim;
use hale_model::ledger::VoterPreference;
use std::collections::BTreeSet;
use std::convert::Infallible;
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
fn invariants_hold_with_churn_on_a_wide_area_network() {
    let scenario = Scenario {
        wide_area: true,
        churn: true,
        ..Scenario::default()
    };
    let mut seen = BTreeSet::new();
    let result = sim::for_each_seed(
        1..61,
        &|seed| (seed, World::run(seed, &scenario)),
        |(seed, log)| {
            assert_eq!(judge(&log), [], "seed {seed}");
            seen.extend(churn_in(&log));
            Ok::<_, Infallible>(true)
        },
    );
    let Ok(()) = result;
    let expected = [
        "a majority of the voters stops",
        "a name is taken",
        "a voter declares never",
        "a voter expires",
        "a voter is terminated",
        "a voter's name is taken",
        "an expired node returns",
    ];
    assert_eq!(seen, expected.into());
    assert_eq!(World::run(7, &scenario), World::run(7, &scenario));
}

/// Returns the kinds of churn in a log.
fn churn_in(log: &[Happened]) -> BTreeSet<&'static str> {
    let (mut voters, mut expired) = (BTreeSet::new(), BTreeSet::new());
    let (mut has_settled, mut stops, mut seen) = (false, 0, BTreeSet::new());
    for Happened { what, .. } in log {
        let mut note = |kind, is_met: bool| seen.extend(is_met.then_some(kind));
        match what {
            What::Group { voters: new, .. } => voters.clone_from(new),
            What::Over => has_settled = true,
            What::Stops { node } if has_settled && voters.contains(node) => {
                stops += 1;
                note("a majority of the voters stops", stops >= 3);
            }
            What::Declared { node, voter, .. } if *voter == Some(VoterPreference::Never) => {
                note("a voter declares never", voters.contains(node));
            }
            What::Expired { node } => {
                expired.insert(*node);
                note("a voter expires", voters.contains(node));
            }
            What::Enrolled { node, .. } => note("an expired node returns", expired.contains(node)),
            What::Fault { fault } => {
                let hits_voter = |text: &dyn Fn(&usize) -> String| {
                    voters.iter().any(|n| fault.ends_with(&text(n)))
                };
                note("a name is taken", fault.contains("replaces"));
                note(
                    "a voter's name is taken",
                    hits_voter(&|n| format!("replaces node {n}")),
                );
                note(
                    "a voter is terminated",
                    hits_voter(&|n| format!("Terminated {{ n: {n} }}")),
                );
            }
            _ => {}
        }
    }
    seen
}

#[test]
fn the_simulation_is_deterministic() {
    let run = |seed| World::run(seed, &Scenario::default());
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

#[test]
fn the_seeds_cover_every_kind_of_event() {
    // Flapping is logged as its individual crashes, so it is not listed.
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
        if missing.is_empty() {
            break;
        }
    }
    assert_eq!(missing, BTreeSet::new(), "never happened");
}
