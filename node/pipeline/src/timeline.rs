//! Builds the timeline events of an incident. The text of an event is one short line; `detail`
//! has the exact values.

use hale_decision::paging::Withheld;
use hale_model::briefing::Activity;
use hale_model::decision::NOMINATED_GATE;
use hale_model::deploy::Deploy;
use hale_model::ledger::EntryRef;
use hale_model::record::Record;
use hale_model::{
    Decision, HostName, Incident, IncidentId, ServiceName, Stage, TimelineEvent, Timestamp,
};
use serde_json::{Value, json};
use std::fmt::Write;

/// Maximum number of characters quoted from an incident's description.
const MAX_EXCERPT_CHARS: usize = 80;

/// The incident, host and service that an event is about.
#[derive(Debug, Clone)]
pub(super) struct Subject {
    pub(super) incident: Option<IncidentId>,
    pub(super) host: HostName,
    pub(super) service: Option<ServiceName>,
}

impl Subject {
    fn of(incident: &Incident) -> Self {
        Self {
            incident: Some(incident.id.clone()),
            host: incident.host.clone(),
            service: incident.service.clone(),
        }
    }

    /// Returns an event about this subject. The feed assigns its sequence number.
    pub(super) fn event(
        &self,
        at: Timestamp,
        stage: Stage,
        text: String,
        detail: Value,
    ) -> TimelineEvent {
        TimelineEvent {
            seq: 0,
            at,
            stage,
            incident: self.incident.clone(),
            host: self.host.clone(),
            service: self.service.clone(),
            text,
            detail,
        }
    }
}

pub(super) fn detected(incident: &Incident) -> TimelineEvent {
    let (text, lead) = (incident.title.clone(), incident.lead());
    let detail = json!({
        "severity": incident.severity,
        "urgency": incident.urgency,
        "sigma": lead.map(|a| a.reading.sigma),
        "metric": lead.map(|a| a.reading.series.to_string()),
        "value": lead.map(|a| a.reading.value),
        "baseline_mean": lead.map(|a| a.reading.baseline.mean),
        "recurrence_30d": incident.recurrence_30d,
    });
    Subject::of(incident).event(incident.updated_at, Stage::Detected, text, detail)
}

pub(super) fn resolved(incident: &Incident) -> TimelineEvent {
    let seconds = incident.updated_at.since(incident.opened_at).as_secs_f64();
    let text = format!(
        "all signals are back to normal after {}",
        human_duration(seconds)
    );
    let detail = json!({"seconds_open": seconds});
    Subject::of(incident).event(incident.updated_at, Stage::Resolved, text, detail)
}

/// Returns the event for an incident that ended without a measured recovery.
pub(super) fn closed(incident: &Incident, doubt: &impl std::fmt::Display) -> TimelineEvent {
    let seconds = incident.updated_at.since(incident.opened_at).as_secs_f64();
    let text = format!("closed without a measured recovery: {doubt}");
    let detail = json!({"seconds_open": seconds, "recovered": false, "doubt": doubt.to_string()});
    Subject::of(incident).event(incident.updated_at, Stage::Resolved, text, detail)
}

/// Returns the event that says why no notification was sent. It has no stage of its own, because
/// earlier releases reject a timeline with a stage that they do not know.
pub(super) fn withheld(incident: &Incident, reason: &Withheld, at: Timestamp) -> TimelineEvent {
    let detail = json!({"withheld": true});
    Subject::of(incident).event(at, Stage::Understood, reason.to_string(), detail)
}

/// Returns the event for what a person did. Like [`withheld`], it has no stage of its own.
pub(super) fn manual_fix(incident: &Incident, text: String, at: Timestamp) -> TimelineEvent {
    Subject::of(incident).event(at, Stage::Understood, text, json!({"manual_fix": true}))
}

/// Returns the event for an outage that the undo of a deploy has ended.
pub(super) fn undone_deploy(incident: &Incident, deploy: &Deploy, at: Timestamp) -> TimelineEvent {
    let (id, service, author) = (&deploy.id, &deploy.service, deploy.author());
    let text = format!("ended after Hale undid the deploy {id} of {service} by {author}");
    Subject::of(incident).event(at, Stage::Understood, text, json!({"undone_deploy": id}))
}

/// Returns the events of a decision that a maintenance window holds. The last one names the window
/// instead of a route.
pub(super) fn held(incident: &Incident, decision: &Decision) -> [TimelineEvent; 3] {
    let [described, matched, mut scored] = decided(incident, decision);
    if let Some(detail) = scored.detail.as_object_mut() {
        detail.insert("held".into(), json!(true));
    }
    [described, matched, scored]
}

/// Returns the events of a decision: the incident's description, the match and the route.
pub(super) fn decided(incident: &Incident, decision: &Decision) -> [TimelineEvent; 3] {
    let subject = Subject::of(incident);
    let event = |stage, text, detail| subject.event(decision.at, stage, text, detail);
    [
        event(
            Stage::Understood,
            excerpt(&decision.text),
            json!({"text": decision.text}),
        ),
        event(
            Stage::Matched,
            match_text(decision),
            json!({"matches": decision.matches}),
        ),
        event(
            Stage::Confident,
            route_text(decision),
            json!({
                "confidence": decision.confidence,
                "route": decision.route,
                "playbook": decision.chosen().map(|m| m.playbook.clone()),
                "took_us": decision.took_us,
                "gates": decision.gates,
            }),
        ),
    ]
}

/// Returns the event for a record that was committed to the audit log.
pub(super) fn recorded(record: &Record, entry: &EntryRef, host: &HostName) -> TimelineEvent {
    let status = record.outcome.status;
    let mut text = status.as_str().to_owned();
    if let Some(playbook) = &record.decision.playbook_selected {
        let duration = human_duration(record.outcome.resolution_time_seconds);
        let _ = write!(text, ": {playbook} after {duration}");
    }
    let _ = write!(
        text,
        "; audit entry {} ({})",
        entry.index,
        entry.hash.short()
    );
    let service = record.incident_context.tags.get("service");
    let subject = Subject {
        incident: Some(record.incident_id.clone()),
        host: host.clone(),
        service: service.and_then(|s| ServiceName::new(s.clone()).ok()),
    };
    let detail = json!({
        "status": status,
        "playbook": record.decision.playbook_selected,
        "execution": record.execution_id,
        "outcome": record.outcome,
        "index": entry.index,
        "hash": entry.hash,
        "previous": entry.previous,
        "resolution_time_seconds": record.outcome.resolution_time_seconds,
    });
    subject.event(record.timestamp_end, Stage::Recorded, text, detail)
}

fn match_text(decision: &Decision) -> String {
    match (decision.proposed(), decision.gate(NOMINATED_GATE)) {
        (None, _) => "no known fix applies".into(),
        (Some(playbook), Some(gate)) => format!("{playbook}, because {}", gate.value),
        (Some(playbook), None) => playbook.to_string(),
    }
}

fn route_text(decision: &Decision) -> String {
    format!("Hale {}", Activity::of_decision(decision).action())
}

/// Returns the start of `text` on one line.
fn excerpt(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(MAX_EXCERPT_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

/// Formats a duration in seconds, minutes or hours.
fn human_duration(seconds: f64) -> String {
    match seconds {
        s if s < 10.0 => format!("{s:.1} s"),
        s if s < 120.0 => format!("{s:.0} s"),
        s if s < 7200.0 => format!("{:.0} min", s / 60.0),
        s => format!("{:.1} h", s / 3600.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_is_one_short_line() {
        assert_eq!(excerpt("disk\n  full"), "disk full");
        assert_eq!(
            excerpt(&"ä".repeat(200)).chars().count(),
            MAX_EXCERPT_CHARS + 1
        );
    }

    #[test]
    fn durations_use_human_units() {
        assert_eq!(
            [0.42, 90.0, 5400.0, 36_000.0].map(human_duration),
            ["0.4 s", "90 s", "90 min", "10.0 h"]
        );
    }
}
