//! Reports the cron jobs that fail. Debian's cron logs that only with the option `-L 15` or `-L 13`.
//!
//! Each job is a subject of its own. Like a failed unit, it is reported in every cycle until it has
//! run successfully.

use crate::sensors::{Found, event};
use hale_model::{Digest, Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

const MAX_RUNS: usize = 64;
/// Limit on the reported jobs, which leaves room for other incidents. The oldest failure goes first.
const MAX_FAILED_JOBS: usize = 16;
const MAX_NAME_CHARS: usize = 60;
/// A job that has not run again by this time is rare, or has been removed.
const FAILURE_TTL: Duration = Duration::from_secs(26 * 3600);
/// How long a successful run is reported, so that the incident sees it when it ends.
const SUCCESS_TTL: Duration = Duration::from_secs(1800);

#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The runs that have not been seen to end, newest first.
    runs: VecDeque<Run>,
    /// Whether cron logs the end of a run, which it does with `-L 2`.
    logs_ends: bool,
    /// The jobs that have failed, by name.
    failed: BTreeMap<String, Failed>,
}

#[derive(Debug)]
struct Run {
    user: String,
    /// cron logs it with `-L 8`.
    pid: Option<String>,
    command: String,
    started_at: Timestamp,
    has_failed: bool,
}

#[derive(Debug)]
struct Failed {
    event: Event,
    is_reported: bool,
    succeeded_at: Option<Timestamp>,
}

impl Run {
    /// Parses `(USER) VERB ([PID] COMMAND)`. `separator` has the verb and its parentheses.
    fn parse(text: &str, separator: &str, at: Timestamp) -> Option<Self> {
        let (user, rest) = text.trim().strip_prefix('(')?.split_once(separator)?;
        let rest = rest.strip_suffix(')')?;

        // A command may begin with a test in brackets.
        let with_pid = rest.strip_prefix('[').and_then(|r| r.split_once("] "));
        let with_pid = with_pid.filter(|(pid, _)| pid.parse::<u32>().is_ok());
        Some(Self {
            user: user.into(),
            pid: with_pid.map(|(pid, _)| pid.into()),
            command: with_pid.map_or(rest, |(_, command)| command).trim().into(),
            started_at: at,
            has_failed: false,
        })
    }

    fn is_of_same_job(&self, other: &Self) -> bool {
        self.user == other.user && self.command == other.command
    }

    /// Returns the job's name. Long commands often differ only at their end.
    fn name(&self) -> String {
        let command = hale_model::redact::output(&self.command);
        let start: String = command.chars().take(MAX_NAME_CHARS).collect();
        match start == command {
            true => format!("cron job of {}: {start}", self.user),
            false => {
                let digest = Digest::of(command.as_bytes()).short();
                format!("cron job of {}: {start}… ({digest})", self.user)
            }
        }
    }
}

impl Jobs {
    pub(super) fn take(&mut self, program: &str, text: &str, at: Timestamp) {
        if !program.eq_ignore_ascii_case("cron") {
            return;
        }

        let failure = text
            .strip_prefix("(CRON) error (grandchild #")
            .and_then(|rest| rest.strip_suffix(')')?.split_once(' '));
        if let Some((pid, how)) = failure {
            self.fail(pid, how, at);
        } else if let Some(run) = Run::parse(text, ") CMD (", at) {
            // Without a line for its end, a run has succeeded if no failure precedes the next one.
            if !self.logs_ends {
                self.end(|earlier| earlier.is_of_same_job(&run), at);
            }
            self.runs.truncate(MAX_RUNS - 1);
            self.runs.push_front(run);
        } else if let Some(ended) = Run::parse(text, ") END (", at) {
            self.logs_ends = true;
            self.end(|run| run.pid == ended.pid && run.is_of_same_job(&ended), at);
        }
    }

    fn end(&mut self, is_it: impl Fn(&Run) -> bool, at: Timestamp) {
        let position = self.runs.iter().position(is_it);
        if let Some(run) = position.and_then(|position| self.runs.remove(position))
            && !run.has_failed
            && let Some(failed) = self.failed.get_mut(&run.name())
            // A slow run may have held the lock on which a later one failed.
            && run.started_at >= failed.event.at
        {
            failed.succeeded_at.get_or_insert(at);
        }
    }

    fn fail(&mut self, pid: &str, how: &str, at: Timestamp) {
        let is_it = |run: &&mut Run| run.pid.as_deref().is_none_or(|own| own == pid);
        let (name, message) = match self.runs.iter_mut().find(is_it) {
            Some(run) => {
                run.has_failed = true;
                let command = &run.command;
                let message = match run.pid {
                    Some(_) => format!("the cron job `{command}` {how}"),
                    None => format!("a cron job {how}; the last one to start was `{command}`"),
                };
                (run.name(), message)
            }
            None => (
                "cron job of unknown name".into(),
                format!("a cron job {how}"),
            ),
        };

        let failed = Failed {
            event: event(at, EventKind::Unknown, None, Level::Error, &message, &name),
            is_reported: false,
            succeeded_at: None,
        };
        self.failed.insert(name, failed);
        if self.failed.len() > MAX_FAILED_JOBS {
            let oldest = self
                .failed
                .iter()
                .min_by_key(|(_, job)| (job.succeeded_at.is_none(), job.event.at));
            if let Some(name) = oldest.map(|(name, _)| name.clone()) {
                self.failed.remove(&name);
            }
        }
    }

    /// Appends an event for each job whose last run has failed, and the series `cron.job_failed`.
    pub(super) fn flush(&mut self, at: Timestamp, found: &mut Found) {
        self.failed.retain(|_, job| match job.succeeded_at {
            Some(succeeded_at) => at.since(succeeded_at) < SUCCESS_TTL,
            None => at.since(job.event.at) < FAILURE_TTL,
        });

        for job in self.failed.values_mut() {
            let is_failed = job.succeeded_at.is_none();
            if is_failed || !job.is_reported {
                job.is_reported = true;
                found.events.push(Event {
                    at,
                    ..job.event.clone()
                });
            }
            let series = SeriesKey::new("cron.job_failed").with("job", job.event.origin.as_str());
            let sample = Sample::gauge(series, f64::from(u8::from(is_failed)));
            found.samples.push(sample.harm(Harm::Neither));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILURE: &str = "(CRON) error (grandchild #7 failed with exit status 3)";

    /// Takes a line each second from `second` on, and returns the cycle after them.
    fn after(jobs: &mut Jobs, second: i64, lines: &[&str]) -> Found {
        for (line, second) in lines.iter().zip(second..) {
            jobs.take("CRON", line, Timestamp::from_secs(second));
        }
        let mut found = Found::default();
        jobs.flush(Timestamp::from_secs(second + 10), &mut found);
        found
    }

    #[test]
    fn a_failure_names_its_own_command() {
        let lines = [
            "(root) CMD ([7] export)",
            "(root) CMD ([9] backup)",
            FAILURE,
        ];
        assert_eq!(
            after(&mut Jobs::default(), 0, &lines).events[0].message,
            "the cron job `export` failed with exit status 3"
        );
    }

    #[test]
    fn each_job_has_its_own_origin() {
        let mut jobs = Jobs::default();
        let long = "cd /srv/shop && ".repeat(9);
        for (user, command) in [
            ("root", "[ -e /srv/queue ] && work"),
            ("root", "backup"),
            ("shop", "backup"),
            ("root", &format!("{long}import")),
            ("root", &format!("{long}export")),
            ("root", "backup"),
        ] {
            let start = format!("({user}) CMD ([7] {command})");
            after(&mut jobs, 0, &[&start, FAILURE]);
        }
        let events = after(&mut jobs, 60, &[]).events;
        let origins = std::collections::BTreeSet::from_iter(events.iter().map(|e| &e.origin));
        assert_eq!((events.len(), origins.len()), (5, 5));
    }

    #[test]
    fn a_job_is_failed_until_a_later_run_succeeds() {
        // cron logs the end of a run, or only the start of the next.
        for end in ["(root) END ([8] export)", "(root) CMD ([9] export)"] {
            let mut jobs = Jobs::default();
            after(&mut jobs, 0, &["(root) CMD ([7] export)", FAILURE]);
            let others = ["(root) CMD ([5] backup)", "(root) CMD ([8] export)"];
            let running = after(&mut jobs, 3600, &others);
            assert_eq!((running.events.len(), running.samples[0].value), (1, 1.0));

            let ended = after(&mut jobs, 3700, &[end]);
            assert_eq!((ended.events.len(), ended.samples[0].value), (0, 0.0));
        }
    }

    #[test]
    fn neither_its_own_end_nor_an_earlier_run_nor_time_is_a_success() {
        let mut jobs = Jobs::default();
        let lines = [
            "(root) END ([4] backup)",
            "(root) CMD ([6] export)",
            "(root) CMD ([7] export)",
            FAILURE,
            "(root) END ([7] export)",
            "(root) END ([6] export)",
        ];
        assert_eq!(after(&mut jobs, 0, &lines).samples[0].value, 1.0);
        let later = after(&mut jobs, 2 * 86_400, &[]);
        assert!(later.events.is_empty() && later.samples.is_empty());
    }
}
