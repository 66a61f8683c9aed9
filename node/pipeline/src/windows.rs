//! Decides which maintenance windows are in effect on this node.
//!
//! A window ends at a time of day, so a clock that is set back would prolong or revive it. The node
//! therefore also measures each window's duration, from when it first saw the window.

use hale_consensus::Ledger;
use hale_model::ledger::Window;
use hale_model::sync::lock;
use hale_model::{ServiceName, Timestamp};
use hale_storage::data_dir::write_private;
use hale_support::now;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

const FILE: &str = "expired-windows.json";

/// The durations of the ledger's windows, as this node has measured them.
pub struct Windows {
    path: PathBuf,
    /// When each window has lasted for its duration, by its ID.
    deadlines: Mutex<BTreeMap<String, Instant>>,
    saved: Mutex<BTreeSet<String>>,
    /// The further services that the window of a deploy covers on this host, by its ID.
    widened: Mutex<BTreeMap<String, BTreeSet<ServiceName>>>,
}

impl Windows {
    /// Reads the windows that had expired before this start.
    pub fn open(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let bytes = std::fs::read(&path).unwrap_or_default();
        let expired: BTreeSet<String> = serde_json::from_slice(&bytes).unwrap_or_default();
        Self {
            deadlines: Mutex::new(
                expired
                    .iter()
                    .map(|id| (id.clone(), Instant::now()))
                    .collect(),
            ),
            saved: Mutex::new(expired),
            widened: Mutex::default(),
            path,
        }
    }

    /// Returns the windows that are in effect, oldest first.
    pub fn active(&self, ledger: &Ledger) -> Vec<Window> {
        let (mut deadlines, at) = (lock(&self.deadlines), now());
        let (mut known, mut active) = (std::mem::take(&mut *deadlines), vec![]);
        for window in ledger.windows(Timestamp::default()) {
            let new = || {
                (
                    window.id.clone(),
                    Instant::now() + window.until.since(window.started_at),
                )
            };
            let (id, deadline) = known.remove_entry(&window.id).unwrap_or_else(new);
            deadlines.insert(id, deadline);
            active.extend(
                (window.is_active(at) && Instant::now() < deadline).then(|| window.clone()),
            );
        }
        // After a start, the ledger may not have all of its windows yet.
        deadlines.extend(
            known
                .into_iter()
                .take(hale_consensus::ledger::limits::MAX_WINDOWS),
        );

        let widened = lock(&self.widened);
        for window in active.clone() {
            let further = widened.get(&window.id).into_iter().flatten();
            let further = further.filter(|name| window.service.as_ref() != Some(name));
            active.extend(further.map(|name| Window {
                service: Some(name.clone()),
                ..window.clone()
            }));
        }
        active.sort_by_key(|window| window.started_at);
        active
    }

    /// Sets the further services that a window covers. The ledger knows only its first.
    pub(crate) fn widen(&self, id: &str, services: BTreeSet<ServiceName>) {
        lock(&self.widened).insert(id.into(), services);
    }

    /// Ends a window on this node, which needs no quorum.
    pub(crate) fn expire(&self, id: &str) {
        lock(&self.deadlines).insert(id.into(), Instant::now());
        lock(&self.widened).remove(id);
    }

    /// Stores the expired windows in the background, if they have changed.
    pub(crate) fn save(&self) {
        let deadlines = lock(&self.deadlines);
        let expired = deadlines.iter().filter(|(_, at)| **at <= Instant::now());
        let (expired, mut saved) = (
            BTreeSet::from_iter(expired.map(|(id, _)| id.clone())),
            lock(&self.saved),
        );
        if *saved == expired {
            return;
        }
        let (path, bytes) = (
            self.path.clone(),
            serde_json::to_vec(&expired).unwrap_or_default(),
        );
        *saved = expired;
        tokio::task::spawn_blocking(move || {
            if let Err(error) = write_private(&path, &bytes) {
                tracing::warn!(%error, "failed to save the expired maintenance windows");
            }
        });
    }
}
