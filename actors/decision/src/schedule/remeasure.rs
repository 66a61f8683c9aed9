//! Measures the cause of a failing service for as long as its incident is open, and decides again
//! when it differs. A blocker can go away without any new signal of the service that it stopped.

use super::delays::MIN_LOOK_INTERVAL;
use super::phase::Phase;
use super::transient::shows_failure;
use super::{Effect, Scheduler};
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::{Digest, IncidentId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Instant;

/// Limit on an incident's starts after a blocker went away. More would hide a flapping dependency.
const MAX_STARTS: u32 = 3;
/// Limit on an incident's evaluations for other differences.
const MAX_DIFFERENCES: u32 = 16;

/// A reason to decide again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Difference {
    /// The blocker is gone, so a start that failed earlier may work.
    Unblocked,
    /// The cause, the changes that are tied to it or the exhausted resources differ.
    Other,
}

/// What an incident's decisions have taken into account. Persisted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Considered {
    fingerprint: Option<Digest>,
    /// A start was due, and no blocker has been measured since.
    is_start_used: bool,
    starts: u32,
    differences: u32,
    /// The service waits for a dependency.
    #[serde(default)]
    pub(super) awaits_dependency: bool,
}

impl Considered {
    /// Records the measurement behind a decision.
    pub(super) fn record_decision(&mut self, measurement: &Diagnosis, has_plan: bool) {
        self.fingerprint = fingerprint(measurement);
        self.is_start_used |= has_plan && measurement.condition == Condition::Unblocked;
    }

    /// Records a measurement. One that the next does not repeat may show a service in transition.
    fn compare(&mut self, measurement: &Diagnosis, is_repeated: bool) -> Option<Difference> {
        let current = Some(fingerprint(measurement)?);
        self.is_start_used &= measurement.condition != Condition::Blocked;
        let difference = if measurement.condition == Condition::Unblocked
            && !self.is_start_used
            && self.starts < MAX_STARTS
        {
            (self.is_start_used, self.starts) = (true, self.starts + 1);
            Difference::Unblocked
        } else if is_repeated && current != self.fingerprint && self.differences < MAX_DIFFERENCES {
            self.differences += 1;
            Difference::Other
        } else {
            return None;
        };
        self.fingerprint = current;
        Some(difference)
    }
}

/// Identifies what a decision on a failing service depends on.
fn fingerprint(measurement: &Diagnosis) -> Option<Digest> {
    let changes = measurement.changes.iter().flatten();
    let tied = changes.filter(|change| change.evidence.is_some());
    let tied: BTreeSet<_> = tied.map(|change| (&change.summary, &change.diff)).collect();
    let holders = measurement.holders.iter().flatten();
    let exhausted: BTreeSet<_> = holders.map(|h| (&h.resource, h.holder_kind())).collect();
    let text = format!(
        "{:?}",
        (
            measurement.condition,
            measurement.kind,
            measurement.prospect,
            tied,
            exhausted
        )
    );
    measurement
        .is_failing()
        .then(|| Digest::of(text.as_bytes()))
}

impl Scheduler {
    pub(super) fn reconsider(&mut self, id: &IncidentId, difference: Difference) -> bool {
        self.store
            .get_mut(id)
            .is_some_and(|record| record.reconsider(difference))
    }

    /// Returns whether an incident has a decision, and neither a run nor a recovery is under way.
    fn is_waiting(&self, now: Instant, id: &IncidentId) -> bool {
        let Some((incident, state)) = self.open_incident(id).zip(self.states.get(id)) else {
            return false;
        };
        let is_running = self.store.running(id, incident.updated_at).is_some()
            && self.store.phase(id) != Phase::Asked
            || state.is_running(now);
        let is_busy = is_running
            || state.post_check.is_some()
            || state.is_held
            || self.correlator.is_recovering(id);
        (self.store.is_decided(id) || state.deferred.is_some()) && !is_busy
    }

    /// Measures an incident that shows a failing service, or whose turn may change.
    pub(super) fn measure(&mut self, now: Instant, id: &IncidentId) {
        // An evaluation makes its own measurement, but that of a recheck may be discarded.
        let is_due =
            self.is_waiting(now, id) && self.state(id).evaluation.is_none_or(|e| e.is_recheck);
        // A failed restart can tie a change to the fault, so both must see the same attempts.
        let incident = self
            .open_incident(id)
            .filter(|i| {
                is_due && (shows_failure(i) || i.service.is_some() && self.store.is_waiting(id))
            })
            .map(|incident| self.store.attempts(id).annotate(incident));
        if let Some((incident, look)) = incident.zip(self.state(id).look.as_mut())
            && look.measure_at.take_if(|at| *at < now).is_some()
        {
            self.effects.push(Effect::Measure(Box::new(incident)));
        }
    }

    pub(super) fn on_measured(&mut self, now: Instant, id: &IncidentId, measurement: &Diagnosis) {
        if let Some(look) = &mut self.state(id).look {
            look.measure_at = Some(now + MIN_LOOK_INTERVAL);
        }
        if !self.is_waiting(now, id) {
            return;
        }
        self.correlator.explain(id, measurement);
        let has_turned = self.has_turn_changed(now, id, measurement);
        let current = fingerprint(measurement);
        let look = self.state(id).look.as_mut();
        let is_repeated =
            look.is_some_and(|look| std::mem::replace(&mut look.measured, current) == current);
        let considered = self.store.considered(id);
        let difference = considered.and_then(|c| c.compare(measurement, is_repeated));
        if difference.is_some_and(|difference| self.reconsider(id, difference)) || has_turned {
            // An evaluation in progress still has the earlier attempts, and must be discarded.
            self.state(id).discarded = 0;
            self.evaluate(now, id);
        }
    }
}
