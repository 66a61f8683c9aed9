//! Approval requests: submission, response and withdrawal.

use super::proposal::Proposal;
use super::shared::{Shared, entropy, wall};
use super::{Message, State};
use crate::journal::{Asked, JournalRecord, JournalWrite, question_key, without_run};
use crate::plan;
use hale_model::execution::Mode;
use hale_model::ledger::{Answer, Approval, ApprovalState, Command, EntryKind, Refusal};
use hale_model::{ApprovalId, Decision, IncidentId, OutcomeStatus, Stage};
use ractor::ActorRef;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Delay before a request is resubmitted after the ledger did not respond.
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl State {
    /// Requests an operator's approval of a plan.
    pub(super) fn request_approval(
        &mut self,
        myself: &ActorRef<Message>,
        proposal: Proposal,
        decision: Decision,
    ) {
        let incident = proposal.setup.intent.incident.clone();
        match build_request(&self.shared, proposal, BTreeMap::new(), None) {
            Ok(asked) => self.submit_request(myself, *asked),
            Err(e) => self.escalate(incident, decision, e.to_string()),
        }
    }

    /// Returns the request that is open for an incident.
    pub(super) fn request_of(&self, incident: &IncidentId) -> Option<&Asked> {
        self.pending_approvals
            .values()
            .find(|asked| asked.plan.incident == *incident)
    }

    pub(super) fn submit_request(&mut self, myself: &ActorRef<Message>, asked: Asked) {
        self.watch_spared(myself, &asked);
        self.pending_approvals
            .insert(asked.approval.id.clone(), asked.clone());
        submit(Arc::clone(&self.shared), myself.clone(), asked);
    }

    pub(super) fn approval_submitted(&mut self, id: &ApprovalId, result: Result<(), Refusal>) {
        let Some(asked) = self.pending_approvals.get(id).cloned() else {
            return;
        };
        match result {
            Ok(()) => {
                let plan = &asked.plan;
                let text = format!(
                    "`{}` requires approval: `hale approve {id}` or `hale deny {id}`",
                    plan.playbook
                );
                let detail = json!({
                    "approval": id, "playbook": plan.playbook, "params": plan.params,
                    "plan_digest": asked.approval.plan_digest, "ttl_ms": asked.approval.ttl_ms,
                });
                self.shared
                    .tell_of(&asked.incident, Stage::Asked, text, detail);
            }
            Err(refusal) => {
                self.pending_approvals.remove(id);
                let why = format!("failed to request approval: {refusal}");
                self.close(&asked, OutcomeStatus::Escalated, why, Mode::Autonomous);
            }
        }
    }

    pub(super) fn approval_changed(&mut self, myself: &ActorRef<Message>, approval: Approval) {
        let Some(asked) = self.pending_approvals.get(&approval.id).cloned() else {
            return;
        };
        let by = approval
            .answered_by
            .clone()
            .unwrap_or_else(|| "an operator".into());
        match approval.state {
            ApprovalState::Waiting | ApprovalState::Used => {}
            ApprovalState::Approved if asked.approval.state == ApprovalState::Approved => {}
            ApprovalState::Approved => {
                // It stays pending while its targets are checked, so that no decision repeats it.
                let mut asked = asked;
                asked.approval.state = ApprovalState::Approved;
                asked.approval.answered_by = Some(by.clone());
                self.pending_approvals
                    .insert(approval.id.clone(), asked.clone());
                let text = format!("{by} approved `{}`", asked.plan.playbook);
                let detail = json!({"approval": approval.id, "by": by});
                self.shared
                    .tell_of(&asked.incident, Stage::Answered, text, detail);
                self.replan(myself, asked);
            }
            ApprovalState::Denied => {
                self.pending_approvals.remove(&approval.id);
                let why = format!("denied by {by}");
                self.close(&asked, OutcomeStatus::Denied, why, Mode::Autonomous);
            }
            ApprovalState::Expired => {
                self.pending_approvals.remove(&approval.id);
                let minutes = asked.approval.ttl_ms as f64 / 60_000.0;
                let why = format!("the approval request expired after {minutes} min");
                self.close(&asked, OutcomeStatus::Expired, why, Mode::Autonomous);
            }
            ApprovalState::Superseded => {
                self.pending_approvals.remove(&approval.id);
                let why = "the approval request was withdrawn".to_owned();
                self.close(&asked, OutcomeStatus::Escalated, why, Mode::Autonomous);
            }
        }
    }

    /// Withdraws the requests for an incident that a run is now handling.
    pub(super) fn withdraw_requests_of(&mut self, incident: &IncidentId) {
        while let Some(asked) = self.request_of(incident).cloned() {
            self.withdraw(&asked, "another run is handling the incident");
        }
    }

    /// Reports the outcome of a request that did not lead to a run, and removes it from the
    /// journal.
    pub(super) fn close(&self, asked: &Asked, status: OutcomeStatus, why: String, mode: Mode) {
        let (incident, decision) = (asked.incident.clone(), asked.decision.clone());
        let plan = Some(asked.plan.clone());
        let finished = without_run(incident, decision, plan, mode, status, why, wall());
        self.shared
            .report(finished, vec![question_key(&asked.approval.id)]);
    }

    /// Withdraws a pending request from the ledger.
    pub(super) fn withdraw(&mut self, asked: &Asked, why: &str) {
        let id = asked.approval.id.clone();
        self.pending_approvals.remove(&id);
        let (shared, playbook, why) = (
            Arc::clone(&self.shared),
            asked.plan.playbook.clone(),
            why.to_owned(),
        );
        tokio::spawn(async move {
            let Ok(body) = plan::withdrawal(&id, &playbook, &why, wall()) else {
                return;
            };
            let entry = shared.sign(EntryKind::Approval, body);
            let state = ApprovalState::Superseded;
            let approval = id.clone();
            let response = shared
                .ledger(Command::CloseApproval {
                    approval,
                    state,
                    entry,
                })
                .await;
            if let Err(e) = response {
                tracing::warn!(approval = %id, "failed to withdraw the approval request; it will expire: {e}");
            }
            forget(&shared, &id).await;
        });
    }

    /// Removes a request from the journal.
    pub(super) fn forget(&self, id: &ApprovalId) {
        let (shared, id) = (Arc::clone(&self.shared), id.clone());
        tokio::spawn(async move { forget(&shared, &id).await });
    }
}

async fn forget(shared: &Shared, id: &ApprovalId) {
    let write = JournalWrite {
        put: vec![],
        remove: vec![question_key(id)],
    };
    if let Err(why) = (shared.ports.journal)(write).await {
        tracing::warn!(approval = %id, "failed to remove the approval request from the journal: {why}");
    }
}

/// Builds a request for a plan that Hale proposes or, without a decision, that a person started.
/// `renewal` explains why it replaces an approved request.
pub(super) fn build_request(
    shared: &Shared,
    Proposal { setup, review, .. }: Proposal,
    given: BTreeMap<String, Value>,
    renewal: Option<String>,
) -> Result<Box<Asked>, crate::Error> {
    let at = wall();
    let id = ApprovalId::at(at, entropy());
    let (plan, decision) = (setup.intent.plan, setup.intent.decision);
    let (rationale, confidence_ppm) = match &decision {
        Some(decision) => (plan::rationale(decision), plan::confidence_ppm(decision)),
        None => (
            "An approval policy applies to manual runs here.".to_owned(),
            0,
        ),
    };
    let rationale = match &renewal {
        Some(why) => plan::cut(&format!("{why} {rationale}"), plan::MAX_RATIONALE_BYTES),
        None => rationale,
    };
    let requester = setup.intent.actor.as_ref();
    let entry = plan::question(&id, &plan, (&rationale, confidence_ppm), requester, at)?;
    let approval = Approval {
        incident: plan.incident.clone(),
        host: plan.host.clone(),
        node: shared.node(),
        playbook: plan.playbook.clone(),
        version: plan.version.clone(),
        plan_digest: plan::digest(&plan)?,
        plan: plan::shown(&plan, &setup.playbook, &review, requester)?,
        rationale,
        confidence_ppm,
        ttl_ms: shared.config.approval_ttl.as_millis() as u64,
        asked_at_ms: at.as_millis(),
        state: ApprovalState::Waiting,
        answered_by: None,
        entry: shared.sign(EntryKind::Approval, entry),
        id,
    };
    Ok(Box::new(Asked {
        approval,
        incident: setup.intent.incident,
        decision,
        plan,
        given,
        is_renewal: renewal.is_some(),
    }))
}

/// Journals the request and submits it to the ledger, retrying until the request would expire.
pub(super) fn submit(shared: Arc<Shared>, myself: ActorRef<Message>, asked: Asked) {
    tokio::spawn(async move {
        let id = asked.approval.id.clone();
        let approval = asked.approval.clone();
        let ends = wall().plus(Duration::from_millis(approval.ttl_ms));
        let given = asked.given.into_iter().map(plan::redacted).collect();
        let record = JournalRecord::Asked(Box::new(Asked { given, ..asked }));
        let put = serde_json::to_vec(&record).map(|bytes| vec![(question_key(&id), bytes)]);
        let write = JournalWrite {
            put: put.unwrap_or_default(),
            remove: vec![],
        };
        if let Err(why) = (shared.ports.journal)(write).await {
            tracing::warn!(approval = %id, "failed to journal the approval request: {why}");
        }
        let response = loop {
            match shared.ledger(Command::AskApproval(approval.clone())).await {
                Ok(Answer::Refused(refusal)) => break Err(refusal),
                Ok(_) => break Ok(()),
                Err(e) if wall() < ends => {
                    tracing::warn!(approval = %id, "failed to submit the approval request; retrying: {e}");
                    sleep(RETRY_DELAY).await;
                }
                Err(e) => break Err(Refusal::BadEntry(e.to_string())),
            }
        };
        let _ = myself.cast(Message::ApprovalSubmitted(id, response));
    });
}
