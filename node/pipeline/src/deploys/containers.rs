//! Keeps what a deploy's script may delete from Docker, and creates it again for the undo.

use super::entry::{Before, Entry};
use crate::Context;
use hale_facts::release::images;
use hale_host::ReadError;
use hale_host::container::{Container, Engine, Kept, Role};
use hale_model::ServiceName;

impl Context {
    async fn container_of(&self, service: &ServiceName) -> Option<Container> {
        let facts = self.known_good.facts(service);
        let own = facts.container().await.ok()??;
        (own.engine == Engine::Docker && own.is_free()).then(|| own.clone())
    }

    /// Notes the services' containers, and the other services of their projects that have the same image.
    pub(super) async fn keep_containers(&self, services: &[ServiceName], before: &mut Before) {
        let release = |one: &Container| {
            // Kamal's images belong to one application each.
            let project = one.role.as_ref().map(|role| match role {
                Role::Compose(project, _) => project.clone(),
                Role::Kamal(_) => String::new(),
            });
            (project, one.image.clone())
        };
        let mut releases = vec![];
        for service in services {
            if let Some(own) = Box::pin(self.container_of(service)).await {
                let kept = Box::pin(Kept::read(&own)).await.ok();
                before
                    .containers
                    .extend(kept.map(|kept| (service.clone(), kept)));
                releases.push(release(&own));
            }
        }

        // Unrelated projects can run the same public image.
        releases.retain(|(project, _)| project.is_some());
        let mut others = self.deps.config.current().local_services();
        others.retain(|name| {
            !releases.is_empty() && !services.contains(name) && before.has_worked(name)
        });
        for name in others {
            let own = Box::pin(self.container_of(&name)).await;
            if own.is_some_and(|own| releases.contains(&release(&own))) {
                before.twins.push(name);
            }
        }

        let containers = before.containers.keys().chain(&before.twins);
        for name in Vec::from_iter(containers.cloned()) {
            let look = self.look(&self.known_good.facts(&name), &name).await;
            if look.is_ok_and(|look| !look.is_deaf) {
                before.listening.push(name);
            }
        }
    }

    /// Copies the images to which an undo would return.
    pub(super) async fn copy_images(&self, entry: &Entry) {
        let Entry { deploy, before, .. } = entry;
        for service in before.containers.keys() {
            let is_forbidden = self.levels(|levels| levels.forbids_undo(service)).is_some();
            if is_forbidden || deploy.is_irreversible || deploy.is_return || entry.has_undo_command
            {
                continue;
            }
            if let Err(error) = Box::pin(images::copy(&self.known_good.facts(service))).await {
                tracing::warn!(%service, %error, "failed to copy the image; an undo needs Docker to keep it");
            }
        }
    }

    /// Deletes the copies once no deploy is open, except that of a previous release that Docker has lost.
    pub(super) async fn discard_images(&self) {
        let is_open = |entry: &Entry| entry.deploy.state.is_open().then_some(());
        if !self.deploys.select(is_open).is_empty() {
            return;
        }

        let (store, config) = (&self.known_good.store, self.deps.config.current());
        let names = config.executor.services.keys();
        let snapshots = names.flat_map(|name| {
            [
                store.latest(name).ok().flatten(),
                store.previous_release(name),
            ]
        });
        let wanted = snapshots.filter_map(|known| known?.image_id().map(str::to_owned));
        Box::pin(images::discard_copies(store, wanted.collect())).await;
    }

    /// Creates the images and containers that are gone. Returns the containers, none of which runs yet.
    pub(super) async fn recreate(&self, entry: &Entry) -> Result<Vec<String>, ReadError> {
        let (mut created, mut notes) = (vec![], vec![]);
        for (service, kept) in &entry.before.containers {
            let loaded = Box::pin(images::load_if_pruned(&self.known_good.facts(service))).await?;
            notes.extend(loaded.map(|id| format!("the image {id}")));

            // A container with another name may have taken its place.
            if Box::pin(self.container_of(service)).await.is_none() {
                created.extend(Box::pin(kept.create_missing()).await?);
            }
        }

        notes.extend(created.iter().map(|name| format!("the container {name}")));
        self.deploys.change(&entry.deploy.id, |entry| {
            entry.deploy.recreated.extend(notes)
        });
        Ok(created)
    }

    /// Starts the rest of a project. The deploy's own containers start within their runs.
    pub(super) async fn start_neighbors(
        &self,
        entry: &Entry,
        created: &[String],
    ) -> Result<(), ReadError> {
        let mut own = vec![];
        for service in entry.restorable() {
            own.extend(
                Box::pin(self.container_of(&service))
                    .await
                    .map(|one| one.name),
            );
        }
        for name in created.iter().filter(|name| !own.contains(name)) {
            Box::pin(Kept::start(name)).await?;
        }
        Ok(())
    }
}
