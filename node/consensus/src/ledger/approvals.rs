//! The lifecycle of approvals: requested, decided, and then used or expired.

use super::{
    Applied, Ledger, LedgerEvent, RULES_WITH_USERS, Row, StoredApproval, bad_entry, check, limits,
    permissions,
};
use hale_model::ledger::{Approval, ApprovalState, EntryKind, Refusal, Signed};
use hale_model::{ApprovalId, Digest, NodeId};

/// Returns whether an approval is pending, or granted but unused.
pub(crate) fn is_open(state: ApprovalState) -> bool {
    matches!(state, ApprovalState::Waiting | ApprovalState::Approved)
}

impl Ledger {
    pub(super) fn request_approval(
        &mut self,
        index: u64,
        mut request: Approval,
    ) -> Result<Applied, Refusal> {
        check::ttl(request.ttl_ms, &limits::APPROVAL_TTL_MS)?;
        check::text("the rationale", &request.rationale, limits::MAX_TEXT_BYTES)?;
        check::text("the version", &request.version, limits::MAX_BY_BYTES)?;
        check::size("the plan", request.plan.len(), limits::MAX_PLAN_BYTES)?;
        if request.state != ApprovalState::Waiting || request.answered_by.is_some() {
            return bad_entry("a new approval request must be undecided");
        }
        if request.entry.signer != request.node {
            return Err(Refusal::BadSignature);
        }
        check::canonical("the plan", &request.plan)?;
        self.check(&request.entry, EntryKind::Approval)?;
        let mut out = Applied::nothing();
        if let Some(known) = self.approval(&request.id) {
            let (id, state) = (request.id.clone(), known.state);
            let same = known.plan_digest == request.plan_digest && known.node == request.node;
            return match state {
                ApprovalState::Waiting if same => Ok(out),
                _ => Err(Refusal::NotWaiting { id, state }),
            };
        }
        self.check_room_to_ask(&request.node)?;
        let body = std::mem::take(&mut request.entry.body);
        let entry = Signed {
            body,
            ..request.entry.clone()
        };
        let id = request.id.clone();
        self.approvals.insert(
            id.clone(),
            StoredApproval {
                approval: request,
                since: index,
            },
        );
        self.emit_approval(&id, &mut out);
        Ok(self.finish(entry, out))
    }

    /// Checks that `node` may open another approval request.
    ///
    /// # Errors
    /// Fails if the cluster or the node has reached its limit of open requests.
    pub fn check_room_to_ask(&self, node: &NodeId) -> Result<(), Refusal> {
        let open = || self.approvals().filter(|a| is_open(a.state));
        check::capacity(
            "open approvals in the cluster",
            open().count(),
            limits::MAX_OPEN_APPROVALS,
        )?;
        let count = open().filter(|a| a.node == *node).count();
        check::capacity(
            "open approvals of one node",
            count,
            limits::MAX_OPEN_APPROVALS_PER_NODE,
        )
    }

    pub(super) fn decide_approval(
        &mut self,
        index: u64,
        id: &ApprovalId,
        plan_digest: Digest,
        approve: bool,
        by: String,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        check::text("the name", &by, limits::MAX_BY_BYTES)?;
        self.check(&entry, EntryKind::Approval)?;
        let known = self.known_approval(id)?;
        if known.plan_digest != plan_digest {
            let (approved, asked) = (known.plan_digest, plan_digest);
            return Err(Refusal::PlanChanged { approved, asked });
        }
        let state = if approve {
            ApprovalState::Approved
        } else {
            ApprovalState::Denied
        };
        let mut out = Applied::nothing();
        if known.state != ApprovalState::Waiting {
            // A retry of the same person's decision succeeds, because the response may have been
            // lost.
            let has_voted = approve && self.votes(id).iter().any(|vote| vote.name == by);
            if known.state == state && (has_voted || known.answered_by.as_ref() == Some(&by)) {
                return Ok(out);
            }
            return Err(Refusal::NotWaiting {
                id: id.clone(),
                state: known.state,
            });
        }
        let standing = match approve {
            true => self.standing_after(known, &entry)?,
            false => None,
        };
        let decided_by = match permissions::actor_of(&entry) {
            Some(actor) if approve && self.rules() >= RULES_WITH_USERS => self.vote(id, actor)?,
            _ => Some(by),
        };
        if let Some(standing) = standing {
            self.put_standing(standing);
        }
        if let Some(stored) = self.approvals.get_mut(id).filter(|_| decided_by.is_some()) {
            stored.approval.answered_by = decided_by;
            self.transition(index, id, state, &mut out);
        }
        Ok(self.finish(entry, out))
    }

    pub(super) fn close_approval(
        &mut self,
        index: u64,
        id: &ApprovalId,
        state: ApprovalState,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        if !matches!(state, ApprovalState::Expired | ApprovalState::Superseded) {
            return bad_entry("an approval can only be closed as expired or superseded");
        }
        self.check(&entry, EntryKind::Approval)?;
        let known = self.known_approval(id)?;
        if !is_open(known.state) {
            return Err(Refusal::NotWaiting {
                id: id.clone(),
                state: known.state,
            });
        }
        let mut out = Applied::nothing();
        self.transition(index, id, state, &mut out);
        Ok(self.finish(entry, out))
    }

    /// Changes an approval's state. Closing one drops its plan and evicts the oldest closed ones.
    pub(super) fn transition(
        &mut self,
        index: u64,
        id: &ApprovalId,
        state: ApprovalState,
        out: &mut Applied,
    ) {
        let Some(stored) = self.approvals.get_mut(id) else {
            return;
        };
        stored.approval.state = state;
        stored.since = index;
        if !is_open(state) {
            stored.approval.plan.clear();
        }
        self.emit_approval(id, out);
        let ended = |a: &&StoredApproval| !is_open(a.approval.state);
        while self.approvals.values().filter(ended).count() > limits::MAX_ENDED_APPROVALS {
            let oldest = self
                .approvals
                .values()
                .filter(ended)
                .min_by_key(|a| (a.since, &a.approval.id))
                .map(|a| a.approval.id.clone());
            let Some(oldest) = oldest else { return };
            self.approvals.remove(&oldest);
            self.forget_votes(&oldest);
            self.touched.insert(Row::Approval(oldest));
        }
    }

    /// Closes a node's open approvals as superseded.
    pub(super) fn end_approvals_of(&mut self, index: u64, node: &NodeId, out: &mut Applied) {
        let own = self
            .approvals()
            .filter(|a| a.node == *node && is_open(a.state));
        let own: Vec<_> = own.map(|a| a.id.clone()).collect();
        for id in own {
            self.transition(index, &id, ApprovalState::Superseded, out);
        }
    }

    fn emit_approval(&mut self, id: &ApprovalId, out: &mut Applied) {
        let Some(approval) = self.approval(id) else {
            return;
        };
        let event = LedgerEvent::Approval {
            id: id.clone(),
            incident: approval.incident.clone(),
            node: approval.node,
            state: approval.state,
            by: approval.answered_by.clone(),
            ttl_ms: approval.ttl_ms,
        };
        self.touched.insert(Row::Approval(id.clone()));
        out.news.push(event);
    }
}
