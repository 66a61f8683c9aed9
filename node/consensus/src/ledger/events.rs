//! The result of applying a command, and the events it emits.

use hale_model::chain::Entry;
use hale_model::ledger::{
    Answer, ApprovalState, Disposition, EntryKind, EntryRef, Lease, SharedLease, Waiting,
};
use hale_model::{
    ApprovalId, ExecutionId, Fence, HostName, IncidentId, NodeId, OutcomeStatus, TokenId,
};

/// The result of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The response to the proposer.
    pub answer: Answer,
    /// The entries appended to the audit log.
    pub entries: Vec<Entry>,
    /// The events for subscribers.
    pub news: Vec<LedgerEvent>,
}

impl Applied {
    pub(super) fn done(answer: Answer) -> Self {
        Self {
            answer,
            entries: vec![],
            news: vec![],
        }
    }

    /// Returns the result of a retry whose entry is already in the audit log.
    pub(super) fn logged(entry: EntryRef) -> Self {
        Self::done(Answer::Done { entry: Some(entry) })
    }

    /// Returns the result of a command that changed nothing.
    pub(super) fn nothing() -> Self {
        Self::done(Answer::Done { entry: None })
    }
}

/// A change in the ledger. A node outside the Raft group gets only those that concern it. They are
/// sent to it, so variants are append-only.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum LedgerEvent {
    /// A node was registered.
    Enrolled {
        /// Its key.
        node: NodeId,
        /// Its host.
        host: HostName,
    },
    /// A node was removed from the roster.
    Removed {
        /// Its key.
        node: NodeId,
        /// Its host.
        host: HostName,
    },
    /// A lease was granted.
    Granted(Lease),
    /// A lease was renewed for another TTL.
    Renewed(Lease),
    /// A lease expired; its grant is still open.
    Expired(Lease),
    /// The holder of an open grant was removed. Another node closes the grant once the holder can
    /// no longer act.
    Orphaned(Lease),
    /// A grant was closed.
    Closed {
        /// The closed lease.
        lease: Lease,
        /// How it was closed.
        disposition: Disposition,
        /// How the run ended.
        outcome: OutcomeStatus,
    },
    /// An execution was queued for its lease, or repeated its request.
    Waits(Waiting),
    /// An execution left the queue.
    WaitEnded(ExecutionId),
    /// A shared lease was granted.
    Looks(SharedLease),
    /// A shared lease ended.
    LookEnded(Fence),
    /// An approval was requested, decided, used or closed.
    Approval {
        /// The approval's ID.
        id: ApprovalId,
        /// The incident it belongs to.
        incident: IncidentId,
        /// The node that will run it.
        node: NodeId,
        /// Its current state.
        state: ApprovalState,
        /// The operator who decided.
        by: Option<String>,
        /// How long it may stay in this state, in milliseconds on the leader's clock.
        ttl_ms: u64,
    },
    /// A join token was created, used, revoked or expired.
    Token {
        /// The token's ID.
        id: TokenId,
        /// How many nodes may still join with it.
        uses_left: u32,
        /// Whether it may be used.
        live: bool,
        /// Its lifetime in milliseconds on the leader's clock; `None` unless it was just created.
        made_for_ms: Option<u64>,
    },
    /// A budget was set or dropped.
    Budget {
        /// The budget's name.
        name: String,
        /// Whether it now exists.
        exists: bool,
    },
    /// A grant was charged to an hourly budget.
    Marked {
        /// The budget's name.
        budget: String,
        /// The grant.
        fence: Fence,
    },
    /// A charge was returned to an hourly budget.
    Refilled {
        /// The budget's name.
        budget: String,
        /// The grant that was charged.
        fence: Fence,
    },
    /// Remediation was paused or resumed.
    Frozen {
        /// Whether it is now paused.
        frozen: bool,
        /// The operator.
        by: String,
        /// The operator's reason.
        reason: String,
    },
    /// The outbox of notifications or a silence changed.
    Outbox,
    /// An outside signal for this host began, changed or ended.
    Signal(HostName),
    /// A new version of the ledger rules took effect.
    Rules(u32),
    /// An entry was appended to the audit log.
    Appended {
        /// The entry's position.
        entry: EntryRef,
        /// The entry's kind.
        kind: EntryKind,
        /// The node that signed it.
        signer: NodeId,
    },
    /// The whole state was replaced by a newer one; intermediate events are not emitted.
    Replaced,
}

impl LedgerEvent {
    /// Returns whether a node outside the Raft group has a use for this event.
    pub(super) fn concerns(&self, me: &NodeId, my_host: Option<&HostName>) -> bool {
        match self {
            Self::Granted(lease)
            | Self::Renewed(lease)
            | Self::Expired(lease)
            | Self::Closed { lease, .. } => lease.holder == *me,
            Self::Approval { node, .. } => node == me,
            Self::Signal(host) => Some(host) == my_host,
            Self::Appended { kind, signer, .. } => *kind == EntryKind::Note || signer == me,
            Self::Enrolled { .. }
            | Self::Removed { .. }
            | Self::Frozen { .. }
            | Self::Outbox
            | Self::Rules(_)
            | Self::Replaced => true,

            // These only drive the leader's timers.
            Self::Orphaned(_)
            | Self::Waits(_)
            | Self::WaitEnded(_)
            | Self::Looks(_)
            | Self::LookEnded(_)
            | Self::Token { .. }
            | Self::Budget { .. }
            | Self::Marked { .. }
            | Self::Refilled { .. } => false,
        }
    }
}
