//! The files in which a service keeps its data. Everything here blocks.

use super::{Schemas, sqlite};
use crate::known_good::compare::{Presence, presence};
use crate::known_good::snapshot::{changed_at, modified_at};
use crate::known_good::{Purpose, Snapshot, layout, tree};
use hale_host::path::{self, Control, Last, Resolved};
use hale_model::Timestamp;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::Metadata;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const MAX_ENTRIES: usize = 100_000;
/// How many entries, nearest the top, are examined for databases and damage.
const MAX_OPENED: usize = 300;
/// The directories and extensions of what a service can lose.
const DISPOSABLE_DIRECTORIES: &str =
    "cache .cache tmp temp log logs run locks sessions __pycache__ .git";
const DISPOSABLE_FILES: &str = "lock lck tmp swp";

fn is_disposable(path: &Path) -> bool {
    let name = layout::name(path);
    layout::purpose(path) != Purpose::Data
        || path.starts_with("/var/cache")
        || layout::is_in(DISPOSABLE_DIRECTORIES, name)
        || layout::has_extension(path, DISPOSABLE_FILES)
        || name.ends_with("-shm")
}

/// A data file, with the accounts that led Hale to it.
struct Entry {
    path: PathBuf,
    named_by: Control,
    metadata: Metadata,
}

impl Entry {
    fn open(&self, suffix: &str) -> std::io::Result<std::fs::File> {
        let mut path = self.path.clone().into_os_string();
        path.push(suffix);
        path::resolve_for(&self.named_by, path, Last::Keep)?.open()
    }

    fn is_sqlite(&self) -> bool {
        let mut start = [0; 16];
        self.open("")
            .and_then(|file| file.read_exact_at(&mut start, 0))
            .is_ok()
            && start == *sqlite::MAGIC
    }
}

/// Visits the data files, breadth first, until one has a result. The error names a place that could
/// not be read whole.
fn find<T>(
    known: &Snapshot,
    more: Vec<(PathBuf, Control)>,
    mut room: usize,
    mut visit: impl FnMut(Entry) -> Option<T>,
) -> Result<Option<T>, PathBuf> {
    let has_code = |path: &Path| {
        known
            .trees
            .keys()
            .any(|root| root.starts_with(path) || path.starts_with(root))
    };
    let places = known.places.iter().filter(|(path, place)| {
        // A script that the service may write to is recorded as a place too.
        let is_release = (place.is_directory || layout::is_code(path)) && has_code(path);
        place.purpose == Purpose::Data && !is_release
    });
    let places = places
        .filter_map(|(path, _)| Some((path.clone(), known.origins.get(path)?.named_by.clone())));
    let in_trees = known.trees.iter().flat_map(|(root, tree)| {
        tree.data
            .iter()
            .map(|name| (tree::at(root, name), tree.named_by.clone()))
    });
    let mut queue = VecDeque::from_iter(BTreeMap::from_iter(places.chain(in_trees).chain(more)));
    let (mut seen, mut unread) = (BTreeSet::new(), None);
    while let Some((path, named_by)) = queue.pop_front() {
        if is_disposable(&path) || known.files.contains_key(&path) || !seen.insert(path.clone()) {
            continue;
        }
        let found = path::resolve_for(&named_by, &path, Last::Keep);
        let mut entries = match found.as_ref().map(Resolved::metadata) {
            Ok(Err(_)) => continue,
            Ok(Ok(metadata)) if !metadata.is_dir() => vec![(path.clone(), metadata.clone())],
            _ => {
                let all = found
                    .and_then(|found| found.entries())
                    .inspect_err(|_| unread = Some(path.clone()));
                all.into_iter()
                    .flatten()
                    .take(room + 1)
                    .filter_map(|entry| {
                        Some((path.join(entry.file_name()), entry.metadata().ok()?))
                    })
                    .collect()
            }
        };
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        for (below, metadata) in entries {
            room = room.checked_sub(1).ok_or_else(|| path.clone())?;
            if metadata.is_dir() {
                queue.push_back((below, named_by.clone()));
            } else if metadata.is_file()
                && !is_disposable(&below)
                && !known.files.contains_key(&below)
                && let Some(result) = visit(Entry {
                    path: below,
                    named_by: named_by.clone(),
                    metadata,
                })
            {
                return Ok(Some(result));
            }
        }
    }
    unread.map_or(Ok(None), Err)
}

pub(super) fn schemas(known: &Snapshot) -> Schemas {
    let mut all = Schemas::new();
    let _ = find::<()>(known, vec![], MAX_OPENED, |entry| {
        if entry.is_sqlite() {
            let schema = entry
                .open("")
                .ok()
                .and_then(|file| sqlite::read(file, entry.open("-wal").ok()));
            all.insert(
                entry.path.display().to_string(),
                schema.ok_or_else(|| "it is damaged or too complex".into()),
            );
        }
        None
    });
    all
}

impl Snapshot {
    /// Lists its data files, including those in a container's `volumes`.
    pub fn with_data_files(mut self, volumes: Vec<PathBuf>, is_deploying: bool) -> Self {
        let volumes = volumes.into_iter().map(|path| (path, Control::default()));
        let mut files = BTreeSet::new();
        let _ = find::<()>(&self, volumes.collect(), MAX_OPENED, |entry| {
            // SQLite deletes its logs when it closes a database.
            let is_log = ["-wal", "-journal"].map(|end| layout::name(&entry.path).ends_with(end));
            if entry.metadata.len() > 0
                && is_log == [false; 2]
                && layout::is_recordable(&entry.path)
            {
                files.insert(entry.path);
            }
            None
        });

        // The old process keeps working after an upgrade has moved its data, until it is restarted.
        let is_upgrading = || {
            let scripts = self.owners.iter().flatten();
            let mut origins = scripts.filter_map(|(file, _)| self.origins.get(file));
            origins.any(|origin| origin.changed_at > self.started_at)
                || hale_host::work::packages::installer() != Ok(None)
        };
        if files.is_superset(&self.data_files) || !is_deploying && !is_upgrading() {
            self.data_files = files;
        }
        self
    }

    /// Returns a data file that is gone or empty, and may have become so after a time.
    pub fn data_gone_since(&self, at: Timestamp) -> Option<&Path> {
        let is_gone = |file: &&Path| match presence(file) {
            Presence::Absent(latest_at) => latest_at > at,
            Presence::Present(now) => now.len() == 0 && changed_at(&now) > at,
            Presence::Unknown => false,
        };
        self.data_files.iter().map(PathBuf::as_path).find(is_gone)
    }

    /// Returns a data file that was written after a time. `more` are further places with data.
    pub fn data_written_since(
        &self,
        at: Timestamp,
        more: Vec<(PathBuf, Control)>,
    ) -> Result<Option<PathBuf>, PathBuf> {
        find(self, more, MAX_ENTRIES, |entry| {
            let is_new = entry
                .metadata
                .created()
                .ok()
                .map(hale_host::time::timestamp)
                > Some(at);
            let is_written =
                is_new || modified_at(&entry.metadata).min(changed_at(&entry.metadata)) > at;
            (is_written && (entry.metadata.len() > 0 || !is_new)).then_some(entry.path)
        })
    }

    /// Returns a data file that has changed since the last good start, and is no longer valid in its
    /// format, or is named in `error`.
    pub fn damaged_data(&self, error: &str) -> Option<PathBuf> {
        let is_damaged = |entry: &Entry| {
            let is_torn = |bytes: Vec<u8>| {
                bytes.is_empty()
                    || serde_json::Deserializer::from_slice(&bytes)
                        .into_iter::<serde::de::IgnoredAny>()
                        .any(|value| value.is_err())
            };
            entry.path.to_str().is_some_and(|path| error.contains(path))
                || layout::has_extension(&entry.path, "json jsonl")
                    && entry
                        .open("")
                        .and_then(path::read_bounded)
                        .is_ok_and(is_torn)
                || layout::has_extension(&entry.path, "sqlite sqlite3")
                    && entry
                        .open("")
                        .is_ok_and(|file| sqlite::read(file, entry.open("-wal").ok()).is_none())
        };
        find(self, vec![], MAX_OPENED, |entry| {
            (changed_at(&entry.metadata) > self.started_at && is_damaged(&entry))
                .then_some(entry.path)
        })
        .ok()?
    }
}
