//! The text of notifications about records and approval requests.

use crate::pipeline::timeline::human_duration;
use hale_model::analysis::OVERLOADED;
use hale_model::decision::format_confidence;
use hale_model::human::truncate;
use hale_model::ledger::{Approval, EntryRef};
use hale_model::notify::NoticeKind;
use hale_model::record::Record;
use hale_model::review::Review;
use hale_model::{OutcomeStatus, redact};

/// The maximum length of a plan in a notification.
pub(super) const MAX_PLAN_BYTES: usize = 8000;

/// Returns what a record is notified as, or `None` if it needs no notification.
pub(super) fn kind(record: &Record) -> Option<NoticeKind> {
    let is_unattended = record.decision.execution_mode == "autonomous";
    match record.outcome.status {
        OutcomeStatus::SelfResolved | OutcomeStatus::Denied => None,
        // A run that a guard stopped for approval is followed by the request, which notifies.
        OutcomeStatus::Escalated if record.decision.approval_required && is_unattended => None,
        OutcomeStatus::Success => Some(NoticeKind::Fixed { is_unattended }),
        status => Some(NoticeKind::Unresolved(status)),
    }
}

/// Returns why a manual run no longer requires action. Such a run has no signal whose recovery
/// could close its alert.
pub(super) fn end_of_manual_run(record: &Record) -> Option<&'static str> {
    let context = &record.incident_context;
    match record.outcome.status {
        _ if !context.anomalies.is_empty() || !context.events.is_empty() => None,
        OutcomeStatus::Success => Some("The manual run succeeded."),
        OutcomeStatus::Denied => Some("The manual run was denied."),
        OutcomeStatus::Expired => Some("The request for the manual run has expired."),
        _ => None,
    }
}

/// Formats a confidence. A manual run and the restart of last resort have none.
fn confidence(value: f64) -> Option<String> {
    (value > 0.0).then(|| format_confidence(value))
}

pub(super) fn outcome(record: &Record, entry: Option<&EntryRef>) -> String {
    let (decision, outcome) = (&record.decision, &record.outcome);
    let mut text = String::new();
    // An overload disproves the match.
    let is_disproved =
        outcome.reason.contains(OVERLOADED) && outcome.reason.ends_with("nothing was changed");
    if let Some(playbook) = &decision.playbook_selected
        && !is_disproved
    {
        let by = decision.approved_by.as_deref();
        text += &format!(
            "{playbook} {} ({}{}{}): ",
            decision.playbook_version.as_deref().unwrap_or_default(),
            human_duration(outcome.resolution_time_seconds),
            confidence(decision.confidence).map_or(String::new(), |c| format!(", confidence {c}")),
            by.map_or(String::new(), |by| format!(", approved by {by}"))
        );
    }
    text += &outcome.reason;
    if let Some(entry) = entry {
        text += &format!("\nAudit entry {} ({}).", entry.index, entry.hash.short());
    }
    text
}

pub(super) fn approval(approval: &Approval, review: &Review) -> String {
    let shown = confidence(f64::from(approval.confidence_ppm) / 1e6);
    let mut facts = Vec::from_iter(shown.map(|c| format!("confidence {c}")));
    facts.extend((!review.impact.is_empty()).then(|| format!("impact {}", review.impact)));
    facts.extend((review.requested_by.iter()).map(|by| format!("requested by {by}")));
    facts.push(format!("incident {}", approval.incident));
    let (playbook, version) = (&approval.playbook, &approval.version);
    // A guard's reason has a line of its own.
    let reasons = &review.analysis.guard_reasons;
    let mut sentences = Vec::from_iter(approval.rationale.split(" Gate "));
    sentences.retain(|s| {
        !reasons
            .iter()
            .any(|r| s.contains(&format!(": {r} (required")))
    });
    let (mut facts, rationale) = (facts.join(", "), sentences.join(" Gate "));
    if let Some(initial) = facts.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    format!("{playbook} {version}\n{facts}.\n{rationale}")
}

/// Renders what an approval will do. A plan that does not fit says so first.
pub(super) fn plan(approval: &Approval, review: &Review) -> String {
    let section = |(heading, lines): (&str, Vec<String>)| {
        let lines = lines.iter().flat_map(|line| line.lines());
        lines.fold(format!("{heading}:"), |text, line| text + "\n  " + line)
    };
    let mut review = review.clone();
    review.evidence.retain(|line| {
        let message = line
            .split_once(" × ")
            .map_or(line.as_str(), |(_, message)| message);
        !review.analysis.mentions(message)
    });
    let sections: Vec<_> = review.sections().into_iter().map(section).collect();
    let plan = redact::text(&sections.join("\n")).into_owned();
    if plan.len() <= MAX_PLAN_BYTES {
        return plan;
    }
    let id = &approval.id;
    let warning = format!("The plan is too long to show in full. `hale approve` lists {id}.");
    truncate(&format!("{warning}\n{plan}"), MAX_PLAN_BYTES)
}
