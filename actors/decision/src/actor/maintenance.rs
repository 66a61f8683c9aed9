//! Holds decisions while a maintenance window covers their incident.
//!
//! A held decision is stored apart from the incident's other decisions. It does not count as an
//! attempt, so the incident is decided from scratch when the window is over.

use super::{Decided, Message, State};
use hale_model::ledger::Window;
use hale_model::{Decision, Gate, IncidentId, Route};
use ractor::ActorRef;
use std::time::Duration;

/// The name of the gate that a held decision fails.
const GATE: &str = "maintenance";
/// How often a held incident's window is checked. One poll covers expiry, an early end and a step
/// of the wall clock.
const WINDOW_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns whether a maintenance window holds a decision. It must then start nothing.
pub fn is_held(decision: &Decision) -> bool {
    decision.gates.iter().any(|g| g.name == GATE && !g.passed)
}

impl State {
    /// Stores a decision as held, and reports it once per window.
    pub(super) async fn hold(
        &mut self,
        myself: &ActorRef<Message>,
        mut decided: Decided,
        window: &Window,
    ) {
        let id = decided.incident.id.clone();
        fail_gate(&mut decided.decision, window);
        let previous = self.known.hold(&decided);
        let is_new = previous.is_none_or(|p| p.gates.last() != decided.decision.gates.last());
        let incident = self.current(&id);
        let kept = self
            .known
            .put(&incident.unwrap_or(decided.incident.clone()));
        self.keep(kept).await;
        if !self.correlator.open().any(|i| i.id == id) {
            return;
        }
        if self.holding.insert(id.clone()) {
            myself.send_after(WINDOW_POLL_INTERVAL, || Message::CheckWindow(id));
        }
        if is_new {
            (self.ports.decided)(decided).await;
        }
    }

    /// Decides a held incident again once the window that holds it is over.
    pub(super) async fn check_window(&mut self, myself: &ActorRef<Message>, id: IncidentId) {
        let open = self.correlator.open().find(|i| i.id == id);
        let Some(service) = open.map(|incident| incident.service.clone()) else {
            self.holding.remove(&id);
            return;
        };
        if !self.holding.contains(&id) {
            return;
        }
        let window = (self.ports.maintenance)(service).await;
        let held_by = self.known.held(&id).and_then(|held| held.gates.last());
        if window.is_some_and(|window| held_by == Some(&gate(&window))) {
            myself.send_after(WINDOW_POLL_INTERVAL, || Message::CheckWindow(id));
            return;
        }
        self.holding.remove(&id);
        self.decide(myself, &id);
    }
}

fn gate(window: &Window) -> Gate {
    Gate {
        name: GATE.into(),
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
