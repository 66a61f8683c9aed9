//! Finds what makes a restart harmful or ineffective: the service holds data that would be lost,
//! an operator is working on it, or it is blocked on something that a restart does not change.

use crate::proc::{self, Process, data_files, file_locks, net};
use crate::reading::scan;
use crate::sockets::{self, requests};
use crate::{ReadError, Runner};
use hale_model::products::roles;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// The interval between two samples. A condition that clears meanwhile was transient.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const TRAFFIC_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The number of samples in which a condition must hold.
const SAMPLES: u32 = 3;
/// A process that started this shortly before the incident may have caused it by not listening yet.
const STARTUP_MARGIN: Duration = Duration::from_secs(60);

/// Why a unit must not be restarted.
#[derive(Debug, PartialEq)]
pub enum Hazard {
    /// A debugger has stopped this process.
    Debugged(i32),
    /// The unit is suspended while this command copies files.
    Copied(String),
    /// The unit writes to this deleted file.
    Unsaved(String),
    /// The unit waits for another process's lock on this file.
    Locked(String),
}

impl Hazard {
    /// Returns whether this is the same condition as in the previous sample. One copy may consist
    /// of several commands.
    fn continues(&self, before: &Self) -> bool {
        matches!((self, before), (Self::Copied(_), Self::Copied(_))) || self == before
    }
}

impl fmt::Display for Hazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Debugged(pid) => write!(
                f,
                "a debugger is attached to its process {pid}, and the session would be lost"
            ),
            Self::Copied(line) => {
                write!(
                    f,
                    "it is suspended while `{line}` runs, and the copy would be inconsistent"
                )
            }
            Self::Unsaved(file) => write!(
                f,
                "it writes to the deleted file {file}, whose contents can be recovered only while the \
                 process is running"
            ),
            Self::Locked(file) => write!(
                f,
                "it is waiting for another program's lock on {file}, which a restart does not release"
            ),
        }
    }
}

/// Returns the hazard of terminating these processes. Like a hazard, an error counts only if it
/// lasts: an exiting process is unreadable for a moment.
pub async fn of(pids: &[i32]) -> Result<Option<Hazard>, ReadError> {
    let mut last = Ok(None);
    for sample in 0..SAMPLES {
        if sample > 0 {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
        let pids = pids.to_vec();
        last = match (scan("its open files", move || find(&pids)).await, last) {
            (Ok(Some(now)), Ok(Some(before))) if !now.continues(&before) => return Ok(None),
            (now @ (Ok(None) | Err(ReadError::TimedOut(_))), _) => return now,
            (now, _) => now,
        };
    }
    last
}

fn find(pids: &[i32]) -> Result<Option<Hazard>, ReadError> {
    let mut own = proc::existing(pids)?;
    own.retain(Process::is_running);
    if let Some(process) = own.iter().find(|p| p.is_debugged()) {
        return Ok(Some(Hazard::Debugged(process.pid)));
    }
    if own.iter().any(Process::is_suspended) {
        let mut all = crate::proc::commands()?.into_iter();
        if let Some((_, line)) = all.find(|(p, line)| p.is_active() && copies(line)) {
            return Ok(Some(Hazard::Copied(line)));
        }
    }
    for process in &own {
        if let Some(file) = data_files::deleted(process.pid)? {
            return Ok(Some(Hazard::Unsaved(file)));
        }
    }
    Ok(file_locks::waited_for(pids)?.map(Hazard::Locked))
}

/// Fails if a process that this account cannot inspect listens on a port. This blocks.
pub fn require_visible_listener(port: u16) -> Result<(), ReadError> {
    let own = rustix::process::geteuid().as_raw();
    if own == 0 || net::listeners_on(port)?.iter().all(|s| s.uid == own) {
        return Ok(());
    }
    let why = format!("port {port} belongs to another user, and the node does not run as root");
    Err(ReadError::Denied(why))
}

/// Returns the servers that have not responded to these processes, and the bytes per second that
/// the processes exchange with their clients.
pub async fn traffic(pids: &[i32], runner: Runner) -> Result<(BTreeSet<String>, u64), ReadError> {
    if pids.is_empty() {
        return Ok(Default::default());
    }
    let pids = pids.iter().copied().collect();
    let before = sockets::all(runner.clone()).await?;
    let peers = requests::unresponsive_peers(&pids, &before);
    if requests::clients(&pids, &before).next().is_none() {
        return Ok((peers, 0));
    }
    tokio::time::sleep(TRAFFIC_SAMPLE_INTERVAL).await;
    let after = sockets::all(runner).await?;
    Ok((peers, requests::moved(&pids, &before, &after)))
}

/// Returns a data file that these processes are rewriting, if they started after the incident
/// opened or shortly before.
pub async fn migrating_file(
    pids: &[i32],
    incident_age: Duration,
) -> Result<Option<String>, ReadError> {
    let is_old = |p: &Process| p.elapsed() > incident_age + STARTUP_MARGIN;
    if proc::existing(pids)?.iter().any(is_old) {
        return Ok(None);
    }
    let pids = pids.to_vec();
    let files = scan("its open files", move || {
        proc::each(&pids, data_files::changing)
    });
    Ok(files.await?.into_iter().flatten().next())
}

/// Returns whether a command line copies files. A copy daemon only waits for clients.
fn copies(line: &str) -> bool {
    let program = line.split(' ').next().unwrap_or_default();
    let program = program.rsplit('/').next().unwrap_or_default();
    roles::is_copier(program) && !line.contains(" --daemon")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_continues_across_commands() {
        let copied = |line: &str| Hazard::Copied(line.to_owned());
        assert!(copied("cp a /mnt").continues(&copied("cp b /mnt")));
        assert!(!Hazard::Unsaved("/srv/a".into()).continues(&Hazard::Unsaved("/srv/b".into())));
    }

    #[test]
    fn a_copier_is_known_by_its_program() {
        assert!(copies("/usr/bin/rsync -a /srv/shop/ backup:/shop"));
        assert!(copies("tar -cf /mnt/a.tar /srv"));
        for line in ["rsync --daemon", "python3 cp", "", "tarantool"] {
            assert!(!copies(line), "{line}");
        }
    }
}
