//! Detects cheaply that files may have changed. The result only decides when they are read again,
//! so one `lstat` per path suffices. Everything here blocks.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

type Stamp = Option<(u64, u64, i64, i64)>;

/// Some paths, each with its state when it was added.
#[derive(Debug, Clone, Default)]
pub struct Watch(BTreeMap<PathBuf, Stamp>);

fn stamp(path: &Path) -> Stamp {
    let found = std::fs::symlink_metadata(path).ok()?;
    Some((found.ino(), found.len(), found.ctime(), found.ctime_nsec()))
}

impl Watch {
    /// Adds a path, which need not exist. Call this before reading it.
    pub fn add(&mut self, path: &Path) {
        self.0.entry(path.to_owned()).or_insert_with(|| stamp(path));
    }

    /// Returns whether one of the paths has changed since it was added.
    pub fn has_changed(&self) -> bool {
        self.0.iter().any(|(path, known)| stamp(path) != *known)
    }
}
