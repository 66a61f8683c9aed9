//! The row `data`: whether an earlier release still fits the service's data. Every function blocks.

use super::deploys::Deploy;
use super::plan::Planner;
use hale_host::path::Control;
use hale_host::proc;
use hale_host::unit::last_run::STARTUP_PERIOD;
use hale_model::Timestamp;
use hale_model::change::{Change, State};
use hale_model::pattern::Pattern;
use hale_snapshots::known_good::data::Stores;
use hale_snapshots::known_good::tree::{self, MAX_DEPLOY_PERIOD};
use hale_snapshots::known_good::{self, Goal, Revert, Snapshot};
use hale_snapshots::safety::{Question, Safety};

static MIGRATION: Pattern =
    Pattern::new(r"(^|[/_.-])(migrat(e|ions?)|alembic|flyway|liquibase|backfill)[/_.-]|\.sql$");

impl Planner<'_> {
    pub(super) fn measure_data(
        &self,
        tied: &[Change],
        chosen: &[Revert],
        deploys: &[Deploy<'_>],
        safety: &mut Safety,
    ) {
        // The usual order is to copy the code, convert the data and only then restart.
        let deployed = deploys
            .iter()
            .filter(|deploy| !deploy.delta.steps.is_empty());
        let staged = deployed.map(|deploy| deploy.delta.first_at.max(self.latest.taken_at));
        let upgrades = || chosen.iter().filter_map(|one| one.upgrade.as_ref());
        let staged = staged.chain(upgrades().filter_map(|upgrade| upgrade.began_at));
        let first_at = tied.iter().map(|change| change.at).chain(staged).min();

        // A script can convert the data before it writes any code. A requested return may know only
        // when the earlier release began to work, and not when it was replaced.
        let announced = self.consent.as_ref();
        let began_at = announced
            .filter(|deploy| deploy.base != Some(deploy.began_at) || first_at.is_none())
            .map(|deploy| deploy.began_at);
        let first_at = first_at
            .into_iter()
            .chain(began_at)
            .min()
            .unwrap_or_default();
        let mut listed = announced.and_then(|deploy| deploy.data.as_deref().cloned());

        if let Some(stores) = &self.stores {
            self.measure_stores(stores, safety);
        }

        let volumes = upgrades()
            .flat_map(|upgrade| &upgrade.volumes)
            .chain(&self.volumes);
        let mut places = Vec::from_iter(volumes.map(|path| (path.clone(), Control::default())));
        for Deploy {
            tree,
            root,
            delta,
            is_in_place,
        } in deploys
        {
            let rewritten = delta
                .context
                .rewritten
                .iter()
                .map(|name| tree::at(root, name));
            if let Some(listed) = listed.as_mut().filter(|_| *is_in_place) {
                listed.extend(rewritten.filter(|file| hale_host::path::is_file(file)));
            }

            let data = delta.left.iter().chain(&tree.data);
            // The row `scope` judges a program that was changed separately, whatever its name is.
            let kept = &delta.context.kept;
            let data =
                data.filter(|name| !known_good::is_code(name.as_ref()) && !kept.contains(name));
            places.extend(data.map(|name| (tree::at(root, name), tree.named_by.clone())));
        }
        deploys
            .iter()
            .for_each(|deploy| measure_contents(deploy, safety));

        match self
            .latest
            .data_written_since(first_at, listed.as_ref(), places)
        {
            Ok(file) => {
                let why = file.map(|file| {
                    let file = file.display();
                    format!("{file} has been written since the deploy began, and may not fit the previous release")
                });
                safety.objects(Question::Data, why);
            }
            Err(place) => {
                let why = format!("Hale cannot list all data files in {}", place.display());
                safety.unknown(Question::Data, &why);
            }
        }
        self.measure_losses(chosen, first_at, safety);
        self.measure_sharing(tied, first_at, safety);
    }

    /// The previous release would start without a file that has moved, and serve no data.
    fn measure_losses(&self, chosen: &[Revert], first_at: Timestamp, safety: &mut Safety) {
        // A package runs its first script before it replaces any file.
        let since = match chosen
            .iter()
            .any(|one| matches!(one.goal, Goal::Packages(_)))
        {
            true => first_at.minus(MAX_DEPLOY_PERIOD),
            false => first_at,
        };
        let why = self.latest.data_gone_since(since).map(|file| {
            let file = file.display();
            format!("{file} is gone, so the previous release may not find its data")
        });
        safety.objects(Question::Data, why);
    }

    fn measure_stores(&self, stores: &Stores, safety: &mut Safety) {
        for found in self.latest.compare_schemas(self.store, &stores.schemas) {
            match found {
                Ok(change) => safety.objects(Question::Data, Some(change)),
                Err(why) => safety.unknown(Question::Data, &why.to_string()),
            }
        }

        if let Some(name) = stores.others.first() {
            let why = format!(
                "it uses {name}, whose data Hale cannot compare with that of the previous release"
            );
            safety.unknown(Question::Data, &why);
        } else if let Some(sign) = &self.latest.databases.store_sign {
            safety.suspects_a_store(sign);
        }
    }

    /// A release that stays may write what the previous release of this service would misread.
    fn measure_sharing(&self, tied: &[Change], first_at: Timestamp, safety: &mut Safety) {
        for (release, snapshots) in self.store.releases_since(first_at.minus(MAX_DEPLOY_PERIOD)) {
            // The same files go back for both, but a process that runs keeps what it has loaded.
            let is_same = tied.iter().any(|own| own.subject == release.subject);
            let keeps_it = release.state != State::Pending
                && !self.latest.is_live(release.subject.as_ref())
                && snapshots.first().is_some_and(|other| keeps_running(other));
            if release.service == *self.service || is_same && !keeps_it {
                continue;
            }

            let mut snapshots = snapshots.iter();
            let shared = snapshots.find_map(|other| self.latest.store_shared_with(other));
            if let Some(store) = shared {
                let why = format!(
                    "{} also uses {store}, and would keep its new release",
                    release.service
                );
                safety.unknown(Question::Data, &why);
            }
        }
    }
}

/// Returns whether a service's unit has a process that has outlasted its start.
fn keeps_running(service: &Snapshot) -> bool {
    let pids = service
        .unit
        .as_deref()
        .and_then(|unit| proc::in_unit(unit).ok());
    let processes = proc::existing(&pids.unwrap_or_default()).unwrap_or_default();
    processes
        .iter()
        .any(|process| process.elapsed() >= STARTUP_PERIOD)
}

/// Examines what a deploy has brought.
fn measure_contents(deploy: &Deploy<'_>, safety: &mut Safety) {
    let delta = &deploy.delta;
    let brought = delta.steps.iter().filter(|step| {
        step.states[1] != Goal::Absent
            && (step.states[0] == Goal::Absent || !tree::is_dependency(&step.name))
    });
    let mut names = brought.map(|step| &step.name).chain(&delta.left);
    let migration = names.find(|name| MIGRATION.matches(name) && !name.ends_with("__init__.py"));
    safety.objects(
        Question::Data,
        migration
            .map(|name| format!("the deploy brought the migration {name}, which may have run")),
    );

    if let Some(name) = delta.unclear.as_ref().filter(|_| deploy.is_in_place) {
        let why =
            format!("{name} changed with the deploy, but may be data and would stay as it is");
        safety.unknown(Question::Data, &why);
    }
    if let Some(client) = &delta.context.store_client {
        safety.suspects_a_store(client);
    }
}
