//! Repairs in order: a service waits while its dependency fails, and then gets time to recover.

use super::delays::{MAX_SILENCE, RECONNECT_PERIOD};
use super::remeasure::Difference;
use super::{Decided, RecheckState, Scheduler};
use hale_model::decision::{DEPENDENCY_GATE, Limit, SUPPORT_GATE};
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::map::RootKind;
use hale_model::{Decision, Gate, Incident, IncidentId, Route};
use std::time::Instant;

impl Scheduler {
    /// Returns why a service must wait, as a clause about Hale.
    fn reason_to_wait(
        &mut self,
        now: Instant,
        id: &IncidentId,
        found: &Diagnosis,
    ) -> Option<String> {
        let silent_since = &mut self.state(id).silent_since;
        *silent_since = found
            .is_dependency_silent
            .then_some(silent_since.unwrap_or(now));
        let is_silent =
            silent_since.is_some_and(|at| now.saturating_duration_since(at) < MAX_SILENCE);
        if !may_recover_alone(found) {
            return None;
        }
        // The measurement may be newer than the last cycle, and the clock may have been set back.
        let is_recent = found.dependency_recovered_at.is_some_and(|at| {
            self.observed_at.since(at).max(at.since(self.observed_at)) < RECONNECT_PERIOD
        });
        match &found.root {
            Some(root) if root.kind == RootKind::Resource => None,
            Some(root) => Some(format!("a dependency must recover first ({})", root.title)),
            None if is_recent => Some("a dependency has only just recovered".into()),
            None => is_silent.then(|| "the host of a dependency does not respond".into()),
        }
    }

    /// Records whether an incident waits. Returns whether that has changed and calls for a decision.
    fn set_waiting(&mut self, id: &IncidentId, waits: bool) -> bool {
        let considered = self.store.considered(id);
        let has_changed =
            considered.is_some_and(|c| std::mem::replace(&mut c.awaits_dependency, waits) != waits);
        has_changed && self.reconsider(id, Difference::Other)
    }

    /// Returns whether a measurement starts or ends an incident's wait.
    pub(super) fn has_turn_changed(
        &mut self,
        now: Instant,
        id: &IncidentId,
        found: &Diagnosis,
    ) -> bool {
        let waits = self.reason_to_wait(now, id, found).is_some();
        self.set_waiting(id, waits)
    }

    /// Returns whether a repair of the host may have ended a service's fault. Its checks show that
    /// only later, and meanwhile the probes refute the right playbook and favour the next best.
    pub(super) fn follows_host_repair(&self, decided: &Decided, found: &Diagnosis) -> bool {
        let Decided { incident, decision } = decided;
        let overlaps = |other: &Incident| {
            other.service.is_none() && other.resolved_at.is_none_or(|at| at >= incident.opened_at)
        };
        incident.service.is_some()
            && may_recover_alone(found)
            && self.store.with_recent_run(decision.at).any(overlaps)
    }

    /// Takes the plan out of a decision whose service must wait.
    pub(super) fn keep_order(
        &mut self,
        now: Instant,
        decision: &mut Decision,
        probes: &RecheckState,
    ) {
        let (id, found) = (decision.incident.clone(), &probes.measurement);
        if !self.is_open(&id) || self.state(&id).is_running(now) {
            return;
        }
        let reason = self.reason_to_wait(now, &id, found);
        self.set_waiting(&id, reason.is_some());
        // No other incident would repair an outside address, and the way to it may be what is broken.
        let is_outside = found
            .root
            .as_ref()
            .is_some_and(|root| root.kind == RootKind::Outside);
        let is_repair = probes.confirmed.is_some() && !decision.is_last_resort();
        let stands = is_outside && (is_repair || decision.route == Route::Escalate);
        if let Some(reason) = reason.filter(|_| !stands) {
            wait(decision, reason);
        }
    }
}

/// Returns whether a service may recover once something else is repaired. One that is down cannot.
fn may_recover_alone(found: &Diagnosis) -> bool {
    found.blame.allows_dependency() && found.condition != Condition::Unblocked
}

fn wait(decision: &mut Decision, reason: String) {
    decision.route = Route::Escalate;
    decision.rationale = format!("Hale leaves the service alone, because {reason}.");
    // Without support, no message names the playbook that ranked first.
    decision.gates = Vec::from([DEPENDENCY_GATE, SUPPORT_GATE].map(|name| Gate {
        name: name.into(),
        passed: false,
        objection: Some(Limit::Wait.into()),
        value: reason.clone(),
        needed: "a fault of the service itself".into(),
        flip: "repair the dependency".into(),
    }));
    decision.remarks = vec![reason];
}
