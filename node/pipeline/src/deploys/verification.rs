//! Measures after an undo whether the earlier version serves.

use super::course::LOST;
use super::entry::Entry;
use crate::Context;
use hale_facts::release::{self, leftovers};
use hale_model::change::{Change, PACKAGE, pin_note};
use hale_support::now;
use std::time::Duration;

/// How long the services must work after the author's own command, of which Hale knows nothing else.
const MAX_COMMAND_WATCH: Duration = Duration::from_secs(20);

impl Context {
    /// Returns why the deploy does not count as undone.
    pub(super) async fn verify_undo(&self, id: &str) -> Result<(), String> {
        let entry = self.deploys.get(id).ok_or(LOST)?;
        let (
            Entry {
                deploy, findings, ..
            },
            returned_at,
        ) = (&entry, now());
        if !deploy.has_undo() && deploy.is_return {
            return Err("the previous release does not differ from this one".into());
        } else if !deploy.has_undo() && findings.is_broken {
            return Err("the deploy changed nothing that the service's snapshot holds".into());
        }

        let period = match deploy.undo_exit {
            Some(_) => Duration::from_secs(deploy.watch_seconds).min(MAX_COMMAND_WATCH),
            None => Duration::ZERO,
        };
        entry.before.forget_shares(&self.known_good.monitoring);
        entry.before.set_on_trial(&self.known_good.monitoring, true);
        if let Some(failure) = Box::pin(self.watch_release(id, period)).await {
            let why = Box::pin(self.describe(&entry, &failure, returned_at)).await;
            return Err(match deploy.has_undo() {
                true => format!("the service still fails after the undo: {why}"),
                false => format!(
                    "the deploy changed nothing that the service's snapshot holds, and it fails: {why}"
                ),
            });
        }

        let entry = self.deploys.get(id).ok_or(LOST)?;
        let remaining = Box::pin(self.require_earlier_version(&entry)).await?;
        entry.before.forget_shares(&self.known_good.monitoring);
        let failing = self.await_sensors(&entry).await;
        let left = Box::pin(self.leftovers(&entry, remaining)).await;
        Box::pin(self.retire_colors(&entry)).await;

        self.deploys.change(id, |Entry { deploy, .. }| {
            (deploy.recovered_at, deploy.left) = (Some(returned_at), left);
            if deploy.incident.is_some() && deploy.changes.iter().any(|c| c.starts_with(PACKAGE)) {
                deploy.warnings.push(pin_note());
            }
            if deploy.undo_exit.is_some() && deploy.changes.is_empty() {
                let why = "Hale saw no change of the deploy, so it has measured only that the service works again";
                deploy.warnings.push(why.into());
            }
            let failing = failing.map(|name| format!("{name} still has an outage, which may have another cause"));
            deploy.warnings.extend(failing);
        });
        Ok(())
    }

    /// Requires the earlier code on disk and in the processes. Returns the settings that still differ.
    async fn require_earlier_version(&self, entry: &Entry) -> Result<Vec<Change>, String> {
        let Entry {
            deploy, findings, ..
        } = entry;
        if let Some(handover) = findings.handovers.first() {
            return Err(format!("after the undo, {handover}"));
        }

        let mut remaining = vec![];
        for service in entry
            .restorable()
            .iter()
            .filter(|_| entry.before.obstacle.is_none())
        {
            remaining
                .extend(Box::pin(leftovers::differences(&self.known_good.facts(service))).await);
        }
        remaining.retain(|change| change.at >= entry.began_at());
        let is_untouched = |summary: &String| remaining.iter().any(|one| one.summary == *summary);
        let is_all_there = deploy.undo_exit.is_some() && deploy.changes.iter().all(is_untouched);

        // The earlier version does not use a file that was added.
        let is_rejected = |one: &&Change| {
            is_all_there || release::is_of_code(one) && one.kind != hale_model::change::Kind::Added
        };
        if let Some(change) = remaining.iter().find(is_rejected) {
            return Err(format!(
                "after the undo, this is still in place: {}",
                change.summary
            ));
        }

        for service in &findings.loaded {
            let look = self.look(&self.known_good.facts(service), service).await;
            let loaded_at = look.ok().and_then(|look| look.loaded_at);
            if loaded_at.is_some_and(|at| at >= entry.began_at() && Some(at) < findings.undo_at) {
                return Err(format!(
                    "{service} has not restarted since the undo began, and still runs the rejected release"
                ));
            }
        }
        Ok(remaining)
    }
}
