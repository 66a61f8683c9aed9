//! Attaches the trace evidence of a collection cycle to an incident.

use hale_model::{Incident, TraceEvidence};
use serde::Deserialize;
use serde_json::Value;

/// Updates an incident's trace evidence from a snapshot, and returns whether its downstream has
/// changed. Evidence outlives the fault, so that a resolved incident still has it.
pub(super) fn attach(incident: &mut Incident, snapshot: &Value) -> bool {
    let Some(new) = current(incident, snapshot) else {
        return false;
    };
    let blamed = |e: &TraceEvidence| e.downstream.as_ref().map(|d| (d.name.clone(), d.symptom));
    let (before, after) = (incident.traces.as_ref().and_then(blamed), blamed(&new));
    // As a downstream recovers, its last failures are too few to name it, but do not clear it.
    let is_changed = before != after && new.ongoing;
    if is_changed || incident.traces.is_none() {
        incident.traces = Some(new);
    }
    is_changed
}

fn current(incident: &Incident, snapshot: &Value) -> Option<TraceEvidence> {
    let all = snapshot.pointer("/metrics/trace/evidence")?;
    let evidence = TraceEvidence::deserialize(all.get(incident.service.as_ref()?.as_str())?);
    evidence.ok()?.about_fault(incident.opened_at)
}
