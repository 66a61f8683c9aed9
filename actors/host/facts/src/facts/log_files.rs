//! `facts.log_files`: the uncompressed logs that take space in a directory.

use super::{Facts, Read};
use hale_host::blocking;
use hale_host::files::holds::{self, Hold, Reason};
use hale_host::files::logrotate::Retention;
use hale_host::files::open::{self, Handle};
use hale_host::files::{Entry, Scan, log_name, protection};
use serde::Serialize;
use std::cmp::Reverse;
use std::path::{Path, PathBuf};

/// The limits of the lists of files, and of the reasons to keep files.
pub(super) const MAX_FILES: usize = 200;
pub(super) const MAX_HOLDS: usize = 10;
const MIN_BYTES: u64 = 128 << 10;
const OVERSIZED_BYTES: u64 = 16 << 20;
/// A longer retention is a policy. Distributions keep some logs for 12 months by default.
const MAX_RETENTION_DAYS: u64 = 399;

/// The uncompressed logs in the directory `facts.disk.path` and its subdirectories, one level
/// deep. The target's `log_names` replaces the usual names. A file that must be kept appears only
/// in `holds`.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LogFiles {
    /// The current logs of 16 MiB or more, largest first.
    pub oversized: Vec<String>,
    /// The logs that no process writes any more: rotated ones, and oversized ones that have not
    /// changed for a day. The two lists have at most 200 paths together.
    pub closed: Vec<String>,
    /// The space that the files in both lists take.
    pub bytes: u64,
    /// Whether they explain the incident, as in `facts.space`.
    pub is_significant: bool,
    /// Up to 10 files that must be kept: audit trails, business records, data that is named like a
    /// log, logs that an operator has open or that logrotate keeps for over 13 months. A note or
    /// marker, or a database's file, protects the whole directory.
    pub holds: Vec<Hold>,
    /// Whether the scan saw every file. Otherwise it may have missed a hold, and the lists are empty.
    pub is_complete: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<LogFiles> {
    let Some(disk) = facts.disk().await?.cloned() else {
        return Ok(None);
    };
    let names = facts
        .target()
        .text("log_names")
        .unwrap_or(log_name::USUAL)
        .to_owned();
    let protected = facts.protected();
    blocking(move || {
        let mut logs = list(
            Path::new(&disk.path),
            &names,
            &open::all()?,
            &Retention::of_host()?,
            &protected,
        );
        logs.is_significant = disk.is_significant(logs.bytes);
        Ok(Some(logs))
    })
    .await?
}

fn list(
    directory: &Path,
    names: &str,
    open: &[Handle],
    retention: &Retention,
    protected: &[PathBuf],
) -> LogFiles {
    let scan = Scan::of(directory, 2);
    let below = Scan::of(directory, 4);
    let hold = holds::of_directory(directory, &scan.entries);
    let hold = hold.or_else(|| holds::of_data_store(&below.entries));
    let mut logs = LogFiles {
        holds: hold.into_iter().collect(),
        is_complete: scan.is_complete && below.is_complete,
        ..LogFiles::default()
    };
    if !logs.holds.is_empty() || !logs.is_complete {
        return logs;
    }
    let mut files: Vec<&Entry> = scan
        .removable_files()
        .filter(|f| is_candidate(f, names))
        .collect();
    files.sort_by_key(|file| Reverse(file.bytes()));
    for file in files.into_iter().take(MAX_FILES) {
        let handles: Vec<&Handle> = open.iter().filter(|h| h.id == file.id()).collect();
        let explicit = protection::of(&file.path, protected).map(|hold| hold.reason);
        if let Some(reason) = explicit.or_else(|| reason_to_keep(file, &handles, retention)) {
            logs.holds.push(Hold::new(&file.path, reason));
            continue;
        }
        let is_past =
            log_name::before_rotation(&file.path).is_some() || file.age_seconds() > 86_400;
        match is_past && !handles.iter().any(|handle| handle.writes()) {
            true => logs.closed.push(file.path.clone()),
            false if file.bytes() >= OVERSIZED_BYTES => logs.oversized.push(file.path.clone()),
            false => continue,
        }
        logs.bytes += file.bytes();
    }
    logs.holds.truncate(MAX_HOLDS);
    logs
}

fn is_candidate(file: &Entry, names: &str) -> bool {
    match log_name::before_rotation(&file.path) {
        Some(log) => file.bytes() >= MIN_BYTES && log_name::is_log(log, names),
        None => file.bytes() >= OVERSIZED_BYTES && log_name::is_log(&file.path, names),
    }
}

fn reason_to_keep(file: &Entry, handles: &[&Handle], retention: &Retention) -> Option<Reason> {
    let log = log_name::before_rotation(&file.path).unwrap_or(&file.path);
    if let Some(reason) = holds::by_name(log) {
        Some(reason)
    } else if retention.days(log) > MAX_RETENTION_DAYS {
        Some(Reason::Retention)
    } else if handles.iter().any(|h| h.is_random_access()) {
        Some(Reason::NotALog)
    } else if handles.iter().any(|h| !h.writes() && h.is_interactive()) {
        Some(Reason::InUse)
    } else {
        holds::by_content(&file.path, !handles.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::test_files::create;

    #[test]
    fn logs_are_listed_unless_they_must_be_kept() {
        let root = tempfile::tempdir().unwrap();
        let text = b"INFO order sent\n".repeat(1 << 20);
        let file = |name, length: usize| create(root.path(), name, &text[..length], 0);
        let (current, rotated) = (file("shop.log", text.len()), file("shop.log.1", 1 << 18));
        file("small.log", 1 << 18);
        file("orders.db.1", 1 << 18);
        file("audit.log.1", 1 << 20);
        file("calls/calls.log.1", 1 << 19);
        let store = file("store.log.1", 1 << 18);
        let _store = std::fs::File::options()
            .read(true)
            .write(true)
            .open(store)
            .unwrap();
        let open = open::of([std::process::id() as i32]).unwrap();
        let rule = format!(
            "{}/calls/*.log {{\nyearly\nrotate 10\n}}",
            root.path().display()
        );
        let list = || {
            list(
                root.path(),
                log_name::USUAL,
                &open,
                &Retention::parse(&rule),
                &[],
            )
        };

        let logs = list();
        assert_eq!(
            (logs.oversized, logs.closed),
            (vec![current], vec![rotated])
        );
        let reasons: Vec<Reason> = logs.holds.iter().map(|hold| hold.reason).collect();
        assert_eq!(
            reasons,
            [Reason::AuditTrail, Reason::Retention, Reason::NotALog]
        );

        file("MANIFEST-000004", 1);
        assert_eq!((list().bytes, list().oversized), (0, vec![]));
    }
}
