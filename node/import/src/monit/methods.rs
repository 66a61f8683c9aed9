//! Derives how a service is restarted from the `start`, `stop` and `restart` programs of its entry.

use super::statements::Words;
use crate::commands::controlled_by;
use crate::inventory::Clue;
use hale_host::account::Names;
use std::time::Duration;

/// A command with its options.
#[derive(Debug, Clone, Default)]
pub(super) struct Program {
    pub(super) argv: Vec<String>,
    pub(super) user: Option<String>,
    pub(super) group: Option<String>,
    pub(super) timeout: Option<Duration>,
}

impl Program {
    /// Reads a command and the options that follow it.
    pub(super) fn read(words: &mut Words<'_>) -> Option<Self> {
        words.eat(&["="]);
        let mut program = Self {
            argv: words.command().filter(|argv| !argv.is_empty())?,
            ..Self::default()
        };

        // The options may come in any order.
        loop {
            if words.eat(&["uid"]) {
                program.user = Some(account(words.text()?, Names::of_users));
            } else if words.eat(&["gid"]) {
                program.group = Some(account(words.text()?, Names::of_groups));
            } else if words.eat(&["timeout"]) {
                program.timeout = Some(words.duration()?);
            } else {
                return Some(program);
            }
        }
    }

    /// Returns the command for a node that runs as root.
    fn as_its_account(&self) -> Vec<String> {
        if self.user.is_none() && self.group.is_none() {
            return self.argv.clone();
        }
        let mut prefix = vec!["runuser", "-u", self.user.as_deref().unwrap_or("root")];
        prefix.extend(self.group.iter().flat_map(|group| ["-g", group]));
        prefix.push("--");
        let prefix = prefix.into_iter().map(str::to_owned);
        prefix.chain(self.argv.iter().cloned()).collect()
    }
}

fn account(name_or_id: &str, names: fn() -> Names) -> String {
    match name_or_id.parse() {
        Ok(id) => names().get(id),
        Err(_) => name_or_id.to_owned(),
    }
}

#[derive(Debug, Default)]
pub(super) struct Methods {
    pub(super) start: Option<Program>,
    pub(super) stop: Option<Program>,
    pub(super) restart: Option<Program>,
}

impl Methods {
    /// Returns whether Monit can restart the service. Otherwise that action only alerts.
    pub(super) fn can_restart(&self) -> bool {
        self.start.is_some() || self.restart.is_some()
    }

    /// Returns the service that the programs control through a manager.
    pub(super) fn clue(&self) -> Option<Clue> {
        let mut programs = [&self.start, &self.restart].into_iter().flatten();
        programs.find_map(|program| Some(controlled_by(&program.argv)?.0))
    }

    /// Returns one command that does what Monit does: it runs `restart`, or else it runs `stop`, waits
    /// for the process to exit, and runs `start`.
    pub(super) fn restart_command(&self, pid_file: Option<&str>) -> Option<Vec<String>> {
        if let Some(restart) = &self.restart {
            return Some(restart.as_its_account());
        }
        let start = self.start.as_ref()?.as_its_account();
        let Some(stop) = self.stop.as_ref().map(Program::as_its_account) else {
            return Some(start);
        };

        let join = |argv: &[String]| shlex::try_join(argv.iter().map(String::as_str)).ok();
        let (stop, start) = (join(&stop)?, join(&start)?);
        let script = match pid_file {
            Some(file) => format!(
                "pid=$(cat {}); {stop}; while kill -0 \"$pid\" 2>/dev/null; do sleep 1; done; {start}",
                shlex::try_quote(file).ok()?
            ),
            None => format!("{stop}; {start}"),
        };
        Some(vec!["/bin/sh".into(), "-c".into(), script])
    }
}
