//! Decides when a check program runs. A failing one may be trying a wrong password, so it must not run
//! much more often than the team has allowed.

use hale_model::Timestamp;
use std::time::Duration;

/// A first failure is confirmed after this time.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(1);
/// A request repeats a failing check after this share of its interval, and ever later, but within the
/// time for which the verdict after a run waits.
const RECHECK_DIVISOR: u32 = 20;
const MAX_RECHECK_DELAY: Duration = Duration::from_secs(15);

/// The runs of one program.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    interval: Duration,
    began_at: Option<Timestamp>,
    /// The failures in a row.
    failures: u32,
}

impl Schedule {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval,
            began_at: None,
            failures: 0,
        }
    }

    /// Returns these runs with the interval of another schedule.
    pub(super) fn with_interval_of(self, other: &Self) -> Self {
        let interval = other.interval;
        Self { interval, ..self }
    }

    /// Returns whether it should run. `wanted_at` is when a fresh result was last wanted.
    pub(super) fn is_due(&self, now: Timestamp, wanted_at: Option<Timestamp>) -> bool {
        // The clock may have been set back.
        let Some(began_at) = self.began_at.filter(|at| *at <= now) else {
            return true;
        };
        let delay = match self.failures {
            0 => self.interval,
            1 => Duration::ZERO,
            count if wanted_at >= Some(began_at) => {
                let doubled = CONFIRMATION_DELAY * (1 << (count - 2).min(4));
                doubled
                    .max(self.interval / RECHECK_DIVISOR)
                    .min(MAX_RECHECK_DELAY)
            }
            2 => self.interval / 4,
            3 => self.interval / 2,
            _ => self.interval,
        };

        // The margin keeps jitter from delaying the check by a whole cycle.
        let delay = delay.max(CONFIRMATION_DELAY).min(self.interval);
        now.since(began_at) >= delay.mul_f64(0.9)
    }

    /// Notes a run.
    pub(super) fn record(&mut self, began_at: Timestamp, has_failed: bool) {
        self.began_at = Some(began_at);
        self.failures = if has_failed {
            self.failures.saturating_add(1)
        } else {
            0
        };
    }

    /// Returns whether it fails, and a second run has confirmed that.
    pub(super) fn counts(&self) -> bool {
        self.failures >= 2
    }

    /// Returns whether it has failed only once.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.failures == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a check runs that always fails.
    fn runs(interval: u64, until: u64, is_wanted: bool) -> Vec<u64> {
        let mut schedule = Schedule::new(Duration::from_secs(interval));
        let runs = (0..until).filter(|second| {
            let now = Timestamp::default().plus(Duration::from_secs(*second));
            let is_due = schedule.is_due(now, is_wanted.then_some(now));
            if is_due {
                schedule.record(now, true);
            }
            is_due
        });
        runs.collect()
    }

    #[test]
    fn a_failure_is_confirmed_once_and_then_backs_off_to_the_interval() {
        assert_eq!(runs(300, 800, false), [0, 1, 69, 204, 474, 744]);
        assert_eq!(runs(1, 4, false), [0, 1, 2, 3]);
    }

    #[test]
    fn requests_cannot_make_a_rare_check_frequent() {
        assert_eq!(runs(300, 45, true), [0, 1, 15, 29, 43]);
        assert_eq!(runs(86_400, 20, true), [0, 1, 15]);
        assert_eq!(runs(60, 45, true), [0, 1, 4, 7, 11, 19, 33]);
    }
}
