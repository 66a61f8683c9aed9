//! Reloads playbooks while the node runs. The decision actor keeps its old index until the new one
//! is built, and a run in progress keeps the revision that it started with.

use super::Line;
use crate::library::{Library, Listing};
use hale_model::{PlaybookName, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;

/// Interval between listings of the directory. It is reloaded once 2 listings agree, so that no
/// partly written file is read.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// When each playbook last changed.
pub(super) type Replaced = BTreeMap<PlaybookName, Timestamp>;

impl Line {
    /// Watches the directory of custom playbooks for as long as the node runs.
    pub(super) async fn follow_playbooks(self: Arc<Self>) {
        let Some(directory) = &self.parts.config.playbooks.directory else {
            return;
        };
        let mut before = None;
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let directory = directory.clone();
            let seen = spawn_blocking(move || Listing::of(&directory)).await.ok();
            if seen == before && seen.as_ref() != Some(self.parts.library.now().listing()) {
                self.reload().await;
            }
            before = seen;
        }
    }

    async fn reload(&self) {
        let (former, config) = (
            self.parts.library.now(),
            self.parts.config.playbooks.clone(),
        );
        let Ok((library, loading)) = spawn_blocking(move || former.reload(&config)).await else {
            return tracing::error!("failed to reload playbooks; keeping the current ones");
        };
        for finding in &loading.findings {
            tracing::error!("playbook: {finding}");
        }
        for mistake in &loading.mistakes {
            tracing::error!(
                "the configuration no longer matches the playbooks and would prevent a restart: {mistake}"
            );
        }
        self.put_in_use(Arc::new(library)).await;
    }

    async fn put_in_use(&self, library: Arc<Library>) {
        let mut replaced = self.replaced.lock().await;
        let (former, mut texts) = (self.parts.library.now().editions(), library.editions());
        // `impact`, `reverses` and `measures` are not part of a digest.
        let is_same = self.parts.library.now().playbooks() == library.playbooks();
        self.parts.library.replace(Arc::clone(&library));
        if is_same {
            return;
        }
        self.slots
            .executor
            .tell(hale_executor::actor::Message::Reload(library.playbooks()));
        self.slots
            .decision
            .tell(hale_decision::actor::Message::Reload(library.playbooks()));
        replaced.retain(|name, _| texts.contains_key(name));
        for playbook in former.keys().filter(|name| !texts.contains_key(*name)) {
            tracing::info!(%playbook, "playbook removed");
        }
        texts.retain(|name, digest| former.get(name) != Some(digest));
        for (playbook, digest) in &texts {
            replaced.insert(playbook.clone(), crate::support::now());
            tracing::info!(%playbook, digest = digest.short(), "playbook loaded");
        }
        self.untold.texts(texts);
    }
}
