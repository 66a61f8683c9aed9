//! Keeps the versions of a service's packages and their siblings in its snapshot. An operator can add
//! or remove a sibling at any time, so this follows dpkg and not the service's starts.

use super::Recorder;
use hale_host::blocking;
use hale_snapshots::known_good::{Snapshot, packages};
use hale_snapshots::watch::Watch;
use std::path::Path;
use std::time::{Duration, Instant};

/// The shortest time between two readings. dpkg changes its database many times in one upgrade.
const MIN_INTERVAL: Duration = Duration::from_secs(5);

/// The last reading.
pub(super) struct Reading {
    /// The snapshot's packages.
    labels: Vec<String>,
    database: Watch,
    at: Instant,
}

impl Recorder {
    pub(super) async fn add_siblings(&mut self) -> Option<()> {
        let latest = self.store.latest(&self.service).ok()??;
        let labels = Vec::from_iter(latest.package_labels().into_iter().cloned());
        labels.first()?;

        let is_current = |last: &Reading| {
            last.at.elapsed() < MIN_INTERVAL
                || last.labels == labels && !last.database.has_changed()
        };
        if self.siblings.as_ref().is_some_and(is_current)
            || !hale_host::path::is_file(packages::DATABASE)
        {
            return None;
        }
        let mut database = Watch::default();
        database.add(Path::new(packages::DATABASE));
        let installed = packages::installed().await.ok()?;
        self.siblings = Some(Reading {
            labels,
            database,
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
