//! Standing approvals: approvals that also cover the later runs of a remedy.

use crate::access::Selector;
use crate::learned::{self, Action, Evidence};
use crate::{ApprovalId, Digest, HostName, OutcomeStatus, PlaybookName, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The `event` of the `approval` entry that ends a standing approval.
pub const STANDING_ENDED: &str = "standing_ended";

/// What a standing approval of a request would be for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StandingTerms")]
pub struct Always {
    /// Why the request cannot have one. Null if it can.
    pub obstacle: Option<String>,
    /// The actions of a learned fix. Empty for any other playbook.
    pub actions: Vec<Action>,
    /// The evidence of the outage. With other evidence, a doubtful match still needs approval.
    pub evidence: Evidence,
}

/// A person who has given a standing approval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StandingApprover")]
pub struct Approver {
    /// The authenticated name.
    pub name: String,
    /// Whether that is a host's local token, which no approval policy accepts.
    pub is_local: bool,
    /// The person's scope at that time, beyond which the approval does not reach.
    pub scope: Selector,
}

/// The state of a standing approval.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum StandingState {
    /// It allows unattended runs.
    Active,
    /// The approved run has yet to work.
    Pending,
    /// It allows nothing any more.
    Ended,
}

impl StandingState {
    /// Returns the serialized name.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Pending => "pending",
            Self::Ended => "ended",
        }
    }
}

/// A run under a standing approval, or the approved one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StandingRun {
    /// Its host.
    pub host: HostName,
    /// When it ended, by that host's clock.
    pub at: Timestamp,
    /// Its result.
    pub outcome: OutcomeStatus,
}

/// An approval that lets a remedy run unattended for a service in an environment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StandingApproval")]
pub struct Standing {
    /// The ID of the request that was approved.
    pub id: ApprovalId,
    /// The incident of that request.
    pub incident: crate::IncidentId,
    /// The playbook.
    pub playbook: PlaybookName,
    /// The digest of the playbook that was approved.
    pub digest: Digest,
    /// The service.
    pub service: ServiceName,
    /// The environment.
    pub environment: String,
    /// The host of the approved run.
    pub host: HostName,
    /// Whether the run leases its whole host, so that the policies of all its services apply.
    pub is_host_wide: bool,
    /// What it is for.
    pub terms: Always,
    /// Those who gave it.
    pub approvers: Vec<Approver>,
    /// When the first of them did.
    pub at: Timestamp,
    /// Its state.
    pub state: StandingState,
    /// Why it ended. Null until then.
    pub end: Option<String>,
    /// The number of unattended runs under it.
    pub uses: u64,
    /// The last run of each of the hosts that used it most recently, oldest first.
    pub runs: Vec<StandingRun>,
}

impl Standing {
    /// Returns the names of its approvers.
    pub fn by(&self) -> String {
        Vec::from_iter(self.approvers.iter().map(|one| one.name.as_str())).join(", ")
    }

    /// Names the remedy: its playbook or, for a learned fix, its actions.
    pub fn remedy(&self) -> String {
        match self.terms.actions.as_slice() {
            [] => self.playbook.to_string(),
            actions => learned::in_order(actions),
        }
    }

    /// Says on which hosts it applies.
    pub fn reach(&self) -> String {
        let scopes = self.approvers.iter().map(|one| &one.scope);
        let limits = scopes.filter(|scope| !scope.is_everything());
        match Vec::from_iter(limits.map(Selector::to_string)).join(" and ") {
            limits if limits.is_empty() => format!("every host in {}", self.environment),
            limits => format!(
                "the hosts in {} within the approvers' scope ({limits})",
                self.environment
            ),
        }
    }

    /// Tells its approver what follows.
    pub fn outlook(&self) -> String {
        let (service, reach) = (&self.service, self.reach());
        match &self.end {
            Some(why) => format!("This is no standing approval: {why}."),
            None => format!(
                "Once this run has worked, Hale runs it unattended for {service} on {reach}."
            ),
        }
    }

    /// Describes its last run.
    pub fn last_result(&self) -> Option<String> {
        let StandingRun { host, at, outcome } = self.runs.last()?;
        let (outcome, at) = (outcome.as_str(), crate::human::utc(*at));
        Some(format!("{outcome} on {host}, {at}"))
    }

    /// Returns whether another one is for the same remedy, service and environment.
    pub fn is_like(&self, other: &Self) -> bool {
        (&self.playbook, &self.service) == (&other.playbook, &other.service)
            && self.environment == other.environment
            && self.terms.actions == other.terms.actions
    }
}
