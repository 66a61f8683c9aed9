//! Lists of incidents, and the words for their states.

use super::text::{relative, seconds};
use super::{Tone, badge, host_link, incident_link, playbook_link};
use crate::pages::Visit;
use hale_api::{IncidentMatches, IncidentRow};
use hale_model::briefing::headline;
use hale_model::{IncidentState, OutcomeStatus, Route, Severity, Urgency};
use maud::{Markup, html};

/// Each outcome with its label and tone.
pub(crate) const OUTCOMES: [(OutcomeStatus, &str, Tone); 10] = [
    (OutcomeStatus::Success, "Fixed", Tone::Good),
    (
        OutcomeStatus::SelfResolved,
        "Recovered by itself",
        Tone::Good,
    ),
    (OutcomeStatus::Escalated, "Escalated", Tone::Warn),
    (OutcomeStatus::WouldHaveRun, "Would have run", Tone::Info),
    (OutcomeStatus::Denied, "Denied", Tone::Warn),
    (OutcomeStatus::Expired, "Approval expired", Tone::Warn),
    (OutcomeStatus::Aborted, "Stopped by a check", Tone::Warn),
    (OutcomeStatus::RolledBack, "Rolled back", Tone::Bad),
    (OutcomeStatus::Failed, "Failed", Tone::Bad),
    (OutcomeStatus::Abandoned, "Interrupted", Tone::Bad),
];

pub(crate) fn outcome_badge(status: OutcomeStatus) -> Markup {
    let found = OUTCOMES.iter().find(|(outcome, ..)| *outcome == status);
    let (label, tone) = found.map_or((status.as_str(), Tone::Neutral), |(_, l, t)| (*l, *t));
    badge(tone, label)
}

/// Returns whether an incident is known to be open. The audit log omits most recoveries.
pub(crate) fn is_open(row: &IncidentRow) -> bool {
    row.state == IncidentState::Open && !row.from_audit_log
}

/// Shows the urgency and severity of an open incident. One that is resolved or harmless must not
/// look urgent.
pub(crate) fn state_badge(row: &IncidentRow) -> Markup {
    let state = match (row.state, row.severity) {
        (IncidentState::Resolved, _) => badge(Tone::Neutral, "Resolved"),
        _ if row.from_audit_log => badge(Tone::Neutral, "State unknown"),
        _ if row.is_harmless() => return badge(Tone::Neutral, "No harm seen"),
        (_, Severity::Critical) => badge(Tone::Bad, "Critical"),
        (_, Severity::Warning) => badge(Tone::Warn, "Warning"),
        (_, Severity::Info) => badge(Tone::Info, "Info"),
    };
    html! { @if is_open(row) { (urgency_badge(row.urgency)) } (state) }
}

pub(crate) fn urgency_badge(urgency: Urgency) -> Markup {
    match urgency {
        Urgency::Page => badge(Tone::Bad, "Page"),
        Urgency::Notice => badge(Tone::Info, "Notice"),
        Urgency::None => badge(Tone::Neutral, "Not urgent"),
    }
}

/// Returns whether Hale has given up on an open incident, or may not act on it.
pub(crate) fn is_left_to_operator(row: &IncidentRow) -> bool {
    match row.outcome {
        Some(OutcomeStatus::Success | OutcomeStatus::SelfResolved) => false,
        Some(_) => true,
        None => row.route == Some(Route::Escalate),
    }
}

fn progress(v: &Visit, row: &IncidentRow) -> Markup {
    let is_open = is_open(row);
    match (row.outcome, row.route) {
        _ if v.approvals.iter().any(|a| a.incident == row.id) => {
            badge(Tone::Warn, "Needs approval")
        }
        _ if row.is_harmless() => html! {},
        (Some(OutcomeStatus::Success), _) if is_open => badge(Tone::Info, "Ran, recovering"),
        (Some(status), _) => outcome_badge(status),
        (None, _) if !is_open => html! {},
        (None, Some(Route::Escalate)) => badge(Tone::Warn, "Nothing will run"),
        (None, Some(_)) => badge(Tone::Info, "In progress"),
        (None, None) => badge(Tone::Info, "Diagnosing"),
    }
}

/// Returns one list item per incident.
pub(crate) fn items<'a>(v: &Visit, rows: impl IntoIterator<Item = &'a IncidentRow>) -> Markup {
    html! {
        @for row in rows {
            li id=(row.id) {
                p.title { (incident_link(&row.id, headline(&row.title, row.service.as_ref(), &row.host))) }
                p.meta {
                    (state_badge(row))
                    (progress(v, row))
                    span { (host_link(&row.host)) @if let Some(service) = &row.service { " / " (service) } }
                    @if let Some(playbook) = row.proposed() { (playbook_link(playbook)) }
                    (relative(row.opened_at, v.now))
                    @if let Some(end) = row.resolved_at {
                        span { "lasted " (seconds(end.since(row.opened_at).as_secs_f64())) }
                    }
                    @if row.from_audit_log { span { "from the audit log" } }
                }
            }
        }
    }
}

/// Lists the result of a search, and the hosts that it does not cover.
pub(crate) fn matches(v: &Visit, found: &IncidentMatches, if_none: &str) -> Markup {
    html! {
        (super::health::missing(&Vec::from_iter(&found.silent), found.pending.len()))
        (list(v, &found.incidents, if_none))
    }
}

/// Lists incidents, or explains that there are none.
pub(crate) fn list(v: &Visit, rows: &[IncidentRow], if_none: &str) -> Markup {
    match rows.is_empty() {
        true => super::empty(if_none),
        false => html! { ul.rows { (items(v, rows)) } },
    }
}
