//! Learns how regularly something happens while a service has clients, and tells when it has ceased.
//!
//! Everything is counted in polls of 2 s. A poll counts once however much happens in it, so neither a
//! flood nor a sample distorts the result, and a poll without clients is no miss.

use serde::{Deserialize, Serialize};

/// Something is usual once it has happened in this many polls, and in this share of those with clients.
pub(super) const MIN_POLLS: u16 = 8;
const MIN_SHARE: f32 = 1.0 / 3.0;
/// It has ceased if it should have happened this many times, by the clients and by the clock.
const MIN_EXPECTED: f32 = 6.0;
/// Clients come about as often as usual while they come at least this share as often.
const MIN_DEMAND: f32 = 1.0 / 3.0;
/// A shorter absence is a hiccup.
const MIN_ABSENCE_POLLS: u16 = 15;
/// A change that nothing confirms becomes the norm after 3 min with clients, and any other after 1 day.
pub(super) const MAX_UNCONFIRMED_POLLS: u16 = 90;
pub(super) const MAX_CONFIRMED_POLLS: u16 = 43_200;
/// A longer pause, such as a night, says nothing about the interval by day.
const MAX_INTERVAL_POLLS: u16 = 300;
/// The past counts half after this many polls with clients.
const MEMORY_POLLS: u16 = 1000;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Habit {
    /// The polls in which it happened, and those in which it could have, until it last did.
    hits: u16,
    chances: u16,
    /// The moving average of the polls from one hit to the next.
    interval: f32,
    /// The most misses in a row that ended by themselves.
    longest_miss: u16,
    /// The polls with clients since it last happened.
    pub(super) missed: u16,
    /// All polls since then.
    pub(super) absence: u16,
}

impl Habit {
    /// Records a poll. An absence teaches nothing while the service `is_failing`.
    pub(super) fn record(&mut self, has_happened: bool, has_clients: bool, is_failing: bool) {
        if has_happened {
            if is_failing {
                self.excuse();
            }
            return self.learn();
        }
        if self.hits == 0 {
            return;
        }

        self.absence = self.absence.saturating_add(1);
        self.missed = self.missed.saturating_add(has_clients.into());
        let limit = match is_failing {
            true => MAX_CONFIRMED_POLLS,
            false => MAX_UNCONFIRMED_POLLS.saturating_add(self.needed_misses()),
        };
        if self.missed > limit {
            *self = Self::default();
        }
    }

    fn learn(&mut self) {
        if self.hits > 0 {
            let interval = f32::from(self.absence.min(MAX_INTERVAL_POLLS) + 1);
            self.interval += (interval - self.interval) / f32::from(self.hits.min(MIN_POLLS));
        }
        self.longest_miss = self.longest_miss.max(self.missed);
        self.hits = self.hits.saturating_add(1);
        self.chances = self.chances.saturating_add(self.missed).saturating_add(1);
        if self.chances > MEMORY_POLLS {
            self.hits = self.hits.div_ceil(2);
            self.chances /= 2;
            self.longest_miss -= self.longest_miss.div_ceil(4);
        }
        self.excuse();
    }

    /// Forgets the current absence, because something else accounts for it.
    pub(super) fn excuse(&mut self) {
        self.missed = 0;
        self.absence = 0;
    }

    fn share(&self) -> f32 {
        f32::from(self.hits) / f32::from(self.chances.max(1))
    }

    fn needed_misses(&self) -> u16 {
        let by_share = (MIN_EXPECTED / self.share().max(MIN_SHARE)).ceil() as u16;
        let by_history = self.longest_miss.saturating_mul(2).saturating_add(1);
        MIN_POLLS.max(by_share).max(by_history)
    }

    /// Returns whether it has happened this often, and not long ago.
    pub(super) fn has_hits(&self, count: u16) -> bool {
        self.hits >= count
    }

    pub(super) fn is_usual(&self) -> bool {
        self.hits >= MIN_POLLS && self.share() >= MIN_SHARE
    }

    /// Returns whether clients have come about as often during its absence as it used to happen.
    pub(super) fn has_usual_demand(&self) -> bool {
        f32::from(self.missed) * self.interval >= MIN_DEMAND * f32::from(self.absence)
    }

    /// Returns whether it began within the last `polls` with clients, and happens in most of them.
    pub(super) fn has_begun_within(&self, polls: u16) -> bool {
        let age = self.chances.saturating_add(self.missed);
        age <= polls && self.hits > polls / 2
    }

    /// Returns whether it is usual, and has been missed for longer than ever.
    pub(super) fn is_overdue(&self) -> bool {
        self.is_usual() && self.missed > self.longest_miss.max(1)
    }

    /// Returns whether it is usual, and has been missed for longer than chance explains.
    pub(super) fn has_ceased(&self) -> bool {
        self.is_usual()
            && self.missed >= self.needed_misses()
            && self.absence >= MIN_ABSENCE_POLLS
            && f32::from(self.absence) >= MIN_EXPECTED * self.interval
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a habit that has happened in every `period`th poll, and had clients only then.
    fn with_period(period: u16) -> Habit {
        let mut habit = Habit::default();
        for poll in 0..=20 * period {
            habit.record(poll % period == 0, poll % period == 0, false);
        }
        habit
    }

    fn polls_until_ceased(mut habit: Habit, has_clients: bool) -> Option<u16> {
        (1..1000).find(|_| {
            habit.record(false, has_clients, false);
            habit.has_ceased()
        })
    }

    #[test]
    fn an_absence_counts_only_with_clients_and_against_the_usual_interval() {
        assert_eq!(polls_until_ceased(with_period(1), true), Some(15));
        assert_eq!(polls_until_ceased(with_period(10), true), Some(60));
        assert_eq!(polls_until_ceased(with_period(1), false), None);
    }

    #[test]
    fn a_pause_raises_the_limit_unless_it_was_an_outage() {
        for (is_failing, expected) in [(false, 81), (true, 15)] {
            let mut habit = with_period(1);
            (0..40).for_each(|_| habit.record(false, true, is_failing));
            habit.record(true, true, is_failing);
            (0..100).for_each(|_| habit.record(true, true, false));
            assert_eq!(polls_until_ceased(habit, true), Some(expected));
        }
    }

    #[test]
    fn a_change_becomes_the_norm_unless_the_service_fails() {
        for is_failing in [false, true] {
            let mut habit = with_period(1);
            (0..200).for_each(|_| habit.record(false, true, is_failing));
            assert_eq!(habit.has_ceased(), is_failing);
        }
    }
}
