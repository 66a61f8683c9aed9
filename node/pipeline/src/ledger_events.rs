//! Handles events from the ledger, and registers this host's services with it.

use super::Context;
use super::timeline::Subject;
use hale_consensus::LedgerEvent;
use hale_executor::actor as executor;
use hale_model::Stage;
use hale_model::ledger::{Answer, Command, EntryKind};
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;

/// How long a service's series are excluded from learning after a lease is granted.
const ACTION_EXCLUSION_PERIOD: Duration = Duration::from_secs(120);
/// Delay before a failed report to the ledger is retried.
pub(super) const REPORT_RETRY_DELAY: Duration = Duration::from_secs(5);

impl Context {
    pub(super) async fn watch_ledger(self: Arc<Self>) {
        let mut events = self.deps.consensus.subscribe();
        loop {
            match events.recv().await {
                Ok(event) => self.on_ledger_event(event),
                Err(RecvError::Lagged(missed)) => {
                    tracing::warn!(missed, "missed ledger events; resynchronizing");
                    self.resync();
                }
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Registers this host's services, which budgets count, at start-up and after each reload.
    pub(super) async fn register_services(self: Arc<Self>) {
        let mut config = self.deps.config.subscribe();
        loop {
            let services = config.borrow_and_update().local_services();
            self.register(services).await;
            if config.changed().await.is_err() {
                return;
            }
        }
    }

    /// Retries until the ledger has the services or refuses them.
    async fn register(&self, services: Vec<hale_model::ServiceName>) {
        let node = self.deps.key.node_id();
        let is_registered = |l: &hale_consensus::Ledger| l.services(&node) == services;
        while !self.read_stale(is_registered) {
            let command = Command::Services {
                node,
                services: services.clone(),
            };
            if let Ok(Answer::Refused(refusal)) = self.deps.consensus.propose(command).await {
                tracing::warn!(%refusal, "the ledger rejected this host's service list");
                return;
            }
            tokio::time::sleep(REPORT_RETRY_DELAY).await;
        }
    }

    /// Resends the ledger state that runs depend on after missed events: this node's leases and
    /// approvals, and the freeze.
    pub(super) fn resync(&self) {
        let me = self.deps.key.node_id();
        let (approvals, leases, frozen) = self.read_stale(|l| {
            let approvals: Vec<_> = l.approvals().filter(|a| a.node == me).cloned().collect();
            let leases: Vec<_> = l.leases().filter(|l| l.holder == me).cloned().collect();
            (approvals, leases, l.frozen().is_some())
        });
        for lease in leases {
            let granted = executor::Message::Granted(Box::new(lease));
            self.slots.executor.send(granted);
        }
        for approval in approvals {
            // The node may have stopped before it announced the request.
            if approval.state == hale_model::ledger::ApprovalState::Waiting {
                self.page_approval(&approval);
            }
            self.slots
                .executor
                .send(executor::Message::ApprovalChanged(Box::new(approval)));
        }
        self.slots.executor.send(executor::Message::Frozen(frozen));
        self.pending
            .add_evidence(self.deps.library.snapshot().digests().into_keys());
        self.apply_closed_notes();
        self.notifier.wake();
    }

    fn on_ledger_event(&self, event: LedgerEvent) {
        match event {
            // A snapshot replaces the state without individual events.
            LedgerEvent::Replaced => self.resync(),
            LedgerEvent::Granted(lease) if lease.holder == self.deps.key.node_id() => {
                let granted = executor::Message::Granted(Box::new(lease.clone()));
                self.slots.executor.send(granted);
                let granted_at = now();
                if let Some(service) = &lease.service {
                    let filter = hale_baseline::SeriesFilter {
                        series: None,
                        service: Some(service.to_string()),
                    };
                    let until = granted_at.plus(ACTION_EXCLUSION_PERIOD);
                    self.exclude(filter, granted_at, until);
                }
            }
            LedgerEvent::Closed { lease, .. } if lease.holder == self.deps.key.node_id() => {
                self.rollouts.changed.notify_one();
                self.pending.add_evidence([lease.playbook]);
            }
            LedgerEvent::Signal(host) if host == self.deps.host => {
                self.slots.telemetry.send(hale_telemetry::Message::Collect);
            }
            // A removal resolves the alerts of its host.
            LedgerEvent::Outbox | LedgerEvent::Removed { .. } => self.notifier.wake(),
            LedgerEvent::Rules(_) => self.pending.wake(),
            LedgerEvent::Appended {
                kind: EntryKind::Note,
                ..
            } => self.apply_closed_notes(),
            LedgerEvent::Approval { id, node, .. } if node == self.deps.key.node_id() => {
                let found = self.read_stale(|l| l.approval(&id).cloned());
                if let Some(approval) = found {
                    if approval.answered_by.is_some() {
                        let answered = hale_decision::actor::Message::Event(
                            hale_decision::schedule::Event::Answered(approval.incident.clone()),
                        );
                        self.slots.decision.send(answered);
                    }
                    self.page_approval(&approval);
                    self.announce_approval(&approval);
                    self.slots
                        .executor
                        .send(executor::Message::ApprovalChanged(Box::new(approval)));
                }
            }
            LedgerEvent::Frozen { frozen, by, reason } => {
                let text = if frozen {
                    format!("remediation frozen by {by}: {reason}")
                } else {
                    format!("remediation resumed by {by}")
                };
                let subject = Subject {
                    incident: None,
                    host: self.deps.host.clone(),
                    service: None,
                };
                let detail = serde_json::json!({"frozen": frozen, "by": by, "reason": reason});
                self.publish(subject.event(now(), Stage::Frozen, text, detail));
                self.slots.executor.send(executor::Message::Frozen(frozen));
            }
            _ => {}
        }
    }

    fn announce_approval(&self, approval: &hale_model::ledger::Approval) {
        use hale_model::ledger::ApprovalState as S;
        let service = serde_json::from_slice::<serde_json::Value>(&approval.plan)
            .ok()
            .and_then(|shown| serde_json::from_value(shown["plan"]["service"].clone()).ok())
            .flatten();
        let subject = Subject {
            incident: Some(approval.incident.clone()),
            host: approval.host.clone(),
            service,
        };
        let id = &approval.id;
        let by = approval.answered_by.as_deref().unwrap_or("an operator");
        let text = match approval.state {
            // The executor emits the timeline event for a request.
            S::Waiting | S::Used => return,
            S::Approved => format!("{id} approved by {by}"),
            S::Denied => format!("{id} denied by {by}"),
            S::Expired => format!("{id} expired without a response"),
            S::Superseded => {
                format!("{id} withdrawn: the plan changed or the incident resolved")
            }
        };
        let detail = serde_json::json!({"approval": approval.id, "state": approval.state});
        self.publish(subject.event(now(), Stage::Answered, text, detail));
    }
}
