//! Shares the applied ledger and its log index with the rest of the node.

use crate::ledger::Ledger;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::sync::watch;

/// The in-memory ledger that the whole node reads. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct LiveLedger {
    ledger: Arc<RwLock<Ledger>>,
    /// The last applied log index.
    applied: Arc<watch::Sender<u64>>,
}

impl LiveLedger {
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, Ledger> {
        hale_model::sync::read(&self.ledger)
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, Ledger> {
        hale_model::sync::write(&self.ledger)
    }

    /// Returns the last applied log index.
    pub(crate) fn applied(&self) -> u64 {
        *self.applied.borrow()
    }

    pub(crate) fn watch_applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    pub(crate) fn set_applied(&self, index: u64) {
        self.applied.send_replace(index);
    }
}
