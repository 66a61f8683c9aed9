//! The operator's directory of playbooks: what is in it, and whether that has changed.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The largest file that is read as a playbook, in bytes.
const MAX_FILE_BYTES: u64 = 256 << 10;
/// The most files that are looked at.
const MAX_FILES: usize = 2000;
/// How deep it is looked into.
const MAX_DEPTH: usize = 6;

/// Its YAML files, and what could not be looked at with the reason. Equal as long as nothing changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Listing(BTreeMap<PathBuf, Result<Stamp, String>>);

/// What changes with a file. Its modification time would not do: `cp -p` and rsync set it back.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl Listing {
    /// Hidden names are passed over: editors' locks, `.git`, the copies within a Kubernetes ConfigMap.
    pub(crate) fn of(directory: &Path) -> Self {
        let mut found = BTreeMap::new();
        let mut left = vec![(directory.to_owned(), 0)];
        while let Some((dir, depth)) = left.pop() {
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
                    left.push((path, depth + 1));
                } else if is_yaml && found.len() < MAX_FILES {
                    let stamp = stamp(&path);
                    found.insert(path, stamp);
                }
            }
        }
        Self(found)
    }

    /// Reads each, in the order of their paths.
    pub(super) fn texts(&self) -> impl Iterator<Item = (&Path, Result<String, String>)> {
        self.0.iter().map(|(path, stamp)| {
            let read = |_| fs::read_to_string(path).map_err(|e| e.to_string());
            (path.as_path(), stamp.clone().and_then(read))
        })
    }
}

fn stamp(path: &Path) -> Result<Stamp, String> {
    let about = fs::metadata(path).map_err(|e| e.to_string())?;
    // A pipe would be waited for without end.
    if !about.is_file() {
        return Err("it is no regular file".into());
    }
    if about.len() > MAX_FILE_BYTES {
        return Err("it is larger than 256 KiB, which no playbook is".into());
    }
    Ok(Stamp {
        inode: about.ino(),
        bytes: about.len(),
        changed: (about.ctime(), about.ctime_nsec()),
    })
}
