//! Adds to a snapshot what takes longer to read: its code trees and the schemas of its databases.

use super::Recorder;
use hale_host::{ReadError, blocking};
use hale_model::change::{Change, Part, Skipped, State};
use hale_model::{Timestamp, redact};
use hale_snapshots::known_good::data::Schema;
use hale_snapshots::known_good::tree::Tree;
use hale_snapshots::known_good::{Snapshot, versions};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

/// The last attempt to read the schemas.
pub(super) struct Attempt {
    /// The addresses, and the time of the snapshot.
    basis: (BTreeSet<String>, Timestamp),
    began_at: Instant,
    retry_at: Instant,
}

impl Recorder {
    /// Records the trees that were `found`, as far as the service has loaded them.
    pub(super) async fn add_trees(
        &mut self,
        old: &Snapshot,
        next: &mut Snapshot,
        found: BTreeMap<PathBuf, Tree>,
        pending: &[Change],
        read_at: Timestamp,
    ) -> Result<(), ReadError> {
        let is_held = |root: &Path, tree: &Tree| {
            pending
                .iter()
                .map(|change| Path::new(&change.subject))
                .any(|path| path.starts_with(root) || tree.links.iter().any(|link| link == path))
        };
        next.trees
            .retain(|root, _| found.contains_key(root) || !pending.is_empty());
        for (root, new) in found {
            if is_held(&root, &new) || new.links.iter().any(|link| next.unloaded.contains(link)) {
                continue;
            }
            let known = old.trees.get(&root);
            let worked_at = if known.is_some() || new.is_live {
                read_at
            } else {
                next.loaded_at
            };
            let mut tree = known.cloned().unwrap_or_default();
            (tree.named_by, tree.links, tree.user, tree.is_live) =
                (new.named_by, new.links, new.user, new.is_live);
            tree.named_as = new.named_as;
            tree.data.extend(new.data);
            let (store, path) = (self.store.clone(), root.clone());
            let started_at = next.started_at;
            let record = move || {
                tree.note_documents(&path, started_at, read_at);
                tree.record(&store, &path, worked_at).map(|()| tree)
            };
            let reason = match blocking(record).await? {
                Ok(mut tree) => {
                    if known.map(|known| known.deployed_at) != Some(tree.deployed_at) {
                        tree.package = versions::package(&root).await;
                    }
                    if known.map(|known| known.manifest) != Some(tree.manifest) {
                        let store = self.store.clone();
                        blocking(move || store.collect_garbage()).await?;
                    }
                    let is_whole = tree.gap.is_none();
                    next.skipped
                        .retain(|file| !is_whole || !Path::new(&file.path).starts_with(&root));
                    tree.watch(&root, Arc::make_mut(&mut self.files));
                    next.trees
                        .entry(root.clone())
                        .insert_entry(tree)
                        .get()
                        .gap
                        .clone()
                }
                Err(error) => {
                    // The snapshot must not pair the earlier code with the settings of this release.
                    if next.taken_at != old.taken_at {
                        next.trees.remove(&root);
                    }
                    Some(error.to_string())
                }
            };
            let path = redact::text(&root.to_string_lossy()).into_owned();
            next.skipped.extend(reason.map(|reason| Skipped {
                path,
                reason: redact::text(&reason).into_owned(),
            }));
        }
        Ok(())
    }

    /// Adds the schemas that the latest snapshot lacks, and completes partial ones that still hold.
    /// It replaces no other, because the old release may keep working for a while after a migration.
    pub(super) async fn add_schemas(&mut self) -> Option<()> {
        let latest = self
            .store
            .latest(&self.service)
            .ok()?
            .filter(|latest| latest.role.is_none())?;
        let basis = (
            latest.database_addresses(&self.store, &self.service).await,
            latest.taken_at,
        );
        let previous = self
            .schemas
            .as_ref()
            .filter(|attempt| attempt.basis.1 == basis.1 && basis.0.is_subset(&attempt.basis.0));
        if previous.is_some_and(|attempt| Instant::now() < attempt.retry_at) {
            return None;
        }
        let open = self
            .store
            .changes(&self.service, hale_host::time::now())
            .changes;
        if self.probation.is_some()
            || open.iter().any(|c| {
                c.part == Part::Release && c.state != State::Good && c.rejected_at.is_none()
            })
        {
            return None;
        }
        let began_at = previous.map_or_else(Instant::now, |attempt| attempt.began_at);
        let schemas = latest.read_stores(&self.store, &self.service).await;
        let schemas = schemas.ok()?.schemas;
        let is_complete = |read: &Result<Schema, _>| read.as_ref().is_ok_and(Schema::is_complete);
        let delay = match schemas.values().all(is_complete) {
            true => (began_at.elapsed() * 8).max(super::MIN_IDLE_DELAY),
            false => (began_at.elapsed() / 2).clamp(super::MIN_DELAY, super::MAX_DELAY),
        };
        self.schemas = Some(Attempt {
            basis,
            began_at,
            retry_at: Instant::now() + delay,
        });
        let (store, service, mut next) = (
            self.store.clone(),
            self.service.clone(),
            Snapshot::clone(&latest),
        );
        let add = move || {
            for (place, schema) in schemas {
                let Ok(schema) = schema else { continue };
                let is_wanted = latest.databases.schemas.get(&place).is_none_or(|digest| {
                    let known = store.objects().json::<Schema>(digest);
                    known.is_ok_and(|known| schema.completes(&known))
                });
                if is_wanted && let Ok(digest) = store.objects().put_json(&schema) {
                    next.databases.schemas.insert(place, digest);
                }
            }
            store.adopt(&service, next, Default::default(), vec![]);
        };
        blocking(add).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_snapshots::known_good::snapshot::awaiting_trees;

    #[test]
    fn a_tree_is_skipped_until_the_complete_snapshot_replaces_the_first() {
        let complete = Snapshot::default();
        let found = BTreeMap::from([(PathBuf::from("/srv/shop"), Tree::default())]);
        let first = awaiting_trees(&complete, &found);

        let paths = Vec::from_iter(first.skipped.iter().map(|file| file.path.as_str()));
        assert_eq!(paths, ["/srv/shop"]);
        assert!(first.trees.is_empty());
        assert!(complete.repeats(&first));
    }
}
