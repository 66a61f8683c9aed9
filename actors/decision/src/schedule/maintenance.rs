//! Holds decisions while a maintenance window covers their incident.
//!
//! A held decision is stored apart from the incident's other decisions. It does not count as an
//! attempt, so the incident is decided from scratch when the window is over.

use super::delays::WINDOW_POLL_INTERVAL;
use super::{Decided, Effect, Scheduler, Timer};
use hale_model::decision::MAINTENANCE_GATE;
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
        let Some(service) = self.open_incident(id).map(|i| i.service.clone()) else {
            self.state(id).is_held = false;
            return;
        };
        if self.state(id).is_held {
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
                    Some(window) => self.hold(decided, window),
                    None => self.commit(now, decided),
                }
                if then_evaluate {
                    self.evaluate(now, &id);
                }
            }
            Purpose::Escalate(id) if window.is_none() => self.escalate(&id),
            Purpose::Escalate(_) => {}
            Purpose::Poll(id) => {
                let held_by = self.store.held(&id).and_then(|held| held.gates.last());
                if window.is_some_and(|window| held_by == Some(&gate(window))) {
                    self.start_timer(&id, Timer::Window, WINDOW_POLL_INTERVAL);
                } else {
                    self.state(&id).is_held = false;
                    self.evaluate(now, &id);
                }
            }
        }
    }

    /// Stores a decision as held, and reports it once per window.
    fn hold(&mut self, mut decided: Box<Decided>, window: &Window) {
        let id = decided.incident.id.clone();
        fail_gate(&mut decided.decision, window);
        let previous = self.store.hold(&decided);
        let is_new = previous.is_none_or(|p| p.gates.last() != decided.decision.gates.last());
        self.save_record(&decided);
        if !self.is_open(&id) {
            return;
        }
        if !std::mem::replace(&mut self.state(&id).is_held, true) {
            self.start_timer(&id, Timer::Window, WINDOW_POLL_INTERVAL);
        }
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
        value: format!("window {}", window.id),
        needed: "no window".into(),
        flip: format!("`hale maintenance end {}`", window.id),
    }
}

fn fail_gate(decision: &mut Decision, window: &Window) {
    decision.route = Route::Escalate;
    decision.gates.push(gate(window));
    decision.rationale =
        format!("Held for maintenance, so there is no run or notification: {window}.");
}
