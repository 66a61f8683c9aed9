//! Starts evaluations, and discards, defers or publishes their results.

use super::delays::{
    EVIDENCE_DELAY, MAX_EVIDENCE_DELAY, MAX_RECOVERY_WAIT, MIN_LOOK_INTERVAL, OBSERVATION_PERIOD,
};
use super::transient::{is_filling, is_only_logged, is_transient};
use super::{Decided, Deferred, Effect, Evaluation, Recheck, RecheckState, Scheduler, Timer};
use crate::confidence;
use crate::incident::is_about_limit;
use hale_model::{Incident, IncidentId, Route, Urgency};
use std::time::{Duration, Instant};

/// Limit on consecutive results that are discarded because the incident changed. An incident that
/// changes constantly still gets a decision.
pub(super) const MAX_DISCARDED: u32 = 2;
/// An incident is escalated after this many consecutive evaluations have failed.
pub(super) const MAX_FAILURES: u32 = 3;

/// Returns whether nothing on the host confirms that the incident is a fault.
fn is_unconfirmed(decided: &Decided, probes: &RecheckState) -> bool {
    if decided.incident.urgency == Urgency::Page {
        return false;
    }
    is_transient(&decided.incident) && confidence::is_a_guess(&decided.decision)
        || probes.is_contradicted && is_only_logged(&decided.incident)
}

impl Scheduler {
    /// Starts an evaluation if the incident may have one. Marks one in progress as stale.
    pub(super) fn evaluate(&mut self, now: Instant, id: &IncidentId) {
        if !self.has_index {
            self.state(id).awaits_index = self.is_open(id);
            return;
        }
        let state = self.state(id);
        state.is_postponed = false;
        if state.is_held {
            return;
        }
        if let Some(evaluation) = &mut state.evaluation {
            evaluation.is_stale = true;
            return;
        }
        let Some(incident) = self.open_incident(id).cloned() else {
            return;
        };
        // Its text quotes other faults, so a playbook must not be matched to it.
        if is_about_limit(&incident) {
            return self.request_escalation(id);
        }
        let is_running = self.store.running(id, incident.updated_at).is_some();
        if is_running || self.store.is_out_of_decisions(id) {
            return;
        }
        let state = self.state(id);
        if let Some(deferred) = state.deferred.take() {
            state.superseded = Some(deferred.decided);
        }
        if state.started_at.is_none() {
            state.started_at = Some(now);
            self.look_soon(now, id);
        }
        self.start_evaluation(incident, Evaluation::default());
    }

    pub(super) fn start_evaluation(&mut self, incident: Incident, evaluation: Evaluation) {
        self.state(&incident.id).evaluation = Some(evaluation);
        let mut attempts = self.store.attempts(&incident.id);
        if evaluation.is_recheck {
            // A check may have declined for the condition that the probe waits for.
            attempts.withheld.clear();
        }
        let effect = Effect::Evaluate(Box::new(incident), attempts);
        self.effects.push(effect);
    }

    pub(super) fn on_evaluated(
        &mut self,
        now: Instant,
        mut decided: Box<Decided>,
        probes: &RecheckState,
    ) {
        let id = decided.incident.id.clone();
        let is_open = self.is_open(&id);
        let state = self.state(&id);
        let evaluation = state.evaluation.take().unwrap_or_default();
        state.failures = 0;
        let mut recheck = state.recheck.take().unwrap_or_else(|| Recheck::new(now));
        let is_condition_met = recheck.record(now, probes);
        state.recheck = (is_open && recheck.is_pending()).then_some(recheck);
        if evaluation.is_recheck {
            if evaluation.is_stale {
                return self.evaluate(now, &id);
            }
            if !is_condition_met || !self.store.goes_further(&decided) {
                return;
            }
            self.state(&id).deferred = None;
        }
        let consumers = decided.incident.top_consumers.clone();
        self.correlator.enrich(&id, consumers);
        self.keep_measurement(now, &id, probes);
        // Signals that arrived during the evaluation may favour another playbook.
        let is_stale = evaluation.is_stale && self.is_open(&id);
        let discarded = std::mem::take(&mut self.state(&id).discarded);
        if is_stale && discarded < MAX_DISCARDED {
            self.state(&id).discarded = discarded + 1;
            return self.evaluate(now, &id);
        }
        self.keep_order(now, &mut decided.decision, probes);
        self.defer_or_publish(now, decided, probes, is_stale);
    }

    fn keep_measurement(&mut self, now: Instant, id: &IncidentId, probes: &RecheckState) {
        if !self.is_open(id) || self.state(id).is_running(now) {
            return;
        }
        self.correlator.explain(id, &probes.measurement);
        self.state(id).measurement.clone_from(&probes.measurement);
        if !self.store.is_decided(id)
            && let Some(considered) = self.store.considered(id)
        {
            considered.record_decision(&probes.measurement, false);
        }
    }

    pub(super) fn on_evaluation_failed(&mut self, now: Instant, id: &IncidentId) {
        let state = self.state(id);
        let evaluation = state.evaluation.take().unwrap_or_default();
        state.discarded = 0;
        state.started_at = None;
        if let Some(decided) = state.superseded.take() {
            return self.publish(decided, false);
        }
        if evaluation.is_recheck && !evaluation.is_stale || !self.is_open(id) {
            return;
        }
        let state = self.state(id);
        state.failures = state.failures.saturating_add(1);
        if state.failures < MAX_FAILURES {
            self.decide_later(now, id);
        } else {
            self.request_escalation(id);
        }
    }

    /// Publishes a deferred decision whose deadline has passed, unless the incident is recovering.
    pub(super) fn on_deadline(&mut self, now: Instant, id: &IncidentId) {
        let deadline = self.deferred(id).map(|deferred| deferred.deadline);
        let Some(deadline) = deadline.filter(|deadline| *deadline <= now) else {
            return;
        };
        if self.awaits_recovery(now, id, deadline) {
            self.start_timer(id, Timer::Publish, MIN_LOOK_INTERVAL);
        } else if let Some(deferred) = self.state(id).deferred.take() {
            self.publish(deferred.decided, false);
        }
    }

    fn defer_or_publish(
        &mut self,
        now: Instant,
        decided: Box<Decided>,
        probes: &RecheckState,
        is_stale: bool,
    ) {
        let id = decided.incident.id.clone();
        let started_at = self.state(&id).started_at.unwrap_or(now);
        let deadline = started_at + self.deferral(&decided, probes);
        let mut remaining = deadline.saturating_duration_since(now);
        if remaining.is_zero() && self.awaits_recovery(now, &id, deadline) {
            remaining = MIN_LOOK_INTERVAL;
        }
        let may_defer =
            self.is_open(&id) && (self.store.is_declined(&id) || !self.store.is_decided(&id));
        let runs = decided.decision.route == Route::Execute
            && !self.is_obsolete(&decided)
            && !self.is_duplicate_run(&decided)
            && !self.follows_host_repair(&decided, &probes.measurement);
        if !may_defer || runs || remaining.is_zero() {
            return self.publish(decided, is_stale);
        }
        self.state(&id).deferred = Some(Deferred {
            deadline,
            is_unconfirmed: is_unconfirmed(&decided, probes),
            decided,
        });
        self.start_timer(&id, Timer::Publish, remaining);
        if is_stale {
            self.evaluate(now, &id);
        }
    }

    /// Returns how long a decision that starts no run waits for more evidence.
    fn deferral(&self, decided: &Decided, probes: &RecheckState) -> Duration {
        let (incident, decision) = (&decided.incident, &decided.decision);
        if is_unconfirmed(decided, probes) {
            return OBSERVATION_PERIOD;
        }
        let mut others = self.correlator.open().filter(|i| i.id != incident.id);
        let expects_evidence = probes.is_top_candidate_pending
            || decision.awaits_dependency()
            || incident.urgency < Urgency::Page && (is_transient(incident) || is_filling(incident))
            || others.any(|i| self.store.running(&i.id, decision.at).is_some());
        match expects_evidence {
            true => MAX_EVIDENCE_DELAY,
            false => EVIDENCE_DELAY,
        }
    }

    fn awaits_recovery(&self, now: Instant, id: &IncidentId, deadline: Instant) -> bool {
        now.saturating_duration_since(deadline) < MAX_RECOVERY_WAIT
            && self.correlator.is_recovering(id)
    }

    /// Returns whether the chosen playbook is already running for another incident of the same
    /// service or of the host. That run may resolve both.
    fn is_duplicate_run(&self, decided: &Decided) -> bool {
        let (incident, decision) = (&decided.incident, &decided.decision);
        let Some(chosen) = decision.chosen().map(|c| &c.playbook) else {
            return false;
        };
        let is_other_service = |other: &Incident| {
            let both = other.service.as_ref().zip(incident.service.as_ref());
            both.is_some_and(|(a, b)| a != b)
        };
        self.correlator.open().any(|other| {
            let running = self.store.running(&other.id, decision.at);
            other.id != incident.id && !is_other_service(other) && running == Some(chosen)
        })
    }

    /// Records a decision that no maintenance window holds, and reports it if it is new.
    pub(super) fn commit(&mut self, now: Instant, mut decided: Box<Decided>) {
        let id = decided.incident.id.clone();
        if let Some(playbook) = self.store.unreported(&id) {
            let remark = hale_model::briefing::reasons::relapse(playbook.as_str());
            decided.decision.remarks.insert(0, remark);
            let rationale = &mut decided.decision.rationale;
            *rationale = format!(
                "The fault persists or has returned after `{playbook}` succeeded. {rationale}"
            );
        }
        self.state(&id).is_held = false;
        if self.state(&id).is_running(now) || self.is_obsolete(&decided) {
            if self.store.is_decided(&id) {
                return self.store.release(&id);
            }
            if decided.decision.route != Route::Escalate {
                confidence::withhold(&mut decided.decision, "the fault is over");
            }
        }
        let route = decided.decision.route;
        let measurement = std::mem::take(&mut self.state(&id).measurement);
        let is_new = self.store.record(&decided.incident).push(&decided);
        if is_new && let Some(considered) = self.store.considered(&id) {
            let has_plan = route > Route::Escalate && !decided.decision.is_last_resort();
            considered.record_decision(&measurement, has_plan);
        }
        self.save_record(&decided);
        // An incident that resolved during its evaluation must not start a run.
        if is_new && self.is_open(&id) {
            // The next playbook gets its own post-check. That of an incomplete rollback goes on.
            if !self.store.unsettled(&id).is_left {
                self.state(&id).post_check = None;
            }
            self.effects.push(Effect::ReportDecision(decided));
        }
    }
}
