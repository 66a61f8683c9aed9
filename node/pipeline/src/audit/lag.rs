//! Measures how long the oldest entry that an archive lacks has waited.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The maximum number of observations kept during an outage.
const MAX_MARKS: usize = 4096;

/// The times at which this node first saw the log at each size beyond the archive's. Entries' own
/// times are not used, because a record can reach the log long after it was signed.
#[derive(Debug, Default)]
pub(super) struct Lag {
    marks: VecDeque<(u64, Instant)>,
}

impl Lag {
    /// Records the size of the log and of the archive.
    pub(super) fn observe(&mut self, entries: u64, archived: u64, now: Instant) {
        self.marks.retain(|(size, _)| *size > archived);
        let is_full = self.marks.len() >= MAX_MARKS;
        match self.marks.back_mut() {
            // Merging overstates the lag of the newest entries.
            Some((size, _)) if is_full || *size >= entries => *size = entries.max(*size),
            _ if entries > archived => self.marks.push_back((entries, now)),
            _ => {}
        }
    }

    /// Returns the time since which an entry has waited.
    pub(super) fn since(&self) -> Option<Instant> {
        self.marks.front().map(|(_, at)| *at)
    }

    pub(super) fn age(&self, now: Instant) -> Duration {
        self.since().map_or(Duration::ZERO, |since| now - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_that_of_the_oldest_entry_not_archived() {
        let (mut lag, start) = (Lag::default(), Instant::now());
        let mut observe = |second, entries, archived| {
            let now = start + Duration::from_secs(second);
            lag.observe(entries, archived, now);
            lag.age(now).as_secs()
        };
        assert_eq!(observe(0, 5, 5), 0);
        assert_eq!(observe(10, 7, 5), 0);
        assert_eq!(observe(30, 9, 5), 20);
        assert_eq!(observe(40, 9, 6), 30);
        assert_eq!(observe(50, 9, 7), 20);
        assert_eq!(observe(60, 9, 9), 0);
    }
}
