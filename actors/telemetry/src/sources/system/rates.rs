//! Derives rates from counters.

use std::collections::HashMap;
use std::time::Duration;

/// The last value and time of each counter. One that is not read for 2 cycles is forgotten, so that
/// removed devices use no memory.
#[derive(Debug, Default)]
pub(super) struct Rates {
    last: HashMap<String, (f64, Duration, u64)>,
    cycle: u64,
}

impl Rates {
    /// Starts a cycle, and forgets the counters that were not read in the previous one.
    pub(super) fn next_cycle(&mut self) {
        self.cycle += 1;
        let keep = self.cycle.saturating_sub(2);
        self.last.retain(|_, (_, _, seen)| *seen >= keep);
    }

    /// Returns the rate since the last read. There is none at first, in zero time or after a reset.
    pub(super) fn per_second(&mut self, counter: &str, total: f64, now: Duration) -> Option<f64> {
        let entry = (total, now, self.cycle);
        let (before, then, _) = match self.last.get_mut(counter) {
            Some(last) => std::mem::replace(last, entry),
            None => {
                self.last.insert(counter.to_owned(), entry);
                return None;
            }
        };
        let elapsed = now.checked_sub(then)?.as_secs_f64();
        (elapsed > 0.0 && total >= before).then(|| (total - before) / elapsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_needs_two_reads_without_a_reset() {
        let mut rates = Rates::default();
        let at = Duration::from_secs;
        assert_eq!(rates.per_second("a", 10.0, at(1)), None);
        assert_eq!(rates.per_second("a", 30.0, at(3)), Some(10.0));
        assert_eq!(rates.per_second("a", 5.0, at(4)), None);
        assert_eq!(rates.per_second("a", 6.0, at(5)), Some(1.0));
        assert_eq!(rates.per_second("a", 7.0, at(5)), None);
    }

    #[test]
    fn counters_of_removed_devices_are_forgotten() {
        let mut rates = Rates::default();
        rates.per_second("gone", 1.0, Duration::ZERO);
        for _ in 0..4 {
            rates.next_cycle();
        }
        assert!(rates.last.is_empty());
    }
}
