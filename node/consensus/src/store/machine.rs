//! Implements openraft's state machine: applies commands to the ledger, appends to the audit log,
//! and stores the state at checkpoints.

mod snapshots;

use self::snapshots::Builder;
use super::event_bus::EventBus;
use super::live_ledger::LiveLedger;
use super::log::LogStore;
use super::snapshot::SnapshotFile;
use super::state::{Progress, StateStore};
use super::{StoreError, blocking, fatal};
use crate::chain_store::ChainStore;
use crate::ledger::{Effects, Ledger, RULES, StateError};
use crate::network::LedgerUpdate;
use crate::recent::RecentBatches;
use crate::types::{LogEntry, LogId, Membership, SnapshotMeta, StorageError, Types};
use hale_audit::log::Summary;
use hale_model::NodeId;
use hale_model::chain::Entry;
use hale_model::ledger::{Answer, Command, Signed};
use hale_model::sync::lock;
use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{EntryPayload, ErrorSubject, ErrorVerb, OptionalSend, StoredMembership};
use std::io::{self, Cursor};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// A delta of up to this many log entries costs less than handing it to another thread.
const MAX_INLINE_ENTRIES: u64 = 32;
/// The number of log entries between checkpoints, which bounds the replay after a crash.
const CHECKPOINT_ENTRIES: usize = 1024;
/// The number of log entries whose signatures are verified together.
const VERIFY_BATCH_ENTRIES: usize = 8;

/// Applying this many commands is faster than moving other tasks off the thread.
const MAX_INLINE_COMMANDS: usize = 32;

/// The state machine. Clones share it.
#[derive(Clone)]
pub(crate) struct Machine {
    dir: PathBuf,
    ledger: LiveLedger,
    chain: Arc<dyn ChainStore>,
    event_bus: Arc<EventBus>,
    snapshot: SnapshotFile,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    /// `None` once closed, or once the in-memory state must not be stored.
    state: Option<StateStore>,
    progress: Progress,
    since_checkpoint: usize,
    recent: RecentBatches,
}

impl Machine {
    /// Loads the state in `dir` into `ledger`, after checking it against the audit log.
    pub(crate) fn open(
        dir: &Path,
        ledger: LiveLedger,
        chain: Arc<dyn ChainStore>,
        event_bus: Arc<EventBus>,
    ) -> Result<Self, StoreError> {
        let (state, progress, stored) = StateStore::open(&dir.join("state"))?;
        let snapshot = SnapshotFile::new(dir.join("snapshot"));
        snapshot.read()?;
        let unusable = |e: io::Error| StoreError::Chain { source: e };
        chain.reopen().map_err(unusable)?;
        check_chain(dir, &stored, chain.as_ref())?;
        *ledger.write() = stored;
        let applied = progress.last.map_or(0, |id| id.index);
        ledger.set_applied(applied);
        let inner = Inner {
            state: Some(state),
            progress,
            since_checkpoint: 0,
            recent: RecentBatches::after(applied),
        };
        let inner = Arc::new(Mutex::new(inner));
        Ok(Self {
            dir: dir.to_owned(),
            ledger,
            chain,
            event_bus,
            snapshot,
            inner,
        })
    }

    /// Stores the applied state and closes the files, even if clones remain.
    pub(crate) fn close(&self) -> io::Result<()> {
        let mut inner = lock(&self.inner);
        let stored = match inner.since_checkpoint {
            0 => Ok(()),
            _ => self.checkpoint(&mut inner),
        };
        inner.state = None;
        stored
    }

    /// Checks that the audit log ends at the ledger's head once the whole Raft log is applied. Only
    /// committed entries reach the audit log, so extra ones mean that the Raft log lost data.
    pub(crate) fn check_chain_head(&self) -> Result<(), StoreError> {
        let tip = self.ledger.read().tip();
        if self.chain.len() == tip.entries && self.chain.tip() == tip.hash {
            return Ok(());
        }
        let (stored, known) = (self.chain.len(), tip.entries);
        let what = format!("the audit log has {stored} entries, but the Raft log yields {known}");
        Err(StoreError::ChainMismatch {
            path: self.dir.join("log"),
            what,
        })
    }

    /// Checks that the Raft log matches the applied state. A node that lost its vote could vote
    /// twice, and a sole voter cannot fetch a lost tail from a peer.
    pub(crate) fn check_log(&self, log: &LogStore) -> Result<(), StoreError> {
        let progress = lock(&self.inner).progress.clone();
        let Some(applied) = progress.last else {
            return Ok(());
        };
        let path = self.dir.join("log");
        if !log.has_vote() {
            return Err(StoreError::damaged(
                &path,
                "the log has no vote, but the applied state has one",
            ));
        }
        let is_sole_voter = progress.membership.membership().voter_ids().count() <= 1;
        let last = log.last();
        if is_sole_voter && last < Some(applied) {
            let last = last.map_or_else(|| "nothing".into(), |id| id.to_string());
            let what = format!("the log ends at {last}, but the state was applied up to {applied}");
            return Err(StoreError::damaged(&path, what));
        }
        Ok(())
    }

    /// Appends entries fetched from a peer, if they continue the audit log.
    pub(crate) fn fill_chain(&self, entries: &[Entry]) -> io::Result<()> {
        let _guard = lock(&self.inner);
        let (mut number, mut hash) = (self.chain.len(), self.chain.tip());
        for entry in entries {
            entry.follows(number, hash).map_err(io::Error::other)?;
            (number, hash) = (number + 1, entry.hash());
        }
        self.chain.append(entries)
    }

    /// Appends entries that the peer has pruned.
    pub(crate) fn fill_pruned(&self, summary: &Summary) -> io::Result<()> {
        let _guard = lock(&self.inner);
        self.chain.append_pruned(summary)
    }

    /// Syncs the audit log and then stores the state, so that the stored state is never ahead.
    fn checkpoint(&self, inner: &mut Inner) -> io::Result<()> {
        let Some(state) = &inner.state else {
            return Err(io::Error::other("the ledger state is closed"));
        };
        self.chain.sync()?;
        let changes = self.ledger.write().take_touched()?;
        if let Err(e) = state.write(changes, &inner.progress) {
            // The set of changed rows is lost, so the state must be rebuilt from the log.
            inner.state = None;
            return Err(e);
        }
        inner.since_checkpoint = 0;
        inner.state = inner.state.take().map(StateStore::compacted).transpose()?;
        Ok(())
    }

    fn apply_all(
        &self,
        entries: Vec<LogEntry>,
        inner: &mut Inner,
    ) -> Result<Vec<Vec<Answer>>, Box<StorageError>> {
        let mut answers = vec![];
        let mut rest = entries;
        while !rest.is_empty() {
            let chunk: Vec<_> = rest.drain(..rest.len().min(VERIFY_BATCH_ENTRIES)).collect();
            let commands = chunk.iter().flat_map(commands_of);
            Signed::verify_batch(commands.filter_map(Command::entry));
            for entry in chunk {
                let id = entry.log_id;
                let answer = self.apply_one(entry, inner).map_err(|e| {
                    // The in-memory ledger is now ahead of the audit log and must not be stored.
                    inner.state = None;
                    Box::new(fatal(ErrorSubject::Apply(id), ErrorVerb::Write, e))
                });
                answers.push(answer?);
            }
        }
        if inner.since_checkpoint >= CHECKPOINT_ENTRIES {
            let stored = self.checkpoint(inner);
            stored.map_err(|e| Box::new(write_error(e)))?;
        }
        Ok(answers)
    }

    fn apply_one(&self, entry: LogEntry, inner: &mut Inner) -> io::Result<Vec<Answer>> {
        let index = entry.log_id.index;
        let (mut answers, mut entries, mut events) = (vec![], vec![], vec![]);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(m) => {
                inner.progress.membership = StoredMembership::new(Some(entry.log_id), m);
            }
            EntryPayload::Normal(batch) => {
                let mut effects = Effects::default();
                for command in batch.0.iter().cloned() {
                    check_supported(&command)?;
                    let mut applied =
                        self.ledger
                            .write()
                            .apply_tracked(index, command, &mut effects);
                    answers.push(applied.answer);
                    entries.append(&mut applied.entries);
                    events.append(&mut applied.news);
                }
                inner.recent.push(index, batch, effects);
            }
        }
        self.append_to_chain(&entries)?;
        inner.progress.last = Some(entry.log_id);
        inner.since_checkpoint += 1;
        inner.recent.reached(index);
        self.ledger.set_applied(index);
        self.event_bus.applied(index, events);
        Ok(answers)
    }

    /// Appends entries to the audit log. During a replay some already exist, and must match.
    fn append_to_chain(&self, entries: &[Entry]) -> io::Result<()> {
        let Some(first) = entries.first() else {
            return Ok(());
        };
        let stored = self.chain.len().saturating_sub(first.index);
        let known = (stored.min(entries.len() as u64)) as usize;
        let (replayed, new) = entries.split_at(known);
        if let (Some(from), Some(to)) = (replayed.first(), replayed.last())
            && !self.chain.holds(replayed)?
        {
            let (from, to) = (from.index, to.index);
            return Err(io::Error::other(format!(
                "audit log entries {from} to {to} do not match the Raft log"
            )));
        }
        if new.is_empty() {
            Ok(())
        } else {
            self.chain.append(new)
        }
    }

    /// Returns the applied index and the encoded state.
    pub(crate) fn state_now(&self) -> Result<(u64, Vec<u8>), StateError> {
        let inner = lock(&self.inner);
        let applied = inner.progress.last.map_or(0, |id| id.index);
        Ok((applied, self.ledger.read().encode()?))
    }

    /// Returns what a node needs of the writes after an index. Returns `None` if they are no longer
    /// retained, or if reading them would have to wait and `may_block` is false.
    pub(crate) fn delta_since(
        &self,
        after: u64,
        node: &NodeId,
        may_block: bool,
    ) -> Option<LedgerUpdate> {
        let inner = match may_block {
            true => lock(&self.inner),
            false => self.inner.try_lock().ok()?,
        };
        let applied = inner.progress.last.map_or(0, |id| id.index);
        if !may_block && applied.saturating_sub(after) > MAX_INLINE_ENTRIES {
            return None;
        }

        let effects = inner.recent.effects_since(after)?;
        Some(LedgerUpdate {
            applied,
            delta: Some(self.ledger.read().delta(node, effects).ok()?),
            ..LedgerUpdate::default()
        })
    }

    /// Returns the batches applied after an index, or the full state if they are no longer
    /// retained.
    pub(crate) fn since(&self, after: u64) -> io::Result<LedgerUpdate> {
        let inner = lock(&self.inner);
        let applied = inner.progress.last.map_or(0, |id| id.index);
        let mut out = LedgerUpdate {
            applied,
            ..LedgerUpdate::default()
        };
        match inner.recent.since(after) {
            Some((batches, up_to)) => (out.packs, out.applied) = (batches, up_to),
            None => out.state = Some(self.ledger.read().encode()?),
        }
        Ok(out)
    }
}

/// Checks that the audit log contains the ledger's head.
pub(crate) fn check_chain(
    dir: &Path,
    ledger: &Ledger,
    chain: &dyn ChainStore,
) -> Result<(), StoreError> {
    let tip = ledger.tip();
    let mismatch = |what| StoreError::ChainMismatch {
        path: dir.join("state"),
        what,
    };
    if chain.len() < tip.entries {
        let (stored, known) = (chain.len(), tip.entries);
        return Err(mismatch(format!(
            "the audit log has {stored} entries, but the ledger expects {known}"
        )));
    }
    // A pruned entry cannot be read. Replaying the entries after it compares their links instead.
    let Some(last) = tip
        .entries
        .checked_sub(1)
        .filter(|last| *last >= chain.pruned())
    else {
        return Ok(());
    };
    let found = chain
        .read(last..tip.entries)
        .map_err(|e| mismatch(e.to_string()))?;
    match found.first() {
        Some(entry) if entry.hash() == tip.hash => Ok(()),
        _ => Err(mismatch(format!(
            "audit log entry {last} does not match the ledger"
        ))),
    }
}

/// Rejects an upgrade to unknown rules, under which this node would diverge from the others.
pub(crate) fn check_supported(command: &Command) -> Result<(), StateError> {
    match command {
        Command::Rules { version } if *version > RULES => Err(StateError::Rules(*version)),
        _ => Ok(()),
    }
}

fn commands_of(entry: &LogEntry) -> &[Command] {
    match &entry.payload {
        EntryPayload::Normal(batch) => &batch.0,
        EntryPayload::Blank | EntryPayload::Membership(_) => &[],
    }
}

fn write_error(e: io::Error) -> StorageError {
    fatal(ErrorSubject::StateMachine, ErrorVerb::Write, e)
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), StorageError> {
        let inner = lock(&self.inner);
        Ok((inner.progress.last, inner.progress.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Vec<Answer>>, StorageError>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<LogEntry> = entries.into_iter().collect();
        let commands: usize = entries.iter().map(|e| commands_of(e).len()).sum();
        let mut inner = lock(&self.inner);
        let needs_checkpoint = inner.since_checkpoint + entries.len() >= CHECKPOINT_ENTRIES;
        if needs_checkpoint || commands > MAX_INLINE_COMMANDS {
            return blocking(|| self.apply_all(entries, &mut inner)).map_err(|e| *e);
        }
        self.apply_all(entries, &mut inner).map_err(|e| *e)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.capture()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        let installed = blocking(|| self.install(meta, snapshot.get_ref()));
        let subject = ErrorSubject::Snapshot(Some(meta.signature()));
        installed.map_err(|e| fatal(subject, ErrorVerb::Write, e))
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        let found = self.snapshot.read().map_err(io::Error::other);
        let found = found.map_err(|e| fatal(ErrorSubject::Snapshot(None), ErrorVerb::Read, e))?;
        let snapshot = |(meta, state)| Snapshot {
            meta,
            snapshot: Box::new(Cursor::new(state)),
        };
        Ok(found.map(snapshot))
    }
}
