//! Answers several approval requests of an alert at once. Each is still a command of its own, so the
//! ledger applies each host's scopes and policies.

use crate::call::Call;
use crate::request::{MAX_BY_BYTES, MAX_REASON_BYTES, Validate, rules};
use crate::{AnswerRequest, ApprovalView, ErrorView, Problem, Reply, notifications};
use hale_model::ledger::ApprovalState;
use hale_model::{ApprovalId, Digest, HostName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The ledger holds no more open requests than this.
const MAX_PLANS: usize = 256;

/// A request to approve or deny plans of one alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlertAnswerRequest {
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The digest of each plan that the operator reviewed, by approval ID. No other is answered.
    #[schemars(with = "BTreeMap<String, Digest>")]
    #[schemars(extend("minProperties" = 1, "maxProperties" = MAX_PLANS))]
    pub plans: BTreeMap<ApprovalId, Digest>,
    /// A comment, for the audit log.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
    /// Makes an approval a standing one: once this run has worked, its remedy runs unattended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub always: bool,
}

/// The results of answering an alert's requests. Some may have failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertAnswers {
    /// The alert's ID.
    pub alert: String,
    /// One result for each plan.
    pub results: Vec<AlertAnswer>,
}

/// The result for one approval request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertAnswer {
    /// The request's ID.
    pub approval: ApprovalId,
    /// Its host. Null if the alert has no such pending request in the caller's scope.
    pub host: Option<HostName>,
    /// Its new state, which is `waiting` if it needs another approver. Null after an error.
    pub state: Option<ApprovalState>,
    /// Why the answer failed.
    pub error: Option<ErrorView>,
    /// The standing approval that has begun with the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<hale_model::ledger::Standing>,
}

impl AlertAnswerRequest {
    fn answer_to(&self, plan_digest: Option<Digest>) -> AnswerRequest {
        AnswerRequest {
            by: self.by.clone(),
            plan_digest,
            reason: self.reason.clone(),
            always: self.always,
        }
    }
}

impl Validate for AlertAnswerRequest {
    fn validate(&self) -> Result<(), Problem> {
        if !(1..=MAX_PLANS).contains(&self.plans.len()) {
            return Err(Problem::invalid(
                format!("`plans` must have 1 to {MAX_PLANS} entries"),
                "take each `id` and `plan_digest` from GET /v1/approvals",
            ));
        }
        self.answer_to(None).validate()
    }
}

/// Groups the requests that would do the same on their hosts. No group is empty.
pub fn fold_plans(requests: &[ApprovalView]) -> Vec<Vec<&ApprovalView>> {
    let mut groups: Vec<Vec<&ApprovalView>> = vec![];
    for request in requests {
        let is_equal = |other: &&ApprovalView| {
            (&other.playbook, &other.version) == (&request.playbook, &request.version)
                && other.review.has_plan_of(&request.review)
        };
        match groups
            .iter_mut()
            .find(|group| group.first().is_some_and(is_equal))
        {
            Some(group) => group.push(request),
            None => groups.push(vec![request]),
        }
    }
    groups
}

pub(crate) async fn answer(c: Call, approve: bool) -> Reply<AlertAnswers> {
    let request: AlertAnswerRequest = c.body()?;
    let alert = notifications::requested_alert(&c).await?;
    let mut results = vec![];
    for (id, digest) in &request.plans {
        let member = alert.members.iter().find(|m| m.requests.contains(id));
        let answered = match member {
            Some(_) => {
                c.backend()
                    .answer(id.clone(), approve, request.answer_to(Some(*digest)))
                    .await
            }
            None => Err(Problem::refused(
                format!(
                    "alert {} has no pending request {id} in your scope",
                    alert.id
                ),
                "hale approve",
            )),
        };
        results.push(AlertAnswer {
            approval: id.clone(),
            host: member.map(|member| member.host.clone()),
            state: answered.as_ref().ok().map(|view| view.state),
            standing: answered
                .as_ref()
                .ok()
                .and_then(|view| view.standing.clone()),
            error: answered.err().map(Into::into),
        });
    }
    Ok(AlertAnswers {
        alert: alert.id,
        results,
    })
}
