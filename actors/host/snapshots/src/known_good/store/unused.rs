//! Keeps the last snapshot that clients have used, until they have used a later one.
//!
//! Passing checks make a change good within seconds, so that a crash is not blamed on it. They do
//! not show that clients can use it. If the first clients fail, the earlier snapshot returns, and
//! the change is a suspect that can be restored.

use super::{Entry, MAX_SNAPSHOTS, Store, key};
use hale_model::change::{Change, ServiceChanges, State};
use hale_model::sync::lock;
use hale_model::{ServiceName, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a change waits for the clients of a service that has had some. It spans a long weekend.
const MAX_CLIENT_WAIT: Duration = Duration::from_hours(4 * 24);
/// Without requests to count, a change has been used if no failure shows within this time.
const DETECTION_PERIOD: Duration = Duration::from_secs(90);
/// A service is known to have served a client up to this long after it did.
const POLL_LAG: Duration = Duration::from_secs(2);
/// Limit on the changed paths that are remembered.
const MAX_SUBJECTS: usize = 200;

/// The changes since the last snapshot that clients have used.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Unused {
    /// The serial number of that snapshot.
    serial: u64,
    /// The time of the oldest change, and the subjects of all.
    changed_at: Timestamp,
    subjects: BTreeSet<String>,
    /// When the service loaded the newest.
    loaded_at: Timestamp,
    /// When they count as used in any case.
    until: Timestamp,
    /// Whether the service has been seen to serve clients.
    has_clients: bool,
}

impl Unused {
    fn includes(&self, change: &Change) -> bool {
        change.state == State::Good
            && change.at >= self.changed_at
            && self.subjects.contains(&change.subject)
    }

    fn has_ended(&self, served_at: Option<Timestamp>, now: Timestamp) -> bool {
        now >= self.until || served_at > Some(self.loaded_at.plus(POLL_LAG))
    }
}

impl Entry {
    /// Drops the snapshots beyond the limit, except the last one that clients have used.
    pub(super) fn drop_oldest(&mut self) {
        let used = self.history.unused.as_ref().map(|unused| unused.serial);
        let mut others = self.snapshots.iter().skip(1);
        if !others.any(|(serial, _)| Some(*serial) == used) {
            // The service has returned to that state.
            self.history.unused = None;
        }

        while self.snapshots.len() > MAX_SNAPSHOTS {
            let oldest = self.snapshots.iter().rposition(|(n, _)| Some(*n) != used);
            self.snapshots.remove(oldest.unwrap_or_default());
        }
    }
}

impl Store {
    /// Keeps the latest snapshot, which one with these changes is about to follow.
    pub fn await_clients(
        &self,
        service: &ServiceName,
        changes: &[Change],
        loaded_at: Timestamp,
        now: Timestamp,
    ) {
        let times = || changes.iter().map(|change| change.at);
        let Some((oldest, newest)) = times().min().zip(times().max()) else {
            return;
        };

        self.update(service, |entry| {
            let Some((serial, _)) = entry.snapshots.first() else {
                return;
            };
            let has_clients = entry.served_at.is_some();
            let unused = entry.history.unused.get_or_insert_with(|| Unused {
                serial: *serial,
                changed_at: oldest,
                subjects: BTreeSet::new(),
                loaded_at,
                until: now,
                has_clients,
            });

            let room = MAX_SUBJECTS.saturating_sub(unused.subjects.len());
            let subjects = changes.iter().take(room).map(|c| c.subject.clone());
            unused.subjects.extend(subjects);
            unused.changed_at = unused.changed_at.min(oldest);
            unused.loaded_at = loaded_at.max(newest);
            unused.has_clients |= has_clients;
            unused.until = now.plus(match unused.has_clients {
                true => MAX_CLIENT_WAIT,
                false => DETECTION_PERIOD,
            });
        });
        self.confirm_use(service, now);
    }

    /// Ends the wait if clients have been served since the last change. The service must work now.
    pub fn confirm_use(&self, service: &ServiceName, now: Timestamp) {
        if let Some(entry) = lock(&self.0.services).get_mut(&key(service)) {
            let ended = entry
                .history
                .unused
                .take_if(|u| u.has_ended(entry.served_at, now));
            entry.is_unsaved |= ended.is_some();
        }
    }

    /// Returns to the last snapshot that clients have used. Returns whether there was a later one.
    pub fn retract_unused(&self, service: &ServiceName, now: Timestamp) -> bool {
        let mut services = lock(&self.0.services);
        let Some(entry) = services.get_mut(&key(service)) else {
            return false;
        };
        let Some(unused) = entry.history.unused.take() else {
            return false;
        };
        entry.is_unsaved = true;

        // A snapshot on disk may have been damaged.
        let is_kept = entry.snapshots.iter().any(|(n, _)| *n == unused.serial);
        if !is_kept || now >= unused.until {
            return false;
        }
        entry.snapshots.retain(|(n, _)| *n <= unused.serial);
        entry.history.retract(|change| unused.includes(change));
        true
    }

    /// Marks the changes in a list that wait for the service's clients as unverified.
    pub fn mark_unused(&self, listed: &mut ServiceChanges) {
        let unused = self.read(&listed.service, |entry| entry.history.unused.clone());
        let Some(unused) = unused.flatten().filter(|unused| unused.has_clients) else {
            return;
        };
        for change in listed.changes.iter_mut().filter(|c| unused.includes(c)) {
            change.state = State::Unverified;
        }
    }
}
