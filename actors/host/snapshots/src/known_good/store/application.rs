//! What the store knows of code trees and databases.

use super::objects::Objects;
use super::{Entry, Store};
use crate::known_good::data::Servers;
use crate::known_good::tree::{Delta, Manifest};
use crate::known_good::{Goal, Snapshot};
use hale_host::path::Control;
use hale_host::time::now;
use hale_model::change::{Change, Part};
use hale_model::sync::lock;
use hale_model::{Digest, ServiceName, Timestamp};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

impl Store {
    /// Returns the contents of the code trees.
    pub fn objects(&self) -> &Objects {
        &self.0.objects
    }

    /// Sets how databases are found and read.
    pub fn connect(&self, servers: Servers) {
        self.0.servers.get_or_init(|| servers);
    }

    /// Returns how the node reads SQL servers, once it has said so.
    pub fn servers(&self) -> Option<&Servers> {
        self.0.servers.get()
    }

    /// Returns whether a directory is the store's, or the node's data directory.
    pub(in crate::known_good) fn is_at(&self, path: &Path) -> bool {
        self.0
            .directory
            .iter()
            .flat_map(|own| own.ancestors().take(2))
            .any(|own| own == path)
    }

    /// Returns the trees that the host's web servers name, each with those who named it.
    pub fn document_roots(&self) -> Vec<(PathBuf, Control)> {
        let services = lock(&self.0.services);
        let trees = services
            .values()
            .filter_map(Entry::latest)
            .flat_map(|known| &known.trees);
        let live = trees.filter(|(_, tree)| tree.is_live);
        live.filter_map(|(_, tree)| Some((tree.named_as.clone()?, tree.named_by.clone())))
            .collect()
    }

    /// Returns the latest snapshots of the other services.
    pub fn others(&self, service: &ServiceName) -> Vec<Arc<Snapshot>> {
        let own = super::key(service);
        let services = lock(&self.0.services);
        let others = services.iter().filter(|(key, _)| **key != own);
        others
            .filter_map(|(_, entry)| entry.latest().cloned())
            .collect()
    }

    /// Returns the releases that are in force and newer than a time, each with its service's snapshots.
    pub fn releases_since(&self, at: Timestamp) -> Vec<(Change, Vec<Arc<Snapshot>>)> {
        let mut all = vec![];
        for entry in lock(&self.0.services).values() {
            let snapshots = Vec::from_iter(entry.snapshots.iter().map(|(_, one)| Arc::clone(one)));
            let is_in_force = |change: &Change| {
                change.part == Part::Release && change.at >= at && change.rejected_at.is_none()
            };
            let releases = entry.history.list(at).into_iter().filter(is_in_force);
            all.extend(releases.map(|change| (change, snapshots.clone())));
        }
        all
    }

    pub(in crate::known_good) fn note_listing(&self, listing: Digest) {
        lock(&self.0.listings).insert(listing, now());
    }

    pub(in crate::known_good) fn was_listed_since(
        &self,
        listing: Option<Digest>,
        at: Timestamp,
    ) -> bool {
        listing.and_then(|listing| lock(&self.0.listings).remove(&listing)) >= Some(at)
    }

    /// Deletes the objects that no snapshot and no rejected change needs. This blocks.
    pub fn collect_garbage(&self) {
        let (mut manifests, mut deltas, mut needed) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for entry in lock(&self.0.services).values() {
            deltas.extend(
                entry
                    .history
                    .undone
                    .iter()
                    .filter_map(|(_, revert)| revert.kept),
            );
            for (_, known) in &entry.snapshots {
                manifests.extend(known.trees.values().filter_map(|tree| tree.manifest));
                needed.extend(known.databases.schemas.values());
            }
        }
        for digest in &manifests {
            needed.extend(
                self.objects()
                    .json::<Manifest>(digest)
                    .unwrap_or_default()
                    .digests(),
            );
        }
        for delta in deltas
            .iter()
            .flat_map(|digest| self.objects().json::<Delta>(digest))
        {
            needed.extend(
                delta
                    .steps
                    .iter()
                    .flat_map(|step| &step.states)
                    .filter_map(Goal::content),
            );
        }
        needed.extend(manifests.union(&deltas));
        self.objects().retain(&needed);
    }
}
