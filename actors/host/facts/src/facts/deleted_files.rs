//! `facts.deleted_files`: files that take space only because a process still has them open.

use super::log_files::{MAX_FILES, MAX_HOLDS};
use super::{Facts, Read};
use hale_host::blocking;
use hale_host::files::holds::Hold;
use hale_host::files::open::{self, Handle};
use serde::Serialize;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const MIN_BYTES: u64 = 1 << 20;

/// The deleted files of 1 MiB or more that are still open on the file system of `facts.disk`.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeletedFiles {
    /// The logs among them that are only written, largest first; at most 200.
    pub logs: Vec<DeletedLog>,
    /// The space that those logs take.
    pub bytes: u64,
    /// Whether they explain the incident, as in `facts.space`.
    pub is_significant: bool,
    /// The largest 10 of the others. Their process may need them, or they can still be recovered.
    pub holds: Vec<Hold>,
}

/// A deleted log.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeletedLog {
    /// Its last path.
    pub path: String,
    /// A descriptor for it, as `/proc/PID/fd/N`.
    pub descriptor: String,
    /// The name of the process that writes it.
    pub process: String,
    /// That process's unit, or an empty string.
    pub unit: String,
}

pub(super) async fn read(facts: &Facts) -> Read<DeletedFiles> {
    let Some(disk) = facts.disk().await?.cloned() else {
        return Ok(None);
    };
    let protected = facts.protected();
    blocking(move || {
        let mut all = open::all()?;
        all.retain(|h| h.is_deleted && h.bytes >= MIN_BYTES && is_on(h, disk.device));
        all.sort_by_key(|handle| (std::cmp::Reverse(handle.bytes), !handle.writes()));
        let (mut files, mut seen) = (DeletedFiles::default(), BTreeSet::new());
        for handle in all
            .iter()
            .filter(|handle| seen.insert(handle.id))
            .take(MAX_FILES)
        {
            match handle.hold(&all, &protected) {
                Some(reason) => files.holds.push(Hold::new(&handle.path, reason)),
                None if handle.writes() => {
                    files.bytes += handle.bytes;
                    files.logs.push(describe(handle));
                }
                None => {}
            }
        }
        files.holds.truncate(MAX_HOLDS);
        files.is_significant = disk.is_significant(files.bytes);
        Ok(Some(files))
    })
    .await?
}

/// On overlayfs, only directories have the device number of the file system.
pub(super) fn is_on(handle: &Handle, device: u64) -> bool {
    let mut directories = Path::new(&handle.path).ancestors().skip(1);
    handle.id.0 == device
        || directories
            .find_map(|d| d.metadata().ok())
            .is_some_and(|m| m.dev() == device)
}

fn describe(handle: &Handle) -> DeletedLog {
    let process = hale_host::proc::of(handle.pid);
    DeletedLog {
        path: handle.path.clone(),
        descriptor: handle.link.clone(),
        process: process.name().unwrap_or_default(),
        unit: hale_host::belonging::unit_of(handle.pid).unwrap_or_default(),
    }
}
