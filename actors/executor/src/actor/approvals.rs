//! Approval requests: submission, response and withdrawal.

use super::proposal::Proposal;
use super::shared::{Shared, entropy, wall};
use super::{Message, State};
use crate::guards::replace_start_hazards;
use crate::journal::{Asked, JournalRecord, JournalWrite, approval_key, without_run};
use crate::plan;
use hale_model::briefing::reasons::NEVER_TESTED;
use hale_model::briefing::{Activity, Briefing, Reasons};
use hale_model::execution::Mode;
use hale_model::ledger::{Answer, Approval, ApprovalState, Command, EntryKind, Refusal};
use hale_model::{Analysis, ApprovalId, Decision, IncidentId, OutcomeStatus, Stage};
use ractor::ActorRef;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Delay before a request is resubmitted after the ledger did not respond.
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl State {
    /// Requests an operator's approval of a plan, in place of the incident's earlier request.
    pub(super) fn request_approval(
        &mut self,
        myself: &ActorRef<Message>,
        proposal: Proposal,
        decision: Decision,
    ) {
        let incident = proposal.setup.intent.incident.clone();
        match build_request(&self.shared, proposal, BTreeMap::new(), None) {
            Ok(request) => {
                if let Some(earlier) = self.request_of(&incident.id).cloned() {
                    self.withdraw(&earlier, &format!("superseded by {}", request.approval.id));
                }
                self.submit_request(myself, *request);
            }
            Err(e) => self.escalate(incident, decision, e.to_string()),
        }
    }

    /// Returns the request that is open for an incident. A run that was proposed through the API
    /// does not count, so it neither replaces nor holds back Hale's own request.
    pub(super) fn request_of(&self, incident: &IncidentId) -> Option<&Asked> {
        self.pending_approvals
            .values()
            .find(|request| request.plan.incident == *incident && request.plan.proposed.is_none())
    }

    pub(super) fn submit_request(&mut self, myself: &ActorRef<Message>, request: Asked) {
        self.watch_units(myself, &request);
        self.pending_approvals
            .insert(request.approval.id.clone(), request.clone());
        submit(Arc::clone(&self.shared), myself.clone(), request);
    }

    pub(super) fn approval_submitted(&mut self, id: &ApprovalId, result: Result<(), Refusal>) {
        let Some(request) = self.pending_approvals.get(id).cloned() else {
            return;
        };
        match result {
            Ok(()) => {
                let plan = &request.plan;
                let text = format!(
                    "`{}` requires approval: `hale approve {id}` or `hale deny {id}`",
                    plan.playbook
                );
                let detail = json!({
                    "approval": id, "playbook": plan.playbook, "params": plan.params,
                    "plan_digest": request.approval.plan_digest, "ttl_ms": request.approval.ttl_ms,
                });
                self.shared
                    .publish_for(&request.incident, Stage::Asked, text, detail);
            }
            Err(refusal) => {
                self.pending_approvals.remove(id);
                let why = format!("failed to request approval: {refusal}");
                self.close(&request, OutcomeStatus::Escalated, why, Mode::Autonomous);
            }
        }
    }

    pub(super) fn approval_changed(&mut self, myself: &ActorRef<Message>, approval: Approval) {
        let Some(request) = self.pending_approvals.get(&approval.id).cloned() else {
            return;
        };
        let by = approval
            .answered_by
            .clone()
            .unwrap_or_else(|| "an operator".into());
        match approval.state {
            ApprovalState::Waiting | ApprovalState::Used => {}
            ApprovalState::Approved if request.approval.state == ApprovalState::Approved => {}
            ApprovalState::Approved => {
                // It stays pending while its targets are checked, so that no decision repeats it.
                let mut request = request;
                request.approval.state = ApprovalState::Approved;
                request.approval.answered_by = Some(by.clone());
                self.pending_approvals
                    .insert(approval.id.clone(), request.clone());
                let text = format!("{by} approved `{}`", request.plan.playbook);
                let detail = json!({"approval": approval.id, "by": by});
                self.shared
                    .publish_for(&request.incident, Stage::Answered, text, detail);
                self.replan(myself, request);
            }
            ApprovalState::Denied => {
                self.pending_approvals.remove(&approval.id);
                let why = format!("denied by {by}");
                self.close(&request, OutcomeStatus::Denied, why, Mode::Autonomous);
            }
            ApprovalState::Expired => {
                self.pending_approvals.remove(&approval.id);
                let minutes = request.approval.ttl_ms as f64 / 60_000.0;
                let why = format!("the approval request expired after {minutes} min");
                self.close(&request, OutcomeStatus::Expired, why, Mode::Autonomous);
            }
            ApprovalState::Superseded => {
                self.pending_approvals.remove(&approval.id);
                let why = "the approval request was withdrawn".to_owned();
                self.close(&request, OutcomeStatus::Escalated, why, Mode::Autonomous);
            }
        }
    }

    /// Withdraws the requests for an incident that a run is now handling.
    pub(super) fn withdraw_requests_of(&mut self, incident: &IncidentId) {
        let requests = self.pending_approvals.values();
        for request in Vec::from_iter(requests.filter(|r| r.plan.incident == *incident).cloned()) {
            self.withdraw(&request, "another run is handling the incident");
        }
    }

    /// Reports the outcome of a request that did not lead to a run, and removes it from the
    /// journal.
    pub(super) fn close(&self, request: &Asked, status: OutcomeStatus, why: String, mode: Mode) {
        let (incident, decision) = (request.incident.clone(), request.decision.clone());
        let plan = Some(request.plan.clone());
        let finished = without_run(incident, decision, plan, mode, status, why, wall());
        self.shared
            .report(finished, vec![approval_key(&request.approval.id)]);
    }

    /// Withdraws a pending request from the ledger.
    pub(super) fn withdraw(&mut self, request: &Asked, why: &str) {
        let id = request.approval.id.clone();
        self.pending_approvals.remove(&id);
        let (shared, playbook, why) = (
            Arc::clone(&self.shared),
            request.plan.playbook.clone(),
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
        remove: vec![approval_key(id)],
    };
    if let Err(why) = (shared.ports.journal)(write).await {
        tracing::warn!(approval = %id, "failed to remove the approval request from the journal: {why}");
    }
}

/// Builds a request for a plan that Hale proposes or, without a decision, that an operator started.
/// `renewal` explains why it replaces an approved request.
pub(super) fn build_request(
    shared: &Shared,
    Proposal {
        setup,
        mut review,
        hazards,
        ..
    }: Proposal,
    given: BTreeMap<String, Value>,
    renewal: Option<String>,
) -> Result<Box<Asked>, crate::Error> {
    let at = wall();
    let id = ApprovalId::at(at, entropy());
    let (mut plan, mut decision) = (setup.intent.plan, setup.intent.decision);
    plan.standing_approval = None;
    if let Some(decision) = &mut decision {
        replace_start_hazards(decision, &hazards);
        let lasting = decision.beyond_standing().or(hazards.first());
        if let Some((always, gate)) = review.always.as_mut().zip(lasting) {
            let why = plan::cut(&gate.value, plan::MAX_RATIONALE_BYTES);
            always.obstacle = Some(format!("only a person may decide this each time ({why})"));
        }
    }
    // The decision gets the gates of its assessment after the plan is resolved.
    review.analysis = Analysis::of(&setup.intent.incident, decision.as_ref());
    review.reasons = decision.as_ref().map(Reasons::of).unwrap_or_default();
    let proposed = (plan.proposed.as_ref()).map(|p| {
        format!(
            "{} proposed it, and Hale has not checked that it fits",
            p.by
        )
    });
    if let Some(clause) = &proposed {
        review.reasons.add(clause);
    } else if decision.is_none() {
        review
            .reasons
            .add("an approval policy applies to manual runs here");
    }
    let untested = setup.playbook.is_experimental.then_some(NEVER_TESTED);
    if let Some(warning) = untested {
        review.reasons.add(warning);
    }
    review.reasons.has_hazard = !hazards.is_empty();
    for reason in hazards.iter().map(|gate| &gate.value).chain(&renewal) {
        review
            .reasons
            .add(&plan::cut(reason, plan::MAX_RATIONALE_BYTES));
    }
    let activity = Activity::of_review(&id, &plan.playbook, &review);
    review.briefing = Some(Briefing::of(&setup.intent.incident, &activity));
    let (rationale, confidence_ppm) = match &decision {
        Some(decision) => (plan::rationale(decision), plan::confidence_ppm(decision)),
        None => (
            proposed.unwrap_or_else(|| "An approval policy applies to manual runs here".into())
                + ".",
            0,
        ),
    };
    // A manual run has no gates, and a long rationale is cut before its last ones.
    let unnamed = hazards
        .iter()
        .map(|gate| gate.value.as_str())
        .chain(untested)
        .filter(|warning| !rationale.contains(*warning));
    let warnings: Vec<_> = unnamed.map(|text| format!("Warning: {text}. ")).collect();
    let rationale = plan::cut(&(warnings.concat() + &rationale), plan::MAX_RATIONALE_BYTES);
    let rationale = match &renewal {
        Some(why) => plan::cut(&format!("{why} {rationale}"), plan::MAX_RATIONALE_BYTES),
        None => rationale,
    };
    let requester = setup.intent.actor.as_ref();
    let entry = plan::approval_request(&id, &plan, (&rationale, confidence_ppm), requester, at)?;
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
        hazards,
    }))
}

/// Journals the request and submits it to the ledger, retrying until the request would expire.
pub(super) fn submit(shared: Arc<Shared>, myself: ActorRef<Message>, request: Asked) {
    tokio::spawn(async move {
        let id = request.approval.id.clone();
        let approval = request.approval.clone();
        let expires_at = wall().plus(Duration::from_millis(approval.ttl_ms));
        let given = request.given.into_iter().map(plan::redacted).collect();
        let record = JournalRecord::Asked(Box::new(Asked { given, ..request }));
        let put = serde_json::to_vec(&record).map(|bytes| vec![(approval_key(&id), bytes)]);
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
                Err(e) if wall() < expires_at => {
                    tracing::warn!(approval = %id, "failed to submit the approval request; retrying: {e}");
                    sleep(RETRY_DELAY).await;
                }
                Err(e) => break Err(Refusal::BadEntry(e.to_string())),
            }
        };
        let _ = myself.cast(Message::ApprovalSubmitted(id, response));
    });
}
