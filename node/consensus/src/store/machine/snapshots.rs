//! Builds and installs snapshots of the state machine.

use super::{Machine, check_chain};
use crate::ledger::{Ledger, LedgerEvent};
use crate::recent::RecentBatches;
use crate::store::snapshot::SnapshotFile;
use crate::store::state::Progress;
use crate::store::{blocking, fatal};
use crate::types::{SnapshotMeta, StorageError, Types};
use hale_model::sync::lock;
use openraft::storage::Snapshot;
use openraft::{ErrorSubject, ErrorVerb, RaftSnapshotBuilder};
use std::io::{self, Cursor};

impl Machine {
    /// Captures the current state. It is stored first, because the snapshot lets the log be purged.
    pub(super) fn capture(&self) -> Builder {
        let mut inner = lock(&self.inner);
        let state = blocking(|| {
            self.checkpoint(&mut inner)
                .and_then(|()| self.ledger.read().encode().map_err(io::Error::from))
        });
        let meta = SnapshotMeta {
            last_log_id: inner.progress.last,
            last_membership: inner.progress.membership.clone(),
            snapshot_id: inner
                .progress
                .last
                .map_or_else(|| "empty".into(), |l| l.to_string()),
        };
        Builder {
            meta,
            state,
            file: self.snapshot.clone(),
        }
    }

    /// Replaces the state with a snapshot whose audit log entries are already stored.
    pub(super) fn install(&self, meta: &SnapshotMeta, bytes: &[u8]) -> io::Result<()> {
        let mut ledger = Ledger::decode(bytes)?;
        let tip = ledger.tip();
        if self.chain.len() < tip.entries {
            let (stored, wanted) = (self.chain.len(), tip.entries);
            return Err(io::Error::other(format!(
                "the audit log has {stored} of the {wanted} entries that the snapshot requires"
            )));
        }
        check_chain(&self.dir, &ledger, self.chain.as_ref()).map_err(io::Error::other)?;
        self.chain.sync()?;
        let mut inner = lock(&self.inner);
        let progress = Progress {
            last: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        let Some(state) = &inner.state else {
            return Err(io::Error::other("the ledger state is closed"));
        };
        state.replace(ledger.take_all()?, &progress)?;
        let applied = progress.last.map_or(0, |id| id.index);
        inner.progress = progress;
        inner.since_checkpoint = 0;
        inner.recent = RecentBatches::after(applied);
        *self.ledger.write() = ledger;
        self.ledger.set_applied(applied);
        self.event_bus.applied(applied, vec![LedgerEvent::Replaced]);
        self.snapshot.write(meta, bytes)
    }
}

/// Writes a captured snapshot while the state machine continues.
pub(crate) struct Builder {
    meta: SnapshotMeta,
    state: io::Result<Vec<u8>>,
    file: SnapshotFile,
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        let failed = |e| {
            let subject = ErrorSubject::Snapshot(Some(self.meta.signature()));
            fatal(subject, ErrorVerb::Write, e)
        };
        let taken = std::mem::replace(&mut self.state, Ok(vec![]));
        let state = taken.map_err(failed)?;
        blocking(|| self.file.write(&self.meta, &state)).map_err(failed)?;
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: Box::new(Cursor::new(state)),
        })
    }
}
