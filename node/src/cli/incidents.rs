//! `hale incidents`: lists incidents, or shows one with its evidence.

use super::client::part;
use super::out::{Out, Style, Table, age, ago, maybe, plain};
use super::{CliError, Client, ok_unless, why};
use crate::config::DecisionConfig;
use clap::{Args, ValueEnum};
use hale_api::{IncidentRow, IncidentView};
use hale_model::ledger::ApprovalState;
use hale_model::{IncidentState, OutcomeStatus, Route, Severity};
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Total time for fetching the decisions behind a list's escalated incidents.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale incidents                                open incidents
  hale incidents --state all --service nginx
  hale incidents inc_20260212_112600_a8f3b2c1   one incident with its evidence
  hale incidents --json | jq -r '.[].id'

PLAYBOOK is - if no playbook ran or reached the confidence needed to request approval. With --json,
`playbook` is always the top-ranked candidate.

Exits with 1 if any incident shown is open.")]
pub(crate) struct IncidentsArgs {
    /// Incident to show with its evidence
    id: Option<String>,
    /// List incidents in this state
    #[arg(long, value_enum, default_value_t = StateFilter::Open)]
    state: StateFilter,
    /// List only incidents of this service
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Maximum number of incidents to list
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum StateFilter {
    Open,
    Resolved,
    All,
}

pub(super) async fn run(
    args: IncidentsArgs,
    client: &Client,
    out: &Out,
) -> Result<ExitCode, CliError> {
    if let Some(id) = &args.id {
        return show(id, client, out).await;
    }
    let state = match args.state {
        StateFilter::Open => "open",
        StateFilter::Resolved => "resolved",
        StateFilter::All => "all",
    };
    let service = args
        .service
        .map(|s| format!("&service={}", part(&s)))
        .unwrap_or_default();
    let path = format!("/v1/incidents?state={state}&limit={}{service}", args.limit);
    let rows: Vec<IncidentRow> = client.list(&path, "incidents").await?;
    out.value(&rows)?;
    if rows.is_empty() {
        out.line(match args.state {
            StateFilter::All => "No incidents.".into(),
            _ => format!("No {state} incidents."),
        })?;
    } else if !out.json {
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        let mut playbooks = Vec::new();
        for row in &rows {
            playbooks.push(playbook(row, client, deadline).await);
        }
        table(&rows, &playbooks).print(out)?;
        out.hint("Explain an incident with `hale why INCIDENT`.")?;
    }
    Ok(ok_unless(
        rows.iter().any(|r| r.state == IncidentState::Open),
    ))
}

/// Returns the playbook to show for a row. The approval threshold is configurable and not part of
/// the row, so the decision of an escalated incident is fetched.
async fn playbook(row: &IncidentRow, client: &Client, deadline: Instant) -> Option<String> {
    if row.route == Some(Route::Escalate)
        && Instant::now() < deadline
        && let Ok(Ok(why)) = timeout_at(deadline, why::fetch(row.id.as_str(), client)).await
    {
        return why::playbook(&why).map(str::to_owned);
    }
    playbook_by_default_threshold(row)
}

fn playbook_by_default_threshold(row: &IncidentRow) -> Option<String> {
    let is_match =
        row.route? != Route::Escalate || row.confidence? >= DecisionConfig::default().ask_at;
    row.playbook
        .as_ref()
        .filter(|_| is_match)
        .map(ToString::to_string)
}

fn table(rows: &[IncidentRow], playbooks: &[Option<String>]) -> Table {
    let head = [
        "INCIDENT", "SEVERITY", "STATE", ">AGE", "OUTCOME", "PLAYBOOK",
    ];
    let mut table = Table::new(head).with_flexible_end();
    for (row, playbook) in rows.iter().zip(playbooks) {
        table.row([
            plain(&row.id),
            (row.severity.as_str().into(), severity_style(row.severity)),
            state_cell(row.state),
            plain(age(row.opened_at)),
            row.outcome.map_or_else(
                || maybe(None::<&str>),
                |o| (o.as_str().into(), outcome_style(o)),
            ),
            maybe(playbook.as_ref()),
        ]);
        table.detail(&row.title);
    }
    table
}

async fn show(id: &str, client: &Client, out: &Out) -> Result<ExitCode, CliError> {
    let view: IncidentView = client.get(&format!("/v1/incidents/{}", part(id))).await?;
    out.value(&view)?;
    let i = &view.incident;
    let code = ok_unless(i.state == IncidentState::Open);
    if out.json {
        return Ok(code);
    }
    out.wrapped("", &out.paint(Style::Bold, &i.title))?;
    out.fact("incident", i.id.as_str())?;
    let (state, style) = state_cell(i.state);
    out.fact("state", &out.paint(style, &state))?;
    out.fact(
        "severity",
        &out.paint(severity_style(i.severity), i.severity.as_str()),
    )?;
    let host = format!("{} ({})", i.host, i.environment);
    out.fact("host", &out.paint(Style::Plain, &host))?;
    if let Some(service) = &i.service {
        out.fact("service", service.as_str())?;
    }
    out.fact("opened", &format!("{} ({})", i.opened_at, ago(i.opened_at)))?;
    if let Some(at) = i.resolved_at {
        out.fact("resolved", &format!("{at} ({})", ago(at)))?;
    }
    if i.recurrence_30d > 0 {
        let similar = format!("{} similar in the previous 30 days", i.recurrence_30d);
        out.fact("recurrence", &similar)?;
    }
    for item in why::evidence(i) {
        out.fact("evidence", &out.paint(Style::Plain, &item))?;
    }
    if view.decision.is_some() {
        let why = why::fetch(id, client).await?;
        out.fact(
            "playbook",
            why::playbook(&why).unwrap_or("no playbook matches"),
        )?;
    }
    show_progress(&view, out)?;
    out.hint(&format!("Explain it with `hale why {}`.", i.id))?;
    Ok(code)
}

fn show_progress(view: &IncidentView, out: &Out) -> Result<(), CliError> {
    if let Some(e) = &view.execution {
        let text = format!("{}: {} {}", e.id, e.phase, e.step.as_deref().unwrap_or("-"));
        out.fact("running", &out.paint(Style::Plain, &text))?;
    }
    if let Some(a) = view
        .approval
        .as_ref()
        .filter(|a| a.state == ApprovalState::Waiting)
    {
        out.fact("approval", &format!("pending: hale approve {}", a.id))?;
    }
    if let Some(o) = &view.outcome {
        let text = format!("{}: {}", o.status.as_str(), out.readable(&o.reason));
        out.fact("outcome", &out.paint(outcome_style(o.status), &text))?;
    }
    if let Some(e) = &view.entry {
        out.fact("audit log", &format!("entry {}, {}", e.index, e.hash))?;
    }
    Ok(())
}

fn severity_style(severity: Severity) -> Style {
    match severity {
        Severity::Info => Style::Dim,
        Severity::Warning => Style::Warn,
        Severity::Critical => Style::Bad,
    }
}

fn state_cell(state: IncidentState) -> (String, Style) {
    match state {
        IncidentState::Open => ("open".into(), Style::Warn),
        IncidentState::Resolved => ("resolved".into(), Style::Good),
    }
}

fn outcome_style(status: OutcomeStatus) -> Style {
    match status {
        OutcomeStatus::Success | OutcomeStatus::SelfResolved => Style::Good,
        OutcomeStatus::Failed | OutcomeStatus::Abandoned => Style::Bad,
        _ => Style::Warn,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use unicode_width::UnicodeWidthStr;

    fn row(route: &str, confidence: f64) -> IncidentRow {
        let at = "2026-02-12T11:26:00Z";
        let row = serde_json::json!({
            "id": "inc_20260212_112600_a8f3b2c1", "host": "db-01", "severity": "critical",
            "state": "resolved", "title": "接続がタイムアウト ".repeat(40), "opened_at": at,
            "updated_at": at, "playbook": "postgres_connection_pool_reset_with_a_long_name",
            "confidence": confidence, "route": route, "outcome": "would_have_run",
        });
        serde_json::from_value(row).unwrap()
    }

    #[test]
    fn a_list_fits_100_columns_and_hides_poor_matches() {
        let rows = [
            row("escalate", 0.07),
            row("escalate", 0.95),
            row("ask", 0.4),
        ];
        let playbooks = rows.each_ref().map(playbook_by_default_threshold);
        let lines = table(&rows, &playbooks).lines(&Out::plain());
        assert!(lines.iter().all(|line| line.width() <= 100), "{lines:#?}");
        assert!(lines[1].ends_with("  -"), "{lines:#?}");
        assert!(lines[2].starts_with("  接続"), "{lines:#?}");
        assert!(lines[3].contains("postgres_") && lines[5].contains("postgres_"));
    }
}
