//! The gallery: faults of real software in containers and virtual machines, which a real node must
//! either resolve or leave alone. `tests/gallery/README.md` describes the cases.
//!
//! As a test it checks the runner and validates the cases; `tests/gallery/run` runs them.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod approval;
mod case;
mod config;
mod diagnostics;
mod expected_failures;
mod host;
mod image;
mod layout;
mod messages;
mod mode;
#[cfg(test)]
mod negation;
mod node;
mod on_call;
mod options;
mod peer;
mod plan;
mod recordings;
mod report;
mod rollback;
mod runner;
mod saved;
mod score;
mod stop;
#[cfg(test)]
mod tests;
mod transcript;
#[cfg(test)]
mod validate;
mod verdict;
mod warm_up;

use case::Case;
use expected_failures::ExpectedFailures;
use host::{Host, Parts};
use image::Image;
use options::Options;
use plan::Run;
use report::{Report, Results, say};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Mutex;

/// How often a case is started at most. On a busy machine a healthy host can appear unhealthy.
const MAX_ATTEMPTS: usize = 3;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.iter().any(|arg| arg == "--help") {
        say(options::USAGE);
        return ExitCode::SUCCESS;
    }
    match Options::parse(&args).and_then(|options| run(&options)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            say(&why);
            ExitCode::from(2)
        }
    }
}

/// Runs the selected cases. Returns whether all of them passed.
fn run(options: &Options) -> Result<bool, String> {
    let names = layout::select(&layout::case_names(&options.cases)?, &options.names)?;
    let read = |name: &String| Case::read(&options.cases, name).map_err(|e| format!("{name}: {e}"));
    let mut cases = names.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    cases.retain(|case| options.selects(case));
    if options.rollback {
        rollback::select(&mut cases);
        if cases.is_empty() {
            return Err("none of the selected cases has `rollback` in its case.toml".into());
        }
    }
    if options.approve {
        cases.iter_mut().for_each(Case::approve_by_default);
    }
    if options.on_call {
        cases.iter_mut().for_each(on_call::adapt);
    }
    if let Some(sample) = options.sample {
        plan::sample(&mut cases, sample);
        say(&format!(
            "Random sample; repeat it with --sample {} --seed {}",
            sample.size, sample.seed
        ));
    }
    let known = ExpectedFailures::read(options)?;
    if let Some(path) = &options.messages {
        std::fs::write(path, "").map_err(|e| format!("cannot write {}: {e}", path.display()))?;
    }
    stop::listen();
    host::sweep();
    let results = Results::new(options);
    match parts(&cases, options) {
        Ok(parts) => {
            let has_modes = !options.peer && mode::is_supported_by(&parts.hale)?;
            if !has_modes && !options.peer {
                let hale = parts.hale.display();
                say(&format!("{hale} has no modes; each case runs once"));
            }
            let runs = plan::runs(&cases, &options.modes, has_modes)?;
            run_all(&runs, &parts, options, &known, &results);
        }
        Err(why) if stop::is_interrupted() => return Err(why),
        Err(why) => skip_all(&cases, &why, options, &results),
    }
    Ok(results.finish(!stop::is_interrupted()))
}

/// Returns the inputs of a host, or the reason why this machine cannot boot one.
fn parts(cases: &[Case], options: &Options) -> Result<Parts, String> {
    if !rustix::process::geteuid().is_root() {
        return Err("containers need root".into());
    }
    let hale = hale_harness::binary();
    let hale = hale
        .canonicalize()
        .map_err(|e| format!("cannot open the binary {}: {e}", hale.display()))?;
    let needed: BTreeSet<Image> = cases.iter().map(|case| case.spec.image).collect();
    let images = needed.iter().map(|image| (*image, image.build()));
    let parts = Parts {
        images: images.collect(),
        hale,
        library: options.library.clone(),
    };
    let is_container = |image: &Image| *image != Image::Vm && parts.image(*image).is_ok();
    let Some(container) = needed.into_iter().find(is_container) else {
        return Ok(parts);
    };
    match Host::boot(&parts, container, &layout::default_cases(), "64m") {
        Ok(_) => Ok(parts),
        Err(why) => {
            if !stop::is_interrupted() {
                say(&why);
            }
            Err("cannot boot a container on this machine".into())
        }
    }
}

fn skip_all(cases: &[Case], why: &str, options: &Options, results: &Results<'_>) {
    for case in cases {
        let mut report = Report::of(Run { case, mode: None });
        report.skip(why.to_owned(), options.ci);
        report.print();
        results.add(report);
    }
}

/// Runs the cases in parallel. Each attempt has its own thread, because the thread joins its host's
/// network namespace permanently and the host is killed when the thread exits.
fn run_all(
    runs: &[Run<'_>],
    parts: &Parts,
    options: &Options,
    known: &ExpectedFailures,
    results: &Results<'_>,
) {
    let waiting = Mutex::new(runs.iter());
    std::thread::scope(|all| {
        for _ in 0..options.jobs {
            all.spawn(|| {
                while let Some(run) = next(&waiting) {
                    let mut report = run_with_retries(run, parts, options);
                    report.expected_failure = known.reason(&report);
                    if !report.is_failed() && !options.stories {
                        report.diagnostics.clear();
                    }
                    // With `--keep` the report was printed before the interrupt. Otherwise a case
                    // that fails during an interrupt was cut short and has no result.
                    if !options.keep {
                        if stop::is_interrupted() && report.is_failed() {
                            break;
                        }
                        report.print();
                    }
                    results.add(report);
                }
            });
        }
    });
}

fn next<'a>(waiting: &Mutex<std::slice::Iter<'_, Run<'a>>>) -> Option<Run<'a>> {
    if stop::is_interrupted() {
        return None;
    }
    waiting.lock().unwrap().next().copied()
}

/// Runs one case, and retries it if the node notified an operator before the fault.
fn run_with_retries(run: Run<'_>, parts: &Parts, options: &Options) -> Report {
    for _ in 1..MAX_ATTEMPTS {
        let report = attempt(run, parts, options);
        if !report.disturbed || stop::is_interrupted() {
            return report;
        }
        let why = report.why.unwrap_or_default();
        say(&format!("retry  {:<48} {why}", run.case.name));
    }
    attempt(run, parts, options)
}

fn attempt(run: Run<'_>, parts: &Parts, options: &Options) -> Report {
    let ended = std::thread::scope(|one| one.spawn(|| runner::run(run, parts, options)).join());
    ended.unwrap_or_else(|_| {
        let mut report = Report::of(run);
        report.fail("the runner panicked".into());
        report
    })
}
