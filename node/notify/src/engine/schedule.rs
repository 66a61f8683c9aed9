//! Decides which node sends and when to retry. It performs no I/O.

use hale_model::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// The delay before the first retry. It doubles with each failure.
const INITIAL_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay between attempts.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
/// The maximum delay that `Retry-After` can ask for.
pub(super) const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

/// The cluster as one node sees it.
#[derive(Debug, Clone)]
pub struct Topology {
    /// This node.
    pub me: NodeId,
    /// The Raft leader.
    pub leader: Option<NodeId>,
    /// The voters and learners.
    pub raft_members: BTreeSet<NodeId>,
    /// The other nodes that gossip reports as alive.
    pub alive: BTreeSet<NodeId>,
}

impl Topology {
    /// Returns whether this node sends, of those that have a receiver. The leader is preferred, then
    /// a member of the Raft group, then the lowest ID. Without a quorum, every isolated host would
    /// choose itself, so a host outside the group sends only if no other has the receiver.
    pub(super) fn is_sender(&self, senders: &[NodeId], has_quorum: bool) -> bool {
        let is_member = |node: &NodeId| self.raft_members.contains(node);
        let is_leader = |node: &NodeId| self.leader == Some(*node);
        // A quorum proves that the leader is alive, whatever gossip says.
        let is_alive = |node: &&NodeId| {
            **node == self.me || self.alive.contains(*node) || (has_quorum && is_leader(node))
        };
        let live = senders.iter().filter(is_alive);
        let chosen = live.min_by_key(|node| (!is_leader(node), !is_member(node), **node));
        chosen == Some(&self.me) && (has_quorum || is_member(&self.me) || senders.len() == 1)
    }
}

/// Returns the delay after so many consecutive failures: exponential, and shortened by up to half
/// at random so that nodes do not retry in step. It is never shorter than `Retry-After`.
pub(super) fn retry_delay(failures: u32, retry_after: Option<Duration>, random: u32) -> Duration {
    let full = INITIAL_RETRY_DELAY.saturating_mul(1 << (failures.clamp(1, 16) - 1));
    let share = 1.0 - 0.5 * f64::from(random) / f64::from(u32::MAX);
    let requested = retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
    full.min(MAX_RETRY_DELAY).mul_f64(share).max(requested)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Keypair;

    #[test]
    fn retry_delays_grow_up_to_a_limit_and_honor_retry_after() {
        let seconds = |failures, after: Option<u64>, random| {
            retry_delay(failures, after.map(Duration::from_secs), random).as_secs()
        };
        assert_eq!([1, 2, 5, 99].map(|n| seconds(n, None, 0)), [1, 2, 16, 30]);
        assert_eq!(seconds(99, None, u32::MAX), 15);
        assert_eq!(seconds(1, Some(90), 0), 90);
        assert_eq!(seconds(1, Some(u64::MAX), 0), 300);
    }

    #[test]
    fn exactly_one_node_sends_unless_it_is_isolated_outside_the_raft_group() {
        let mut nodes = [1, 2, 3, 4, 5].map(|n| Keypair::from_seed(&[n; 32]).node_id());
        nodes.sort();
        // Nodes 2 to 4 vote, and 4 leads.
        let who_sends = |holders: &[usize], alive: &[usize], has_quorum| -> Vec<usize> {
            let senders: Vec<_> = holders.iter().map(|n| nodes[*n]).collect();
            let sends = |me: &usize| {
                let topology = Topology {
                    me: nodes[*me],
                    leader: Some(nodes[4]),
                    raft_members: nodes[2..].iter().copied().collect(),
                    alive: alive.iter().map(|n| nodes[*n]).collect(),
                };
                topology.is_sender(&senders, has_quorum)
            };
            alive.iter().copied().filter(sends).collect()
        };
        let all = [0, 1, 2, 3, 4];
        assert_eq!(who_sends(&all, &all, true), [4]);
        assert_eq!(who_sends(&[0, 1, 3], &all, true), [3]);
        assert_eq!(who_sends(&[0, 1], &[1, 2, 3, 4], true), [1]);
        assert_eq!(who_sends(&all, &[0, 1, 3], false), [3]);
        assert!(who_sends(&all, &[0, 1], false).is_empty());
        assert_eq!(who_sends(&[1], &[0, 1], false), [1]);
    }
}
