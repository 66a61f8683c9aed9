//! Lists the directory of custom playbooks and detects changes to it.

use hale_playbooks::testing::is_test_file;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Maximum size of a playbook file.
const MAX_FILE_BYTES: u64 = 256 << 10;
/// Maximum number of files that are listed.
const MAX_FILES: usize = 2000;
/// Maximum depth of subdirectories.
const MAX_DEPTH: usize = 6;

/// The directory's YAML files, and an error for each unreadable path. Two listings are equal if
/// nothing changed between them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Listing(BTreeMap<PathBuf, Result<Stamp, String>>);

/// Metadata that changes with a file. Uses ctime because `cp -p` and rsync reset mtime.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl Listing {
    /// Lists a directory. Skips hidden names, such as editor locks, `.git` and the internal copies
    /// of a Kubernetes ConfigMap.
    pub(crate) fn of(directory: &Path) -> Self {
        let mut found = BTreeMap::new();
        let mut pending = vec![(directory.to_owned(), 0)];
        while let Some((dir, depth)) = pending.pop() {
            let entries = match fs::read_dir(&dir) {
                Ok(entries) => entries.flatten().take(MAX_FILES),
                Err(e) => {
                    found.insert(dir, Err(e.to_string()));
                    continue;
                }
            };
            for entry in entries.filter(|e| !e.file_name().as_encoded_bytes().starts_with(b".")) {
                let path = entry.path();
                let is_yaml = path.extension().is_some_and(|e| e == "yaml" || e == "yml");
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) && depth < MAX_DEPTH {
                    pending.push((path, depth + 1));
                } else if is_yaml && found.len() < MAX_FILES {
                    let stamp = stamp(&path);
                    found.insert(path, stamp);
                }
            }
        }
        Self(found)
    }

    /// Reads each file, in path order, except for the tests of playbooks.
    pub(super) fn texts(&self) -> impl Iterator<Item = (&Path, Result<String, String>)> {
        let files = self.0.iter().map(|(path, stamp)| {
            let read = |_| fs::read_to_string(path).map_err(|e| e.to_string());
            (path.as_path(), stamp.clone().and_then(read))
        });
        files.filter(|(path, text)| {
            !(text.as_ref()).is_ok_and(|text| is_test_file(&path.to_string_lossy(), text))
        })
    }
}

fn stamp(path: &Path) -> Result<Stamp, String> {
    let metadata = fs::metadata(path).map_err(|e| e.to_string())?;
    // Reading a FIFO would block forever.
    if !metadata.is_file() {
        return Err("not a regular file".into());
    }
    if metadata.len() > MAX_FILE_BYTES {
        return Err("larger than the limit of 256 KiB".into());
    }
    Ok(Stamp {
        inode: metadata.ino(),
        bytes: metadata.len(),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
    })
}
