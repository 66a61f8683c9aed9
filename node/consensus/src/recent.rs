//! A bounded buffer of recently applied batches, for nodes that follow from outside the Raft group.
//! A node that is further behind receives the full state.

use crate::ledger::Effects;
use crate::proposer::estimated_size;
use crate::types::Batch;
use std::collections::VecDeque;

const MAX_BATCHES: usize = 1024;
const MAX_BYTES: usize = 8 << 20;
/// The approximate size limit of one response.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// The latest batches, in log order.
pub(crate) struct RecentBatches {
    batches: VecDeque<(u64, Batch, usize, Effects)>,
    bytes: usize,
    /// Every batch after this index is retained.
    after: u64,
    applied: u64,
}

impl RecentBatches {
    /// Creates an empty buffer that starts after this index.
    pub(crate) fn after(index: u64) -> Self {
        Self {
            batches: VecDeque::new(),
            bytes: 0,
            after: index,
            applied: index,
        }
    }

    pub(crate) fn push(&mut self, index: u64, batch: Batch, effects: Effects) {
        let bytes = batch.0.iter().map(estimated_size).sum();
        self.batches.push_back((index, batch, bytes, effects));
        self.bytes += bytes;
        while self.batches.len() > MAX_BATCHES || self.bytes > MAX_BYTES {
            let Some((evicted, _, bytes, _)) = self.batches.pop_front() else {
                return;
            };
            self.bytes -= bytes;
            self.after = evicted;
        }
    }

    /// Advances the applied index, also over entries without commands.
    pub(crate) fn reached(&mut self, index: u64) {
        self.applied = index;
    }

    /// Returns what each batch after an index did, if they are all retained.
    pub(crate) fn effects_since(
        &self,
        after: u64,
    ) -> Option<impl Iterator<Item = (u64, &Effects)>> {
        let first = self.batches.partition_point(|(index, ..)| *index <= after);
        let effects = self
            .batches
            .range(first..)
            .map(|(index, .., effects)| (*index, effects));
        (self.after..=self.applied)
            .contains(&after)
            .then_some(effects)
    }

    /// Returns as many batches after an index as fit in a response, and the last index covered.
    /// Returns `None` if the index is no longer retained or not applied yet.
    pub(crate) fn since(&self, after: u64) -> Option<(Vec<(u64, Batch)>, u64)> {
        if after < self.after || after > self.applied {
            return None;
        }
        let (mut out, mut bytes) = (vec![], 0);
        for (index, batch, size, _) in self.batches.iter().filter(|(i, ..)| *i > after) {
            if bytes + size > MAX_RESPONSE_BYTES && !out.is_empty() {
                return Some((out, index - 1));
            }
            bytes += size;
            out.push((*index, batch.clone()));
        }
        Some((out, self.applied))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::ledger::Command;
    use hale_model::{Fence, Keypair};
    use proptest::prelude::*;

    /// A batch of each size. Building one for every entry would take most of the test's time.
    static BATCHES: std::sync::LazyLock<Vec<Batch>> = std::sync::LazyLock::new(|| {
        let renew = Command::Renew {
            fence: Fence(1),
            holder: Keypair::from_seed(&[1; 32]).node_id(),
            ttl_ms: 1_000,
        };
        (0..400).map(|n| Batch(vec![renew.clone(); n])).collect()
    });

    proptest! {
        #[test]
        fn a_follower_gets_each_batch_once_or_the_full_state(
            sizes in proptest::collection::vec(0usize..400, 1..3000),
            start in 0u64..5,
        ) {
            let mut recent = RecentBatches::after(start);
            let mut seen = start;
            for (i, size) in sizes.iter().enumerate() {
                let index = start + 1 + i as u64;
                // An entry without commands only advances the index.
                if *size > 0 {
                    recent.push(index, BATCHES[*size].clone(), Effects::default());
                }
                recent.reached(index);
                prop_assert!(recent.batches.len() <= MAX_BATCHES && recent.bytes <= MAX_BYTES);
                if i % 37 == 0 {
                    match recent.since(seen) {
                        None => seen = index,
                        Some((batches, up_to)) => {
                            let mut last = seen;
                            for (n, _) in &batches {
                                prop_assert!(*n > last);
                                let missed = sizes[(last - start) as usize..(n - start - 1) as usize].iter().filter(|s| **s > 0).count();
                                prop_assert_eq!(missed, 0);
                                last = *n;
                            }
                            prop_assert!(up_to >= last);
                            seen = up_to;
                        }
                    }
                }
            }
            prop_assert!(recent.since(seen + 100_000).is_none());
        }
    }
}
