//! The events that a simulation or a real cluster records for the oracle.

use hale_model::ledger::{Disposition, Scope};
use hale_model::{Digest, ExecutionId, Fence, NodeId};
use serde::Serialize;
use std::collections::BTreeSet;

/// A timestamped event.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Happened {
    /// Milliseconds since the start, unaffected by the hosts' clock faults.
    pub at_ms: u64,
    /// The event.
    #[serde(flatten)]
    pub what: What,
}

/// A client's request to the ledger.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Writes a key. Every write to a key has a unique value.
    Write {
        /// The key.
        key: String,
        /// The value.
        value: u64,
    },
    /// Reads a key.
    Read {
        /// The key.
        key: String,
    },
    /// Acquires a lease.
    Acquire {
        /// The scope.
        scope: Scope,
        /// The run.
        execution: ExecutionId,
    },
    /// Renews a lease for a full TTL.
    Renew {
        /// The run.
        execution: ExecutionId,
        /// The fencing token.
        fence: Fence,
    },
    /// Closes a grant.
    Close {
        /// The run.
        execution: ExecutionId,
        /// The fencing token.
        fence: Fence,
    },
    /// Reads the live lease on a scope.
    Watch {
        /// The scope.
        scope: Scope,
    },
}

/// The response to an [`Operation`].
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The value was written.
    Written,
    /// The key's value, if any.
    Value(Option<u64>),
    /// The lease was granted, by this request or an earlier one.
    Granted(Fence),
    /// Another run holds the lease.
    Held(Fence),
    /// The lease was renewed.
    Renewed,
    /// The grant was closed, by this request or an earlier one.
    Closed,
    /// The live lease, if any.
    Live(Option<Fence>),
    /// A response that implies nothing about the operation's effect.
    Other,
}

/// An event.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "what")]
pub enum What {
    /// All hosts get the same fault.
    SharedFault {
        /// Their number.
        hosts: usize,
        /// Whether the fix helps.
        is_curable: bool,
    },
    /// A run has ended that fault on a host.
    Cured {
        /// The host.
        host: usize,
    },
    /// The ledger granted a lease.
    Granted {
        /// The fencing token.
        fence: Fence,
        /// The scope.
        scope: Scope,
        /// The host.
        host: usize,
        /// The run.
        execution: ExecutionId,
    },
    /// The ledger renewed a lease.
    Renewed {
        /// The fencing token.
        fence: Fence,
    },
    /// The ledger expired a lease. Its grant stays open.
    Expired {
        /// The fencing token.
        fence: Fence,
    },
    /// The ledger closed a grant.
    Closed {
        /// The fencing token.
        fence: Fence,
        /// The run's outcome.
        disposition: Disposition,
    },
    /// The ledger granted a shared lease for probes, which excludes remediation in its scope.
    Looks {
        /// The fencing token.
        fence: Fence,
        /// The scope.
        scope: Scope,
        /// The lease's TTL.
        ttl_ms: u64,
        /// The shared lease's ID.
        id: ExecutionId,
        /// Its holder.
        node: NodeId,
    },
    /// A node was destroyed, and will never run again.
    Terminated {
        /// The node.
        node: NodeId,
    },
    /// A host started to release a shared lease, whether or not it has received the grant.
    GivesBack {
        /// The shared lease's ID.
        id: ExecutionId,
    },
    /// The ledger ended a shared lease.
    LookEnded {
        /// The fencing token.
        fence: Fence,
    },
    /// An entry was appended to the audit log.
    Appended {
        /// The entry's index.
        index: u64,
        /// The entry's hash.
        hash: Digest,
        /// The previous entry's hash.
        previous: Digest,
    },
    /// A host applied an audit entry that another host had applied before.
    Copied {
        /// The host.
        host: usize,
        /// The entry's index.
        index: u64,
        /// The entry's hash on that host.
        hash: Digest,
    },
    /// A host became the leader.
    Leads {
        /// The host.
        host: usize,
        /// The term.
        term: u64,
    },
    /// A host received the acknowledgement that its record is in the audit log.
    Acknowledged {
        /// The entry's index.
        index: u64,
        /// The entry's hash.
        hash: Digest,
    },
    /// A step started to make a change.
    Acted {
        /// The host.
        host: usize,
        /// The run.
        execution: ExecutionId,
        /// The step's name.
        step: String,
        /// Whether the step may be repeated.
        idempotent: bool,
    },
    /// The ledger froze or thawed the cluster.
    Frozen {
        /// Whether the cluster is now frozen.
        frozen: bool,
    },
    /// A cluster-wide limit on concurrent runs took effect.
    Budget {
        /// The limit.
        at_most: u32,
    },
    /// A run joined the queue for its lease, or repeated its request.
    Waits {
        /// The run.
        execution: ExecutionId,
        /// The queue position. Earlier requests have smaller numbers.
        place: u64,
        /// The scope that the run waits for, or `None` if it waits for the global budget.
        scope: Option<Scope>,
    },
    /// A run left the queue, because it got its lease, gave up or stopped retrying.
    WaitEnded {
        /// The run.
        execution: ExecutionId,
    },
    /// A client sent a request. It takes effect, if at all, between now and its response.
    Asked {
        /// The request's ID.
        ask: u64,
        /// The host.
        host: usize,
        /// The request.
        operation: Operation,
    },
    /// A client received a response.
    Answered {
        /// The request's ID.
        ask: u64,
        /// The response.
        outcome: Outcome,
    },
    /// A client stopped waiting. Like any request without a response, this one may take effect at
    /// any later time, or never.
    Unanswered {
        /// The request's ID.
        ask: u64,
    },
    /// The audit log has these Merkle leaves from an index on. After a recovery, they replace the
    /// entries that it lost.
    Logged {
        /// The index of the first.
        first: u64,
        /// The leaves.
        leaves: Vec<Digest>,
    },
    /// A majority of the voters cosigned a checkpoint.
    Cosigned {
        /// Its origin.
        origin: String,
        /// Its number of entries.
        size: u64,
        /// Its Merkle root.
        root: Digest,
    },
    /// The archive's files contain further entries.
    Archived {
        /// Their Merkle leaves.
        leaves: Vec<Digest>,
    },
    /// A host has deleted the start of its audit log.
    Pruned {
        /// The host.
        host: usize,
        /// The number of entries deleted.
        entries: u64,
    },
    /// A host now measures these outages. None count while its node does not run, or across a step of its clock.
    Failing {
        /// The host.
        host: usize,
        /// The services whose checks fail.
        services: BTreeSet<String>,
    },
    /// The receiver got a page.
    Paged {
        /// The host that sent it.
        host: usize,
        /// The service.
        service: String,
        /// The alert's ID.
        alert: String,
    },
    /// The receiver got the message that closes a page.
    PageResolved {
        /// The host that sent it.
        host: usize,
        /// The service.
        service: String,
        /// The alert's ID.
        alert: String,
    },
    /// A step of the simulation failed in a way that no fault explains.
    Failed {
        /// The step's error.
        error: String,
    },
    /// A fault was injected. The oracle ignores this event.
    Fault {
        /// A description of the fault.
        fault: String,
    },
    /// The faults have ended and the cluster has had time to settle.
    Quiet,
    /// The final length of a host's audit log.
    Ends {
        /// The host.
        host: usize,
        /// The number of entries.
        entries: u64,
    },
}
