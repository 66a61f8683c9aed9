//! Reserved disk space that the node releases when its disk is full. A run that frees space must
//! first take a lease and write its journal, and both need space on that same disk.

use rustix::fs::{FallocateFlags, StatVfs, fallocate, statvfs};
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// There are 2 files because the process that fills the disk may still be writing when the first is
/// released, and use up that space too.
const NAMES: [&str; 2] = ["ballast", "ballast.last"];
/// Size of each file: 1.5 times the space that the ledger keeps free.
const BYTES: u64 = 48 << 20;
/// With less free space than this, the ledger soon rejects writes.
const LOW: u64 = 40 << 20;
/// Ballast is created only above this much free space, so that it does not starve the host's
/// services.
const PLENTY: u64 = 256 << 20;
/// Interval between checks of the free space.
const LOOK: Duration = Duration::from_millis(250);
/// Delay before the next check when the ballast cannot be created.
const REST: Duration = Duration::from_secs(60);
/// Minimum delay between releasing the first file and the second.
const APART: Duration = Duration::from_secs(2);

/// Maintains the ballast of a data directory until it is dropped.
pub(crate) struct Ballast(JoinHandle<()>);

impl Ballast {
    /// Creates the ballast if there is enough space, and starts monitoring the disk.
    pub(crate) fn keep(dir: &Path) -> Self {
        let dir = dir.to_owned();
        let mut last = look(&dir, Seen::default());
        Self(tokio::spawn(async move {
            loop {
                tokio::time::sleep(if last.free.is_some() { LOOK } else { REST }).await;
                last = look(&dir, last);
            }
        }))
    }
}

impl Drop for Ballast {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The result of the last check.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    /// Free space in MiB; `None` if the ballast is unavailable.
    free: Option<u64>,
    /// When a file was last released.
    gave_up: Option<Instant>,
}

/// Releases or creates one ballast file, depending on the free space.
fn look(dir: &Path, before: Seen) -> Seen {
    let nothing = Seen::default();
    let Ok(disk) = statvfs(dir) else {
        return nothing;
    };
    let free = free_bytes(&disk);
    let mut seen = Seen {
        free: Some(free >> 20),
        ..before
    };
    let mut kept = NAMES.iter().map(|name| dir.join(name));
    if is_needed(free, before) {
        if let Some(path) = kept.find(|path| path.exists()) {
            match std::fs::remove_file(&path) {
                Ok(()) => tracing::warn!("the disk is full; released reserved space"),
                Err(error) => tracing::error!(%error, "failed to release reserved disk space"),
            }
            seen.gave_up = Some(Instant::now());
        }
    } else if free > PLENTY
        && let Some(path) = kept.find(|path| !path.exists())
        && let Err(error) = make(&path)
    {
        tracing::debug!(%error, "failed to reserve disk space");
        std::fs::remove_file(&path).ok();
        return nothing;
    }
    seen
}

/// Returns whether to release a file. Waits until the free space has stopped changing, because an
/// active writer would use up the released space too.
fn is_needed(free: u64, before: Seen) -> bool {
    let is_apart = before.gave_up.is_none_or(|at| at.elapsed() >= APART);
    free < LOW && is_apart && before.free.is_none_or(|b| b == free >> 20)
}

fn free_bytes(disk: &StatVfs) -> u64 {
    disk.f_bavail.saturating_mul(disk.f_frsize)
}

fn make(path: &Path) -> io::Result<()> {
    let file = File::create(path)?;
    fallocate(&file, FallocateFlags::empty(), 0, BYTES)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_given_up_only_once_the_disk_is_at_rest() {
        let dir = tempfile::tempdir().unwrap();
        let kept = || NAMES.iter().filter(|name| dir.path().join(name).exists());
        let mut seen = look(dir.path(), Seen::default());
        seen = look(dir.path(), seen);
        let disk = statvfs(dir.path()).unwrap();
        let has_plenty = free_bytes(&disk) + 2 * BYTES > PLENTY + BYTES;
        assert_eq!(kept().count() == 2, seen.free.is_some() && has_plenty);
        for name in kept() {
            let file = std::fs::metadata(dir.path().join(name)).unwrap();
            assert_eq!(file.len(), BYTES);
        }
        let after = |free: u64| Seen {
            free: Some(free),
            gave_up: None,
        };
        assert!(is_needed(LOW - 1, after((LOW - 1) >> 20)));
        assert!(
            is_needed(0, Seen::default()),
            "the node starts on a full disk"
        );
        assert!(!is_needed(0, after(7)), "the disk is still filling");
        assert!(!is_needed(LOW, after(LOW >> 20)));
        let just_now = Seen {
            gave_up: Some(Instant::now()),
            ..after(0)
        };
        assert!(!is_needed(0, just_now), "the writer may still be active");
    }
}
