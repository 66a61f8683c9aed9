//! Lists what has changed during a deploy, and stays after its undo.

use super::entry::Entry;
use crate::Context;
use hale_facts::facts::snapshots;
use hale_facts::release::{self, leftovers};
use hale_model::change::{Change, Part};
use hale_model::{ServiceName, redact};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const MAX_LEFT: usize = 20;
/// The time for comparing one other service with its snapshot.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(2);

impl Context {
    /// `remaining` are the differences that the deploy's own services still have.
    pub(super) async fn leftovers(&self, entry: &Entry, remaining: Vec<Change>) -> Vec<String> {
        // A return does not know when the steps ran, and much else may have changed since.
        let mut all =
            BTreeMap::from_iter(remaining.into_iter().map(|one| (one.subject, one.summary)));
        let Some(undo_at) = entry.findings.undo_at.filter(|_| !entry.deploy.is_return) else {
            return all.into_values().take(MAX_LEFT).collect();
        };

        let period = entry.began_at()..=undo_at;
        let mut files = leftovers::of_host(period.clone()).await;
        for service in entry.restorable() {
            let facts = self.known_good.facts(&service);
            files.extend(Box::pin(leftovers::of_service(&facts, period.clone())).await);
        }

        // Another deploy of the same time answers for its own services.
        for service in self.deps.config.current().local_services() {
            if self.has_own_deploy(&service, entry) {
                let known = self.known_good.store.latest(&service).ok().flatten();
                files.retain(|file| known.iter().all(|known| !known.holds(file)));
            } else if !entry.watched().contains(&service) {
                all.extend(Box::pin(self.changes_of_other(&service, entry)).await);
            }
        }

        // What belongs to a service comes first, because it matters most.
        files.retain(|file| !all.contains_key(&*file.to_string_lossy()));
        let files = files.iter().map(|file| {
            let text = format!("{} changed", file.display());
            redact::text(&text).replace(char::is_control, "?")
        });
        all.into_values().chain(files).take(MAX_LEFT).collect()
    }

    fn has_own_deploy(&self, service: &ServiceName, own: &Entry) -> bool {
        let overlaps = |other: &Entry| {
            let is_recent = other.deploy.state.is_open() || other.deploy.at >= own.began_at();
            (is_recent && other.deploy.id != own.deploy.id && other.watched().contains(service))
                .then_some(())
        };
        !self.deploys.select(overlaps).is_empty()
    }

    /// Describes the changes of a service that the deploy has not named, by their subjects.
    async fn changes_of_other(
        &self,
        service: &ServiceName,
        entry: &Entry,
    ) -> Vec<(String, String)> {
        let facts = self.known_good.facts(service);
        let changes = timeout(COMPARE_TIMEOUT, Box::pin(snapshots::differences(&facts))).await;
        let mut changes = changes.ok().and_then(Result::ok).unwrap_or_default();
        changes.retain(|one| one.part <= Part::Configuration && one.at >= entry.began_at());

        let mut note = format!("of {service}");
        if changes.iter().any(|one| one.part == Part::Configuration)
            && release::rejection(&facts).await.is_some()
        {
            note += ", whose configuration test fails now";
        }
        let describe = |one: Change| (one.subject, format!("{} ({note})", one.summary));
        let mut all = Vec::from_iter(changes.into_iter().map(describe));

        if entry.before.has_worked(service) && Box::pin(self.is_stopped(service)).await {
            all.push((service.to_string(), format!("{service} was stopped")));
        }
        all
    }
}
