//! Rejections and errors of the ledger. The messages are only for display: the state machine stores
//! none of them, and the serialized form of a [`Refusal`] does not contain them.

use super::{ApprovalState, Scope};
use crate::crypto::{Digest, NodeId};
use crate::id::{ApprovalId, ExecutionId, Fence, HostName, PlaybookName, TokenId};
use serde::{Deserialize, Serialize};

/// The reason why the ledger rejected a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// Another execution holds a conflicting lease.
    #[error("{scope} is leased by node {} for {playbook} (fencing token {fence})", holder.short())]
    Held {
        /// The leased scope.
        scope: Scope,
        /// The lease's fencing token.
        fence: Fence,
        /// The node that holds the lease.
        holder: NodeId,
        /// The playbook that runs under the lease.
        playbook: PlaybookName,
    },
    /// Remediation is paused.
    #[error("the cluster is frozen by {by}: {reason}; run `hale thaw` to resume remediation")]
    Frozen {
        /// The operator who paused it.
        by: String,
        /// The operator's reason.
        reason: String,
    },
    /// The lease does not exist or has ended.
    #[error("fencing token {0} does not match an active lease of this node")]
    StaleFence(Fence),
    /// The grant is already closed.
    #[error("the lease with fencing token {0} is already closed")]
    AlreadyClosed(Fence),
    /// The node is not a registered member.
    #[error("node {} is not a cluster member", .0.short())]
    UnknownNode(NodeId),
    /// The signature is invalid or is from the wrong node.
    #[error("the audit entry has an invalid signature or the wrong signer")]
    BadSignature,
    /// The entry is of the wrong kind, not canonical JSON, or too large.
    #[error("the ledger rejected the entry: {0}")]
    BadEntry(String),
    /// The approval request does not exist.
    #[error("approval {0} not found; run `hale approve` to list pending approvals")]
    UnknownApproval(ApprovalId),
    /// The approval request is no longer pending.
    #[error("approval {id} is no longer pending (state: {})", format!("{state:?}").to_lowercase())]
    NotWaiting {
        /// The request's ID.
        id: ApprovalId,
        /// The request's current state.
        state: ApprovalState,
    },
    /// The plan differs from the approved one.
    #[error("plan digest mismatch: expected {approved}, got {asked}")]
    PlanChanged {
        /// The approved plan's digest.
        approved: Digest,
        /// The requested plan's digest.
        asked: Digest,
    },
    /// A size limit of the ledger is reached.
    #[error("limit of {limit} reached: {what}")]
    Full {
        /// The limited items.
        what: String,
        /// The maximum number of items.
        limit: u64,
    },
    /// Another node uses this host name.
    #[error(
        "host name {host} is already used by node {}; run `hale remove {host}` on a member, or \
         join under another name with --host; `hale members` lists the names in use", node.short()
    )]
    HostTaken {
        /// The host name.
        host: HostName,
        /// The node that uses it.
        node: NodeId,
    },
    /// The join token does not exist.
    #[error("join token {0} not found; create one with `hale token create`")]
    UnknownToken(TokenId),
    /// The join token has no uses left.
    #[error("join token {0} is used up; create another with `hale token create`")]
    TokenUsedUp(TokenId),
    /// The join token expired or was revoked.
    #[error("join token {0} has expired or was revoked; create another with `hale token create`")]
    TokenExpired(TokenId),
    /// The node is the last member.
    #[error("cannot remove the last node of a cluster; `hale members` lists the nodes")]
    LastNode,
    /// The node was removed, which is permanent.
    #[error(
        "node {} was removed from the cluster and cannot rejoin; wipe its data directory and \
         join as a new node with `hale join`", .0.short()
    )]
    WasRemoved(NodeId),
    /// The scope is free, but other executions are ahead in the queue.
    #[error(
        "{scope} is reserved for {ahead}; this execution is at position {position} in the queue"
    )]
    Queued {
        /// The requested scope.
        scope: Scope,
        /// The position in the queue, from 1.
        position: u32,
        /// The execution at the front of the queue.
        ahead: ExecutionId,
    },
    /// A budget is exhausted.
    #[error("budget `{budget}` is exhausted: {limit_text}, {used} used; see `hale budget ls`")]
    BudgetSpent {
        /// The budget's name.
        budget: String,
        /// A description of the limit.
        limit_text: String,
        /// The current usage.
        used: u64,
    },
    /// The budget does not exist.
    #[error("budget `{0}` not found; see `hale budget ls`")]
    UnknownBudget(String),
    /// The remaining voters would not form a quorum.
    #[error(
        "removing the node would leave no majority: only {left} of {voters} voters would be \
         available; see `hale voters`"
    )]
    NoMajority {
        /// The number of voters that would remain registered and alive.
        left: u64,
        /// The current number of voters.
        voters: u64,
    },
    /// A shared lease blocks executions on the scope for a few seconds.
    #[error("{scope} is being probed under shared lease {fence} by node {}", node.short())]
    LookedAt {
        /// The probed scope.
        scope: Scope,
        /// The shared lease's fencing token.
        fence: Fence,
        /// The node that holds the shared lease.
        node: NodeId,
    },
    /// The actor lacks a right, or could not be authenticated.
    #[error("{0}")]
    Forbidden(String),
    /// The command conflicts with the users or policies.
    #[error("{0}")]
    Conflict(String),
    /// The run is part of a rollout, and it is not its turn.
    #[error("the same fix is being tried on other hosts first")]
    AwaitsTurn,
    /// The same fix has failed on other hosts.
    #[error("{fix} did not help on {hosts}")]
    RolloutStopped {
        /// The playbook, or `a restart`.
        fix: String,
        /// The hosts on which it failed.
        hosts: String,
        /// Whether this is the first run that was refused.
        is_first: bool,
    },
}

/// A failure to get a response from the ledger. The command may or may not have been applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LedgerError {
    /// No leader responded within the write timeout, in milliseconds.
    #[error("no leader responded within {0} ms; see `hale status`")]
    NoLeader(u64),
    /// The leader changed or did not respond, and a repetition of the command could do harm.
    #[error("contact with the leader was lost during this change, which may have been applied")]
    Interrupted,
    /// A disk write failed.
    #[error("failed to write the ledger to disk: {0}")]
    Storage(String),
    /// The node is stopping.
    #[error("the ledger is shutting down")]
    Stopping,
    /// Too many requests are pending.
    #[error("the ledger has too many pending requests; retry later")]
    Busy,
}
