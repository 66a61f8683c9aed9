//! Detects when a restart would be harmful or ineffective: the unit holds data that would be lost,
//! an operator is working on it, or it is blocked on something that a restart does not change.

mod postgres_locks;

use super::{Stop, command, process};
use hale_host::proc::{data_files, file_locks, pids_of, requests, sockets};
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
/// Programs that copy the files of a service while it is suspended.
const COPIERS: [&str; 14] = [
    "borg", "bsdtar", "cp", "cpio", "criu", "dd", "ddrescue", "lvcreate", "mv", "rclone", "restic",
    "rsync", "tar", "xfsdump",
];

/// Why a unit must not be restarted.
#[derive(Debug, PartialEq)]
enum Objection {
    /// A debugger has stopped this process.
    Debugged(i32),
    /// The unit is suspended while this command copies files.
    Copied(String),
    /// The unit writes to this deleted file.
    Unsaved(String),
    /// The unit waits for another process's lock on this file.
    Locked(String),
}

impl Objection {
    /// Returns whether this is the same condition as in the previous sample. One copy may consist
    /// of several commands.
    fn continues(&self, before: &Self) -> bool {
        matches!((self, before), (Self::Copied(_), Self::Copied(_))) || self == before
    }
}

impl fmt::Display for Objection {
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

/// Returns why a unit must not be restarted, if there is a reason.
pub(crate) async fn objection(unit: &str) -> Option<String> {
    termination_objection(pids_of(unit), true).await
}

/// Returns why these processes must not be terminated. Waiting for a lock rules out only a restart.
pub(crate) async fn termination_objection(pids: Vec<i32>, restarts: bool) -> Option<String> {
    let mut before: Option<Objection> = None;
    for sample in 0..SAMPLES {
        if sample > 0 {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
        let pids = pids.clone();
        let now = blocking(move || find_objection(&pids)).await;
        let now = now.filter(|why| restarts || !matches!(why, Objection::Locked(_)))?;
        if before.is_some_and(|before| !now.continues(&before)) {
            return None;
        }
        before = Some(now);
    }
    before.map(|why| why.to_string())
}

/// Runs a scan off the async threads: a process may have a file open on a hung mount.
async fn blocking<T: Send + 'static>(
    sample: impl FnOnce() -> Option<T> + Send + 'static,
) -> Option<T> {
    tokio::task::spawn_blocking(sample).await.ok().flatten()
}

/// Returns what a unit is blocked on: the addresses of servers that have not responded, or the
/// holder of a PostgreSQL lock. Returns `None` if the connections cannot be listed.
pub(crate) async fn blocked_on(unit: &str, stop: Stop) -> Option<BTreeSet<String>> {
    let own_pids: BTreeSet<i32> = pids_of(unit).into_iter().collect();
    if own_pids.is_empty() {
        return Some(BTreeSet::new());
    }
    let connections = sockets::all(command::runner(&stop)).await.ok()?;
    let mut found = requests::unresponsive_peers(&own_pids, &connections);
    if found.is_empty()
        && let Some(user) = postgres_locks::locked_by(unit, stop).await
    {
        found.insert(format!("a PostgreSQL lock held by {user}"));
    }
    Some(found)
}

/// Returns the state of the requests that these processes have sent to servers.
pub(crate) async fn requests(own_pids: &BTreeSet<i32>, stop: Stop) -> requests::Requests {
    let connections = sockets::all(command::runner(&stop))
        .await
        .unwrap_or_default();
    requests::requests(own_pids, &connections, process::cmdline)
}

/// Returns the bytes per second that a unit exchanges with its clients; `None` if the connections
/// cannot be listed.
pub(crate) async fn client_bytes_per_second(unit: &str, stop: Stop) -> Option<u64> {
    let own_pids: BTreeSet<i32> = pids_of(unit).into_iter().collect();
    let before = sockets::all(command::runner(&stop)).await.ok()?;
    if requests::clients(&own_pids, &before).next().is_none() {
        return Some(0);
    }
    tokio::time::sleep(TRAFFIC_SAMPLE_INTERVAL).await;
    Some(requests::moved(
        &own_pids,
        &before,
        &sockets::all(command::runner(&stop)).await.ok()?,
    ))
}

/// Returns a data file that the unit is rewriting, if the unit started after the incident opened or
/// shortly before.
pub(crate) async fn migrating_file(unit: &str, incident_age: Duration) -> Option<String> {
    let own_pids = pids_of(unit);
    let is_new =
        |pid: &i32| process::age(*pid).is_none_or(|age| age <= incident_age + STARTUP_MARGIN);
    let own_pids = own_pids.iter().all(is_new).then_some(own_pids)?;
    blocking(move || {
        own_pids
            .into_iter()
            .find_map(|pid| data_files::changing(pid).ok()?)
    })
    .await
}

fn find_objection(own_pids: &[i32]) -> Option<Objection> {
    let copied = || {
        let mut own_pids = own_pids.iter();
        own_pids.find(|pid| process::is_suspended(**pid))?;
        process::active()
            .map(process::cmdline)
            .find(|line| copies(line))
    };
    let unsaved = || {
        own_pids
            .iter()
            .find_map(|pid| data_files::deleted(*pid).ok()?)
    };
    let debugged = own_pids
        .iter()
        .copied()
        .find(|pid| process::is_debugged(*pid));
    debugged
        .map(Objection::Debugged)
        .or_else(|| copied().map(Objection::Copied))
        .or_else(|| unsaved().map(Objection::Unsaved))
        .or_else(|| {
            file_locks::waited_for(own_pids)
                .ok()?
                .map(Objection::Locked)
        })
}

/// Returns whether a command line copies files. A copy daemon only waits for clients.
fn copies(line: &str) -> bool {
    let program = line.split(' ').next().unwrap_or_default();
    let program = program.rsplit('/').next().unwrap_or_default();
    COPIERS.contains(&program) && !line.contains(" --daemon")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_continues_across_commands() {
        let copied = |line: &str| Objection::Copied(line.to_owned());
        assert!(copied("cp a /mnt").continues(&copied("cp b /mnt")));
        assert!(
            !Objection::Unsaved("/srv/a".into()).continues(&Objection::Unsaved("/srv/b".into()))
        );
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
