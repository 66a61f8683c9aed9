//! Informs the decision actor when a person was notified, and follows up on incidents and approval
//! requests that end without a result.

use super::notify::Alert;
use super::{CALL_TIMEOUT, Context, timeline};
use hale_decision::actor::{Changes, Message};
use hale_decision::incident::Doubt;
use hale_executor::actor as executor;
use hale_executor::journal::Finished;
use hale_model::ledger::{Approval, ApprovalState};
use hale_model::{ExecutionReport, Incident, IncidentId, OutcomeStatus, Severity};
use std::sync::Arc;

impl Context {
    /// Reports who is responsible for an incident after an outcome. The executor's journal keeps the
    /// report until it is recorded, so its notification is sent even after a crash.
    pub(super) fn report_attention(&self, report: &ExecutionReport) {
        let id = report.incident.id.clone();
        let is_waiting = |a: &Approval| a.incident == id && a.state == ApprovalState::Waiting;
        let consensus = &self.deps.consensus;
        let message = match report.outcome.status {
            OutcomeStatus::Success if report.outcome.verification_passed => Message::Verified(id),
            OutcomeStatus::Success => return,
            OutcomeStatus::SelfResolved => Message::Skipped(id),
            // A request keeps its incident open until it ends.
            _ if report.continues_as_approval() => return,
            _ if consensus.read_stale(|l| l.approvals().any(is_waiting)) => return,
            _ => Message::Notified(id),
        };
        self.slots.decision.send(message);
    }

    pub(super) async fn on_changing(self: Arc<Self>, id: IncidentId) {
        self.slots
            .decision
            .send(Message::Changes(id, Changes::Pending));
    }

    /// Reports what became of the changes of a run that did not succeed.
    pub(super) fn report_changes(&self, finished: &Finished) {
        let report = &finished.report;
        let changes = match report.outcome.status {
            OutcomeStatus::Success => return,
            _ if finished.successor.is_some() => return,
            _ if finished.has_left_changes => Changes::Left,
            _ if report.execution_log.is_empty() => return,
            _ => Changes::Settled,
        };
        self.slots
            .decision
            .send(Message::Changes(report.incident.id.clone(), changes));
    }

    pub(super) async fn on_unattended(self: Arc<Self>, (incident, why): (Incident, String)) {
        let message = executor::Message::Unattended(Box::new(incident), why);
        self.slots.executor.send(message);
    }

    /// Reports an incident that ended without a measured recovery. Its page stays open.
    pub(super) async fn on_closed(self: Arc<Self>, incident: Incident, doubt: Doubt) {
        tracing::warn!(incident = %incident.id, "incident closed without recovery: {doubt}");
        self.publish(timeline::closed(&incident, &doubt));
        self.resolving.forget(&incident.id);
        let window = Arc::clone(&self).covering_window(incident.service.clone());
        if window.await.is_some() {
            return;
        }
        let text = format!(
            "Hale stopped tracking this incident and cannot confirm a recovery: {doubt}. Next: \
             `hale why {}`",
            incident.id
        );
        let mut alert = Alert::of(&incident, text);
        // In every other case a person was notified already, or the errors are probably harmless.
        if doubt != Doubt::StateLost {
            alert.severity = Severity::Info;
        }
        self.notifier.follow_up(alert).await;
    }

    /// Informs the people who were asked for an approval that the request no longer exists.
    pub(super) fn follow_up_withdrawal(&self, approval: &Approval) {
        let (decision, notifier) = (self.slots.decision.clone(), self.notifier.clone());
        let (id, approval) = (approval.incident.clone(), approval.clone());
        tokio::spawn(async move {
            let found = decision.call(CALL_TIMEOUT, |reply| Message::Incident(id, reply));
            let Some(incident) = found.await.flatten() else {
                return;
            };
            // The resolution of the page is the follow-up for an incident that has recovered.
            if incident.resolved_at.is_some() {
                return;
            }
            let text = format!(
                "The request {} to run {} was withdrawn, and the incident is still open. Next: \
                 `hale why {}`",
                approval.id, approval.playbook, incident.id
            );
            let mut alert = Alert::of(&incident, text);
            // The plan that replaces the request has a notification of its own.
            alert.severity = Severity::Info;
            notifier.follow_up(alert).await;
        });
    }
}
