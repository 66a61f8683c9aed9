//! Lists and revokes standing approvals.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::StandingBackend;
use hale_api::{ByRequest, Consistency, Problem, Reply};
use hale_model::ledger::{Command, EntryKind, STANDING_ENDED, Standing, StandingState};
use hale_model::{ApprovalId, IncidentId};
use hale_support::now;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeSet;

#[async_trait]
impl StandingBackend for NodeBackend {
    async fn standing_approvals(&self, consistency: Consistency) -> Reply<Vec<Standing>> {
        let all = self
            .node
            .ledger(consistency, |l| l.standing_approvals().cloned().collect());
        let mut all: Vec<Standing> = all.await?;
        all.sort_by_key(|one| (one.state, Reverse(one.at)));
        Ok(all)
    }

    async fn revoke_standing(&self, id: ApprovalId, request: ByRequest) -> Reply<Standing> {
        let caller = &self.claiming(&request.by)?;
        let known = self.node.standing_approval(&id).await?;
        let body = json!({
            "schema": "hale.approval.v1",
            "event": STANDING_ENDED,
            "approval": known.id,
            "reason": "revoked",
            "by": caller.name(),
            "at": now(),
        });
        let entry = self.node.signed_as(caller, EntryKind::Approval, body)?;
        self.node
            .propose_as(caller, Command::EndStanding { entry })
            .await?;
        self.node.standing_approval(&id).await
    }
}

impl NodeState {
    async fn standing_approval(&self, id: &ApprovalId) -> Reply<Standing> {
        let found = self.ledger(Consistency::Linearizable, |l| {
            l.standing_approval(id).cloned()
        });
        let missing = || Problem::not_found("standing approval", id, "hale standing");
        found.await?.ok_or_else(missing)
    }

    /// Returns the incidents whose remedy has an active standing approval since.
    pub(super) fn settled_incidents(&self) -> BTreeSet<IncidentId> {
        self.consensus.read_stale(|ledger| {
            let all = ledger.standing_approvals();
            let active = all.filter(|one| one.state == StandingState::Active);
            active.map(|one| one.incident.clone()).collect()
        })
    }
}
