//! Room that the node gives up when its disk is full. Whoever mends a full disk has to take a lease and
//! write down what he does first, on the disk that is full.

use rustix::fs::{FallocateFlags, StatVfs, fallocate, statvfs};
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// Two, since whoever fills the disk may still be at work when the first is given up, and takes that too.
const NAMES: [&str; 2] = ["ballast", "ballast.last"];
/// Of each: half more than what the ledger keeps free.
const BYTES: u64 = 48 << 20;
/// With less than this the ledger soon takes no writes.
const LOW: u64 = 40 << 20;
/// A disk with less to spare has none: it would be taken from those whom it serves.
const PLENTY: u64 = 256 << 20;
/// Between two looks.
const LOOK: Duration = Duration::from_millis(250);
/// The same, where none can be made.
const REST: Duration = Duration::from_secs(60);
/// So long after the first was given up the second is.
const APART: Duration = Duration::from_secs(2);

/// Keeps the ballast of a data directory, until it is dropped.
pub(crate) struct Ballast(JoinHandle<()>);

impl Ballast {
    /// Makes it, where there is room.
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

/// What the last look found.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    /// What was free, in MiB; none if no ballast can be had.
    free: Option<u64>,
    /// When some was given up.
    gave_up: Option<Instant>,
}

/// Gives some up or makes it anew, as the disk stands.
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
                Ok(()) => tracing::warn!("the disk is full; gave up room that was kept for that"),
                Err(error) => tracing::error!(%error, "the room kept for a full disk can't be had"),
            }
            seen.gave_up = Some(Instant::now());
        }
    } else if free > PLENTY
        && let Some(path) = kept.find(|path| !path.exists())
        && let Err(error) = make(&path)
    {
        tracing::debug!(%error, "no room can be kept for when the disk is full");
        std::fs::remove_file(&path).ok();
        return nothing;
    }
    seen
}

/// Whoever fills the disk would take this too: it is given up once he has come to the end.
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
        assert!(!is_needed(0, after(7)), "somebody is filling it");
        assert!(!is_needed(LOW, after(LOW >> 20)));
        let just_now = Seen {
            gave_up: Some(Instant::now()),
            ..after(0)
        };
        assert!(!is_needed(0, just_now), "he may still be at work");
    }
}
