//! Read-only inspection of files: what a directory contains, who has a file open, and whether it
//! must be kept. Every function that is not async blocks. None follows a symbolic link inside a
//! directory that it scans, or changes a file's access time.

pub mod holds;
pub mod log_name;
pub mod logrotate;
pub mod open;
pub mod protection;
pub mod usage;

use crate::path::{self, Access, Last};
use crate::{Optional, ReadError};
use std::collections::VecDeque;
use std::fs::Metadata;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// The limits of one scan.
const MAX_ENTRIES: usize = 100_000;
const SCAN_TIMEOUT: Duration = Duration::from_millis(1500);

/// A file's device and inode.
pub type FileId = (u64, u64);

/// An entry of a directory.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The absolute path.
    pub path: String,
    /// The entry's own metadata, not that of a link's target.
    pub metadata: Metadata,
    /// Whether every account that influenced the scanned path could remove the entry itself.
    /// `path` no longer shows their links, so a clean-up may be given only such entries.
    pub is_removable: bool,
}

impl Entry {
    /// Returns the last component of the path.
    pub fn name(&self) -> &str {
        name(&self.path)
    }

    /// Returns the device and inode.
    pub fn id(&self) -> FileId {
        (self.metadata.dev(), self.metadata.ino())
    }

    /// Returns the space that it takes, which is less than the length of a sparse file.
    pub fn bytes(&self) -> u64 {
        self.metadata.blocks().saturating_mul(512)
    }

    /// Returns the seconds since it was last written.
    pub fn age_seconds(&self) -> u64 {
        seconds_since(self.metadata.modified())
    }

    /// Returns whether it was read in the last day, well after it was written.
    pub fn was_read_recently(&self) -> bool {
        let read = seconds_since(self.metadata.accessed());
        read < 86_400 && read + 600 < self.age_seconds()
    }
}

fn seconds_since(time: std::io::Result<SystemTime>) -> u64 {
    let elapsed = time.ok().and_then(|time| time.elapsed().ok());
    elapsed.map_or(0, |elapsed| elapsed.as_secs())
}

/// Returns the last component of a path.
pub fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The contents of a directory tree.
#[derive(Debug, Clone, Default)]
pub struct Scan {
    /// The entries, shallowest first.
    pub entries: Vec<Entry>,
    /// Whether every directory could be read within the limits.
    pub is_complete: bool,
}

impl Scan {
    /// Lists `depth` levels of a directory without leaving its file system. A file lists itself,
    /// and a missing path is empty.
    pub fn of(root: &Path, depth: usize) -> Self {
        Self::within(root, depth, MAX_ENTRIES)
    }

    fn within(root: &Path, depth: usize, max_entries: usize) -> Self {
        let mut scan = Self {
            entries: vec![],
            is_complete: true,
        };
        let found = path::resolve(root, Last::Enter);
        let is_unreadable = |e| !ReadError::io(root.display(), e).is_absent();
        scan.is_complete = !found.as_ref().is_err_and(is_unreadable);
        let Some((top, found)) = found
            .ok()
            .and_then(|f| Some((f.metadata().ok()?.clone(), f)))
        else {
            return scan;
        };
        if !top.is_dir() {
            scan.add(&found.path(), top, |access| found.require(access).is_ok());
            return scan;
        }
        let deadline = Instant::now() + SCAN_TIMEOUT;
        let mut queue = VecDeque::from([(root.to_owned(), 1)]);
        while let Some((given, level)) = queue.pop_front() {
            let last = if level == 1 { Last::Enter } else { Last::Keep };
            let opened = path::resolve(&given, last).and_then(|d| Ok((d.entries()?, d)));
            let Ok((listing, directory)) = opened else {
                scan.is_complete = false;
                continue;
            };
            let real = directory.path();
            for entry in listing {
                if scan.entries.len() >= max_entries || Instant::now() > deadline {
                    scan.is_complete = false;
                    return scan;
                }
                let (name, Ok(metadata)) = (entry.file_name(), entry.metadata()) else {
                    continue;
                };
                if metadata.is_dir() && metadata.dev() == top.dev() && level < depth {
                    queue.push_back((given.join(&name), level + 1));
                }
                let permits = |access| directory.require_entry(&name, access).is_ok();
                scan.add(&real.join(&name), metadata, permits);
            }
        }
        scan
    }

    /// Adds an entry, unless it may not be read, or its name is not text and so cannot be passed to
    /// a step.
    fn add(&mut self, path: &Path, metadata: Metadata, permits: impl Fn(Access) -> bool) {
        if metadata.is_file() && !permits(Access::Read) {
            self.is_complete = false;
        } else if let Some(path) = path.to_str().map(str::to_owned) {
            let is_removable = permits(Access::Replace);
            self.entries.push(Entry {
                path,
                metadata,
                is_removable,
            });
        }
    }

    /// Returns the regular files that a clean-up may be given.
    pub fn removable_files(&self) -> impl Iterator<Item = &Entry> {
        self.files().filter(|file| file.is_removable)
    }

    /// Returns the regular files.
    pub fn files(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|e| e.metadata.is_file())
    }
}

/// Returns up to `length` bytes of a regular file from `offset`, or `None` if it is unreadable.
pub fn read_at(path: impl AsRef<Path>, offset: u64, length: usize) -> Option<Vec<u8>> {
    let file = path::open(path).ok()?;
    let size = file.metadata().ok()?.len();
    let mut bytes = vec![0; size.saturating_sub(offset).min(length as u64) as usize];
    let count = file.read_at(&mut bytes, offset).ok()?;
    bytes.truncate(count);
    Some(bytes)
}

/// Returns the last `length` bytes of a regular file.
pub fn read_end(path: impl AsRef<Path>, length: usize) -> Option<Vec<u8>> {
    let size = path::metadata(&path).ok()?.len();
    read_at(path, size.saturating_sub(length as u64), length)
}

/// Returns a configuration file without its `#` comments. A missing file is empty.
pub fn read_config(path: impl AsRef<Path>) -> Result<String, ReadError> {
    let text = path::read_to_string(&path).map_err(|e| ReadError::io(path.as_ref().display(), &e));
    let text = text.optional()?.unwrap_or_default();
    let lines = text.lines().filter_map(|line| line.split('#').next());
    Ok(lines.collect::<Vec<_>>().join("\n"))
}

/// Returns the regular files that match a pattern, each as [`read_config`] does.
pub fn read_configs(pattern: &str) -> Result<Vec<String>, ReadError> {
    let paths = expand(Path::new(pattern)).into_iter();
    paths
        .filter(|path| path.is_file())
        .map(read_config)
        .collect()
}

/// Returns the paths that match a pattern with wildcards in its last component, in order.
pub fn expand(pattern: &Path) -> Vec<PathBuf> {
    let wanted = pattern.file_name().unwrap_or_default().to_string_lossy();
    let entries = pattern.parent().and_then(|parent| path::list(parent).ok());
    let entries = entries.into_iter().flatten().take(MAX_ENTRIES);
    let is_match = |path: &PathBuf| glob_match::glob_match(&wanted, name(&path.to_string_lossy()));
    let mut paths: Vec<PathBuf> = entries.filter(is_match).collect();
    paths.sort();
    paths
}

/// Creates a file and its directories, last written `age_days` ago.
#[cfg(test)]
pub(crate) fn create(root: &Path, name: &str, content: &[u8], age_days: u64) -> String {
    use std::fs::{self, File};
    let path = root.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, content).unwrap();
    let time = SystemTime::now() - Duration::from_secs(age_days * 86_400);
    let times = fs::FileTimes::new().set_modified(time).set_accessed(time);
    File::open(&path).unwrap().set_times(times).unwrap();
    path.to_str().unwrap().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_stops_at_its_depth_and_follows_no_link() {
        let root = tempfile::tempdir().unwrap();
        for name in ["a", "one/b", "one/two/c"] {
            create(root.path(), name, b"x", 0);
        }
        std::os::unix::fs::symlink("/etc", root.path().join("link")).unwrap();
        let scan = Scan::of(root.path(), 2);
        let names: Vec<&str> = scan.files().map(Entry::name).collect();
        assert_eq!((names, scan.is_complete), (vec!["a", "b"], true));
        assert!(!Scan::within(root.path(), 9, 3).is_complete);
    }

    #[test]
    fn reading_a_sample_does_not_count_as_a_recent_read() {
        let root = tempfile::tempdir().unwrap();
        let path = create(root.path(), "core", b"0123456789", 3);
        assert_eq!(read_end(&path, 4).unwrap(), b"6789");
        assert!(!Scan::of(Path::new(&path), 1).entries[0].was_read_recently());
    }
}
