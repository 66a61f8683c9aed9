//! Adds trace evidence to the notices that ask for a person. Spans can arrive before or after them.

use super::{Alert, MAX_KNOWN_INCIDENTS};
use hale_model::{Incident, IncidentId, TraceEvidence};
use std::collections::BTreeMap;

/// The evidence of recent incidents.
#[derive(Default)]
pub(super) struct Traces(BTreeMap<IncidentId, Entry>);

#[derive(Default)]
struct Entry {
    evidence: Option<TraceEvidence>,
    /// The text of the last notice, once there is one.
    notified: Option<String>,
}

impl Traces {
    /// Takes the evidence of an incident as it was decided, which may be out of date.
    pub(super) fn observe(&mut self, incident: &Incident) {
        let entry = self.entry(&incident.id);
        entry.evidence = entry.evidence.take().or_else(|| incident.traces.clone());
    }

    /// Takes an incident's current evidence. Returns it as text if a person was notified without
    /// its downstream.
    pub(super) fn update(&mut self, incident: &Incident) -> Option<String> {
        let evidence = incident.traces.as_ref()?;
        let entry = self.entry(&incident.id);
        entry.evidence = Some(evidence.clone());
        let downstream = evidence.downstream.as_ref()?.to_string();
        let notified = entry.notified.as_mut()?;
        (!notified.contains(&downstream)).then(|| {
            *notified = line(evidence);
            notified.clone()
        })
    }

    /// Puts the evidence first in an alert's text, unless the text already has example traces.
    pub(super) fn annotate(&mut self, alert: &mut Alert) {
        let Some(id) = &alert.incident else { return };
        let entry = self.entry(id);
        if let Some(evidence) = &entry.evidence
            && !alert.text.contains(TraceEvidence::EXAMPLES)
        {
            alert.text = format!("{}\n{}", line(evidence), alert.text);
        }
        entry.notified = Some(alert.text.clone());
    }

    fn entry(&mut self, id: &IncidentId) -> &mut Entry {
        if self.0.len() >= MAX_KNOWN_INCIDENTS && !self.0.contains_key(id) {
            self.0.pop_first();
        }
        self.0.entry(id.clone()).or_default()
    }
}

fn line(evidence: &TraceEvidence) -> String {
    format!("Evidence: {evidence}.")
}
