//! Implements openraft's log storage: entries, the vote and the commit index.

use super::syncs::Syncs;
use super::wal::{OpenError, Wal};
use super::wal_types::{WalId, WalVote};
use super::{StoreError, fatal};
use crate::types::{LogEntry, LogId, StorageError, Types, Vote};
use hale_model::sync::lock;
use hale_model::wire;
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, ErrorSubject, ErrorVerb, LogState, OptionalSend, RaftLogReader};
use std::fmt::Debug;
use std::fs;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot;

/// The maximum size of the entries in one replication request. A frame holds 16 MiB.
const MAX_READ_BYTES: usize = 6 << 20;

/// The maximum delay before the commit index is persisted.
const COMMIT_SYNC_DELAY: Duration = Duration::from_millis(50);

/// Sync statistics of the Raft log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SyncTimes {
    /// The number of syncs since startup.
    pub count: u64,
    /// Their total duration, in microseconds.
    pub total_us: u64,
    /// The median, in microseconds.
    pub p50_us: u64,
    /// The 99th percentile, in microseconds.
    pub p99_us: u64,
    /// The longest, in microseconds.
    pub max_us: u64,
    /// Bytes written.
    pub written_bytes: u64,
}

/// The vote and boundaries of a log.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LogBounds {
    pub(crate) vote: Option<Vote>,
    pub(crate) purged: Option<LogId>,
    /// The last persisted commit index, which may lag the real one.
    pub(crate) committed: Option<LogId>,
    pub(crate) last: Option<LogId>,
}

/// The Raft log. Clones share it.
#[derive(Clone)]
pub(crate) struct LogStore {
    path: PathBuf,
    /// `None` once closed.
    wal: Arc<Mutex<Option<Arc<Wal>>>>,
    syncs: Syncs,
    is_sync_scheduled: Arc<AtomicBool>,
    /// This node's Raft ID.
    me: u64,
}

impl LogStore {
    /// Opens or creates the log of node `me`. A torn final write was never acknowledged and is
    /// dropped; any other damage is an error.
    pub(crate) fn open(path: &Path, me: u64) -> Result<Self, StoreError> {
        fs::create_dir_all(path).map_err(StoreError::io(path))?;
        let wal = Arc::new(Wal::open(path).map_err(|e| open_error(path, e))?);
        Ok(Self {
            path: path.to_owned(),
            wal: Arc::new(Mutex::new(Some(wal))),
            syncs: Syncs::default(),
            is_sync_scheduled: Arc::default(),
            me,
        })
    }

    /// Closes the files, even if clones remain.
    pub(crate) fn close(&self) {
        if let Some(wal) = lock(&self.wal).take() {
            wal.close();
        }
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        self.wal().ok()?.last().map(LogId::from)
    }

    pub(crate) fn has_vote(&self) -> bool {
        self.wal().is_ok_and(|wal| wal.vote().is_some())
    }

    pub(crate) fn sync_times(&self) -> SyncTimes {
        let Ok(wal) = self.wal() else {
            return SyncTimes::default();
        };
        let times = wal.times();
        let mut newest: Vec<u64> = times.newest.into();
        newest.sort_unstable();
        let percentile = |p: usize| {
            let at = (newest.len() * p).div_ceil(100).saturating_sub(1);
            newest.get(at).copied().unwrap_or(0)
        };
        SyncTimes {
            count: times.count,
            total_us: times.total_us,
            p50_us: percentile(50),
            p99_us: percentile(99),
            max_us: times.max_us,
            written_bytes: times.written_bytes,
        }
    }

    /// Returns the tracker of pending syncs.
    pub(crate) fn syncs(&self) -> &Syncs {
        &self.syncs
    }

    fn wal(&self) -> io::Result<Arc<Wal>> {
        let closed =
            || io::Error::other(format!("the Raft log in {} is closed", self.path.display()));
        lock(&self.wal).clone().ok_or_else(closed)
    }

    /// Applies a change and waits until it is durable.
    async fn durably(&self, f: impl FnOnce(&Wal) -> io::Result<()>) -> io::Result<()> {
        let (done, wait) = oneshot::channel();
        {
            let wal = self.wal()?;
            f(&wal)?;
            wal.sync(Some(Box::new(move |result| drop(done.send(result)))))?;
        }
        wait.await
            .map_err(|_| io::Error::other("the Raft log writer stopped"))?
    }

    /// Schedules a sync for the commit index, in case no further entry triggers one.
    fn schedule_sync(&self) {
        if self.is_sync_scheduled.swap(true, Ordering::Relaxed) {
            return;
        }
        let this = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(COMMIT_SYNC_DELAY).await;
            this.is_sync_scheduled.store(false, Ordering::Relaxed);
            // A closed log has already been synced.
            if let Ok(wal) = this.wal() {
                let _ = wal.sync(None);
            }
        });
    }

    /// Returns the vote and boundaries of a stopped node's log.
    pub(crate) fn ends(&self) -> io::Result<LogBounds> {
        let wal = self.wal()?;
        Ok(LogBounds {
            vote: wal.vote().map(Vote::from),
            purged: wal.purged().map(LogId::from),
            committed: wal.committed().map(LogId::from),
            last: wal.last().map(LogId::from),
        })
    }

    /// Reads one size-limited run of entries from a stopped node's log.
    pub(crate) fn read_from(&self, from: u64) -> io::Result<Vec<LogEntry>> {
        self.read(from, u64::MAX, MAX_READ_BYTES)
    }

    /// Saves a vote and appends an entry to a stopped node's log, blocking until both are durable.
    /// The vote is synced first, so that the log never ends in a later term than the vote. If the
    /// entry does not directly follow the log's end, everything before it is marked as purged.
    pub(crate) fn continue_with(&self, vote: Vote, entry: &LogEntry) -> io::Result<()> {
        let wal = self.wal()?;
        wal.save_vote(WalVote::from(vote))?;
        wal.sync_and_wait()?;
        let (id, payload) = encode(entry)?;
        let before = id.index.saturating_sub(1);
        if wal.last().map(|last| last.index) != Some(before) {
            wal.purge(WalId {
                index: before,
                ..id
            })?;
        }
        wal.append(vec![(id, payload)])?;
        wal.sync_and_wait()
    }

    fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<LogEntry>> {
        let found = self.wal()?.read(from, to, max_bytes)?;
        let entries = found.into_iter().map(|(id, payload)| {
            let payload: EntryPayload<Types> = wire::decode(&payload)
                .map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?;
            Ok(LogEntry {
                log_id: id.into(),
                payload,
            })
        });
        entries.collect()
    }
}

fn open_error(path: &Path, error: OpenError) -> StoreError {
    match error {
        OpenError::InUse => StoreError::InUse {
            path: path.to_owned(),
        },
        OpenError::OldFormat => StoreError::OldLogFormat {
            path: path.to_owned(),
        },
        OpenError::Io(e) => StoreError::io(path)(e),
        OpenError::Damaged(file, what) => StoreError::damaged(&file, what),
    }
}

fn encode(entry: &LogEntry) -> io::Result<(WalId, Vec<u8>)> {
    let payload =
        wire::encode(&entry.payload).map_err(|e| io::Error::new(io::ErrorKind::InvalidInput, e))?;
    Ok((entry.log_id.into(), payload))
}

fn write_error(e: io::Error) -> StorageError {
    fatal(ErrorSubject::Logs, ErrorVerb::Write, e)
}

fn read_error(e: io::Error) -> StorageError {
    fatal(ErrorSubject::Logs, ErrorVerb::Read, e)
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, StorageError> {
        let from = match range.start_bound() {
            Bound::Included(n) => *n,
            Bound::Excluded(n) => n.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(n) => n.saturating_add(1),
            Bound::Excluded(n) => *n,
            Bound::Unbounded => u64::MAX,
        };
        self.read(from, to.max(from), usize::MAX)
            .map_err(read_error)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, StorageError> {
        self.read(start, end.max(start), MAX_READ_BYTES)
            .map_err(read_error)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        let wal = self.wal().map_err(read_error)?;
        Ok(LogState {
            last_purged_log_id: wal.purged().map(LogId::from),
            last_log_id: wal.last().map(LogId::from),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let vote = WalVote::from(*vote);
        let saved = self.durably(|wal| wal.save_vote(vote)).await;
        saved.map_err(|e| fatal(ErrorSubject::Vote, ErrorVerb::Write, e))
    }

    /// Returns this node's own vote as uncommitted, or openraft would resume leading at startup. A
    /// crash can lose entries that the leader had already replicated, and they must not be replaced
    /// within the same term, so a new election is required.
    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let wal = self.wal();
        let wal = wal.map_err(|e| fatal(ErrorSubject::Vote, ErrorVerb::Read, e))?;
        Ok(wal.vote().map(|mut vote| {
            vote.committed &= vote.node != self.me;
            Vote::from(vote)
        }))
    }

    /// Records the commit index as a hint for the next start, without waiting for its sync. An old
    /// index, or one beyond the log after a snapshot, is ignored. openraft applies the entries
    /// next, so this waits until they are durable.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        let Some(id) = committed.map(WalId::from) else {
            return Ok(());
        };
        self.syncs.reached(id.index).await.map_err(write_error)?;
        let wal = self.wal().map_err(write_error)?;
        if Some(id) > wal.last() || Some(id) <= wal.committed() {
            return Ok(());
        }
        wal.commit(id).map_err(write_error)?;
        self.schedule_sync();
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        let wal = self.wal().map_err(read_error)?;
        Ok(wal.committed().map(LogId::from))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records: io::Result<Vec<_>> = entries.into_iter().map(|e| encode(&e)).collect();
        let mut records = records.map_err(write_error)?;
        let first = records.first().map_or(u64::MAX, |(id, _)| id.index);
        let last = records.last().map(|(id, _)| id.index);
        let in_flight = self.syncs.begin(first, last);
        let wal = self.wal().map_err(write_error)?;
        // The leader syncs in parallel with replication. A follower must sync before it
        // acknowledges the entries.
        let term = records.last().map(|(id, _)| id.term);
        let leads =
            |vote: WalVote| vote.committed && vote.node == self.me && Some(vote.term) == term;
        let leads = wal.vote().is_some_and(leads);
        // Purged entries are already in a snapshot.
        let purged = wal.purged().map(|p| p.index);
        records.retain(|(id, _)| Some(id.index) > purged);
        let written = || -> io::Result<()> {
            // Overlapping entries replace the log's tail (Raft §5.3).
            if let Some((first, _)) = records.first()
                && wal.last().is_some_and(|last| first.index <= last.index)
            {
                wal.truncate(first.index)?;
            }
            wal.append(records)
        };
        written().map_err(write_error)?;
        let (after_sync, immediate) = if leads {
            (None, Some(callback))
        } else {
            (Some(callback), None)
        };
        wal.sync(Some(Box::new(move |result| {
            in_flight.done(&result);
            if let Some(after_sync) = after_sync {
                after_sync.log_io_completed(result);
            }
        })))
        .map_err(write_error)?;
        if let Some(callback) = immediate {
            callback.log_io_completed(Ok(()));
        }
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.durably(|wal| wal.truncate(log_id.index))
            .await
            .map_err(write_error)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.durably(|wal| wal.purge(log_id.into()))
            .await
            .map_err(write_error)
    }
}
