//! `hale baseline`: scores recorded series and excludes periods from learning.

use super::client::part;
use super::out::{Out, many};
use super::{Client, Exit, operator};
use crate::offline::recorded::Zones;
use crate::offline::replay::Options;
use clap::{Args, Subcommand};
use hale_api::{ExcludeRequest, Excluded};
use hale_baseline::{Profile, Sensitivity};
use hale_model::Timestamp;
use std::path::PathBuf;
use std::process::ExitCode;

/// The subcommands of `hale baseline`.
#[derive(Debug, Subcommand)]
pub(crate) enum BaselineCommand {
    /// Score recorded series against a baseline
    Replay(ReplayArgs),
    /// Plot a recorded series with its normal range and alerts
    Plot(PlotArgs),
    /// Exclude a period from baseline learning
    Exclude(ExcludeArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Each IN/NAME.csv has times and values (docs/sources/csv.md). An optional IN/series.json describes
them; its `tz` overrides --timezone:
  {\"NAME.csv\": {\"kind\": \"gauge\", \"min\": 0, \"max\": 100, \"tz\": \"Europe/Berlin\"}}

Each OUT/NAME.csv, or OUT/NAME.SERIES.csv for a file with several series, has one row per input row,
with these columns:
  anomaly_score  0 to 1, set where the score exceeds its level of the last 12 h; 0.5 is a warning.
                 It is the burst score, which needs 4 days of data, unless the profile is novelty.
  alert          1 where a node raises an alert if no other metric is unusual, with its severity
  sigma          deviation from the expected value, followed by the normal range

Examples:
  hale baseline replay recorded/ scored/
  hale baseline replay --profile novelty recorded/ scored/")]
pub(crate) struct ReplayArgs {
    /// Directory of CSV files to score
    #[arg(value_name = "IN")]
    pub(crate) input: PathBuf,
    /// Directory for the scores and alerts
    #[arg(value_name = "OUT")]
    pub(crate) output: PathBuf,
    #[command(flatten)]
    pub(super) detection: DetectionArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale baseline plot recorded/cpu.csv cpu.svg
  hale baseline plot --last-days 3 recorded/cpu.csv cpu.svg

The baseline learns from all rows; --last-days only limits the plot. A series.json in the same
directory is read if it exists.")]
pub(crate) struct PlotArgs {
    /// CSV file with times and values
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// SVG file to write
    #[arg(value_name = "SVG")]
    pub(crate) output: PathBuf,
    /// Plot only the last N days
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=3660))]
    pub(crate) last_days: Option<u16>,
    #[command(flatten)]
    pub(super) detection: DetectionArgs,
}

/// The options that control detection.
#[derive(Debug, Args)]
pub(super) struct DetectionArgs {
    /// Alert threshold in standard deviations: low is 5, medium is 3, high is 2
    #[arg(long, value_enum, default_value_t = SensitivityArg::Medium)]
    sensitivity: SensitivityArg,
    /// Scoring profile: balanced for hosts and services, novelty to stress values never seen before
    #[arg(long, value_enum, default_value_t = ProfileArg::Balanced)]
    profile: ProfileArg,
    #[command(flatten)]
    zones: Zones,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum SensitivityArg {
    Low,
    Medium,
    High,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum ProfileArg {
    Balanced,
    Novelty,
}

impl DetectionArgs {
    pub(super) fn options(&self) -> Options {
        Options {
            sensitivity: match self.sensitivity {
                SensitivityArg::Low => Sensitivity::Low,
                SensitivityArg::Medium => Sensitivity::Medium,
                SensitivityArg::High => Sensitivity::High,
            },
            profile: match self.profile {
                ProfileArg::Balanced => Profile::Balanced,
                ProfileArg::Novelty => Profile::Novelty,
            },
            zones: self.zones.clone(),
        }
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale baseline exclude --from 2026-02-12T11:00:00Z --until 2026-02-12T12:30:00Z --reason load-test
  hale baseline exclude db-01 --series 'system.disk_*' --from TIME --until TIME

Samples are buffered for up to 2 hours before they are learned, and anomalous ones for longer.
Buffered samples in the period are discarded. Future samples in it are checked but not learned.
The period must start now or earlier and end within a day.

Samples that were already learned age out of the baseline's window. If that takes too long, --forget
resets the series. They restart from the baselines of hosts with the same role, if there are any.")]
pub(crate) struct ExcludeArgs {
    /// Host name [default: the node's own host]
    host: Option<String>,
    /// Metric name pattern
    #[arg(long, value_name = "PATTERN")]
    series: Option<String>,
    /// Service name pattern
    #[arg(long, value_name = "PATTERN")]
    service: Option<String>,
    /// Start of the period, such as 2026-02-12T11:00:00Z
    #[arg(long, value_name = "TIME")]
    from: Timestamp,
    /// End of the period
    #[arg(long, value_name = "TIME")]
    until: Timestamp,
    /// Also discard everything learned for these series
    #[arg(long, requires = "series")]
    forget: bool,
    /// Reason, written to the node's log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn exclude(args: ExcludeArgs, client: &Client, out: &Out) -> Exit {
    let host = client.host(args.host).await?;
    let request = ExcludeRequest {
        series: args.series,
        service: args.service,
        from: args.from,
        until: args.until,
        forget: args.forget,
        by: operator(args.by),
        reason: args.reason,
    };
    let path = format!("/v1/hosts/{}/baselines/exclude", part(&host));
    let excluded: Excluded = client.post(&path, &request).await?;
    out.value(&excluded)?;
    let (from, until) = (request.from, request.until);
    out.line(match excluded.series {
        0 => format!("No series of {host} matches. List them with `hale metrics {host}`."),
        n => format!(
            "Excluded {from} to {until} from learning for {} of {host}.{}",
            many(n, "series", "series"),
            if request.forget {
                "\nTheir baselines were reset."
            } else {
                ""
            }
        ),
    })?;
    Ok(ExitCode::SUCCESS)
}
