//! `hale why-not`: explains why Hale did not act on a host at a given time, and what would have
//! changed that.

use super::client::part;
use super::out::{Out, Style, Table, number, plain};
use super::why::Page;
use super::{CliError, Client, Exit};
use clap::Args;
use hale_api::explain::{Seen, changes, flips, seen_at, was_open};
use hale_api::{IncidentRow, IncidentView, SeriesView, Why};
use hale_model::{Reading, Timestamp};
use serde::Serialize;
use std::process::ExitCode;

/// The number of series shown, the most anomalous first.
const MAX_SERIES: usize = 5;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale why-not db-01                                      now
  hale why-not db-01 --series database.connections_total
  hale why-not db-01 --series system.disk_percent --at 2026-02-12T11:26:00Z
  hale why-not db-01 --at 10m                             10 minutes ago

If an incident was open at that time, explains it like `hale why`, with the stage that held its
page: window, dependency, wait, silence, route or group. Otherwise shows the most
anomalous series and the detection gates (conditions) that the first one failed. Then lists what
would have to change for Hale to act. --verbose adds the gates that passed.")]
pub(crate) struct WhyNotArgs {
    /// Host name
    host: String,
    /// Substring of the series name, or a glob with *
    #[arg(long, value_name = "SERIES")]
    series: Option<String>,
    /// Timestamp, or a duration ago such as 10m [default: now]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    at: Option<Timestamp>,
}

fn moment(text: &str) -> Result<Timestamp, String> {
    if let Ok(ago) = text.parse::<hale_model::ConfigDuration>() {
        let now = hale_telemetry::sensors::now().as_millis();
        let ago = i64::try_from(ago.0.as_millis()).unwrap_or(i64::MAX);
        return Ok(Timestamp::from_millis(now.saturating_sub(ago)));
    }
    let wrong = |_| {
        "expected a timestamp such as 2026-02-12T11:26:00Z, or a duration such as 10m".to_owned()
    };
    text.parse().map_err(wrong)
}

/// The JSON output.
#[derive(Debug, Serialize)]
struct Explanation {
    host: String,
    at: Timestamp,
    /// The incident at that time, if any.
    incident: Option<Why>,
    /// The series examined if there was no incident.
    series: Vec<Seen>,
    /// The smallest change that would have led to an unattended run.
    smallest_change: Vec<String>,
}

pub(super) async fn run(args: WhyNotArgs, client: &Client, out: &Out) -> Exit {
    let at = args.at.unwrap_or_else(hale_telemetry::sensors::now);
    let incident = incident_at(&args, at, client).await?;
    let series = match &incident {
        Some(_) => vec![],
        None => series_at(&args, at, client).await?,
    };
    let smallest_change = match &incident {
        Some(why) => why.decision.as_ref().map(changes).unwrap_or_default(),
        None => series.first().map(|s| flips(&s.gates)).unwrap_or_default(),
    };
    let explanation = Explanation {
        host: args.host,
        at,
        incident,
        series,
        smallest_change,
    };
    out.value(&explanation)?;
    if let Some(why) = &explanation.incident {
        super::why::print(why, client, out).await?;
    } else {
        print_series(&explanation, out)?;
    }
    if !explanation.smallest_change.is_empty() {
        let mut page = Page::new(out);
        page.heading("Changes needed for Hale to act without approval");
        for change in &explanation.smallest_change {
            page.item("  - ", Style::Plain, change);
        }
        page.print()?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the host's latest incident that was open at that time or opened soon after.
async fn incident_at(
    args: &WhyNotArgs,
    at: Timestamp,
    client: &Client,
) -> Result<Option<Why>, CliError> {
    let path = "/v1/incidents?state=all&limit=1000";
    let rows: Vec<IncidentRow> = client.list(path, "incidents").await?;
    let is_then = |row: &&IncidentRow| row.host.as_str() == args.host && was_open(row, at);
    for row in rows.iter().filter(is_then) {
        let id = part(row.id.as_str());
        if let Some(wanted) = &args.series {
            let view: IncidentView = client.get(&format!("/v1/incidents/{id}")).await?;
            let moved = view.incident.anomalies.iter();
            let mut moved = moved.map(|a| a.reading.series.to_string());
            if !moved.any(|series| fits(wanted, &series)) {
                continue;
            }
        }
        let why = client.get(&format!("/v1/incidents/{id}/why")).await?;
        return Ok(Some(why));
    }
    Ok(None)
}

/// Matches a series name against a substring or a glob.
fn fits(wanted: &str, series: &str) -> bool {
    if wanted.contains('*') {
        glob_match::glob_match(wanted, series)
            || glob_match::glob_match(wanted, series.split('{').next().unwrap_or(series))
    } else {
        series.contains(wanted)
    }
}

async fn series_at(
    args: &WhyNotArgs,
    at: Timestamp,
    client: &Client,
) -> Result<Vec<Seen>, CliError> {
    let host = part(&args.host);
    let named = args
        .series
        .as_deref()
        .map(|s| format!("&series={}", part(s)));
    let path = format!(
        "/v1/hosts/{host}/baselines?limit=10000{}",
        named.unwrap_or_default()
    );
    let mut readings: Vec<Reading> = client.list(&path, "baselines").await?;
    readings.sort_by(|a, b| b.sigma.abs().total_cmp(&a.sigma.abs()));
    let mut seen = vec![];
    for reading in readings.iter().take(MAX_SERIES) {
        let series = part(&reading.series.to_string());
        let path = format!("/v1/hosts/{host}/series/{series}");
        let view: SeriesView = client.get(&path).await?;
        seen.extend(seen_at(&view, at));
    }
    seen.sort_by(|a, b| b.sigma.abs().total_cmp(&a.sigma.abs()));
    Ok(seen)
}

fn print_series(explanation: &Explanation, out: &Out) -> Result<(), CliError> {
    let (host, at) = (&explanation.host, explanation.at);
    let Some(first) = explanation.series.first() else {
        out.wrapped(
            "",
            &format!("No incident was open on {host} at {at}, and no series matches."),
        )?;
        return out.hint(&format!("List the series with `hale metrics {host}`."));
    };
    out.wrapped("", &format!("No incident was open on {host} at {at}."))?;
    out.line("No series deviated from its baseline far enough for long enough.")?;
    out.line("")?;
    let mut table = Table::new([">VALUE", ">EXPECTED", ">SIGMA", "SERIES"]).with_flexible_end();
    for seen in &explanation.series {
        table.row([
            plain(number(seen.value)),
            plain(number(seen.expected)),
            plain(format!("{:+.1}", seen.sigma)),
            plain(&seen.series),
        ]);
    }
    table.print(out)?;
    let mut page = Page::new(out);
    page.heading(&format!("Detection gates of {}", first.series));
    for gate in first
        .gates
        .iter()
        .filter(|gate| out.verbose || !gate.passed)
    {
        page.gate(gate);
    }
    page.print()
}
