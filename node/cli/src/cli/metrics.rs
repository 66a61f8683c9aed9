//! `hale metrics`: compares a host's metrics with their baselines.

use super::client::part;
use super::out::{Out, Style, Table, maybe, number, plain, span};
use super::{CliError, Client, Exit};
use clap::Args;
use hale_api::HostView;
use hale_model::{Reading, Severity};
use serde_json::Value;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale metrics                                 all series of this node's host
  hale metrics --hosts                         list the known hosts
  hale metrics db-01 disk                      series whose name contains `disk`
  hale metrics db-01 system.load_average_1m    one series, with a chart and an explanation
  hale metrics db-01 'database.connections_*'
  hale --json metrics db-01 system.load_average_1m --history
  hale metrics --sort sigma                    the most anomalous first
  hale metrics --snapshot                      the latest values as one JSON object

Columns:
  NORMAL    expected value and standard deviation
  SIGMA     distance from the expected value, in standard deviations
  PER HOUR  current trend
  LIMIT     estimated time until the series reaches its limit")]
pub(crate) struct MetricsArgs {
    /// Host name [default: the node's own host]
    host: Option<String>,
    /// Substring of the series name, or a glob with *
    series: Option<String>,
    /// Show the recent values, normal range and explanation of one series
    #[arg(long, requires = "series")]
    history: bool,
    /// Print the latest values as one grouped JSON object
    #[arg(long, conflicts_with = "series")]
    snapshot: bool,
    /// List the hosts that the node knows
    #[arg(long, conflicts_with_all = ["host", "series", "snapshot"])]
    hosts: bool,
    /// Sort order
    #[arg(long, value_enum, default_value_t = Sort::Series)]
    sort: Sort,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Sort {
    Series,
    Sigma,
}

pub(super) async fn run(args: MetricsArgs, client: &Client, out: &Out) -> Exit {
    if args.hosts {
        return hosts(client, out).await;
    }
    let host = client.host(args.host).await?;
    if args.snapshot {
        let snapshot: Value = client
            .get(&format!("/v1/hosts/{}/telemetry", part(&host)))
            .await?;
        return Out::new(true, false)
            .value(&snapshot)
            .map(|()| ExitCode::SUCCESS);
    }
    let asked_for_one = args.series.is_some();
    let series = args
        .series
        .map(|s| format!("&series={}", part(&s)))
        .unwrap_or_default();
    let path = format!("/v1/hosts/{}/baselines?limit=10000{series}", part(&host));
    let mut readings: Vec<Reading> = client.list(&path, "baselines").await?;
    if args.sort == Sort::Sigma {
        readings.sort_by(|a, b| b.sigma.abs().total_cmp(&a.sigma.abs()));
    }
    let whole_of = |r: &Reading| {
        let series = part(&r.series.to_string());
        format!("/v1/hosts/{}/series/{series}", part(&host))
    };
    if args.history {
        let [only] = readings.as_slice() else {
            return Err(CliError::usage(
                format!(
                    "--history needs exactly 1 series, but {} match",
                    readings.len()
                ),
                format!("list them with `hale metrics {host}` and give one full name"),
            ));
        };
        if out.json {
            let whole: Value = client.get(&whole_of(only)).await?;
            return out.value(&whole).map(|()| ExitCode::SUCCESS);
        }
    }
    out.value(&readings)?;
    if readings.is_empty() {
        out.line(format!(
            "No series of {host} matches yet. List them with `hale metrics {host}`."
        ))?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut table = Table::new([
        ">VALUE",
        ">NORMAL",
        ">SIGMA",
        ">PER HOUR",
        "LIMIT",
        "SERIES",
    ])
    .with_flexible_end();
    for r in &readings {
        let style = match Severity::of_sigma(r.sigma) {
            Some(Severity::Critical) => Style::Bad,
            Some(Severity::Warning) => Style::Warn,
            _ => Style::Plain,
        };
        let limit = r.seconds_to_limit.filter(|s| s.is_finite() && *s >= 0.0);
        let limit = limit.and_then(|s| Duration::try_from_secs_f64(s).ok());
        table.row([
            plain(number(r.value)),
            plain(format!(
                "{} ± {}",
                number(r.baseline.expected),
                number(r.baseline.spread)
            )),
            (format!("{:+.1}", r.sigma), style),
            plain(number(r.trend_per_hour)),
            limit.map_or_else(|| plain(""), |d| (format!("in {}", span(d)), Style::Warn)),
            plain(&r.series),
        ]);
    }
    table.print(out)?;
    if let [only] = readings.as_slice()
        && asked_for_one
    {
        super::chart::draw(&client.get(&whole_of(only)).await?, out)?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn hosts(client: &Client, out: &Out) -> Exit {
    let hosts: Vec<HostView> = client.list("/v1/hosts", "hosts").await?;
    out.value(&hosts)?;
    let mut table =
        Table::new(["HOST", "STATE", "ENVIRONMENT", ">INCIDENTS", "TAGS"]).with_flexible_end();
    for h in &hosts {
        let style = if h.state == "alive" {
            Style::Good
        } else {
            Style::Bad
        };
        let tags: Vec<String> = h.tags.iter().map(|(k, v)| format!("{k}={v}")).collect();
        table.row([
            plain(&h.host),
            (h.state.clone(), style),
            plain(&h.environment),
            maybe(h.incidents_open.as_ref()),
            plain(tags.join(" ")),
        ]);
    }
    table.print(out)?;
    Ok(ExitCode::SUCCESS)
}
