//! The bounded, persisted history of incidents and their decisions.

use super::attention::Attention;
use super::changes::Unsettled;
use super::delays::RUN_GRACE_PERIOD;
use super::record::{MAX_DECISIONS, Occasion, Record, extent, playbook};
use super::remeasure::{Considered, Difference};
use super::{Attempts, Decided, Kept};
use crate::confidence;
use hale_model::decision::Withheld;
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

    /// Creates the record of an open incident if it is missing.
    pub(super) fn adopt(&mut self, incident: &Incident) {
        self.record(incident);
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

    /// Stores a decision, and returns whether it must be reported.
    pub(super) fn record_decision(&mut self, decided: &Decided) -> bool {
        self.record(&decided.incident).push(decided)
    }

    /// Stores a decision that a maintenance window holds, and returns the one it replaces.
    pub(super) fn hold(&mut self, decided: &Decided) -> Option<Decision> {
        let record = self.record(&decided.incident);
        record.attempts.declined.clear();
        record.attempts.withheld.clear();
        record.held.replace(decided.decision.clone())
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

    /// Records an operator's response, and returns the keys to write and delete.
    pub(super) fn mark_answered(&mut self, id: &IncidentId) -> Vec<Kept> {
        let Some(record) = self.0.get_mut(id) else {
            return vec![];
        };
        record.is_answered = true;
        let incident = record.incident.clone();
        self.put(&incident)
    }

    /// Records that an operator denied a plan, and returns the keys to write and delete.
    pub(super) fn mark_denied(&mut self, id: &IncidentId) -> Vec<Kept> {
        if let Some(record) = self.0.get_mut(id) {
            record.attempts.is_denied = true;
        }
        self.mark_answered(id)
    }

    /// Records that no approval was requested for a plan. Its decisions become escalations.
    pub(super) fn mark_withheld(&mut self, id: &IncidentId, plan: Withheld) {
        let Some(record) = self.0.get_mut(id) else {
            return;
        };
        let is_withheld =
            |d: &&mut Decision| d.route > Route::Escalate && playbook(d) == Some(&plan.playbook);
        for decision in record.decisions.iter_mut().rev().take_while(is_withheld) {
            confidence::withhold(decision, &plan.reason);
        }
        if record.was_notified {
            record.attention = Some(Attention::Notified);
        }
        (record.plan, record.occasion) = (None, Some(Occasion::Withheld));
        record.attempts.is_requested = false;
        record
            .attempts
            .withheld
            .retain(|known| known.playbook != plan.playbook);
        record.attempts.withheld.push(plan);
    }

    /// Returns whether a plan was withheld, and no decision has taken its place.
    pub(super) fn awaits_replacement(&self, id: &IncidentId) -> bool {
        self.0
            .get(id)
            .is_some_and(|r| r.occasion == Some(Occasion::Withheld))
    }

    /// Gives the withheld plans another try. Returns false if there is none, or a run has started.
    pub(super) fn forget_withheld(&mut self, id: &IncidentId) -> bool {
        let waits = |r: &&mut Record| r.run().is_none() && !r.attempts.withheld.is_empty();
        let Some(record) = self.0.get_mut(id).filter(waits) else {
            return false;
        };
        record.attempts.withheld.clear();
        record.occasion.get_or_insert(Occasion::Retry);
        true
    }

    pub(super) fn considered(&mut self, id: &IncidentId) -> Option<&mut Considered> {
        self.0.get_mut(id).map(|record| &mut record.considered)
    }

    /// Prepares a decision on a cause that differs. Returns false if an operator denied a plan.
    pub(super) fn reconsider(&mut self, id: &IncidentId, difference: Difference) -> bool {
        let Some(record) = self.0.get_mut(id).filter(|r| !r.attempts.is_denied) else {
            return false;
        };
        record.attempts.forget_objections();
        if difference == Difference::Unblocked {
            record.attempts.ineffective.clear();
        }
        record.occasion = Some(Occasion::Difference);
        true
    }

    /// Records that the chosen playbook's pre-checks failed. `current` is the incident as of now.
    pub(super) fn mark_declined(&mut self, id: &IncidentId, current: Option<&Incident>) {
        if let Some(record) = self.0.get_mut(id) {
            record.is_declined = true;
            record.attempts.is_requested = false;
            record.attempts.declined.extend(record.last_chosen());
            record.extent_at_decline = extent(current.unwrap_or(&record.incident));
        }
    }

    /// Records that the chosen playbook escalated before its first step.
    pub(super) fn mark_gave_up(&mut self, id: &IncidentId) {
        if let Some(record) = self.0.get_mut(id) {
            record.is_escalated = true;
        }
    }

    /// Records that a check or guard of this playbook called for an operator.
    pub(super) fn mark_refused(&mut self, id: &IncidentId, playbook: PlaybookName) {
        if let Some(record) = self.0.get_mut(id) {
            record.attempts.is_requested = false;
            record.attempts.gave_up.retain(|known| *known != playbook);
            record.attempts.gave_up.push(playbook);
        }
    }

    /// Records that the chosen playbook ran without effect.
    pub(super) fn mark_ineffective(&mut self, id: &IncidentId) {
        if let Some(record) = self.0.get_mut(id) {
            record.is_escalated = true;
            record.attempts.is_requested = false;
            record.attempts.ineffective.extend(record.last_chosen());
        }
    }

    /// Records that the fault shows although the chosen playbook succeeded.
    pub(super) fn mark_still_failing(&mut self, id: &IncidentId) {
        if let Some(record) = self.0.get_mut(id) {
            record.attempts.is_unreported = true;
            record.attempts.is_requested = false;
            record.attempts.ineffective.extend(record.last_chosen());
        }
    }

    /// Records that the fault shows again after its run was skipped. The playbook may run now.
    pub(super) fn mark_needed_after_all(&mut self, id: &IncidentId) {
        if let Some(record) = self.0.get_mut(id) {
            record.is_declined = true;
            record.may_retry = true;
        }
    }

    /// Returns the playbook whose reported success was disproved without a notification.
    pub(super) fn unreported(&self, id: &IncidentId) -> Option<&PlaybookName> {
        let attempts = &self.0.get(id)?.attempts;
        attempts
            .ineffective
            .last()
            .filter(|_| attempts.is_unreported)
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

    pub(super) fn set_unsettled(&mut self, id: &IncidentId, unsettled: Unsettled) {
        if let Some(record) = self.0.get_mut(id) {
            record.unsettled = unsettled;
        }
    }

    /// Uses the single retry of a declined playbook. Returns false if it was already used or if
    /// another playbook has been chosen since.
    pub(super) fn take_declined_retry(&mut self, id: &IncidentId) -> bool {
        let record = self.0.get_mut(id);
        let Some(record) = record.filter(|r| r.is_declined && !r.has_retried_decline) else {
            return false;
        };
        record.has_retried_decline = true;
        record.may_retry = true;
        record.attempts.declined.clear();
        true
    }

    /// Clears an incident's attempts after another incident was remediated. Returns false if the
    /// incident has no decision yet or has a run of its own.
    pub(super) fn allow_retry(&mut self, id: &IncidentId) -> bool {
        let record = self.0.get_mut(id);
        let Some(record) = record.filter(|r| r.run().is_none() && !r.decisions.is_empty()) else {
            return false;
        };
        record.may_retry = true;
        record.attempts = Attempts {
            is_requested: record.attempts.is_requested,
            is_denied: record.attempts.is_denied,
            ..Attempts::default()
        };
        true
    }

    pub(super) fn is_answered(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| r.is_answered)
    }

    /// Returns whether an incident waits for a dependency or an approval.
    pub(super) fn is_waiting(&self, id: &IncidentId) -> bool {
        self.0
            .get(id)
            .is_some_and(|r| r.considered.awaits_dependency || r.attempts.is_requested)
    }

    pub(super) fn is_declined(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| r.is_declined)
    }

    pub(super) fn is_decided(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| !r.decisions.is_empty())
    }

    pub(super) fn is_out_of_decisions(&self, id: &IncidentId) -> bool {
        let record = self.0.get(id);
        let is_exempt =
            |r: &Record| r.held.is_some() || r.attempts.is_unreported || r.occasion.is_some();
        record.is_some_and(|r| r.decisions.len() >= MAX_DECISIONS && !is_exempt(r))
    }

    /// Returns whether the last decision started a run that is not known to have failed.
    pub(super) fn has_run(&self, id: &IncidentId) -> bool {
        self.0.get(id).and_then(Record::run).is_some()
    }

    /// Returns the playbook of such a run if it started less than [`RUN_GRACE_PERIOD`] before `at`.
    pub(super) fn running(&self, id: &IncidentId, at: Timestamp) -> Option<&PlaybookName> {
        let run = self.0.get(id)?.run();
        playbook(run.filter(|d| at.since(d.at) < RUN_GRACE_PERIOD)?)
    }

    pub(super) fn attempts(&self, id: &IncidentId) -> Attempts {
        let record = self.0.get(id);
        record.map(|r| r.attempts.clone()).unwrap_or_default()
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
