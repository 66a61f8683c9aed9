//! Decides when an incident is evaluated and when its decision is published.
//!
//! [`Scheduler::on`] takes the time and an [`Event`] and returns [`Effect`]s. It reads no clock and
//! performs no I/O; [`crate::actor`] is its driver. All delays are in `delays.rs`.
//!
//! An open incident is in one phase. It is evaluated when its signals change, when a plan ends without
//! a fix, and when the loop in `look.rs` finds a reason. A decision is reported only if it changes the
//! phase or the plan.
//!
//! | Phase | Ends when | Next |
//! | --- | --- | --- |
//! | any | a decision calls for another phase | `Waiting`, `Asked`, `Running` or `Escalated` |
//! | `Asked` | the request is approved | `Running` |
//! | `Asked` | it is denied or expires | `Escalated` |
//! | `Asked` | its plan could not run, the cause differs or the harm is over | `Watching` |
//! | `Running` | the run succeeds or is not needed | `Verifying` |
//! | `Running` | its checks decline | `Watching` |
//! | `Running` | a guard requires approval | `Asked` |
//! | `Running` | it fails or is refused | `Escalated` |
//! | `Verifying` | the fault shows again | `Relapsed` |
//!
//! A first decision that starts no run waits for more evidence, and a maintenance window holds every
//! decision. An incident closes only after a measured recovery or a notification.

pub(crate) mod attempts;
mod attention;
mod changes;
pub(crate) mod delays;
mod evaluation;
mod incident_store;
mod look;
mod maintenance;
mod order;
mod persistence;
mod phase;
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
pub use phase::Outcome;
pub use recheck::RecheckState;

use crate::incident::{Backlog, Change, Correlator, Remembered, is_about_limit};
use attention::Attention;
use delays::{MAX_RUN_TIME, RUN_GRACE_PERIOD};
use hale_model::diagnosis::Diagnosis;
use hale_model::ledger::Window;
use hale_model::{Decision, Digest, Incident, IncidentId, Observed, ServiceName, Timestamp};
use incident_store::IncidentStore;
use look::Look;
use phase::Phase;
use post_check::PostCheck;
use recheck::Recheck;
use record::Record;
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
    /// A run has started.
    RunStarted(IncidentId),
    /// The executor has finished with a decision.
    Ended(IncidentId, Outcome),
    /// Accompanies [`Outcome::Succeeded`] if the playbook has a verification, which then passed.
    Verified(IncidentId),
    /// A person was notified that the incident needs them, or denied its plan. An approval request
    /// counts only once it has ended.
    Notified(IncidentId),
    /// A run that has a rollback starts to change the host, or has ended.
    Changes(IncidentId, Changes),
    /// An operator approved or denied a request.
    Answered(IncidentId),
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
    look: Option<Look>,
    /// What the latest evaluation that counts has measured.
    measurement: Diagnosis,
    /// Until when an approved or started run keeps decisions back, if no outcome is reported.
    runs_until: Option<Instant>,
    /// The time in the last [`Effect::ReportRecovery`].
    reported_recovery: Option<Timestamp>,
}

impl IncidentState {
    fn is_running(&self, now: Instant) -> bool {
        self.runs_until.is_some_and(|until| now < until)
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
        for open in correlator.open() {
            store.record(open);
        }
        let restored = |incident: &Incident| {
            let id = &incident.id;
            let is_verified = store.attention(id) == Some(Attention::Verified);
            let is_pending = store.held(id).is_some() || store.phase(id) == Phase::Relapsed;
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
        match event {
            Event::Measured(id, measurement) => self.on_measured(now, &id, &measurement),
            Event::RunStarted(id) => {
                if self.expect_run(&id, now + MAX_RUN_TIME)
                    && let Some(record) = self.store.get_mut(&id)
                {
                    record.enter(Phase::Running);
                }
            }
            Event::Ended(id, outcome) => self.on_outcome(now, &id, &outcome),
            Event::Observed(observed) => self.on_cycle(now, &observed),
            Event::IndexReady => self.on_index_ready(now),
            Event::CausesFound(found) => {
                self.correlator.reset_recurrences(found);
                self.save(vec![]);
            }
            Event::Evaluated(decided, probes) => self.on_evaluated(now, decided, &probes),
            Event::EvaluationFailed(id) => self.on_evaluation_failed(now, &id),
            Event::Window(query, window) => self.on_window(now, query, window.as_deref()),
            Event::Timer(id, Timer::Publish) => self.on_deadline(now, &id),
            Event::Timer(id, Timer::Look(due)) => self.on_look(now, &id, due),
            Event::Timer(id, Timer::Escalate) => self.request_escalation(&id),
            Event::Changes(id, changes) => self.on_changes(now, &id, changes),
            Event::Verified(id) => {
                // A decision since `Succeeded` has ended the post-check, which alone revokes this.
                let check = &mut self.state(&id).post_check;
                check.get_or_insert(PostCheck::new(now, false));
                self.correlator.confirm_recovery(&id);
                self.set_attention(&id, Attention::Verified);
            }
            Event::Notified(id) => self.set_attention(&id, Attention::Notified),
            Event::Answered(id) => {
                self.expect_run(&id, now + RUN_GRACE_PERIOD);
                self.update(&id, Record::answer);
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
        for id in Vec::from_iter(self.correlator.open().map(|i| i.id.clone())) {
            if self.state(&id).look.is_none() {
                self.look_soon(now, &id);
            }
        }
        self.run_postponed(now);
        self.run_post_checks(now, observed);
        self.run_escalations(observed.at);
    }

    fn on_resolved(&mut self, now: Instant, id: &IncidentId) {
        // An evaluation in progress is still recorded.
        let state = self.state(id);
        *state = IncidentState {
            evaluation: state.evaluation,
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
            if self
                .store
                .get_mut(&other)
                .is_some_and(Record::forget_attempts)
                || self.deferred(&other).is_some()
            {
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

    /// Keeps decisions back during a run. Returns false if the incident is closed or undecided.
    fn expect_run(&mut self, id: &IncidentId, until: Instant) -> bool {
        let has_plan = self.is_open(id) && self.store.is_decided(id);
        let state = self.state(id);
        state.runs_until = state.runs_until.max(has_plan.then_some(until));
        has_plan
    }

    /// Changes and persists the record of an open incident.
    fn update(&mut self, id: &IncidentId, change: impl FnOnce(&mut Record)) {
        if let Some(incident) = self.open_incident(id).cloned() {
            change(self.store.record(&incident));
            let writes = self.store.put(&incident);
            self.save(writes);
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
