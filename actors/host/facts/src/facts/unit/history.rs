//! A unit's latest runs, from systemd's messages in the journal.

use hale_host::ReadError;
use hale_host::journal::{Entry, Query};
use hale_host::tool::journal;
use hale_host::unit::last_run::STARTUP_PERIOD;
use hale_model::Timestamp;
use std::time::Duration;

const MAX_ENTRIES: usize = 60;
/// A unit that fails this often within [`LOOP_PERIOD`] is in a crash loop.
const MIN_LOOP_FAILURES: usize = 3;
const LOOP_PERIOD: Duration = Duration::from_secs(120);
/// Longer runs cannot fail that often.
pub(super) const MAX_LOOP_RUN: Duration = Duration::from_secs(60);

/// How a unit's latest runs ended.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct History {
    /// When each run ended, oldest first, and whether it failed.
    pub(crate) ends: Vec<(Timestamp, bool)>,
    /// The ends that a stop job requested. Many programs, such as a JVM, then exit with an error status.
    pub(crate) requested_ends: Vec<Timestamp>,
    /// When the latest run ended that had outlasted its start.
    pub(crate) good_until: Option<Timestamp>,
    /// When it was stopped, if that was its latest job.
    pub(crate) stopped_at: Option<Timestamp>,
    /// Whether the latest run ended in a timeout.
    pub(crate) timed_out: bool,
    /// Whether systemd refused the latest start.
    pub(crate) hit_start_limit: bool,
}

impl History {
    /// Returns the history of this boot.
    pub(super) async fn read(unit: &str) -> Result<Self, ReadError> {
        let matches = ["_PID=1", &format!("UNIT={unit}")];
        let query = Query::latest(MAX_ENTRIES).this_boot().matching(&matches);
        let entries = journal().readable_entries(&query, "MESSAGE,JOB_TYPE").await;
        Ok(Self::of(&entries?))
    }

    fn of(entries: &[Entry]) -> Self {
        let mut history = Self::default();
        let (mut is_refused, mut started_at) = (false, None);
        for entry in entries {
            let (Some(at), Some(message)) = (entry.time(), entry.field("MESSAGE")) else {
                continue;
            };
            // systemd 239 logs no job type here, and calls a finished one-shot unit "started".
            if message.starts_with("Starting ") {
                (history.stopped_at, started_at) = (None, None);
            }
            if let Some(job) = entry.field("JOB_TYPE") {
                history.stopped_at = (job == "stop").then_some(at);
                if message.starts_with("Started ") {
                    started_at = Some(at);
                }
            }
            let has_failed = message.contains(": Failed with result ");
            if message.contains(": Start request repeated too quickly") {
                is_refused = true;
            } else if has_failed || is_success(message) {
                // A refused start has a result too, but it is not a run.
                history.hit_start_limit = std::mem::take(&mut is_refused);
                if !history.hit_start_limit {
                    history.ends.push((at, has_failed));
                    if history.stopped_at.is_some() && message.ends_with("'exit-code'.") {
                        history.requested_ends.push(at);
                    }
                    if started_at
                        .take()
                        .is_some_and(|start| at.since(start) >= STARTUP_PERIOD)
                    {
                        history.good_until = Some(at);
                    }
                    history.timed_out = message.ends_with("'timeout'.");
                }
            }
        }
        history
    }

    /// Returns when the latest run ended, if it failed.
    pub(crate) fn failed_at(&self) -> Option<Timestamp> {
        let (at, has_failed) = self.ends.last()?;
        has_failed.then_some(*at)
    }

    pub(super) fn is_crash_looping(&self) -> bool {
        let last = self.ends.last();
        last.is_some_and(|(at, _)| self.failures_before(*at) >= MIN_LOOP_FAILURES)
    }

    /// Returns the longest time between 2 of the last ends.
    pub(super) fn longest_recent_run(&self) -> Duration {
        let pairs = self.ends.windows(2).rev().take(MIN_LOOP_FAILURES);
        let runs = pairs.map(|pair| pair[1].0.since(pair[0].0));
        runs.filter(|run| *run < MAX_LOOP_RUN)
            .max()
            .unwrap_or_default()
    }

    /// Returns how many of the latest runs have failed in a row, within [`LOOP_PERIOD`] before a time.
    pub(super) fn failures_before(&self, end: Timestamp) -> usize {
        let is_part = |(at, failed): &&(Timestamp, bool)| *failed && end.since(*at) < LOOP_PERIOD;
        self.ends.iter().rev().take_while(is_part).count()
    }
}

/// systemd changed the wording in version 248.
fn is_success(message: &str) -> bool {
    message.ends_with(": Deactivated successfully.") || message.ends_with(": Succeeded.")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const FAILED: &str = "shop.service: Failed with result 'exit-code'.";

    fn history(entries: &[(i64, &str, Option<&str>)]) -> History {
        let line = |(second, message, job): &(i64, &str, Option<&str>)| {
            let at = (second * 1_000_000).to_string();
            json!({"__REALTIME_TIMESTAMP": at, "MESSAGE": message, "JOB_TYPE": job}).to_string()
        };
        let lines: Vec<String> = entries.iter().map(line).collect();
        History::of(&Entry::parse_all(&lines.join("\n")))
    }

    #[test]
    fn a_refused_start_is_not_a_run() {
        let found = history(&[
            (1, FAILED, None),
            (2, FAILED, None),
            (3, "shop.service: Start request repeated too quickly.", None),
            (3, FAILED, None),
            (3, "Failed to start shop.service - shop.", Some("start")),
        ]);
        assert_eq!((found.ends.len(), found.hit_start_limit), (2, true));
        assert!(!found.is_crash_looping());
    }

    #[test]
    fn only_failures_in_quick_succession_are_a_loop() {
        let failures = |at: [i64; 3]| history(&at.map(|second| (second, FAILED, None)));
        assert!(failures([500, 510, 520]).is_crash_looping());
        assert!(!failures([100, 510, 520]).is_crash_looping());
        assert_eq!(failures([100, 510, 535]).longest_recent_run().as_secs(), 25);
    }

    /// See `src/core/job.c` at <https://github.com/redhat-plumbers/systemd-rhel8>.
    #[test]
    fn a_failed_job_was_no_good_run_on_systemd_239() {
        let found = history(&[
            (1, "Starting The backup...", None),
            (2, "shop.service: Succeeded.", None),
            (2, "Started The backup.", Some("start")),
            (50, "Stopped The backup.", Some("stop")),
            (100, "Starting The backup...", None),
            (101, FAILED, None),
        ]);
        assert_eq!((found.good_until, found.stopped_at), (None, None));
    }

    #[test]
    fn an_error_status_during_a_stop_was_requested() {
        let found = history(&[
            (1, "Stopping shop.service - shop...", Some("stop")),
            (2, FAILED, None),
            (3, "Started shop.service - shop.", Some("start")),
            (4, FAILED, None),
        ]);
        assert_eq!(found.requested_ends, [Timestamp::from_secs(2)]);
    }

    #[test]
    fn a_stop_counts_until_the_next_start() {
        let stop = (5, "Stopped shop.service - shop.", Some("stop"));
        assert_eq!(history(&[stop]).stopped_at, Some(Timestamp::from_secs(5)));
        let start = (6, "Started shop.service - shop.", Some("start"));
        assert_eq!(history(&[stop, start]).stopped_at, None);
    }
}
