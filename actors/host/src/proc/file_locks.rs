//! Finds the file locks (flock(2), fcntl(2)) that a process waits for. `/proc/locks` omits locks
//! whose creator has exited or is in another namespace, so this reads each thread's wait channel
//! and each descriptor's locks instead.

use super::file;
use crate::{Optional, ReadError};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;

/// The wait channels of a thread that is blocked on a file lock.
const LOCK_WAIT_CHANNELS: [&str; 3] = ["flock", "fcntl_setlk", "locks_lock"];

/// Returns a file whose lock one of these processes waits for and another process holds.
pub fn waited_for(own_pids: &[i32]) -> Result<Option<String>, ReadError> {
    let wanted = super::each(own_pids, wanted_by)?;
    let wanted: BTreeMap<u64, String> = wanted.into_iter().flatten().collect();
    if wanted.is_empty() {
        return Ok(None);
    }
    let mut others = super::list()?;
    others.retain(|pid| !own_pids.contains(pid));
    let mut locked = super::each(&others, locked_by)?.into_iter().flatten();
    Ok(locked.find_map(|inode| wanted.get(&inode)).cloned())
}

/// Returns the inodes and paths of a process's open files, if it waits for a lock.
fn wanted_by(pid: i32) -> Result<Vec<(u64, String)>, ReadError> {
    let (process, mut files) = (super::of(pid), vec![]);
    let channel = |id| file::text(&process.path(&format!("task/{id}/wchan")));
    let channels = super::each(&process.thread_ids()?, channel)?.join(" ");
    if LOCK_WAIT_CHANNELS.iter().any(|c| channels.contains(c)) {
        for fd in process.descriptors()? {
            let path = fd.target.display().to_string();
            files.extend(fd.regular_file()?.map(|found| (found.ino(), path)));
        }
    }
    Ok(files)
}

/// Returns the inodes on which a process holds a lock.
fn locked_by(pid: i32) -> Result<Vec<u64>, ReadError> {
    let mut inodes = vec![];
    for fd in super::of(pid).descriptors().if_visible()?.iter().flatten() {
        inodes.extend(fd.info().if_visible()?.and_then(|info| info.locked_inode));
    }
    Ok(inodes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Child, Command};
    use std::time::Duration;

    async fn eventually(holds: impl Fn() -> bool) -> bool {
        for _ in 0..2500 {
            if holds() {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        false
    }

    #[tokio::test]
    async fn a_lock_that_another_holds_is_waited_for() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("lock");
        let flock = || {
            let mut flock = Command::new("flock");
            flock.arg("--no-fork").arg(&file).args(["sleep", "60"]);
            flock.spawn().unwrap()
        };
        let id = |child: &Child| child.id() as i32;
        let waited_for = |pids: &[i32]| waited_for(pids).unwrap();
        let mut holder = flock();
        let holds = eventually(|| !locked_by(id(&holder)).unwrap().is_empty()).await;
        let mut other = flock();
        let waits = eventually(|| waited_for(&[id(&other)]).is_some()).await;
        let found = waited_for(&[id(&other)]);
        let by_itself = waited_for(&[id(&other), id(&holder)]);
        let of_holder = waited_for(&[id(&holder)]);
        for child in [&mut other, &mut holder] {
            child.kill().unwrap();
            child.wait().unwrap();
        }
        assert!(holds && waits);
        assert_eq!(found, file.to_str().map(str::to_owned));
        assert_eq!((by_itself, of_holder), (None, None));
    }
}
