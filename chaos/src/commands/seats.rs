//! `hale-chaos sim --world seats`.

use super::sim::{MAX_DETAILED_FAILURES, Sim, commit, event_log, progress, summarise};
use hale_chaos::seats::{Happened, Scenario, Violation, World, judge};
use std::io::{self, Write};
use std::num::NonZero;
use std::thread;
use std::time::Instant;

/// The number of simulations per thread between progress updates.
const BATCH_SIZE: u64 = 16;

/// The seed, events and violations of one simulation.
type Simulated = (u64, Vec<Happened>, Vec<Violation>);

/// Runs the simulations, and returns the number that failed.
pub(super) fn run(args: &Sim) -> io::Result<usize> {
    let scenario = Scenario {
        duration_ms: args.minutes * 60_000,
        faults: args.faults,
    };
    let mut log = event_log(args)?;
    let mut out = io::stdout().lock();
    let bar = progress(args.runs);
    let start_time = Instant::now();
    let (mut events, mut failed) = (0, vec![]);
    let (mut next, end) = (args.seed, args.seed.saturating_add(args.runs));
    while next < end {
        let batch = simulate_batch(&scenario, next, end);
        next += batch.len() as u64;
        bar.inc(batch.len() as u64);
        for (seed, history, violations) in batch {
            events += history.len();
            if let Some(log) = &mut log {
                for event in &history {
                    serde_json::to_writer(&mut *log, event)?;
                    log.write_all(b"\n")?;
                }
            }
            if violations.is_empty() {
                continue;
            }
            failed.push(seed);
            if failed.len() <= MAX_DETAILED_FAILURES && !args.json {
                bar.suspend(|| show(&mut out, args, seed, &violations))?;
            }
        }
    }
    bar.finish_and_clear();
    if let Some(log) = &mut log {
        log.flush()?;
    }
    summarise(
        &mut out,
        args,
        "seats",
        events,
        &failed,
        start_time.elapsed(),
    )?;
    Ok(failed.len())
}

/// Simulates the next batch of seeds on all cores, and returns the results in seed order.
fn simulate_batch(scenario: &Scenario, from: u64, end: u64) -> Vec<Simulated> {
    let jobs = thread::available_parallelism().map_or(1, NonZero::get) as u64;
    let until = end.min(from.saturating_add(jobs * BATCH_SIZE));
    let simulate = |seed| {
        let log = World::run(seed, scenario);
        let violations = judge(&log);
        (seed, log, violations)
    };
    let mut all: Vec<Simulated> = thread::scope(|scope| {
        let seeds_of = |job| (from + job..until).step_by(jobs as usize);
        let threads: Vec<_> = (0..jobs)
            .map(|job| scope.spawn(move || seeds_of(job).map(simulate).collect::<Vec<_>>()))
            .collect();
        let joined = threads.into_iter().map(|thread| {
            // A panic in a simulation is a bug, so propagate it.
            let batch = thread.join();
            batch.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        });
        joined.flatten().collect()
    });
    all.sort_by_key(|(seed, ..)| *seed);
    all
}

fn show(out: &mut impl Write, args: &Sim, seed: u64, violations: &[Violation]) -> io::Result<()> {
    writeln!(out, "seed {seed}, commit {}:", commit())?;
    for violation in violations.iter().take(10) {
        writeln!(out, "  {violation}")?;
    }
    writeln!(
        out,
        "  replay: hale-chaos sim --world seats --seed {seed} --runs 1 --minutes {} --faults {} --log events.jsonl",
        args.minutes, args.faults
    )
}
