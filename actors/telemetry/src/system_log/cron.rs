//! Reports the cron jobs that fail. Debian's cron logs that only with the option `-L 15` or `-L 13`.

use crate::sensors::event;
use hale_model::{Event, EventKind, Level, Timestamp};
use std::collections::VecDeque;

const MAX_JOBS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The commands that were started, newest first. With `-L 8`, each begins with `[PID] `.
    started: VecDeque<String>,
    pub(super) failures: Vec<Event>,
}

impl Jobs {
    pub(super) fn take(&mut self, program: &str, text: &str, at: Timestamp) {
        if !program.eq_ignore_ascii_case("cron") {
            return;
        }
        if let Some(command) = crate::jobs::started(program, text) {
            self.started.truncate(MAX_JOBS);
            self.started.push_front(command.into());
        }
        let failure = text
            .strip_prefix("(CRON) error (grandchild #")
            .and_then(|rest| rest.strip_suffix(')')?.split_once(' '));
        if let Some((pid, how)) = failure.filter(|_| self.failures.len() < MAX_JOBS) {
            let command = self
                .started
                .iter()
                .find_map(|command| command.strip_prefix(&format!("[{pid}] ")));
            let message = match (command, self.started.front()) {
                (Some(command), _) => format!("the cron job `{command}` {how}"),
                (None, Some(last)) => {
                    format!("a cron job {how}; the last one to start was `{last}`")
                }
                (None, None) => format!("a cron job {how}"),
            };
            self.failures.push(event(
                at,
                EventKind::Unknown,
                None,
                Level::Error,
                &message,
                "cron",
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_its_own_command() {
        let mut jobs = Jobs::default();
        for line in [
            "(root) CMD ([7] export)",
            "(root) CMD ([9] backup)",
            "(CRON) error (grandchild #7 failed with exit status 3)",
        ] {
            jobs.take("CRON", line, Timestamp::default());
        }
        assert_eq!(
            jobs.failures[0].message,
            "the cron job `export` failed with exit status 3"
        );
    }
}
