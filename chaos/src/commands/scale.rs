//! `hale-chaos scale`.

use hale_chaos::scale::{self, Asked};
use hale_model::error::with_causes;
use std::error::Error;
use std::io::{IsTerminal, Write};
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct Scale {
    /// Cluster sizes, one table row each.
    #[arg(long, value_name = "N,N", value_delimiter = ',', default_value = "500,5000,50000",
          value_parser = clap::value_parser!(u64).range(10..=1_000_000))]
    nodes: Vec<u64>,
    /// Seed of the gossip simulation.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Incidents per host per hour; each causes one execution under a lease.
    #[arg(long, value_name = "N", default_value_t = 0.1)]
    incidents_per_hour: f64,
    /// Seconds that an execution holds its lease.
    #[arg(long, value_name = "S", default_value_t = 30.0)]
    run_seconds: f64,
    /// Largest cluster to simulate; 1,000 nodes take 1.6 GB and 2 CPU-minutes, which grow with the square of the size.
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(10..=8_000))]
    simulate_up_to: u64,
    /// Directory whose disk is measured; use a node's data directory.
    #[arg(long, value_name = "DIR", default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
    /// Print the report as JSON (schema hale.chaos.scale.v1).
    #[arg(long)]
    json: bool,
}

/// Runs the study. It checks no invariant, so the result is true unless a measurement fails.
pub(crate) fn run(args: &Scale) -> Result<bool, Box<dyn Error>> {
    for (name, value) in [
        ("--incidents-per-hour", args.incidents_per_hour),
        ("--run-seconds", args.run_seconds),
    ] {
        if !(value.is_finite() && value > 0.0) {
            return Err(format!("{name} must be greater than 0").into());
        }
    }
    let bar = progress();
    let report = scale::study(
        &Asked {
            nodes: args.nodes.iter().map(|n| *n as usize).collect(),
            seed: args.seed,
            incidents_per_hour: args.incidents_per_hour,
            run_seconds: args.run_seconds,
            simulate_up_to: args.simulate_up_to as usize,
            dir: args.dir.clone(),
        },
        |stage, fraction| {
            if bar.message() != stage {
                bar.set_message(stage.to_owned());
            }
            bar.set_position((fraction * 1_000.0) as u64);
        },
    );
    bar.finish_and_clear();
    let report = report.map_err(|e| with_causes(&e))?;
    let mut out = std::io::stdout().lock();
    match args.json {
        true => writeln!(out, "{}", serde_json::to_string(&report)?)?,
        false => write!(out, "{}", scale::markdown(&report))?,
    }
    Ok(true)
}

fn progress() -> indicatif::ProgressBar {
    if !std::io::stderr().is_terminal() {
        return indicatif::ProgressBar::hidden();
    }
    let style = indicatif::ProgressStyle::with_template("{bar:40} {percent} %  {msg}, {elapsed}");
    let bar = indicatif::ProgressBar::new(1_000);
    bar.with_style(style.unwrap_or_else(|_| indicatif::ProgressStyle::default_bar()))
}
