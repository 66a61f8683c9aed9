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
    mut report: impl FnMut(Lived) -> Result<bool, E>,
) -> Result<(), E> {
    let jobs = thread::available_parallelism().map_or(1, NonZero::get) as u64;
    let mut next = seeds.start;
    while next < seeds.end {
        let block = next..seeds.end.min(next.saturating_add(jobs * BATCH_SIZE));
        next = block.end;
        let joined = thread::scope(|scope| {
            let threads: Vec<_> = (0..jobs)
                .map(|job| {
                    let own_seeds = block.clone().skip(job as usize).step_by(jobs as usize);
                    scope.spawn(move || {
                        plant(mistake);
                        own_seeds
                            .map(|seed| judged(seed, model(seed)))
                            .collect::<Vec<_>>()
                    })
                })
                .collect();
            threads
                .into_iter()
                .map(thread::ScopedJoinHandle::join)
                .collect::<Vec<_>>()
        });
        let mut all = vec![];
        for result in joined {
            // A panic in a simulation is a bug, so propagate it.
            all.extend(result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        all.sort_by_key(|simulation| simulation.seed);
        for simulation in all {
            if !report(simulation)? {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn judged(seed: u64, log: Vec<Happened>) -> Lived {
    let violations = judge(&log);
    Lived {
        seed,
        log,
        wrong: violations,
    }
}

/// Enables a known bug on this thread, if the feature `planted` is on.
pub fn plant(mistake: Option<Mistake>) {
    #[cfg(feature = "planted")]
    hale_model::planted::plant(mistake);
    #[cfg(not(feature = "planted"))]
    let _ = mistake;
}
