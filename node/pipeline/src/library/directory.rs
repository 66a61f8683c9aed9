//! Lists the directory of custom playbooks and detects changes to it.

use super::{error_finding, with_scripts};
use hale_playbooks::Finding;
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
pub(crate) struct Listing {
    files: BTreeMap<PathBuf, Result<Stamp, String>>,
    /// The scripts that those files named when they were read, including missing ones.
    scripts: BTreeMap<PathBuf, Option<Stamp>>,
}

/// The source of each playbook with its scripts, or why it cannot be read.
type Sources = BTreeMap<PathBuf, Result<String, Vec<Finding>>>;

/// Why an entry of a directory is not part of any playbook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Skip {
    /// It holds test cases.
    #[error("it is a test file")]
    Test,
    /// Its name starts with a dot.
    #[error("it is hidden")]
    Hidden,
    /// It is any other file.
    #[error("it is neither a playbook nor a script that one runs")]
    Unused,
    /// It is a directory that is not searched.
    #[error("it is a link to a directory, or more than {MAX_DEPTH} levels deep")]
    Directory,
    /// It is a directory with too many entries, or a file beyond the limit.
    #[error("only the first {MAX_FILES} files are read")]
    Excess,
}

/// Everything in a directory of playbooks.
#[derive(Debug)]
pub struct Contents {
    /// The playbooks by path.
    pub playbooks: Sources,
    /// The entries that are neither playbooks nor their scripts.
    pub skipped: BTreeMap<PathBuf, Skip>,
}

impl Contents {
    /// Reads a directory as a node does.
    pub fn read(directory: &Path) -> Self {
        let (mut listing, mut skipped) = Listing::scan(directory);
        let playbooks = listing.read();
        skipped.retain(|path, _| !listing.scripts.contains_key(path));
        let tests = listing
            .files
            .into_keys()
            .filter(|path| !playbooks.contains_key(path));
        skipped.extend(tests.map(|path| (path, Skip::Test)));
        Self { playbooks, skipped }
    }
}

/// Metadata that changes with a file. Uses ctime because `cp -p` and rsync reset mtime.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl Listing {
    pub(crate) fn of(directory: &Path) -> Self {
        Self::scan(directory).0
    }

    /// Lists a directory again, with the scripts that this listing has.
    pub(crate) fn renewed(&self, directory: &Path) -> Self {
        let scripts = self
            .scripts
            .keys()
            .map(|path| (path.clone(), stamp(path).ok()));
        Self {
            scripts: scripts.collect(),
            ..Self::of(directory)
        }
    }

    /// Lists a directory, and returns its other entries too. Hidden names are editor locks, `.git` and
    /// the internal copies of a Kubernetes ConfigMap.
    fn scan(directory: &Path) -> (Self, BTreeMap<PathBuf, Skip>) {
        let (mut listing, mut skipped) = (Self::default(), BTreeMap::new());
        let mut pending = vec![(directory.to_owned(), 0)];
        while let Some((dir, depth)) = pending.pop() {
            let mut entries = match fs::read_dir(&dir) {
                Ok(entries) => entries.flatten(),
                Err(e) => {
                    listing.files.insert(dir, Err(e.to_string()));
                    continue;
                }
            };
            for entry in entries.by_ref().take(MAX_FILES) {
                let path = entry.path();
                let is_yaml = path.extension().is_some_and(|e| e == "yaml" || e == "yml");
                if entry.file_name().as_encoded_bytes().starts_with(b".") {
                    skipped.insert(path, Skip::Hidden);
                } else if entry.file_type().is_ok_and(|kind| kind.is_dir()) && depth < MAX_DEPTH {
                    pending.push((path, depth + 1));
                } else if is_yaml && listing.files.len() < MAX_FILES {
                    listing.files.insert(path.clone(), stamp(&path));
                } else if is_yaml {
                    skipped.insert(path, Skip::Excess);
                } else if path.is_dir() {
                    skipped.insert(path, Skip::Directory);
                } else {
                    skipped.insert(path, Skip::Unused);
                }
            }
            skipped.extend(entries.next().map(|_| (dir, Skip::Excess)));
        }
        (listing, skipped)
    }

    /// Reads each file that is not a test, with its scripts. A script is stamped before it is first
    /// read, so that the next listing shows any later change.
    pub(super) fn read(&mut self) -> Sources {
        let mut sources = Sources::new();
        for (path, listed) in &self.files {
            let file = path.to_string_lossy();
            let read = |_| fs::read_to_string(path).map_err(|e| e.to_string());
            let source = match listed.clone().and_then(read) {
                Ok(text) if is_test_file(&file, &text) => continue,
                Ok(text) => with_scripts(path, &text, |script| {
                    self.scripts
                        .entry(script.to_owned())
                        .or_insert_with(|| stamp(script).ok());
                }),
                Err(why) => {
                    let instead = "make it a readable UTF-8 file of at most 256 KiB".into();
                    Err(vec![error_finding(
                        &file,
                        format!("cannot read the file: {why}"),
                        instead,
                    )])
                }
            };
            sources.insert(path.clone(), source);
        }
        sources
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
