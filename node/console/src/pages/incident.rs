//! `/ui/incidents/{id}`: one incident, from its summary down to its audit entry.

mod decision;
mod evidence;
pub(super) mod runs;

use super::Visit;
use crate::params::{Params, segment};
use crate::view::layout::Page;
use crate::view::text::{clock, prose, relative, utc, words};
use crate::view::{self, Tone, approval, badge, banner, incidents, section};
use hale_api::explain::{self, hide_expressions};
use hale_api::{AlertView, EntryPage, EntryView, IncidentView, Problem, Why};
use hale_model::briefing::{Briefing, NextStep};
use hale_model::ledger::EntryKind;
use maud::{Markup, html};

/// The number of an incident's audit log entries that the page reads.
const MAX_ENTRIES: usize = 100;

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let path = format!("/v1/incidents/{}", segment(&v.id));
    let (view_path, why_path) = (format!("{path}?consistency=stale"), format!("{path}/why"));
    let alert_path = format!("/v1/alerts/{}?consistency=stale", segment(&v.id));
    let (view, why, alert, entries) = tokio::join!(
        v.api.get::<IncidentView>(&view_path),
        v.api.get::<Why>(&why_path),
        v.api.get::<AlertView>(&alert_path),
        entries(v),
    );
    let (mut view, why) = (view?, why?);
    // This node's ledger knows the request even if the incident's host does not respond.
    let pending = v.approvals.iter().find(|a| a.incident == view.incident.id);
    view.approval = pending.cloned().or(view.approval);
    let mut briefing = explain::briefing(&view, &why.story);
    briefing
        .next
        .retain(|step| *step != NextStep::why(&view.incident.id));
    let (incident, known) = (&view.incident, entries.as_deref().unwrap_or_default());
    let alert = alert.as_ref().ok();
    let runs = runs::collect(known, &why);
    let charts = evidence::charts(v, &view, &runs).await;
    let outcome = why.incident.outcome.filter(|_| !why.incident.is_harmless());
    let body = html! {
        p.crumb { a href="/ui/incidents" { "Incidents" } " / " (incident.id) }
        h1.long { (briefing.headline) }
        p.meta {
            @if is_manual(&view) { (badge(Tone::Neutral, "Manual run")) } @else { (incidents::state_badge(&why.incident)) }
            @if let (Some(status), None) = (outcome, pending) { (incidents::outcome_badge(status)) }
            span { (view::host_link(&incident.host)) @if let Some(service) = &incident.service { " / " (service) } }
            @if !incident.environment.is_empty() { span { "in " (incident.environment) } }
            span { "opened " (relative(incident.opened_at, v.now)) }
        }
        @if view.recorded.is_some() && !is_manual(&view) { (banner(Tone::Warn, &from_audit_log(&view))) }
        (summary(v, &view, &why, &briefing, alert))
        @if let Some(request) = pending { (approval::card(v, request, false)) }
        (charts)
        (evidence::sections(v, &view))
        (runs::sections(&runs, view.execution.as_ref()))
        (timeline(&why))
        @if let Some(decision) = &why.decision { (decision::sections(decision)) }
        (section("Audit entries", &view::or_problem(&entries, |entries| audit(v, &view, entries))))
    };
    Ok(Page::live(briefing.headline, body))
}

async fn entries(v: &Visit) -> Result<Vec<EntryView>, Problem> {
    let query = Params::default()
        .with("incident", &v.id)
        .with("limit", MAX_ENTRIES)
        .with("consistency", "stale");
    let page: EntryPage = v.api.get(&query.url("/v1/audit/entries")).await?;
    Ok(page.entries)
}

/// Returns whether this is a run that a person started without an incident. Only the audit log has it.
fn is_manual(view: &IncidentView) -> bool {
    let is_requested = view
        .approval
        .iter()
        .any(|a| a.review.requested_by.is_some());
    let has_no_signals = view.recorded.iter().any(|r| r.evidence.is_empty());
    has_no_signals && (is_requested || view.outcome.is_some())
}

fn from_audit_log(view: &IncidentView) -> Markup {
    html! {
        p {
            strong { "This is the audit log's record of the incident." } " " (view.incident.host)
            " did not respond or no longer has it, so its state may have changed since."
        }
    }
}

/// Shows the briefing, and the state of the incident and its alert.
fn summary(
    v: &Visit,
    view: &IncidentView,
    why: &Why,
    briefing: &Briefing,
    alert: Option<&AlertView>,
) -> Markup {
    let incident = &view.incident;
    let is_verified = why.outcome.iter().any(|o| o.verification_passed);
    // The request has the analysis even if the incident's host does not respond.
    let request = view
        .approval
        .as_ref()
        .filter(|a| a.is_pending() && view.recorded.is_some());
    let analysis = request.map_or(&why.analysis, |request| &request.review.analysis);
    html! {
        dl #summary .card {
            (view::changes::briefing(briefing, analysis, v.now))
            @if !is_manual(view) {
                dt { "Now" }
                dd {
                    @if is_verified && briefing.is_over { (badge(Tone::Good, "Verified")) " " }
                    @match incident.resolved_at {
                        Some(end) => { @if briefing.is_over { "Resolved " } @else { "Closed " } (relative(end, v.now)) "." }
                        None if view.recorded.is_some() => "No recovery is recorded.",
                        None => "Still open.",
                    }
                    @if incident.recurrence_30d > 0 {
                        " Earlier occurrences in the last 30 days: " (incident.recurrence_30d) "."
                    }
                }
            }
            @if let Some(alert) = alert {
                dt { "Alert" } dd {
                    p { a href=(view::alerts::path(alert)) { (alert.briefing.headline) } }
                    (view::alerts::meta(v, alert)) (view::alerts::acknowledge_button(v, alert))
                }
            }
        }
    }
}

fn timeline(why: &Why) -> Markup {
    let rows = Vec::from_iter(
        why.story
            .iter()
            .filter_map(|e| Some((e.at, explain::timeline_row(e)?))),
    );
    let content = html! {
        ol.timeline {
            @for (at, (label, text)) in &rows {
                li {
                    time datetime=(at) title=(utc(*at)) { (clock(*at)) }
                    p { strong { (words(label)) } " " (prose(&hide_expressions(text))) }
                }
            }
        }
    };
    html! { @if !rows.is_empty() { (section("Timeline (UTC)", &content)) } }
}

fn audit(v: &Visit, view: &IncidentView, entries: &[EntryView]) -> Markup {
    if entries.is_empty() {
        return view::empty(
            "The audit log has no entry for this incident. One is written when Hale requests approval, starts a run or records an outcome.",
        );
    }
    let has_record = entries.iter().any(|entry| entry.kind == EntryKind::Record);
    html! {
        (super::audit::entry_table(v, entries.iter()))
        p.downloads {
            a.button href={ "/ui/incidents/" (view.incident.id) "/proof" } { "Download proof" }
            span.muted {
                @if !has_record { "The outcome is not recorded yet. " }
                "Check it offline with " code { "hale audit verify FILE --trust hale.trust" } "."
            }
        }
    }
}
