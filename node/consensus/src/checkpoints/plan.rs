//! Decides the leader's next step towards a cosigned checkpoint.

use crate::ledger::{Ledger, RULES_WITH_CHECKPOINTS};
use hale_audit::voters::{MAX_VOTERS, Voter, VoterSet};
use hale_model::NodeId;

/// A step of the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Nothing can be done yet.
    Wait,
    /// Generate a log key and propose these voters under a new origin.
    Found(Vec<Voter>),
    /// Propose this set.
    Propose(VoterSet),
    /// Have the old and the new set cosign the log up to the proposal, then write the handover.
    HandOver {
        /// The number of entries, including the proposal.
        size: u64,
        /// The active set, unless the proposal starts an origin.
        old: Option<VoterSet>,
        /// The proposed set.
        new: VoterSet,
    },
    /// Have the active set cosign the whole log.
    Cosign {
        /// The number of entries.
        size: u64,
        /// The active set.
        set: VoterSet,
    },
}

/// Returns the next step. `raft_voters` is `None` during a membership change.
pub fn next(ledger: &Ledger, raft_voters: Option<&[NodeId]>) -> Step {
    if ledger.rules() < RULES_WITH_CHECKPOINTS {
        return Step::Wait;
    }
    let cosigners = ledger.cosigners();
    // A set whose majority was removed can never hand over, so its origin has ended.
    let active = cosigners
        .active
        .as_ref()
        .map(|a| &a.set)
        .filter(|set| ledger.is_viable(set));
    let proposed = cosigners.proposed.as_ref();
    let proposed = proposed.filter(|p| cosigners.predecessor(&p.set) == active);
    let target = raft_voters.and_then(|nodes| as_voters(ledger, nodes));
    let current = proposed.map(|p| &p.set).or(active);
    match (target, current) {
        (Some(voters), None) => Step::Found(voters),
        (Some(voters), Some(set)) if set.voters != voters => Step::Propose(VoterSet {
            voters,
            ..set.clone()
        }),
        _ => match (proposed, active) {
            (Some(proposed), old) => Step::HandOver {
                size: proposed.entry + 1,
                old: old.cloned(),
                new: proposed.set.clone(),
            },
            (None, Some(set)) => Step::Cosign {
                size: ledger.tip().entries,
                set: set.clone(),
            },
            (None, None) => Step::Wait,
        },
    }
}

/// Returns the nodes as sorted voters, or `None` while one that was removed still has a vote.
fn as_voters(ledger: &Ledger, nodes: &[NodeId]) -> Option<Vec<Voter>> {
    let members = ledger.roster().filter(|(node, _)| nodes.contains(node));
    let mut voters: Vec<Voter> = members
        .map(|(node, host)| Voter {
            host: host.clone(),
            node: *node,
        })
        .collect();
    voters.sort();
    (voters.len() == nodes.len() && (1..=MAX_VOTERS).contains(&voters.len())).then_some(voters)
}

/// Returns whether the cosigners have yet to catch up with the Raft voters. A further Raft change
/// should wait, or the old cosigners could lose their majority before they hand over.
pub fn is_behind(ledger: &Ledger, raft_voters: &[NodeId]) -> bool {
    ledger.cosigners().active.is_some()
        && matches!(
            next(ledger, Some(raft_voters)),
            Step::Propose(_) | Step::HandOver { .. }
        )
}
