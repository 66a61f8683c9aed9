//! What is said to the ledger and what it answers. The state machine itself lives in
//! `node/consensus`; these are its words. They hold no clock, no float and no hash map: applying
//! the same commands gives the same bytes on every node.

mod autonomy;
mod command;
mod maintenance;
mod policy;
mod refusal;

pub use autonomy::{Closing, History, LEVEL_SCHEMA, Level, LevelChange, NOTE_SCHEMA, Note};
pub use command::{Command, MAX_EDITIONS, MAX_SERVICES};
pub use maintenance::{MAINTENANCE_SCHEMA, MAX_WINDOW, Window, WindowEnd};
pub use policy::{Budget, BudgetLimit, HOST_SHARE_BREAKER, Token, Waiting, WaitsFor};
pub use refusal::{LedgerError, Refusal};

use crate::chain::Entry;
use crate::crypto::{Digest, NodeId, Signature};
use crate::id::{ApprovalId, ExecutionId, Fence, HostName, IncidentId, PlaybookName, ServiceName};
use serde::{Deserialize, Serialize};
use std::fmt;

/// What a lease is on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// One host as a whole.
    Host(HostName),
    /// One service on one host.
    Service(HostName, ServiceName),
    /// A name of the operators' own, cluster-wide.
    Custom(String),
}

impl Scope {
    /// Whether holding one must keep others from the other: a host excludes its services.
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

/// What an entry of the chain tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    /// A node was enrolled.
    Enrolment,
    /// A lease was granted: what is about to be done, before it is done.
    Intent,
    /// How it ended.
    Record,
    /// A human was asked, or answered, or did not.
    Approval,
    /// The cluster was frozen or thawed.
    Freeze,
    /// A node was taken off the roster.
    Removal,
    /// A join token was made or revoked.
    Token,
    /// A budget was set or dropped.
    Budget,
    /// The ledger goes on from one node's copy, after its quorum or all of its nodes were lost.
    Recovery,
    /// A playbook was promoted or demoted.
    Level,
    /// A root-cause note was opened or closed.
    Note,
    /// A maintenance window was started or ended.
    Maintenance,
}

impl EntryKind {
    /// Its number in an entry's bytes.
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
        }
    }

    /// The kind with this number.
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
            _ => return None,
        })
    }

    /// As text.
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
        }
    }
}

/// Canonical JSON with its node's signature: what becomes an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signed {
    /// What it tells.
    pub kind: EntryKind,
    /// Canonical JSON (RFC 8785), at most [`MAX_BODY_BYTES`].
    #[serde(with = "crate::bytes")]
    pub body: Vec<u8>,
    /// Who says it.
    pub signer: NodeId,
    /// Over [`crate::chain::signing_bytes`] of kind and body.
    pub signature: Signature,
}

/// The largest body of an entry, in bytes.
pub const MAX_BODY_BYTES: usize = 1 << 20;

/// How a grant is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Disposition {
    /// The work was done.
    Done,
    /// It was undone.
    RolledBack,
    /// Nothing was touched.
    Released,
    /// Nobody finished it.
    Abandoned,
}

/// Asks for a share of a scope, to look at it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Look {
    /// Of what.
    pub scope: Scope,
    /// Who asks.
    pub node: NodeId,
    /// For how long, in milliseconds.
    pub ttl_ms: u64,
    /// For what: asking twice gives the one share.
    pub id: ExecutionId,
}

/// A share of a scope that is held to look at it: a lease that excludes who wants to act, and nobody
/// else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedLease {
    /// Its number.
    pub fence: Fence,
    /// What was asked for.
    pub look: Look,
}

/// What became of an incident for which a playbook was chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sighting {
    /// It went away by itself.
    WentAway,
    /// It was mended by this playbook, which a human started: in shadow it had been right.
    Agreed,
    /// It was mended by another playbook: in shadow it had been wrong.
    Disagreed,
    /// The playbook ran and passed its verification, and the incident then resolved.
    Resolved,
}

/// Asks for the exclusive right to act on a scope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquire {
    /// On what.
    pub scope: Scope,
    /// Who asks.
    pub holder: NodeId,
    /// For how long, in milliseconds.
    pub ttl_ms: u64,
    /// For which run. Asking twice for one run gives the one grant.
    pub execution: ExecutionId,
    /// What for.
    pub plan_digest: Digest,
    /// Which playbook.
    pub playbook: PlaybookName,
    /// For which service.
    pub service: Option<ServiceName>,
    /// The approval it rests on; it is used up by the grant.
    pub approval: Option<ApprovalId>,
    /// The intent, for the chain: there before any command runs.
    pub entry: Signed,
}

/// Where an approval stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ApprovalState {
    /// Nobody has answered yet.
    Waiting,
    /// A human agreed.
    Approved,
    /// A human refused.
    Denied,
    /// Nobody answered in time.
    Expired,
    /// The plan it was for is no longer what would be run, or the incident resolved by itself.
    Superseded,
    /// It was used by a grant.
    Used,
}

/// A question put to a human.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    /// Its id.
    pub id: ApprovalId,
    /// For which incident.
    pub incident: IncidentId,
    /// On which host.
    pub host: HostName,
    /// The node that will run it.
    pub node: NodeId,
    /// Which playbook.
    pub playbook: PlaybookName,
    /// Its version.
    pub version: String,
    /// What exactly is agreed to.
    pub plan_digest: Digest,
    /// The plan as canonical JSON, to be shown.
    #[serde(with = "crate::bytes")]
    pub plan: Vec<u8>,
    /// Why Hale proposes it and why it asks.
    pub rationale: String,
    /// Confidence in parts per million (no floats in the ledger).
    pub confidence_ppm: u32,
    /// How long it waits, in milliseconds, by the leader's clock.
    pub ttl_ms: u64,
    /// When it was asked, by the asking node's clock, in milliseconds since the epoch: shown only.
    pub asked_at_ms: i64,
    /// Where it stands.
    pub state: ApprovalState,
    /// Who answered.
    pub answered_by: Option<String>,
    /// For the chain.
    pub entry: Signed,
}

/// A lease as the ledger knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// Its number.
    pub fence: Fence,
    /// On what.
    pub scope: Scope,
    /// Who holds it.
    pub holder: NodeId,
    /// For how long, in milliseconds, from the grant or the last renewal.
    pub ttl_ms: u64,
    /// How often it was renewed.
    pub generation: u64,
    /// For which run.
    pub execution: ExecutionId,
    /// What for.
    pub plan_digest: Digest,
    /// Which playbook.
    pub playbook: PlaybookName,
    /// For which service.
    pub service: Option<ServiceName>,
    /// Whether it still excludes others. False once expired: the grant waits to be closed.
    pub live: bool,
}

/// What the ledger answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The lease is yours.
    Granted {
        /// Its number.
        fence: Fence,
        /// For how long, in milliseconds.
        ttl_ms: u64,
    },
    /// It ran for another ttl.
    Renewed {
        /// How often now.
        generation: u64,
    },
    /// It was done; where something was written, the entry.
    Done {
        /// The entry written.
        entry: Option<EntryRef>,
    },
    /// It was not done.
    Refused(Refusal),
}

/// Where an entry stands in the chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryRef {
    /// Its number, from 0.
    pub index: u64,
    /// Its hash.
    pub hash: Digest,
    /// The hash before it.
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
