//! Recognizes a crash loop that is too slow for a service's manager to give up.

use crate::Timestamp;
use std::time::Duration;

/// This many crashes within [`PERIOD`] are a loop.
const MIN_CRASHES: usize = 3;
const PERIOD: Duration = Duration::from_secs(900);
/// The time between 2 readings of a service.
const MARGIN: Duration = Duration::from_secs(10);

/// The times of a service's last crashes.
#[derive(Debug, Clone, Default)]
pub struct Crashes(Vec<Timestamp>);

impl Crashes {
    /// Records a crash.
    pub fn record(&mut self, at: Timestamp) {
        self.0.insert(0, at);
        self.0.truncate(MIN_CRASHES);
    }

    /// Returns whether it crashes regularly. A loop is over after a run as long as its last 2 together.
    pub fn is_loop(&self, now: Timestamp) -> bool {
        self.0
            .first()
            .zip(self.0.get(MIN_CRASHES - 1))
            .is_some_and(|(last, first)| {
                let span = last.since(*first);
                span <= PERIOD && now.since(*last) < span + MARGIN
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_needs_3_crashes_in_15_minutes_and_ends_with_a_longer_run() {
        for (times, now, is_loop) in [
            (&[0, 200][..], 201, false),
            (&[0, 200, 400], 790, true),
            (&[0, 200, 400], 820, false),
            (&[0, 600, 1200], 1201, false),
        ] {
            let mut crashes = Crashes::default();
            times
                .iter()
                .for_each(|at| crashes.record(Timestamp::from_secs(*at)));
            assert_eq!(
                crashes.is_loop(Timestamp::from_secs(now)),
                is_loop,
                "{times:?} {now}"
            );
        }
    }
}
