//! Condenses an incident's events into a fixed number of rows.

use crate::demo::screen::Style;
use hale_model::decision::is_match;
use hale_model::{Gate, Route, Stage, StepStatus, TimelineEvent};
use serde::Deserialize;

/// Each label and the number of rows that it may have for one fault.
const MAX_ROWS: [(&str, usize); 6] = [
    ("detected", 1),
    // The second is for a revised decision or a fallback playbook.
    ("decided", 2),
    ("acted", 1),
    ("verified", 1),
    ("problem", 1),
    ("recorded", 1),
];

/// One line of the demo's account of a fault.
#[derive(Debug, PartialEq)]
pub(super) struct Row {
    pub(super) label: &'static str,
    pub(super) style: Style,
    pub(super) text: String,
}

/// The state of one fault's account.
#[derive(Debug, Default)]
pub(super) struct Summary {
    /// The labels of the rows so far.
    labels: Vec<&'static str>,
    last_decision: String,
    /// The steps and verifications that succeeded and have no row yet.
    steps: Vec<String>,
    verifications: Vec<String>,
}

impl Summary {
    /// Returns the rows that an event completes.
    pub(super) fn on(&mut self, event: &TimelineEvent) -> Vec<Row> {
        let mut rows = Vec::new();
        let mut add = |label, style, text| rows.push(Row { label, style, text });
        let first_line = event.text.lines().next().unwrap_or_default().to_owned();
        let has_ended = matches!(event.stage, Stage::Recorded | Stage::Undone);
        if (has_ended || event.stage == Stage::Verified) && !self.steps.is_empty() {
            add("acted", Style::Plain, drain(&mut self.steps, "step", "ran"));
        }
        if has_ended && !self.verifications.is_empty() {
            let text = drain(&mut self.verifications, "check", "passed");
            add("verified", Style::Plain, text);
        }
        let step = event.detail["step"].as_str().unwrap_or_default().to_owned();
        match (event.stage, event.step_status()) {
            (_, Some(StepStatus::Skipped | StepStatus::Warned)) => {}
            (Stage::Detected, _) => add("detected", Style::Plain, first_line),
            (Stage::Confident, _) => {
                let text = decision(event);
                if std::mem::replace(&mut self.last_decision, text.clone()) != text {
                    add("decided", Style::Plain, text);
                }
            }
            (Stage::Acted, Some(StepStatus::Success)) => self.steps.push(step),
            (Stage::Verified, Some(StepStatus::Success)) => self.verifications.push(step),
            (
                Stage::Acted | Stage::Verified | Stage::Undone | Stage::Escalated | Stage::Asked,
                _,
            ) => {
                add("problem", Style::Bad, first_line);
            }
            // An aborted playbook changed nothing, and another one follows.
            (Stage::Recorded, _) if event.detail["status"] != "aborted" => {
                let field = |name: &str| event.detail[name].as_str().unwrap_or("-");
                let (status, index) = (field("status"), &event.detail["index"]);
                let (style, text) = match status {
                    "success" => (Style::Good, format!("{} succeeded", field("playbook"))),
                    _ => (Style::Bad, format!("outcome: {status}")),
                };
                add("recorded", style, format!("{text}; audit entry {index}"));
            }
            _ => {}
        }
        rows.retain(|row| self.admit(row.label));
        rows
    }

    fn admit(&mut self, label: &'static str) -> bool {
        let shown = self.labels.iter().filter(|l| **l == label).count();
        let has_room = MAX_ROWS.iter().any(|(l, max)| *l == label && shown < *max);
        if has_room {
            self.labels.push(label);
        }
        has_room
    }
}

fn drain(names: &mut Vec<String>, noun: &str, verb: &str) -> String {
    let names = std::mem::take(names);
    let plural = if names.len() == 1 { "" } else { "s" };
    format!(
        "{} {noun}{plural} {verb}: {}",
        names.len(),
        names.join(", ")
    )
}

/// Returns a decision in a few words.
fn decision(event: &TimelineEvent) -> String {
    let detail = &event.detail;
    let route = Route::deserialize(&detail["route"]).unwrap_or(Route::Escalate);
    let gates = Vec::<Gate>::deserialize(&detail["gates"]).unwrap_or_default();
    let playbook = detail["playbook"].as_str();
    match (playbook.filter(|_| is_match(route, &gates)), route) {
        (None, _) => "no known fix applies".to_owned(),
        (Some(name), Route::Execute) => format!("run {name}"),
        (Some(name), Route::Ask) => format!("request approval for {name}"),
        (Some(name), Route::Escalate) => format!("escalate instead of running {name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::{HostName, Timestamp};
    use serde_json::{Value, json};

    fn event(stage: Stage, detail: Value) -> TimelineEvent {
        TimelineEvent {
            seq: 0,
            at: Timestamp::from_secs(0),
            stage,
            incident: None,
            host: HostName::new("demo-2").unwrap(),
            service: None,
            text: "shop is down\nsecond line".into(),
            detail,
        }
    }

    fn step(stage: Stage, name: &str, status: &str) -> TimelineEvent {
        event(stage, json!({"step": name, "status": status}))
    }

    fn decided(playbook: &str, route: &str, total: f64) -> TimelineEvent {
        let detail = json!({"playbook": playbook, "route": route, "confidence": {"total": total}});
        event(Stage::Confident, detail)
    }

    fn run() -> Vec<TimelineEvent> {
        let recorded = json!({"status": "success", "playbook": "service_restart", "index": 9});
        vec![
            event(Stage::Detected, Value::Null),
            decided("journal_vacuum", "escalate", 0.07),
            decided("spool_cleanup", "escalate", 0.11),
            decided("service_restart", "execute", 0.98),
            step(Stage::Checked, "not_in_maintenance", "success"),
            step(Stage::Acted, "restart_unit", "skipped"),
            step(Stage::Acted, "restart_by_command", "success"),
            step(Stage::Verified, "unit_is_active", "skipped"),
            step(Stage::Verified, "it_answers", "success"),
            event(Stage::Recorded, recorded),
        ]
    }

    fn rows(events: &[TimelineEvent]) -> Vec<String> {
        let mut summary = Summary::default();
        let rows = events.iter().flat_map(|event| summary.on(event));
        rows.map(|r| format!("{}: {}", r.label, r.text)).collect()
    }

    #[test]
    fn a_run_shows_each_stage_but_no_skipped_step_or_poor_match() {
        assert_eq!(
            rows(&run()),
            [
                "detected: shop is down",
                "decided: no known fix applies",
                "decided: run service_restart",
                "acted: 1 step ran: restart_by_command",
                "verified: 1 check passed: it_answers",
                "recorded: service_restart succeeded; audit entry 9",
            ]
        );
    }

    #[test]
    fn any_number_of_events_gives_at_most_7_rows() {
        let mut events = run();
        events.push(step(Stage::Acted, "reload", "failed"));
        assert_eq!(rows(&vec![events; 50].concat()).len(), 7);
    }
}
