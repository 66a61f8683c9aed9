//! `facts.old_logs`: the compressed, rotated logs in a directory.

use super::log_files::{MAX_FILES, MAX_HOLDS};
use super::{Facts, Read};
use hale_host::blocking;
use hale_host::files::holds::{self, Hold, Reason};
use hale_host::files::logrotate::Retention;
use hale_host::files::{Entry, Scan, log_name, protection};
use serde::Serialize;
use std::cmp::Reverse;
use std::path::{Path, PathBuf};

const MIN_AGE_DAYS: u64 = 15;
/// Deleting a log that logrotate keeps for longer would override the administrator's policy.
const MAX_RETENTION_DAYS: u64 = 90;

/// The compressed, rotated logs that are at least 15 days old, in the directory `facts.disk.path`
/// and two levels below. A file that must be kept appears only in `holds`.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OldLogs {
    /// The oldest 200 of them.
    pub files: Vec<OldLog>,
    /// The space that all of them take.
    pub bytes: u64,
    /// Whether they explain the incident, as in `facts.space`.
    pub is_significant: bool,
    /// Up to 10 files that must be kept: audit, security and business records, archives, and logs
    /// that logrotate keeps for over 90 days. A note or marker, or a log that was read in the last
    /// day, protects the whole directory.
    pub holds: Vec<Hold>,
    /// Whether the scan saw every file. Otherwise it may have missed a hold, and `files` is empty.
    pub is_complete: bool,
}

/// A compressed log.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OldLog {
    /// Its path.
    pub path: String,
    /// The whole days since it was written.
    pub age_days: u64,
}

pub(super) async fn read(facts: &Facts) -> Read<OldLogs> {
    let Some(disk) = facts.disk().await?.cloned() else {
        return Ok(None);
    };
    let protected = facts.protected();
    blocking(move || {
        let mut logs = list(Path::new(&disk.path), &Retention::of_host()?, &protected);
        logs.is_significant = disk.is_significant(logs.bytes);
        Ok(Some(logs))
    })
    .await?
}

fn list(directory: &Path, retention: &Retention, protected: &[PathBuf]) -> OldLogs {
    let scan = Scan::of(directory, 3);
    let age_days = |file: &Entry| file.age_seconds() / 86_400;
    let old = scan
        .removable_files()
        .filter(|file| age_days(file) >= MIN_AGE_DAYS);
    let old = old.filter_map(|file| Some((file, log_name::before_compression(&file.path)?)));
    let mut old: Vec<_> = old
        .filter(|(_, log)| log_name::is_log(log, log_name::USUAL))
        .collect();
    old.sort_by_key(|(file, _)| Reverse(file.age_seconds()));
    let read = old.iter().find(|(file, _)| file.was_read_recently());
    let hold = read.map(|(file, _)| Hold::new(&file.path, Reason::InUse));
    let hold = hold.or_else(|| holds::of_directory(directory, &scan.entries));
    let mut logs = OldLogs {
        holds: hold.into_iter().collect(),
        is_complete: scan.is_complete,
        ..OldLogs::default()
    };
    if !logs.holds.is_empty() || !scan.is_complete {
        return logs;
    }
    for (file, log) in old {
        let reason = protection::of(&file.path, protected)
            .map(|hold| hold.reason)
            .or(holds::by_name(log))
            .or(holds::may_be_required(log).then_some(Reason::Records))
            .or((retention.days(log) > MAX_RETENTION_DAYS).then_some(Reason::Retention));
        if let Some(reason) = reason {
            logs.holds.push(Hold::new(&file.path, reason));
            continue;
        }
        logs.bytes += file.bytes();
        let (path, age_days) = (file.path.clone(), age_days(file));
        logs.files.push(OldLog { path, age_days });
    }
    logs.files.truncate(MAX_FILES);
    logs.holds.truncate(MAX_HOLDS);
    logs
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::test_files::create;
    use std::fs::{File, FileTimes};

    #[test]
    fn protected_logs_are_not_offered() {
        let root = tempfile::tempdir().unwrap();
        let [.., free] =
            ["a", "b", "c"].map(|d| create(&root.path().join(d), "x.log.2.gz", b"x", 40));
        create(root.path(), "a/.hale-keep", b"", 0);
        let logs = list(root.path(), &Retention::default(), &[root.path().join("b")]);
        assert_eq!((logs.files.len(), logs.holds.len()), (1, 2));
        assert_eq!(logs.files[0].path, free);
    }

    #[test]
    fn old_compressed_logs_are_listed_until_one_is_read() {
        let root = tempfile::tempdir().unwrap();
        let file = |name, age_days| create(root.path(), name, b"x", age_days);
        let path = file("shop.log.9.gz", 40);
        file("shop.log.2.gz", 14);
        file("dump.sql.1.gz", 40);
        file("auth.log.9.gz", 40);
        let logs = list(root.path(), &Retention::default(), &[]);
        assert_eq!(
            logs.files,
            [OldLog {
                path: path.clone(),
                age_days: 40
            }]
        );
        assert_eq!(logs.holds[0].reason, Reason::Records);

        let now = FileTimes::new().set_accessed(std::time::SystemTime::now());
        File::open(&path).unwrap().set_times(now).unwrap();
        let logs = list(root.path(), &Retention::default(), &[]);
        assert_eq!(
            (logs.files, logs.holds),
            (vec![], vec![Hold::new(&path, Reason::InUse)])
        );
    }
}
