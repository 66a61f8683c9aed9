//! Measures the cause of a failing service for as long as its incident is open, and decides again
//! when it differs. A blocker can go away without any new signal of the service that it stopped.

use super::delays::{MAX_MEASURE_INTERVAL, MIN_MEASURE_INTERVAL};
use super::transient::shows_failure;
use super::{Effect, Scheduler, Timer};
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::{Digest, IncidentId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Instant;

/// The interval is the time since the first measurement divided by this.
const BACKOFF_DIVISOR: u32 = 60;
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

/// The measurements of one incident. Either its timer or a measurement is outstanding.
#[derive(Debug, PartialEq)]
pub(super) struct Watch {
    since: Instant,
    previous: Option<Digest>,
}

impl Scheduler {
    /// Starts measuring the incidents that show a failing service, or whose turn may change.
    pub(super) fn start_watches(&mut self, now: Instant) {
        let failing = self
            .correlator
            .open()
            .filter(|i| shows_failure(i) || i.service.is_some() && self.store.is_waiting(&i.id));
        let failing: Vec<IncidentId> = failing.map(|i| i.id.clone()).collect();
        for id in failing {
            if self.state(&id).watch.is_none() {
                self.state(&id).watch = Some(Watch {
                    since: now,
                    previous: None,
                });
                self.schedule_measurement(now, &id);
            }
        }
    }

    fn schedule_measurement(&mut self, now: Instant, id: &IncidentId) {
        if let Some(watch) = &self.state(id).watch {
            let interval = now.saturating_duration_since(watch.since) / BACKOFF_DIVISOR;
            let interval = interval.clamp(MIN_MEASURE_INTERVAL, MAX_MEASURE_INTERVAL);
            self.start_timer(id, Timer::Measure, interval);
        }
    }

    /// Returns whether an incident has a decision, and neither a run nor a recovery is under way.
    fn is_waiting(&self, now: Instant, id: &IncidentId) -> bool {
        let Some((incident, state)) = self.open_incident(id).zip(self.states.get(id)) else {
            return false;
        };
        let is_running = self.store.running(id, incident.updated_at).is_some()
            && !state.needs_approval
            || state.is_running(now);
        let is_busy = is_running
            || state.post_check.is_some()
            || state.is_held
            || self.correlator.is_recovering(id);
        (self.store.is_decided(id) || state.deferred.is_some()) && !is_busy
    }

    pub(super) fn on_measurement_due(&mut self, now: Instant, id: &IncidentId) {
        // An evaluation makes its own measurement, but that of a recheck may be discarded.
        let evaluation = self.states.get(id).and_then(|state| state.evaluation);
        let is_due = self.is_waiting(now, id) && evaluation.is_none_or(|e| e.is_recheck);
        // A failed restart can tie a change to the fault, so both must see the same attempts.
        let incident = self
            .open_incident(id)
            .filter(|_| is_due)
            .map(|incident| self.store.attempts(id).annotate(incident));
        match incident {
            Some(incident) => self.effects.push(Effect::Measure(Box::new(incident))),
            None => self.schedule_measurement(now, id),
        }
    }

    pub(super) fn on_measured(&mut self, now: Instant, id: &IncidentId, measurement: &Diagnosis) {
        self.schedule_measurement(now, id);
        if !self.is_waiting(now, id) {
            return;
        }
        self.correlator.explain(id, measurement);
        let has_turned = self.has_turn_changed(now, id, measurement);
        let current = fingerprint(measurement);
        let watch = self.state(id).watch.as_mut();
        let is_repeated =
            watch.is_some_and(|w| std::mem::replace(&mut w.previous, current) == current);
        let considered = self.store.considered(id);
        let difference = considered.and_then(|c| c.compare(measurement, is_repeated));
        if difference.is_some_and(|difference| self.store.reconsider(id, difference)) || has_turned
        {
            // An evaluation in progress still has the earlier attempts, and must be discarded.
            self.state(id).discarded = 0;
            self.evaluate(now, id);
        }
    }
}
