//! Applies approval policies, and counts the approvers of each request.

use super::access_state::AccessRow;
use super::permissions::forbidden;
use super::{Ledger, RULES_WITH_PROPOSALS};
use hale_model::access::{Actor, Method};
use hale_model::ledger::{Approval, ApprovalState, Refusal, Scope};
use hale_model::{ApprovalId, HostName, ServiceName};
use serde::Deserialize;
use serde_json::Value;

/// The strictest demands of the policies that apply to a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApprovalRule {
    /// The number of different people who must approve.
    pub approvers: u8,
    /// Whether the requester is barred from approving.
    pub exclude_requester: bool,
}

/// The attributes of a request that policies and scopes depend on.
struct Request<'a> {
    /// The registered name of the host that will run the plan.
    host: &'a HostName,
    service: Option<ServiceName>,
    /// Whether the plan's lease covers more than its service.
    is_host_wide: bool,
    requester: Option<Actor>,
    is_proposal: bool,
}

impl Ledger {
    /// Returns the rule for a plan, or `None` if no policy applies. A plan that leases the whole
    /// host can affect each of its services, so their policies apply too.
    pub fn approval_rule(
        &self,
        host: &HostName,
        service: Option<&ServiceName>,
        is_host_wide: bool,
    ) -> Option<ApprovalRule> {
        let node = self.node_of(host);
        let own = node
            .filter(|_| is_host_wide)
            .map_or(&[][..], |node| self.services(node));
        let affected = || own.iter().map(Some).chain([service]);
        let policies = self
            .policies()
            .filter(|p| affected().any(|s| self.covers(&p.scope, Some(host), s)));
        policies
            .map(|p| ApprovalRule {
                approvers: p.approvers,
                exclude_requester: p.exclude_requester,
            })
            .reduce(|a, b| ApprovalRule {
                approvers: a.approvers.max(b.approvers),
                exclude_requester: a.exclude_requester || b.exclude_requester,
            })
    }

    /// Returns the number of people who must approve a request.
    pub fn approvers_needed(&self, approval: &Approval) -> u8 {
        self.rule_for(&self.request(approval))
            .map_or(1, |rule| rule.approvers)
    }

    /// Returns the people who have approved a request.
    pub fn votes(&self, id: &ApprovalId) -> &[Actor] {
        self.access.votes.get(id).map_or(&[], Vec::as_slice)
    }

    /// Returns the number of proposals that await an answer.
    pub fn pending_proposals(&self) -> usize {
        self.approvals()
            .filter(|a| a.state == ApprovalState::Waiting && self.request(a).is_proposal)
            .count()
    }

    fn request<'a>(&'a self, approval: &'a Approval) -> Request<'a> {
        let shown: Value = serde_json::from_slice(&approval.plan).unwrap_or_default();
        let lease = Scope::deserialize(&shown["plan"]["scope"]);
        Request {
            host: self.roster.get(&approval.node).unwrap_or(&approval.host),
            service: ServiceName::deserialize(&shown["plan"]["service"]).ok(),
            is_host_wide: !lease.is_ok_and(|lease| lease.service().is_some()),
            requester: Actor::deserialize(&shown["requester"]).ok(),
            is_proposal: self.rules() >= RULES_WITH_PROPOSALS
                && shown["plan"]["proposed"].is_object(),
        }
    }

    fn rule_for(&self, request: &Request<'_>) -> Option<ApprovalRule> {
        self.approval_rule(request.host, request.service.as_ref(), request.is_host_wide)
    }

    /// Returns the host and service that an approver's scope must include. A requester can name any
    /// service, so theirs counts only if the lease is limited to it.
    pub(super) fn target_of<'a>(
        &'a self,
        approval: &'a Approval,
    ) -> (&'a HostName, Option<ServiceName>) {
        let Request {
            host,
            service,
            is_host_wide,
            requester,
            ..
        } = self.request(approval);
        (
            host,
            service.filter(|_| !is_host_wide || requester.is_none()),
        )
    }

    /// Counts an approval of a pending request. Returns the approvers' names once there are enough.
    pub(super) fn vote(
        &mut self,
        id: &ApprovalId,
        actor: Actor,
    ) -> Result<Option<String>, Refusal> {
        let approval = self.known_approval(id)?;
        let request = self.request(approval);
        let rule = self.rule_for(&request);
        let is_requester = request.requester.is_some_and(|r| r.is_same_person(&actor));
        let name = &actor.name;
        if request.is_proposal && is_requester {
            return forbidden(format!(
                "{name} proposed this run, so someone else must approve it"
            ));
        }
        if rule.is_some() && actor.method == Method::Local {
            return forbidden(format!(
                "an approval policy applies to {id}, and {name} identifies a host, not a person"
            ));
        }
        if rule.is_some_and(|r| r.exclude_requester) && is_requester {
            return forbidden(format!(
                "{name} requested this run; the approval policy requires someone else to approve it"
            ));
        }
        let needed = usize::from(rule.map_or(1, |r| r.approvers));
        let is_repeated = self
            .votes(id)
            .iter()
            .any(|vote| vote.is_same_person(&actor));
        if is_repeated && self.votes(id).len() < needed {
            return forbidden(format!(
                "{name} has already approved {id}; the approval policy requires {needed} different people"
            ));
        }
        self.touch(AccessRow::Votes(id.clone()));
        let votes = self.access.votes.entry(id.clone()).or_default();
        votes.extend((!is_repeated).then_some(actor));
        let names: Vec<&str> = votes.iter().map(|vote| vote.name.as_str()).collect();
        Ok((votes.len() >= needed).then(|| names.join(", ")))
    }

    /// Withdraws a person's approvals of pending requests, because their rights have changed.
    pub(super) fn withdraw_votes_of(&mut self, name: &str) {
        let pending = self
            .approvals()
            .filter(|a| a.state == ApprovalState::Waiting);
        for id in pending.map(|a| a.id.clone()).collect::<Vec<_>>() {
            if let Some(votes) = self.access.votes.get_mut(&id) {
                votes.retain(|vote| vote.name != name);
                self.touch(AccessRow::Votes(id));
            }
        }
    }

    pub(super) fn forget_votes(&mut self, id: &ApprovalId) {
        if self.access.votes.remove(id).is_some() {
            self.touch(AccessRow::Votes(id.clone()));
        }
    }
}
