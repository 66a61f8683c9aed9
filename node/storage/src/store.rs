//! The local store: baselines, incidents, the execution journal and the outbox of audit records.
//! Every value has a checksum, and every write is on disk before the call returns.
//!
//! After an I/O error sled rejects all writes, and after a failed sync the page cache may hold data
//! that is not on disk. The store is then closed, and the next write rewrites its files and reopens
//! it.

mod database;

use database::Database;
use hale_model::sync;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Arc, RwLock};
use std::time::Duration;

/// A partition of the local store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Baselines; each value holds several series.
    Baselines,
    /// Open and past incidents.
    Incidents,
    /// The write-ahead journal of executions.
    Journal,
    /// Audit records that the ledger has not acknowledged yet.
    Outbox,
    /// Summaries of incidents, for statistics and the digest.
    History,
}

impl Part {
    const ALL: [Self; 5] = [
        Self::Baselines,
        Self::Incidents,
        Self::Journal,
        Self::Outbox,
        Self::History,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Baselines => "baselines",
            Self::Incidents => "incidents",
            Self::Journal => "journal",
            Self::Outbox => "outbox",
            Self::History => "history",
        }
    }
}

/// An error in reading or writing the local store.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum StoreError {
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
    #[error("the local store in {0} does not respond; check the disk")]
    Unresponsive(PathBuf),
}

/// A key and its value.
pub(crate) type Row = (Vec<u8>, Vec<u8>);
/// A key and its new value. `None` removes the key.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

const FORMAT: &str = "hale host state 1";

/// A handle to the local store. Clones share the store.
#[derive(Clone)]
pub struct HostStore {
    path: Arc<Path>,
    /// `None` after an I/O error, until the store is reopened.
    database: Arc<RwLock<Option<Database>>>,
    /// Held during each partition's operation, so that one that times out cannot be overtaken.
    turns: [Arc<tokio::sync::Mutex<()>>; Part::ALL.len()],
}

/// How long an actor waits for a write, and at its start for its rows.
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);
const SCAN_TIMEOUT: Duration = Duration::from_secs(120);

/// After a failed write, the store is reopened only if this many bytes are free.
const MIN_FREE_BYTES: u64 = 4 << 20;

impl HostStore {
    /// Opens the store in `path`, creating it if needed.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let database = Database::open(path)?;
        Ok(Self {
            path: path.into(),
            database: Arc::new(RwLock::new(Some(database))),
            turns: Default::default(),
        })
    }

    /// Like [`Self::write`], on another thread and with a time limit.
    pub async fn save(&self, part: Part, changes: Vec<Change>) -> Result<(), StoreError> {
        self.within(WRITE_TIMEOUT, part, move |store| store.write(part, changes))
            .await
    }

    /// Like [`Self::scan`], on another thread and with a time limit.
    pub async fn load(&self, part: Part) -> Result<Vec<Row>, StoreError> {
        self.within(SCAN_TIMEOUT, part, move |store| store.scan(part))
            .await
    }

    /// Returns when the operations that are in progress have ended.
    pub async fn settled(&self) {
        for turn in &self.turns {
            drop(turn.lock().await);
        }
    }

    async fn within<T: Send + 'static>(
        &self,
        limit: Duration,
        part: Part,
        work: impl FnOnce(Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let store = self.clone();
        let done = tokio::time::timeout(limit, async {
            let turn = Arc::clone(&self.turns[part as usize]).lock_owned().await;
            tokio::task::spawn_blocking(move || (work(store), turn).0).await
        });
        let done = done.await.ok().and_then(Result::ok);
        done.unwrap_or_else(|| Err(StoreError::Unresponsive(self.path.to_path_buf())))
    }

    /// Atomically inserts and removes (`None`) rows. They are on disk when this returns.
    pub fn write(
        &self,
        part: Part,
        changes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<(), StoreError> {
        let changes: Changes = changes.into_iter().collect();
        if self.with(Database::needs_compaction) == Some(true) {
            self.compact();
        }
        let result = self.with(|database| database.write(part, &changes));
        match result {
            Some(Err(StoreError::Write { source, .. })) if self.has_free_space() => {
                tracing::error!(path = %self.path.display(), why = %source,
                    "failed to write to the local store; reopening it");
            }
            Some(result) => return result,
            None if !self.has_free_space() => return Err(self.closed()),
            None => {}
        }
        self.reopen()?;
        let retried = self.with(|database| database.write(part, &changes));
        // `None` means that another thread has closed the store again.
        retried.unwrap_or_else(|| Err(self.closed()))
    }

    /// Returns all rows of a partition in key order.
    pub fn scan(&self, part: Part) -> Result<Vec<Row>, StoreError> {
        if self.with(|_| ()).is_none() && self.has_free_space() {
            self.reopen()?;
        }
        self.with(|database| database.scan(part))
            .unwrap_or_else(|| Err(self.closed()))
    }

    /// Returns the size on disk in bytes, or 0 while the store is being replaced.
    pub fn size(&self) -> u64 {
        let database = self.database.try_read().ok();
        database
            .and_then(|open| open.as_ref().map(Database::size))
            .unwrap_or(0)
    }

    fn with<T>(&self, f: impl FnOnce(&Database) -> T) -> Option<T> {
        let database = sync::read(&self.database);
        database.as_ref().filter(|open| !open.has_failed()).map(f)
    }

    /// Reclaims leaked disk space, unless another thread just has. A failure closes the store.
    fn compact(&self) {
        let mut database = sync::write(&self.database);
        match database
            .take_if(|d| d.needs_compaction())
            .map(Database::compact)
        {
            Some(Ok(compacted)) => *database = Some(compacted),
            Some(Err(error)) => tracing::error!(path = %self.path.display(), %error,
                "failed to open the local store after a compaction; retrying"),
            None => {}
        }
    }

    /// Closes the store if it is open, then reopens it from disk.
    fn reopen(&self) -> Result<(), StoreError> {
        let mut database = sync::write(&self.database);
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
            source: "the store is closed after an I/O error; it reopens once 4 MiB are free".into(),
        }
    }

    fn has_free_space(&self) -> bool {
        let found = hale_host::proc::system::file_system(&self.path);
        found.is_ok_and(|f| f.f_bavail * f.f_frsize >= MIN_FREE_BYTES)
    }
}

/// Replaces every file of a directory with a synced copy. After a failed sync the kernel marks the
/// pages clean, so it may return bytes that it will never write to disk.
fn rewrite_files(dir: &Path) -> std::io::Result<()> {
    let new = dir.with_extension("new");
    for file in fs::read_dir(dir)? {
        let file = file?;
        if file.file_type()?.is_file() {
            fs::copy(file.path(), &new).inspect_err(|_| drop(fs::remove_file(&new)))?;
            File::open(&new)?.sync_all()?;
            fs::rename(&new, file.path())?;
        }
    }
    File::open(dir)?.sync_all()
}

/// The new value of each key; `None` removes the key.
type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

#[cfg(test)]
mod tests;
