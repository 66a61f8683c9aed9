//! What the authors of deploys have said about going back. The node sets it again at each start.

use super::{Entry, Store, key};
use hale_model::sync::lock;
use hale_model::{ServiceName, Timestamp};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// A deploy that has no result yet. The service's snapshot stays as it is until then.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announced {
    /// Its ID.
    pub id: String,
    /// Changes from this time on are its own.
    pub began_at: Timestamp,
    /// Whether it has failed, and its author consents to an undo.
    pub is_rejected: bool,
}

/// Keeps an unattended restore from going back beyond a deploy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bar {
    /// It applies to the snapshots up to this time.
    pub at: Timestamp,
    /// Why they must not return.
    pub reason: String,
}

impl Entry {
    fn holds(&self, path: &Path) -> bool {
        self.latest()
            .is_some_and(|known| known.trees.contains_key(path) || known.files.contains_key(path))
    }
}

impl Store {
    /// Sets a service's open deploy, and the bar that an earlier one has left.
    pub fn set_deploy(&self, service: &ServiceName, deploy: Option<Announced>, bar: Option<Bar>) {
        self.update(service, |entry| {
            // A failure from now on is the deploy's, and must not retract the snapshot before it.
            entry.is_unsaved |= entry.history.unused.take_if(|_| deploy.is_some()).is_some();
            (entry.deploy, entry.bar) = (deploy, bar);
        });
    }

    /// Returns a service's open deploy.
    pub fn deploy(&self, service: &ServiceName) -> Option<Announced> {
        self.read(service, |entry| entry.deploy.clone())?
    }

    /// Returns when the open deploy of a tree began.
    pub(in crate::known_good) fn deploy_began_at(&self, root: &Path) -> Option<Timestamp> {
        let services = lock(&self.0.services);
        let holders = services.values().filter(|entry| entry.holds(root));
        holders
            .filter_map(|entry| Some(entry.deploy.as_ref()?.began_at))
            .min()
    }

    /// Returns why a path must not return to a snapshot of this time. The deploy may be that of
    /// another service which runs the same files.
    pub fn bar(&self, service: &ServiceName, path: &Path, taken_at: Timestamp) -> Option<String> {
        let (services, own) = (lock(&self.0.services), key(service));
        let mut concerned = services
            .iter()
            .filter(|(key, entry)| **key == own || entry.holds(path));
        concerned.find_map(|(key, entry)| match (&entry.deploy, &entry.bar) {
            (_, Some(bar)) if taken_at <= bar.at => Some(bar.reason.clone()),
            (Some(deploy), _) if *key != own => Some(format!(
                "the deploy {} of the same files is in progress",
                deploy.id
            )),
            _ => None,
        })
    }
}
