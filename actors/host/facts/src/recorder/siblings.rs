//! Keeps the versions of a service's packages and their siblings in its snapshot. An operator can add
//! or remove a sibling at any time, so this follows dpkg and not the service's starts.

use super::Recorder;
use hale_host::blocking;
use hale_model::Timestamp;
use hale_snapshots::known_good::snapshot::changed_at;
use hale_snapshots::known_good::{Snapshot, packages};
use std::time::{Duration, Instant};

/// The shortest time between two readings. dpkg changes its database many times in one upgrade.
const MIN_INTERVAL: Duration = Duration::from_secs(5);

/// The last reading.
pub(super) struct Reading {
    /// The snapshot's packages, and the time of dpkg's database.
    basis: (Vec<String>, Timestamp),
    at: Instant,
}

impl Recorder {
    pub(super) async fn add_siblings(&mut self) -> Option<()> {
        let latest = self.store.latest(&self.service).ok()??;
        let labels = Vec::from_iter(latest.package_labels().into_iter().cloned());
        labels.first()?;

        let database = hale_host::path::metadata(packages::DATABASE).ok()?;
        let basis = (labels, changed_at(&database));
        let is_current = |last: &Reading| last.basis == basis || last.at.elapsed() < MIN_INTERVAL;
        if self.siblings.as_ref().is_some_and(is_current) {
            return None;
        }
        let installed = packages::installed().await.ok()?;
        self.siblings = Some(Reading {
            basis,
            at: Instant::now(),
        });

        // A failure of the first clients may have retracted the snapshot meanwhile.
        let latest = self.store.latest(&self.service).ok()??;
        let next = Snapshot {
            builds: packages::builds(&latest, &installed),
            ..Snapshot::clone(&latest)
        };
        let (store, service) = (self.store.clone(), self.service.clone());
        let add = move || store.adopt(&service, next, Default::default(), vec![]);
        blocking(add).await.ok()
    }
}
