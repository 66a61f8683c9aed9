//! The keys that may not join again.

use super::limits::MAX_REMOVED;
use hale_model::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The last [`MAX_REMOVED`] removed nodes, with the log index of each removal.
#[derive(Debug, Clone, Default)]
pub(super) struct Removed {
    by_node: BTreeMap<NodeId, u64>,
    by_age: BTreeSet<(u64, NodeId)>,
}

impl Removed {
    /// Adds a node, and returns the oldest one if that is evicted.
    pub(super) fn insert(&mut self, node: NodeId, index: u64) -> Option<NodeId> {
        if let Some(earlier) = self.by_node.insert(node, index) {
            self.by_age.remove(&(earlier, node));
        }
        self.by_age.insert((index, node));
        if self.by_node.len() <= MAX_REMOVED {
            return None;
        }
        let (_, oldest) = self.by_age.pop_first()?;
        self.by_node.remove(&oldest);
        Some(oldest)
    }

    pub(super) fn forget(&mut self, node: &NodeId) {
        if let Some(index) = self.by_node.remove(node) {
            self.by_age.remove(&(index, *node));
        }
    }

    pub(super) fn get(&self, node: &NodeId) -> Option<&u64> {
        self.by_node.get(node)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &NodeId> {
        self.by_node.keys()
    }
}
