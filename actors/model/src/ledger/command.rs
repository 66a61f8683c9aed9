//! The commands of the ledger's state machine. The order of the variants is part of the wire format.

use super::{Acquire, Approval, ApprovalState, Budget, Disposition, Look, Sighting, Signed};
use crate::crypto::{Digest, NodeId};
use crate::execution::OutcomeStatus;
use crate::id::{ApprovalId, ExecutionId, Fence, HostName, PlaybookName, ServiceName, TokenId};
use serde::{Deserialize, Serialize};

/// What a node may ask of the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Puts a node on the roster.
    Enrol {
        /// Its key.
        node: NodeId,
        /// Its host.
        host: HostName,
        /// For the chain.
        entry: Signed,
    },
    /// Asks for the exclusive right to act.
    Acquire(Acquire),
    /// Runs a lease for another full ttl, counted from the leader's applying it.
    Renew {
        /// Which.
        fence: Fence,
        /// Who holds it.
        holder: NodeId,
        /// For how long, in milliseconds.
        ttl_ms: u64,
    },
    /// The leader's own clock has run the full ttl since it applied the grant (or its last
    /// renewal, `generation` of them): the lease ends, its grant stays open until it is closed.
    Expire {
        /// Which.
        fence: Fence,
        /// How many renewals the leader had seen; a later renewal makes this stale.
        generation: u64,
    },
    /// Closes a grant, exactly once, with its record.
    Close {
        /// Which grant.
        fence: Fence,
        /// Who held it.
        holder: NodeId,
        /// How.
        disposition: Disposition,
        /// How the run ended, for the playbook's statistics.
        outcome: OutcomeStatus,
        /// For the chain.
        entry: Signed,
    },
    /// Writes a record that needed no lease: escalated, denied, expired, resolved by itself.
    Append {
        /// For the chain.
        entry: Signed,
    },
    /// Puts a plan before a human.
    AskApproval(Approval),
    /// A human's answer.
    Answer {
        /// To which question.
        approval: ApprovalId,
        /// The digest of the plan that was shown.
        plan_digest: Digest,
        /// Yes or no.
        approve: bool,
        /// Who.
        by: String,
        /// For the chain.
        entry: Signed,
    },
    /// An approval that no longer waits: the leader's clock ran out, or the plan changed.
    CloseApproval {
        /// Which.
        approval: ApprovalId,
        /// Why.
        state: ApprovalState,
        /// For the chain; the leader signs it.
        entry: Signed,
    },
    /// Stops or allows all execution.
    Freeze {
        /// Stop or allow.
        frozen: bool,
        /// Who.
        by: String,
        /// Why.
        reason: String,
        /// For the chain.
        entry: Signed,
    },
    /// Makes a join token.
    CreateToken {
        /// Its id.
        id: TokenId,
        /// The hash of its secret: what both ends of a join prove knowledge of. The secret itself
        /// is never said to the ledger, nor to the chain.
        verifier: Digest,
        /// How many nodes may join with it.
        uses: u32,
        /// For how long, in milliseconds, by the leader's clock.
        ttl_ms: u64,
        /// Who made it.
        by: String,
        /// When it ends by its maker's wall clock, in milliseconds since the epoch: shown, and
        /// checked outside the ledger.
        expires_at_ms: i64,
        /// For the chain.
        entry: Signed,
    },
    /// Ends a join token at once.
    RevokeToken {
        /// Which.
        id: TokenId,
        /// Who.
        by: String,
        /// For the chain.
        entry: Signed,
    },
    /// The leader's own clock has run a token's full ttl. Only a leader says so.
    ExpireToken {
        /// Which.
        id: TokenId,
    },
    /// Puts a node that showed a token on the roster, and spends one use of it.
    Admit {
        /// Which token it showed.
        token: TokenId,
        /// Its key.
        node: NodeId,
        /// Its host.
        host: HostName,
        /// An enrolment, for the chain; a member that vouches signs it.
        entry: Signed,
    },
    /// Takes a node off the roster, for good.
    Remove {
        /// Which.
        node: NodeId,
        /// Who.
        by: String,
        /// Why.
        reason: String,
        /// A removal that names the node, for the chain; any member signs it, the node itself to
        /// leave.
        entry: Signed,
    },
    /// A waiting execution has not asked again for as long as it may. Only a leader says so.
    ExpireWait {
        /// Which.
        execution: ExecutionId,
        /// The [`Waiting::generation`] that was seen; a later question makes this stale.
        generation: u64,
    },
    /// Sets a budget, or another one of the same name anew.
    SetBudget {
        /// Which, and how much.
        budget: Budget,
        /// Who.
        by: String,
        /// For the chain.
        entry: Signed,
    },
    /// Drops a budget.
    DropBudget {
        /// Which.
        name: String,
        /// Who.
        by: String,
        /// For the chain.
        entry: Signed,
    },
    /// Tells what a node runs, by which the hosts of a service are counted.
    Services {
        /// Which node.
        node: NodeId,
        /// Its services, sorted, each once, at most [`MAX_SERVICES`].
        services: Vec<ServiceName>,
    },
    /// An hour of the leader's own clock has gone since it applied a grant: its mark on an hourly
    /// budget is taken back. Only a leader says so.
    Refill {
        /// Which budget.
        budget: String,
        /// The grant that left the mark.
        fence: Fence,
    },
    /// From here on the ledger follows these rules; a version below those in force changes
    /// nothing. What an older binary wrote is applied by the older rules, so that it leads to the
    /// same chain. Only a leader says so.
    Rules {
        /// Their version.
        version: u32,
    },
    /// The ledger goes on from one node's copy: its quorum was lost for good, or it was restored
    /// from a backup. What the lost nodes had acknowledged and this copy lacks is gone.
    Recovered {
        /// Whose copy. On the roster, or the node that the restored state names.
        by: NodeId,
        /// Who had a log of its own and is taken off the roster, for good; sorted.
        lost: Vec<NodeId>,
        /// A recovery that says the same, for the chain; `by` signs it.
        entry: Signed,
    },
    /// Which texts of its playbooks a node runs, where the ledger knows of others or of none. A
    /// playbook with another text begins anew: what the one before it earned or lost is forgotten.
    Editions {
        /// Which node.
        node: NodeId,
        /// The digest of each text, sorted by name, each once, at most [`MAX_EDITIONS`].
        editions: Vec<(PlaybookName, Digest)>,
    },
    /// Reports what became of an incident for which a playbook was chosen.
    Seen {
        /// By which node.
        node: NodeId,
        /// Which playbook.
        playbook: PlaybookName,
        /// For which service.
        service: Option<ServiceName>,
        /// What.
        what: Sighting,
    },
    /// Asks for a share of a scope: while it lives nobody is given the right to act there, and others
    /// may look at the same time. Nothing of it is on the chain.
    Look(Look),
    /// Gives a share back, by what it was asked for: who never heard of its fence can do so too.
    EndLook {
        /// Who held it.
        node: NodeId,
        /// The [`Look::id`].
        id: ExecutionId,
    },
    /// The leader's own clock has run a share's full ttl. Only a leader says so.
    ExpireLook {
        /// Which.
        fence: Fence,
    },
    /// Tells a node's environment: what playbooks earn or lose on it counts there alone.
    Environment {
        /// Which node.
        node: NodeId,
        /// Its environment.
        environment: String,
    },
    /// Promotes or demotes a playbook on a service, in the signer's environment.
    SetLevel {
        /// A [`LevelChange`], for the chain.
        entry: Signed,
    },
    /// Opens or closes a root-cause note.
    Note {
        /// A [`Note`], for the chain.
        entry: Signed,
    },
    /// Starts or ends a maintenance window.
    Maintenance {
        /// A [`Window`], for the audit log.
        entry: Signed,
    },
}

impl Command {
    /// Whether it may be asked for again when no answer came, whatever others asked for meanwhile: the
    /// ledger recognises it, or it does nothing more. A value that is set again would take back what
    /// another set in between; a thaw that is said again would end a later freeze; what was seen
    /// would count twice. To freeze again errs on the safe side.
    pub fn may_be_repeated(&self) -> bool {
        !matches!(
            self,
            Self::SetBudget { .. }
                | Self::DropBudget { .. }
                | Self::Freeze { frozen: false, .. }
                | Self::Seen { .. }
        )
    }

    /// The entry it puts on the chain, if it carries one.
    pub fn entry(&self) -> Option<&Signed> {
        match self {
            Self::Acquire(ask) => Some(&ask.entry),
            Self::AskApproval(ask) => Some(&ask.entry),
            Self::Enrol { entry, .. }
            | Self::Close { entry, .. }
            | Self::Append { entry }
            | Self::SetLevel { entry }
            | Self::Note { entry }
            | Self::Maintenance { entry }
            | Self::Answer { entry, .. }
            | Self::CloseApproval { entry, .. }
            | Self::Freeze { entry, .. }
            | Self::CreateToken { entry, .. }
            | Self::RevokeToken { entry, .. }
            | Self::Admit { entry, .. }
            | Self::Remove { entry, .. }
            | Self::SetBudget { entry, .. }
            | Self::DropBudget { entry, .. }
            | Self::Recovered { entry, .. } => Some(entry),
            Self::Renew { .. }
            | Self::Expire { .. }
            | Self::ExpireToken { .. }
            | Self::ExpireWait { .. }
            | Self::Refill { .. }
            | Self::Services { .. }
            | Self::Rules { .. }
            | Self::Editions { .. }
            | Self::Environment { .. }
            | Self::Seen { .. }
            | Self::Look(_)
            | Self::EndLook { .. }
            | Self::ExpireLook { .. } => None,
        }
    }
}

/// The most playbooks whose texts one command tells of.
pub const MAX_EDITIONS: usize = 512;

/// The most services that one node tells of.
pub const MAX_SERVICES: usize = 64;
