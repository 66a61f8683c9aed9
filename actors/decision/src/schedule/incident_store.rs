//! The bounded, persisted history of incidents and their decisions.

use super::attention::Attention;
use super::changes::Unsettled;
use super::delays::RUN_GRACE_PERIOD;
use super::{Attempts, Decided, Kept};
use hale_model::{Decision, Incident, IncidentId, IncidentState, PlaybookName, Route, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Limit on stored incidents. The oldest resolved one is evicted first.
pub(super) const MAX_INCIDENTS: usize = 256;
/// Limit on decisions made and stored per incident. More evaluations do not improve the diagnosis
/// of an incident that keeps changing.
pub(super) const MAX_DECISIONS: usize = 8;

/// The persisted state of one incident. The serialized names are part of the data directory format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    incident: Incident,
    /// Absent in the records of earlier versions.
    #[serde(default)]
    attention: Option<Attention>,
    #[serde(default)]
    unsettled: Unsettled,
    decisions: Vec<Decision>,
    /// The last chosen playbook failed its pre-checks and changed nothing.
    #[serde(default)]
    is_declined: bool,
    /// The incident's [`extent`] at that time.
    #[serde(default, rename = "gravity_then")]
    extent_at_decline: usize,
    /// The last chosen playbook escalated or was ineffective, so the operator has been notified.
    #[serde(default, rename = "was_given_up")]
    is_escalated: bool,
    /// The next decision may repeat a playbook, because conditions on the host may have changed.
    #[serde(default, rename = "is_eased")]
    may_retry: bool,
    #[serde(default, rename = "spent")]
    attempts: Attempts,
    /// The single retry after a decline has been used.
    #[serde(default, rename = "has_settled")]
    has_retried_decline: bool,
    /// An operator approved or denied a request.
    #[serde(default)]
    is_answered: bool,
    /// The latest decision, if a maintenance window held it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    held: Option<Decision>,
}

impl Record {
    fn new(incident: &Incident) -> Self {
        Self {
            incident: incident.clone(),
            attention: Some(Attention::starting(incident.updated_at)),
            unsettled: Unsettled::default(),
            decisions: vec![],
            is_declined: false,
            extent_at_decline: 0,
            is_escalated: false,
            may_retry: false,
            attempts: Attempts::default(),
            has_retried_decline: false,
            is_answered: false,
            held: None,
        }
    }

    /// Returns the playbook of the last decision, unless that decision escalated.
    fn last_chosen(&self) -> Option<PlaybookName> {
        let last = self.decisions.last()?;
        let chosen = playbook(last).filter(|_| last.route != Route::Escalate);
        chosen.cloned()
    }

    /// Returns whether an earlier decision chose the same playbook with at least the same route.
    /// Ranking first in an escalation does not count as an attempt to run it.
    fn has_reached(&self, decision: &Decision) -> bool {
        // An approved playbook has run, and a denied one must not.
        let route = match self.is_answered {
            true => decision.route.min(Route::Ask),
            false => decision.route,
        };
        let mut earlier = self.decisions.iter();
        earlier.any(|d| playbook(d) == playbook(decision) && d.route >= route)
    }

    /// Returns the last decision if it started a run that is not known to have failed.
    fn run(&self) -> Option<&Decision> {
        let last = self.decisions.last().filter(|d| d.route == Route::Execute);
        last.filter(|_| !self.is_declined && !self.is_escalated && !self.attempts.is_unreported)
    }

    /// Appends a decision, and returns whether it must be reported.
    fn push(&mut self, decided: &Decided) -> bool {
        let decision = &decided.decision;
        let (route, is_untried) = (decision.route, !self.has_reached(decision));
        let last = self.decisions.last();
        let is_repeat = last.is_some_and(|d| playbook(d) == playbook(decision) && d.route == route);
        let mut is_new = !is_repeat;
        // The operator has been notified. Two playbooks that both escalate must not alternate.
        if self.is_escalated {
            is_new &= route != Route::Escalate && is_untried;
        }
        // After a decline, report only another playbook or an incident that has grown. In the
        // second case the same playbook may apply after all.
        if self.is_declined {
            let has_grown = extent(&decided.incident) > self.extent_at_decline;
            is_new = playbook(decision).is_some() && (is_new && is_untried || has_grown);
        }
        let was_unreported = std::mem::take(&mut self.attempts.is_unreported);
        // A playbook that was blocked by a full disk or a stopped database may work now.
        let may_retry = std::mem::take(&mut self.may_retry);
        // The playbook may have declined only because the window had started.
        let was_held = self.held.take().is_some();
        is_new |= was_unreported
            || may_retry && route == Route::Execute
            || was_held && self.is_declined && route != Route::Escalate;
        if is_new {
            self.is_declined = false;
            // A new plan needs an outcome of its own.
            let is_superseded = match self.attention {
                Some(Attention::Notified) => route != Route::Escalate,
                attention => attention == Some(Attention::Verified),
            };
            if is_superseded {
                self.attention = Some(Attention::starting(decision.at));
            }
            // Once an ineffective run has been reported, the same playbook is not tried again.
            self.is_escalated = was_unreported && route != Route::Execute;
        }
        if may_retry && !is_new && is_repeat {
            // A retry that changes nothing does not count against `MAX_DECISIONS`.
            self.decisions.pop();
        }
        if self.decisions.len() == MAX_DECISIONS {
            self.decisions.remove(1);
        }
        self.decisions.push(decision.clone());
        is_new
    }
}

fn playbook(decision: &Decision) -> Option<&PlaybookName> {
    decision.chosen().map(|chosen| &chosen.playbook)
}

/// Counts an incident's anomalous series. A series at the end of its range counts twice.
fn extent(incident: &Incident) -> usize {
    let anomalies = incident.anomalies.iter();
    let at_limit = anomalies.filter(|a| a.reading.is_at_limit()).count();
    incident.anomalies.len() + at_limit
}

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

    fn record(&mut self, incident: &Incident) -> &mut Record {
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
        record.held.replace(decided.decision.clone())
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

    /// Records that the chosen playbook's pre-checks failed. `current` is the incident as of now.
    pub(super) fn mark_declined(&mut self, id: &IncidentId, current: Option<&Incident>) {
        if let Some(record) = self.0.get_mut(id) {
            record.is_declined = true;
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

    /// Records that the chosen playbook ran without effect.
    pub(super) fn mark_ineffective(&mut self, id: &IncidentId) {
        if let Some(record) = self.0.get_mut(id) {
            record.is_escalated = true;
            record.attempts.ineffective.extend(record.last_chosen());
        }
    }

    /// Records that the fault shows although the chosen playbook succeeded.
    pub(super) fn mark_still_failing(&mut self, id: &IncidentId) {
        if let Some(record) = self.0.get_mut(id) {
            record.attempts.is_unreported = true;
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
        record.attempts = Attempts::default();
        true
    }

    pub(super) fn is_answered(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| r.is_answered)
    }

    pub(super) fn is_declined(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| r.is_declined)
    }

    pub(super) fn is_decided(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|r| !r.decisions.is_empty())
    }

    pub(super) fn is_out_of_decisions(&self, id: &IncidentId) -> bool {
        let record = self.0.get(id);
        let is_exempt = |r: &Record| r.held.is_some() || r.attempts.is_unreported;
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
