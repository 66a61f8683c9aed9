//! Responses about the cluster: members, Raft roles, leases, budgets and join tokens.

use hale_model::ledger::{Lease, SharedLease};
use hale_model::{
    Digest, ExecutionId, Fence, HostName, NodeId, PlaybookName, ServiceName, Timestamp,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// One node's view of the replicated state (Raft).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LedgerStatus {
    /// The node's Raft state.
    #[schemars(extend("enum" = ["leader", "follower", "candidate", "learner", "none"]))]
    pub role: String,
    /// The leader's ID, if there is a leader.
    pub leader: Option<NodeId>,
    /// The Raft term.
    pub term: u64,
    /// The last applied Raft log index.
    pub applied: u64,
    /// The voters' IDs.
    pub voters: Vec<NodeId>,
    /// The learners' IDs.
    pub learners: Vec<NodeId>,
    /// The number of entries in the audit log.
    pub entries: u64,
    /// The head hash of the audit log.
    pub tip: Digest,
    /// The number of members that are alive according to gossip, including this node.
    #[serde(default)]
    pub members_alive: u64,
    /// The number of registered members.
    #[serde(default)]
    pub members_known: u64,
    /// This node's configured zone. Voters are spread across zones.
    #[serde(default)]
    pub zone: Option<String>,
}

/// An exclusive lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Lease")]
pub struct LeaseView {
    /// The fencing token.
    pub fence: Fence,
    /// The leased scope, such as `service:db-01:postgresql`.
    pub scope: String,
    /// The node that holds the lease.
    pub holder: NodeId,
    /// The TTL from the grant or the last renewal.
    pub ttl_ms: u64,
    /// The number of renewals.
    pub renewals: u64,
    /// The execution's ID.
    pub execution: ExecutionId,
    /// The playbook's name.
    pub playbook: PlaybookName,
    /// The target service.
    pub service: Option<ServiceName>,
    /// The digest of the plan that runs.
    pub plan_digest: Digest,
    /// Whether the lease still excludes others. False once it has expired and awaits closing.
    pub live: bool,
}

impl From<&Lease> for LeaseView {
    fn from(l: &Lease) -> Self {
        Self {
            fence: l.fence,
            scope: l.scope.to_string(),
            holder: l.holder,
            ttl_ms: l.ttl_ms,
            renewals: l.generation,
            execution: l.execution.clone(),
            playbook: l.playbook.clone(),
            service: l.service.clone(),
            plan_digest: l.plan_digest,
            live: l.live,
        }
    }
}

/// A shared lease, which blocks executions while diagnostic probes run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SharedLease")]
pub struct SharedLeaseView {
    /// The fencing token.
    pub fence: Fence,
    /// The probed scope, such as `service:db-01:postgresql`.
    pub scope: String,
    /// The node that holds the lease.
    pub holder: NodeId,
    /// The TTL from the grant.
    pub ttl_ms: u64,
}

impl From<&SharedLease> for SharedLeaseView {
    fn from(l: &SharedLease) -> Self {
        Self {
            fence: l.fence,
            scope: l.look.scope.to_string(),
            holder: l.look.node,
            ttl_ms: l.look.ttl_ms,
        }
    }
}

/// Defines an enum whose variants have the same name in JSON and in `Display`.
macro_rules! string_enum {
    ($(#[$doc:meta])* $type:ident { $($(#[$about:meta])* $variant:ident = $text:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
        pub enum $type {
            $($(#[$about])* #[serde(rename = $text)] $variant,)+
        }

        impl $type {
            /// Returns the serialized name.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

string_enum!(
    /// A member's liveness according to gossip.
    MemberState {
        /// The member responds to probes.
        Alive = "alive",
        /// The member missed a probe and may still refute the suspicion.
        Suspect = "suspect",
        /// The member missed a probe and did not refute the suspicion.
        Down = "down",
        /// The member is registered, but gossip has not reported it yet.
        Unknown = "unknown",
    }
);

string_enum!(
    /// A node's Raft role.
    Seat {
        /// The voter that leads the Raft group.
        Leader = "leader",
        /// A voting member.
        Voter = "voter",
        /// A non-voting replica that can replace a voter.
        Learner = "learner",
        /// Not a member of the Raft group.
        None = "none",
    }
);

string_enum!(
    /// The state of a join token.
    TokenState {
        /// Nodes can join with the token.
        Valid = "valid",
        /// The token has no uses left.
        UsedUp = "used_up",
        /// The token has expired.
        Expired = "expired",
    }
);

/// A registered cluster member with its gossip state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Member")]
pub struct MemberView {
    /// The node's ID.
    pub node: NodeId,
    /// The node's host.
    pub host: HostName,
    /// The cluster (UDP) address as `address:port`, if known.
    pub addr: Option<String>,
    /// The API address as `address:port`, if known.
    pub http: Option<String>,
    /// The member's liveness.
    pub state: MemberState,
    /// The number of times that the member has refuted a suspicion (SWIM section 4.2).
    pub incarnation: u64,
    /// The configured zone.
    pub zone: Option<String>,
    /// The Hale version, if known.
    pub version: Option<String>,
    /// The host's tags.
    pub tags: BTreeMap<String, String>,
    /// The Raft role.
    pub seat: Seat,
    /// The configured `[cluster] voter`. Null if it is unset: the member may vote, and is chosen last
    /// if it is ephemeral.
    #[serde(default)]
    pub voter: Option<hale_model::ledger::VoterPreference>,
    /// Whether the host may disappear without a page, and then expires.
    #[serde(default)]
    pub ephemeral: bool,
    /// Whether the node recorded a planned stop and has not started since.
    #[serde(default)]
    pub stopped: bool,
    /// The number of entries in the member's audit log at the last contact.
    pub chain_entries: Option<u64>,
    /// The head hash of the member's audit log at the last contact.
    pub chain_tip: Option<Digest>,
    /// Whether this is the responding node.
    pub is_self: bool,
    /// Whether the member was removed from the cluster. Its connections are rejected.
    pub removed: bool,
}

/// A voter or learner in the Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Voter")]
pub struct VoterView {
    /// The node's ID.
    pub node: NodeId,
    /// The node's host, if registered.
    pub host: Option<HostName>,
    /// The Raft address.
    pub addr: String,
    /// The Raft role.
    pub seat: Seat,
    /// The zone, if known.
    pub zone: Option<String>,
    /// The highest Raft log index known to be replicated to the node. Null if the leader was not
    /// queried.
    pub matched: Option<u64>,
    /// The number of Raft log entries that the node is behind.
    pub lag: Option<u64>,
    /// The time since the leader's last contact with the node.
    pub silent_ms: Option<u64>,
}

/// The Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Voters")]
pub struct VotersView {
    /// The Raft term.
    pub term: u64,
    /// The leader's ID, if there is a leader.
    pub leader: Option<NodeId>,
    /// The last committed Raft log index.
    pub commit: u64,
    /// The last written Raft log index.
    pub last_log: u64,
    /// The voters, followed by the learners.
    pub voters: Vec<VoterView>,
    /// The number of voters that form a quorum.
    pub quorum: u64,
    /// The age of this information: the time since the reporting node last heard from a quorum.
    pub age_ms: u64,
    /// The next planned change of Raft roles, if any.
    pub plan: Option<String>,
}

/// The Raft leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Leader")]
pub struct LeaderView {
    /// The leader's ID, if there is a leader.
    pub leader: Option<NodeId>,
    /// The leader's host, if known.
    pub host: Option<HostName>,
    /// The leader's API address, if known.
    pub http: Option<String>,
    /// The Raft term.
    pub term: u64,
    /// Whether the responding node is the leader.
    pub is_self: bool,
}

/// A join token without its secret. The cluster stores only a hash of the secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Token")]
pub struct TokenView {
    /// The token's ID.
    pub id: String,
    /// The total number of nodes that may join with the token.
    pub uses: u64,
    /// The number of remaining uses.
    pub uses_left: u64,
    /// The names under which hosts may join, in which `*` stands for any text. If empty, any.
    #[serde(default)]
    pub hosts: Vec<String>,
    /// Whether a host may take the name of a member that is dead or stopped.
    #[serde(default)]
    pub may_replace: bool,
    /// Whether its hosts may vote. Otherwise they vote only while fewer than 3 other members may.
    #[serde(default)]
    pub may_vote: bool,
    /// The operator who created the token.
    pub by: String,
    /// The approximate expiry time. The leader's clock is authoritative.
    pub expires_at: Timestamp,
    /// The token's state.
    pub state: TokenState,
}

/// A newly created join token. This is the only response that contains the secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NewToken {
    /// The secret. It cannot be retrieved later.
    pub token: String,
    /// The token's metadata.
    pub view: TokenView,
    /// The command to run on the new host. It runs the node in the foreground; with `--systemd` added,
    /// it starts the package's unit instead.
    pub join: String,
}

impl fmt::Debug for NewToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The command line contains the secret too.
        write!(f, "NewToken({:?})", self.view)
    }
}

/// The limit of a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "BudgetLimit")]
pub enum BudgetLimitView {
    /// The maximum number of concurrent executions.
    AtMost(u64),
    /// The maximum number of concurrent executions, as a percentage of the hosts.
    Percent(u64),
    /// The maximum number of executions started per hour.
    PerHour(u64),
}

impl fmt::Display for BudgetLimitView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtMost(n) => write!(f, "{n} at once"),
            Self::Percent(n) => write!(f, "{n} % at once"),
            Self::PerHour(n) => write!(f, "{n} per hour"),
        }
    }
}

/// A limit on executions, with its current usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Budget")]
pub struct BudgetView {
    /// The budget's name.
    pub name: String,
    /// The service whose executions count. Null means all executions.
    pub service: Option<ServiceName>,
    /// The limit.
    pub limit: BudgetLimitView,
    /// The number of executions that currently count against the budget.
    pub used: u64,
    /// The number of executions allowed at the current cluster size.
    pub allowed: u64,
}

/// An execution that is queued for a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Wait")]
pub struct WaitView {
    /// The execution's ID.
    pub execution: ExecutionId,
    /// The requested scope, such as `service:db-01:postgresql`.
    pub scope: String,
    /// The requesting node.
    pub holder: NodeId,
    /// The target service.
    pub service: Option<ServiceName>,
    /// The reason for waiting: `its turn`, or the exhausted budgets.
    pub waits_for: String,
    /// The position in the queue; 1 is next.
    #[schemars(range(min = 1))]
    pub position: u64,
}
