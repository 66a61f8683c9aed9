//! The few members with which a node exchanges gossip. Every peer costs a QUIC handshake and a
//! connection, so random peers would connect each node to the whole cluster.
//!
//! The members are ordered on [`RINGS`] rings, each by another part of their keys, and a node's
//! neighbors are those before and after it. The relation is mutual, a join changes it for only a few
//! nodes, and any two nodes are O(log n) hops apart (Rapid: Suresh et al. 2018, section 4.1).

use crate::identity::Id;
use crate::rng::SplitMix;
use hale_model::NodeId;
use std::collections::VecDeque;

const RINGS: usize = 4;
/// The maximum number of neighbors. Up to this many other members are all neighbors.
pub const MAX_NEIGHBORS: usize = 2 * RINGS;

/// A node's current neighbors.
#[derive(Debug, Default)]
pub(crate) struct Neighbors {
    /// In the order in which they are probed next.
    queue: VecDeque<Id>,
    /// In the order in which they receive gossip next.
    recipients: VecDeque<Id>,
}

/// Returns the distance from one node to another on a ring. Public keys are uniformly distributed.
fn distance(ring: usize, from: &NodeId, to: &NodeId) -> u64 {
    let position = |node: &NodeId| u64::from_le_bytes(node.as_bytes().as_chunks().0[ring]);
    position(to).wrapping_sub(position(from))
}

fn select(me: &NodeId, others: &[&Id]) -> Vec<Id> {
    if others.len() <= MAX_NEIGHBORS {
        return others.iter().map(|id| **id).collect();
    }
    let mut selected = vec![];
    for ring in 0..RINGS {
        let key = |id: &&Id| distance(ring, me, &id.contact.node);
        let adjacent = [
            others.iter().copied().min_by_key(key),
            others.iter().copied().max_by_key(key),
        ];
        for id in adjacent.into_iter().flatten() {
            if !selected.contains(id) {
                selected.push(*id);
            }
        }
    }
    selected
}

fn rotate(queue: &mut VecDeque<Id>) -> Option<Id> {
    let next = queue.pop_front()?;
    queue.push_back(next);
    Some(next)
}

impl Neighbors {
    /// Selects the neighbors among the live members. Those that remain keep their turn.
    pub(crate) fn update(&mut self, me: &NodeId, others: &[&Id], rng: &mut SplitMix) {
        let selected = select(me, others);
        for queue in [&mut self.queue, &mut self.recipients] {
            queue.retain(|id| selected.contains(id));
            for id in &selected {
                if !queue.contains(id) {
                    queue.insert(rng.below(queue.len() + 1), *id);
                }
            }
        }
    }

    pub(crate) fn all(&self) -> Vec<Id> {
        self.queue.iter().copied().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Returns the neighbor whose last probe is the oldest.
    pub(crate) fn next_target(&mut self) -> Option<Id> {
        rotate(&mut self.queue)
    }

    /// Returns the next neighbor in turn, so that an update reaches them all.
    pub(crate) fn next_recipient(&mut self) -> Option<Id> {
        rotate(&mut self.recipients)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Contact;
    use hale_model::Digest;
    use std::collections::{BTreeMap, BTreeSet};

    /// Returns the neighbors of each of `size` members.
    fn graph(size: usize) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
        let id = |n: usize| {
            Id::unknown_incarnation(Contact {
                node: NodeId::from_bytes(*Digest::of(&n.to_be_bytes()).as_bytes()),
                addr: ([10, 0, 0, 1], 7118).into(),
            })
        };
        let all: Vec<Id> = (0..size).map(id).collect();
        let edges = |me: &Id| {
            let others = Vec::from_iter(all.iter().filter(|id| *id != me));
            let selected = select(&me.contact.node, &others);
            let nodes = selected.iter().map(|id| id.contact.node);
            (me.contact.node, nodes.collect())
        };
        all.iter().map(edges).collect()
    }

    #[test]
    fn neighbors_are_few_and_mutual_and_reach_everyone_in_a_few_hops() {
        for size in [2, 9, 10, 50, 500] {
            let graph = graph(size);
            for (node, neighbors) in &graph {
                assert!((1..=MAX_NEIGHBORS).contains(&neighbors.len()));
                assert!(neighbors.iter().all(|n| graph[n].contains(node)));
            }
            let mut reached: BTreeSet<NodeId> = graph.keys().take(1).copied().collect();
            for _ in 0..5 {
                let next: Vec<NodeId> = reached.iter().flat_map(|n| graph[n].clone()).collect();
                reached.extend(next);
            }
            assert_eq!(reached.len(), size);
        }
    }

    #[test]
    fn a_join_changes_the_neighbors_of_only_a_few_members() {
        let (before, after) = (graph(200), graph(201));
        let changed = before.iter().filter(|(node, old)| after[node] != **old);
        assert!((1..=MAX_NEIGHBORS).contains(&changed.count()));
    }
}
