//! The files in which a service keeps its data. Everything here blocks.

use super::{Schemas, sqlite};
use crate::known_good::compare::{Presence, presence};
use crate::known_good::snapshot::{changed_at, modified_at};
use crate::known_good::tree::linked::{MAX_LINKS, data_behind};
use crate::known_good::{Purpose, Snapshot, layout, tree};
use hale_host::path::{self, Control, Last, Resolved};
use hale_model::Timestamp;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::Metadata;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

const MAX_ENTRIES: usize = 100_000;
/// How many entries, nearest the top, are examined for databases and damage.
const MAX_OPENED: usize = 300;
/// The directories and extensions of what a service can lose.
const DISPOSABLE_DIRECTORIES: &str =
    "cache .cache tmp temp log logs run locks sessions __pycache__ .git";
const DISPOSABLE_FILES: &str = "lock lck tmp swp";
/// Laravel compiles its templates into this directory of `storage/`.
const COMPILED_TEMPLATES: &str = "framework/views";
/// The directory in which pm2 keeps its own state. Each program inherits a variable that names it.
const SUPERVISOR_HOME: &str = ".pm2";
/// A file that was written this long after its creation has been rewritten.
const CREATION_PERIOD: Duration = Duration::from_secs(2);

/// The paths of a service's data files at one time.
pub type DataListing = BTreeSet<PathBuf>;

fn is_disposable(path: &Path) -> bool {
    let name = layout::name(path);
    layout::purpose(path) != Purpose::Data
        || path.starts_with("/var/cache")
        || layout::is_in(DISPOSABLE_DIRECTORIES, name)
        || layout::has_extension(path, DISPOSABLE_FILES)
        || name.ends_with("-shm")
        || path.ends_with(COMPILED_TEMPLATES)
        || path.iter().any(|part| part == SUPERVISOR_HOME)
}

/// Returns whether SQLite writes its changes there first. It deletes such a file when it is done.
fn is_sqlite_log(path: &Path) -> bool {
    let name = layout::name(path);
    name.ends_with("-wal") || name.ends_with("-journal")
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

    fn created_at(&self) -> Option<Timestamp> {
        self.metadata.created().ok().map(hale_host::time::timestamp)
    }

    fn is_written_since(&self, at: Timestamp) -> bool {
        match self.created_at() > Some(at) {
            true => self.metadata.len() > 0,
            false => modified_at(&self.metadata).min(changed_at(&self.metadata)) > at,
        }
    }

    /// Returns whether the service may have added it for a client since a time, at which it had these files.
    fn is_upload(&self, at: Timestamp, earlier: &DataListing, known: &Snapshot) -> bool {
        let directory = || path::metadata(self.path.parent()?).ok();
        let owner = Some(self.metadata.uid());
        !earlier.contains(&self.path)
            && !is_sqlite_log(&self.path)
            && self.created_at().is_none_or(|created_at| created_at > at)
            && (owner == known.worker || owner == directory().map(|found| found.uid()))
    }

    fn is_sqlite(&self) -> bool {
        let mut start = [0; 16];
        self.open("")
            .and_then(|file| file.read_exact_at(&mut start, 0))
            .is_ok()
            && start == *sqlite::MAGIC
    }
}

fn has_code(known: &Snapshot, path: &Path) -> bool {
    let mut roots = known.trees.keys();
    roots.any(|root| root.starts_with(path) || path.starts_with(root))
}

/// Returns the places in which a service has data, each with the accounts that name it.
fn places(known: &Snapshot) -> impl Iterator<Item = (PathBuf, Control)> {
    let places = known.places.iter().filter(|(path, place)| {
        // A script that the service may write to is recorded as a place too.
        let is_release = (place.is_directory || layout::is_code(path)) && has_code(known, path);
        place.purpose == Purpose::Data && !is_release
    });
    let places = places
        .filter_map(|(path, _)| Some((path.clone(), known.origins.get(path)?.named_by.clone())));

    let in_trees = known.trees.iter().flat_map(|(root, tree)| {
        tree.data
            .iter()
            .map(|name| (tree::at(root, name), tree.named_by.clone()))
    });
    let linked = known
        .trees
        .values()
        .flat_map(|tree| tree.linked.iter().flatten());
    let linked = linked.filter(|(path, _)| !has_code(known, path)).cloned();
    places.chain(in_trees).chain(linked)
}

/// Visits the data files, breadth first, until one has a result. The error names a place that could
/// not be read whole.
fn find<T>(
    known: &Snapshot,
    more: Vec<(PathBuf, Control)>,
    mut room: usize,
    mut visit: impl FnMut(Entry) -> Option<T>,
) -> Result<Option<T>, PathBuf> {
    let mut links = 0..MAX_LINKS;
    let mut queue = VecDeque::from_iter(BTreeMap::from_iter(places(known).chain(more)));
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
            } else if metadata.is_symlink() && !is_disposable(&below) && links.next().is_some() {
                let target = data_behind(&named_by, &below);
                queue.extend(target.filter(|(target, _)| !has_code(known, target)));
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

/// Returns a file that is in one of the service's places.
fn entry_at(known: &Snapshot, path: &Path) -> Option<Entry> {
    let enclosing = places(known).filter(|(place, _)| path.starts_with(place));
    let (_, named_by) = enclosing.max_by_key(|(place, _)| place.as_os_str().len())?;
    let found = path::resolve_for(&named_by, path, Last::Keep).ok()?;
    let metadata = found.metadata().ok().filter(|found| found.is_file())?;
    Some(Entry {
        path: path.into(),
        named_by,
        metadata: metadata.clone(),
    })
}

pub(in crate::known_good) fn schemas(known: &Snapshot) -> Schemas {
    let mut entries = BTreeMap::new();
    let _ = find::<()>(known, vec![], MAX_OPENED, |entry| {
        entries.insert(entry.path.clone(), entry);
        None
    });

    // New files may have pushed a recorded database beyond the limit of that search.
    let recorded = known.databases.schemas.keys();
    let recorded = recorded.filter_map(|name| entry_at(known, Path::new(name)));
    entries.extend(recorded.map(|entry| (entry.path.clone(), entry)));

    let read = |entry: Entry| {
        let file = entry.open("").ok();
        let schema = file.and_then(|file| sqlite::read(file, entry.open("-wal").ok()));
        (
            entry.path.display().to_string(),
            schema.ok_or_else(|| "it is damaged or too complex".into()),
        )
    };
    let databases = entries.into_values().filter(Entry::is_sqlite);
    databases.map(read).collect()
}

impl Snapshot {
    /// Lists its data files, including those in a container's `volumes`.
    pub fn with_data_files(mut self, volumes: Vec<PathBuf>, is_deploying: bool) -> Self {
        let volumes = volumes.into_iter().map(|path| (path, Control::default()));
        let mut files = BTreeSet::new();
        let _ = find::<()>(&self, volumes.collect(), MAX_OPENED, |entry| {
            if entry.metadata.len() > 0
                && !is_sqlite_log(&entry.path)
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

    /// Lists all of its data files, unless they cannot be read whole. `more` are further places with data.
    pub fn list_data(&self, more: Vec<(PathBuf, Control)>) -> Option<DataListing> {
        let mut all = DataListing::new();
        let add = |entry: Entry| -> Option<()> {
            all.extend((!is_sqlite_log(&entry.path)).then_some(entry.path));
            None
        };
        find(self, more, MAX_ENTRIES, add).ok()?;
        Some(all)
    }

    /// Returns a data file that was written after a time. With the files that it had at that time, a
    /// client's upload does not count, and a file that is gone does.
    pub fn data_written_since(
        &self,
        at: Timestamp,
        earlier: Option<&DataListing>,
        more: Vec<(PathBuf, Control)>,
    ) -> Result<Option<PathBuf>, PathBuf> {
        let written = find(self, more, MAX_ENTRIES, |entry| {
            let is_upload = || earlier.is_some_and(|all| entry.is_upload(at, all, self));
            (entry.is_written_since(at) && !is_upload()).then_some(entry.path)
        })?;
        let mut earlier = earlier.into_iter().flatten();
        Ok(written.or_else(|| earlier.find(|file| path::is_absent(file)).cloned()))
    }

    /// Returns a data file whose content was changed in place after a time.
    pub fn data_updated_since(
        &self,
        at: Timestamp,
        more: Vec<(PathBuf, Control)>,
    ) -> Option<PathBuf> {
        let updated = find(self, more, MAX_ENTRIES, |entry| {
            let age = modified_at(&entry.metadata).since(entry.created_at()?);
            (entry.is_written_since(at) && age > CREATION_PERIOD).then_some(entry.path)
        });
        updated.ok()?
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
