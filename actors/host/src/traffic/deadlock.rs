//! Recognizes the deadlock of a server that starts a thread for each client.
//!
//! A slow server has a thread that computes, sleeps or waits for a peer. Here every worker waits for
//! a lock, and the main thread only adds more of them, so no thread is left to release it.

use std::collections::BTreeSet;

/// New workers show that the main thread accepts clients, and does not serve one beside an idle pool.
const MIN_NEW_WORKERS: usize = 2;
const MIN_SAMPLES: usize = 4;

/// The consecutive samples in which all workers waited for a lock, and none ended.
#[derive(Debug, Default)]
pub(super) struct Deadlock {
    workers: BTreeSet<i32>,
    initial_count: usize,
    samples: usize,
}

impl Deadlock {
    /// Records the workers, or `None` if one may make progress. Returns whether they are deadlocked.
    pub(super) fn record(&mut self, locked: Option<Vec<i32>>) -> bool {
        let workers = BTreeSet::from_iter(locked.unwrap_or_default());
        if self.workers.is_empty() || !self.workers.is_subset(&workers) {
            (self.initial_count, self.samples) = (workers.len(), 0);
        }
        (self.workers, self.samples) = (workers, self.samples.saturating_add(1));
        self.samples >= MIN_SAMPLES && self.workers.len() >= self.initial_count + MIN_NEW_WORKERS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_workers_that_pile_up_without_any_progress_are_deadlocked() {
        for (samples, expected) in [
            ([Some(1..3), Some(1..3), Some(1..4), Some(1..5)], true),
            ([Some(1..5), Some(1..5), Some(1..5), Some(1..5)], false),
            ([Some(1..3), None, Some(1..4), Some(1..9)], false),
            ([Some(1..3), Some(1..4), Some(2..6), Some(2..9)], false),
        ] {
            let mut deadlock = Deadlock::default();
            let results = samples.map(|ids| deadlock.record(ids.map(Vec::from_iter)));
            assert_eq!(results, [false, false, false, expected]);
        }
    }
}
