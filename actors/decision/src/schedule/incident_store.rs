//! The bounded, persisted history of incidents and their decisions.

use super::attention::Attention;
use super::changes::Unsettled;
use super::delays::RUN_GRACE_PERIOD;
use super::phase::Phase;
use super::record::{MAX_DECISIONS, Record};
use super::remeasure::Considered;
use super::{Attempts, Decided, Kept};
use hale_model::{Decision, Incident, IncidentId, IncidentState, PlaybookName, Route, Timestamp};
use serde::Serialize;
use std::collections::BTreeMap;

/// Limit on stored incidents. The oldest resolved one is evicted first.
pub(super) const MAX_INCIDENTS: usize = 256;

/// An incident with the decisions that explain how it was handled.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Why {
    /// The incident.
    pub incident: Incident,
    /// A description for operators.
    pub narrative: String,
    /// The decisions, oldest first. Empty during the first evaluation.
    pub decisions: Vec<Decision>,
}

/// Records by ID. An ID starts with a timestamp, so the oldest record comes first.
#[derive(Debug)]
pub(super) struct IncidentStore(BTreeMap<IncidentId, Record>);

impl IncidentStore {
    pub(super) fn new(records: Vec<Record>) -> Self {
        let by_id = records.into_iter().map(|r| (r.incident.id.clone(), r));
        Self(by_id.collect())
    }

    pub(super) fn record(&mut self, incident: &Incident) -> &mut Record {
        let entry = self.0.entry(incident.id.clone());
        entry.or_insert_with(|| Record::new(incident))
    }

    pub(super) fn get(&self, id: &IncidentId) -> Option<&Record> {
        self.0.get(id)
    }

    pub(super) fn get_mut(&mut self, id: &IncidentId) -> Option<&mut Record> {
        self.0.get_mut(id)
    }

    pub(super) fn phase(&self, id: &IncidentId) -> Phase {
        self.0.get(id).map(|r| r.phase).unwrap_or_default()
    }

    /// Stores the current form of an incident, and returns the keys to write and delete.
    pub(super) fn put(&mut self, incident: &Incident) -> Vec<Kept> {
        let record = self.record(incident);
        // A late decision must not reopen a resolved incident.
        if record.incident.state == IncidentState::Open {
            record.incident = incident.clone();
        }
        let mut writes: Vec<Kept> = vec![];
        if let Ok(bytes) = serde_json::to_vec(record) {
            writes.push((incident.id.to_string(), Some(bytes)));
        }
        while self.0.len() > MAX_INCIDENTS {
            let mut records = self.0.values();
            let resolved = records.find(|r| r.incident.state == IncidentState::Resolved);
            let oldest = resolved.or_else(|| self.0.values().next());
            let Some(id) = oldest.map(|r| r.incident.id.clone()) else {
                break;
            };
            self.0.remove(&id);
            writes.push((id.to_string(), None));
        }
        writes
    }

    /// Drops a held decision that an approved run has made obsolete.
    pub(super) fn release(&mut self, id: &IncidentId) {
        if let Some(record) = self.0.get_mut(id) {
            record.held = None;
        }
    }

    /// Returns the latest decision if a maintenance window held it.
    pub(super) fn held(&self, id: &IncidentId) -> Option<&Decision> {
        self.0.get(id)?.held.as_ref()
    }

    /// Returns whether a decision takes its playbook further than any earlier one, and no operator
    /// has responded.
    pub(super) fn goes_further(&self, decided: &Decided) -> bool {
        let is_new = |r: &Record| !r.is_answered && !r.has_reached(&decided.decision);
        decided.decision.route > Route::Escalate
            && self.0.get(&decided.incident.id).is_some_and(is_new)
    }

    pub(super) fn considered(&mut self, id: &IncidentId) -> Option<&mut Considered> {
        self.0.get_mut(id).map(|record| &mut record.considered)
    }

    /// Returns the playbook whose reported success was disproved without a notification.
    pub(super) fn unreported(&self, id: &IncidentId) -> Option<&PlaybookName> {
        self.0
            .get(id)
            .filter(|r| r.phase == Phase::Relapsed)?
            .plan
            .as_ref()
    }

    pub(super) fn attention(&self, id: &IncidentId) -> Option<Attention> {
        self.0.get(id)?.attention
    }

    pub(super) fn set_attention(&mut self, id: &IncidentId, attention: Attention) {
        if let Some(record) = self.0.get_mut(id) {
            record.attention = Some(attention);
        }
    }

    pub(super) fn unsettled(&self, id: &IncidentId) -> Unsettled {
        self.0.get(id).map(|r| r.unsettled).unwrap_or_default()
    }

    pub(super) fn is_answered(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| r.is_answered)
    }

    /// Returns whether an incident waits for a dependency or an approval.
    pub(super) fn is_waiting(&self, id: &IncidentId) -> bool {
        self.0
            .get(id)
            .is_some_and(|r| r.considered.awaits_dependency || r.phase == Phase::Asked)
    }

    pub(super) fn is_declined(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| r.declined_extent.is_some())
    }

    pub(super) fn is_decided(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| !r.decisions.is_empty())
    }

    pub(super) fn is_out_of_decisions(&self, id: &IncidentId) -> bool {
        let record = self.0.get(id);
        let is_exempt =
            |r: &Record| r.held.is_some() || r.phase == Phase::Relapsed || r.occasion.is_some();
        record.is_some_and(|r| r.decisions.len() >= MAX_DECISIONS && !is_exempt(r))
    }

    /// Returns whether the last decision started a run that is not known to have failed.
    pub(super) fn has_run(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| r.ran_at.is_some())
    }

    /// Returns the playbook of such a run if it started less than [`RUN_GRACE_PERIOD`] before `at`.
    pub(super) fn running(&self, id: &IncidentId, at: Timestamp) -> Option<&PlaybookName> {
        let record = self.0.get(id)?;
        let is_recent = at.since(record.ran_at?) < RUN_GRACE_PERIOD;
        record.plan.as_ref().filter(|_| is_recent)
    }

    /// Returns the incidents, open or not, for which [`Self::running`] has a playbook.
    pub(super) fn with_recent_run(&self, at: Timestamp) -> impl Iterator<Item = &Incident> {
        let incidents = self.0.values().map(|r| &r.incident);
        incidents.filter(move |i| self.running(&i.id, at).is_some())
    }

    pub(super) fn attempts(&self, id: &IncidentId) -> Attempts {
        let record = self.0.get(id);
        record.map(Record::attempts).unwrap_or_default()
    }

    pub(super) fn incident(&self, id: &IncidentId) -> Option<&Incident> {
        self.0.get(id).map(|r| &r.incident)
    }

    pub(super) fn why(&self, incident: Incident) -> Why {
        let decisions = self
            .0
            .get(&incident.id)
            .map(|r| r.decisions.iter().chain(&r.held).cloned().collect())
            .unwrap_or_default();
        Why {
            narrative: crate::incident::describe::narrative(&incident),
            incident,
            decisions,
        }
    }

    /// Returns all incidents, newest first, with the `open` ones in their current form.
    pub(super) fn list<'a>(&self, open: impl Iterator<Item = &'a Incident>) -> Vec<Incident> {
        let mut all: BTreeMap<&IncidentId, &Incident> =
            self.0.iter().map(|(id, r)| (id, &r.incident)).collect();
        all.extend(open.map(|i| (&i.id, i)));
        all.into_values().rev().cloned().collect()
    }
}
