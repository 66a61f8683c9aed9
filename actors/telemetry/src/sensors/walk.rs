//! Measures the disk usage of a directory tree within a budget.

use crate::consumers::Directory;
use hale_host::path::{self, Last};
use std::collections::{HashMap, VecDeque};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Deeper directories count toward their ancestor at this depth.
const MAX_DEPTH: usize = 12;
/// The unit of `st_blocks`, regardless of the file system's block size.
const BLOCK_BYTES: u64 = 512;

/// The limits of a walk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Budget {
    /// The maximum number of entries.
    pub entries: usize,
    /// The time limit.
    pub time: Duration,
}

/// The result of a walk.
#[derive(Debug, Default)]
pub(crate) struct Walk {
    /// The disk usage of the files.
    pub bytes: u64,
    /// The number of files.
    pub files: u64,
    /// Each directory, excluding its subdirectories.
    pub directories: Vec<Directory>,
    /// Whether the walk finished within its budget.
    pub complete: bool,
}

/// Walks each root in turn, breadth first, without following links or leaving a root's file
/// system. A directory reached from two roots is counted once.
pub(crate) fn walk(roots: &[PathBuf], budget: Budget) -> Walk {
    let mut out = Walk {
        complete: true,
        ..Walk::default()
    };
    let deadline = Instant::now() + budget.time;
    let mut left = budget.entries;
    let mut seen = HashMap::new();
    for root in roots {
        let Ok(meta) = path::metadata(root) else {
            continue;
        };
        let mut queue = VecDeque::from([(root.clone(), 0, None)]);
        while let Some((path, depth, above)) = queue.pop_front() {
            if left == 0 || Instant::now() >= deadline {
                out.complete = false;
                return out;
            }
            if seen.insert(path.clone(), ()).is_none() {
                let at = above.unwrap_or_else(|| out.begin(&path));
                let children = out.enter(&path, at, meta.dev(), &mut left);
                let is_one = above.is_some() || depth >= MAX_DEPTH || are_shards(&children);
                let above = is_one.then_some(at);
                queue.extend(children.into_iter().map(|child| (child, depth + 1, above)));
            }
        }
    }
    out
}

/// Returns whether directories are shards named `0` to `fff`, which count as one directory.
fn are_shards(directories: &[PathBuf]) -> bool {
    let is_shard = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.len() <= 3 && name.bytes().all(|b| b.is_ascii_hexdigit())
    };
    directories.len() > 1 && directories.iter().all(is_shard)
}

impl Walk {
    fn begin(&mut self, path: &Path) -> usize {
        self.directories.push(Directory {
            path: path.to_string_lossy().into_owned(),
            bytes: 0,
            files: 0,
            largest: None,
        });
        self.directories.len() - 1
    }

    /// Counts a directory's files, and returns its subdirectories.
    fn enter(&mut self, path: &Path, at: usize, device: u64, left: &mut usize) -> Vec<PathBuf> {
        let mut found = vec![];
        let Ok(entries) = path::resolve(path, Last::Enter).and_then(|found| found.entries()) else {
            return found;
        };
        for entry in entries {
            if *left == 0 {
                self.complete = false;
                return found;
            }
            *left -= 1;
            // This does not follow links.
            let Ok(meta) = entry.metadata() else { continue };
            if meta.is_dir() {
                if meta.dev() == device {
                    found.push(path.join(entry.file_name()));
                }
                continue;
            }
            let bytes = meta.blocks() * BLOCK_BYTES;
            self.bytes += bytes;
            self.files += 1;
            let Some(directory) = self.directories.get_mut(at) else {
                continue;
            };
            directory.bytes += bytes;
            directory.files += 1;
            if directory
                .largest
                .as_ref()
                .is_none_or(|(_, most)| bytes > *most)
            {
                let name = entry.file_name().to_string_lossy().into_owned();
                directory.largest = Some((name, bytes));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AMPLE_BUDGET: Budget = Budget {
        entries: 10_000,
        time: Duration::from_secs(10),
    };

    #[test]
    fn a_sharded_cache_counts_as_one_directory() {
        let root = tempfile::tempdir().unwrap();
        for shard in ["0/a", "7/3f", "e/b"] {
            let shard = root.path().join("cache").join(shard);
            std::fs::create_dir_all(&shard).unwrap();
            std::fs::write(shard.join("page"), vec![1; 10_000]).unwrap();
        }
        std::fs::create_dir(root.path().join("db")).unwrap();
        std::fs::write(root.path().join("db/table"), vec![1; 10_000]).unwrap();
        let seen = walk(&[root.path().to_owned()], AMPLE_BUDGET);
        let files = |name: &str| {
            let mut all = seen.directories.iter();
            all.find(|d| d.path.ends_with(name)).map(|d| d.files)
        };
        assert_eq!(
            (files("/cache"), files("/db"), files("/0")),
            (Some(3), Some(1), None)
        );
    }

    #[test]
    fn a_walk_finds_the_largest_directory_and_follows_no_link() {
        let root = tempfile::tempdir().unwrap();
        let deep = root.path().join("a/b/pg_wal");
        std::fs::create_dir_all(&deep).unwrap();
        std::fs::write(deep.join("0001"), vec![1; 300_000]).unwrap();
        std::fs::write(root.path().join("small"), vec![1; 10_000]).unwrap();
        std::os::unix::fs::symlink("/", root.path().join("loop")).unwrap();
        let walked = walk(&[root.path().to_owned(), deep.clone()], AMPLE_BUDGET);
        assert!(
            walked.complete && walked.bytes >= 310_000 && walked.files == 3,
            "{walked:?}"
        );
        let top = crate::consumers::of_directories(walked.directories, 1);
        assert_eq!(top[0].name, deep.to_string_lossy());
        assert!(top[0].text.starts_with("WAL files "));
    }

    #[test]
    fn a_walk_over_budget_is_incomplete() {
        let root = tempfile::tempdir().unwrap();
        for i in 0..50 {
            std::fs::write(root.path().join(i.to_string()), "x").unwrap();
        }
        let walked = walk(
            &[root.path().to_owned()],
            Budget {
                entries: 10,
                ..AMPLE_BUDGET
            },
        );
        assert!(!walked.complete && walked.files == 10);
    }
}
