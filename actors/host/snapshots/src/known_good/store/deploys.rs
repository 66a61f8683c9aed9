//! What the authors of deploys have said about going back. The node sets it again at each start.

use super::{Entry, Store, key};
use crate::known_good::Snapshot;
use crate::known_good::data::DataListing;
use hale_model::sync::lock;
use hale_model::{ServiceName, Timestamp};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long the result of a watch outweighs a mere suspicion.
const PROOF_PERIOD: Duration = Duration::from_secs(60);

/// A deploy that has no result yet. The service's snapshot stays as it is until then.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Announced {
    /// Its ID.
    pub id: String,
    /// Changes from this time on are its own.
    pub began_at: Timestamp,
    /// Why its author consents to an undo now, if so.
    pub consent: Option<Consent>,
    /// The other services that run from the same files, and that its steps have stopped.
    pub stopped: Vec<ServiceName>,
    /// The services that had been stopped before it, and must stay so.
    pub idle: Vec<ServiceName>,
    /// The data files that the service had at its beginning. A restart of the node loses them.
    pub data: Option<Arc<DataListing>>,
    /// The time of an earlier snapshot to which it returns. That one stands for the latest meanwhile.
    pub base: Option<Timestamp>,
}

/// Why a release goes back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Consent {
    /// Whether someone has asked for it.
    pub is_requested: bool,
    /// Whether the team's own check fails, so that the service's answer cannot be intended.
    pub fails_check: bool,
    /// Whether it has been silent for all the time that its start was given.
    pub hangs: bool,
}

/// Keeps an unattended restore from going back beyond a deploy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bar {
    /// It applies to the snapshots up to this time.
    pub at: Timestamp,
    /// Why they must not return.
    pub reason: String,
    /// Whether it only stands for what Hale could not tell, and not for what an author has said.
    #[serde(default)]
    pub is_doubt: bool,
}

impl Entry {
    fn holds(&self, path: &Path) -> bool {
        self.latest().is_some_and(|known| known.holds(path))
    }
}

impl Store {
    /// Sets a service's open deploy, and the bar that an earlier one has left.
    pub fn set_deploy(&self, service: &ServiceName, deploy: Option<Announced>, bar: Option<Bar>) {
        self.update(service, |entry| {
            // A failure from now on is the deploy's, and must not retract the snapshot before it.
            entry.is_unsaved |= entry.history.unused.take_if(|_| deploy.is_some()).is_some();

            let base = deploy.as_ref().and_then(|deploy| deploy.base);
            let order = |(serial, known): &(u64, Arc<Snapshot>)| {
                (Some(known.taken_at) != base, Reverse(*serial))
            };
            entry.snapshots.sort_by_key(order);
            (entry.deploy, entry.bar) = (deploy, bar);
        });
    }

    /// Returns a service's open deploy.
    pub fn deploy(&self, service: &ServiceName) -> Option<Announced> {
        self.read(service, |entry| entry.deploy.clone())?
    }

    /// Notes that the watch of a deploy has just found a service working.
    pub fn set_proven(&self, service: &ServiceName, at: Timestamp) {
        self.update(service, |entry| entry.proven_at = Some(at));
    }

    /// Returns whether that was a moment ago, and no snapshot has followed yet.
    pub fn is_proven(&self, service: &ServiceName, now: Timestamp) -> bool {
        let is_proven = |entry: &Entry| {
            let taken_at = entry.latest().map(|known| known.taken_at);
            entry
                .proven_at
                .is_some_and(|at| now.since(at) < PROOF_PERIOD && taken_at < Some(at))
        };
        self.read(service, is_proven) == Some(true)
    }

    /// Returns the newest snapshot with another release than the latest one, or else with other settings.
    pub fn previous_release(&self, service: &ServiceName) -> Option<Arc<Snapshot>> {
        let all = self.all(service).ok()?;
        let (latest, earlier) = all.split_first()?;
        let other = earlier.iter().find(|one| !one.has_release_of(latest));
        other.or(earlier.first()).cloned()
    }

    /// Forgets the snapshots after the one of this time, to which the service has returned.
    pub fn drop_later_snapshots(&self, service: &ServiceName, base: Timestamp) {
        self.update(service, |entry| {
            entry.snapshots.retain(|(_, known)| known.taken_at <= base);
            entry.is_unsaved = true;
        });
    }

    /// Returns the file for the copy of a Docker image, which an open deploy needs.
    pub fn image_file(&self, id: &str) -> Option<PathBuf> {
        let digits = id.strip_prefix("sha256:")?.get(..12)?;
        let is_plain = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_plain.then_some(self.image_directory()?.join(digits))
    }

    /// Returns the directory of those files. It is beside the store, which has only its own files.
    pub fn image_directory(&self) -> Option<PathBuf> {
        Some(self.0.directory.as_ref()?.with_file_name("images"))
    }

    /// Returns the earliest open deploy of a tree.
    pub(in crate::known_good) fn deploy_of(&self, root: &Path) -> Option<Announced> {
        let services = lock(&self.0.services);
        let holders = services.values().filter(|entry| entry.holds(root));
        holders
            .filter_map(|entry| entry.deploy.clone())
            .min_by_key(|deploy| deploy.began_at)
    }

    /// Returns why a path must not return to a snapshot of this time. The deploy may be that of
    /// another service which runs the same files.
    pub fn bar(&self, service: &ServiceName, path: &Path, taken_at: Timestamp) -> Option<String> {
        let (services, own) = (lock(&self.0.services), key(service));
        let own_deploy = services.get(&own).and_then(|entry| entry.deploy.as_ref());
        let consent = own_deploy.and_then(|deploy| deploy.consent);
        let is_requested = consent.is_some_and(|consent| consent.is_requested);

        let mut concerned = services
            .iter()
            .filter(|(key, entry)| **key == own || entry.holds(path));
        concerned.find_map(|(_, entry)| match (&entry.deploy, &entry.bar) {
            (_, Some(bar)) if taken_at <= bar.at && !(bar.is_doubt && is_requested) => {
                Some(bar.reason.clone())
            }
            (Some(deploy), _) if own_deploy.is_none_or(|own| own.id != deploy.id) => Some(format!(
                "the deploy {} of the same files is in progress",
                deploy.id
            )),
            _ => None,
        })
    }
}
