//! Reserved disk space that the node releases when its disk is full. A run that frees space must
//! first take a lease and write its journal, and both need space on that same disk.

use hale_host::proc::system::file_system;
use rustix::fs::{FallocateFlags, StatVfs, fallocate};
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// There are 2 files because the process that fills the disk may still be writing when the first is
/// released, and use up that space too.
const FILE_NAMES: [&str; 2] = ["ballast", "ballast.last"];
/// Size of each file: 1.5 times the space that the ledger keeps free.
pub const FILE_BYTES: u64 = 48 << 20;
/// With less free space than this, the ledger soon rejects writes.
pub const RELEASE_BELOW_BYTES: u64 = 40 << 20;
/// Ballast is created only above this much free space, so that it does not starve the host's
/// services. What remains is more than the 96 MiB below which the node pages for its own disk.
pub const RESERVE_ABOVE_BYTES: u64 = 160 << 20;
/// The shortest interval between checks of the free space, and what a fast writer adds in it.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const MIB_PER_CHECK: u64 = 128;
/// Delay before the next check when the ballast cannot be created.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// Minimum delay between releasing the first file and the second.
const RELEASE_DELAY: Duration = Duration::from_secs(2);

/// Maintains the ballast of a data directory until it is dropped.
pub struct Ballast(JoinHandle<()>);

impl Ballast {
    /// Creates the ballast if there is enough space, and starts monitoring the disk.
    pub fn start(dir: &Path) -> Self {
        let dir = dir.to_owned();
        let mut last = adjust(&dir, DiskState::default());
        Self(tokio::spawn(async move {
            loop {
                match last.free {
                    Some(free) => hale_support::next_tick(check_interval(free)).await,
                    None => tokio::time::sleep(RETRY_DELAY).await,
                }
                last = adjust(&dir, last);
            }
        }))
    }
}

impl Drop for Ballast {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Returns an interval in which the disk cannot fill. A power of 2 shares the wake-ups of other tasks.
fn check_interval(free_mib: u64) -> Duration {
    let intervals = u32::try_from(free_mib / MIB_PER_CHECK).unwrap_or(u32::MAX);
    (CHECK_INTERVAL * (1 << intervals.max(1).ilog2())).min(hale_support::IDLE_INTERVAL)
}

/// The result of the last check.
#[derive(Debug, Clone, Copy, Default)]
struct DiskState {
    /// Free space in MiB; `None` if the ballast is unavailable.
    free: Option<u64>,
    /// When a file was last released.
    released_at: Option<Instant>,
}

/// Releases or creates one ballast file, depending on the free space.
fn adjust(dir: &Path, previous: DiskState) -> DiskState {
    let unavailable = DiskState::default();
    let Ok(disk) = file_system(dir) else {
        return unavailable;
    };
    let free = free_bytes(&disk);
    let mut state = DiskState {
        free: Some(free >> 20),
        ..previous
    };
    let mut files = FILE_NAMES.iter().map(|name| dir.join(name));
    if should_release(free, previous) {
        if let Some(path) = files.find(|path| path.exists()) {
            match std::fs::remove_file(&path) {
                Ok(()) => tracing::warn!("the disk is full; released reserved space"),
                Err(error) => tracing::error!(%error, "failed to release reserved disk space"),
            }
            state.released_at = Some(Instant::now());
        }
    } else if free > RESERVE_ABOVE_BYTES
        && let Some(path) = files.find(|path| !path.exists())
        && let Err(error) = allocate(&path)
    {
        tracing::debug!(%error, "failed to reserve disk space");
        std::fs::remove_file(&path).ok();
        return unavailable;
    }
    state
}

/// Returns whether to release a file. Waits until the free space has stopped changing, because an
/// active writer would use up the released space too.
fn should_release(free: u64, previous: DiskState) -> bool {
    let is_due = previous
        .released_at
        .is_none_or(|at| at.elapsed() >= RELEASE_DELAY);
    free < RELEASE_BELOW_BYTES && is_due && previous.free.is_none_or(|b| b == free >> 20)
}

/// Returns the free bytes on the disk of a directory.
pub fn free_space(dir: &Path) -> Option<u64> {
    file_system(dir).ok().map(|disk| free_bytes(&disk))
}

fn free_bytes(disk: &StatVfs) -> u64 {
    disk.f_bavail.saturating_mul(disk.f_frsize)
}

fn allocate(path: &Path) -> io::Result<()> {
    let file = File::create(path)?;
    fallocate(&file, FallocateFlags::empty(), 0, FILE_BYTES)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballast_is_released_only_after_the_disk_stops_filling() {
        let dir = tempfile::tempdir().unwrap();
        let files = || {
            FILE_NAMES
                .iter()
                .filter(|name| dir.path().join(name).exists())
        };
        let mut state = adjust(dir.path(), DiskState::default());
        state = adjust(dir.path(), state);
        let disk = file_system(dir.path()).unwrap();
        let has_plenty = free_bytes(&disk) + 2 * FILE_BYTES > RESERVE_ABOVE_BYTES + FILE_BYTES;
        assert_eq!(files().count() == 2, state.free.is_some() && has_plenty);
        for name in files() {
            let file = std::fs::metadata(dir.path().join(name)).unwrap();
            assert_eq!(file.len(), FILE_BYTES);
        }
        let after = |free: u64| DiskState {
            free: Some(free),
            released_at: None,
        };
        assert!(should_release(
            RELEASE_BELOW_BYTES - 1,
            after((RELEASE_BELOW_BYTES - 1) >> 20)
        ));
        assert!(
            should_release(0, DiskState::default()),
            "the node starts on a full disk"
        );
        assert!(!should_release(0, after(7)), "the disk is still filling");
        assert!(!should_release(
            RELEASE_BELOW_BYTES,
            after(RELEASE_BELOW_BYTES >> 20)
        ));
        let just_now = DiskState {
            released_at: Some(Instant::now()),
            ..after(0)
        };
        assert!(
            !should_release(0, just_now),
            "the writer may still be active"
        );
    }
}
