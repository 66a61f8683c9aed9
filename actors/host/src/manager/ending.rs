//! Finds out from a supervisor's log whether a process crashed, or was ended on request.

use super::{State, Status, Supervisor, exits, supervisor};
use crate::{path, reading};
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// How much of the end of pm2's log is read.
const MAX_LOG_BYTES: u64 = 256 << 10;
/// The signals that people send. pm2 also logs the first for an exit without a signal.
const SENT_SIGNALS: [&str; 3] = ["INT", "HUP", "TERM"];

impl Supervisor {
    /// Finds out whether an end that the manager reports without its reason was a crash.
    pub(super) async fn explain_end(&self, status: &mut Status) {
        let has_crashed = match self {
            Self::Supervisord(socket) => {
                let log = supervisor::log(socket).await.unwrap_or_default();
                let logged = crash_under_supervisord(&log, &status.name);
                if logged.is_none() {
                    exits::watch(socket, status);
                }
                logged.unwrap_or_else(|| exits::was_crash(socket, status))
            }
            Self::Pm2(home) if status.ended_at.is_some() => {
                let log = pm2_log(home).await.unwrap_or_default();
                was_killed_under_pm2(&log, &status.name)
            }
            Self::Pm2(_) | Self::User(_) => false,
        };
        if has_crashed {
            status.crashed_at = status.crashed_at.max(status.ended_at);
            if status.state == State::Finished {
                status.state = State::Down;
            }
        }
    }

    /// Returns whether a program's process was stopped on request or has crashed, if the log shows
    /// either.
    pub async fn has_stopped(&self, program: &str, pid: i32) -> Option<bool> {
        match self {
            Self::Supervisord(socket) => {
                of_supervisord(&supervisor::log(socket).await?, program, pid)
            }
            Self::Pm2(home) => {
                // pm2 reports every exit alike, and a kill of its own by the process ID.
                let log = pm2_log(home).await?;
                let is_killed = log.contains(&format!("pid={pid} msg=process killed"));
                is_killed.then_some(true)
            }
            Self::User(_) => None,
        }
    }
}

async fn pm2_log(home: &Path) -> Option<String> {
    let file = home.join("pm2.log");
    let log = reading::scan("pm2's log", move || Ok(tail(&file))).await;
    log.ok()?
}

/// Returns whether a signal that no one requested ended a program's last run. pm2 stores status 0 then.
fn was_killed_under_pm2(log: &str, program: &str) -> bool {
    let own = format!("App [{program}:");
    let stop = format!("Stopping app:{program} id:");
    let lines = log.lines().rev();
    let lines = lines.filter(|line| line.contains(&own) || line.contains(&stop));
    let mut lines = lines.skip_while(|line| !line.contains("] exited with code ["));

    let signal = lines
        .next()
        .and_then(|line| line.rsplit_once(" via signal [SIG"));
    let is_fatal = signal.is_some_and(|(_, signal)| !is_sent(signal));
    // pm2 itself kills a program that ignores a stop request.
    is_fatal && !lines.next().is_some_and(|line| line.contains(&stop))
}

/// Returns whether a program's last run ended with an error, if the log has any line about it.
fn crash_under_supervisord(log: &str, program: &str) -> Option<bool> {
    let name = program.rsplit(':').next().unwrap_or(program);
    let ends = [format!(" exited: {name} ("), format!(" stopped: {name} (")];
    let is_end = |line: &&str| ends.iter().any(|end| line.contains(end));
    let has_crashed = log
        .lines()
        .rfind(is_end)
        .map(|line| line.ends_with("not expected)"));
    let is_logged = log.contains(&format!(" spawned: '{name}' "));
    has_crashed.or(is_logged.then_some(false))
}

fn is_sent(signal: &str) -> bool {
    SENT_SIGNALS.iter().any(|name| signal.starts_with(name))
}

fn tail(log: &Path) -> Option<String> {
    let mut file = path::open(log).ok()?;
    let start = file.metadata().ok()?.len().saturating_sub(MAX_LOG_BYTES);
    file.seek(SeekFrom::Start(start)).ok()?;

    let mut bytes = vec![];
    file.take(MAX_LOG_BYTES).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn of_supervisord(log: &str, program: &str, pid: i32) -> Option<bool> {
    let name = program.rsplit(':').next().unwrap_or(program);
    let [stopped, exited] = ["stopped", "exited"].map(|end| format!(" {end}: {name} ("));

    // The start of a process that has run for long is no longer in the end of the log.
    let start = format!(" with pid {pid}\n");
    let mut lines = log.rsplit(&start).next()?.lines();
    let end = lines.find(|line| line.contains(&stopped) || line.contains(&exited))?;
    if end.contains(&stopped) {
        return Some(true);
    }

    // An exit with a status, or after a signal that people send, may follow an author's reload.
    let signal = end.split_once("(terminated by SIG")?.1;
    (log.contains(&start) && !is_sent(signal)).then_some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_under_pm2_is_a_crash_unless_someone_requested_the_end() {
        for (before, signal, expected) in [
            ("App [mail:3] online", "SIGABRT", true),
            ("Stopping app:mailer id:4", "SIGKILL", true),
            ("Stopping app:mail id:3", "SIGKILL", false),
            ("App [mail:3] online", "SIGINT", false),
        ] {
            let log = format!(
                "PM2 log: {before}\nPM2 log: App [mail:3] exited with code [0] via signal [{signal}]\n\
                 PM2 log: App [shop:1] exited with code [0] via signal [SIGSEGV]\n\
                 PM2 log: App [mail:3] online\n"
            );
            assert_eq!(was_killed_under_pm2(&log, "mail"), expected, "{log}");
        }
    }

    #[test]
    fn only_the_end_of_the_given_process_counts() {
        let log = "INFO spawned: 'mail' with pid 7\nINFO stopped: mail (terminated by SIGTERM)\n\
            INFO spawned: 'mail' with pid 71\nINFO stopped: shop (exit status 0)\n\
            WARN exited: mail (terminated by SIGKILL; not expected)\nINFO spawned: 'mail' with pid 72\n";
        let ends = [7, 71, 72].map(|pid| of_supervisord(log, "jobs:mail", pid));
        assert_eq!(ends, [Some(true), Some(false), None]);
    }
}
