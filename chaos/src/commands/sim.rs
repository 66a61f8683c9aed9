//! `hale-chaos sim`.

use hale_chaos::sim;
use hale_chaos::{Scenario, World, cosigning, seats, shrink};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The model to simulate.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    /// Executions under leases, and the ledger that grants them.
    Runs,
    /// One fault on all hosts, whose fix helps for even seeds. --incidents and --operations do not apply.
    Rollout,
    /// Outages that must page within the deadline. --operations does not apply.
    Paging,
    /// Node joins, failures and removals, and voter changes. Each simulation picks its own hosts;
    /// --incidents, --without and --no-shrink do not apply.
    Seats,
    /// Checkpoints, archiving and pruning, across voter changes and recoveries. Only --seed, --runs,
    /// --log and --json apply.
    Audit,
}

#[derive(clap::Args)]
pub(crate) struct Sim {
    /// The model to simulate.
    #[arg(long, value_enum, default_value_t = Kind::Runs)]
    world: Kind,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of simulations, with consecutive seeds.
    #[arg(long, default_value_t = 100)]
    runs: u64,
    /// Hosts per simulation; all are voters.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=15))]
    hosts: u64,
    /// Virtual minutes in which incidents and faults start; 10 more follow for recovery.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1440))]
    minutes: u64,
    /// Faults per simulation.
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u64).range(0..=10_000))]
    faults: u64,
    /// Incidents per simulation.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(0..=10_000))]
    incidents: u64,
    /// Reads and writes of a few keys per simulation.
    #[arg(long, default_value_t = 36, value_parser = clap::value_parser!(u64).range(0..=10_000))]
    operations: u64,
    /// Put a round trip of 300 ms with 1 % loss between the hosts for the whole simulation.
    #[arg(long)]
    wide_area: bool,
    /// Also let hosts come and go; only for the worlds `runs` and `seats`.
    #[arg(long)]
    churn: bool,
    /// Omit faults, by number.
    #[arg(long, value_name = "N,N", value_delimiter = ',')]
    without: Vec<usize>,
    /// Write every event to this file as a JSON line.
    #[arg(long)]
    log: Option<PathBuf>,
    /// Do not minimize the fault schedule of a failing simulation.
    #[arg(long)]
    no_shrink: bool,
    /// Print the summary as one JSON object.
    #[arg(long)]
    json: bool,
    /// Inject a known bug into every simulation, which should then fail.
    #[cfg(feature = "planted")]
    #[arg(long, value_parser = mistake)]
    plant: Option<hale_model::planted::Mistake>,
}

#[cfg(feature = "planted")]
fn mistake(name: &str) -> Result<hale_model::planted::Mistake, String> {
    let all = hale_model::planted::Mistake::ALL;
    let found = all
        .into_iter()
        .find(|m| format!("{m:?}").eq_ignore_ascii_case(name));
    found.ok_or_else(|| format!("expected one of {all:?}"))
}

impl Sim {
    fn scenario(&self) -> Scenario {
        Scenario {
            hosts: self.hosts as usize,
            duration_ms: self.minutes * 60_000,
            incidents: self.incidents,
            faults: self.faults,
            operations: self.operations,
            wide_area: self.wide_area,
            churn: self.churn,
            without: self.without.iter().copied().collect(),
        }
    }

    fn mistake(&self) -> Option<hale_model::planted::Mistake> {
        #[cfg(feature = "planted")]
        return self.plant;
        #[cfg(not(feature = "planted"))]
        None
    }

    /// Returns the command line that reproduces a simulation.
    fn replay(&self, seed: u64, without: &BTreeSet<usize>) -> String {
        let mut line = format!("hale-chaos sim --seed {seed} --runs 1 --no-shrink");
        let defaults = Scenario::default();
        let mut add = |name: &str, value: u64, default: u64| {
            if value != default {
                line += &format!(" --{name} {value}");
            }
        };
        add("hosts", self.hosts, defaults.hosts as u64);
        add("minutes", self.minutes, defaults.duration_ms / 60_000);
        add("faults", self.faults, defaults.faults);
        add("operations", self.operations, defaults.operations);
        add("incidents", self.incidents, defaults.incidents);
        for (name, is_set) in [("wide-area", self.wide_area), ("churn", self.churn)] {
            if is_set {
                line += &format!(" --{name}");
            }
        }
        if let Some(mistake) = self.mistake() {
            line += &format!(" --plant {mistake:?}");
        }
        if !without.is_empty() {
            let numbers: Vec<String> = without.iter().map(ToString::to_string).collect();
            line += &format!(" --without {}", numbers.join(","));
        }
        line + " --log events.jsonl"
    }
}

/// The number of failures that are printed in full. The others are listed by seed.
const MAX_DETAILED_FAILURES: usize = 5;

/// Runs the simulations, and returns the number that failed.
pub(crate) fn run(args: &Sim) -> io::Result<usize> {
    if args.churn && !matches!(args.world, Kind::Runs | Kind::Seats) {
        let why = "--churn applies only to the worlds `runs` and `seats`";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    if args.world == Kind::Seats {
        let scenario = seats::Scenario {
            duration_ms: args.minutes * 60_000,
            faults: args.faults,
            wide_area: args.wide_area,
            churn: args.churn,
        };
        let model = |seed| seats::World::run(seed, &scenario);
        return simulate(args, &model, seats::judge);
    }
    let model = |seed| {
        sim::plant(args.mistake());
        match args.world {
            Kind::Rollout => World::run_rollout(seed, &args.scenario()),
            Kind::Paging => World::run_paging(seed, &args.scenario()),
            Kind::Audit => cosigning::run(seed),
            _ => World::run(seed, &args.scenario()),
        }
    };
    simulate(args, &model, hale_chaos::judge)
}

fn simulate<E: Serialize + Send, V: Display + Send>(
    args: &Sim,
    model: &(dyn Fn(u64) -> Vec<E> + Sync),
    judge: fn(&[E]) -> Vec<V>,
) -> io::Result<usize> {
    let mut log = event_log(args)?;
    let mut out = io::stdout().lock();
    let bar = progress(args.runs);
    let start = Instant::now();
    let (mut events, mut failed) = (0, vec![]);
    let seeds = args.seed..args.seed.saturating_add(args.runs);
    let check = |seed: u64| {
        let history = model(seed);
        (seed, judge(&history), history)
    };
    sim::for_each_seed(seeds, &check, |(seed, violations, history)| {
        events += history.len();
        if let Some(log) = &mut log {
            for happened in &history {
                serde_json::to_writer(&mut *log, happened)?;
                log.write_all(b"\n")?;
            }
        }
        bar.inc(1);
        if !violations.is_empty() {
            failed.push(seed);
            if failed.len() <= MAX_DETAILED_FAILURES && !args.json {
                bar.suspend(|| show(&mut out, args, seed, &violations))?;
            }
        }
        Ok::<_, io::Error>(true)
    })?;
    bar.finish_and_clear();
    if let (Some(log), Some(path)) = (&mut log, &args.log) {
        log.flush().map_err(|e| with_path(&e, path))?;
    }
    let world = match args.world {
        Kind::Runs => "runs",
        Kind::Rollout => "rollout",
        Kind::Paging => "paging",
        Kind::Seats => "seats",
        Kind::Audit => "audit",
    };
    summarise(&mut out, args, world, events, &failed, start.elapsed())?;
    Ok(failed.len())
}

/// Prints the summary as text or JSON.
fn summarise(
    out: &mut impl Write,
    args: &Sim,
    world: &str,
    events: usize,
    failed: &[u64],
    elapsed: Duration,
) -> io::Result<()> {
    let per_minute = args.runs as f64 / elapsed.as_secs_f64() * 60.0;
    if args.json {
        let summary = json!({
            "schema": "hale.chaos.sim.v1",
            "world": world,
            "commit": commit(),
            "seed": args.seed,
            "runs": args.runs,
            "hosts": args.hosts,
            "events": events,
            "failed_seeds": failed,
            "worlds_per_minute": per_minute.round(),
        });
        return writeln!(out, "{summary}");
    }
    if failed.len() > MAX_DETAILED_FAILURES {
        writeln!(
            out,
            "other failing seeds: {:?}",
            &failed[MAX_DETAILED_FAILURES..]
        )?;
    }
    writeln!(
        out,
        "{} worlds of {world}, {events} events, {} with violations, {per_minute:.0} worlds per minute",
        args.runs,
        failed.len(),
    )
}

fn with_path(e: &io::Error, path: &Path) -> io::Error {
    let why = format!("cannot write the event log {}: {e}", path.display());
    io::Error::new(e.kind(), why)
}

/// Creates the event log, if `--log` was given.
fn event_log(args: &Sim) -> io::Result<Option<BufWriter<File>>> {
    let Some(path) = &args.log else {
        return Ok(None);
    };
    let file = File::create(path).map_err(|e| with_path(&e, path))?;
    Ok(Some(BufWriter::new(file)))
}

fn progress(runs: u64) -> indicatif::ProgressBar {
    if runs < 2 || !io::stderr().is_terminal() {
        return indicatif::ProgressBar::hidden();
    }
    let style = "{bar:40} {pos}/{len} worlds, {per_sec}, {eta} left";
    let style = indicatif::ProgressStyle::with_template(style);
    let bar = indicatif::ProgressBar::new(runs);
    bar.with_style(style.unwrap_or_else(|_| indicatif::ProgressStyle::default_bar()))
}

fn show<V: Display>(
    out: &mut impl Write,
    args: &Sim,
    seed: u64,
    violations: &[V],
) -> io::Result<()> {
    writeln!(out, "seed {seed}, commit {}:", commit())?;
    for violation in violations.iter().take(10) {
        writeln!(out, "  {violation}")?;
    }
    if args.world == Kind::Rollout {
        let replay = args.replay(seed, &args.scenario().without);
        return writeln!(out, "  replay: {replay} --world rollout");
    }
    if args.world == Kind::Paging {
        let replay = args.replay(seed, &args.scenario().without);
        return writeln!(out, "  replay: {replay} --world paging");
    }
    if args.world == Kind::Audit {
        let replay = args.replay(seed, &BTreeSet::new());
        return writeln!(out, "  replay: {replay} --world audit");
    }
    if args.world == Kind::Seats {
        let replay = args.replay(seed, &BTreeSet::new());
        return writeln!(out, "  replay: {replay} --world seats");
    }
    let scenario = &args.scenario();
    let mut shortest = scenario.clone();
    if !args.no_shrink {
        sim::plant(args.mistake());
        shortest = shrink(seed, scenario);
        sim::plant(None);
    }
    writeln!(out, "  faults needed to reproduce:")?;
    for (number, fault) in World::faults(seed, scenario).iter().enumerate() {
        if !shortest.without.contains(&number) {
            let (from_ms, until_ms, kind) = (fault.from_ms, fault.until_ms, &fault.kind);
            writeln!(out, "    {number}: {from_ms} to {until_ms} ms, {kind:?}")?;
        }
    }
    writeln!(out, "  replay: {}", args.replay(seed, &shortest.without))
}

/// Returns the commit of the source tree, or `unknown`.
fn commit() -> String {
    let output = std::process::Command::new("git")
        .args(["-C", env!("CARGO_MANIFEST_DIR")])
        .args(["rev-parse", "--short", "HEAD"])
        .output();
    let output = output.ok().filter(|o| o.status.success());
    output.map_or_else(
        || "unknown".to_owned(),
        |o| String::from_utf8_lossy(&o.stdout).trim().to_owned(),
    )
}
