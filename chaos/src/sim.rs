//! Runs many simulations on all cores and checks each with the oracle.

use crate::event::Happened;
use crate::oracle::{Violation, judge};
use crate::world::{Scenario, World};
use hale_model::planted::Mistake;
use std::num::NonZero;
use std::ops::Range;
use std::thread;

/// The result of one simulation.
#[derive(Debug)]
pub struct Lived {
    /// Its seed.
    pub seed: u64,
    /// Its events.
    pub log: Vec<Happened>,
    /// Its violations.
    pub wrong: Vec<Violation>,
}

/// The number of simulations per thread in one batch.
const BATCH_SIZE: u64 = 16;

/// Simulates these seeds and passes each result to `report`, in order, until that returns false.
///
/// # Errors
/// Returns the error of `report`.
pub fn live<E>(
    seeds: Range<u64>,
    scenario: &Scenario,
    mistake: Option<Mistake>,
    report: impl FnMut(Lived) -> Result<bool, E>,
) -> Result<(), E> {
    simulate(seeds, &|seed| World::run(seed, scenario), mistake, report)
}

/// Like [`live`], for any model that maps a seed to its events.
///
/// # Errors
/// Returns the error of `report`.
pub fn simulate<E>(
    seeds: Range<u64>,
    model: &(dyn Fn(u64) -> Vec<Happened> + Sync),
    mistake: Option<Mistake>,
    report: impl FnMut(Lived) -> Result<bool, E>,
) -> Result<(), E> {
    let check = |seed| {
        plant(mistake);
        let log = model(seed);
        let wrong = judge(&log);
        Lived { seed, log, wrong }
    };
    for_each_seed(seeds, &check, report)
}

/// Evaluates `model` for each seed on all cores, and passes the results to `report` in seed order
/// until that returns false.
///
/// # Errors
/// Returns the error of `report`.
pub fn for_each_seed<T: Send, E>(
    seeds: Range<u64>,
    model: &(dyn Fn(u64) -> T + Sync),
    mut report: impl FnMut(T) -> Result<bool, E>,
) -> Result<(), E> {
    let jobs = thread::available_parallelism().map_or(1, NonZero::get);
    let mut next = seeds.start;
    while next < seeds.end {
        let batch = next..seeds.end.min(next.saturating_add(jobs as u64 * BATCH_SIZE));
        next = batch.end;
        let mut results = vec![];
        thread::scope(|scope| {
            let spawn = |job| {
                let own_seeds = batch.clone().skip(job).step_by(jobs);
                scope.spawn(move || Vec::from_iter(own_seeds.map(|seed| (seed, model(seed)))))
            };
            let threads: Vec<_> = (0..jobs).map(spawn).collect();
            for joined in threads.into_iter().map(thread::ScopedJoinHandle::join) {
                // A panic in a simulation is a bug, so propagate it.
                results.extend(joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
        });
        results.sort_by_key(|(seed, _)| *seed);
        for (_, result) in results {
            if !report(result)? {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Enables a known bug on this thread, if the feature `planted` is on.
pub fn plant(mistake: Option<Mistake>) {
    #[cfg(feature = "planted")]
    hale_model::planted::plant(mistake);
    #[cfg(not(feature = "planted"))]
    let _ = mistake;
}
