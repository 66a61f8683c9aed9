//! Finds out from a supervisor's log whether it ended a process on request.

use super::{Supervisor, supervisor};
use crate::{path, work};
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// How much of the end of pm2's log is read.
const MAX_LOG_BYTES: u64 = 256 << 10;

impl Supervisor {
    /// Returns whether a program's process was stopped on request or has crashed, if the log shows
    /// either.
    pub(crate) async fn has_stopped(&self, program: &str, pid: i32) -> Option<bool> {
        match self {
            Self::Supervisord(socket) => {
                of_supervisord(&supervisor::log(socket).await?, program, pid)
            }
            Self::Pm2(home) => {
                let file = home.join("pm2.log");
                let log = work::scan("pm2's log", move || Ok(tail(&file))).await;
                // pm2 reports every exit alike, and a kill of its own by the process ID.
                let is_killed = log
                    .ok()??
                    .contains(&format!("pid={pid} msg=process killed"));
                is_killed.then_some(true)
            }
        }
    }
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
    let is_sent = ["HUP", "INT", "TERM"]
        .iter()
        .any(|name| signal.starts_with(name));
    (log.contains(&start) && !is_sent).then_some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_end_of_the_given_process_counts() {
        let log = "INFO spawned: 'mail' with pid 7\nINFO stopped: mail (terminated by SIGTERM)\n\
            INFO spawned: 'mail' with pid 71\nINFO stopped: shop (exit status 0)\n\
            WARN exited: mail (terminated by SIGKILL; not expected)\nINFO spawned: 'mail' with pid 72\n";
        let ends = [7, 71, 72].map(|pid| of_supervisord(log, "jobs:mail", pid));
        assert_eq!(ends, [Some(true), Some(false), None]);
    }
}
