//! Finds the data files that a process has open for writing.

use crate::{Optional, ReadError};
use std::fs::Metadata;
use std::time::Duration;

/// The suffix that the kernel appends to the name of a deleted file (proc_pid_fd(5)).
const DELETED: &str = " (deleted)";
const MAX_MODIFICATION_AGE: Duration = Duration::from_secs(2);
/// Directories that hold no persistent data.
const NON_DATA_DIRS: [&str; 5] = ["/dev", "/run", "/proc", "/sys", "/var/log"];
/// Name fragments of disposable files: named and anonymous temporary files, logs, locks, and WAL
/// segments that PostgreSQL has removed itself.
const SCRATCH: [&str; 9] = [
    "tmp", "temp", "cache", ".log", ".out", ".lock", ".pid", "/#", "/pg_wal/",
];
/// Name fragments of logs, which are written continuously and never migrated.
const LOGS: [&str; 5] = ["_log", "-log", "/log/", "/logs/", ".err"];

/// Returns a deleted data file that a process still has open for writing.
pub fn deleted(pid: i32) -> Result<Option<String>, ReadError> {
    let kept = written(pid)?.filter(|(file, found)| keeps_data(file) && found.len() > 0);
    let mut gone = kept.filter_map(|(file, _)| file.strip_suffix(DELETED).map(str::to_owned));
    Ok(gone.next())
}

/// Returns a data file that a process has modified recently.
pub fn changing(pid: i32) -> Result<Option<String>, ReadError> {
    let is_log = |file: &str| {
        let name = file.to_ascii_lowercase();
        LOGS.iter().any(|part| name.contains(part))
    };
    let is_changing = |found: &Metadata| {
        let changed = found.modified().ok().and_then(|at| at.elapsed().ok());
        found.len() > 0 && changed.is_some_and(|since| since <= MAX_MODIFICATION_AGE)
    };
    let kept = written(pid)?.filter(|(file, _)| keeps_data(file) && !file.ends_with(DELETED));
    let mut changing = kept.filter(|(file, found)| !is_log(file) && is_changing(found));
    Ok(changing.next().map(|(file, _)| file))
}

/// Returns the regular files that a process has open for writing.
fn written(pid: i32) -> Result<impl Iterator<Item = (String, Metadata)>, ReadError> {
    let mut files = vec![];
    for fd in super::of(pid).descriptors().optional()?.iter().flatten() {
        let found = fd.regular_file()?.filter(|_| fd.is_writable());
        files.extend(fd.target.to_str().map(str::to_owned).zip(found));
    }
    Ok(files.into_iter())
}

/// Returns whether a file is in a directory that holds no persistent data.
pub fn is_outside_data(file: &std::path::Path) -> bool {
    NON_DATA_DIRS.iter().any(|root| file.starts_with(root))
}

fn keeps_data(file: &str) -> bool {
    let name = file.to_ascii_lowercase();
    file.starts_with('/')
        && file.matches('/').count() > 1
        && !is_outside_data(file.as_ref())
        && !SCRATCH.iter().any(|part| name.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_persistent_files_count_as_data() {
        assert!(keeps_data("/srv/shop/orders.db"));
        for file in [
            "/srv/shop/orders.log.1",
            "/var/tmp/a",
            "/srv/Cache/a",
            "/dev/shm/a",
            "/memfd:a",
            "socket:[1]",
        ] {
            assert!(!keeps_data(file), "{file}");
        }
    }

    #[test]
    fn a_file_that_is_written_to_is_found_until_it_is_closed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap().join("orders");
        let own = std::process::id() as i32;
        let name = path.to_str().unwrap();
        let found = || {
            written(own)
                .unwrap()
                .map(|(file, _)| file)
                .find(|f| f.starts_with(name))
        };
        let orders = fs::File::create(&path).unwrap();
        assert_eq!(found().as_deref(), Some(name));
        fs::remove_file(&path).unwrap();
        assert_eq!(found(), Some(format!("{name}{DELETED}")));
        drop(orders);
        assert_eq!(found(), None);
    }
}
