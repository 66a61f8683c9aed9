//! Refuses to remove a voter that the quorum depends on. A removed node is disconnected
//! immediately, but counts towards the quorum size until it is replaced. Also refuses to give the
//! name of a live member to a joining node.

use crate::context::Context;
use crate::types::{Batch, Raft, voter_sets};
use hale_model::NodeId;
use hale_model::ledger::{Answer, Command, Refusal};
use hale_model::sync::lock;
use openraft::error::{ClientWriteError, RaftError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

type WriteError = RaftError<u64, ClientWriteError<u64, crate::types::Peer>>;

/// The term and targets of this leader's uncommitted removals, which later checks take into
/// account. A removal with an unknown outcome counts until the term ends.
#[derive(Default)]
pub(crate) struct PendingRemovals(Mutex<(u64, BTreeSet<NodeId>)>);

/// The voter sets and their available members.
struct Votes {
    /// The voters, with both configurations during joint consensus.
    sets: Vec<BTreeSet<NodeId>>,
    /// Enrolled and alive.
    live: BTreeSet<NodeId>,
}

impl Votes {
    /// Checks that each set keeps a majority. The error has the remaining and total voters.
    fn without(&self, removed: &BTreeSet<NodeId>) -> Result<(), (u64, u64)> {
        for set in &self.sets {
            let left = set
                .iter()
                .filter(|n| self.live.contains(n) && !removed.contains(n));
            let (left, all) = (left.count(), set.len());
            if left <= all / 2 {
                return Err((left as u64, all as u64));
            }
        }
        Ok(())
    }

    fn has(&self, node: &NodeId) -> bool {
        self.sets.iter().any(|set| set.contains(node))
    }
}

/// Splits a batch into the allowed commands and the refusals, keyed by position.
fn filter_removals(
    batch: Batch,
    votes: &Votes,
    removed: &mut BTreeSet<NodeId>,
) -> (Batch, BTreeMap<usize, Refusal>) {
    let mut refused = BTreeMap::new();
    let mut allowed = vec![];
    for (position, command) in batch.0.into_iter().enumerate() {
        if let Command::Replace(replacement) = &command
            && votes.live.contains(&replacement.old)
        {
            let (host, node) = (replacement.host.clone(), replacement.old);
            refused.insert(position, Refusal::HostTaken { host, node });
            continue;
        }
        if let Some(node) = removal_of(&command)
            && votes.has(&node)
        {
            let mut after = removed.clone();
            after.insert(node);
            if let Err((left, voters)) = votes.without(&after) {
                refused.insert(position, Refusal::NoMajority { left, voters });
                continue;
            }
            *removed = after;
        }
        allowed.push(command);
    }
    (Batch(allowed), refused)
}

/// Inserts each refusal at its position among the responses.
fn with_refusals(written: Vec<Answer>, refused: BTreeMap<usize, Refusal>) -> Vec<Answer> {
    let mut answers = written;
    for (position, refusal) in refused {
        answers.insert(position.min(answers.len()), Answer::Refused(refusal));
    }
    answers
}

/// Writes a batch on the leader, refusing removals that would lose the quorum.
pub(crate) async fn write(
    ctx: &Context,
    raft: &Raft,
    batch: Batch,
) -> Result<Vec<Answer>, WriteError> {
    let removed: Vec<NodeId> = batch.0.iter().filter_map(removal_of).collect();
    if removed.is_empty() || !ctx.leads() {
        return raft.client_write(batch).await.map(|written| written.data);
    }
    let (allowed, refused) = ctx.filter_removals(raft, batch);
    if allowed.0.is_empty() {
        return Ok(with_refusals(vec![], refused));
    }
    let written = raft.client_write(allowed).await?;
    // The roster now reflects these removals.
    lock(&ctx.removals.0).1.retain(|n| !removed.contains(n));
    Ok(with_refusals(written.data, refused))
}

fn removal_of(command: &Command) -> Option<NodeId> {
    match command.inner() {
        Command::Remove { node, .. } | Command::ExpireHost { node, .. } => Some(*node),
        Command::Replace(replacement) => Some(replacement.old),
        _ => None,
    }
}

impl Context {
    fn filter_removals(&self, raft: &Raft, batch: Batch) -> (Batch, BTreeMap<usize, Refusal>) {
        // Lock before reading the roster, so that a concurrent removal appears in at least one.
        let mut pending = lock(&self.removals.0);
        let metrics = raft.metrics().borrow().clone();
        let mut sets = voter_sets(&metrics);
        let alive = self.client.transport.alive();
        let is_alive = |node: &NodeId| {
            let known = alive.as_ref();
            *node == self.me.node || known.is_none_or(|a| a.iter().any(|a| a.peer.node == *node))
        };
        let (cosigners, live) = {
            let ledger = self.ledger.read();
            let active = ledger.cosigners().active.iter();
            let cosigners: BTreeSet<NodeId> =
                active.flat_map(|a| &a.set.voters).map(|v| v.node).collect();
            let targets: Vec<NodeId> = batch.0.iter().filter_map(removal_of).collect();
            let nodes = sets.iter().flatten().chain(&cosigners).chain(&targets);
            let live = nodes.filter(|n| ledger.is_enrolled(n) && is_alive(n));
            let live: BTreeSet<NodeId> = live.copied().collect();
            (cosigners, live)
        };
        // The cosigners lag the Raft voters briefly, and need their majority to hand over. If that is
        // already lost, removing the missing ones is what lets a new origin start.
        let can_cosign = cosigners.intersection(&live).count() > cosigners.len() / 2;
        sets.extend(can_cosign.then_some(cosigners));
        let votes = Votes { sets, live };
        if pending.0 != metrics.current_term {
            *pending = (metrics.current_term, BTreeSet::new());
        }
        filter_removals(batch, &votes, &mut pending.1)
    }
}

#[cfg(test)]
mod tests;
