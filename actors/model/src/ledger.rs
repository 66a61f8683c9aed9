//! Commands and responses of the ledger, the state that Raft replicates. The state machine is in
//! `node/consensus`. These types contain no clock, float or hash map, so applying the same commands
//! produces the same bytes on every node.

mod archive;
mod autonomy;
mod command;
mod delegation;
mod fleet;
mod maintenance;
mod participation;
mod policy;
mod publication;
mod refusal;
mod rollout;
mod standing;
mod token_terms;

pub use archive::Receipt;
pub use autonomy::{Closing, History, LEVEL_SCHEMA, Level, LevelChange, NOTE_SCHEMA, Note};
pub use command::{Command, MAX_EDITIONS, MAX_SERVICES};
pub use delegation::{Delegated, Proof};
pub use fleet::{FleetFault, FleetIncident, FleetIncidents, MAX_OPEN_FLEET_INCIDENTS};
pub use maintenance::{MAINTENANCE_SCHEMA, MAX_WINDOW, Window, WindowEnd};
pub use participation::{EXPIRE_AFTER, Participation, VoterPreference};
pub use policy::{Budget, BudgetLimit, HOST_SHARE_BREAKER, Token, Waiting, WaitsFor};
pub use publication::{
    MAX_PUBLICATIONS, MAX_PUBLISHED_BYTES, MAX_PUBLISHED_PLAYBOOKS, PUBLICATION_SCHEMA,
    Publication, PublishedPlaybook,
};
pub use refusal::{LedgerError, Refusal};
pub use rollout::{ROLLOUT_TURN, RolloutClaim, TrialVerdict};
pub use standing::{Always, Approver, STANDING_ENDED, Standing, StandingRun, StandingState};
pub use token_terms::{HostPattern, InvalidPattern, MAX_HOST_PATTERNS, Replacement, TokenTerms};

use crate::chain::Entry;
use crate::crypto::{Digest, NodeId, Signature};
use crate::id::{ApprovalId, ExecutionId, Fence, HostName, IncidentId, PlaybookName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The resource that a lease covers.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// A whole host.
    Host(HostName),
    /// One service on one host, as `[host, service]`.
    Service(HostName, ServiceName),
    /// A cluster-wide name defined by operators.
    Custom(String),
}

impl Scope {
    /// Returns the service, if the scope is limited to one.
    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Service(_, service) => Some(service),
            Self::Host(_) | Self::Custom(_) => None,
        }
    }

    /// Returns whether leases on the two scopes exclude each other. A host includes its services.
    pub fn conflicts(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Host(a), Self::Host(b) | Self::Service(b, _))
            | (Self::Service(b, _), Self::Host(a)) => a == b,
            (a, b) => a == b,
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host(h) => write!(f, "host:{h}"),
            Self::Service(h, s) => write!(f, "service:{h}:{s}"),
            Self::Custom(c) => write!(f, "custom:{c}"),
        }
    }
}

/// The type of an audit log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    /// A node was enrolled.
    Enrolment,
    /// A lease was granted; the plan is recorded before it runs.
    Intent,
    /// The outcome of an incident or execution.
    Record,
    /// An approval was requested, granted or denied, or the request lapsed.
    Approval,
    /// Remediation was paused or resumed.
    Freeze,
    /// A node was removed from the cluster.
    Removal,
    /// A join token was created or revoked.
    Token,
    /// A budget was set or removed.
    Budget,
    /// The replicated state was recovered from one node's copy after the loss of the quorum or of
    /// all nodes.
    Recovery,
    /// A playbook was promoted or demoted.
    Level,
    /// A problem record was opened or closed.
    Note,
    /// A maintenance window was started or ended.
    Maintenance,
    /// A new set of voters was proposed to cosign checkpoints.
    Voters,
    /// The old and the new voters cosigned that proposal, and the new set took over.
    Handover,
    /// A user, a session or an access policy changed.
    User,
    /// A write was refused, or the audit log was exported.
    Access,
    /// A silence was created or ended, or an alert was acknowledged or resolved.
    Notification,
    /// A version of the playbooks was published or restored.
    Playbooks,
    /// A deploy began, or reached its result.
    Deploy,
}

impl EntryKind {
    /// Returns the kind's number in an encoded entry.
    pub const fn code(self) -> u8 {
        match self {
            Self::Enrolment => 0,
            Self::Intent => 1,
            Self::Record => 2,
            Self::Approval => 3,
            Self::Freeze => 4,
            Self::Removal => 5,
            Self::Token => 6,
            Self::Budget => 7,
            Self::Recovery => 8,
            Self::Level => 9,
            Self::Note => 10,
            Self::Maintenance => 11,
            Self::Voters => 12,
            Self::Handover => 13,
            Self::User => 14,
            Self::Access => 15,
            Self::Notification => 16,
            Self::Playbooks => 17,
            Self::Deploy => 18,
        }
    }

    /// Returns the kind with this number.
    pub const fn from_code(code: u8) -> Option<Self> {
        Some(match code {
            0 => Self::Enrolment,
            1 => Self::Intent,
            2 => Self::Record,
            3 => Self::Approval,
            4 => Self::Freeze,
            5 => Self::Removal,
            6 => Self::Token,
            7 => Self::Budget,
            8 => Self::Recovery,
            9 => Self::Level,
            10 => Self::Note,
            11 => Self::Maintenance,
            12 => Self::Voters,
            13 => Self::Handover,
            14 => Self::User,
            15 => Self::Access,
            16 => Self::Notification,
            17 => Self::Playbooks,
            18 => Self::Deploy,
            _ => return None,
        })
    }

    /// Returns the serialized name.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Enrolment => "enrolment",
            Self::Intent => "intent",
            Self::Record => "record",
            Self::Approval => "approval",
            Self::Freeze => "freeze",
            Self::Removal => "removal",
            Self::Token => "token",
            Self::Budget => "budget",
            Self::Recovery => "recovery",
            Self::Level => "level",
            Self::Note => "note",
            Self::Maintenance => "maintenance",
            Self::Voters => "voters",
            Self::Handover => "handover",
            Self::User => "user",
            Self::Access => "access",
            Self::Notification => "notification",
            Self::Playbooks => "playbooks",
            Self::Deploy => "deploy",
        }
    }

    /// Returns every kind, ordered by code.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..=u8::MAX).map_while(Self::from_code)
    }
}

impl std::str::FromStr for EntryKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::all().find(|k| k.as_str() == text).ok_or_else(|| {
            let names: Vec<_> = Self::all().map(Self::as_str).collect();
            format!("unknown entry kind; use one of {}", names.join(", "))
        })
    }
}

/// Canonical JSON signed by a node: the content of an audit log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signed {
    /// The entry's type.
    pub kind: EntryKind,
    /// Canonical JSON (RFC 8785), at most [`MAX_BODY_BYTES`].
    #[serde(with = "crate::bytes")]
    pub body: Vec<u8>,
    /// The signing node.
    pub signer: NodeId,
    /// The signature over [`crate::chain::signing_bytes`] of the kind and body.
    pub signature: Signature,
}

/// The maximum size of an entry's body, in bytes.
pub const MAX_BODY_BYTES: usize = 1 << 20;

/// The way in which a grant is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Disposition {
    /// The execution completed.
    Done,
    /// The changes were rolled back.
    RolledBack,
    /// Nothing was changed.
    Released,
    /// The execution did not finish.
    Abandoned,
}

/// A request for a shared lease, under which diagnostic probes run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Look {
    /// The scope to probe.
    pub scope: Scope,
    /// The requesting node.
    pub node: NodeId,
    /// The lease's TTL in milliseconds.
    pub ttl_ms: u64,
    /// The idempotency key: a repeated request returns the same lease.
    pub id: ExecutionId,
}

/// A lease for probing. It excludes executions but not other shared leases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedLease {
    /// The fencing token.
    pub fence: Fence,
    /// The request that was granted.
    pub look: Look,
}

/// The result of an incident for which a playbook was chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sighting {
    /// The incident resolved without intervention.
    WentAway,
    /// An operator ran this playbook and it fixed the incident, which confirms the shadow choice.
    Agreed,
    /// Another playbook fixed the incident, which contradicts the shadow choice.
    Disagreed,
    /// The playbook ran and passed its verification, and the incident then resolved.
    Resolved,
    /// The same fault returned soon after a successful run.
    Relapsed,
}

/// A request for an exclusive lease on a scope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquire {
    /// The scope to lease.
    pub scope: Scope,
    /// The requesting node.
    pub holder: NodeId,
    /// The lease's TTL in milliseconds.
    pub ttl_ms: u64,
    /// The execution's ID. A repeated request for one execution returns the same grant.
    pub execution: ExecutionId,
    /// The digest of the plan to run.
    pub plan_digest: Digest,
    /// The playbook's name.
    pub playbook: PlaybookName,
    /// The target service.
    pub service: Option<ServiceName>,
    /// The approval that authorizes the run. The grant consumes it.
    pub approval: Option<ApprovalId>,
    /// The intent, which is in the audit log before any command runs.
    pub entry: Signed,
}

/// The state of an approval request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ApprovalState {
    /// The request is pending.
    Waiting,
    /// An operator approved the plan.
    Approved,
    /// An operator denied the plan.
    Denied,
    /// The request expired without a response.
    Expired,
    /// The plan changed, or the incident resolved without intervention.
    Superseded,
    /// A lease grant consumed the approval.
    Used,
}

/// A request for an operator's approval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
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
    /// The plan as canonical JSON, for display.
    #[serde(with = "crate::bytes")]
    pub plan: Vec<u8>,
    /// The reason for the proposal and for requiring approval.
    pub rationale: String,
    /// Confidence in parts per million (no floats in the ledger).
    pub confidence_ppm: u32,
    /// The request's TTL in milliseconds, measured by the leader's clock.
    pub ttl_ms: u64,
    /// The request time by the requesting node's clock, in Unix milliseconds. For display only.
    pub asked_at_ms: i64,
    /// The request's state.
    pub state: ApprovalState,
    /// The operator who responded.
    pub answered_by: Option<String>,
    /// The audit log entry.
    pub entry: Signed,
}

/// An exclusive lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The fencing token.
    pub fence: Fence,
    /// The leased scope.
    pub scope: Scope,
    /// The node that holds the lease.
    pub holder: NodeId,
    /// The TTL in milliseconds, from the grant or the last renewal.
    pub ttl_ms: u64,
    /// The number of renewals.
    pub generation: u64,
    /// The execution's ID.
    pub execution: ExecutionId,
    /// The digest of the plan that runs.
    pub plan_digest: Digest,
    /// The playbook's name.
    pub playbook: PlaybookName,
    /// The target service.
    pub service: Option<ServiceName>,
    /// Whether the lease still excludes others. False once it has expired and awaits closing.
    pub live: bool,
}

/// The ledger's response to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The lease was granted.
    Granted {
        /// The fencing token.
        fence: Fence,
        /// The TTL in milliseconds.
        ttl_ms: u64,
    },
    /// The lease was extended by another TTL.
    Renewed {
        /// The number of renewals so far.
        generation: u64,
    },
    /// The command was applied.
    Done {
        /// The audit log entry, if one was written.
        entry: Option<EntryRef>,
    },
    /// The command was rejected.
    Refused(Refusal),
}

/// The position of an entry in the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EntryRef {
    /// The entry's index, from 0.
    pub index: u64,
    /// The entry's hash.
    pub hash: Digest,
    /// The previous entry's hash.
    pub previous: Digest,
}

impl From<&Entry> for EntryRef {
    fn from(e: &Entry) -> Self {
        Self {
            index: e.index,
            hash: e.hash(),
            previous: e.previous,
        }
    }
}
