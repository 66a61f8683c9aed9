//! Rules that the CLI and the demo share for what to show of a decision or a run.

use hale_model::{Gate, Route, StepStatus, TimelineEvent};
use serde::Deserialize;

/// Returns whether a decision's best match is good enough to be shown as the incident's playbook.
pub(crate) fn is_match(route: Route, gates: &[Gate]) -> bool {
    let reached_threshold = |gate: &Gate| gate.name == "confidence_to_ask" && gate.passed;
    route != Route::Escalate || gates.iter().any(reached_threshold)
}

/// Returns the status of the check or step that an event reports.
pub(crate) fn step_status(event: &TimelineEvent) -> Option<StepStatus> {
    event.detail.get("step")?;
    StepStatus::deserialize(&event.detail["status"]).ok()
}
