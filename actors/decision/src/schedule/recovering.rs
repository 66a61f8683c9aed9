//! Postpones re-evaluations of an incident whose failed checks pass again.
//!
//! No probe confirms a fault that is over, so such an evaluation runs the probes of every
//! candidate, and then replaces a correct diagnosis with "no playbook matches".

use super::Scheduler;
use super::delays::MAX_RECOVERY_WAIT;
use hale_model::IncidentId;
use std::time::Instant;

impl Scheduler {
    /// Records which incidents are recovering after a collection cycle.
    pub(super) fn track_recoveries(&mut self, now: Instant) {
        for incident in self.correlator.open() {
            let state = self.states.entry(incident.id.clone()).or_default();
            let since = state.recovering_since.unwrap_or(now);
            state.recovering_since = self.correlator.is_recovering(&incident.id).then_some(since);
        }
    }

    pub(super) fn is_about_to_resolve(&self, now: Instant, id: &IncidentId) -> bool {
        let since = self.states.get(id).and_then(|state| state.recovering_since);
        since.is_some_and(|since| now.saturating_duration_since(since) < MAX_RECOVERY_WAIT)
    }

    /// Evaluates an incident, or postpones that if it has a decision and is about to resolve.
    pub(super) fn reevaluate(&mut self, now: Instant, id: &IncidentId) {
        let has_decision = self.deferred(id).is_some() || self.store.is_decided(id);
        // Changes during a run are ignored, and must not cause an evaluation later.
        if has_decision && !self.store.has_run(id) && self.is_about_to_resolve(now, id) {
            self.state(id).is_postponed = true;
        } else {
            self.evaluate(now, id);
        }
    }

    /// Evaluates the postponed incidents that have relapsed or have not resolved in time.
    pub(super) fn run_postponed(&mut self, now: Instant) {
        for id in self.tracked_ids() {
            if self.state(&id).is_postponed {
                self.reevaluate(now, &id);
            }
        }
    }
}
