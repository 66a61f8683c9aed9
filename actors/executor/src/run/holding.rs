//! Tracks verifications with a `hold` period, so that their periods overlap.
//!
//! Each verification first passes once, in order. All are then polled in turn until each has passed
//! for its whole period.

use super::Cursor;
use std::time::Duration;

/// A verification that has passed and will be polled again.
#[derive(Debug, Clone, Copy)]
struct Held {
    cursor: Cursor,
    /// The time of the next poll.
    until: Duration,
    /// How long the verification must keep passing.
    hold: Duration,
    /// When it last passed.
    last_passed: Duration,
}

/// The verifications that have passed and must keep passing.
#[derive(Debug, Clone, Default)]
pub(super) struct Holding {
    held: Vec<Held>,
    /// The number of verifications that have started.
    started: usize,
    /// Whether they are being polled in turn, as opposed to waiting for one to pass.
    is_polling: bool,
}

impl Holding {
    /// Records that the run has reached this index, which may be past the last verification.
    pub(super) fn reached(&mut self, at: usize) {
        self.started = self.started.max(at.saturating_add(1));
    }

    /// Returns the index of the next verification that has not started.
    pub(super) fn after(&self, at: usize) -> usize {
        self.started.max(at + 1)
    }

    /// Schedules another poll of a verification at `until`.
    pub(super) fn keep(&mut self, cursor: Cursor, until: Duration, hold: Duration, now: Duration) {
        self.held.push(Held {
            cursor,
            until,
            hold,
            last_passed: now,
        });
    }

    /// Suspends polling while a failed verification is retried.
    pub(super) fn interrupted(&mut self) {
        self.is_polling = false;
    }

    /// Returns the next verification to poll and when, or `None` if all periods are complete.
    pub(super) fn next(&mut self, now: Duration) -> Option<(Cursor, Duration)> {
        if !std::mem::replace(&mut self.is_polling, true) {
            for held in &mut self.held {
                // Restart a period that went unobserved while other verifications were retried.
                if now.saturating_sub(held.last_passed) > held.hold {
                    held.cursor.holding = None;
                    held.until = now;
                }
            }
        }
        let first = (0..self.held.len()).min_by_key(|i| self.held[*i].until)?;
        let held = self.held.remove(first);
        Some((held.cursor, held.until.max(now)))
    }
}
