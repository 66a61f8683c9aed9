//! Holds decisions while a maintenance window covers their incident.
//!
//! A held decision is stored apart from the incident's other decisions. It does not count as an
//! attempt, so the incident is decided from scratch when the window is over.

use super::{Decided, Effect, Scheduler};
use hale_model::decision::{Limit, MAINTENANCE_GATE};
use hale_model::ledger::Window;
use hale_model::{Decision, Gate, IncidentId, Route};
use std::time::Instant;

/// The operation that waits for a window lookup. The driver returns it with the response.
#[derive(Debug)]
pub struct WindowQuery(Purpose);

#[derive(Debug)]
enum Purpose {
    Publish {
        decided: Box<Decided>,
        then_evaluate: bool,
    },
    Poll(IncidentId),
    Escalate(IncidentId),
}

impl Scheduler {
    /// Starts publishing a decision. It is committed or held once the window lookup returns.
    pub(super) fn publish(&mut self, decided: Box<Decided>, then_evaluate: bool) {
        let state = self.state(&decided.incident.id);
        state.started_at = None;
        state.superseded = None;
        let service = decided.incident.service.clone();
        let query = WindowQuery(Purpose::Publish {
            decided,
            then_evaluate,
        });
        self.effects.push(Effect::QueryWindow(service, query));
    }

    pub(super) fn poll_window(&mut self, id: &IncidentId) {
        if let Some(service) = self.open_incident(id).map(|i| i.service.clone()) {
            let query = WindowQuery(Purpose::Poll(id.clone()));
            self.effects.push(Effect::QueryWindow(service, query));
        }
    }

    /// Starts escalating an incident. Nothing happens if the lookup finds a window.
    pub(super) fn request_escalation(&mut self, id: &IncidentId) {
        if let Some(service) = self.open_incident(id).map(|i| i.service.clone()) {
            let query = WindowQuery(Purpose::Escalate(id.clone()));
            self.effects.push(Effect::QueryWindow(service, query));
        }
    }

    pub(super) fn on_window(&mut self, now: Instant, query: WindowQuery, window: Option<&Window>) {
        match query.0 {
            Purpose::Publish {
                decided,
                then_evaluate,
            } => {
                let id = decided.incident.id.clone();
                match window {
                    Some(window) => self.hold(now, decided, window),
                    None => self.commit(now, decided),
                }
                if then_evaluate {
                    self.evaluate(now, &id);
                }
            }
            Purpose::Escalate(id) if window.is_none() => self.escalate(&id),
            Purpose::Escalate(_) => {}
            Purpose::Poll(id) => {
                if !self
                    .store
                    .held(&id)
                    .zip(window)
                    .is_some_and(|(held, window)| is_held_by(held, window))
                {
                    self.state(&id).is_held = false;
                    self.evaluate(now, &id);
                }
            }
        }
    }

    /// Stores a decision as held, and reports it once per window.
    fn hold(&mut self, now: Instant, mut decided: Box<Decided>, window: &Window) {
        let id = decided.incident.id.clone();
        fail_gate(&mut decided.decision, window);
        let previous = self.store.record(&decided.incident).hold(&decided.decision);
        let is_new = previous.is_none_or(|p| !is_held_by(&p, window));
        self.save_record(&decided);
        if !self.is_open(&id) {
            return;
        }
        self.state(&id).is_held = true;
        self.look_soon(now, &id);
        if is_new {
            self.effects.push(Effect::ReportDecision(decided));
        }
    }
}

/// Builds the gate that a held decision fails. It is compared with the persisted gate to recognise
/// the window, so its text must stay the same across versions.
fn gate(window: &Window) -> Gate {
    Gate {
        name: MAINTENANCE_GATE.into(),
        passed: false,
        objection: Some(Limit::Wait.into()),
        value: format!("window {}", window.id),
        needed: "no window".into(),
        flip: format!("`hale maintenance end {}`", window.id),
    }
}

fn is_held_by(decision: &Decision, window: &Window) -> bool {
    decision
        .gate(MAINTENANCE_GATE)
        .is_some_and(|held| held.value == gate(window).value)
}

fn fail_gate(decision: &mut Decision, window: &Window) {
    decision.route = Route::Escalate;
    decision.gates.push(gate(window));
    decision.rationale =
        format!("Held for maintenance, so there is no run or notification: {window}.");
}
