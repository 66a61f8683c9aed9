//! Writes to the ledger on behalf of a person.

use hale_api::{ApprovalView, Code, Problem};
use hale_consensus::ledger::{RULES_WITH_STANDING, RULES_WITH_USERS};
use hale_consensus::{Consensus, Ledger};
use hale_model::access::{AccessChange, Caller, Method, USER_SCHEMA};
use hale_model::ledger::{
    Answer, Approval, ApprovalState, Command, Delegated, EntryKind, LedgerError, Proof, Refusal,
    Signed,
};
use hale_model::{ApprovalId, Digest, Keypair, canonical, redact};
use hale_support::now;
use serde_json::{Value, json};

/// Signs an entry that names its actor.
pub fn sign(
    consensus: &Consensus,
    key: &Keypair,
    caller: &Caller,
    kind: EntryKind,
    mut body: Value,
) -> Result<Signed, Problem> {
    // Earlier rules refuse unknown members in these two kinds.
    let is_typed = matches!(kind, EntryKind::Maintenance | EntryKind::Note);
    if !is_typed || consensus.read_stale(Ledger::rules) >= RULES_WITH_USERS {
        body["actor"] = json!(caller.actor);
    }
    let bytes = canonical::to_bytes(&body).map_err(|e| {
        Problem::invalid(
            e.to_string(),
            "remove the values that JSON cannot represent",
        )
    })?;
    Ok(Signed::new(kind, bytes, key))
}

/// Proposes a command with the proof of its caller.
pub async fn propose(
    consensus: &Consensus,
    caller: &Caller,
    command: Command,
) -> Result<Answer, LedgerError> {
    let delegated = match (&caller.key, caller.actor.method) {
        (None, Method::Local) => return consensus.propose(command).await,
        (None, _) => Ok(Delegated {
            proof: Proof::Leader,
            command,
        }),
        (Some(key), _) => {
            Delegated::signed(command, key, consensus.read_stale(Ledger::tip).entries)
        }
    };
    match delegated {
        Ok(delegated) => consensus.propose(Command::As(Box::new(delegated))).await,
        Err(error) => Ok(Answer::Refused(Refusal::BadEntry(error.to_string()))),
    }
}

/// Like [`propose`], with a refusal as an error.
pub async fn write(
    consensus: &Consensus,
    caller: &Caller,
    command: Command,
) -> Result<Answer, Problem> {
    match propose(consensus, caller, command).await? {
        Answer::Refused(refusal) => Err(refusal.into()),
        answer => Ok(answer),
    }
}

/// Changes a user, a policy or the scope of local tokens.
pub async fn change_access(
    consensus: &Consensus,
    key: &Keypair,
    caller: &Caller,
    change: AccessChange,
) -> Result<(), Problem> {
    let mut body = json!(change);
    body["schema"] = USER_SCHEMA.into();
    body["by"] = caller.name().into();
    body["at"] = json!(now());
    let entry = sign(consensus, key, caller, EntryKind::User, body)?;
    write(consensus, caller, Command::Access { entry })
        .await
        .map(drop)
}

/// Describes a request with the state of its approvals.
pub fn approval_view(ledger: &Ledger, approval: &Approval) -> ApprovalView {
    let (votes, needed) = (
        ledger.votes(&approval.id),
        ledger.approvers_needed(approval),
    );
    ApprovalView {
        standing: ledger.standing_approval(&approval.id).cloned(),
        ..ApprovalView::new(approval, votes, needed)
    }
}

/// Explains that a request was withdrawn, and names the one that replaces it.
fn withdrawn(ledger: &Ledger, request: &ApprovalView) -> Problem {
    let replaces =
        |a: &&Approval| a.incident == request.incident && a.state == ApprovalState::Waiting;
    let (reason, next) = match ledger.approvals().find(replaces) {
        Some(Approval { id, playbook, .. }) => (
            format!("it was superseded by {id}, which runs {playbook}"),
            format!("review the plan with `hale approve`, then run `hale approve {id}`"),
        ),
        None => (
            "Hale withdrew it, and nothing awaits approval for its incident".to_owned(),
            format!("hale why {}", request.incident),
        ),
    };
    Problem::new(
        Code::Refused,
        format!("approval {} is no longer pending: {reason}", request.id),
        next,
    )
}

/// An answer to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// The plan must not run.
    Deny,
    /// It may run once.
    Once,
    /// If it works, it may also run unattended from then on.
    Always,
}

impl Choice {
    /// Returns the answer that these options amount to.
    pub fn of(approve: bool, is_always: bool) -> Self {
        match (approve, is_always) {
            (false, _) => Self::Deny,
            (true, false) => Self::Once,
            (true, true) => Self::Always,
        }
    }
}

/// Approves or denies a request. Without a digest, the response is to its current plan.
pub async fn answer(
    consensus: &Consensus,
    key: &Keypair,
    caller: &Caller,
    id: ApprovalId,
    choice: Choice,
    plan_digest: Option<Digest>,
    comment: &str,
) -> Result<ApprovalView, Problem> {
    let current = async || {
        let found = consensus
            .read(|l| l.approval(&id).map(|a| approval_view(l, a)))
            .await?;
        found.ok_or_else(|| {
            Problem::not_found("approval", &id, "`hale approve` lists the pending requests")
        })
    };
    let before = current().await?;
    let plan_digest = plan_digest.unwrap_or(before.plan_digest);
    let approve = choice != Choice::Deny;
    let mut body = json!({
        "schema": "hale.approval-answer.v1",
        "approval": id,
        "incident_id": before.incident,
        "plan_digest": plan_digest,
        "approve": approve,
        "by": caller.name(),
        "reason": redact::text(comment),
        "at": now(),
    });
    if approve && before.approvals_needed > 1 {
        let missing =
            usize::from(before.approvals_needed).saturating_sub(before.approvals.len() + 1);
        body["approvals_missing"] = missing.into();
    }
    if choice == Choice::Always {
        // Earlier rules would take the answer for a plain approval.
        if consensus.read_stale(Ledger::rules) < RULES_WITH_STANDING {
            let why = "a standing approval needs this release on every node";
            return Err(Problem::refused(why, "`hale members` shows their versions"));
        }
        body["always"] = json!({"scope": caller.scope});
    }

    let command = Command::Answer {
        approval: id.clone(),
        plan_digest,
        approve,
        by: caller.name(),
        entry: sign(consensus, key, caller, EntryKind::Approval, body)?,
    };
    match propose(consensus, caller, command).await? {
        Answer::Refused(Refusal::NotWaiting {
            state: ApprovalState::Superseded,
            ..
        }) => return Err(consensus.read(|l| withdrawn(l, &before)).await?),
        Answer::Refused(refusal) => return Err(refusal.into()),
        _ => {}
    }
    let after = current().await?;
    if choice == Choice::Always && after.standing.is_none() {
        let why = format!("{id} was already approved for one run");
        return Err(Problem::refused(why, "use --always at the next request"));
    }

    // The ledger drops the plan of a request that has ended.
    Ok(ApprovalView {
        plan: before.plan,
        review: before.review,
        approvals_needed: before.approvals_needed,
        ..after
    })
}
