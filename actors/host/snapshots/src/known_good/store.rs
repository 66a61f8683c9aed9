//! Keeps each service's snapshots, their contents and its history. Memory is authoritative, so a
//! full disk only delays the copy that survives a restart.

mod application;
mod archives;
mod deploys;
mod disk;
pub(crate) mod edits;
mod history;
pub(super) mod objects;
mod rejections;
mod restores;
mod unused;

pub use deploys::{Announced, Bar, Consent};
pub use rejections::Rejections;

use super::data::Servers;
use super::mask::{self, Mask};
use super::{Package, Snapshot, layout};
use hale_host::ReadError;
use hale_model::change::{Change, ServiceChanges};
use hale_model::sync::lock;
use hale_model::{Digest, ServiceName, Timestamp};
use history::History;
use objects::Objects;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use std::{fmt, io};

const MAX_SNAPSHOTS: usize = 3;
/// How long the snapshots of a service that is no longer watched are kept after their last update.
const RETENTION_PERIOD: Duration = Duration::from_hours(30 * 24);

/// The contents of files by their digests.
pub(super) type Contents = BTreeMap<Digest, Arc<[u8]>>;

/// The snapshots of a node's services. The default is empty and in memory.
#[derive(Clone, Default)]
pub struct Store(Arc<Shared>);

#[derive(Default)]
struct Shared {
    directory: Option<PathBuf>,
    /// The services by [`key`].
    services: Mutex<BTreeMap<String, Entry>>,
    /// Held during a write, which must not block readers.
    writing: Mutex<()>,
    objects: Objects,
    /// When each tree was last found to be unchanged.
    listings: Mutex<BTreeMap<Digest, Timestamp>>,
    servers: OnceLock<Servers>,
    /// Why each package that has no copy could not get one.
    package_gaps: Mutex<BTreeMap<Package, String>>,
}

#[derive(Clone, Default)]
struct Entry {
    /// The snapshots with their serial numbers, newest first.
    snapshots: Vec<(u64, Arc<Snapshot>)>,
    history: History,
    /// The contents that are not on disk yet.
    contents: Contents,
    is_unsaved: bool,
    /// Why a stored snapshot could not be read.
    damage: Option<ReadError>,
    mask: Arc<mask::Cache>,
    failed_fix_at: Option<Timestamp>,
    has_failing_client: bool,
    served_at: Option<Timestamp>,
    usual_memory: Option<u64>,
    deploy: Option<Announced>,
    bar: Option<Bar>,
    /// When the watch of a deploy last found it working.
    proven_at: Option<Timestamp>,
}

impl Entry {
    fn latest(&self) -> Option<&Arc<Snapshot>> {
        self.snapshots.first().map(|(_, snapshot)| snapshot)
    }

    fn digests(&self) -> BTreeSet<Digest> {
        let files = self.snapshots.iter().flat_map(|(_, s)| s.files.values());
        let edits = self
            .history
            .edits
            .values()
            .flatten()
            .map(|edit| edit.content);
        let rejected = self
            .history
            .undone
            .iter()
            .filter_map(|(_, revert)| revert.from.as_ref()?.content());
        files
            .filter_map(|file| file.content)
            .chain(edits)
            .chain(rejected)
            .collect()
    }

    fn push(&mut self, snapshot: Snapshot) {
        let serial = self.snapshots.first().map_or(0, |(serial, _)| *serial);
        self.snapshots.retain(|(_, old)| !snapshot.repeats(old));
        let numbered = (serial.saturating_add(1), Arc::new(snapshot));
        self.snapshots.insert(0, numbered);
        self.drop_oldest();
        self.is_unsaved = true;
    }
}

/// Returns the name of a service's directory. The service's own name may contain `/` and `..`.
fn key(service: &ServiceName) -> String {
    disk::file_name(&Digest::of(service.as_str().as_bytes()))
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Store").field(&self.0.directory).finish()
    }
}

/// As a setting, a store is identified by its directory.
impl PartialEq for Store {
    fn eq(&self, other: &Self) -> bool {
        self.0.directory == other.0.directory
    }
}

impl Store {
    /// Reads the store in a directory, which need not exist. Damaged files are logged and skipped.
    pub fn open(directory: PathBuf) -> Self {
        Self(Arc::new(Shared {
            services: Mutex::new(disk::load(&directory)),
            objects: Objects::within(&directory),
            listings: Mutex::default(),
            servers: OnceLock::new(),
            package_gaps: Mutex::default(),
            directory: Some(directory),
            writing: Mutex::default(),
        }))
    }

    /// Sets whether a local service that depends on this one is failing. It is not saved.
    pub fn set_failing_client(&self, service: &ServiceName, is_failing: bool) {
        if let Some(entry) = lock(&self.0.services).get_mut(&key(service)) {
            entry.has_failing_client = is_failing;
        }
    }

    /// Records when a service last served a client.
    pub fn set_served(&self, service: &ServiceName, at: Option<Timestamp>) {
        if let Some(entry) = lock(&self.0.services).get_mut(&key(service)) {
            entry.served_at = at;
        }
    }

    /// Records how much memory a service usually has.
    pub fn set_usual_memory(&self, service: &ServiceName, bytes: u64) {
        if let Some(entry) = lock(&self.0.services).get_mut(&key(service)) {
            entry.usual_memory = Some(bytes);
        }
    }

    /// Returns the bytes of memory that a service has usually held since the node started.
    pub fn usual_memory(&self, service: &ServiceName) -> Option<u64> {
        lock(&self.0.services).get(&key(service))?.usual_memory
    }

    /// Returns whether a service that depends on this one is failing.
    pub fn has_failing_client(&self, service: &ServiceName) -> bool {
        self.read(service, |entry| entry.has_failing_client) == Some(true)
    }

    fn read<T>(&self, service: &ServiceName, view: impl FnOnce(&Entry) -> T) -> Option<T> {
        lock(&self.0.services).get(&key(service)).map(view)
    }

    fn update<T>(&self, service: &ServiceName, change: impl FnOnce(&mut Entry) -> T) -> T {
        change(lock(&self.0.services).entry(key(service)).or_default())
    }

    /// Sets when a run ended after which the service's current fault has returned. It is not saved.
    /// Returns whether the time has changed.
    pub fn set_failed_fix(&self, service: &ServiceName, at: Option<Timestamp>) -> bool {
        let mut services = lock(&self.0.services);
        services
            .get_mut(&key(service))
            .is_some_and(|entry| std::mem::replace(&mut entry.failed_fix_at, at) != at)
    }

    /// Returns when a run ended after which the service's fault has returned.
    pub fn failed_fix(&self, service: &ServiceName) -> Option<Timestamp> {
        self.read(service, |entry| entry.failed_fix_at)?
    }

    /// Returns the checks that have passed according to the latest snapshots.
    pub fn passed_checks(&self) -> Vec<String> {
        let services = lock(&self.0.services);
        let latest = services.values().filter_map(Entry::latest);
        latest.flat_map(|s| s.passed_checks.clone()).collect()
    }

    /// Returns a service's snapshots, newest first.
    ///
    /// # Errors
    /// If it has only damaged ones.
    pub fn all(&self, service: &ServiceName) -> Result<Vec<Arc<Snapshot>>, ReadError> {
        let all = self.read(service, |entry| match &entry.damage {
            Some(error) if entry.snapshots.is_empty() => Err(error.clone()),
            _ => Ok(entry.snapshots.iter().map(|(_, s)| Arc::clone(s)).collect()),
        });
        all.unwrap_or(Ok(vec![]))
    }

    /// Returns a service's latest snapshot.
    ///
    /// # Errors
    /// As for [`Self::all`].
    pub fn latest(&self, service: &ServiceName) -> Result<Option<Arc<Snapshot>>, ReadError> {
        Ok(self.all(service)?.into_iter().next())
    }

    /// Returns the latest snapshot of the service that a unit runs.
    ///
    /// # Errors
    /// If there is none, but a damaged one may have been the unit's.
    pub fn of_unit(&self, unit: &str) -> Result<Option<Arc<Snapshot>>, ReadError> {
        let services = lock(&self.0.services);
        let is_it = |own: &str| layout::is_same_unit(own, unit);
        let latest = services.values().filter_map(Entry::latest);
        let own = latest.filter(|snapshot| snapshot.unit.as_deref().is_some_and(is_it));
        let found = own.max_by_key(|snapshot| (snapshot.loaded_at, snapshot.taken_at));
        let mut lost = services.values().filter(|e| e.snapshots.is_empty());
        match lost.find_map(|entry| entry.damage.clone()) {
            Some(error) if found.is_none() => Err(error),
            _ => Ok(found.cloned()),
        }
    }

    /// Returns the content of a file in one of a service's snapshots. This blocks.
    ///
    /// # Errors
    /// If it is missing or damaged.
    pub fn content(&self, service: &ServiceName, digest: &Digest) -> Result<Vec<u8>, ReadError> {
        let unsaved = self.read(service, |entry| entry.contents.get(digest).cloned());
        match (unsaved.flatten(), &self.0.directory) {
            (Some(bytes), _) => Ok(bytes.to_vec()),
            (None, Some(directory)) => disk::content(&directory.join(key(service)), digest),
            (None, None) => Err(ReadError::Absent("the snapshot lacks the file".into())),
        }
    }

    /// Adds the content of a file for the snapshot that is saved next.
    pub fn add_content(&self, service: &ServiceName, bytes: &[u8]) -> Digest {
        let digest = Digest::of(bytes);
        self.update(service, |e| e.contents.insert(digest, bytes.into()));
        digest
    }

    /// Makes a snapshot the latest. It replaces one of the same state, or else the oldest of 3.
    /// This blocks.
    ///
    /// # Errors
    /// If it cannot be written. It is in effect nevertheless.
    pub fn save(&self, service: &ServiceName, snapshot: Snapshot) -> io::Result<()> {
        self.adopt(service, snapshot, Contents::new(), vec![]);
        self.flush(service)
    }

    /// Makes a snapshot the latest in memory, and records the changes that led to it as good.
    pub fn adopt(
        &self,
        service: &ServiceName,
        snapshot: Snapshot,
        contents: Contents,
        good: Vec<Change>,
    ) {
        self.update(service, |entry| {
            if entry.latest().is_none_or(|latest| **latest != snapshot) {
                entry.push(snapshot);
            }
            entry.is_unsaved |= !good.is_empty() || !contents.is_empty();
            entry.history.accept(good);
            entry.contents.extend(contents);
            let needed = entry.digests();
            entry.contents.retain(|digest, _| needed.contains(digest));
        });
    }

    /// Remembers the current differences from a snapshot, unless that has been replaced. Returns
    /// them newest first, each with the time at which it was first seen if it has no other.
    pub fn note(
        &self,
        service: &ServiceName,
        base: &Arc<Snapshot>,
        mut changes: Vec<Change>,
    ) -> Vec<Change> {
        self.update(service, |entry| {
            entry.history.date(&mut changes);
            if entry.latest().is_some_and(|s| Arc::ptr_eq(s, base)) {
                entry.is_unsaved |= entry.history.set_open(&changes);
            }
        });
        changes
    }

    /// Returns the changes since a time, and all differences as of the last comparison.
    pub fn changes(&self, service: &ServiceName, since: Timestamp) -> ServiceChanges {
        let found = self.read(service, |e| (e.latest().cloned(), e.history.list(since)));
        let (latest, changes) = found.unwrap_or_default();
        ServiceChanges {
            service: service.clone(),
            known_good_at: latest.as_ref().map(|snapshot| snapshot.taken_at),
            changes,
            skipped: latest.map(|s| s.skipped.clone()).unwrap_or_default(),
        }
    }

    /// Returns the mask for the secrets in a service's files, as they are now and in its snapshot.
    pub async fn mask(&self, service: &ServiceName) -> Arc<Mask> {
        match self.read(service, |e| (e.latest().cloned(), Arc::clone(&e.mask))) {
            Some((Some(latest), cache)) => cache.get(self.clone(), service.clone(), latest).await,
            _ => Arc::default(),
        }
    }

    /// Returns whether some of a service's records are only in memory.
    pub fn is_unsaved(&self, service: &ServiceName) -> bool {
        self.0.directory.is_some() && self.read(service, |e| e.is_unsaved) == Some(true)
    }

    /// Writes what is only in memory. This blocks.
    pub fn flush(&self, service: &ServiceName) -> io::Result<()> {
        let Some(directory) = &self.0.directory else {
            return Ok(());
        };
        let _writing = lock(&self.0.writing);
        let copy = self.update(service, |entry| {
            entry.is_unsaved = false;
            entry.clone()
        });
        let result = disk::save(&directory.join(key(service)), &copy);

        // A restore adds the rejected content some writes before the history refers to it.
        let saved = &copy.digests() & &copy.contents.keys().copied().collect();
        self.update(service, |entry| match result {
            Ok(()) => entry.contents.retain(|digest, _| !saved.contains(digest)),
            Err(_) => entry.is_unsaved = true,
        });
        result
    }

    /// Deletes the data of the services that are not watched and had no update for 30 days.
    pub fn prune<'a>(&self, watched: impl Iterator<Item = &'a ServiceName>, now: Timestamp) {
        let Some(directory) = &self.0.directory else {
            return;
        };
        let (watched, limit) = (
            Vec::from_iter(watched.map(key)),
            now.minus(RETENTION_PERIOD),
        );
        lock(&self.0.services).retain(|key, _| {
            watched.contains(key) || !disk::remove_if_older(&directory.join(key), limit)
        });
    }
}
