//! Detects runs that succeeded without fixing the incident. A playbook verifies only the symptoms
//! it knows, so a check that keeps failing overrides its result.

use super::delays::POST_CHECK_DELAY;
use std::time::Instant;

/// Consecutive collection cycles in which a check must fail.
const MIN_FAILED_CYCLES: u32 = 3;

/// Watches an incident after a successful run.
#[derive(Debug, PartialEq)]
pub(super) struct PostCheck {
    succeeded_at: Instant,
    failed_cycles: u32,
}

impl PostCheck {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            succeeded_at: now,
            failed_cycles: 0,
        }
    }

    /// Records a collection cycle, and returns whether the run now counts as ineffective.
    pub(super) fn record_cycle(&mut self, now: Instant, check_fails: bool) -> bool {
        self.failed_cycles = match check_fails {
            true => self.failed_cycles.saturating_add(1),
            false => 0,
        };
        self.failed_cycles >= MIN_FAILED_CYCLES
            && now.saturating_duration_since(self.succeeded_at) >= POST_CHECK_DELAY
    }
}
