//! `hale stats`: how outages and incidents ended, and how often they paged.

mod outages;

use super::out::{Out, Table, count, many, maybe, plain, span};
use super::period::PeriodArgs;
use super::{CliError, Client, Exit};
use clap::{Args, ValueEnum};
use hale_api::StatsQuery;
use hale_audit::log::Filter;
use hale_model::stats::{Distribution, Figures, Period, Stats};
use hale_model::{HostName, PlaybookName, ServiceName};
use hale_support::text::clean;
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale stats --from 30d
  hale stats --from 2026-01-01 --by month
  hale stats --by playbook --service postgresql
  hale stats --from 30d --html report.html

An outage is a time in which a service did not serve its clients. Incidents with one cause are one
outage. Maintenance does not count, nor does a failure that ends within 15 s without a fix. A run
counts as the fix only if the verdict on the service confirmed it.

An incident counts with or without an audit record. A deviation without harm does not: it has the
urgency `none`, and no playbook was proposed for it. DETECT is the median time from the last passing
check, or else the first abnormal signal, to the incident. RESOLVE is the median time from there to
a verified fix. A host-week is one host that was observed for one week.")]
pub(crate) struct StatsArgs {
    #[command(flatten)]
    period: PeriodArgs,
    /// Tables to show [default: week,service,playbook]
    #[arg(long, value_delimiter = ',')]
    by: Vec<Grouping>,
    /// Count only this host
    #[arg(long)]
    host: Option<HostName>,
    /// Count only this service
    #[arg(long)]
    service: Option<ServiceName>,
    /// Count only this playbook
    #[arg(long)]
    playbook: Option<PlaybookName>,
    /// Also write the outages as one web page
    #[arg(long, value_name = "FILE")]
    html: Option<std::path::PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Grouping {
    Day,
    #[value(alias = "period")]
    Week,
    Month,
    Service,
    Playbook,
}

impl Grouping {
    fn period(self) -> Option<Period> {
        match self {
            Self::Day => Some(Period::Day),
            Self::Week => Some(Period::Week),
            Self::Month => Some(Period::Month),
            Self::Service | Self::Playbook => None,
        }
    }
}

pub(super) async fn run(mut args: StatsArgs, client: &Client, out: &Out) -> Exit {
    if args.by.is_empty() {
        args.by = vec![Grouping::Week, Grouping::Service, Grouping::Playbook];
    }
    let mut periods = args.by.iter().filter_map(|by| by.period());
    let period = periods.next().unwrap_or_default();
    if periods.any(|other| other != period) {
        return Err(CliError::usage(
            "--by has more than one of day, week and month",
            "choose one",
        ));
    }
    let query = StatsQuery {
        filter: Filter {
            host: args.host,
            ..args.period.filter()?
        },
        period,
        service: args.service,
        playbook: args.playbook,
    };
    let stats: Stats = client.get(&query.path()).await?;
    if let Some(path) = &args.html {
        let page = outages::page(&stats, &query)?;
        std::fs::write(path, page).map_err(|e| CliError::file("write", path, e))?;
    }
    out.value(&stats)?;
    if !stats.silent.is_empty() {
        let hosts = many(stats.silent.len() as u64, "host", "hosts");
        out.warn(&format!(
            "{hosts} did not respond, so incidents and pages may be missing; see `hale members`"
        ));
    }
    if let Some(deploys) = &stats.deploys {
        print_deploys(deploys, out)?;
    }
    if stats.by_period.is_empty() {
        out.line("No incident, run or approval was recorded in this period.")?;
        print_pages(&stats.total, out)?;
        return Ok(ExitCode::SUCCESS);
    }
    outages::print(&stats, out)?;
    print_total(&stats.total, out)?;
    for by in args.by {
        let (title, groups) = match by {
            Grouping::Day => ("DAY", &stats.by_period),
            Grouping::Week => ("WEEK", &stats.by_period),
            Grouping::Month => ("MONTH", &stats.by_period),
            Grouping::Service => ("SERVICE", &stats.by_service),
            Grouping::Playbook => ("PLAYBOOK", &stats.by_playbook),
        };
        out.line("")?;
        table(title, groups, out).print(out)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn duration(seconds: f64) -> String {
    span(Duration::try_from_secs_f64(seconds).unwrap_or_default())
}

fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}

fn print_deploys(f: &hale_model::stats::DeployFigures, out: &Out) -> Result<(), CliError> {
    out.line(format!(
        "{} of deploys failed ({} of {})",
        percent(f.failed_share),
        count(f.failed),
        count(f.total)
    ))?;
    out.fact(
        "deploys",
        &format!(
            "{} undone, {} not undone, {} failed without a change, {} expired",
            count(f.undone),
            count(f.failed.saturating_sub(f.undone + f.unchanged)),
            count(f.unchanged),
            count(f.expired)
        ),
    )?;

    if let Some(times) = f.time_to_recover {
        out.fact(
            "to recover",
            &format!(
                "median {}, 90th percentile {}",
                duration(times.median_seconds),
                duration(times.p90_seconds)
            ),
        )?;
    }
    out.line("")
}

fn print_pages(f: &Figures, out: &Out) -> Result<(), CliError> {
    let Some(rate) = f.pages_per_host_week else {
        return Ok(());
    };
    let (pages, observed) = (count(f.pages), duration(f.host_weeks * 7.0 * 86_400.0));
    out.fact(
        "pages",
        &format!("{pages} in {observed} of host time: {rate:.2} pages per host-week"),
    )
}

fn print_total(f: &Figures, out: &Out) -> Result<(), CliError> {
    match f.unattended_share {
        Some(share) => out.line(format!(
            "{} of incidents resolved unattended ({} of {})",
            percent(share),
            count(f.resolved_unattended),
            count(f.incidents)
        ))?,
        None => out.line("No incident was recorded in this period.")?,
    }
    let (attended, alone, escalated) = (
        count(f.resolved_attended),
        count(f.self_resolved),
        count(f.escalated),
    );
    if f.incidents > 0 {
        out.fact(
            "others",
            &format!(
                "{attended} resolved with an operator, {alone} self-resolved, {escalated} escalated, {} open", count(f.open)
            ),
        )?;
    }
    print_pages(f, out)?;
    for (label, times) in [
        ("to detect", f.time_to_detect),
        ("to resolve", f.time_to_resolve),
    ] {
        if let Some(times) = times {
            out.fact(
                label,
                &format!(
                    "median {}, 90th percentile {}",
                    duration(times.median_seconds),
                    duration(times.p90_seconds)
                ),
            )?;
        }
    }
    out.fact(
        "runs",
        &format!(
            "{}, of which {} failed and {} rolled back",
            count(f.runs),
            count(f.failures),
            count(f.rollbacks)
        ),
    )?;
    out.fact(
        "approvals",
        &format!(
            "{} requested, {} approved, {} denied, {} expired",
            count(f.approvals_requested),
            count(f.approvals_granted),
            count(f.approvals_denied),
            count(f.approvals_expired)
        ),
    )
}

fn table(title: &'static str, groups: &BTreeMap<String, Figures>, out: &Out) -> Table {
    let mut table = Table::new([
        title,
        "INCIDENTS",
        "PAGES",
        "UNATTENDED",
        "DETECT",
        "RESOLVE",
        "APPROVALS",
        "FAILED",
        "ROLLBACKS",
    ]);
    let median = |times: Option<Distribution>| maybe(times.map(|t| duration(t.median_seconds)));
    for (name, f) in groups {
        table.row([
            plain(out.shortened(&clean(name), 24)),
            plain(count(f.incidents)),
            plain(count(f.pages)),
            maybe(f.unattended_share.map(percent)),
            median(f.time_to_detect),
            median(f.time_to_resolve),
            plain(count(f.approvals_requested)),
            plain(count(f.failures)),
            plain(count(f.rollbacks)),
        ]);
    }
    table
}
