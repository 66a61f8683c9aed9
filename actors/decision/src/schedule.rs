//! Decides when an incident is evaluated and when its decision is published.
//!
//! [`Scheduler::on`] takes the time and an [`Event`] and returns [`Effect`]s. It reads no clock and
//! performs no I/O; [`crate::actor`] is its driver. All delays are in `delays.rs`.
//!
//! | Event | Transition |
//! | --- | --- |
//! | incident opens or changes | Evaluate, unless it is held, being remediated or out of decisions. |
//! | an outage joins a lesser incident | Evaluate, without the earlier decisions and attempts. |
//! | checks pass again | Postpone re-evaluations and pending probes, for at most 60 s. |
//! | harm is over, incident stays open | Withdraw its request; publish only what concerns another fault. |
//! | harm returns after that | Evaluate, without the earlier decisions and attempts. |
//! | incident resolves | Drop its deferred decision. If a run fixed it, evaluate the others. |
//! | evaluation ends, incident changed | Discard the result and evaluate again, at most twice. |
//! | evaluation ends, a run can start | Publish. |
//! | evaluation ends, no run | Defer if it is the first decision or follows a decline; else publish. |
//! | evaluation fails | Publish the decision that it was to replace; else retry twice, then escalate. |
//! | publishing in a maintenance window | Hold the decision; evaluate again after the window. |
//! | playbook declined | Evaluate now, and once more on [`Timer::DeclinedRetry`]. |
//! | playbook gave up | Evaluate on [`Timer::Fallback`]. |
//! | run was ineffective | Evaluate, preferring another playbook. |
//! | run succeeded, fault persists or returns | Evaluate, and report the result in any case. |
//! | run was skipped, fault returns | Evaluate; the same playbook may run. |
//! | signals stop, recovery not measured | Stay open until a person is notified, then close. |
//! | signals stop, changes are pending or were left | Stay open. |
//! | a notification is overdue | Escalate on [`Timer::Escalate`]. |
//! | pending probe is due | Evaluate; use the result only if that probe now matches. |
//! | operator responded | Stop running pending probes. |
//! | a run is approved or holds its lease | Publish nothing until it ends. |
//! | plan was withheld | Evaluate without it, and with it again on [`Timer::WithheldRetry`]. |
//! | a dependency fails, or has recovered | Evaluate; a decision has no plan until the service's turn. |
//! | measured cause differs | Evaluate, also after an escalation, a request or a failed run. |

pub(crate) mod attempts;
mod attention;
mod changes;
mod delays;
mod evaluation;
mod incident_store;
mod maintenance;
mod order;
mod persistence;
mod post_check;
mod recheck;
mod record;
mod recovering;
mod remeasure;
pub(crate) mod search;
pub(crate) mod transient;
mod worsening;

pub use attempts::Attempts;
pub use changes::Changes;
pub use delays::Timer;
pub use incident_store::Why;
pub use maintenance::WindowQuery;
pub use recheck::RecheckState;

use crate::incident::{Backlog, Change, Correlator, Remembered, is_about_limit};
use attention::Attention;
use changes::Unsettled;
use delays::{DECLINED_RETRY_DELAY, FALLBACK_DELAY, MAX_RUN_TIME, RUN_GRACE_PERIOD};
use hale_model::decision::Withheld;
use hale_model::diagnosis::Diagnosis;
use hale_model::ledger::Window;
use hale_model::{
    Decision, Digest, Incident, IncidentId, Observed, PlaybookName, ServiceName, Timestamp,
};
use incident_store::IncidentStore;
use post_check::PostCheck;
use recheck::Recheck;
use record::Record;
use remeasure::Watch;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// A decision and the incident it was made for.
#[derive(Debug, Clone, PartialEq)]
pub struct Decided {
    /// The incident as it was evaluated.
    pub incident: Incident,
    /// The decision.
    pub decision: Decision,
}

/// A value to store (`Some`) or delete (`None`) under a key.
pub type Kept = (String, Option<Vec<u8>>);

/// An input of the scheduler.
#[derive(Debug)]
pub enum Event {
    /// A collection cycle finished.
    Observed(Box<Observed>),
    /// A playbook index is available, so evaluations can start.
    IndexReady,
    /// Root causes were fixed, by incident signature. Earlier incidents are no longer recurrences.
    CausesFound(BTreeMap<Digest, Timestamp>),
    /// An [`Effect::Evaluate`] produced a decision.
    Evaluated(Box<Decided>, RecheckState),
    /// An [`Effect::Evaluate`] failed.
    EvaluationFailed(IncidentId),
    /// The response to an [`Effect::QueryWindow`].
    Window(WindowQuery, Option<Box<Window>>),
    /// A timer of an [`Effect::StartTimer`] expired.
    Timer(IncidentId, Timer),
    /// A run has acquired its lease.
    RunStarted(IncidentId),
    /// Precedes the outcome of such a run.
    RunEnded(IncidentId),
    /// The chosen playbook's pre-checks failed; it changed nothing.
    Declined(IncidentId),
    /// The chosen playbook escalated before its first step.
    GaveUp(IncidentId),
    /// Precedes [`Event::GaveUp`] if a run of this playbook had started.
    Refused(IncidentId, PlaybookName),
    /// The chosen playbook ran without effect.
    Ineffective(IncidentId),
    /// The chosen playbook ran and succeeded.
    Succeeded(IncidentId),
    /// Follows [`Event::Succeeded`] if the playbook has a verification, which then passed.
    Verified(IncidentId),
    /// The run changed nothing, because the service seemed to have recovered.
    Skipped(IncidentId),
    /// A person was notified that the incident needs them, or denied its plan. An approval request
    /// counts only once it has ended.
    Notified(IncidentId),
    /// A run that has a rollback starts to change the host, or has ended.
    Changes(IncidentId, Changes),
    /// An operator approved or denied a request.
    Answered(IncidentId),
    /// Follows [`Event::Answered`] if the request was denied.
    Denied(IncidentId),
    /// No approval was requested for the chosen playbook, because it could not have run.
    Withheld(IncidentId, Withheld),
    /// A guard stopped the run, and an approval request follows.
    NeedsApproval(IncidentId),
    /// The response to an [`Effect::Measure`].
    Measured(IncidentId, Box<Diagnosis>),
}

/// An action for the driver, which completes each one before it starts the next.
#[derive(Debug)]
pub enum Effect {
    /// Writes and deletes these keys atomically.
    Save(Vec<Kept>),
    /// Reports a change of an incident.
    ReportChange(Box<Change>),
    /// Reports a decision.
    ReportDecision(Box<Decided>),
    /// Reports that the harm of an incident that is still open was over at this time.
    ReportRecovery(IncidentId, Timestamp),
    /// Logs that the fault persists or has returned after a successful run.
    ReportStillFailing(IncidentId),
    /// Escalates an incident for this reason, unless its run or approval request is in progress.
    Escalate(Box<Incident>, String),
    /// Starts an evaluation in the background. It ends in [`Event::Evaluated`] or
    /// [`Event::EvaluationFailed`].
    Evaluate(Box<Incident>, Attempts),
    /// Starts a measurement in the background. It ends in [`Event::Measured`].
    Measure(Box<Incident>),
    /// Looks up the maintenance window that covers a service, or the host. Always the last effect;
    /// [`Event::Window`] must be the next event.
    QueryWindow(Option<ServiceName>, WindowQuery),
    /// Delivers [`Event::Timer`] after the delay.
    StartTimer(IncidentId, Timer, Duration),
}

/// The scheduling state of one host's incidents.
#[derive(Debug)]
pub struct Scheduler {
    correlator: Correlator,
    store: IncidentStore,
    /// The ended incidents that have a row in the local store.
    stored_endings: BTreeSet<Remembered>,
    /// Has an entry only for incidents that wait for something.
    states: BTreeMap<IncidentId, IncidentState>,
    has_index: bool,
    /// The time of the last collection cycle.
    observed_at: Timestamp,
    /// Stored incidents that are open but unknown to the correlator. The first cycle closes them.
    lost: Vec<Incident>,
    /// The effects of the event being handled.
    effects: Vec<Effect>,
}

/// The volatile state of one incident. Everything that survives a restart is in its [`Record`].
#[derive(Debug, Default, PartialEq)]
struct IncidentState {
    /// An evaluation was requested before the first index was built.
    awaits_index: bool,
    /// The evaluation in progress. There is at most one.
    evaluation: Option<Evaluation>,
    /// Consecutive results that were discarded because the incident had changed.
    discarded: u32,
    /// Consecutive evaluations that failed.
    failures: u32,
    /// Start of the first evaluation since the last published decision.
    started_at: Option<Instant>,
    /// A decision that starts no run and waits for more evidence.
    deferred: Option<Deferred>,
    /// The deferred decision that an evaluation is to replace. Published if the evaluation fails.
    superseded: Option<Box<Decided>>,
    /// A maintenance window holds the incident.
    is_held: bool,
    /// Since when its failed checks have been passing again.
    recovering_since: Option<Instant>,
    /// Since when the node of a dependency has not responded.
    silent_since: Option<Instant>,
    /// A re-evaluation waits to see whether the incident resolves.
    is_postponed: bool,
    recheck: Option<Recheck>,
    post_check: Option<PostCheck>,
    watch: Option<Watch>,
    /// What the latest evaluation that counts has measured.
    measurement: Diagnosis,
    /// A guard has turned the last decision's run into an approval request.
    needs_approval: bool,
    /// When an operator responded, until the outcome is reported.
    answered_at: Option<Instant>,
    /// When a run acquired its lease, until it ends.
    run_started_at: Option<Instant>,
    /// The time in the last [`Effect::ReportRecovery`].
    reported_recovery: Option<Timestamp>,
    /// How often withheld plans were tried again.
    withheld_retries: usize,
    /// A [`Timer::WithheldRetry`] is outstanding.
    awaits_withheld_retry: bool,
}

impl IncidentState {
    /// Returns whether a run holds its lease, or was approved and is about to.
    fn is_running(&self, now: Instant) -> bool {
        let is_within = |at: Option<Instant>, limit: Duration| {
            at.is_some_and(|at| now.saturating_duration_since(at) < limit)
        };
        is_within(self.answered_at, RUN_GRACE_PERIOD)
            || is_within(self.run_started_at, MAX_RUN_TIME)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Evaluation {
    /// Another evaluation was requested after this one started.
    is_stale: bool,
    /// It was started only to run pending probes.
    is_recheck: bool,
}

#[derive(Debug, PartialEq)]
struct Deferred {
    deadline: Instant,
    /// Nothing on the host confirms that the incident is a fault.
    is_unconfirmed: bool,
    decided: Box<Decided>,
}

impl Scheduler {
    /// Creates a scheduler from persisted state. Open incidents that are undecided or held are
    /// evaluated once an index is ready; the others are probed once for pending conditions.
    fn new(now: Instant, correlator: Correlator, records: Vec<Record>) -> Self {
        let mut store = IncidentStore::new(records);
        let mut lost = store.list(std::iter::empty());
        lost.retain(|i| i.resolved_at.is_none() && correlator.open().all(|open| open.id != i.id));
        correlator.open().for_each(|open| store.adopt(open));
        let restored = |incident: &Incident| {
            let id = &incident.id;
            let is_verified = store.attention(id) == Some(Attention::Verified);
            let is_pending = store.held(id).is_some() || store.unreported(id).is_some();
            let state = IncidentState {
                awaits_index: !store.is_decided(id) || is_pending,
                post_check: (is_verified || store.unsettled(id).is_left)
                    .then(|| PostCheck::new(now, false)),
                recheck: (!is_about_limit(incident)).then(|| Recheck::new(now)),
                ..IncidentState::default()
            };
            (id.clone(), state)
        };
        Self {
            states: correlator.open().map(restored).collect(),
            correlator,
            store,
            stored_endings: BTreeSet::new(),
            has_index: false,
            observed_at: Timestamp::default(),
            lost,
            effects: vec![],
        }
    }

    /// Handles an event and returns the effects to perform, in order.
    pub fn on(&mut self, now: Instant, event: Event) -> Vec<Effect> {
        if let Event::Declined(id)
        | Event::GaveUp(id)
        | Event::Ineffective(id)
        | Event::Succeeded(id)
        | Event::Skipped(id)
        | Event::Denied(id) = &event
        {
            self.on_outcome(id);
        }
        match event {
            Event::Measured(id, measurement) => self.on_measured(now, &id, &measurement),
            Event::RunStarted(id) => {
                let has_plan = self.is_open(&id) && self.store.is_decided(&id);
                self.state(&id).run_started_at = has_plan.then_some(now);
            }
            Event::RunEnded(id) => self.on_outcome(&id),
            Event::Withheld(id, plan) => self.on_withheld(now, &id, plan),
            Event::NeedsApproval(id) => self.state(&id).needs_approval = self.is_open(&id),
            Event::Denied(id) => {
                let writes = self.store.mark_denied(&id);
                self.save(writes);
            }
            Event::Observed(observed) => self.on_cycle(now, &observed),
            Event::IndexReady => self.on_index_ready(now),
            Event::CausesFound(found) => {
                self.correlator.reset_recurrences(found);
                self.save(vec![]);
            }
            Event::Evaluated(decided, probes) => self.on_evaluated(now, decided, &probes),
            Event::EvaluationFailed(id) => self.on_evaluation_failed(&id),
            Event::Window(query, window) => self.on_window(now, query, window.as_deref()),
            Event::Timer(id, timer) => self.on_timer(now, &id, timer),
            Event::Declined(id) => {
                let current = self.incident(&id);
                self.store.mark_declined(&id, current.as_ref());
                self.evaluate(now, &id);
                self.start_timer(&id, Timer::DeclinedRetry, DECLINED_RETRY_DELAY);
            }
            Event::Refused(id, playbook) => self.store.mark_refused(&id, playbook),
            Event::GaveUp(id) => {
                self.store.mark_gave_up(&id);
                self.start_timer(&id, Timer::Fallback, FALLBACK_DELAY);
            }
            Event::Ineffective(id) => {
                self.store.mark_ineffective(&id);
                self.evaluate(now, &id);
            }
            Event::Changes(id, changes) => self.on_changes(now, &id, changes),
            Event::Succeeded(id) => {
                self.set_unsettled(&id, Unsettled::default());
                self.state(&id).post_check = Some(PostCheck::new(now, false));
            }
            Event::Skipped(id) => self.state(&id).post_check = Some(PostCheck::new(now, true)),
            Event::Verified(id) => {
                // A decision since `Succeeded` has ended the post-check, which alone revokes this.
                let check = &mut self.state(&id).post_check;
                check.get_or_insert(PostCheck::new(now, false));
                self.correlator.confirm_recovery(&id);
                self.set_attention(&id, Attention::Verified);
            }
            Event::Notified(id) => self.set_attention(&id, Attention::Notified),
            Event::Answered(id) => {
                let has_plan = self.is_open(&id) && self.store.is_decided(&id);
                self.state(&id).answered_at = has_plan.then_some(now);
                let writes = self.store.mark_answered(&id);
                self.save(writes);
            }
        }
        let idle = IncidentState::default();
        self.states.retain(|_, state| *state != idle);
        std::mem::take(&mut self.effects)
    }

    /// Returns the current form of an open or remembered incident.
    pub fn incident(&self, id: &IncidentId) -> Option<Incident> {
        let open = self.open_incident(id);
        open.or_else(|| self.store.incident(id)).cloned()
    }

    /// Returns the number of signals that wait for an incident.
    pub fn backlog(&self) -> Backlog {
        self.correlator.backlog()
    }

    /// Returns all remembered incidents, newest first.
    pub fn incidents(&self) -> Vec<Incident> {
        self.store.list(self.correlator.open())
    }

    /// Returns an incident with its decisions, including a deferred one.
    pub fn why(&self, id: &IncidentId) -> Option<Why> {
        let mut why = self.store.why(self.incident(id)?);
        let deferred = self.deferred(id).map(|d| d.decided.decision.clone());
        why.decisions.extend(deferred);
        Some(why)
    }

    fn on_cycle(&mut self, now: Instant, observed: &Observed) {
        self.observed_at = observed.at;
        let changes = self.correlate(observed);
        self.track_recoveries(now);
        if !changes.is_empty() {
            let writes = changes.iter().flat_map(|c| self.store.put(c.incident()));
            let writes = writes.collect();
            self.save(writes);
        }
        for change in changes {
            let id = change.incident().id.clone();
            let is_resolved = matches!(change, Change::Resolved(_) | Change::Closed(..));
            self.effects.push(Effect::ReportChange(Box::new(change)));
            if is_resolved {
                self.on_resolved(now, &id);
            } else {
                self.on_changed(now, &id);
            }
        }
        self.report_recoveries(now);
        self.start_watches(now);
        self.run_postponed(now);
        self.run_post_checks(now, observed);
        self.run_rechecks(now);
        self.run_escalations(observed.at);
    }

    fn on_resolved(&mut self, now: Instant, id: &IncidentId) {
        // An evaluation in progress is still recorded, and `Timer::Window` ends a hold.
        let state = self.state(id);
        *state = IncidentState {
            evaluation: state.evaluation,
            is_held: state.is_held,
            ..IncidentState::default()
        };
        if !self.store.has_run(id) {
            return;
        }
        // The fault that was just fixed may have blocked the remediation of other incidents.
        let mut open: Vec<IncidentId> = self.correlator.open().map(|i| i.id.clone()).collect();
        // Those whose checks pass again need none, and would run the probes of every candidate.
        open.retain(|other| !self.correlator.is_recovering(other));
        for other in open {
            if self.store.allow_retry(&other) || self.deferred(&other).is_some() {
                self.evaluate(now, &other);
            }
        }
    }

    fn on_index_ready(&mut self, now: Instant) {
        self.has_index = true;
        for id in self.tracked_ids() {
            if std::mem::take(&mut self.state(&id).awaits_index) {
                self.evaluate(now, &id);
            }
        }
    }

    fn on_timer(&mut self, now: Instant, id: &IncidentId, timer: Timer) {
        match timer {
            Timer::Publish => self.on_deadline(now, id),
            Timer::Reevaluate => {
                if self.deferred(id).is_some() {
                    self.reevaluate(now, id);
                }
            }
            Timer::DeclinedRetry => {
                if self.store.take_declined_retry(id) {
                    self.evaluate(now, id);
                }
            }
            Timer::Measure => self.on_measurement_due(now, id),
            Timer::WithheldRetry => self.retry_withheld(now, id),
            Timer::Fallback => self.evaluate(now, id),
            Timer::Window => self.poll_window(id),
            Timer::Escalate => self.request_escalation(id),
        }
    }

    /// Starts an evaluation for each incident whose pending probes are due.
    fn run_rechecks(&mut self, now: Instant) {
        for id in self.tracked_ids() {
            let is_answered = self.store.is_answered(&id);
            let Some(incident) = self.open_incident(&id).filter(|_| !is_answered).cloned() else {
                self.state(&id).recheck = None;
                continue;
            };
            if self.is_about_to_resolve(now, &id) {
                continue;
            }
            let state = self.state(&id);
            let is_due = state.recheck.as_mut().is_some_and(|r| r.take_turn(now));
            if is_due && state.evaluation.is_none() && self.has_index && !self.store.has_run(&id) {
                let recheck = Evaluation {
                    is_recheck: true,
                    ..Evaluation::default()
                };
                self.start_evaluation(incident, recheck);
            }
        }
    }

    fn state(&mut self, id: &IncidentId) -> &mut IncidentState {
        self.states.entry(id.clone()).or_default()
    }

    fn tracked_ids(&self) -> Vec<IncidentId> {
        self.states.keys().cloned().collect()
    }

    fn deferred(&self, id: &IncidentId) -> Option<&Deferred> {
        self.states.get(id)?.deferred.as_ref()
    }

    fn open_incident(&self, id: &IncidentId) -> Option<&Incident> {
        self.correlator.open().find(|i| i.id == *id)
    }

    fn is_open(&self, id: &IncidentId) -> bool {
        self.open_incident(id).is_some()
    }

    fn start_timer(&mut self, id: &IncidentId, timer: Timer, delay: Duration) {
        let effect = Effect::StartTimer(id.clone(), timer, delay);
        self.effects.push(effect);
    }

    /// Persists the record of the incident that a decision was made for.
    fn save_record(&mut self, decided: &Decided) {
        let current = self.incident(&decided.incident.id);
        let incident = current.as_ref().unwrap_or(&decided.incident);
        let writes = self.store.put(incident);
        self.save(writes);
    }
}

#[cfg(test)]
mod tests;
