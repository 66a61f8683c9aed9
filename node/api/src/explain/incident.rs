//! Explains an incident: its evidence, what Hale decided and why, and its timeline.

use super::gate_meaning;
use crate::{ApprovalView, Why};
use hale_model::decision::{NOMINATED_GATE, SUPPORT_GATE, format_confidence};
use hale_model::human::{number, span};
use hale_model::ledger::ApprovalState;
use hale_model::{
    Decision, Incident, Outcome, OutcomeStatus, PlaybookName, Route, Stage, StepStatus,
    TimelineEvent,
};
use serde::Deserialize;
use std::time::Duration;

/// Returns the outcome, unless Hale has decided again since then.
fn current_outcome(why: &Why) -> Option<&Outcome> {
    let last = |stage| why.story.iter().rposition(|event| event.stage == stage);
    let is_superseded = matches!(
        (last(Stage::Recorded), last(Stage::Confident)),
        (Some(recorded), Some(decided)) if decided > recorded
    );
    why.outcome.as_ref().filter(|_| !is_superseded)
}

/// Returns what Hale did or will do, given the incident's latest approval request.
pub fn action(why: &Why, approval: Option<&ApprovalView>) -> String {
    use OutcomeStatus as S;
    if let Some(approval) = approval.filter(|a| a.is_pending()) {
        return format!("Waiting for approval to run {}", approval.playbook);
    }
    let status = current_outcome(why).map(|outcome| outcome.status);
    let best = why.decision.as_ref().and_then(matched);
    let ran = last_run(why).filter(|_| status.is_some_and(is_run));
    let name = ran.or(best).unwrap_or("a playbook");
    let is_approved = matches!(approval, Some(a) if a.state == ApprovalState::Used);
    match (status, &why.decision) {
        (Some(S::Success), _) if is_approved => format!("Ran {name} after approval; it succeeded"),
        (Some(S::Success), _) => format!("Ran {name}, which succeeded"),
        (Some(S::RolledBack), _) => format!("Ran {name}, which failed and was rolled back"),
        (Some(S::Failed), _) => format!("Ran {name}, which failed"),
        (Some(S::Abandoned), _) => format!("Ran {name}, which was interrupted"),
        (Some(S::Aborted), _) => format!("Started {name}, which stopped before any change"),
        (Some(S::Denied), _) => format!("Requested approval for {name}, which was denied"),
        (Some(S::Expired), _) => format!("Requested approval for {name}; the request expired"),
        (Some(S::WouldHaveRun), _) => format!("Would have run {name} (observe mode)"),
        (Some(S::SelfResolved), _) => "No action; the incident resolved by itself".into(),
        (_, Some(decision)) if decision.is_held() => "Held for maintenance; nothing runs".into(),
        (Some(S::Escalated), _) if best.is_some() => {
            format!("Escalated to an operator; the best match is {name}")
        }
        (Some(S::Escalated), _) => "Escalated to an operator".into(),
        (None, None) => "None yet".into(),
        (None, Some(decision)) => match decision.route {
            Route::Execute => format!("Run {name}"),
            Route::Ask => format!("Request approval for {name}"),
            Route::Escalate if best.is_some() => {
                format!("Escalate to an operator; the best match is {name}")
            }
            Route::Escalate => "Escalate to an operator".into(),
        },
    }
}

/// Returns the reason for [`action`].
pub fn reason(why: &Why, approval: Option<&ApprovalView>) -> String {
    let outcome = current_outcome(why);
    let Some(decision) = &why.decision else {
        let waiting = || "Hale is still collecting the incident's signals".to_owned();
        return outcome.map_or_else(waiting, |outcome| outcome.reason.clone());
    };
    if let Some(reason) = reason_besides_confidence(decision) {
        return reason;
    }
    let confidence = format_confidence(decision.confidence.total);
    if decision.is_held() {
        return "A maintenance window pauses remediation and notifications".into();
    }
    if matched(decision).is_none() {
        return format!(
            "No playbook matches: the best confidence, {confidence}, is below the approval threshold"
        );
    }
    if let Some(clause) = failed_gates(decision) {
        return format!("Confidence is {confidence}, but {clause}");
    }
    let pending = approval.filter(|request| request.is_pending());
    if let Some(reason) = pending.and_then(|a| a.review.analysis.guard_reasons.last()) {
        return format!("A guard requires approval: {reason}");
    }
    // The executor can still require approval or refuse after every gate has passed.
    let is_stopped =
        |o: &&Outcome| matches!(o.status, OutcomeStatus::Escalated | OutcomeStatus::Aborted);
    match (outcome.filter(is_stopped), approval) {
        (Some(outcome), _) if !approval.is_some_and(ApprovalView::is_pending) => {
            outcome.reason.clone()
        }
        (_, Some(_)) => format!(
            "Confidence is {confidence}, but the node's mode or a safety guard requires approval"
        ),
        _ => match decision.gate(NOMINATED_GATE) {
            Some(gate) => format!("Chosen because {}; all gates passed", gate.value),
            None => {
                format!("The playbook matches with confidence {confidence}, and all gates passed")
            }
        },
    }
}

/// Explains a decision that does not rest on how well the text matches.
fn reason_besides_confidence(decision: &Decision) -> Option<String> {
    if decision.is_held() {
        return None;
    }
    if decision.is_last_resort() || decision.gate(SUPPORT_GATE).is_some() {
        return Some(decision.rationale.trim_end_matches('.').to_owned());
    }
    let (gate, clause) = decision.gate(NOMINATED_GATE).zip(failed_gates(decision))?;
    Some(format!("Chosen because {}, but {clause}", gate.value))
}

fn failed_gates(decision: &Decision) -> Option<String> {
    let mut failed = decision.blocking_gates();
    let gate = failed.next()?;
    // In the value of `level`, the cause (the node's mode, a rule) follows the level's name.
    let first = match gate.value.split_once(", ") {
        Some((_, cause)) if gate.name == "level" => format!("autonomy is limited: {cause}"),
        _ => gate_meaning(gate).to_owned(),
    };
    Some(match failed.count() {
        0 => first,
        n => format!("{first} (+{n} more)"),
    })
}

/// Describes an incident's traces, anomalies, events and top consumers.
pub fn evidence(incident: &Incident) -> Vec<String> {
    let anomalies = incident.anomalies.iter().map(|anomaly| {
        let r = &anomaly.reading;
        let (value, normal) = (number(r.value), number(r.baseline.expected));
        format!(
            "{} is {value}, normally {normal} ({:+.1}σ)",
            r.series, r.sigma
        )
    });
    let events = incident.events.iter().map(|event| match event.count {
        1 => event.message.clone(),
        n => format!("{n}× {}", event.message),
    });
    let consumers = incident.top_consumers.iter();
    let consumers = consumers.map(|consumer| format!("top consumer: {}", consumer.text));
    let traces = incident.traces.iter().map(ToString::to_string);
    traces
        .chain(anomalies)
        .chain(events)
        .chain(consumers)
        .collect()
}

fn matched(decision: &Decision) -> Option<&str> {
    decision.proposed().map(PlaybookName::as_str)
}

/// Returns the playbook of the last run. It differs from the decision's after a manual run, or when
/// Hale decided again after the run.
fn last_run(why: &Why) -> Option<&str> {
    let records = why.story.iter().filter(|e| e.stage == Stage::Recorded);
    records.rev().find_map(|event| {
        let status = OutcomeStatus::deserialize(&event.detail["status"]).ok()?;
        event.detail["playbook"].as_str().filter(|_| is_run(status))
    })
}

/// Returns whether an outcome implies that a playbook executed its steps.
pub fn is_run(status: OutcomeStatus) -> bool {
    use OutcomeStatus::{Abandoned, Failed, RolledBack, Success};
    matches!(status, Success | RolledBack | Failed | Abandoned)
}

/// Returns the playbook to show for an incident. A poor match is never shown.
pub fn playbook(why: &Why) -> Option<&str> {
    let decided = why.decision.as_ref().and_then(matched);
    decided.or_else(|| last_run(why))
}

/// Returns an event's label and text, or `None` if the event is a detail.
pub fn timeline_row(event: &TimelineEvent) -> Option<(&'static str, String)> {
    let label = match event.stage {
        Stage::Checked => "pre-check",
        Stage::Acted => "step",
        Stage::Verified => "verify",
        Stage::Undone => "rollback",
        Stage::Asked | Stage::Answered => "approval",
        Stage::Leased if event.detail["lost"] == true => "lease",
        Stage::Escalated | Stage::Frozen | Stage::Resolved | Stage::Recorded => {
            event.stage.as_str()
        }
        _ => return None,
    };
    let field = |name: &str| event.detail[name].as_str().unwrap_or("-");
    let line = match (event.stage, event.step_status()) {
        (_, Some(StepStatus::Skipped)) | (Stage::Checked, Some(StepStatus::Success)) => {
            return None;
        }
        (_, Some(StepStatus::Success)) => {
            let took = Duration::from_millis(event.detail["duration_ms"].as_u64().unwrap_or(0));
            format!("{} succeeded ({})", field("step"), span(took))
        }
        (Stage::Recorded, _) => {
            format!("audit entry {}: {}", event.detail["index"], field("status"))
        }
        (Stage::Resolved, _) => "the incident's signals are back to normal".into(),
        _ => event.text.lines().next().unwrap_or_default().to_owned(),
    };
    Some((label, line))
}
