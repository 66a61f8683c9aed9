//! `facts.space`: how much of its file system one file or directory takes.

use super::{Facts, Read};
use hale_host::blocking;
use hale_host::files::holds::{self, Hold};
use hale_host::files::{Entry, Scan, open, protection};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::Path;

const MAX_DEPTH: usize = 24;

/// The space that the file or directory at `facts.disk.path` takes.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Space {
    /// The space that its files take.
    pub bytes: u64,
    /// Whether they explain the incident: they are on its file system, and take a third of the
    /// used space or half as much as the largest directory.
    pub is_significant: bool,
    /// Whether a process has one of them open.
    pub is_open: bool,
    /// The [protection](safety.md#protected-files) of one of the files, or a note in the directory or
    /// its parent that asks to keep them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// Whether the scan saw every file. It stops after 100,000 entries or 1.5 s.
    pub is_complete: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Space> {
    let Some(disk) = facts.disk().await?.cloned() else {
        return Ok(None);
    };
    let protected = facts.protected();
    blocking(move || {
        let path = Path::new(&disk.path);
        let scan = Scan::of(path, MAX_DEPTH);
        let bytes = scan.files().map(Entry::bytes).sum();
        let open: BTreeSet<_> = open::all()?.iter().map(|handle| handle.id).collect();
        let is_open = scan.files().any(|file| open.contains(&file.id()));
        // The entries' paths are free of links, unlike `path`.
        let directories: BTreeSet<_> = scan
            .files()
            .filter_map(|f| Path::new(&f.path).parent())
            .collect();
        let explicit = directories
            .iter()
            .find_map(|d| protection::of(d, &protected));
        Ok(Some(Space {
            bytes,
            is_significant: disk.is_significant(bytes),
            is_open,
            hold: explicit.or_else(|| holds::of_directory(path, &Scan::of(path, 1).entries)),
            is_complete: scan.is_complete,
        }))
    })
    .await?
}
