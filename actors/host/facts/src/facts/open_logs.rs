//! `facts.open_logs`: logs that were deleted or rotated while the service had them open.

use super::{Facts, Read};
use hale_host::blocking;
use hale_host::files::log_name;
use hale_host::files::open::{self, Handle};
use serde::Serialize;
use std::path::Path;

const MAX_LOGS: usize = 20;

/// The logs that the service's processes still have open after their deletion or rotation.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OpenLogs {
    /// Up to 20 that it writes. New lines do not reach the current log.
    pub stale_writes: Vec<StaleLog>,
    /// Up to 20 that it reads, although a new log with content has replaced them and it has not
    /// opened that one.
    pub stale_reads: Vec<StaleLog>,
}

/// A deleted or rotated log that is open.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StaleLog {
    /// Its path, or its last one.
    pub path: String,
    /// The process that has it open.
    pub pid: i32,
    /// Whether it was deleted.
    pub is_deleted: bool,
    /// The bytes between the process's position and the end of the file.
    pub unread_bytes: u64,
}

pub(super) async fn read(facts: &Facts) -> Read<OpenLogs> {
    let pids = super::process::pids(facts).await?;
    blocking(move || Ok(Some(stale(&open::of(pids)?)))).await?
}

fn stale(handles: &[Handle]) -> OpenLogs {
    let mut logs = OpenLogs::default();
    for handle in handles {
        let Some(current) = current_path(handle) else {
            continue;
        };
        let log = StaleLog {
            path: handle.path.clone(),
            pid: handle.pid,
            is_deleted: handle.is_deleted,
            unread_bytes: handle.unread_bytes,
        };
        let is_followed = || handles.iter().any(|h| h.path == current && !h.is_deleted);
        if handle.writes() {
            logs.stale_writes.push(log);
        } else if !is_followed() && Path::new(current).metadata().is_ok_and(|m| m.len() > 0) {
            logs.stale_reads.push(log);
        }
    }
    logs.stale_writes.truncate(MAX_LOGS);
    logs.stale_reads.truncate(MAX_LOGS);
    logs
}

/// Returns the path of the current log, if the handle is for a deleted or rotated one.
fn current_path(handle: &Handle) -> Option<&str> {
    if !log_name::is_any_log(&handle.path) || handle.is_random_access() {
        return None;
    }
    let rotated = log_name::before_rotation(&handle.path);
    if handle.is_deleted {
        return rotated.or(Some(&handle.path));
    }
    // Some programs write directly to a file with today's date. Rotation leaves a successor.
    let is_dated = |log: &str| handle.path.len() > log.len() + ".old".len();
    rotated.filter(|log| !is_dated(log) || Path::new(log).is_file() && !Path::new(log).is_symlink())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::test_files::create;
    use std::fs::{self, File};

    #[test]
    fn a_rotated_log_is_stale_until_its_successor_is_open() {
        let root = tempfile::tempdir().unwrap();
        let now = || {
            let mut handles = open::of([std::process::id() as i32]).unwrap();
            handles.retain(|handle| Path::new(&handle.path).starts_with(root.path()));
            let logs = stale(&handles);
            let unread: Vec<u64> = logs.stale_reads.iter().map(|l| l.unread_bytes).collect();
            (logs.stale_writes.len(), unread)
        };
        let append = |path: &str| File::options().append(true).open(path).unwrap();
        let path = create(root.path(), "shop.log", b"one\n", 0);
        let _dated = append(&create(root.path(), "web.log.2026-01-31", b"", 0));
        let _open = (append(&path), File::open(&path).unwrap());
        assert_eq!(now(), (0, vec![]));
        fs::rename(&path, format!("{path}.1")).unwrap();
        assert_eq!(now(), (1, vec![]));
        fs::write(&path, "two\n").unwrap();
        assert_eq!(now(), (1, vec![4]));
        let _successor = File::open(&path).unwrap();
        assert_eq!(now(), (1, vec![]));
    }
}
