//! Explains an incident: its briefing, its evidence and its timeline.

use super::hide_expressions;
use crate::{ApprovalView, IncidentView, Why};
use hale_model::briefing::{Activity, Briefing, Reasons};
use hale_model::human::{number, span};
use hale_model::ledger::ApprovalState;
use hale_model::{
    Decision, Incident, Outcome, OutcomeStatus, PlaybookName, Stage, StepStatus, TimelineEvent,
};
use serde::Deserialize;
use std::time::Duration;

/// Returns the briefing that the incident's host sent, or else derives one.
pub fn briefing(view: &IncidentView, story: &[TimelineEvent]) -> Briefing {
    let pending = view.approval.as_ref().filter(|a| a.is_pending());
    match (pending.filter(|_| view.recorded.is_some()), &view.briefing) {
        // The request describes the incident better than the audit log does.
        (Some(request), _) => request_briefing(request),
        (None, Some(briefing)) => briefing.clone(),
        (None, None) => Briefing::of(&view.incident, &activity(view, story)),
    }
}

/// Returns the briefing of a pending request.
pub fn request_briefing(request: &ApprovalView) -> Briefing {
    Briefing::of_review(
        &request.id,
        &request.playbook,
        &request.host,
        &request.review,
    )
}

/// Returns what Hale does about an incident, or what it did last.
pub fn activity(view: &IncidentView, story: &[TimelineEvent]) -> Activity {
    let last = |stage| story.iter().rposition(|event| event.stage == stage);
    let is_open = view.incident.resolved_at.is_none();
    let end = last(Stage::Resolved).and_then(|at| story.get(at));
    if let Some(end) = end.filter(|end| !is_open && end.detail["recovered"] == false) {
        return Activity::Closed(end.detail["doubt"].as_str().unwrap_or(&end.text).to_owned());
    }

    // A run that could not start may be unable to record that too, as on a full disk.
    let progress = [
        Stage::Confident,
        Stage::Answered,
        Stage::Leased,
        Stage::Recorded,
    ]
    .map(last);
    let refusal =
        last(Stage::Escalated).filter(|at| progress.iter().all(|other| *other < Some(*at)));
    let running = |playbook: &PlaybookName| match refusal.and_then(|at| story.get(at)) {
        Some(refusal) => Activity::Declined(refusal.text.clone()),
        None => Activity::Running(playbook.clone()),
    };
    if let Some(run) = &view.execution {
        return running(&run.playbook);
    }
    match view.approval.as_ref().filter(|_| is_open) {
        Some(a) if a.is_pending() => return Activity::of_review(&a.id, &a.playbook, &a.review),
        Some(a) if a.state == ApprovalState::Approved => {
            return running(&a.playbook);
        }
        _ => {}
    }
    let recorded = last(Stage::Recorded);
    let is_superseded = is_open && recorded.is_some() && last(Stage::Confident) > recorded;
    let is_held = is_open && view.decision.as_ref().is_some_and(Decision::is_held);
    match (&view.outcome, &view.decision) {
        (Some(outcome), _) if !is_superseded && !is_held => {
            ending(view, outcome, recorded.and_then(|at| story.get(at)))
        }
        (_, Some(decision)) => match Activity::of_decision(decision) {
            Activity::Running(playbook) => running(&playbook),
            other => other,
        },
        _ if view.recorded.is_some() => Activity::Declined("no outcome is recorded".into()),
        _ => Activity::Diagnosing,
    }
}

fn ending(view: &IncidentView, outcome: &Outcome, recorded: Option<&TimelineEvent>) -> Activity {
    let playbook = match (recorded, &view.recorded) {
        (Some(event), _) => event.detail["playbook"].as_str(),
        (None, Some(details)) => details.playbook.as_deref(),
        (None, None) => {
            let planned = view.decision.as_ref().and_then(matched);
            planned.filter(|_| outcome.status != OutcomeStatus::Escalated)
        }
    };
    let is_its =
        |a: &&ApprovalView| a.state == ApprovalState::Used && playbook == Some(a.playbook.as_str());
    let by = view
        .approval
        .as_ref()
        .filter(is_its)
        .and_then(|a| a.answered_by.as_deref());
    // Earlier releases recorded a rationale or an expression as the reason.
    let (reason, conclusion) = match &view.decision {
        Some(decision) if decision.rationale == outcome.reason => (
            Reasons::of(decision).text(),
            hale_model::execution::Conclusion::of(decision),
        ),
        _ => (
            hide_expressions(&outcome.reason),
            outcome.conclusion.clone(),
        ),
    };
    Activity::of_outcome(
        &Outcome {
            reason,
            conclusion,
            ..outcome.clone()
        },
        playbook,
        by,
    )
}

/// Describes an incident's symptoms, events and top consumers, without statistics.
pub fn observations(incident: &Incident) -> Vec<String> {
    let mut lines = Vec::from_iter(incident.symptoms.iter().map(|s| s.text.clone()));
    // Each other kind of event has a symptom that states it.
    let is_line = |e: &&hale_model::Event| !e.kind.is_structured() || incident.symptoms.is_empty();
    for event in incident.events.iter().filter(is_line) {
        if !lines.iter().any(|line| line.contains(&event.message)) {
            lines.push(event.message.clone());
        }
    }
    lines.extend(
        incident
            .top_consumers
            .iter()
            .map(|c| format!("top consumer: {}", c.text)),
    );
    lines
}

/// Describes an incident's traces, anomalies, events and top consumers.
pub fn evidence(incident: &Incident) -> Vec<String> {
    let anomalies = incident.anomalies.iter().map(|anomaly| {
        let r = &anomaly.reading;
        let (value, normal) = (number(r.value), number(r.baseline.expected));
        if anomaly.is_only_burst() {
            let remark = anomaly.burst_remark();
            return format!("{} reached {value}, normally {normal}{remark}", r.series);
        }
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
        Stage::Detected => "detected",
        Stage::Understood if event.detail["withheld"] == true => "not sent",
        Stage::Understood if event.detail["manual_fix"] == true => "by hand",
        Stage::Understood if event.detail["undone_deploy"].is_string() => "undo",
        Stage::Confident => "decided",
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
        // The outcome that follows gives the reason.
        (Stage::Checked, Some(StepStatus::Failed)) => format!("{} failed", field("step")),
        (_, Some(StepStatus::Success)) => {
            let took = Duration::from_millis(event.detail["duration_ms"].as_u64().unwrap_or(0));
            format!("{} succeeded ({})", field("step"), span(took))
        }
        (Stage::Recorded, _) if event.detail["outcome"]["verdict"] == "progressed" => {
            format!("audit entry {}: progressed", event.detail["index"])
        }
        (Stage::Recorded, _) => {
            format!("audit entry {}: {}", event.detail["index"], field("status"))
        }
        (Stage::Asked, _) if event.detail["playbook"].is_string() => {
            format!("requested for {}", field("playbook"))
        }
        (Stage::Resolved, _) if event.detail["recovered"] != false => {
            "all signals are back to normal".into()
        }
        // The executor reports these answers too, with the playbook.
        (Stage::Answered, _) if matches!(field("state"), "approved" | "denied" | "expired") => {
            return None;
        }
        // The briefing gives the reasons.
        (Stage::Confident, _) if event.detail["route"] == "execute" => {
            format!("to run {}", field("playbook"))
        }
        (Stage::Confident, _) => return None,
        _ => event.text.lines().next().unwrap_or_default().to_owned(),
    };
    Some((label, line))
}
