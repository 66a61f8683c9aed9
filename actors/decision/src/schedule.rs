//! Decides when an incident is evaluated and when its decision is published.
//!
//! [`Scheduler::on`] takes the time and an [`Event`] and returns [`Effect`]s. It reads no clock and
//! performs no I/O; [`crate::actor`] is its driver. All delays are in `delays.rs`.
//!
//! Each incident has one handler, which owns its state and has one deadline. The scheduler passes
//! events to the handlers, and does what concerns several incidents. Its driver sleeps until
//! [`Scheduler::deadline`].
//!
//! An open incident is in one phase. A decision is reported only if it changes the phase or the plan.
//!
//! | Phase | Ends when | Next |
//! | --- | --- | --- |
//! | any | a decision calls for another phase | `Waiting`, `Asked`, `Running` or `Escalated` |
//! | `Asked` | the request is approved | `Running` |
//! | `Asked` | it is denied or expires | `Escalated` |
//! | `Asked` | the cause differs or the harm is over | `Watching` |
//! | `Running` | the run succeeds or is not needed | `Verifying` |
//! | `Running` | its checks decline, a guard requires approval, or it changes the cause | `Watching` |
//! | `Running` | it fails or is refused | `Escalated` |
//! | `Verifying` | the fault shows again | `Relapsed` |
//!
//! A first decision that starts no run waits for more evidence, and a maintenance window holds every
//! decision. An incident closes only after a measured recovery or a notification, or with its service.

mod attempts;
mod attention;
mod awaited;
mod considered;
pub(crate) mod delays;
mod gates;
mod handler;
mod order;
mod persistence;
mod phase;
mod record;
mod relapse;
pub(crate) mod transient;

pub use attempts::Attempts;
pub use attention::Changes;
pub use awaited::RecheckState;
pub use handler::WindowQuery;
pub use phase::Outcome;

use crate::incident::{Backlog, Change, Correlator, Doubt, Quiet, Remembered, describe};
use attention::{Ending, Unsettled};
use hale_model::decision::StepResult;
use hale_model::diagnosis::Diagnosis;
use hale_model::ledger::Window;
use hale_model::{
    Decision, Digest, Incident, IncidentId, IncidentState, Observed, ServiceName, Timestamp,
};
use handler::{Context, Handler};
use order::OtherRuns;
use record::Record;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// A decision and the incident it was made for.
#[derive(Debug, Clone, PartialEq)]
pub struct Decided {
    /// The incident as it was evaluated.
    pub incident: Incident,
    /// The decision.
    pub decision: Decision,
}

/// An incident with the decisions that explain how it was handled.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Why {
    /// The incident.
    pub incident: Incident,
    /// A description for operators.
    pub narrative: String,
    /// The decisions, oldest first. Empty during the first evaluation.
    pub decisions: Vec<Decision>,
}

/// A value to store (`Some`) or delete (`None`) under a key.
pub type Kept = (String, Option<Vec<u8>>);

/// An input of the scheduler.
#[derive(Debug)]
pub enum Event {
    /// A collection cycle finished.
    Observed(Box<Observed>),
    /// Someone has disabled or removed a service at this time, and its sensors are gone.
    Retired(ServiceName, Timestamp),
    /// The time that [`Scheduler::deadline`] returned has come.
    Deadline,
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
    /// The response to an [`Effect::ReadSigns`]. It has no digest if the signs could not be read.
    Signs(IncidentId, Option<Digest>),
    /// The response to an [`Effect::Measure`].
    Measured(IncidentId, Box<Diagnosis>),
}

/// An action for the driver, which completes each one before it starts the next.
#[derive(Debug)]
pub enum Effect {
    /// Writes and deletes these keys atomically. It is always the first effect of an event.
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
    /// Starts to read, in the background, the cheap signs on which the incident's last measurement
    /// depended. It ends in [`Event::Signs`].
    ReadSigns(IncidentId),
    /// Starts a measurement in the background. It ends in [`Event::Measured`].
    Measure(Box<Incident>),
    /// Looks up the maintenance window that covers a service, or the host. The driver delivers
    /// [`Event::Window`] before any event from elsewhere.
    QueryWindow(Option<ServiceName>, WindowQuery),
}

/// The scheduling state of one host's incidents.
#[derive(Debug)]
pub struct Scheduler {
    /// The open and the remembered incidents. An ID starts with a timestamp, so the oldest is first.
    handlers: BTreeMap<IncidentId, Handler>,
    context: Context,
    /// The ended incidents that have a row in the local store.
    stored_endings: BTreeSet<Remembered>,
    /// Stored incidents that are open but unknown to the correlator. The first cycle closes them.
    lost: Vec<Incident>,
}

impl Scheduler {
    /// Creates a scheduler from persisted state.
    fn new(now: Instant, correlator: Correlator, records: Vec<Record>) -> Self {
        let context = Context::new(now, correlator);

        let mut handlers = BTreeMap::new();
        let mut lost = vec![];
        for record in records {
            let id = record.incident.id.clone();
            if record.incident.resolved_at.is_none() && context.incident(&id).is_none() {
                lost.push(record.incident.clone());
            }
            handlers.insert(id, Handler::new(now, record));
        }

        for incident in context.correlator.open() {
            let entry = handlers.entry(incident.id.clone());
            let handler = entry.or_insert_with(|| Handler::new(now, Record::new(incident)));
            handler.resume(now);
        }

        Self {
            handlers,
            context,
            stored_endings: BTreeSet::new(),
            lost,
        }
    }

    /// Handles an event and returns the effects to perform, in order.
    pub fn on(&mut self, now: Instant, event: Event) -> Vec<Effect> {
        self.context.now = now;
        let changes_correlator = matches!(event, Event::CausesFound(_));
        self.route(event);

        // An event can make a task of any incident due, or move its deadline.
        self.each_open(Handler::advance);

        // What is reported must survive a restart, so it is saved first.
        let mut effects = std::mem::take(&mut self.context.effects);
        if changes_correlator || !self.context.unsaved.is_empty() {
            effects.insert(0, Effect::Save(self.writes()));
        }
        effects
    }

    /// Returns the earliest deadline of all incidents. Every event can change it.
    pub fn deadline(&self) -> Option<Instant> {
        self.handlers.values().filter_map(Handler::deadline).min()
    }

    /// Returns the current form of an open or remembered incident.
    pub fn incident(&self, id: &IncidentId) -> Option<Incident> {
        let handler = self.handlers.get(id)?;
        Some(handler.incident(&self.context).clone())
    }

    /// Returns the number of signals that wait for an incident.
    pub fn backlog(&self) -> Backlog {
        self.context.correlator.backlog()
    }

    /// Returns all remembered incidents, newest first.
    pub fn incidents(&self) -> Vec<Incident> {
        let handlers = self.handlers.values().rev();
        handlers
            .map(|handler| handler.incident(&self.context).clone())
            .collect()
    }

    /// Returns an incident with its decisions, including a held or deferred one.
    pub fn why(&self, id: &IncidentId) -> Option<Why> {
        let handler = self.handlers.get(id)?;
        let incident = handler.incident(&self.context).clone();

        Some(Why {
            narrative: describe::narrative(&incident),
            incident,
            decisions: handler.decisions().cloned().collect(),
        })
    }

    fn route(&mut self, event: Event) {
        match event {
            Event::Deadline => {}
            Event::IndexReady => self.context.has_index = true,
            Event::CausesFound(found) => self.context.correlator.reset_recurrences(found),
            Event::Observed(observed) => self.on_cycle(&observed),
            Event::Retired(service, at) => self.on_retired(&service, at),

            Event::Evaluated(decided, probes) => {
                let records = self.handlers.values().map(Handler::record);
                let others = OtherRuns::of(records, &decided);
                let id = decided.incident.id.clone();
                self.with(&id, |h, cx| h.on_evaluated(cx, decided, &probes, others));
            }
            Event::EvaluationFailed(id) => self.with(&id, Handler::on_evaluation_failed),
            Event::Window(query, window) => {
                let id = query.incident().clone();
                self.with(&id, |h, cx| h.on_window(cx, query, window.as_deref()));
            }
            Event::Signs(id, signs) => self.with(&id, |h, cx| h.on_signs(cx, signs)),
            Event::Measured(id, found) => self.with(&id, |h, cx| h.on_measured(cx, &found)),

            Event::Answered(id) => self.with_open(&id, Handler::on_answered),
            Event::RunStarted(id) => self.with_open(&id, Handler::on_run_started),
            Event::Changes(id, changes) => self.with_open(&id, |h, cx| h.on_changes(cx, changes)),
            Event::Verified(id) => self.with_open(&id, Handler::on_verified),
            Event::Notified(id) => self.with_open(&id, Handler::on_notified),
            Event::Ended(id, outcome) => self.on_outcome(&id, &outcome),
        }
    }

    fn on_outcome(&mut self, id: &IncidentId, outcome: &Outcome) {
        self.with_open(id, |handler, cx| handler.on_outcome(cx, outcome));

        // A freed disk or a restarted database may have been what blocked another service.
        if matches!(outcome, Outcome::Succeeded | Outcome::Progressed) {
            let record = self.handlers.get(id).map(Handler::record);
            let step = record.and_then(|record| record.step(StepResult::Progressed));
            self.each_open(|other, cx| {
                if other.id() != id {
                    other.on_other_repair(cx, id, step.as_ref());
                }
            });
        }
    }

    fn on_cycle(&mut self, observed: &Observed) {
        let now = self.context.now;
        self.context.set_time(observed.at);

        let mut has_ending = false;
        let mut has_fix = false;
        for change in self.correlate(observed) {
            let incident = change.incident();
            let entry = self.handlers.entry(incident.id.clone());
            let handler = entry.or_insert_with(|| Handler::new(now, Record::new(incident)));

            let has_ended = matches!(change, Change::Resolved(_) | Change::Closed(..));
            has_ending |= has_ended;
            has_fix |= has_ended && handler.record().ran_at.is_some();
            handler.on_change(&mut self.context, change);
        }

        self.each_open(|handler, cx| {
            if has_ending {
                handler.on_other_ending(cx, has_fix);
            }
            handler.on_cycle(cx, observed);
        });
    }

    fn on_retired(&mut self, service: &ServiceName, at: Timestamp) {
        // A run that has left changes behind still needs a person.
        let is_settled = |handler: &Handler| handler.record().unsettled == Unsettled::default();
        let is_over = |incident: &Incident| {
            incident.service.as_ref() == Some(service)
                && self.handlers.get(&incident.id).is_some_and(is_settled)
        };
        for incident in self.context.correlator.end(at, is_over) {
            let id = incident.id.clone();
            let change = Change::Closed(incident, Doubt::Retired);
            self.with(&id, |handler, cx| handler.on_change(cx, change));
        }
    }

    /// Passes a cycle to the correlator, and keeps open the incidents that may not end yet.
    fn correlate(&mut self, observed: &Observed) -> Vec<Change> {
        let mut doubts = BTreeMap::new();
        let may_end = |id: &IncidentId, quiet: &Quiet| {
            let handler = self.handlers.get(id);
            match handler.map_or(Ending::NotYet, |handler| handler.ending(quiet)) {
                Ending::NotYet => false,
                Ending::Recovered => true,
                Ending::Doubtful(doubt) => {
                    doubts.insert(id.clone(), doubt);
                    true
                }
            }
        };
        let correlator = &mut self.context.correlator;
        let changes = correlator.on_guarded(observed.at, observed, may_end);

        let qualified = changes.into_iter().map(|change| match change {
            Change::Resolved(incident) => match doubts.remove(&incident.id) {
                Some(doubt) => Change::Closed(incident, doubt),
                None => Change::Resolved(without_symptoms(incident, observed.at)),
            },
            other => other,
        });

        let lost = std::mem::take(&mut self.lost).into_iter().map(|incident| {
            let closed = Incident {
                state: IncidentState::Resolved,
                resolved_at: Some(observed.at),
                updated_at: observed.at,
                ..incident
            };
            Change::Closed(closed, Doubt::StateLost)
        });
        lost.chain(qualified).collect()
    }

    /// Passes an event to an incident's handler. Work that outlasts its incident is still recorded.
    fn with(&mut self, id: &IncidentId, handle: impl FnOnce(&mut Handler, &mut Context)) {
        if let Some(handler) = self.handlers.get_mut(id) {
            handle(handler, &mut self.context);
        }
    }

    fn with_open(&mut self, id: &IncidentId, handle: impl FnOnce(&mut Handler, &mut Context)) {
        if self.context.incident(id).is_some() {
            self.with(id, handle);
        }
    }

    fn each_open(&mut self, mut handle: impl FnMut(&mut Handler, &mut Context)) {
        let open = self.context.correlator.open();
        for id in Vec::from_iter(open.map(|incident| incident.id.clone())) {
            self.with(&id, &mut handle);
        }
    }
}

/// Ends the symptoms that have outlasted a measured recovery, such as log lines.
fn without_symptoms(mut incident: Incident, at: Timestamp) -> Incident {
    for symptom in &mut incident.symptoms {
        symptom.ended_at.get_or_insert(at);
    }
    incident
}

#[cfg(test)]
mod tests;
