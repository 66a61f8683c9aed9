//! Keeps a fault that is over from causing evaluations, requests and escalations.
//!
//! No probe confirms a fault that is over, so such an evaluation runs the probes of every
//! candidate, and then replaces a correct diagnosis with "no playbook matches".

use super::attention::Attention;
use super::delays::MAX_RECOVERY_WAIT;
use super::{Decided, Effect, Scheduler};
use hale_model::{IncidentId, Route, Symptom, SymptomKind, Timestamp, Urgency};
use std::time::Instant;

impl Scheduler {
    /// Records which incidents are recovering after a collection cycle.
    pub(super) fn track_recoveries(&mut self, now: Instant) {
        for incident in self.correlator.open() {
            let state = self.states.entry(incident.id.clone()).or_default();
            let since = state.recovering_since.unwrap_or(now);
            // The errors may be a second fault. After a run, the post-check counts them.
            let logs_errors =
                state.post_check.is_none() && self.correlator.logs_since_recovery(&incident.id);
            let is_recovering = self.correlator.is_recovering(&incident.id) && !logs_errors;
            state.recovering_since = is_recovering.then_some(since);
        }
    }

    /// Returns when an open incident recovered, unless that may rest on changes that will not stay.
    pub(super) fn recovered_at(&self, id: &IncidentId) -> Option<Timestamp> {
        self.correlator
            .recovered_at(id)
            .filter(|_| self.store.unsettled(id) == Default::default())
    }

    /// Reports each recovery of an incident that something lesser keeps open.
    pub(super) fn report_recoveries(&mut self, now: Instant) {
        let recovered = self
            .correlator
            .open()
            .filter_map(|i| Some((i.id.clone(), self.recovered_at(&i.id)?)));
        for (id, at) in recovered.collect::<Vec<_>>() {
            let state = self.state(&id);
            if state.is_running(now) || state.reported_recovery.replace(at) == Some(at) {
                continue;
            }
            // What remains after a run may be a second fault.
            state.is_postponed |= state.post_check.is_some();
            self.update(&id, super::Record::end_request);
            self.effects.push(Effect::ReportRecovery(id, at));
        }
    }

    /// Returns whether an incident has recovered, and no critical alert disputes that.
    pub(super) fn is_harmless(&self, id: &IncidentId) -> bool {
        let mut symptoms = self.open_incident(id).into_iter().flat_map(|i| &i.symptoms);
        self.recovered_at(id).is_some()
            && symptoms.all(|s| s.ended_at.is_some() || s.urgency < Urgency::Page)
    }

    /// Returns whether a decision is about a fault that is over, or that a run has fixed. The
    /// post-check reports one that persists.
    pub(super) fn is_obsolete(&self, Decided { incident, decision }: &Decided) -> bool {
        let id = &incident.id;
        let is_answered = self.store.is_answered(id);
        let check = self.states.get(id).and_then(|s| s.post_check.as_ref());
        // A manual run is not among the attempts, so the plan could be the one that has just run.
        let is_fixed_by_hand = check.is_some_and(|check| !check.was_skipped)
            && !is_answered
            && !self.store.has_run(id)
            && !self.store.unsettled(id).is_left;
        let has_plan =
            decision.route > Route::Escalate && !decision.is_last_resort() && !is_fixed_by_hand;
        if let Some(at) = self.recovered_at(id) {
            let is_new = |s: &Symptom| {
                s.since > at
                    && s.ended_at.is_none()
                    && s.urgency > Urgency::None
                    && s.kind != SymptomKind::Logged
            };
            let mut findings = decision.chosen().into_iter().flat_map(|c| &c.findings);
            let is_confirmed = findings.any(|f| f.is_strong && f.found == Some(true));
            let is_current = has_plan && is_confirmed && incident.updated_at > at
                || incident.symptoms.iter().any(is_new)
                || self.store.unreported(id).is_some() && !self.is_harmless(id);
            return !is_current;
        }
        let has_succeeded = check.is_some_and(|check| is_answered || !check.was_skipped)
            && !self.store.unsettled(id).is_left
            || self.store.attention(id) == Some(Attention::Verified);
        let is_unneeded = !has_plan || is_answered && decision.route == Route::Ask;
        self.store.is_decided(id) && has_succeeded && is_unneeded
    }

    pub(super) fn is_about_to_resolve(&self, now: Instant, id: &IncidentId) -> bool {
        let since = self.states.get(id).and_then(|state| state.recovering_since);
        since.is_some_and(|since| now.saturating_duration_since(since) < MAX_RECOVERY_WAIT)
    }

    /// Evaluates an incident, or postpones that if it has a decision and is about to resolve.
    pub(super) fn reevaluate(&mut self, now: Instant, id: &IncidentId) {
        let has_decision = self.deferred(id).is_some() || self.store.is_decided(id);
        // Changes during a run are ignored, and must not cause an evaluation later.
        let may_be_running = self.store.has_run(id) && self.recovered_at(id).is_none();
        if has_decision && !may_be_running && self.is_about_to_resolve(now, id) {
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
