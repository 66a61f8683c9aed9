//! Informs the paging policy of what Hale does, and the decision actor of what is left to a person.

use super::{Context, timeline};
use hale_decision::incident::Doubt;
use hale_decision::paging::{Event, Report};
use hale_decision::schedule::{Changes, Event as Scheduled};
use hale_executor::actor as executor;
use hale_executor::journal::Finished;
use hale_model::briefing::Activity;
use hale_model::execution::Mode;
use hale_model::ledger::{Approval, ApprovalState};
use hale_model::notify::NoticeKind;
use hale_model::review::Review;
use hale_model::{Decision, Digest, ExecutionReport, Incident, IncidentId, OutcomeStatus, Route};
use std::sync::Arc;

impl Context {
    /// Reports who is responsible for an incident after an outcome.
    pub(super) fn report_attention(&self, report: &ExecutionReport) {
        let id = report.incident.id.clone();
        let is_waiting = |a: &Approval| a.incident == id && a.state == ApprovalState::Waiting;
        let consensus = &self.deps.consensus;
        let message = match report.outcome.status {
            OutcomeStatus::Success if report.outcome.verification_passed => Scheduled::Verified(id),
            OutcomeStatus::Success | OutcomeStatus::SelfResolved => return,
            _ if report.outcome.is_progress() => return,
            // A request keeps its incident open until it ends.
            _ if report.continues_as_approval() => return,
            _ if consensus.read_stale(|l| l.approvals().any(is_waiting)) => return,
            _ => Scheduled::Notified(id),
        };
        self.schedule(message);
    }

    pub(super) async fn on_changing(self: Arc<Self>, (id, has_rollback): (IncidentId, bool)) {
        self.deps.history.acting(&id);
        self.note_treatment(&id, hale_support::now());
        self.paging.on(&id, Event::Acting);
        self.tell_terminals_of_run(&id).await;
        if has_rollback {
            self.schedule(Scheduled::Changes(id, Changes::Pending));
        }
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
        self.schedule(Scheduled::Changes(report.incident.id.clone(), changes));
    }

    pub(super) async fn on_unattended(self: Arc<Self>, (incident, why): (Incident, String)) {
        let message = executor::Message::Unattended(Box::new(incident), why);
        self.slots.executor.send(message);
    }

    /// Reports an incident that ended without a measured recovery. Its page stays open.
    pub(super) fn on_closed(&self, incident: &Incident, doubt: &Doubt) {
        tracing::warn!(incident = %incident.id, "incident closed without recovery: {doubt}");
        self.publish(timeline::closed(incident, doubt));
        self.resolving.forget(&incident.id);
    }

    /// Reports a decision to run. Any other leads to a request or an outcome.
    pub(super) fn page_decision(&self, decision: &Decision) {
        if decision.route == Route::Execute {
            let running = Event::Running(Activity::of_decision(decision));
            self.paging.on(&decision.incident, running);
        }
    }

    /// Reports a request that is new, approved or withdrawn. Any other end has an outcome.
    pub(super) fn page_approval(&self, approval: &Approval) {
        let (id, playbook) = (approval.id.clone(), approval.playbook.clone());
        let kind = NoticeKind::Approval {
            id: id.clone(),
            plan_digest: approval.plan_digest,
        };
        let is_manual = Review::of(approval).requested_by.is_some();
        if is_manual {
            self.paging.on(&approval.incident, Event::Manual);
        }
        let event = match approval.state {
            ApprovalState::Waiting if is_manual && !self.paging.is_open(&approval.incident) => {
                let (notifier, approval) = (self.notifier.clone(), approval.clone());
                tokio::spawn(async move { notifier.approval_requested(&approval, kind).await });
                return;
            }
            ApprovalState::Waiting => Event::Reported(Report {
                id: Digest::of(id.to_string().as_bytes()),
                kind,
                has_acted: false,
                content: Activity::of_approval(approval),
            }),
            ApprovalState::Approved => Event::Approved(Activity::Running(playbook)),
            ApprovalState::Superseded => Event::Withdrawn(id, Activity::Withdrawn(playbook)),
            _ => return,
        };
        self.paging.on(&approval.incident, event);
    }

    /// Reports an outcome before it is recorded, which needs a quorum.
    pub(super) async fn page_outcome(&self, report: &ExecutionReport) {
        self.deps.history.ended(report, |playbook| {
            self.levels(|levels| levels.restriction(playbook, report.incident.service.as_ref()))
        });
        let (status, content) = (report.outcome.status, Activity::of_report(report));
        let (incident, has_acted) = (&report.incident, !report.execution_log.is_empty());
        let fixed = NoticeKind::Fixed {
            is_unattended: report.mode == Mode::Autonomous,
        };
        let kind = match status {
            OutcomeStatus::SelfResolved | OutcomeStatus::Denied => None,
            _ if report.continues_as_approval() => None,
            OutcomeStatus::Success => Some(fixed.clone()),
            _ => Some(NoticeKind::Unresolved(status)),
        };

        let id = Digest::of(format!("{status:?} {}", report.ended_at.as_millis()).as_bytes());
        let event = match kind.clone() {
            _ if report.outcome.is_progress() => {
                let fix = Report {
                    id,
                    kind: fixed,
                    has_acted,
                    content: content.clone().once_recovered(),
                };
                Event::Progressed(content, fix)
            }
            Some(kind) => Event::Reported(Report {
                id,
                kind,
                has_acted,
                content,
            }),
            None if status == OutcomeStatus::Denied => Event::Denied(content),
            None => Event::Idle(content),
        };

        let is_manual = matches!(report.mode, Mode::Manual { .. })
            || incident.anomalies.is_empty() && incident.events.is_empty();
        if !self.paging.on(&incident.id, event) && (is_manual || has_acted) {
            let record = hale_audit::record::of(report, self.deps.key.node_id(), report.fence);
            self.notifier.run_ended(&record, kind).await;
        }
    }
}
