//! Checks that the simulation finds known bugs. Requires `--features planted`.
#![cfg(feature = "planted")]
#![allow(
    clippy::print_stdout,
    reason = "the tests print the first failing seed"
)]

use hale_chaos::{Scenario, World, cosigning, shrink, sim};
use hale_model::planted::Mistake;
use std::convert::Infallible;

/// The maximum number of simulations per bug.
const SEEDS: u64 = 2_000;

#[test]
fn every_planted_bug_is_found() {
    let scenario = Scenario::default();
    let mut missed = vec![];
    for mistake in Mistake::ALL {
        let mut found = None;
        let model = |seed| match mistake {
            Mistake::OriginKept | Mistake::PrunedOnReceipt => cosigning::run(seed),
            Mistake::LostTrialForgotten => World::run_rollout(seed, &scenario),
            Mistake::UnconfirmedPageDropped => World::run_paging(seed, &scenario),
            _ => World::run(seed, &scenario),
        };
        let result = sim::simulate(1..SEEDS + 1, &model, Some(mistake), |simulation| {
            if let Some(violation) = simulation.wrong.first() {
                found = Some((simulation.seed, violation.to_string()));
            }
            Ok::<_, Infallible>(found.is_none())
        });
        let Ok(()) = result;
        match found {
            Some((seed, violation)) => println!("{mistake:?}: after {seed} worlds: {violation}"),
            None => missed.push(mistake),
        }
    }
    assert_eq!(missed, [], "not found in {SEEDS} worlds each");
}

#[test]
fn a_failing_schedule_is_minimized() {
    let mistake = Some(Mistake::WallClockExpiry);
    let scenario = Scenario::default();
    let mut failing = None;
    let result = sim::live(1..SEEDS + 1, &scenario, mistake, |simulation| {
        failing = (!simulation.wrong.is_empty()).then_some(simulation.seed);
        Ok::<_, Infallible>(failing.is_none())
    });
    let Ok(()) = result;
    let seed = failing.expect("the bug is found");
    sim::plant(mistake);
    let shortest = shrink(seed, &scenario);
    sim::plant(None);
    let left = scenario.faults as usize - shortest.without.len();
    println!("seed {seed}: {left} of {} faults", scenario.faults);
    assert!((1..=4).contains(&left), "{left} faults are left");
}
