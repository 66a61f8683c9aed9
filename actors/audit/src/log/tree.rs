//! The Merkle tree of the stored log, for checkpoints and proofs of any size.

use super::Segments;
use crate::error::AuditError;
use crate::merkle::{self, Leaves, Subtrees};
use hale_model::Digest;
use hale_model::chain::Entry;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;

/// The maximum number of sealed segments whose leaves are cached.
const MAX_CACHED_SEGMENTS: usize = 8;
/// The cache of subtree roots is cleared at this size.
const MAX_CACHED_ROOTS: usize = 16_384;

/// A view of the log's tree with caches for one task. The newest leaves are in memory; older ones
/// come from the segments' summaries.
pub struct LogTree<'a> {
    log: &'a Segments,
    segments: VecDeque<Leaves>,
    roots: HashMap<Range<u64>, Digest>,
}

impl Segments {
    /// Returns the log's Merkle tree.
    pub fn tree(&self) -> LogTree<'_> {
        LogTree {
            log: self,
            segments: VecDeque::new(),
            roots: HashMap::new(),
        }
    }
}

impl LogTree<'_> {
    /// Returns whether the log has exactly this entry at its index, pruned or not.
    ///
    /// # Errors
    /// Fails if the log is shorter, or a summary cannot be read.
    pub fn holds(&mut self, entry: &Entry) -> Result<bool, AuditError> {
        let leaf = self.find(entry.index, |leaves| leaves.get(entry.index))?;
        Ok(leaf == merkle::leaf(&entry.to_bytes()))
    }

    /// Applies `read` to the leaves that contain `index`.
    fn find(
        &mut self,
        index: u64,
        read: impl Fn(&Leaves) -> Option<Digest>,
    ) -> Result<Digest, AuditError> {
        let view = self.log.view();
        let in_memory = [&view.leaves, &view.previous_leaves];
        if let Some(found) = in_memory.into_iter().chain(&self.segments).find_map(&read) {
            return Ok(found);
        }
        let (asked, have) = (index.saturating_add(1), view.leaves.frontier().size());
        let too_short = || AuditError::TooShort { asked, have };
        let segment = view.sealed_at(index).cloned().ok_or_else(too_short)?;
        drop(view);
        let leaves = self.log.summary(&segment)?.leaves();
        let found = read(&leaves);
        self.segments.truncate(MAX_CACHED_SEGMENTS - 1);
        self.segments.push_front(leaves);
        found.ok_or_else(too_short)
    }
}

impl Subtrees for LogTree<'_> {
    fn root(&mut self, range: Range<u64>) -> Result<Digest, AuditError> {
        if let Some(root) = self.roots.get(&range) {
            return Ok(*root);
        }
        let root = self.find(range.end.saturating_sub(1), |leaves| {
            leaves.subtree_root(&range)
        })?;
        if self.roots.len() >= MAX_CACHED_ROOTS {
            self.roots.clear();
        }
        self.roots.insert(range, root);
        Ok(root)
    }
}
