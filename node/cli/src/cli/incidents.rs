//! `hale incidents`: lists incidents, or shows one with its evidence.

use super::client::part;
use super::out::{Out, Style, Table, age, ago, maybe, plain};
use super::{CliError, Client, Exit, cluster_summary, ok_unless, period, why};
use clap::{Args, ValueEnum};
use hale_api::{Code, IncidentRow, IncidentView, Incidents};
use hale_config::DecisionConfig;
use hale_model::briefing::headline;
use hale_model::{HostName, IncidentState, OutcomeStatus, Route, Severity, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Total time for fetching the decisions behind a list's escalated incidents.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum width of the host column, unless `--verbose` is set.
const MAX_HOST_WIDTH: usize = 20;
/// Maximum width of a title with its playbook, unless `--verbose` is set.
const MAX_TITLE_WIDTH: usize = 98;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale incidents                                open incidents
  hale incidents --state all --service nginx
  hale incidents --state all --host db-2 --since 7d
  hale incidents inc_20260212_112600_a8f3b2c1   one incident with its evidence
  hale incidents --json | jq -r '.[].id'

The playbook that ran or was proposed follows the title, in brackets. With --json,
`playbook` is always the top-ranked candidate.

The incidents of a host that does not respond are read from the audit log. Their STATE is `unknown`
unless a recovery is recorded; in JSON it is `open`, and `from_audit_log` is true.

Exits with 1 if any incident shown is open.")]
pub(crate) struct IncidentsArgs {
    /// Incident to show with its evidence
    id: Option<String>,
    /// List incidents in this state [default: open, or all for a --host that does not respond]
    #[arg(long, value_enum)]
    state: Option<StateFilter>,
    /// List only incidents of this host
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// List only incidents that opened since an RFC 3339 time, a date in UTC, or a duration ago
    #[arg(long, value_name = "TIME", value_parser = period::parse_start)]
    since: Option<Timestamp>,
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

pub(super) async fn run(args: IncidentsArgs, client: &Client, out: &Out) -> Exit {
    if let Some(id) = &args.id {
        return show(id, client, out).await;
    }
    let mut state = match args.state {
        None | Some(StateFilter::Open) => "open",
        Some(StateFilter::Resolved) => "resolved",
        Some(StateFilter::All) => "all",
    };
    let mut found: Incidents = client.get(&args.path(state)).await?;
    if args.state.is_none() && args.host.is_some() && !found.from_audit_log.is_empty() {
        state = "all";
        found = client.get(&args.path(state)).await?;
    }
    warn_of_missing_hosts(&found, out);
    let rows = found.incidents;
    out.value(&rows)?;
    if rows.is_empty() {
        out.line(match state {
            "all" => "No incidents.".into(),
            _ => format!("No {state} incidents."),
        })?;
    } else if !out.json {
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        let mut playbooks = Vec::new();
        for row in &rows {
            playbooks.push(playbook(row, client, deadline).await);
        }
        table(&rows, &playbooks, out).print(out)?;
        out.hint("Explain an incident with `hale why INCIDENT`.")?;
    }
    Ok(ok_unless(
        rows.iter().any(|r| r.state == IncidentState::Open),
    ))
}

impl IncidentsArgs {
    fn path(&self, state: &str) -> String {
        let filters = [
            ("service", self.service.clone()),
            ("host", self.host.as_ref().map(ToString::to_string)),
            ("since", self.since.map(|time| time.to_string())),
        ];
        let filter =
            |(name, value): (_, Option<String>)| Some(format!("&{name}={}", part(&value?)));
        let filters: String = filters.into_iter().filter_map(filter).collect();
        format!("/v1/incidents?state={state}&limit={}{filters}", self.limit)
    }
}

fn warn_of_missing_hosts(found: &Incidents, out: &Out) {
    if !found.from_audit_log.is_empty() {
        let hosts = cluster_summary::names(&found.from_audit_log, out);
        out.warn(&format!(
            "{hosts} did not respond; showing only what the audit log records"
        ));
    }
    let mut missing = found.silent.clone();
    missing.retain(|host| !found.from_audit_log.contains(host));
    if !missing.is_empty() {
        let hosts = cluster_summary::names(&missing, out);
        out.warn(&format!(
            "{hosts} did not respond, and the audit log was not read for them; select one with --host"
        ));
    }
}

/// Returns the playbook to show for a row. The approval threshold is configurable and not part of
/// the row, so the decision of an escalated incident is fetched.
async fn playbook(row: &IncidentRow, client: &Client, deadline: Instant) -> Option<String> {
    if row.route == Some(Route::Escalate)
        && Instant::now() < deadline
        && let Ok(Ok(why)) = timeout_at(deadline, why::fetch(row.id.as_str(), client)).await
    {
        return hale_api::explain::playbook(&why).map(str::to_owned);
    }
    playbook_by_default_threshold(row)
}

fn playbook_by_default_threshold(row: &IncidentRow) -> Option<String> {
    let is_match = row.from_audit_log
        || row.route? != Route::Escalate
        || row.confidence? >= DecisionConfig::default().ask_at;
    row.playbook
        .as_ref()
        .filter(|_| is_match)
        .map(ToString::to_string)
}

fn table(rows: &[IncidentRow], playbooks: &[Option<String>], out: &Out) -> Table {
    let head = [
        "INCIDENT", "HOST", "URGENCY", "SEVERITY", "STATE", ">AGE", "OUTCOME",
    ];
    let mut table = Table::new(head).with_flexible_end();
    for (row, playbook) in rows.iter().zip(playbooks) {
        let styled = |text: &str, style| match row.is_harmless() {
            true => plain(text),
            false => (text.into(), style),
        };
        table.row([
            plain(&row.id),
            plain(out.shortened(row.host.as_str(), MAX_HOST_WIDTH)),
            plain(row.urgency.as_str()),
            styled(row.severity.as_str(), severity_style(row.severity)),
            state_cell(row.state, row.from_audit_log),
            plain(age(row.opened_at)),
            row.outcome.map_or_else(
                || maybe(None::<&str>),
                |o| styled(o.as_str(), outcome_style(o)),
            ),
        ]);
        let title = headline(&row.title, row.service.as_ref(), &row.host);
        let fix = playbook
            .as_ref()
            .map(|name| format!(" [{name}]"))
            .unwrap_or_default();
        let title = out.shortened(&title, MAX_TITLE_WIDTH.saturating_sub(fix.len()));
        table.detail(&format!("{title}{fix}"));
    }
    table
}

/// Gets an incident. Without a quorum, its approval request is read from the local ledger.
pub(super) async fn fetch(id: &str, client: &Client) -> Result<IncidentView, CliError> {
    let path = format!("/v1/incidents/{}", part(id));
    match client.get(&path).await {
        Err(CliError::Api { status, .. }) if status == Code::Unavailable.status().as_u16() => {
            client.get(&format!("{path}?consistency=stale")).await
        }
        response => response,
    }
}

async fn show(id: &str, client: &Client, out: &Out) -> Exit {
    let view = fetch(id, client).await?;
    out.value(&view)?;
    if !out.json {
        print(&view, out)?;
    }
    Ok(ok_unless(view.incident.state == IncidentState::Open))
}

pub(super) fn print(view: &IncidentView, out: &Out) -> Result<(), CliError> {
    let (i, briefing) = (&view.incident, hale_api::explain::briefing(view, &[]));
    let mut page = why::Page::new(out);
    page.briefing(&briefing);
    page.diffs(&hale_model::Analysis::of(i, None), &briefing);
    page.blank();
    page.print()?;
    out.fact("incident", i.id.as_str())?;
    let (state, style) = state_cell(i.state, view.recorded.is_some());
    out.fact("state", &out.paint(style, &state))?;
    out.fact("urgency", i.urgency.as_str())?;
    out.fact(
        "severity",
        &out.paint(severity_style(i.severity), i.severity.as_str()),
    )?;
    let host = match i.environment.as_str() {
        "" => i.host.to_string(),
        environment => format!("{} ({environment})", i.host),
    };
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
    for item in why::evidence_lines(i, &briefing, out) {
        out.fact("evidence", &out.paint(Style::Plain, &item))?;
    }
    show_progress(view, out)?;
    let Some(recorded) = &view.recorded else {
        return Ok(());
    };
    let evidence = recorded.evidence.iter().map(|item| ("evidence", item));
    let rationale = recorded.rationale.iter().map(|text| ("decision", text));
    for (label, text) in evidence.chain(rationale).filter(|_| out.verbose) {
        out.fact(label, &out.paint(Style::Plain, text))?;
    }
    out.hint(&format!(
        "Read from the audit log, because {} did not provide this incident.",
        i.host
    ))
}

fn show_progress(view: &IncidentView, out: &Out) -> Result<(), CliError> {
    if let Some(e) = &view.execution {
        let text = format!("{}: {} {}", e.id, e.phase, e.step.as_deref().unwrap_or("-"));
        out.fact("running", &out.paint(Style::Plain, &text))?;
    }
    if let Some(o) = &view.outcome {
        out.fact(
            "outcome",
            &out.paint(outcome_style(o.status), o.status.as_str()),
        )?;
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

fn state_cell(state: IncidentState, is_recorded: bool) -> (String, Style) {
    match state {
        IncidentState::Open if is_recorded => ("unknown".into(), Style::Warn),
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
        let lines = table(&rows, &playbooks, &Out::plain()).lines(&Out::plain());
        assert!(lines.iter().all(|line| line.width() <= 100), "{lines:#?}");
        assert!(lines[2].starts_with("  db-01: 接続"), "{lines:#?}");
        let is_named = [2, 4, 6].map(|n| lines[n].contains("[postgres_"));
        assert_eq!(is_named, [false, true, true], "{lines:#?}");
    }
}
