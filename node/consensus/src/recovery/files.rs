//! The files of a recovery: the marker, and a new node's state.

use super::{MARKER, Place, Recovered, sole_voter};
use crate::ledger::Ledger;
use crate::store::log::LogStore;
use crate::store::state::{Progress, StateStore};
use crate::store::{StoreError, read_file};
use crate::types::{LogId, Peer};
use openraft::StoredMembership;
use std::fs::File;
use std::io;
use std::path::Path;

/// Reads the marker of a recovery that is not in the audit log yet.
pub(super) fn marker(dir: &Path) -> Result<Option<Recovered>, StoreError> {
    let path = dir.join(MARKER);
    let marker = read_file(&path)?.map(|bytes| serde_json::from_slice(&bytes));
    marker
        .transpose()
        .map_err(|e| StoreError::damaged(&path, e))
}

/// Durably removes the marker.
pub(super) fn remove_marker(dir: &Path) -> Result<(), StoreError> {
    let path = dir.join(MARKER);
    std::fs::remove_file(&path).map_err(StoreError::io(&path))?;
    let synced = File::open(dir).and_then(|d| d.sync_all());
    synced.map_err(StoreError::io(dir))
}

/// Returns whether the log contains, or has purged, the recovery's membership entry.
pub(super) fn contains_entry(log: &LogStore, at: Place) -> io::Result<bool> {
    if log.ends()?.purged.is_some_and(|p| p.index >= at.index) {
        return Ok(true);
    }
    let found = log.read_from(at.index)?;
    Ok(found.first().is_some_and(|e| Place::from(e.log_id) == at))
}

/// Stores a state as if it had been applied up to this log index, by a group of this node alone.
pub(super) fn write_state(
    dir: &Path,
    mut ledger: Ledger,
    last: LogId,
    me: &Peer,
) -> Result<(), StoreError> {
    let path = dir.join("state");
    let (store, ..) = StateStore::open(&path)?;
    let rows = ledger.take_all();
    let rows = rows.map_err(|e| StoreError::damaged(&path, e))?;
    let progress = Progress {
        last: Some(last),
        membership: StoredMembership::new(Some(last), sole_voter(me)),
    };
    store
        .replace(rows, &progress)
        .map_err(StoreError::io(&path))
}
