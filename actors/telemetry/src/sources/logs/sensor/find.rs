//! Finds the files that a configured path matches.

use crate::config::LogConfig;
use hale_host::path::{self, Last};
use serde::{Deserialize, Serialize};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The maximum number of directory entries examined per pattern.
const MAX_ENTRIES: usize = 20_000;
/// The extensions of compressed logs, which cannot be followed.
const COMPRESSED: [&str; 4] = [".gz", ".xz", ".bz2", ".zst"];
/// The names of the files in a `log_dir` that are followed.
const LOG_NAMES: &str = "{*.log,*_log,*-log,*.err,*.out,*.jsonl,*.ndjson,*.log.json,*.log.txt,\
                         postgresql*.csv,postgresql*.json,log,current,stdout,stderr}";
/// All services write here, so a `log_dir` of this name stands for the files named after its own.
const SHARED_DIRECTORY: &str = "/var/log";

/// The identity of a file, independent of its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct FileId {
    pub(super) device: u64,
    pub(super) inode: u64,
}

impl FileId {
    pub(super) fn of(meta: &Metadata) -> Self {
        Self {
            device: meta.dev(),
            inode: meta.ino(),
        }
    }
}

/// A regular file that is not compressed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) path: PathBuf,
    pub(super) id: FileId,
    pub(super) modified: Option<SystemTime>,
}

impl Candidate {
    fn new(path: PathBuf, meta: std::io::Result<Metadata>) -> Option<Self> {
        let meta = meta.ok().filter(Metadata::is_file)?;
        let name = path.to_string_lossy();
        let is_compressed = COMPRESSED.iter().any(|end| name.ends_with(end));
        (!is_compressed).then(|| Self {
            id: FileId::of(&meta),
            modified: meta.modified().ok(),
            path,
        })
    }
}

/// Returns the files of a configuration, each before its rotated copies.
pub(super) fn files(config: &LogConfig) -> Result<Vec<Candidate>, String> {
    let mut found = match config.is_directory {
        true => logs_in(config).map_err(|e| format!("cannot read the directory: {e}"))?,
        false => expand(&config.path),
    };
    if found.is_empty() && !config.is_directory {
        return Err(why_none(&config.path));
    }
    found.sort_by_cached_key(|c| (c.path.as_os_str().len(), c.path.clone()));
    Ok(found)
}

/// Keeps the `max` files that were written last. Returns the number of the others.
pub(super) fn keep_newest(found: &mut Vec<Candidate>, max: usize) -> usize {
    let excess = found.len().saturating_sub(max);
    if excess > 0 {
        found.sort_by_key(|c| std::cmp::Reverse(c.modified));
        found.truncate(max);
    }
    excess
}

fn expand(pattern: &str) -> Vec<Candidate> {
    let mut paths = vec![PathBuf::from("/")];
    let mut left = MAX_ENTRIES;
    for part in pattern.split('/').filter(|p| !p.is_empty()) {
        paths = paths
            .iter()
            .flat_map(|at| step(at, part, &mut left))
            .collect();
    }
    let file = |path: PathBuf| {
        // This only identifies the file. Opening it checks the links, and reports a refusal.
        let meta = path::identify(&path);
        Candidate::new(path, meta)
    };
    paths.into_iter().filter_map(file).collect()
}

/// Returns the log files in a `log_dir`, except Hale's own output.
fn logs_in(config: &LogConfig) -> std::io::Result<Vec<Candidate>> {
    let directory = Path::new(&config.path);
    let owner = config
        .service
        .as_ref()
        .filter(|_| directory == Path::new(SHARED_DIRECTORY));
    let own = [1, 2].map(|fd| hale_host::proc::own().descriptor_link(fd));
    let own = own.map(|fd| path::identify(fd).ok().map(|meta| FileId::of(&meta)));
    let is_log = |c: &Candidate| {
        let name = name_of(&c.path);
        glob_match::glob_match(LOG_NAMES, &name)
            && owner.is_none_or(|service| name.starts_with(service.as_str()))
            && !own.contains(&Some(c.id))
    };
    Ok(entries(directory)?.filter(is_log).collect())
}

/// Returns a directory's files without links. A service can write to its log directory, and a link
/// there could expose any file.
fn entries(directory: &Path) -> std::io::Result<impl Iterator<Item = Candidate> + use<>> {
    let entries = path::resolve(directory, Last::Enter)?
        .entries()?
        .take(MAX_ENTRIES);
    let directory = directory.to_owned();
    Ok(entries.filter_map(move |e| Candidate::new(directory.join(e.file_name()), e.metadata())))
}

/// Returns the files in the same directory.
pub(super) fn neighbors(file: &Path) -> impl Iterator<Item = Candidate> + use<> {
    file.parent()
        .and_then(|d| entries(d).ok())
        .into_iter()
        .flatten()
}

/// Returns whether `other` is named like a rotated `original`: `a.log.1`, `a-20260304.log`.
pub(super) fn is_rotated_name(original: &Path, other: &Path) -> bool {
    let (original, other) = (name_of(original), name_of(other));
    let (stem, extension) = original.rsplit_once('.').unwrap_or((&original, ""));
    let infix = other
        .strip_prefix(stem)
        .and_then(|rest| rest.strip_suffix(extension));
    let is_number = |infix: &str| {
        infix
            .chars()
            .all(|c| c.is_ascii_digit() || ".-_T".contains(c))
    };
    other.len() > original.len() && (other.starts_with(&*original) || infix.is_some_and(is_number))
}

fn name_of(path: &Path) -> std::borrow::Cow<'_, str> {
    path.file_name().unwrap_or_default().to_string_lossy()
}

/// Returns why a pattern matches no file.
fn why_none(pattern: &str) -> String {
    let path = Path::new(pattern);
    let directory = path.parent().unwrap_or(path);
    match path::list(directory) {
        Err(e) if e.kind() == std::io::ErrorKind::PermissionDenied => {
            format!("cannot read {}: {e}", directory.display())
        }
        _ if path::list(path).is_ok() => {
            format!("it is a directory; name its files, as in {pattern}/*.log")
        }
        _ => "no file matches".to_owned(),
    }
}

fn step(at: &Path, part: &str, left: &mut usize) -> Vec<PathBuf> {
    if !part.contains(['*', '?', '[', '{']) {
        return vec![at.join(part)];
    }
    let Ok(entries) = path::list(at) else {
        return Vec::new();
    };
    let mut out = Vec::new();
    for entry in entries.take(*left) {
        *left = left.saturating_sub(1);
        let name = name_of(&entry);
        let hidden = name.starts_with('.') && !part.starts_with('.');
        if !hidden && glob_match::glob_match(part, &name) {
            out.push(entry);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_finds_plain_files_in_any_of_its_directories() {
        let root = tempfile::tempdir().unwrap();
        for file in [
            "a/x.log",
            "b/y.log",
            "b/y.log.1.gz",
            "b/.hidden.log",
            "b/z.txt",
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "x").unwrap();
        }
        std::fs::create_dir(root.path().join("b/dir.log")).unwrap();
        let names = |pattern: &str| -> Vec<String> {
            let found = expand(&format!("{}/{pattern}", root.path().display()));
            let mut names: Vec<_> = found
                .iter()
                .map(|c| name_of(&c.path).into_owned())
                .collect();
            names.sort();
            names
        };
        assert_eq!(names("*/*.log"), ["x.log", "y.log"]);
        assert_eq!(names("b/y.log"), ["y.log"]);
        assert_eq!(names("b/y.log*"), ["y.log"]);
        assert_eq!(names("none/*"), Vec::<String>::new());
    }
}
