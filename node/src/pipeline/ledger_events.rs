//! Handles events from the ledger, and registers this host's services with it.

use super::{ASK_LATER, Line, OWN_ACTION};
use crate::pipeline::timeline::Subject;
use hale_consensus::News;
use hale_executor::actor as executor;
use hale_model::Stage;
use hale_model::ledger::{Answer, Command, EntryKind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;

/// Delay before a failed report to the ledger is retried.
pub(super) const TELL_AGAIN: Duration = Duration::from_secs(5);

impl Line {
    pub(super) async fn follow_ledger(self: Arc<Self>) {
        let mut news = self.parts.consensus.subscribe();
        loop {
            match news.recv().await {
                Ok(news) => self.hear(news),
                Err(RecvError::Lagged(missed)) => {
                    tracing::warn!(missed, "missed ledger events; resynchronizing");
                    self.catch_up();
                }
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Registers this host's services, which budgets count. Retries until the ledger has them.
    pub(super) async fn tell_services(self: Arc<Self>) {
        let services = self.parts.config.services_here();
        let node = self.parts.key.node_id();
        let known = |l: &hale_consensus::Ledger| l.services(&node) == services;
        while !self.parts.consensus.read_stale(known) {
            let command = Command::Services {
                node,
                services: services.clone(),
            };
            if let Ok(Answer::Refused(refusal)) = self.parts.consensus.propose(command).await {
                tracing::warn!(%refusal, "the ledger rejected this host's service list");
                return;
            }
            tokio::time::sleep(TELL_AGAIN).await;
        }
    }

    /// Resends the ledger state that runs depend on after missed events: this node's leases and
    /// approvals, and the freeze.
    pub(super) fn catch_up(&self) {
        let me = self.parts.key.node_id();
        let (approvals, leases, frozen) = self.parts.consensus.read_stale(|l| {
            let mine: Vec<_> = l.approvals().filter(|a| a.node == me).cloned().collect();
            let held: Vec<_> = l.leases().filter(|l| l.holder == me).cloned().collect();
            (mine, held, l.frozen().is_some())
        });
        for lease in leases {
            let granted = executor::Message::Granted(Box::new(lease));
            self.slots.executor.tell(granted);
        }
        for approval in approvals {
            self.slots
                .executor
                .tell(executor::Message::ApprovalChanged(Box::new(approval)));
        }
        self.slots.executor.tell(executor::Message::Frozen(frozen));
        self.untold
            .evidence(self.parts.library.now().editions().into_keys());
        self.heed_closed_notes();
    }

    fn hear(&self, news: News) {
        match news {
            // A snapshot replaces the state without individual events.
            News::Replaced => self.catch_up(),
            News::Granted(lease) if lease.holder == self.parts.key.node_id() => {
                let granted = executor::Message::Granted(Box::new(lease.clone()));
                self.slots.executor.tell(granted);
                let now = crate::support::now();
                if let Some(service) = &lease.service {
                    let filter = hale_baseline::SeriesFilter {
                        series: None,
                        service: Some(service.to_string()),
                    };
                    let until = now.plus(OWN_ACTION);
                    self.slots
                        .baseline
                        .tell(hale_baseline::actor::Message::Exclude {
                            filter,
                            from: now,
                            until,
                            reply: None,
                        });
                }
            }
            News::Closed { lease, .. } if lease.holder == self.parts.key.node_id() => {
                self.untold.evidence([lease.playbook]);
            }
            News::Rules(_) => self.untold.wake(),
            News::Appended {
                kind: EntryKind::Note,
                ..
            } => self.heed_closed_notes(),
            News::Approval { id, node, .. } if node == self.parts.key.node_id() => {
                let found = self
                    .parts
                    .consensus
                    .read_stale(|l| l.approval(&id).cloned());
                if let Some(approval) = found {
                    if approval.answered_by.is_some() {
                        let answered =
                            hale_decision::actor::Message::Answered(approval.incident.clone());
                        self.slots.decision.tell(answered);
                    }
                    self.tell_approval(&approval);
                    self.slots
                        .executor
                        .tell(executor::Message::ApprovalChanged(Box::new(approval)));
                }
            }
            News::Frozen { frozen, by, reason } => {
                let text = if frozen {
                    format!("frozen by {by}: {reason}")
                } else {
                    format!("thawed by {by}")
                };
                let subject = Subject {
                    incident: None,
                    host: self.parts.host.clone(),
                    service: None,
                };
                let detail = serde_json::json!({"frozen": frozen, "by": by, "reason": reason});
                self.parts.feed.tell(subject.says(
                    crate::support::now(),
                    Stage::Frozen,
                    text,
                    detail,
                ));
                self.slots.executor.tell(executor::Message::Frozen(frozen));
            }
            _ => {}
        }
    }

    fn tell_approval(&self, approval: &hale_model::ledger::Approval) {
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
        let text = match approval.state {
            // The executor emits the timeline event for a request; only the notification is sent
            // here.
            S::Waiting => return self.ask_by_webhook(approval),
            S::Used => return,
            state => {
                let by = approval.answered_by.as_deref().unwrap_or("nobody");
                format!("{} is {state:?} ({by})", approval.id)
            }
        };
        let detail = serde_json::json!({"approval": approval.id, "state": approval.state});
        self.parts
            .feed
            .tell(subject.says(crate::support::now(), Stage::Answered, text, detail));
    }

    /// Notifies of an approval request after a short delay, unless the incident has resolved by
    /// then.
    fn ask_by_webhook(&self, approval: &hale_model::ledger::Approval) {
        let (notifier, consensus, approval) = (
            self.notifier.clone(),
            Arc::clone(&self.parts.consensus),
            approval.clone(),
        );
        let later = self
            .parts
            .config
            .telemetry
            .interval
            .0
            .saturating_mul(2)
            .min(ASK_LATER);
        tokio::spawn(async move {
            tokio::time::sleep(later).await;
            let state = consensus.read_stale(|l| l.approval(&approval.id).map(|a| a.state));
            if state == Some(hale_model::ledger::ApprovalState::Waiting) {
                notifier.asked(&approval);
            }
        });
    }
}
