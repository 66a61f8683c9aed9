//! Measures the disk usage of a directory tree within a budget.

use crate::path::{self, Last};
use std::collections::{HashMap, VecDeque};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Deeper directories count toward their ancestor at this depth.
const MAX_DEPTH: usize = 12;
/// The unit of `st_blocks`, regardless of the file system's block size.
const BLOCK_BYTES: u64 = 512;

/// Shorter than the decision actor's timeout, because a partial result is better than a late one.
pub const SEARCH_BUDGET: Budget = Budget {
    entries: 200_000,
    time: Duration::from_millis(1200),
};
/// A file that was written within this time may be what fills its disk.
const RECENT: Duration = Duration::from_mins(10);
/// Only this many of the largest files are asked for their age.
const MAX_DATED_FILES: usize = 100;
/// Directories that commonly grow. They are searched before the rest of a file system.
const COMMON_DIRECTORIES: [&str; 9] = [
    "/var/log",
    "/tmp",
    "/var/tmp",
    "/var/lib/postgresql",
    "/var/lib/docker/containers",
    "/var/spool",
    "/var/cache",
    "/var/lib",
    "/home",
];

/// The contents of one directory, excluding its subdirectories.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directory {
    /// Its path.
    pub path: String,
    /// The disk usage of its files.
    pub bytes: u64,
    /// The number of files.
    pub files: u64,
    /// The name and size of its largest file.
    pub largest: Option<(String, u64)>,
}

/// The limits of a walk.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The maximum number of entries.
    pub entries: usize,
    /// The time limit.
    pub time: Duration,
}

/// The result of a walk.
#[derive(Debug, Default)]
pub struct Walk {
    /// The disk usage of the files.
    pub bytes: u64,
    /// The number of files.
    pub files: u64,
    /// Each directory, excluding its subdirectories.
    pub directories: Vec<Directory>,
    /// Whether the walk finished within its budget.
    pub complete: bool,
}

/// Returns the roots for a search of `within`. Those known to grow come first, in case the budget
/// runs out.
pub fn search_order(within: &Path, known: impl Iterator<Item = PathBuf>) -> Vec<PathBuf> {
    let usual = COMMON_DIRECTORIES.iter().map(PathBuf::from);
    let mut roots: Vec<PathBuf> = known.chain(usual).collect();
    roots.retain(|path| path.starts_with(within) && same_file_system(path, within));
    roots.push(within.to_owned());
    roots
}

/// Returns the result of [`recent_in`] for the file system of `place`.
pub fn recently_written(place: &Path) -> Vec<(PathBuf, u64)> {
    let above = place.ancestors();
    let mount = above.take_while(|it| same_file_system(it, place)).last();
    let roots = search_order(mount.unwrap_or(place), std::iter::empty());
    recent_in(&walk(&roots, SEARCH_BUDGET).directories)
}

/// Returns the largest file of each directory, if it was written recently, with its size. The largest
/// comes first.
pub fn recent_in(directories: &[Directory]) -> Vec<(PathBuf, u64)> {
    let largest = |directory: &Directory| {
        let (name, bytes) = directory.largest.as_ref()?;
        Some((Path::new(&directory.path).join(name), *bytes))
    };
    let mut files = Vec::from_iter(directories.iter().filter_map(largest));
    files.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    files.truncate(MAX_DATED_FILES);

    let age = |file: &Path| path::metadata(file).map(|it| super::seconds_since(it.modified()));
    files.retain(|(file, _)| age(file).is_ok_and(|seconds| seconds <= RECENT.as_secs()));
    files
}

fn same_file_system(a: &Path, b: &Path) -> bool {
    let device = |p: &Path| path::metadata(p).map(|m| m.dev()).ok();
    device(a).is_some() && device(a) == device(b)
}

/// Walks each root in turn, breadth first, without following links or leaving a root's file
/// system. A directory reached from two roots is counted once.
pub fn walk(roots: &[PathBuf], budget: Budget) -> Walk {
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
        let top = walked.directories.iter().max_by_key(|d| d.bytes);
        assert_eq!(top.unwrap().path, deep.to_string_lossy());
    }

    #[test]
    fn a_growing_log_is_found_beside_larger_files_that_rest() {
        let root = tempfile::tempdir().unwrap();
        let file = |name, length, age_days| {
            PathBuf::from(crate::files::create(
                root.path(),
                name,
                &vec![1; length],
                age_days,
            ))
        };
        file("uploads/film.mp4", 900_000, 2);
        let logs = [file("log/a.log", 300_000, 0), file("tmp/b", 10_000, 0)];

        let found = recent_in(&walk(&[root.path().to_owned()], AMPLE_BUDGET).directories);
        assert_eq!(
            Vec::from_iter(found.into_iter().map(|(path, _)| path)),
            logs
        );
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
