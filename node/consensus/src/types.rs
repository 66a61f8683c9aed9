//! openraft's type configuration: log payloads, responses and nodes.

use hale_model::NodeId;
use hale_model::ledger::{Answer, Command, Refusal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::Cursor;

openraft::declare_raft_types!(
    /// Hale's types for openraft.
    pub(crate) Types:
        D = Batch,
        R = Vec<Answer>,
        NodeId = u64,
        Node = Peer,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = crate::runtime::Runtime,
);

pub(crate) type Raft = openraft::Raft<Types>;
pub(crate) type LogId = openraft::LogId<u64>;
pub(crate) type Vote = openraft::Vote<u64>;
pub(crate) type LogEntry = openraft::Entry<Types>;
pub(crate) type Membership = openraft::StoredMembership<u64, Peer>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<u64, Peer>;
pub(crate) type StorageError = openraft::StorageError<u64>;
pub(crate) type RaftMetrics = openraft::RaftMetrics<u64, Peer>;

/// Returns the voters: one set, or the old and the new one during joint consensus.
pub(crate) fn voter_sets(metrics: &RaftMetrics) -> Vec<BTreeSet<NodeId>> {
    let membership = metrics.membership_config.membership();
    let node_of = |id: &u64| membership.get_node(id).map(|p| p.node);
    let sets = membership.get_joint_config().iter();
    sets.map(|ids| ids.iter().filter_map(node_of).collect())
        .collect()
}

/// The commands that share one log entry, and therefore one disk sync.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch(pub(crate) Vec<Command>);

impl Batch {
    /// Returns the commands that are allowed, and the positions of the others.
    pub(crate) fn partition(self, is_allowed: impl Fn(&Command) -> bool) -> (Self, Vec<usize>) {
        let (mut allowed, mut refused) = (vec![], vec![]);
        for (position, command) in self.0.into_iter().enumerate() {
            if is_allowed(&command) {
                allowed.push(command);
            } else {
                refused.push(position);
            }
        }
        (Self(allowed), refused)
    }

    /// Inserts a refusal into the responses at each of these positions.
    pub(crate) fn merge_refusals(answers: Vec<Answer>, refused: &[usize]) -> Vec<Answer> {
        let mut merged = answers;
        for position in refused {
            let why = "only the entry's signer or the leader may propose this command".into();
            let position = (*position).min(merged.len());
            merged.insert(position, Answer::Refused(Refusal::BadEntry(why)));
        }
        merged
    }
}

/// One node's view of the Raft group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Raft's term.
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The voting members.
    pub voters: Vec<Peer>,
    /// The non-voting members.
    pub learners: Vec<Peer>,
}

impl Group {
    /// Returns the voters and learners.
    pub fn members(&self) -> impl Iterator<Item = &Peer> {
        self.voters.iter().chain(&self.learners)
    }

    /// Returns the leader with its address.
    pub fn leading(&self) -> Option<&Peer> {
        let leader = self.leader?;
        self.members().find(|p| p.node == leader)
    }

    /// Returns whether a node is a voter.
    pub fn votes(&self, node: &NodeId) -> bool {
        self.voters.iter().any(|p| p.node == *node)
    }
}

/// A member of the Raft group, identified there by [`NodeId::raft_id`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// Its key.
    pub node: NodeId,
    /// Its last known UDP address, as `host:port`. This is only a hint.
    pub addr: String,
}

impl Default for Peer {
    fn default() -> Self {
        Self {
            node: NodeId::from_bytes([0; 32]),
            addr: String::new(),
        }
    }
}
