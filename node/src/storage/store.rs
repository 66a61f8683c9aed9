//! The local store: baselines, incidents, the execution journal and the outbox of audit records.
//! Every value has a checksum, and every write is on disk before the call returns.
//!
//! After an I/O error sled rejects all writes, and after a failed sync the page cache may hold data
//! that is not on disk. The store is then closed, and the next write rewrites its files and reopens
//! it.

use hale_model::Digest;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

/// How long to wait for the previous owner to release the file lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// A partition of the local store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// Baselines; each value holds several series.
    Baselines,
    /// Open and past incidents.
    Incidents,
    /// The write-ahead journal of executions.
    Journal,
    /// Audit records that the ledger has not acknowledged yet.
    Outbox,
}

impl Part {
    const ALL: [Self; 4] = [
        Self::Baselines,
        Self::Incidents,
        Self::Journal,
        Self::Outbox,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Baselines => "baselines",
            Self::Incidents => "incidents",
            Self::Journal => "journal",
            Self::Outbox => "outbox",
        }
    }
}

/// An error in reading or writing the local store.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    #[error(
        "cannot open the local store in {path}; check the directory's owner and the free disk space"
    )]
    Open {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error(
        "the local store in {path} is damaged ({what}); run `mv {path} {path}.damaged` and \
         restart the node: it relearns its baselines, and the ledger is not affected"
    )]
    Damaged { path: PathBuf, what: String },
    #[error(
        "cannot open the local store in {path}: its format is `{found}`, but this binary \
         supports `{FORMAT}`; use a newer binary"
    )]
    Newer { path: PathBuf, found: String },
    #[error("cannot write to the local store in {path}; check the free disk space")]
    Write {
        path: PathBuf,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// A key and its value.
pub(crate) type Row = (Vec<u8>, Vec<u8>);

const FORMAT: &str = "hale host state 1";
const CHECKSUM_BYTES: usize = 8;
/// The key of a partition's counters. It cannot collide with other keys, which are text.
const COUNT_KEY: &[u8] = b"\0count";
/// Size of a partition's slot in the witness file: its write count and a checksum.
const WITNESS_BYTES: usize = 16;

/// The number of writes to a partition and its number of rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Counters {
    writes: u64,
    rows: u64,
}

impl Counters {
    fn bytes(self) -> Vec<u8> {
        [self.writes.to_be_bytes(), self.rows.to_be_bytes()].concat()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (writes, rest) = bytes.split_first_chunk()?;
        let (writes, rows) = (
            u64::from_be_bytes(*writes),
            u64::from_be_bytes(rest.try_into().ok()?),
        );
        Some(Self { writes, rows })
    }
}

/// A handle to the local store. Clones share the store.
#[derive(Clone)]
pub(crate) struct HostStore {
    path: Arc<Path>,
    /// `None` after an I/O error, until the store is reopened.
    database: Arc<RwLock<Option<Database>>>,
}

/// After a failed write, the store is reopened only if this many bytes are free.
const MIN_FREE_BYTES: u64 = 4 << 20;

impl HostStore {
    /// Opens the store in `path`, creating it if needed.
    pub(crate) fn open(path: &Path) -> Result<Self, StoreError> {
        let database = Database::open(path)?;
        Ok(Self {
            path: path.into(),
            database: Arc::new(RwLock::new(Some(database))),
        })
    }

    /// Atomically inserts and removes (`None`) rows. They are on disk when this returns.
    pub(crate) fn write(
        &self,
        part: Part,
        changes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<(), StoreError> {
        let changes: Changes = changes.into_iter().collect();
        let result = self.with(|database| database.write(part, &changes));
        match result {
            Some(Err(StoreError::Write { source, .. })) if self.has_free_space() => {
                tracing::error!(path = %self.path.display(), why = %source,
                    "failed to write to the local store; reopening it");
            }
            Some(result) => return result,
            None => {}
        }
        self.reopen()?;
        let retried = self.with(|database| database.write(part, &changes));
        // `None` means that another thread has closed the store again.
        retried.unwrap_or_else(|| Err(self.closed()))
    }

    /// Returns all rows of a partition in key order.
    pub(crate) fn scan(&self, part: Part) -> Result<Vec<Row>, StoreError> {
        self.with(|database| database.scan(part))
            .unwrap_or_else(|| Err(self.closed()))
    }

    /// Returns the size on disk in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.with(|database| database.db.size_on_disk().unwrap_or(0))
            .unwrap_or(0)
    }

    fn with<T>(&self, f: impl FnOnce(&Database) -> T) -> Option<T> {
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner);
        database.as_ref().map(f)
    }

    /// Closes the store if it is open, then reopens it from disk.
    fn reopen(&self) -> Result<(), StoreError> {
        let mut database = self
            .database
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        // On drop, sled may assert that its pending writes succeeded.
        let old = std::panic::AssertUnwindSafe(database.take());
        let _ = std::panic::catch_unwind(|| drop(old));
        rewrite_files(&self.path).map_err(|source| StoreError::Open {
            path: self.path.to_path_buf(),
            source,
        })?;
        *database = Some(Database::open(&self.path)?);
        tracing::info!(path = %self.path.display(), "reopened the local store");
        Ok(())
    }

    fn closed(&self) -> StoreError {
        StoreError::Write {
            path: self.path.to_path_buf(),
            source: "the store is closed after an I/O error; the next write reopens it".into(),
        }
    }

    fn has_free_space(&self) -> bool {
        let found = rustix::fs::statvfs(&*self.path);
        found.is_ok_and(|f| f.f_bavail * f.f_frsize >= MIN_FREE_BYTES)
    }
}

/// Writes the format marker of a new store, atomically and durably.
fn write_marker(dir: &Path, marker: &Path) -> std::io::Result<()> {
    let new = dir.with_extension("new");
    fs::write(&new, FORMAT)?;
    File::open(&new)?.sync_all()?;
    fs::rename(&new, marker)?;
    File::open(dir)?.sync_all()
}

/// Replaces every file of a directory with a synced copy. After a failed sync the kernel marks the
/// pages clean, so it may return bytes that it will never write to disk.
fn rewrite_files(dir: &Path) -> std::io::Result<()> {
    let new = dir.with_extension("new");
    for file in fs::read_dir(dir)? {
        let file = file?;
        if file.file_type()?.is_file() {
            fs::copy(file.path(), &new)?;
            File::open(&new)?.sync_all()?;
            fs::rename(&new, file.path())?;
        }
    }
    File::open(dir)?.sync_all()
}

/// Opens sled, waiting for an exiting process or for sled's own threads to release the lock.
fn open_sled(path: &Path) -> Result<sled::Db, sled::Error> {
    let started = Instant::now();
    loop {
        let database = sled::Config::new()
            .path(path)
            .cache_capacity(8 << 20)
            .flush_every_ms(None)
            .mode(sled::Mode::LowSpace)
            .open();
        match database {
            Err(sled::Error::Io(e))
                if e.to_string().contains("could not acquire lock")
                    && started.elapsed() < LOCK_TIMEOUT =>
            {
                std::thread::park_timeout(Duration::from_millis(20));
            }
            other => return other,
        }
    }
}

/// The new value of each key; `None` removes the key.
type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

struct Database {
    path: PathBuf,
    db: sled::Db,
    trees: Vec<sled::Tree>,
    counts: Vec<Mutex<Counters>>,
    witness: File,
}

impl Database {
    fn open(path: &Path) -> Result<Self, StoreError> {
        let io = |source| StoreError::Open {
            path: path.to_owned(),
            source,
        };
        let damaged = |what: String| StoreError::Damaged {
            path: path.to_owned(),
            what,
        };
        fs::create_dir_all(path).map_err(io)?;
        let marker = path.join("FORMAT");
        match fs::read_to_string(&marker) {
            Ok(text) if text.trim() == FORMAT => {}
            // An empty marker is left by a power loss during creation.
            Ok(text) if text.is_empty() => write_marker(path, &marker).map_err(io)?,
            Ok(text) => {
                let found = text.trim().chars().take(40).collect();
                return Err(StoreError::Newer {
                    path: path.to_owned(),
                    found,
                });
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                write_marker(path, &marker).map_err(io)?;
            }
            Err(e) => return Err(io(e)),
        }
        // sled panics on some kinds of corruption. Report that as damage instead of crashing.
        let database = std::panic::catch_unwind(|| {
            let db = open_sled(path)?;
            let trees = Part::ALL
                .iter()
                .map(|p| db.open_tree(p.name()))
                .collect::<Result<_, _>>()?;
            Ok::<_, sled::Error>((db, trees))
        });
        let (db, trees) = match database {
            Ok(Ok(parts)) => parts,
            Ok(Err(sled::Error::Io(e))) => return Err(io(e)),
            Ok(Err(e)) => return Err(damaged(e.to_string())),
            Err(_) => return Err(damaged("its pages are inconsistent".into())),
        };
        let witness = File::options()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(path.join("written"))
            .map_err(io)?;
        let store = Self {
            path: path.to_owned(),
            db,
            trees,
            counts: Part::ALL.map(|_| Mutex::default()).into(),
            witness,
        };
        for part in Part::ALL {
            *store.count(part) = store.verify(part)?;
        }
        Ok(store)
    }

    fn count(&self, part: Part) -> MutexGuard<'_, Counters> {
        // The value is replaced in one assignment, so it is valid even after a panic.
        self.counts[part as usize]
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks a partition's rows against its counters, and the counters against the witness file.
    fn verify(&self, part: Part) -> Result<Counters, StoreError> {
        let name = part.name();
        let damaged = |what: String| StoreError::Damaged {
            path: self.path.clone(),
            what,
        };
        let rows = self.scan(part)?.len() as u64;
        let count = match self.tree(part).get(COUNT_KEY) {
            Ok(None) => Counters::default(),
            Ok(Some(bytes)) => Counters::read(&self.strip_checksum(part, &bytes)?)
                .ok_or_else(|| damaged(format!("the counters of `{name}` are malformed")))?,
            Err(e) => return Err(damaged(e.to_string())),
        };
        if rows != count.rows {
            let counted = count.rows;
            return Err(damaged(format!(
                "`{name}` has {rows} rows, expected {counted}"
            )));
        }
        let witnessed = self.witnessed(part)?;
        if count.writes < witnessed {
            let writes = count.writes;
            return Err(damaged(format!(
                "`{name}` records {writes} writes, expected {witnessed}"
            )));
        }
        Ok(count)
    }

    /// Returns the number of durable writes to a partition that the witness file records.
    fn witnessed(&self, part: Part) -> Result<u64, StoreError> {
        let mut slot = [0; WITNESS_BYTES];
        let at = (part as usize * WITNESS_BYTES) as u64;
        let found = self.witness.read_exact_at(&mut slot, at);
        let (writes, sum) = slot.split_at(WITNESS_BYTES - CHECKSUM_BYTES);
        match found {
            Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => Ok(0),
            Err(source) => Err(StoreError::Open {
                path: self.path.clone(),
                source,
            }),
            Ok(()) if slot == [0; WITNESS_BYTES] => Ok(0),
            Ok(()) if sum == &Digest::of(writes).as_bytes()[..CHECKSUM_BYTES] => {
                Ok(u64::from_be_bytes(writes.try_into().unwrap_or_default()))
            }
            Ok(()) => Err(StoreError::Damaged {
                path: self.path.clone(),
                what: "checksum mismatch in the file `written`".into(),
            }),
        }
    }

    fn tree(&self, part: Part) -> &sled::Tree {
        &self.trees[part as usize]
    }

    fn write_error(&self, e: impl std::error::Error + Send + Sync + 'static) -> StoreError {
        StoreError::Write {
            path: self.path.clone(),
            source: Box::new(e),
        }
    }

    fn write(&self, part: Part, changes: &Changes) -> Result<(), StoreError> {
        let tree = self.tree(part);
        let mut current = self.count(part);
        let mut count = *current;
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            let existed = tree.contains_key(key).map_err(|e| self.write_error(e))?;
            count.rows = count.rows - u64::from(existed) + u64::from(value.is_some());
            match value {
                Some(value) => batch.insert(key.as_slice(), with_checksum(value)),
                None => batch.remove(key.as_slice()),
            }
        }
        count.writes += 1;
        batch.insert(COUNT_KEY, with_checksum(&count.bytes()));
        tree.apply_batch(batch).map_err(|e| self.write_error(e))?;
        *current = count;
        tree.flush().map_err(|e| self.write_error(e))?;
        // sled's flush only starts write-back (sync_file_range); this waits for the disk.
        File::open(self.path.join("db"))
            .and_then(|f| f.sync_data())
            .map_err(|e| self.write_error(e))?;
        // The witness must never be ahead of the data. If it lags, it can only miss a loss.
        let writes = count.writes.to_be_bytes();
        let mut witness = writes.to_vec();
        witness.extend_from_slice(&Digest::of(&writes).as_bytes()[..CHECKSUM_BYTES]);
        let at = (part as usize * WITNESS_BYTES) as u64;
        self.witness
            .write_all_at(&witness, at)
            .map_err(|e| self.write_error(e))
    }

    fn scan(&self, part: Part) -> Result<Vec<Row>, StoreError> {
        let all = self.tree(part).iter();
        let is_counter = |row: &sled::Result<(sled::IVec, _)>| {
            row.as_ref().is_ok_and(|(key, _)| key == COUNT_KEY)
        };
        all.filter(|row| !is_counter(row))
            .map(|row| {
                let (key, value) = row.map_err(|e| StoreError::Damaged {
                    path: self.path.clone(),
                    what: e.to_string(),
                })?;
                Ok((key.to_vec(), self.strip_checksum(part, &value)?))
            })
            .collect()
    }

    fn strip_checksum(&self, part: Part, bytes: &[u8]) -> Result<Vec<u8>, StoreError> {
        let damaged = || StoreError::Damaged {
            path: self.path.clone(),
            what: format!("checksum mismatch in a value of `{}`", part.name()),
        };
        let (sum, value) = bytes.split_at_checked(CHECKSUM_BYTES).ok_or_else(damaged)?;
        let is_valid = Digest::of(value).as_bytes()[..CHECKSUM_BYTES] == *sum;
        if is_valid {
            Ok(value.to_vec())
        } else {
            Err(damaged())
        }
    }
}

fn with_checksum(value: &[u8]) -> Vec<u8> {
    let mut out = Digest::of(value).as_bytes()[..CHECKSUM_BYTES].to_vec();
    out.extend_from_slice(value);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        let store = HostStore::open(&path).unwrap();
        store
            .write(Part::Journal, [(b"a".to_vec(), Some(b"1".to_vec()))])
            .unwrap();
        store
            .write(
                Part::Journal,
                [(b"b".to_vec(), Some(b"2".to_vec())), (b"a".to_vec(), None)],
            )
            .unwrap();
        drop(store);
        let store = HostStore::open(&path).unwrap();
        assert_eq!(
            store.scan(Part::Journal).unwrap(),
            [(b"b".to_vec(), b"2".to_vec())]
        );
        assert_eq!(store.scan(Part::Outbox).unwrap(), []);
    }

    #[test]
    fn lost_rows_are_reported_as_damage() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        let store = HostStore::open(&path).unwrap();
        for n in 0..40u8 {
            let row = (vec![b'k', n], Some(vec![n; 2000]));
            store.write(Part::Journal, [row]).unwrap();
        }
        store.write(Part::Journal, [(vec![b'k', 7], None)]).unwrap();
        drop(store);
        let rows = HostStore::open(&path).unwrap().scan(Part::Journal).unwrap();
        assert_eq!(rows.len(), 39);
        let db = fs::read(path.join("db")).unwrap();
        let used: Vec<usize> = (0..db.len()).filter(|n| db[*n] != 0).collect();
        let mut refused = 0;
        for part in 0..20 {
            let mut corrupted = db.clone();
            corrupted[used[used.len() * part / 20]] ^= 0x5a;
            fs::write(path.join("db"), &corrupted).unwrap();
            match HostStore::open(&path) {
                // The flipped byte belonged to an overwritten row.
                Ok(store) => assert_eq!(store.scan(Part::Journal).unwrap(), rows, "part {part}"),
                Err(e) => {
                    assert!(e.to_string().contains("damaged"), "{e}");
                    refused += 1;
                }
            }
        }
        assert!(refused > 10, "only {refused} of 20 were refused");
    }

    #[test]
    fn the_next_write_reopens_a_closed_store() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        let store = HostStore::open(&path).unwrap();
        let row = |n: u8| [(vec![n], Some(vec![n; 3000]))];
        for n in 0..9 {
            store.write(Part::Journal, row(n)).unwrap();
        }
        drop(store.database.write().unwrap().take());
        assert!(store.scan(Part::Journal).is_err());
        store.clone().write(Part::Journal, row(9)).unwrap();
        assert_eq!(store.scan(Part::Journal).unwrap().len(), 10);
        drop(store);
        let retried = HostStore::open(&path).unwrap();
        assert_eq!(retried.scan(Part::Journal).unwrap().len(), 10);
    }

    #[test]
    fn a_damaged_value_is_reported_with_the_fix() {
        let dir = tempfile::tempdir().unwrap();
        let store = HostStore::open(dir.path()).unwrap();
        let corrupt = |database: &Database| {
            let tree = database.tree(Part::Incidents);
            tree.insert(b"k", b"no checksum here").unwrap();
        };
        store.with(corrupt).unwrap();
        let error = store.scan(Part::Incidents).unwrap_err().to_string();
        assert!(
            error.contains("damaged") && error.contains("mv "),
            "{error}"
        );
    }

    #[test]
    fn an_empty_format_marker_is_rewritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        fs::create_dir(&path).unwrap();
        fs::write(path.join("FORMAT"), "").unwrap();
        drop(HostStore::open(&path).unwrap());
        assert_eq!(fs::read_to_string(path.join("FORMAT")).unwrap(), FORMAT);
        HostStore::open(&path).unwrap();
    }

    #[test]
    fn a_newer_format_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("FORMAT"), "hale host state 9").unwrap();
        assert!(matches!(
            HostStore::open(dir.path()),
            Err(StoreError::Newer { .. })
        ));
    }
}
