//! The fuzz target for backups.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::backup;
use hale_hostile::Parser;
use std::sync::LazyLock;

/// All fuzz targets of this crate.
pub const PARSERS: &[Parser] = &[Parser {
    name: "backup",
    seeds: || vec![BACKUP.clone()],
    feed: read_backup,
}];

/// A backup of a single-node cluster.
static BACKUP: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let dir = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(backup::tests::backup(dir.path()))
});

/// Checks that only the unmodified backup is accepted.
fn read_backup(bytes: &[u8]) {
    let mut entries = 0u64;
    let read = backup::read(bytes, |_| {
        entries += 1;
        Ok(())
    });
    if let Ok(backup) = read {
        assert_eq!(bytes, BACKUP.as_slice());
        assert_eq!(backup.report.entries, entries);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold_for;

    #[test]
    fn only_an_unmodified_backup_is_accepted() {
        hold_for(&PARSERS[0], 128);
    }
}
