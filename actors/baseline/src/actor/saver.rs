//! Writes baselines to the store. A periodic save runs beside the actor, so that a slow disk delays
//! neither detection nor queries.

use super::{STORE_TIMEOUT, StoreFailure};
use crate::host::{HostBaselines, Row};
use hale_model::port::Port;
use tokio::task::JoinSet;

/// The maximum number of rows in one write.
const MAX_ROWS_PER_WRITE: usize = 256;

type Store = Port<Vec<Row>, Result<(), StoreFailure>>;

/// The cause of a failed save, and the rows that it did not write.
struct Unsaved {
    failure: StoreFailure,
    rows: Vec<Row>,
}

pub(super) struct Saver {
    store: Store,
    /// At most one save, so that an older row never replaces a newer one. It ends with the actor.
    running: JoinSet<Result<(), Unsaved>>,
}

impl Saver {
    pub(super) fn new(store: Store) -> Self {
        let running = JoinSet::new();
        Self { store, running }
    }

    /// Starts to write the rows that are due, unless the previous save is still running.
    pub(super) fn start_periodic(&mut self, host: &mut HostBaselines) {
        if let Some(Ok(Err(unsaved))) = self.running.try_join_next() {
            host.not_saved(&unsaved.rows);
        }
        if self.running.is_empty() {
            self.running.spawn(write(self.store.clone(), host.due()));
        } else {
            tracing::warn!("postponed saving baselines: the previous save is still running");
        }
    }

    /// Returns once every changed row is on disk.
    pub(super) async fn save_all(&mut self, host: &mut HostBaselines) -> Result<(), StoreFailure> {
        if let Some(Ok(Err(unsaved))) = self.running.join_next().await {
            host.not_saved(&unsaved.rows);
        }
        let written = write(self.store.clone(), host.unsaved()).await;
        written.map_err(|unsaved| {
            host.not_saved(&unsaved.rows);
            unsaved.failure
        })
    }
}

async fn write(store: Store, mut rows: Vec<Row>) -> Result<(), Unsaved> {
    while !rows.is_empty() {
        let count = rows.len().min(MAX_ROWS_PER_WRITE);
        let saved = tokio::time::timeout(STORE_TIMEOUT, store(rows[..count].to_vec())).await;
        if let Err(failure) = saved.unwrap_or_else(|_| Err("the store timed out".to_owned())) {
            tracing::warn!(failure, "failed to save baselines; will retry");
            return Err(Unsaved { failure, rows });
        }
        rows.drain(..count);
    }
    Ok(())
}
