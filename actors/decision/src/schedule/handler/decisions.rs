//! The way of one decision: it is evaluated, then discarded, deferred or held, and at last reported.

use super::{Activity, Context, Handler};
use crate::confidence;
use crate::incident::is_about_limit;
use crate::schedule::attention::Attention;
use crate::schedule::considered::Difference;
use crate::schedule::delays::{
    self, EVIDENCE_DELAY, MAX_EVIDENCE_DELAY, MAX_LOOK_INTERVAL, MAX_RECOVERY_WAIT,
    MAX_REMEDY_WAIT, MIN_LOOK_INTERVAL, OBSERVATION_PERIOD,
};
use crate::schedule::order::{self, OtherRuns};
use crate::schedule::record::playbook;
use crate::schedule::transient::{is_filling, is_only_logged, is_transient};
use crate::schedule::{Decided, Effect, RecheckState, gates};
use hale_model::briefing::reasons;
use hale_model::diagnosis::Diagnosis;
use hale_model::ledger::Window;
use hale_model::{
    Decision, Event, EventKind, IncidentId, Level, Route, Symptom, SymptomKind, Urgency,
};
use std::time::{Duration, Instant};

/// Limit on consecutive results that are discarded because the incident changed. An incident that
/// changes constantly still gets a decision.
const MAX_DISCARDED: u32 = 2;
/// An incident is escalated after this many consecutive evaluations have failed.
const MAX_FAILURES: u32 = 3;

/// A decision and the measurement on which it rests.
#[derive(Debug)]
pub(super) struct Proposal {
    decided: Box<Decided>,
    measurement: Box<Diagnosis>,
}

/// A decision that starts no run and waits for more evidence.
#[derive(Debug)]
pub(super) struct Deferred {
    proposal: Proposal,
    until: Instant,
    /// Nothing on the host confirms that the incident is a fault.
    pub(super) is_unconfirmed: bool,
}

impl Deferred {
    pub(super) fn decision(&self) -> &Decision {
        &self.proposal.decided.decision
    }
}

/// The operation that waits for a window lookup. The driver returns it with the response.
#[derive(Debug)]
pub struct WindowQuery(IncidentId, Purpose);

impl WindowQuery {
    pub(in crate::schedule) fn incident(&self) -> &IncidentId {
        &self.0
    }
}

#[derive(Debug)]
pub(super) enum Purpose {
    Publish(Proposal),
    Poll,
    Escalate,
}

impl Handler {
    /// Starts an evaluation, if the incident may have one.
    pub(super) fn decide(&mut self, cx: &mut Context) {
        self.times.decide = None;
        let incident = self.incident(cx);

        // Its text quotes other faults, so a playbook must not be matched to it.
        if is_about_limit(incident) {
            return self.query_window(cx, Purpose::Escalate);
        }

        // Changes that follow the start of a run are attributed to that run.
        let has_just_run = self.record.running(incident.updated_at).is_some();
        if has_just_run || self.record.is_out_of_decisions() {
            return;
        }

        if !std::mem::replace(&mut self.is_gathering, true) {
            self.since = cx.now;
        }
        self.evaluate(cx, Activity::Evaluating);
    }

    /// Evaluates without a new signal. Any result replaces a decision that is still deferred.
    pub(super) fn review(&mut self, cx: &mut Context) {
        match self.deferred {
            Some(_) => self.evaluate(cx, Activity::Evaluating),
            None => self.evaluate(cx, Activity::Reviewing),
        }
    }

    fn evaluate(&mut self, cx: &mut Context, activity: Activity) {
        self.activity = activity;
        let incident = self.incident(cx).clone();
        let mut attempts = self.record.attempts(&incident);
        attempts.is_early = !self.record.is_decided() && cx.now < self.since + EVIDENCE_DELAY;
        cx.effects
            .push(Effect::Evaluate(Box::new(incident), attempts));
    }

    pub(in crate::schedule) fn on_evaluated(
        &mut self,
        cx: &mut Context,
        mut decided: Box<Decided>,
        probes: &RecheckState,
        others: OtherRuns,
    ) {
        let is_review = self.activity == Activity::Reviewing;
        let is_open = cx.incident(self.id()).is_some();
        let is_stale = is_open && self.times.decide.is_some_and(|at| at <= cx.now);
        self.activity = Activity::Idle;
        self.failures = 0;

        // Contrary evidence that has merely expired, such as an old journal entry, starts nothing.
        let may_go_further = self.awaited.record(playbook(&decided.decision), probes);
        if self.record.is_answered {
            self.awaited.forget_probes();
        }
        self.schedule_review(cx, Some(&decided.decision));
        if is_review {
            let goes_further = may_go_further && self.record.goes_further(&decided.decision);
            if !goes_further && !decided.decision.may_clear() {
                self.awaited.dismiss(self.record.decisions.last(), probes);
            }
            if is_stale || !goes_further {
                return;
            }
            self.record.allow_decision();
        }

        // What was measured during a run says nothing about the fault.
        let is_current = is_open && !self.is_running(cx);
        let consumers = decided.incident.top_consumers.clone();
        cx.correlator.enrich(self.id(), consumers);
        if is_current {
            self.keep_measurement(cx, &probes.measurement);
        }

        // Signals that arrived during the evaluation may favor another playbook. On a busy host each
        // evaluation is slow, and a person is not kept waiting for the next.
        let needs_person = decided.decision.route != Route::Execute;
        let is_overdue = needs_person && self.since + MAX_EVIDENCE_DELAY <= cx.now;
        if is_stale && self.discarded < MAX_DISCARDED && !is_overdue {
            self.discarded += 1;
            return;
        }
        self.discarded = 0;

        if is_current {
            self.keep_order(cx, &mut decided.decision, probes);
        }
        if self.record.repeats_failure(&decided.decision) {
            gates::rule_out(&mut decided.decision, "it has just run, and did not help");
        }
        self.awaited
            .record_decision(&decided.decision, probes, self.record.phase);
        self.defer_or_publish(cx, decided, probes, others);
    }

    pub(in crate::schedule) fn on_evaluation_failed(&mut self, cx: &mut Context) {
        let is_review = self.activity == Activity::Reviewing;
        self.activity = Activity::Idle;
        self.is_gathering = false;
        self.discarded = 0;
        self.schedule_review(cx, None);

        // The decision that this one was to replace is better than none.
        if self.deferred.is_some() {
            return self.publish_deferred(cx);
        }
        if is_review {
            return;
        }

        self.failures = self.failures.saturating_add(1);
        if self.failures < MAX_FAILURES {
            self.decide_at(cx.now + EVIDENCE_DELAY);
        } else {
            self.query_window(cx, Purpose::Escalate);
        }
    }

    /// Sets the next review to the end of a growing interval or, if that is earlier, of a rest.
    fn schedule_review(&mut self, cx: &Context, decision: Option<&Decision>) {
        let elapsed = cx.now - self.since;
        let mut interval = delays::interval(elapsed, self.awaited.is_promising());

        // A fix is ready, and waits only for a gate. A rest has a known end; other gates are polled.
        if let Some(decision) = decision.filter(|decision| decision.may_clear()) {
            interval = match decision.clears_at().filter(|end| *end > cx.time()) {
                Some(end) => interval.min(end.since(cx.time()).max(MIN_LOOK_INTERVAL)),
                None => delays::interval(elapsed, true).min(MAX_LOOK_INTERVAL / 2),
            };
        }

        self.times.review = cx.now + interval;
    }

    fn keep_measurement(&mut self, cx: &mut Context, found: &Diagnosis) {
        cx.correlator.explain(self.id(), found);
        if !self.record.is_decided() {
            self.record.considered.record_decision(found, false);
        }

        // The evaluation takes the place of a look. The next one reads the signs for the first time.
        let soon = cx.now + MIN_LOOK_INTERVAL;
        self.times.look = self.times.look.and(Some(soon));
        self.times.measure = soon;
    }

    /// Takes the plan out of a decision whose service must wait for a dependency.
    fn keep_order(&mut self, cx: &Context, decision: &mut Decision, probes: &RecheckState) {
        let waited = self.record.considered.awaits_dependency;
        let wait = self.wait_for_dependency(cx, &probes.measurement);
        if wait.is_some() != waited {
            self.record.reconsider(Difference::Other);
        }

        if let Some(wait) = wait.filter(|_| !order::stands(decision, probes)) {
            gates::wait_for_dependency(decision, wait.reason);
        }
    }

    fn defer_or_publish(
        &mut self,
        cx: &mut Context,
        decided: Box<Decided>,
        probes: &RecheckState,
        others: OtherRuns,
    ) {
        let is_first = !self.record.is_decided() || self.record.declined_extent.is_some();
        let may_defer = is_first && cx.incident(self.id()).is_some();
        let runs = decided.decision.route == Route::Execute
            && !self.is_obsolete(cx, &decided)
            && !others.may_resolve(&probes.measurement);

        self.deferred = Some(Deferred {
            until: self.since + deferral(&decided, probes, others),
            is_unconfirmed: is_unconfirmed(&decided, probes),
            proposal: Proposal {
                decided,
                measurement: probes.measurement.clone(),
            },
        });

        // A decision that is due must not wait for the next evaluation, which may be due too.
        let is_due = self.publication_time(cx).is_some_and(|at| at <= cx.now);
        if runs || is_due || !may_defer {
            self.publish_deferred(cx);
        }
    }

    /// Returns when the deferred decision is published. A recovering incident gets time to resolve.
    pub(super) fn publication_time(&self, cx: &Context) -> Option<Instant> {
        let until = self.deferred.as_ref()?.until;
        match cx.correlator.is_recovering(self.id()) {
            true => Some(until + MAX_RECOVERY_WAIT),
            false => Some(until),
        }
    }

    /// Starts to publish a decision. It is committed or held once the window lookup returns.
    pub(super) fn publish_deferred(&mut self, cx: &mut Context) {
        if let Some(deferred) = self.deferred.take() {
            self.activity = Activity::Publishing;
            self.is_gathering = false;
            self.query_window(cx, Purpose::Publish(deferred.proposal));
        }
    }

    pub(super) fn query_window(&self, cx: &mut Context, purpose: Purpose) {
        let service = self.incident(cx).service.clone();
        let query = WindowQuery(self.id().clone(), purpose);
        cx.effects.push(Effect::QueryWindow(service, query));
    }

    pub(in crate::schedule) fn on_window(
        &mut self,
        cx: &mut Context,
        query: WindowQuery,
        window: Option<&Window>,
    ) {
        match (query.1, window) {
            (Purpose::Publish(proposal), None) => self.commit(cx, proposal),
            (Purpose::Publish(proposal), Some(window)) => self.hold(cx, proposal.decided, window),
            (Purpose::Escalate, None) => self.escalate(cx),
            (Purpose::Escalate, Some(_)) => {}

            // A held decision is no attempt, so the incident is decided from scratch.
            (Purpose::Poll, _) => {
                let held = self.record.held.as_ref().zip(window);
                if !held.is_some_and(|(held, window)| gates::is_held_by(held, window)) {
                    self.activity = Activity::Idle;
                    self.decide_at(cx.now);
                }
            }
        }
    }

    /// Stores a decision as held, and reports it once per window.
    fn hold(&mut self, cx: &mut Context, mut decided: Box<Decided>, window: &Window) {
        self.activity = Activity::Held;
        self.times.look = Some(cx.now + MIN_LOOK_INTERVAL);

        gates::hold(&mut decided.decision, window);
        let previous = self.record.hold(&decided.decision);
        self.save(cx);

        let is_new = previous.is_none_or(|previous| !gates::is_held_by(&previous, window));
        if is_new && cx.incident(self.id()).is_some() {
            cx.effects.push(Effect::ReportDecision(decided));
        }
    }

    /// Records a decision that no maintenance window holds, and reports it if it is new.
    fn commit(&mut self, cx: &mut Context, proposal: Proposal) {
        let mut decided = proposal.decided;
        self.activity = Activity::Idle;

        // A first decision is recorded in any case, so that the incident has an explanation.
        if self.is_running(cx) || self.is_obsolete(cx, &decided) {
            if self.record.is_decided() {
                self.record.held = None;
                return;
            }
            if decided.decision.route != Route::Escalate {
                gates::rule_out(&mut decided.decision, "the fault is over");
            }
        }

        if let Some(playbook) = self.record.unreported() {
            let decision = &mut decided.decision;
            let remark = reasons::relapse(playbook.as_str());
            decision.remarks.insert(0, remark);
            decision.rationale = format!(
                "The fault persists or has returned after `{playbook}` succeeded. {}",
                decision.rationale
            );
        }

        if decided.decision.proposed().is_some() {
            cx.correlator.confirm_errors(self.id());
        }

        let is_new = self.record.push(&decided);
        if is_new {
            let considered = &mut self.record.considered;
            considered.record_decision(&proposal.measurement, treats_cause(&decided.decision));
        }
        self.save(cx);

        // An incident that resolved during its evaluation must not start a run.
        if is_new && cx.incident(self.id()).is_some() {
            // The next plan is judged by itself. An incomplete rollback is still watched.
            self.success.take_if(|_| !self.record.unsettled.is_left);
            cx.effects.push(Effect::ReportDecision(decided));
        }
    }

    /// Returns whether a decision is about a fault that is over, or that a run has fixed. A fault
    /// that persists is reported as a relapse.
    fn is_obsolete(&self, cx: &Context, Decided { incident, decision }: &Decided) -> bool {
        let record = &self.record;
        let success = self.success.as_ref().filter(|_| !record.unsettled.is_left);

        // A manual run is not among the attempts, so the plan could be the one that has just run.
        let is_manual = !record.is_answered && record.ran_at.is_none();
        let is_fixed_by_hand = is_manual && success.is_some_and(|s| !s.was_skipped);
        let has_plan = treats_cause(decision) && !is_fixed_by_hand;

        // After a recovery, only what has been measured since then counts.
        if let Some(at) = self.recovered_at(cx) {
            let is_new = |s: &Symptom| {
                let is_measured = s.urgency > Urgency::None && s.kind != SymptomKind::Logged;
                is_measured && s.since > at && s.ended_at.is_none()
            };
            let mut findings = decision.chosen().into_iter().flat_map(|c| &c.findings);
            let is_confirmed = findings.any(|f| f.is_strong && f.found == Some(true));

            let has_new_plan = has_plan && is_confirmed && incident.updated_at > at;
            let has_relapsed = record.unreported().is_some() && !self.is_harmless(cx);
            return !(has_new_plan || has_relapsed || incident.symptoms.iter().any(is_new));
        }

        let has_succeeded = success.is_some_and(|s| record.is_answered || !s.was_skipped)
            || record.attention == Some(Attention::Verified);
        let asks_again = record.is_answered && decision.route == Route::Ask;
        record.is_decided() && has_succeeded && (!has_plan || asks_again)
    }

    /// Escalates an incident that no maintenance window covers.
    fn escalate(&self, cx: &mut Context) {
        let is_due = matches!(self.record.attention, Some(Attention::Due(_)));
        let Some(incident) = cx.incident(self.id()).filter(|_| is_due).cloned() else {
            return;
        };

        let reason = match cx.correlator.doubt(self.id()) {
            _ if is_about_limit(&incident) => {
                "the least urgent signals wait until other incidents end".to_owned()
            }
            _ if self.failures >= MAX_FAILURES => {
                "cannot evaluate the incident; see the node's log".to_owned()
            }
            Some(doubt) => format!("recovery is not confirmed: {doubt}"),
            None => "the incident is still open, and no playbook has fixed it".to_owned(),
        };
        cx.effects
            .push(Effect::Escalate(Box::new(incident), reason));
    }
}

/// Returns whether a decision has a plan, other than a restart for lack of a better one.
fn treats_cause(decision: &Decision) -> bool {
    decision.route > Route::Escalate && !decision.is_last_resort()
}

/// Returns whether nothing on the host confirms that the incident is a fault.
fn is_unconfirmed(Decided { incident, decision }: &Decided, probes: &RecheckState) -> bool {
    let is_only_unusual = is_transient(incident) && confidence::is_a_guess(decision);
    let is_contradicted = probes.is_contradicted && is_only_logged(incident);

    incident.urgency < Urgency::Page && (is_only_unusual || is_contradicted)
}

/// Returns how long a decision that starts no run waits for more evidence.
fn deferral(decided: &Decided, probes: &RecheckState, others: OtherRuns) -> Duration {
    if is_unconfirmed(decided, probes) {
        return OBSERVATION_PERIOD;
    }

    let incident = &decided.incident;

    // An offer pages, which is needless if the team's check allows a restart once the probes have ended.
    let fails = |e: &Event| e.kind == EventKind::CheckFailed && e.level >= Level::Error;
    let is_down = incident
        .symptoms
        .iter()
        .any(|s| s.kind == SymptomKind::Down);
    let is_checked = incident.events.iter().any(fails) && !is_down;
    let is_measuring = probes.is_top_candidate_pending || !probes.timed_out.is_empty();
    if decided.decision.is_last_resort() && is_checked && is_measuring {
        return MAX_REMEDY_WAIT + EVIDENCE_DELAY;
    }

    let is_developing =
        incident.urgency < Urgency::Page && (is_transient(incident) || is_filling(incident));
    let awaits_others = others.has_any || decided.decision.awaits_dependency();

    match probes.is_top_candidate_pending || is_developing || awaits_others {
        true => MAX_EVIDENCE_DELAY,
        false => EVIDENCE_DELAY,
    }
}
