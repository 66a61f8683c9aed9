//! The view of an approval request.

use hale_model::access::Actor;
use hale_model::ledger::{Approval, ApprovalState};
use hale_model::review::Review;
use hale_model::{ApprovalId, Digest, HostName, IncidentId, NodeId, PlaybookName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;

/// A request for an operator's approval.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Approval")]
pub struct ApprovalView {
    /// The request's ID.
    pub id: ApprovalId,
    /// The incident's ID.
    pub incident: IncidentId,
    /// The target host.
    pub host: HostName,
    /// The node that will run the plan.
    pub node: NodeId,
    /// The playbook's name.
    pub playbook: PlaybookName,
    /// The playbook's version.
    pub version: String,
    /// The digest of the plan that the approval is bound to.
    pub plan_digest: Digest,
    /// The plan.
    pub plan: Value,
    /// The reason for the proposal and for requiring approval.
    pub rationale: String,
    /// The confidence in the playbook.
    #[schemars(range(min = 0, max = 1))]
    pub confidence: f64,
    /// The time of the request.
    pub asked_at: Timestamp,
    /// The approximate expiry time. The leader's clock is authoritative.
    pub expires_at: Timestamp,
    /// The request's state.
    pub state: ApprovalState,
    /// The person who denied the plan, or the people who approved it, separated by commas.
    pub answered_by: Option<String>,
    /// The people who have approved so far.
    #[serde(default)]
    pub approvals: Vec<Actor>,
    /// The number of different people who must approve.
    #[serde(default)]
    pub approvals_needed: u8,
    /// The standing approval that has begun with this request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<hale_model::ledger::Standing>,
    /// What the plan will do, and why.
    #[serde(flatten)]
    pub review: Review,
}

impl ApprovalView {
    /// Returns whether the request waits for an approver.
    pub fn is_pending(&self) -> bool {
        self.state == ApprovalState::Waiting
    }

    /// Describes a request, given those who have approved it and the number who must.
    pub fn new(a: &Approval, approvals: &[Actor], approvals_needed: u8) -> Self {
        let mut plan: Value = serde_json::from_slice(&a.plan).unwrap_or_default();
        if let Some(fields) = plan.as_object_mut() {
            fields.remove("review");
        }
        let asked_at = Timestamp::from_millis(a.asked_at_ms);
        Self {
            id: a.id.clone(),
            incident: a.incident.clone(),
            host: a.host.clone(),
            node: a.node,
            playbook: a.playbook.clone(),
            version: a.version.clone(),
            plan_digest: a.plan_digest,
            plan,
            rationale: a.rationale.clone(),
            confidence: f64::from(a.confidence_ppm) / 1e6,
            asked_at,
            expires_at: asked_at.plus(Duration::from_millis(a.ttl_ms)),
            state: a.state,
            answered_by: a.answered_by.clone(),
            approvals: approvals.to_vec(),
            approvals_needed,
            standing: None,
            review: Review::of(a),
        }
    }
}
