//! Playbooks that change while the node runs. The decision goes on with its index until the next is
//! built, and a run that has begun ends by the text that it began with.

use super::Line;
use crate::library::{Library, Listing};
use hale_model::{PlaybookName, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;

/// Between two looks at the directory. It is read once two agree, so that no file is read half written.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// When playbooks got another text.
pub(super) type Replaced = BTreeMap<PlaybookName, Timestamp>;

impl Line {
    /// Follows the operator's directory, for as long as the node runs.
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
            return tracing::error!("reading the playbooks broke off; they stay as they were");
        };
        for finding in &loading.findings {
            tracing::error!("playbook: {finding}");
        }
        for mistake in &loading.mistakes {
            tracing::error!(
                "the configuration does not fit the playbooks any more, and the node would not start with it: {mistake}"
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
            tracing::info!(%playbook, "it was removed");
        }
        texts.retain(|name, digest| former.get(name) != Some(digest));
        for (playbook, digest) in &texts {
            replaced.insert(playbook.clone(), crate::support::now());
            tracing::info!(%playbook, digest = digest.short(), "a new text is in use");
        }
        self.untold.texts(texts);
    }
}
