//! Ensures that what was spent on a minor or past fault is not missing for new harm in its incident.

use super::Scheduler;
use super::delays::RUN_GRACE_PERIOD;
use super::record::{MAX_DECISIONS, Occasion, Record};
use crate::incident::Development;
use hale_model::{Incident, IncidentId, Route};
use std::time::Instant;

impl Record {
    /// Forgets the decisions and attempts, unless the outage may be the result of a run or an
    /// operator has taken the incident over. Neither holds for harm that `has_returned` after a recovery.
    fn start_over(&mut self, incident: &Incident, has_returned: bool) -> bool {
        let mut runs = self.decisions.iter().filter(|d| d.route == Route::Execute);
        let has_just_run = runs.any(|run| incident.updated_at.since(run.at) < RUN_GRACE_PERIOD);
        let is_unsettled = self.unsettled.is_pending || self.unsettled.is_left;
        let continues = self.decisions.is_empty() || has_just_run || self.attempts.is_denied;
        if is_unsettled || continues && !has_returned {
            return false;
        }
        *self = Self {
            // A request for it may still be answered.
            plan: self.plan.take(),
            held: self.held.take(),
            ..Self::new(incident)
        };
        true
    }

    /// Allows one more decision if all are used, and returns whether they were.
    fn extend(&mut self) -> bool {
        let is_spent = self.decisions.len() >= MAX_DECISIONS && self.ran_at.is_none();
        if is_spent {
            self.occasion.get_or_insert(Occasion::Retry);
        }
        is_spent
    }
}

impl Scheduler {
    /// Evaluates an incident that has opened or changed, unless only its symptoms have.
    pub(super) fn on_changed(&mut self, now: Instant, id: &IncidentId) {
        if self.renew(now, id) || self.correlator.has_new_evidence(id) {
            self.reevaluate(now, id);
        }
    }

    /// Returns whether new harm has given the incident further decisions.
    fn renew(&mut self, now: Instant, id: &IncidentId) -> bool {
        let development = self.correlator.development(id);
        if self.state(id).is_running(now) {
            return false;
        }
        let has_returned = self.correlator.take_return(id);
        let is_worse = has_returned || development >= Development::Harm;
        let Some(incident) = self.open_incident(id).filter(|_| is_worse).cloned() else {
            return false;
        };
        if development == Development::Outage {
            // Its decision waits for evidence, however long that of the lesser fault has.
            self.state(id).started_at = None;
        }
        let record = self.store.record(&incident);
        let is_new = has_returned || development == Development::Outage;
        if !is_new || !record.start_over(&incident, has_returned) {
            return record.extend();
        }
        let state = self.state(id);
        (state.post_check, state.started_at) = (None, None);
        state.failures = 0;
        self.look_soon(now, id).retries = 0;
        let writes = self.store.put(&incident);
        self.save(writes);
        true
    }
}
