//! Whether a restart of a unit would do harm or be in vain: it holds what would be lost, somebody is at it, or it
//! waits for something that a restart does not change.

mod answers;
mod data;
mod locks;
mod postgres;
mod sockets;

use super::{Stop, process};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// Between two looks: what is over by then was in passing.
const BETWEEN: Duration = Duration::from_millis(500);
const SECOND: Duration = Duration::from_secs(1);
/// How often it is looked.
const LOOKS: u32 = 3;
/// Whoever began so shortly before the trouble may be the cause of it: he gets ready, and does not listen yet.
const SHORTLY_BEFORE: Duration = Duration::from_secs(60);
/// What copies the files of a service that is held still for it.
const COPIERS: [&str; 14] = [
    "borg", "bsdtar", "cp", "cpio", "criu", "dd", "ddrescue", "lvcreate", "mv", "rclone", "restic",
    "rsync", "tar", "xfsdump",
];

/// Why a unit is not to be restarted.
#[derive(Debug, PartialEq)]
enum Why {
    /// A debugger holds this process.
    Debugged(i32),
    /// It is held still while this command copies.
    Copied(String),
    /// It writes to this deleted file.
    Unsaved(String),
    /// It waits for another's lock on this file.
    Locked(String),
}

impl Why {
    /// Whether it is the same as a moment ago. A copy may be made by one command after the other.
    fn lasts(&self, before: &Self) -> bool {
        matches!((self, before), (Self::Copied(_), Self::Copied(_))) || self == before
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Debugged(pid) => write!(
                f,
                "somebody holds its process {pid} in a debugger, and would lose what he looks for"
            ),
            Self::Copied(line) => {
                write!(
                    f,
                    "it is held still while `{line}` runs, whose copy would be torn"
                )
            }
            Self::Unsaved(file) => write!(
                f,
                "it writes to {file}, which somebody deleted: what is in it can be copied from there while the \
                 process lives, and is lost when it ends"
            ),
            Self::Locked(file) => write!(
                f,
                "it waits for a lock that another program has on {file}, and would after a restart as well"
            ),
        }
    }
}

/// Why a unit is not to be restarted, in words; `None` if nothing speaks against it.
pub(super) async fn why_not(unit: &str) -> Option<String> {
    would_lose(pids_of(unit), true).await
}

/// Returns why these processes must not be ended. Waiting for a lock speaks only against a restart.
pub(super) async fn would_lose(pids: Vec<i32>, restarts: bool) -> Option<String> {
    let mut before: Option<Why> = None;
    for look in 0..LOOKS {
        if look > 0 {
            tokio::time::sleep(BETWEEN).await;
        }
        let pids = pids.clone();
        let now = blocking(move || why(&pids)).await;
        let now = now.filter(|why| restarts || !matches!(why, Why::Locked(_)))?;
        if before.is_some_and(|before| !now.lasts(&before)) {
            return None;
        }
        before = Some(now);
    }
    before.map(|why| why.to_string())
}

/// A file that a process has open may lie where nobody answers any more.
async fn blocking<T: Send + 'static>(
    look: impl FnOnce() -> Option<T> + Send + 'static,
) -> Option<T> {
    tokio::task::spawn_blocking(look).await.ok().flatten()
}

/// For whom or what a unit waits: hosts that owe it an answer, by address and port, and who has locked what it asks
/// PostgreSQL for. `None` if that can't be seen.
pub(super) async fn waits_for(unit: &str, stop: Stop) -> Option<BTreeSet<String>> {
    let its: BTreeSet<i32> = pids_of(unit).into_iter().collect();
    if its.is_empty() {
        return Some(BTreeSet::new());
    }
    let connections = sockets::all(stop.clone()).await?;
    let mut found = answers::owed_to(&its, &connections);
    if found.is_empty()
        && let Some(user) = postgres::locked_by(unit, stop).await
    {
        found.insert(format!("a lock of {user} in PostgreSQL"));
    }
    Some(found)
}

/// Returns the state of the requests that these processes have sent to servers.
pub(super) async fn requests(its: &BTreeSet<i32>, stop: Stop) -> answers::Requests {
    let connections = sockets::all(stop).await.unwrap_or_default();
    answers::requests(its, &connections, process::cmdline)
}

/// How many bytes a unit moves for its clients in a second; `None` if that can't be seen.
pub(super) async fn serves(unit: &str, stop: Stop) -> Option<u64> {
    let its: BTreeSet<i32> = pids_of(unit).into_iter().collect();
    let before = sockets::all(stop.clone()).await?;
    if answers::clients(&its, &before).next().is_none() {
        return Some(0);
    }
    tokio::time::sleep(SECOND).await;
    Some(answers::moved(&its, &before, &sockets::all(stop).await?))
}

/// The file with data that a unit is changing, if it began after the trouble or shortly before; `trouble` is
/// how long ago that was seen first.
pub(super) async fn converts(unit: &str, trouble: Duration) -> Option<String> {
    let its = pids_of(unit);
    let is_new = |pid: &i32| process::age(*pid).is_none_or(|age| age <= trouble + SHORTLY_BEFORE);
    let its = its.iter().all(is_new).then_some(its)?;
    blocking(move || its.into_iter().find_map(data::changing)).await
}

fn pids_of(unit: &str) -> Vec<i32> {
    process::pids()
        .filter(|pid| process::is_of(*pid, unit))
        .collect()
}

fn why(its: &[i32]) -> Option<Why> {
    let copied = || {
        let mut its = its.iter();
        its.find(|pid| process::is_held_still(**pid))?;
        process::awake()
            .map(process::cmdline)
            .find(|line| copies(line))
    };
    let unsaved = || its.iter().find_map(|pid| data::deleted(*pid));
    let debugged = its.iter().copied().find(|pid| process::is_debugged(*pid));
    debugged
        .map(Why::Debugged)
        .or_else(|| copied().map(Why::Copied))
        .or_else(|| unsaved().map(Why::Unsaved))
        .or_else(|| locks::waited_for(its).map(Why::Locked))
}

/// Whether a command line is that of a program that copies files. A server for copies waits for others.
fn copies(line: &str) -> bool {
    let program = line.split(' ').next().unwrap_or_default();
    let program = program.rsplit('/').next().unwrap_or_default();
    COPIERS.contains(&program) && !line.contains(" --daemon")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_goes_on_with_another_command() {
        let copied = |line: &str| Why::Copied(line.to_owned());
        assert!(copied("cp a /mnt").lasts(&copied("cp b /mnt")));
        assert!(!Why::Unsaved("/srv/a".into()).lasts(&Why::Unsaved("/srv/b".into())));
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
