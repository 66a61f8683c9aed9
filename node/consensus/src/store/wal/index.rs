//! The in-memory index of the log's entries.

use super::frame::{self, Record};
use crate::store::wal_types::WalId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The size of the cache of recent payloads, which serves slightly lagging followers.
const CACHE_BYTES: usize = 2 << 20;

/// The location of an entry.
pub(super) struct Slot {
    pub(super) id: WalId,
    pub(super) segment: u64,
    /// The payload's offset in the segment.
    pub(super) offset: u64,
    pub(super) len: u32,
    /// The payload, cached at least until it is written.
    pub(super) payload: Option<Arc<Vec<u8>>>,
}

#[derive(Default)]
pub(super) struct Index {
    pub(super) metadata: frame::State,
    slots: VecDeque<Slot>,
    /// The number of leading slots without a cached payload.
    uncached: usize,
    cached: usize,
    /// The numbers of the closed segments.
    closed: BTreeSet<u64>,
    /// The highest entry index ever written to each segment.
    highest: BTreeMap<u64, u64>,
}

impl Index {
    pub(super) fn last(&self) -> Option<WalId> {
        self.slots.back().map(|s| s.id).or(self.metadata.purged)
    }

    /// Checks that an entry can be appended next.
    pub(super) fn follows(&self, id: &WalId) -> Result<(), String> {
        match self.last() {
            Some(last) if last.index.checked_add(1) != Some(id.index) || last.term > id.term => {
                Err(format!("entry {id:?} cannot follow {last:?}"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn push(&mut self, id: WalId, segment: u64, offset: u64, payload: Vec<u8>) {
        let slot = Slot {
            id,
            segment,
            offset,
            len: u32::try_from(payload.len()).unwrap_or(u32::MAX),
            payload: Some(Arc::new(payload)),
        };
        self.cached += slot.len as usize;
        self.insert(slot);
    }

    fn insert(&mut self, slot: Slot) {
        let highest = self.highest.entry(slot.segment).or_default();
        *highest = slot.id.index.max(*highest);
        self.slots.push_back(slot);
    }

    /// Returns the number of slots below an index.
    fn below(&self, index: u64) -> usize {
        let Some(first) = self.slots.front() else {
            return 0;
        };
        let n = index.saturating_sub(first.id.index);
        usize::try_from(n)
            .unwrap_or(usize::MAX)
            .min(self.slots.len())
    }

    pub(super) fn slots(&self, from: u64, to: u64) -> impl Iterator<Item = &Slot> {
        let from = self.below(from);
        let to = self.below(to).max(from);
        self.slots.range(from..to)
    }

    /// Removes the entries at and after an index, and returns whether there were any.
    pub(super) fn truncate(&mut self, index: u64) -> bool {
        let keep = self.below(index);
        let removed = self.slots.drain(keep..);
        let count = removed.len();
        let bytes: usize = removed.filter_map(|s| s.payload).map(|p| p.len()).sum();
        self.cached -= bytes;
        self.uncached = self.uncached.min(self.slots.len());
        count > 0
    }

    /// Removes the entries up to `upto`, and returns whether the purged position advanced.
    pub(super) fn purge(&mut self, upto: WalId) -> bool {
        if self.metadata.purged.map(|purged| purged.index) >= Some(upto.index) {
            return false;
        }
        self.metadata.purged = Some(upto);
        let removed = self.below(upto.index.saturating_add(1));
        let bytes = self.slots.drain(..removed);
        let bytes: usize = bytes.filter_map(|s| s.payload).map(|p| p.len()).sum();
        self.cached -= bytes;
        self.uncached = self.uncached.saturating_sub(removed);
        true
    }

    /// Returns the number of the newest closed segment.
    pub(super) fn newest_closed(&self) -> Option<u64> {
        self.closed.last().copied()
    }

    /// Marks a segment as closed.
    pub(super) fn close(&mut self, segment: u64) {
        self.closed.insert(segment);
    }

    /// Removes and returns the oldest segments that have no entry after `upto`. Only segments
    /// before `below`, which must be durable, qualify.
    pub(super) fn take_purged(&mut self, upto: u64, below: u64) -> Vec<u64> {
        let mut removed = vec![];
        while let Some(&segment) = self.closed.first() {
            if segment >= below || self.highest.get(&segment) > Some(&upto) {
                break;
            }
            self.closed.remove(&segment);
            self.highest.remove(&segment);
            removed.push(segment);
        }
        removed
    }

    /// Evicts the oldest cached payloads that precede the written segment and offset.
    pub(super) fn shrink(&mut self, written: (u64, u64)) {
        while self.cached > CACHE_BYTES {
            let Some(slot) = self.slots.get_mut(self.uncached) else {
                return;
            };
            if (slot.segment, slot.offset) >= written {
                return;
            }
            self.cached -= slot.payload.take().map_or(0, |p| p.len());
            self.uncached += 1;
        }
    }

    /// Replays a record. `payload` is the segment offset of its payload.
    ///
    /// # Errors
    /// Fails if an entry is out of sequence.
    pub(super) fn replay(
        &mut self,
        record: &Record<'_>,
        segment: u64,
        payload: u64,
    ) -> Result<(), String> {
        match record {
            Record::State(state) => self.metadata = *state,
            Record::Entry(id, bytes) => {
                // The first entry's predecessor may have been in a deleted segment.
                if !self.slots.is_empty() {
                    self.follows(id)?;
                }
                self.insert(Slot {
                    id: *id,
                    segment,
                    offset: payload,
                    len: u32::try_from(bytes.len()).unwrap_or(u32::MAX),
                    payload: None,
                });
                self.uncached = self.slots.len();
            }
            Record::Vote(vote) => self.metadata.vote = Some(*vote),
            Record::Committed(id) => self.metadata.committed = Some(*id),
            Record::Purged(id) => {
                self.purge(*id);
            }
            Record::Truncated(index) => {
                self.truncate(*index);
            }
        }
        Ok(())
    }

    /// Checks that the replayed entries start right after the purged position.
    pub(super) fn check_contiguous(&self) -> Result<(), String> {
        let purged = self.metadata.purged;
        let first = self.slots.front().map(|s| s.id);
        let expected = purged.map_or(0, |p| p.index.saturating_add(1));
        match first {
            Some(first) if first.index != expected => Err(format!(
                "the first entry is {}, expected {expected}",
                first.index
            )),
            _ => Ok(()),
        }
    }
}
