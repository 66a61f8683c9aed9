//! Begins a return to the previous release, which is the undo of a deploy without steps.

use super::entry::{Entry, Previous};
use crate::Context;
use hale_api::{BeginDeployRequest, Problem, Reply};
use hale_facts::release;
use hale_model::access::Actor;
use hale_model::change::State;
use hale_model::deploy::{Deploy, DeployState};
use hale_model::{ServiceName, Timestamp};
use hale_snapshots::known_good::Snapshot;
use std::sync::Arc;

const NEXT: &str = "deploy the version that you want with `hale deploy`";

impl Context {
    pub(super) async fn begin_return(
        &self,
        actor: Actor,
        request: BeginDeployRequest,
    ) -> Reply<Deploy> {
        let services = request.services();
        let ready = self.await_readiness(&services).await?;
        let before = Box::pin(self.read_before(&services, &ready)).await;
        let mut entry = self.new_entry(actor, &request, before);

        let mut images = vec![];
        for (service, ready) in services.iter().zip(&ready) {
            if let Some(why) = self.levels(|levels| levels.forbids_undo(service)) {
                return Err(Problem::refused(
                    format!("Hale may not restore {service}, because {why}"),
                    NEXT,
                ));
            }
            if let Some(why) = ready.gap.as_ref().filter(|_| ready.failure.is_none()) {
                return Err(Problem::unavailable(why, "retry"));
            }

            let Some(base) = Box::pin(self.previous_snapshot(service)).await else {
                let why = format!("Hale has no snapshot of an earlier release of {service}");
                return Err(Problem::refused(why, NEXT));
            };
            images.extend(base.image_id().map(str::to_owned));
            self.aim(&mut entry, service, base.taken_at)?;
        }

        // The containers that share the image go along, if they shared the earlier one too.
        for twin in entry.before.twins.clone() {
            let base = Box::pin(self.previous_snapshot(&twin)).await;
            if let Some(base) =
                base.filter(|base| images.iter().any(|id| base.image_id() == Some(id)))
            {
                self.aim(&mut entry, &twin, base.taken_at)?;
            }
        }

        (entry.deploy.state, entry.before.obstacle) = (DeployState::Undoing, None);
        (entry.has_undo_command, entry.findings.consent.is_requested) = (false, true);
        self.add_deploy(entry, &[]).await
    }

    /// Returns the snapshot of a service's previous release.
    async fn previous_snapshot(&self, service: &ServiceName) -> Option<Arc<Snapshot>> {
        let store = &self.known_good.store;
        let latest = store.latest(service).ok()??;
        let open = Box::pin(release::open_changes(&self.known_good.facts(service))).await;

        // A release that has never worked has no snapshot, so the latest one is the previous release.
        // A person's edit of a setting, or code that waits for a restart, is no release.
        let is_deployed = self.deploys.finished(service).iter().any(|one| {
            let period = one.began_at()..=one.deploy.at;
            one.deploy.state != DeployState::Undone
                && open.iter().any(|change| period.contains(&change.at))
        });
        let has_other_code = open
            .iter()
            .any(|one| release::is_of_code(one) && one.state != State::Pending);
        match is_deployed || has_other_code {
            true => Some(latest),
            false => store.previous_release(service),
        }
    }

    /// Lets a service return to the snapshot of a time, unless an irreversible deploy has followed that.
    fn aim(&self, entry: &mut Entry, service: &ServiceName, taken_at: Timestamp) -> Reply<()> {
        // These deploys are in force. Those before an earlier return to the same snapshot are not.
        let has_returned = |one: &Entry| {
            let previous = one
                .previous
                .get(service)
                .filter(|_| one.deploy.state == DeployState::Undone);
            previous.is_some_and(|previous| previous.taken_at <= taken_at)
        };
        let finished = self.deploys.finished(service).into_iter();
        let mut since = Vec::from_iter(finished.take_while(|one| !has_returned(one)));
        since.retain(|Entry { deploy, .. }| {
            deploy.started_at >= taken_at
                && deploy.state != DeployState::Undone
                && !deploy.is_return
        });

        // A later deploy has lifted the bar of an irreversible one, for its own undo alone.
        if let Some(Entry { deploy, .. }) = since.iter().find(|one| one.deploy.is_irreversible) {
            let why = format!(
                "the deploy {} by {} is marked as irreversible",
                deploy.id,
                deploy.author()
            );
            return Err(Problem::refused(why, NEXT));
        }

        let first = since
            .iter()
            .rfind(|one| one.deploy.state != DeployState::Works || !one.deploy.changes.is_empty());
        let replaced_at = first.map_or(taken_at, Entry::began_at);
        let data = first.and_then(|one| one.data.get(service).cloned());
        entry.data.extend(data.map(|all| (service.clone(), all)));
        entry.previous.insert(
            service.clone(),
            Previous {
                taken_at,
                replaced_at,
            },
        );
        Ok(())
    }
}
