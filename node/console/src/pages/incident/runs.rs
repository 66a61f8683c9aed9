//! The runs of an incident: each check and step with its result and output.

use crate::view::chart::Mark;
use crate::view::text::{prose, words};
use crate::view::{Tone, badge, incidents, section};
use hale_api::explain::{fact_lines, hide_expressions};
use hale_api::{EntryView, ExecutionView, Why};
use hale_model::human::span;
use hale_model::record::Record;
use hale_model::{LogLine, OutcomeStatus, Stage, StepStatus, TimelineEvent};
use maud::{Markup, html};
use serde_json::Value;
use std::time::Duration;

/// The phases of a run, with the stage of their timeline events.
const PHASES: [(&str, Stage); 4] = [
    ("Pre-checks", Stage::Checked),
    ("Steps", Stage::Acted),
    ("Verification", Stage::Verified),
    ("Rollback", Stage::Undone),
];

/// One run of a playbook.
pub(super) struct Run {
    playbook: Option<String>,
    /// The result, if the audit log has it.
    status: Option<OutcomeStatus>,
    /// The lines of each of the [`PHASES`].
    phases: [Vec<LogLine>; 4],
}

impl Run {
    /// Returns the moment of the run's first change.
    pub(super) fn mark(&self) -> Option<Mark> {
        let mut steps = self.phases[1].iter();
        let first = steps.find(|line| line.status != StepStatus::Skipped)?;
        Some(Mark {
            at: first.at,
            label: format!("Ran {}", self.playbook.as_deref().unwrap_or("a playbook")),
            is_action: true,
        })
    }
}

/// Returns the recorded runs, and from the timeline the steps that no readable record has.
pub(super) fn collect(entries: &[EntryView], why: &Why) -> Vec<Run> {
    let records = entries.iter().filter_map(|entry| {
        serde_json::from_slice::<Record>(entry.body.to_string().as_bytes()).ok()
    });
    let records = Vec::from_iter(records);
    let recorded_until = records.iter().map(|record| record.timestamp_end).max();
    let unrecorded = |stage| {
        let events = why.story.iter().filter(|event| event.stage == stage);
        let events = events.filter(|event| recorded_until.is_none_or(|end| event.at > end));
        events.filter_map(line_of).collect()
    };
    let current = Run {
        playbook: hale_api::explain::playbook(why).map(str::to_owned),
        status: None,
        phases: PHASES.map(|(_, stage)| unrecorded(stage)),
    };
    let recorded = records.into_iter().map(|r| Run {
        playbook: r.decision.playbook_selected,
        status: Some(r.outcome.status),
        phases: [
            r.pre_check_log,
            r.execution_log,
            r.verification_log,
            r.rollback_log,
        ],
    });
    let has_lines = |run: &Run| run.phases.iter().any(|lines| !lines.is_empty());
    recorded.chain([current]).filter(has_lines).collect()
}

/// Converts the event that reports the end of a step. Its text is `STEP: STATUS: MESSAGE`.
fn line_of(event: &TimelineEvent) -> Option<LogLine> {
    let duration_ms = event.detail["duration_ms"].as_u64().unwrap_or(0);
    Some(LogLine {
        step: event.detail["step"].as_str()?.to_owned(),
        kind: event.detail["type"].as_str().unwrap_or_default().to_owned(),
        at: event.at.minus(Duration::from_millis(duration_ms)),
        duration_ms,
        status: event.step_status()?,
        result: Value::Null,
        message: event.text.splitn(3, ": ").nth(2).unwrap_or_default().into(),
        attempts: 1,
    })
}

pub(super) fn sections(runs: &[Run], running: Option<&ExecutionView>) -> Markup {
    let content = html! {
        @for run in runs {
            div.card {
                h3 {
                    (run.playbook.as_deref().unwrap_or("Playbook")) " "
                    @if let Some(status) = run.status { (incidents::outcome_badge(status)) }
                }
                @for ((name, stage), lines) in PHASES.iter().zip(&run.phases).filter(|(_, l)| !l.is_empty()) {
                    @let steps = html! { @for line in lines { (step(line, *stage == Stage::Acted)) } };
                    @if *stage == Stage::Checked && lines.iter().all(is_uneventful) {
                        details.step { summary.label { (name) ": none of " (lines.len()) " failed" } (steps) }
                    } @else { p.label { (name) } (steps) }
                }
            }
        }
        @if let Some(run) = running {
            p #running {
                (badge(Tone::Info, "Running")) " " (run.playbook) ": " (words(&run.phase))
                @if let Some(step) = &run.step { ", " (step) }
            }
        }
    };
    html! { @if !content.0.is_empty() { (section("Steps", &content)) } }
}

fn is_uneventful(line: &LogLine) -> bool {
    matches!(line.status, StepStatus::Success | StepStatus::Skipped)
}

pub(crate) fn status_badge(status: StepStatus) -> Markup {
    match status {
        StepStatus::Success => badge(Tone::Good, "Passed"),
        StepStatus::Skipped => badge(Tone::Neutral, "Skipped"),
        StepStatus::Warned => badge(Tone::Warn, "Warning"),
        StepStatus::Failed => badge(Tone::Bad, "Failed"),
        StepStatus::TimedOut => badge(Tone::Bad, "Timed out"),
        StepStatus::Interrupted => badge(Tone::Bad, "Interrupted"),
    }
}

/// Shows a step. Its output is unfolded if it failed or changed the host.
fn step(line: &LogLine, is_change: bool) -> Markup {
    let is_open = match line.status {
        StepStatus::Success => is_change,
        status => status != StepStatus::Skipped,
    };
    let output = output(&line.result);
    html! {
        details.step open[is_open] {
            summary {
                (status_badge(line.status)) " " (words(&line.step)) " "
                span.muted {
                    (span(Duration::from_millis(line.duration_ms)))
                    @if line.attempts > 1 { ", " (line.attempts) " attempts" }
                }
            }
            @if !line.message.is_empty() { p { (prose(&hide_expressions(&line.message))) } }
            @if !output.is_empty() { pre { (output) } }
            @if output.is_empty() && line.message.is_empty() { p.muted { "No output." } }
        }
    }
}

/// Formats a step's result, with text as the program printed it.
fn output(result: &Value) -> String {
    let field = |(name, value): (&String, &Value)| match value {
        Value::Null => vec![],
        _ if name == "dropped_bytes" && *value == 0 => vec![],
        Value::String(text) if text.trim().is_empty() => vec![],
        Value::String(text) if text.trim_end().contains('\n') => {
            vec![format!("{name}:"), text.trim_end().to_owned()]
        }
        Value::String(text) => vec![format!("{name}: {}", text.trim_end())],
        Value::Bool(_) | Value::Number(_) => vec![format!("{name}: {value}")],
        _ => fact_lines(name, value),
    };
    match result {
        Value::Null => String::new(),
        Value::Object(fields) => Vec::from_iter(fields.iter().flat_map(field)).join("\n"),
        other => other.to_string(),
    }
}
