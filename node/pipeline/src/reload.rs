//! Reloads playbooks while the node runs. The decision actor keeps its old index until the new one
//! is built, and a run in progress keeps the revision that it started with.

use super::Context;
use crate::autonomy::levels::Levels;
use crate::library::{Library, PublishedFiles};
use hale_model::{PlaybookName, Timestamp};
use hale_support::now;
use hale_support::{next_tick, next_tick_after};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;

/// Interval between listings of the directory. It is reloaded once 2 listings agree, so that no
/// partly written file is read.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// When each playbook last changed.
pub(super) type ChangedAt = BTreeMap<PlaybookName, Timestamp>;

impl Context {
    /// Watches the published playbooks and the directory of local ones for as long as the node runs.
    pub(super) async fn watch_playbooks(self: Arc<Self>) {
        let mut before = None;
        let mut change = self.deps.consensus.next_change();
        loop {
            let has_directory = self.deps.config.current().playbooks.directory.is_some();
            match has_directory {
                true => next_tick(POLL_INTERVAL).await,
                false => next_tick_after(change, POLL_INTERVAL).await,
            }
            change = self.deps.consensus.next_change();
            let loaded = self.deps.library.snapshot();
            if self.read_stale(|l| l.publication() != loaded.publication())
                || self.earned(&loaded) != *loaded.earned()
            {
                self.reload_playbooks().await;
            }
            drop(loaded);
            let Some(directory) = self.deps.config.current().playbooks.directory.clone() else {
                continue;
            };
            let library = self.deps.library.snapshot();
            let listing = spawn_blocking(move || library.listing().renewed(&directory));
            let listing = listing.await.ok();
            if listing == before && listing.as_ref() != Some(self.deps.library.snapshot().listing())
            {
                self.reload_playbooks().await;
            }
            before = listing;
        }
    }

    fn earned(&self, library: &Library) -> BTreeSet<PlaybookName> {
        let config = &*self.deps.config.current();
        self.read_stale(|ledger| {
            Levels {
                config,
                library,
                ledger,
            }
            .retired_with_autonomy()
        })
    }

    pub(super) async fn reload_playbooks(&self) {
        let _rebuilding = self.rebuilding.lock().await;
        let previous = self.deps.library.snapshot();
        let config = self.deps.config.current().playbooks.clone();
        let published = Arc::new(self.read_stale(PublishedFiles::of));
        let data_dir = self.deps.data_dir.clone();
        let earned = self.earned(&previous);
        let rebuilt = spawn_blocking(move || {
            let (mut library, report) = previous.with_published(Arc::clone(&published), &config);
            library.set_earned(earned, &config);
            if library.publication() != previous.publication() {
                published.write_copy(&data_dir);
                let version = library.published_status().version;
                tracing::info!(version, "loading published playbooks");
            }
            (library, report)
        });
        let Ok((library, report)) = rebuilt.await else {
            return tracing::error!("failed to reload playbooks; keeping the current ones");
        };
        report.log_findings();
        for problem in library.problems() {
            tracing::error!("{problem}");
        }
        for error in &report.config_errors {
            tracing::error!(
                "the configuration no longer matches the playbooks and would prevent a restart: {error}"
            );
        }
        self.activate(Arc::new(library)).await;
    }

    async fn activate(&self, library: Arc<Library>) {
        let mut changed_at = self.changed_at.lock().await;
        let (previous, mut digests) = (self.deps.library.snapshot().digests(), library.digests());
        // `impact`, `reverses` and `measures` are not part of a digest.
        let is_same = self.deps.library.snapshot().has_same_playbooks(&library);
        self.deps.library.replace(Arc::clone(&library));
        if is_same {
            return;
        }
        self.slots
            .executor
            .send(hale_executor::actor::Message::Reload(library.playbooks()));
        self.slots
            .decision
            .send(hale_decision::actor::Message::Reload(library.entries()));
        changed_at.retain(|name, _| digests.contains_key(name));
        for playbook in previous.keys().filter(|name| !digests.contains_key(*name)) {
            tracing::info!(%playbook, "playbook removed");
        }
        digests.retain(|name, digest| previous.get(name) != Some(digest));
        for (playbook, digest) in &digests {
            changed_at.insert(playbook.clone(), now());
            tracing::info!(%playbook, digest = digest.short(), "playbook loaded");
        }
        self.pending.add_digests(digests);
    }
}
