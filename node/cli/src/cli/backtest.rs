//! `hale backtest`: shows the messages and incidents that recorded metrics would have caused.

mod destination;
mod progress;

use super::out::{Out, Style, Table, many, maybe, number, plain, span};
use super::{CliError, Exit};
use crate::offline::backtest::{self, Asked, Report, Settings, Source};
use crate::offline::recorded::{self, Zones};
use clap::{ArgGroup, Args};
use hale_config::Config;
use hale_model::{Severity, Timestamp, Urgency};
use hale_pipeline::backtest::Backtest;
use hale_telemetry::config::Secret;
use progress::Progress;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("source").required(true),
    after_help = "\
DIR holds CSV files, in one directory per host. Each has a column of times and one or more of
values, as Grafana and spreadsheets export them. An optional series.json describes the files:
  {\"db-01/disk.csv\": {\"series\": \"system.disk_usage_percent\", \"min\": 0, \"max\": 100, \"harm\": \"high\"}}

`harm` is the direction in which the metric is unhealthy. `column`, `decimal` and `date_order`
settle what a file leaves open, and `tz` overrides --timezone; see docs/sources/csv.md.

The metrics pass through a node's own baselines, scheduler and paging policy. Nothing is sent and no
playbook runs. A node also has logs, probes and the results of its runs; see docs/backtest.md.

Examples:
  hale backtest recorded/ --html backtest.html
  hale backtest grafana-export.csv --timezone Europe/Berlin
  hale backtest --prometheus http://prometheus:9090 --query 'node_load1' \\
      --query 'node_filesystem_avail_bytes' --from 2026-02-01T00:00:00Z --until 2026-03-01T00:00:00Z
  hale backtest --otlp metrics.jsonl --learn-days 3
  hale --json backtest recorded/ | jq .counts"
)]
pub(crate) struct BacktestArgs {
    /// CSV file, or directory of CSV files
    #[arg(value_name = "DIR", group = "source")]
    dir: Option<PathBuf>,
    /// OTLP/JSON metrics: one export request per line, or one in the whole file
    #[arg(long, value_name = "FILE", group = "source")]
    otlp: Option<PathBuf>,
    /// Prometheus server to read through its range query API
    #[arg(long, value_name = "URL", group = "source", requires_all = ["query", "from", "until"])]
    prometheus: Option<String>,
    /// File that holds a bearer token for the Prometheus server
    #[arg(long, value_name = "FILE", requires = "prometheus")]
    bearer_token_file: Option<PathBuf>,
    /// Environment variable that holds a bearer token for the Prometheus server
    #[arg(
        long,
        value_name = "NAME",
        requires = "prometheus",
        conflicts_with = "bearer_token_file"
    )]
    bearer_token_env: Option<String>,
    /// PromQL expression; each series in its result is tested; repeatable
    #[arg(long, value_name = "PROMQL", requires = "prometheus")]
    query: Vec<String>,
    /// Start of the range, such as 2026-02-01T00:00:00Z
    #[arg(long, value_name = "TIME", requires = "prometheus")]
    from: Option<Timestamp>,
    /// End of the range
    #[arg(long, value_name = "TIME", requires = "prometheus")]
    until: Option<Timestamp>,
    /// Query resolution in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 30, requires = "prometheus",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    step: u64,
    #[command(flatten)]
    zones: Zones,
    /// Baseline warm-up period in days; its alerts are not counted
    #[arg(long, value_name = "DAYS", default_value_t = 7.0)]
    learn_days: f64,
    /// Node configuration whose notification, baseline and decision settings apply
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Group the messages of all hosts, as a cluster does
    #[arg(long)]
    cluster: bool,
    /// Also write a self-contained web page with the messages and charts of the series
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Maximum number of messages to list, and of incidents
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: usize,
}

impl BacktestArgs {
    fn backtest(&self) -> Result<Backtest, CliError> {
        const NEXT: &str = "correct the file that --config names";
        let read = |file: &PathBuf| Config::read(file)?.settled("backtest");
        let config = self.config.as_ref().map(read).transpose();
        let mut config = (config.map_err(|e| CliError::offline(e, NEXT))?).unwrap_or_default();
        (config.baseline.timezone).clone_from(&self.zones.timezone.name);
        Backtest::new(config).map_err(|e| CliError::offline(e, NEXT))
    }

    /// Returns the files that the backtest reads. Reading them reports those that are missing.
    fn inputs(&self) -> Vec<PathBuf> {
        let named = [&self.otlp, &self.config, &self.bearer_token_file];
        let mut inputs = Vec::from_iter(named.into_iter().flatten().cloned());
        if let Some(Ok((dir, files))) = self.dir.as_deref().map(recorded::files) {
            inputs.extend(files.iter().map(|file| dir.join(file)));
            inputs.push(dir.join("series.json"));
        }
        inputs
    }

    fn token(&self) -> Result<Option<Secret>, CliError> {
        let token = match (&self.bearer_token_file, &self.bearer_token_env) {
            (Some(file), _) => {
                std::fs::read_to_string(file).map_err(|e| format!("{}: {e}", file.display()))
            }
            (_, Some(name)) => {
                std::env::var(name).map_err(|_| "its variable is not set".to_owned())
            }
            (None, None) => return Ok(None),
        };
        let token = token.map_err(|why| {
            CliError::usage(
                format!("cannot read the bearer token: {why}"),
                "check --bearer-token-file or --bearer-token-env",
            )
        })?;
        Ok(Some(Secret::new(token.trim())))
    }

    fn source(&self, token: Option<Secret>) -> Source {
        match (
            &self.dir,
            &self.otlp,
            &self.prometheus,
            self.from,
            self.until,
        ) {
            (_, _, Some(url), Some(from), Some(until)) => Source::Prometheus(Asked {
                url: Secret::new(url),
                token,
                queries: self.query.clone(),
                from,
                until,
                step: Duration::from_secs(self.step),
            }),
            (_, Some(file), ..) => Source::Otlp(file.clone()),
            (dir, ..) => Source::Csv(dir.clone().unwrap_or_default(), self.zones.clone()),
        }
    }
}

pub(super) async fn run(args: BacktestArgs, out: &Out) -> Exit {
    let settings = Settings {
        is_cluster: args.cluster,
        learn_days: args.learn_days.clamp(0.0, 3650.0),
        has_charts: args.html.is_some(),
    };
    if let Some(file) = &args.html {
        destination::check(file, &args.inputs())?;
    }
    let mut nodes = Box::new(args.backtest()?);
    let (source, progress) = (args.source(args.token()?), Progress::start(out));
    let report = backtest::run(&source, settings, &mut nodes, &progress.bar)
        .await
        .map_err(|e| CliError::offline(e, "see `hale backtest --help` for the input formats"))?;
    drop(progress);
    report.warnings.iter().for_each(|warning| out.warn(warning));
    if let Some(file) = &args.html {
        let page = backtest::page(&report, &args.zones.timezone);
        std::fs::write(file, page).map_err(|e| CliError::file("write", file, e))?;
    }
    out.value(&report)?;
    print_report(&report, args.limit, out)?;
    if let Some(file) = &args.html {
        out.line("")?;
        out.done(Style::Good, "Wrote", &file.display().to_string())?;
    }
    Ok(ExitCode::SUCCESS)
}

fn print_report(report: &Report, limit: usize, out: &Out) -> Result<(), CliError> {
    let samples: usize = report.hosts.iter().map(|h| h.samples).sum();
    let series: usize = report.hosts.iter().map(|h| h.series).sum();
    let c = &report.counts;
    out.line(format!(
        "Hale would have sent {} and {}: {} interruptions per host per week",
        many(c.pages as u64, "page", "pages"),
        many(c.notices as u64, "notice", "notices"),
        number(c.interruptions_per_host_week)
    ))?;
    out.line(format!(
        "Tested {} of {} ({}): {} series-weeks after warm-up",
        many(series as u64, "series", "series"),
        many(report.hosts.len() as u64, "host", "hosts"),
        many(samples as u64, "value", "values"),
        number(c.series_weeks)
    ))?;
    let count = |of: &std::collections::BTreeMap<String, usize>, name: &str| {
        of.get(name).copied().unwrap_or_default()
    };
    out.line(format!(
        "  alerts      {} critical, {} warning ({} per series per week)",
        count(&c.alerts, "critical"),
        count(&c.alerts, "warning"),
        number(c.alerts_per_series_week)
    ))?;
    out.line(format!(
        "  incidents   {} remediated, {} sent for approval, {} escalated, {} only observed",
        count(&c.incidents, "acted"),
        count(&c.incidents, "asked"),
        count(&c.incidents, "escalated"),
        count(&c.incidents, "observed")
    ))?;
    out.line(format!(
        "  operators   {} minutes per host per week",
        number(c.minutes_per_host_week)
    ))?;
    if let Some(rows) = report.rows {
        out.line(format!("  CSV rows    {rows}"))?;
    }
    if c.series_weeks <= 0.0 {
        out.line(
            "All data falls in the warm-up period. Provide more history or lower --learn-days.",
        )?;
    }
    print_messages(report, limit, out)?;
    print_incidents(report, limit, out)
}

/// Lists the messages that call for a person. `--verbose` adds their text and the closing ones.
fn print_messages(report: &Report, limit: usize, out: &Out) -> Result<(), CliError> {
    let counted = report.messages.iter().filter(|m| !m.learning);
    let messages: Vec<_> = counted.filter(|m| m.interrupts || out.verbose).collect();
    if !messages.is_empty() {
        out.line("\nMessages")?;
    }
    for m in messages.iter().take(limit) {
        let style = Style::Bad.when(m.urgency == Urgency::Page);
        let urgency = out.paint(style, m.urgency.as_str());
        out.line(format!("{}  {urgency}", m.at))?;
        let text = m.text.lines().filter(|_| out.verbose);
        for line in std::iter::once(m.title.as_str()).chain(text) {
            out.wrapped("  ", &out.paint(Style::Plain, line))?;
        }
    }
    print_rest(messages.len(), limit, out)
}

fn print_rest(count: usize, limit: usize, out: &Out) -> Result<(), CliError> {
    match count.saturating_sub(limit) {
        0 => Ok(()),
        rest => out.line(format!(
            "{rest} more not shown; raise --limit to list them."
        )),
    }
}

fn print_incidents(report: &Report, limit: usize, out: &Out) -> Result<(), CliError> {
    let incidents: Vec<_> = report.incidents.iter().filter(|i| !i.learning).collect();
    if incidents.is_empty() {
        return Ok(());
    }
    out.line("\nIncidents")?;
    let mut table = Table::new([
        "OPENED",
        "LASTED",
        "HOST",
        "SENT",
        "OUTCOME",
        ">CONFIDENCE",
        "PLAYBOOK",
    ])
    .with_flexible_end();
    for i in incidents.iter().take(limit) {
        let style = match i.severity {
            Severity::Critical => Style::Bad,
            Severity::Warning => Style::Warn,
            Severity::Info => Style::Plain,
        };
        let lasted = i.resolved_at.map(|end| span(end.since(i.opened_at)));
        table.row([
            plain(i.opened_at),
            plain(lasted.unwrap_or_else(|| "open".into())),
            plain(&i.host),
            plain(if i.notified { "yes" } else { "no" }),
            (i.outcome.as_str().into(), style),
            plain(format!("{:.2}", i.confidence)),
            maybe(i.playbook.as_ref()),
        ]);
        table.detail(&i.title);
    }
    table.print(out)?;
    print_rest(incidents.len(), limit, out)
}
