//! Judges a service without a port, which shows no requests. No I/O.

use super::requests::START_PERIOD;
use crate::health::{Failure, FailureKind};
use hale_model::pattern::Pattern;
use std::time::{Duration, Instant};

/// How long errors or a deadlock must last.
const PERSISTENCE: Duration = Duration::from_secs(30);
/// A longer pause ends a series of errors.
const MAX_PAUSE: Duration = Duration::from_secs(15);

static ERROR_LEVEL: Pattern =
    Pattern::new(r#"^.{0,60}((?-i:ERROR|FATAL)|level"?[=:] ?"?(error|fatal))"#);

#[derive(Debug, Default)]
pub(super) struct Worker {
    /// The first and the last poll of the current series of errors, and whether a start came just before.
    errors: Option<(Instant, Instant, bool)>,
    locked_since: Option<Instant>,
}

pub(super) fn is_error(line: &str) -> bool {
    hale_host::text::UNCAUGHT.matches(line) || ERROR_LEVEL.matches(line)
}

impl Worker {
    /// Records a poll. `is_locked` is true if it has unread input, and all its threads wait for a lock.
    pub(super) fn record(
        &mut self,
        now: Instant,
        started_at: Option<Instant>,
        has_errors: bool,
        is_locked: bool,
    ) {
        self.locked_since = is_locked.then(|| self.locked_since.unwrap_or(now));
        self.errors.take_if(|(_, last, _)| now - *last > MAX_PAUSE);
        if has_errors {
            let follows_start = started_at.is_some_and(|at| now - at < START_PERIOD);
            self.errors.get_or_insert((now, now, follows_start)).1 = now;
        }
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.errors.is_some_and(|(.., follows_start)| follows_start)
    }

    pub(super) fn failure(&self, now: Instant) -> Option<Failure> {
        if self
            .locked_since
            .is_some_and(|since| now - since >= PERSISTENCE)
        {
            return Some(Failure::new(
                FailureKind::Deadlock,
                "it leaves its input unread, and all its threads wait for a lock",
            ));
        }
        self.errors.filter(|(first, last, follows_start)| {
            *follows_start && *last - *first >= PERSISTENCE
        })?;
        Some(Failure::new(
            FailureKind::NewErrors,
            "it has logged errors ever since it started, and did not before",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_count_only_if_they_begin_with_a_start_and_last() {
        let origin = Instant::now();
        let at = |second| origin + Duration::from_secs(second);
        for (errors, fails) in [
            (104..200, true),
            (104..120, false),
            (50..200, false),
            (170..300, false),
        ] {
            let mut worker = Worker::default();
            let has_failed = (0..300).any(|second| {
                worker.record(
                    at(second),
                    (second >= 100).then(|| at(100)),
                    errors.contains(&second),
                    false,
                );
                worker.failure(at(second)).is_some()
            });
            assert_eq!(has_failed, fails, "{errors:?}");
        }
    }
}
