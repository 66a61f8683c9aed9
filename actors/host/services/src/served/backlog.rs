//! Judges whether a worker has stalled: its queue grows, and no job completes. No I/O.

use crate::health::{Failure, FailureKind};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A job that waits for a server looks the same, so a stall must last this long, and twice as long as
/// any pause that has ended by itself.
const MIN_STALL: Duration = Duration::from_secs(60);
const MAX_LEARNED_PAUSE: Duration = Duration::from_secs(1800);
const MIN_GROWTH: u64 = 3;
/// The jobs that may have arrived before a pause was noticed.
const MAX_INITIAL_LENGTH: u64 = 10;
const MAX_NAME_CHARS: usize = 60;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Queue {
    pub(super) length: u64,
    /// Digests of its first and last job. Producers change only one of them.
    pub(super) ends: Option<[String; 2]>,
}

pub(super) type ByName = BTreeMap<String, Queue>;

/// What a worker has done since the last sample.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Activity {
    /// It has completed a job, computes or waits for a job.
    Ready,
    /// It has not, and these are its queues.
    Idle(ByName),
    /// It has not, and its queues are among these, as are logs and results.
    IdleAmong(ByName),
    /// It does not run, or its broker cannot be read.
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The longest pause that has ended by itself.
    pub(super) longest_pause: Duration,
    /// How long the current process has been seen to complete no job.
    pause: Duration,
    /// When the last sample was taken, if that showed a pause.
    paused_at: Option<Instant>,
    /// The queues in this pause, each with the length from which it has only grown.
    queues: Option<BTreeMap<String, (u64, Queue)>>,
    /// Only progress ends a stall. A restart or an unreadable sample does not.
    stall: Option<String>,
}

impl Backlog {
    pub(super) fn record(&mut self, now: Instant, activity: Activity) {
        let elapsed = self.paused_at.take().map(|at| now - at);
        let (queues, are_own) = match activity {
            Activity::Unknown => return,
            Activity::Ready => (None, false),
            Activity::Idle(queues) => (Some(queues), true),
            Activity::IdleAmong(queues) => (Some(queues), false),
        };
        self.pause += elapsed.unwrap_or_default();
        let Some(queues) = queues.filter(|queues| !self.shows_progress(queues)) else {
            *self = Self {
                longest_pause: self.longest_pause.max(self.pause.min(MAX_LEARNED_PAUSE)),
                ..Self::default()
            };
            return;
        };

        // An empty list does not exist in Redis, so one that appears later has grown from 0.
        let earlier = self.queues.take();
        let tracked = queues.into_iter().map(|(name, queue)| {
            let from = earlier.as_ref().map_or(queue.length, |earlier| {
                earlier.get(&name).map_or(0, |(from, _)| *from)
            });
            (name, (from.min(queue.length), queue))
        });
        let tracked = self.queues.insert(tracked.collect());

        // A worker whose own queues do not grow has nothing to do.
        if are_own && tracked.values().all(|(from, queue)| queue.length == *from) {
            self.pause = Duration::ZERO;
        } else {
            self.paused_at = Some(now);
        }

        let limit = MIN_STALL.max(self.longest_pause.saturating_mul(2));
        if self.pause >= limit || self.stall.is_some() {
            self.stall = self.describe_growth(are_own).or(self.stall.take());
        }
    }

    /// Records that the worker has a new main process. Its pause has not ended by itself.
    pub(super) fn restart(&mut self) {
        self.pause = Duration::ZERO;
        self.paused_at = None;
    }

    pub(super) fn failure(&self) -> Option<Failure> {
        Some(Failure::new(FailureKind::Stalled, self.stall.clone()?))
    }

    /// Returns whether jobs have left a queue since the last sample.
    fn shows_progress(&self, queues: &ByName) -> bool {
        let empty = Queue::default();
        self.queues.iter().flatten().any(|(name, (from, before))| {
            let now = queues.get(name).unwrap_or(&empty);
            let has_shrunk = before.length - from >= MIN_GROWTH && now.length < before.length;

            // Both ends of a capped log change too, but its length does not.
            let ends = before.ends.as_ref().zip(now.ends.as_ref());
            let has_moved = ends.is_some_and(|(old, new)| old[0] != new[0] && old[1] != new[1]);
            has_shrunk || has_moved && now.length != before.length
        })
    }

    /// Describes the queue that has grown in this pause, if there is one.
    fn describe_growth(&self, are_own: bool) -> Option<String> {
        let grown = self.queues.iter().flatten().filter(|(_, (from, queue))| {
            let growth = queue.length - from;
            // A queue was short while its worker ran, but a log was not.
            let was_short = *from <= MAX_INITIAL_LENGTH.saturating_add(growth);
            growth >= MIN_GROWTH && (are_own || was_short)
        });
        let (name, (_, Queue { length, .. })) = grown.min_by_key(|(_, (from, _))| *from)?;

        // Another application's key may hold the ID of a session or the address of a client.
        let is_id = |part: &str| !are_own && part.contains(|c: char| c.is_ascii_digit());
        let parts = name.split(':').map(|p| if is_id(p) { "*" } else { p });
        let name = Vec::from_iter(parts).join(":");
        let name = String::from_iter(name.escape_debug().take(MAX_NAME_CHARS));
        Some(format!(
            "it takes no jobs, and {length} wait in its queue {name}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::Activity::{Idle, IdleAmong, Ready, Unknown};
    use super::*;

    type Scenario = fn(u64) -> Activity;

    /// Samples every 10 s for 5 min, and returns the second of the first failure.
    fn first_failure(backlog: &mut Backlog, activity: Scenario) -> Option<u64> {
        let origin = Instant::now();
        let mut first = None;
        for second in (0..300).step_by(10) {
            backlog.record(origin + Duration::from_secs(second), activity(second));
            first = first.or(backlog.failure().map(|_| second));
        }
        first
    }

    fn jobs(length: u64) -> ByName {
        [("jobs:7".to_owned(), Queue { length, ends: None })].into()
    }

    fn list(first: u64, last: u64) -> Activity {
        let ends = Some([first, last].map(|job| job.to_string()));
        let length = last - first;
        IdleAmong([("jobs".to_owned(), Queue { length, ends })].into())
    }

    #[test]
    fn a_stall_needs_a_queue_that_grows_and_that_no_job_leaves() {
        let rows: [(&str, Scenario, _); 8] = [
            ("stalled", |s| list(0, 2 + s), Some(60)),
            ("behind", |s| list(s, 2 + 2 * s), None),
            ("with a backlog", |s| Idle(jobs(9000 + s)), Some(70)),
            ("later", |s| Idle(jobs(s.saturating_sub(100))), Some(170)),
            ("no jobs", |_| Idle(jobs(0)), None),
            ("a delayed job", |_| IdleAmong(jobs(5)), None),
            ("others consume", |s| Idle(jobs(s % 30 / 5)), None),
            ("a log grows", |s| IdleAmong(jobs(9000 + s)), None),
        ];
        for (name, activity, expected) in rows {
            let found = first_failure(&mut Backlog::default(), activity);
            assert_eq!(found, expected, "{name}");
        }
    }

    #[test]
    fn a_long_job_is_learned_although_no_other_waits() {
        let mut backlog = Backlog::default();
        first_failure(&mut backlog, |second| match second {
            ..100 => IdleAmong(ByName::new()),
            _ => Ready,
        });
        assert_eq!(first_failure(&mut backlog, |s| list(0, s)), Some(200));
    }

    #[test]
    fn only_progress_ends_a_stall_and_a_restart_teaches_nothing() {
        for progress in [Ready, IdleAmong(jobs(299))] {
            let mut backlog = Backlog::default();
            first_failure(&mut backlog, |s| IdleAmong(jobs(s)));
            backlog.restart();
            for activity in [Unknown, IdleAmong(jobs(300)), Unknown] {
                backlog.record(Instant::now(), activity);
                assert!(backlog.failure().unwrap().message.ends_with("jobs:*"));
            }

            backlog.record(Instant::now(), progress);
            assert!(backlog.failure().is_none());
            assert_eq!(backlog.longest_pause, Duration::ZERO);
        }
    }
}
