//! `hale-chaos sim --world seats`.

use super::sim::{MAX_DETAILED_FAILURES, Sim, commit, event_log, progress, summarise};
use hale_chaos::seats::{Scenario, Violation, World, judge};
use std::io::{self, Write};
use std::time::Instant;

/// Runs the simulations, and returns the number that failed.
pub(super) fn run(args: &Sim) -> io::Result<usize> {
    let scenario = Scenario {
        duration_ms: args.minutes * 60_000,
        faults: args.faults,
    };
    let mut log = event_log(args)?;
    let mut out = io::stdout().lock();
    let bar = progress(args.runs);
    let start = Instant::now();
    let (mut events, mut failed) = (0, vec![]);
    let seeds = args.seed..args.seed.saturating_add(args.runs);
    let check = |seed| {
        let history = World::run(seed, &scenario);
        (seed, judge(&history), history)
    };
    hale_chaos::sim::for_each_seed(seeds, &check, |(seed, violations, history)| {
        bar.inc(1);
        events += history.len();
        if let Some(log) = &mut log {
            for event in &history {
                serde_json::to_writer(&mut *log, event)?;
                log.write_all(b"\n")?;
            }
        }
        if !violations.is_empty() {
            failed.push(seed);
            if failed.len() <= MAX_DETAILED_FAILURES && !args.json {
                bar.suspend(|| show(&mut out, args, seed, &violations))?;
            }
        }
        Ok::<_, io::Error>(true)
    })?;
    bar.finish_and_clear();
    if let Some(log) = &mut log {
        log.flush()?;
    }
    summarise(&mut out, args, "seats", events, &failed, start.elapsed())?;
    Ok(failed.len())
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
