//! The commands of the ledger's state machine. The order of the variants is part of the wire format.

use super::{
    Acquire, Approval, ApprovalState, Budget, Delegated, Disposition, Look, Receipt, Sighting,
    Signed,
};
use crate::crypto::{Digest, NodeId};
use crate::execution::OutcomeStatus;
use crate::id::{ApprovalId, ExecutionId, Fence, HostName, PlaybookName, ServiceName, TokenId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A command that a node proposes to the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Registers a node as a member.
    Enrol {
        /// The node's key.
        node: NodeId,
        /// The node's host.
        host: HostName,
        /// The audit log entry.
        entry: Signed,
    },
    /// Requests an exclusive lease.
    Acquire(Acquire),
    /// Extends a lease by a full TTL, counted from when the leader applies the command.
    Renew {
        /// The lease's fencing token.
        fence: Fence,
        /// The node that holds the lease.
        holder: NodeId,
        /// The TTL in milliseconds.
        ttl_ms: u64,
    },
    /// Ends a lease after a full TTL has passed on the leader's clock since it applied the grant or
    /// the last renewal. The grant stays open until it is closed.
    Expire {
        /// The lease's fencing token.
        fence: Fence,
        /// The number of renewals that the leader had seen. A later renewal makes this command
        /// stale.
        generation: u64,
    },
    /// Closes a grant, exactly once, with its record.
    Close {
        /// The lease's fencing token.
        fence: Fence,
        /// The node that held the lease.
        holder: NodeId,
        /// The way in which the grant is closed.
        disposition: Disposition,
        /// The run's result, for the playbook's statistics.
        outcome: OutcomeStatus,
        /// The audit log entry.
        entry: Signed,
    },
    /// Appends a record that needed no lease: escalated, denied, expired or self-resolved.
    Append {
        /// The audit log entry.
        entry: Signed,
    },
    /// Requests an operator's approval of a plan.
    AskApproval(Approval),
    /// Approves or denies a request.
    Answer {
        /// The request's ID.
        approval: ApprovalId,
        /// The digest of the plan that was shown.
        plan_digest: Digest,
        /// True to approve, false to deny.
        approve: bool,
        /// The operator's name.
        by: String,
        /// The audit log entry.
        entry: Signed,
    },
    /// Closes a request that expired by the leader's clock or whose plan changed.
    CloseApproval {
        /// The request's ID.
        approval: ApprovalId,
        /// The final state.
        state: ApprovalState,
        /// The audit log entry, signed by the leader.
        entry: Signed,
    },
    /// Pauses or resumes all remediation.
    Freeze {
        /// True to pause, false to resume.
        frozen: bool,
        /// The operator's name.
        by: String,
        /// The operator's reason.
        reason: String,
        /// The audit log entry.
        entry: Signed,
    },
    /// Creates a join token.
    CreateToken {
        /// The token's ID.
        id: TokenId,
        /// The hash of the secret, which both sides of a join prove knowledge of. The secret never
        /// reaches the ledger or the audit log.
        verifier: Digest,
        /// The number of nodes that may join with the token.
        uses: u32,
        /// The TTL in milliseconds, measured by the leader's clock.
        ttl_ms: u64,
        /// The operator's name.
        by: String,
        /// The expiry time by the creator's wall clock, in Unix milliseconds. It is displayed, and
        /// checked outside the ledger.
        expires_at_ms: i64,
        /// The audit log entry.
        entry: Signed,
    },
    /// Revokes a join token.
    RevokeToken {
        /// The token's ID.
        id: TokenId,
        /// The operator's name.
        by: String,
        /// The audit log entry.
        entry: Signed,
    },
    /// Ends a token whose TTL has passed on the leader's clock. Only the leader proposes this.
    ExpireToken {
        /// The token's ID.
        id: TokenId,
    },
    /// Registers a node that presented a token, and consumes one use of the token.
    Admit {
        /// The token's ID.
        token: TokenId,
        /// The node's key.
        node: NodeId,
        /// The node's host.
        host: HostName,
        /// The enrolment entry, signed by the member that admitted the node.
        entry: Signed,
    },
    /// Removes a node from the cluster permanently.
    Remove {
        /// The node's key.
        node: NodeId,
        /// The operator's name.
        by: String,
        /// The operator's reason.
        reason: String,
        /// The removal entry, which names the node. Any member may sign it; a leaving node signs
        /// its own.
        entry: Signed,
    },
    /// Dequeues an execution that did not repeat its lease request in time, or has given up. Only
    /// the leader and the execution's own node propose this.
    ExpireWait {
        /// The execution's ID.
        execution: ExecutionId,
        /// The [`super::Waiting::generation`] that the leader saw. A later request makes this
        /// command stale.
        generation: u64,
    },
    /// Creates a budget or replaces the one with the same name.
    SetBudget {
        /// The budget.
        budget: Budget,
        /// The operator's name.
        by: String,
        /// The audit log entry.
        entry: Signed,
    },
    /// Removes a budget.
    DropBudget {
        /// The budget's name.
        name: String,
        /// The operator's name.
        by: String,
        /// The audit log entry.
        entry: Signed,
    },
    /// Registers a node's services, from which the hosts of each service are counted.
    Services {
        /// The node's key.
        node: NodeId,
        /// The services: sorted, unique and at most [`MAX_SERVICES`].
        services: Vec<ServiceName>,
    },
    /// Returns a grant's slot to an hourly budget, 1 hour by the leader's clock after it applied
    /// the grant. Only the leader proposes this.
    Refill {
        /// The budget's name.
        budget: String,
        /// The grant that used the slot.
        fence: Fence,
    },
    /// Activates a version of the state machine's rules; a lower version than the current one has
    /// no effect. Commands from an older binary are applied under the older rules, so they produce
    /// the same audit log. Only the leader proposes this.
    Rules {
        /// The version of the rules.
        version: u32,
    },
    /// Continues the ledger from one node's copy after a permanent loss of quorum or a restore from
    /// backup. Writes that the lost nodes acknowledged and this copy lacks are lost.
    Recovered {
        /// The node whose copy is used: a member, or the node that the restored state names.
        by: NodeId,
        /// The other nodes that had a Raft log, sorted. They are removed permanently.
        lost: Vec<NodeId>,
        /// The matching recovery entry, signed by `by`.
        entry: Signed,
    },
    /// Registers the digests of a node's playbooks that the ledger lacks or knows differently. A
    /// playbook whose digest changed loses its track record.
    Editions {
        /// The node's key.
        node: NodeId,
        /// The digest of each playbook: sorted by name, unique and at most [`MAX_EDITIONS`].
        editions: Vec<(PlaybookName, Digest)>,
    },
    /// Reports the result of an incident for which a playbook was chosen.
    Seen {
        /// The reporting node.
        node: NodeId,
        /// The playbook's name.
        playbook: PlaybookName,
        /// The affected service.
        service: Option<ServiceName>,
        /// The result.
        what: Sighting,
    },
    /// Requests a shared lease, which blocks exclusive leases on the scope but not other shared
    /// leases. It is not recorded in the audit log.
    Look(Look),
    /// Releases a shared lease by its request ID, so a node that never received the fencing token
    /// can release it too.
    EndLook {
        /// The node that held the lease.
        node: NodeId,
        /// The [`Look::id`].
        id: ExecutionId,
    },
    /// Ends a shared lease whose TTL has passed on the leader's clock. Only the leader proposes
    /// this.
    ExpireLook {
        /// The lease's fencing token.
        fence: Fence,
    },
    /// Registers a node's environment. Track records are kept per environment.
    Environment {
        /// The node's key.
        node: NodeId,
        /// The environment's name.
        environment: String,
    },
    /// Promotes or demotes a playbook on a service, in the signer's environment.
    SetLevel {
        /// The audit log entry: a [`super::LevelChange`].
        entry: Signed,
    },
    /// Opens or closes a root-cause note.
    Note {
        /// The audit log entry: a [`super::Note`].
        entry: Signed,
    },
    /// Starts or ends a maintenance window.
    Maintenance {
        /// The audit log entry: a [`super::Window`].
        entry: Signed,
    },
    /// Proposes the voters that cosign checkpoints. Only the leader proposes this.
    Voters {
        /// The audit log entry, which lists them.
        entry: Signed,
    },
    /// Activates the proposed voters. Only the leader proposes this.
    Handover {
        /// The audit log entry, which has the checkpoint that the old and the new voters cosigned.
        entry: Signed,
    },
    /// Publishes a cosigned checkpoint. Only the leader proposes this.
    Checkpoint {
        /// The checkpoint, as a signed note.
        note: String,
    },
    /// Advances an archive's cursor, if the receipt starts where the cursor is.
    Archived {
        /// The voter that stored the entries.
        node: NodeId,
        /// The stored range.
        receipt: Receipt,
    },
    /// Applies a command on behalf of a person.
    As(Box<Delegated>),
    /// Changes users or policies, or logs a refusal or an export.
    Access {
        /// The audit log entry: a [`crate::access::AccessChange`] or a
        /// [`crate::access::AccessEvent`].
        entry: Signed,
    },
    /// Registers a host's configured tags, to which roles and policies can be limited.
    Tags {
        /// The node's key.
        node: NodeId,
        /// The tags.
        tags: BTreeMap<String, String>,
    },
    /// Changes the outbox of notifications. It is not recorded in the audit log.
    Outbox {
        /// The proposing node.
        node: NodeId,
        /// The change.
        change: crate::notify::OutboxChange,
    },
    /// Creates or ends a silence, or acknowledges or resolves an alert.
    Notification {
        /// The audit log entry: a [`crate::notify::NotificationEntry`].
        entry: Signed,
    },
    /// Publishes the next version of the playbooks.
    Publish {
        /// The audit log entry: a [`super::Publication`].
        entry: Signed,
        /// The files that the entry lists. Those that the ledger already has may be omitted.
        texts: Vec<String>,
    },
    /// Opens or advances an incident about the cluster. Only the leader proposes it.
    FleetIncident(super::FleetIncident),
    /// Records that a node stops on purpose, or has started again.
    PlannedStop {
        /// The node.
        node: NodeId,
        /// Whether it stops.
        is_stopped: bool,
    },
    /// Changes the signals from outside systems. It is not recorded in the audit log.
    Signals {
        /// The proposing node.
        node: NodeId,
        /// The change.
        change: crate::signal::SignalChange,
    },
    /// Reports what became of a fault after a run of a rollout. It is not recorded in the audit log.
    Trial {
        /// The proposing node.
        node: NodeId,
        /// The run's fencing token.
        fence: Fence,
        /// The result.
        verdict: super::TrialVerdict,
    },
    /// Registers a node's voter preference, and whether its host is ephemeral.
    Participation {
        /// The node's key.
        node: NodeId,
        /// The settings.
        participation: super::Participation,
    },
    /// Removes an ephemeral host that has been absent for too long on the leader's clock. It may join
    /// again with the same key. Only the leader proposes this.
    ExpireHost {
        /// The node's key.
        node: NodeId,
        /// The removal entry, signed by the leader.
        entry: Signed,
    },
    /// Admits a node under the name of a dead member, and removes that member.
    Replace(Box<super::Replacement>),
    /// Records the beginning or the result of a deploy, and starts or ends its window.
    Deploy {
        /// The entry, signed by the service's host.
        entry: Signed,
    },
    /// Ends a standing approval, on a person's word or after a relapse.
    EndStanding {
        /// The audit log entry, which names the approval and the reason.
        entry: Signed,
    },
    /// Remembers what ended an outage. It is not recorded in the audit log.
    Learn {
        /// The node of that outage.
        node: NodeId,
        /// The fix.
        fix: Box<crate::learned::LearnedFix>,
    },
}

impl Command {
    /// Returns the command without its delegation.
    pub fn inner(&self) -> &Self {
        match self {
            Self::As(delegated) => &delegated.command,
            _ => self,
        }
    }

    /// Returns whether the command is safe to retry after a lost response, whatever was applied in
    /// between: the ledger detects the duplicate, or it has no further effect. A repeated budget
    /// change could overwrite a newer one, a repeated thaw could end a later freeze, and a repeated
    /// result would count twice. A repeated freeze errs on the safe side.
    pub fn is_retryable(&self) -> bool {
        !matches!(
            self.inner(),
            Self::SetBudget { .. }
                | Self::Access { .. }
                | Self::DropBudget { .. }
                | Self::Freeze { frozen: false, .. }
                | Self::Seen { .. }
        )
    }

    /// Returns the command's audit log entry, if it has one.
    pub fn entry(&self) -> Option<&Signed> {
        match self {
            Self::As(delegated) => delegated.command.entry(),
            Self::Acquire(ask) => Some(&ask.entry),
            Self::AskApproval(ask) => Some(&ask.entry),
            Self::Replace(replacement) => Some(&replacement.entry),
            Self::Enrol { entry, .. }
            | Self::Close { entry, .. }
            | Self::Append { entry }
            | Self::Access { entry }
            | Self::SetLevel { entry }
            | Self::Note { entry }
            | Self::Notification { entry }
            | Self::Maintenance { entry }
            | Self::Deploy { entry }
            | Self::EndStanding { entry }
            | Self::Publish { entry, .. }
            | Self::Voters { entry }
            | Self::Handover { entry }
            | Self::Answer { entry, .. }
            | Self::CloseApproval { entry, .. }
            | Self::Freeze { entry, .. }
            | Self::CreateToken { entry, .. }
            | Self::RevokeToken { entry, .. }
            | Self::Admit { entry, .. }
            | Self::Remove { entry, .. }
            | Self::ExpireHost { entry, .. }
            | Self::SetBudget { entry, .. }
            | Self::DropBudget { entry, .. }
            | Self::Recovered { entry, .. } => Some(entry),
            Self::Renew { .. }
            | Self::Expire { .. }
            | Self::ExpireToken { .. }
            | Self::ExpireWait { .. }
            | Self::Refill { .. }
            | Self::Outbox { .. }
            | Self::Services { .. }
            | Self::Tags { .. }
            | Self::Rules { .. }
            | Self::Editions { .. }
            | Self::Environment { .. }
            | Self::Seen { .. }
            | Self::Checkpoint { .. }
            | Self::Archived { .. }
            | Self::FleetIncident(_)
            | Self::PlannedStop { .. }
            | Self::Signals { .. }
            | Self::Trial { .. }
            | Self::Learn { .. }
            | Self::Participation { .. }
            | Self::Look(_)
            | Self::EndLook { .. }
            | Self::ExpireLook { .. } => None,
        }
    }
}

/// The maximum number of playbooks in one [`Command::Editions`].
pub const MAX_EDITIONS: usize = 512;

/// The maximum number of services that one node registers.
pub const MAX_SERVICES: usize = 64;
