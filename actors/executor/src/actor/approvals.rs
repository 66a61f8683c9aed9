//! Approval requests: submission, response and withdrawal.

use super::shared::{Shared, entropy, wall};
use super::{Message, State};
use crate::journal::{Asked, JournalRecord, JournalWrite, question_key, without_run};
use crate::run::Setup;
use crate::{plan, review};
use hale_model::execution::Mode;
use hale_model::ledger::{Answer, Approval, ApprovalState, Command, EntryKind, Refusal};
use hale_model::{ApprovalId, Decision, OutcomeStatus, Stage, redact};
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
        setup: Setup,
        decision: Decision,
    ) {
        let incident = setup.intent.incident.clone();
        let asked =
            match build_request(&self.shared, setup, Some(decision.clone()), BTreeMap::new()) {
                Ok(asked) => asked,
                Err(e) => return self.escalate(incident, decision, e.to_string()),
            };
        self.submit_request(myself, asked);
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
            ApprovalState::Approved => {
                self.pending_approvals.remove(&approval.id);
                let text = format!("{by} approved `{}`", asked.plan.playbook);
                let detail = json!({"approval": approval.id, "by": by});
                self.shared
                    .tell_of(&asked.incident, Stage::Answered, text, detail);
                self.replan(myself, asked, by);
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

    /// Plans the run again: the approved plan must still match the incident's current state.
    fn replan(&self, myself: &ActorRef<Message>, asked: Asked, by: String) {
        let playbook = self.playbook(&asked.plan.playbook);
        let (shared, myself) = (Arc::clone(&self.shared), myself.clone());
        tokio::spawn(async move {
            let setup = replanned_setup(&shared, &asked, playbook, by).await;
            let _ = myself.cast(Message::Approved(Box::new(asked), setup.map(Box::new)));
        });
    }

    pub(super) fn approved(
        &mut self,
        myself: &ActorRef<Message>,
        asked: Asked,
        setup: Result<Box<Setup>, String>,
    ) {
        match setup {
            // Another decision has started a run first.
            Ok(_) if self.is_underway(&asked.plan.incident) => {
                self.withdraw(&asked, "another run is already handling the incident");
            }
            Ok(setup) => {
                if let Err(waiting) = self.begin(myself, *setup) {
                    let why = crate::Error::Busy(waiting).to_string();
                    self.withdraw(&asked, &why);
                    self.close(&asked, OutcomeStatus::Escalated, why, Mode::Autonomous);
                }
            }
            Err(why) => {
                self.withdraw(&asked, &why);
                let why = format!("{why}; the approved plan was not run");
                self.close(&asked, OutcomeStatus::Escalated, why, Mode::Autonomous);
            }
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
pub(super) fn build_request(
    shared: &Shared,
    setup: Setup,
    decision: Option<Decision>,
    given: BTreeMap<String, Value>,
) -> Result<Asked, crate::Error> {
    let at = wall();
    let id = ApprovalId::at(at, entropy());
    let review = review::of(&setup);
    let plan = setup.intent.plan;
    let (rationale, confidence_ppm) = match &decision {
        Some(decision) => (plan::rationale(decision), plan::confidence_ppm(decision)),
        None => (
            "An approval policy applies to manual runs here.".to_owned(),
            0,
        ),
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
    Ok(Asked {
        approval,
        incident: setup.intent.incident,
        decision,
        plan,
        given,
    })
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

async fn replanned_setup(
    shared: &Shared,
    asked: &Asked,
    playbook: Option<Arc<hale_playbooks::Playbook>>,
    by: String,
) -> Result<Setup, String> {
    let name = &asked.plan.playbook;
    let playbook = playbook.ok_or_else(|| format!("playbook `{name}` no longer exists"))?;
    if asked
        .given
        .values()
        .any(|v| v.to_string().contains(redact::MASK))
    {
        return Err("a secret parameter was not kept across the node's restart".into());
    }
    let now = (shared.ports.incident)(asked.plan.incident.clone()).await;
    let incident = now.unwrap_or_else(|| asked.incident.clone());
    let approval = Some(asked.approval.id.clone());
    let decision = asked.decision.clone();
    let mode = Mode::Approved { by };
    let mut setup = shared
        .setup(incident, decision, &playbook, &asked.given, mode, approval)
        .await
        .map_err(|e| e.to_string())?;
    let digest = plan::digest(&setup.intent.plan).map_err(|e| e.to_string())?;
    if digest != asked.approval.plan_digest {
        let (approved, now) = (asked.approval.plan_digest.short(), digest.short());
        return Err(format!(
            "the plan changed after approval was requested: approved {approved}, current {now}"
        ));
    }
    // The run keeps the execution ID of the approved plan.
    setup.intent.plan.execution = asked.plan.execution.clone();
    Ok(setup)
}
