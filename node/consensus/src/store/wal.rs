//! A write-ahead log for Raft entries, the vote, and the committed and purged positions.
//!
//! The log is a sequence of segment files, whose format `frame` defines. Segments are preallocated,
//! because growing a file needs a file system journal commit, which would dominate a small write.
//! Records added during a sync form the next frame and share one sync (`writer`). The index and the
//! newest entries stay in memory. Fully purged segments are deleted.

mod frame;
mod index;
mod open;
#[cfg(test)]
mod tests;
mod writer;

use self::frame::Record;
use self::index::Index;
use super::wal_types::{WalId, WalVote};
use hale_model::sync::lock;
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, mpsc};
use std::thread::JoinHandle;

pub(super) use self::open::OpenError;

/// The preallocated size of a segment. Its last frame may extend it.
const SEGMENT_BYTES: u64 = 2 << 20;
/// The number of sync durations retained for percentiles.
const MAX_LATENCY_SAMPLES: usize = 1024;

/// Receives the result of a sync.
pub(super) type Callback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Cumulative sync statistics.
#[derive(Debug, Clone, Default)]
pub(super) struct SyncStats {
    pub(super) count: u64,
    pub(super) total_us: u64,
    pub(super) max_us: u64,
    pub(super) written_bytes: u64,
    /// The latest durations, in microseconds.
    pub(super) newest: VecDeque<u64>,
}

/// The state shared with the writer thread.
struct Shared {
    dir: PathBuf,
    state: Mutex<State>,
    /// Wakes the writer.
    work: Condvar,
}

struct State {
    index: Index,
    /// The frame that is written next.
    next: PendingFrame,
    times: SyncStats,
    /// Whether the log is being closed.
    is_closing: bool,
    /// The first failed write or sync, after which the disk's contents are unknown.
    failed: Option<(io::ErrorKind, String)>,
    /// The segment that was read last.
    reading: Option<(u64, File)>,
}

struct PendingFrame {
    segment: u64,
    /// The frame's offset in the segment.
    offset: u64,
    number: u64,
    /// Space for the frame's header, followed by the body.
    bytes: Vec<u8>,
    /// The length of `bytes` while the frame has no new records.
    empty_len: usize,
    callbacks: Vec<Callback>,
    is_sync_requested: bool,
}

impl PendingFrame {
    fn has_records(&self) -> bool {
        self.bytes.len() > self.empty_len
    }

    /// Adds a record and returns the segment offset of its end.
    fn put(&mut self, record: &Record<'_>) -> u64 {
        frame::put(&mut self.bytes, record);
        self.offset + self.bytes.len() as u64
    }
}

fn failure(failed: &(io::ErrorKind, String)) -> io::Error {
    io::Error::new(failed.0, failed.1.clone())
}

/// The log. Dropping it closes it.
pub(super) struct Wal {
    shared: Arc<Shared>,
    writer: Mutex<Option<JoinHandle<()>>>,
    /// Held as long as the log is in use.
    lock: Mutex<Option<File>>,
}

impl Wal {
    /// Opens or creates the log in an existing directory.
    pub(super) fn open(dir: &Path) -> Result<Self, OpenError> {
        let (shared, lock) = open::open(dir)?;
        let shared = Arc::new(shared);
        let writer = writer::start(shared.clone()).map_err(OpenError::Io)?;
        Ok(Self {
            shared,
            writer: Mutex::new(Some(writer)),
            lock: Mutex::new(Some(lock)),
        })
    }

    fn change<T>(&self, f: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = lock(&self.shared.state);
        match &state.failed {
            Some(failed) => Err(failure(failed)),
            None if state.is_closing => Err(io::Error::other("the Raft log is closed")),
            None => f(&mut state),
        }
    }

    pub(super) fn vote(&self) -> Option<WalVote> {
        lock(&self.shared.state).index.metadata.vote
    }

    pub(super) fn committed(&self) -> Option<WalId> {
        lock(&self.shared.state).index.metadata.committed
    }

    pub(super) fn purged(&self) -> Option<WalId> {
        lock(&self.shared.state).index.metadata.purged
    }

    /// Returns the ID of the newest entry, or of the last purged one if the log is empty.
    pub(super) fn last(&self) -> Option<WalId> {
        lock(&self.shared.state).index.last()
    }

    pub(super) fn times(&self) -> SyncStats {
        lock(&self.shared.state).times.clone()
    }

    /// Appends consecutive entries.
    ///
    /// # Errors
    /// Fails if an entry is out of sequence or the disk has failed.
    pub(super) fn append(&self, entries: Vec<(WalId, Vec<u8>)>) -> io::Result<()> {
        self.change(|state| {
            for (id, payload) in entries {
                state.index.follows(&id).map_err(io::Error::other)?;
                let record = Record::Entry(id, &payload);
                let ends = state.next.put(&record);
                let offset = ends - payload.len() as u64;
                state.index.push(id, state.next.segment, offset, payload);
            }
            Ok(())
        })
    }

    /// Removes the entries at and after an index.
    pub(super) fn truncate(&self, index: u64) -> io::Result<()> {
        self.change(|state| {
            if state.index.truncate(index) {
                state.next.put(&Record::Truncated(index));
            }
            Ok(())
        })
    }

    /// Removes the entries up to and including `upto`, which may be beyond the last one.
    pub(super) fn purge(&self, upto: WalId) -> io::Result<()> {
        self.change(|state| {
            if state.index.purge(upto) {
                state.next.put(&Record::Purged(upto));
            }
            Ok(())
        })
    }

    pub(super) fn save_vote(&self, vote: WalVote) -> io::Result<()> {
        self.change(|state| {
            state.index.metadata.vote = Some(vote);
            state.next.put(&Record::Vote(vote));
            Ok(())
        })
    }

    pub(super) fn commit(&self, id: WalId) -> io::Result<()> {
        self.change(|state| {
            state.index.metadata.committed = Some(id);
            state.next.put(&Record::Committed(id));
            Ok(())
        })
    }

    /// Requests a sync of all records, and calls `callback` with its result.
    ///
    /// # Errors
    /// Fails if the disk has already failed. The callback is then not called.
    pub(super) fn sync(&self, callback: Option<Callback>) -> io::Result<()> {
        self.change(|state| {
            state.next.callbacks.extend(callback);
            state.next.is_sync_requested = true;
            Ok(())
        })?;
        self.shared.work.notify_one();
        Ok(())
    }

    /// Like [`Wal::sync`], but blocks until the sync completes.
    ///
    /// # Errors
    /// Fails if this or an earlier sync failed.
    pub(super) fn sync_and_wait(&self) -> io::Result<()> {
        let (done, wait) = mpsc::channel();
        self.sync(Some(Box::new(move |result| drop(done.send(result)))))?;
        let stopped = |_| io::Error::other("the Raft log writer stopped");
        wait.recv().map_err(stopped)?
    }

    /// Reads the entries in `from..to`, up to `max_bytes` but always including the first.
    ///
    /// # Errors
    /// Fails if a segment is unreadable or corrupt.
    pub(super) fn read(
        &self,
        from: u64,
        to: u64,
        max_bytes: usize,
    ) -> io::Result<Vec<(WalId, Arc<Vec<u8>>)>> {
        let mut state = lock(&self.shared.state);
        let State { index, reading, .. } = &mut *state;
        let (mut found, mut bytes) = (vec![], 0);
        for slot in index.slots(from, to) {
            bytes += slot.len as usize;
            if bytes > max_bytes && !found.is_empty() {
                break;
            }
            let payload = match &slot.payload {
                Some(payload) => payload.clone(),
                None => Arc::new(writer::payload(&self.shared.dir, reading, slot)?),
            };
            found.push((slot.id, payload));
        }
        Ok(found)
    }

    /// Writes the pending records and closes the files. Later writes fail.
    pub(super) fn close(&self) {
        lock(&self.shared.state).is_closing = true;
        self.shared.work.notify_one();
        if let Some(writer) = lock(&self.writer).take() {
            // The writer has already reported any error to the callbacks.
            let _ = writer.join();
        }
        drop(lock(&self.lock).take());
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.close();
    }
}
