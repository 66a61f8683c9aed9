//! `hale-chaos real`.

use hale_chaos::real::{self, Plan, Scenario};
use serde_json::json;
use std::error::Error;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(clap::Args)]
pub(crate) struct Real {
    /// Seed of the fault schedule.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of hosts.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(3..=15))]
    hosts: u64,
    /// Fault scenario; see the list below.
    #[arg(long, default_value = "mixed", value_parser = scenario)]
    scenario: Scenario,
    /// Minutes of fault injection, excluding setup and teardown.
    #[arg(long, default_value_t = 5.0)]
    minutes: f64,
    /// Average pause between faults, in seconds.
    #[arg(long, default_value_t = 6.0)]
    pause: f64,
    /// The `hale` binary to test.
    #[arg(long, env = "HALE_BIN", value_name = "FILE")]
    hale: Option<PathBuf>,
    /// Start the hosts with this older `hale`; the first rolling restart upgrades them.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Working directory of the hosts; removed if no invariant is violated.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Use loopback ports even if network namespaces are available.
    #[arg(long)]
    loopback: bool,
    /// Put a round trip of 300 ms with 1 % loss between the hosts for the whole run; needs root.
    #[arg(long, conflicts_with = "loopback")]
    wide_area: bool,
    /// Write report.md, report.json, timeline.svg and events.jsonl to this directory.
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
    /// Print the schedule without running it.
    #[arg(long)]
    dry_run: bool,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
}

fn scenario(name: &str) -> Result<Scenario, String> {
    let found = Scenario::ALL.iter().find(|(_, n, _)| *n == name);
    let names = Scenario::ALL.map(|(_, n, _)| n).join(", ");
    found
        .map(|(s, ..)| *s)
        .ok_or_else(|| format!("expected one of {names}"))
}

/// Returns the list of scenarios for the help text.
pub(crate) fn scenarios() -> String {
    let mut out = String::from("Scenarios:\n");
    for (_, name, description) in Scenario::ALL {
        out += &format!("  {name:<11} {description}\n");
    }
    out
}

/// Runs the command, and returns whether all invariants held.
pub(crate) fn run(args: &Real) -> Result<bool, Box<dyn Error>> {
    let seconds =
        |s: f64| Duration::try_from_secs_f64(s).map_err(|_| format!("{s} is not a valid duration"));
    let (time, pause) = (seconds(args.minutes * 60.0)?, seconds(args.pause)?);
    if args.dry_run {
        return show_schedule(args, time, pause).map(|()| true);
    }
    let hale = match &args.hale {
        Some(path) => path.clone(),
        None => sibling_hale_binary()?,
    };
    let name = format!("hale-chaos-{}", std::process::id());
    let plan = Plan {
        seed: args.seed,
        hosts: args.hosts as usize,
        scenario: args.scenario,
        time,
        pause,
        hale: program(&hale)?,
        from: args.from.as_deref().map(program).transpose()?,
        dir: args
            .dir
            .clone()
            .unwrap_or_else(|| std::env::temp_dir().join(name)),
        loopback: args.loopback,
        wide_area: args.wide_area,
    };
    // The HTTP client requires a crypto provider, even though it does not use TLS here.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let (report, log) = runtime.block_on(async {
        let progress = |line: &str| {
            let _ = writeln!(std::io::stderr(), "{line}");
        };
        tokio::select! {
            done = real::run(&plan, progress) => Ok(done?),
            // Dropping the future tears down the hosts and the network.
            _ = tokio::signal::ctrl_c() => Err::<_, Box<dyn Error>>("interrupted".into()),
        }
    })?;
    if let Some(dir) = &args.report {
        fs::create_dir_all(dir)?;
        let put = |name: &str, text: &str| write(&dir.join(name), text);
        put("report.md", &real::markdown(&report))?;
        put("report.json", &serde_json::to_string_pretty(&report)?)?;
        put("timeline.svg", &real::timeline(&report))?;
        let lines: Result<Vec<String>, _> = log.iter().map(serde_json::to_string).collect();
        put("events.jsonl", &(lines?.join("\n") + "\n"))?;
    }
    let mut out = std::io::stdout().lock();
    match args.json {
        true => writeln!(out, "{}", serde_json::to_string(&report)?)?,
        false => write!(out, "{}", real::markdown(&report))?,
    }
    if !report.wrong.is_empty() {
        let _ = writeln!(
            std::io::stderr(),
            "hale-chaos: {} violations; the hosts' files are in {}",
            report.wrong.len(),
            plan.dir.display()
        );
    }
    Ok(report.wrong.is_empty())
}

fn show_schedule(args: &Real, time: Duration, pause: Duration) -> Result<(), Box<dyn Error>> {
    let mut out = std::io::stdout().lock();
    let mut at = Duration::ZERO;
    for step in real::plan(args.seed, args.hosts as usize, pause, args.scenario) {
        at += step.after;
        if at >= time {
            break;
        }
        let (from, lasts) = (at.as_secs_f64(), step.lasts.as_secs_f64());
        match args.json {
            true => writeln!(
                out,
                "{}",
                json!({"from_s": from, "lasts_s": lasts, "fault": step.fault})
            )?,
            false => writeln!(out, "{from:>7.1} s, for {lasts:.1} s: {:?}", step.fault)?,
        }
        at += step.lasts;
    }
    Ok(())
}

fn program(path: &Path) -> Result<PathBuf, String> {
    fs::canonicalize(path).map_err(|e| format!("{}: {e}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|e| format!("cannot write {}: {e}", path.display()))
}

fn sibling_hale_binary() -> Result<PathBuf, Box<dyn Error>> {
    let path = std::env::current_exe()?.with_file_name("hale");
    match path.exists() {
        true => Ok(path),
        false => Err(format!(
            "{} not found; build it (cargo build --release) or pass --hale",
            path.display()
        )
        .into()),
    }
}
