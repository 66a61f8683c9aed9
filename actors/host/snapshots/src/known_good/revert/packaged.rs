//! The return to an earlier package or container image, or why there is none.

mod debian;

use super::upgrade::Upgrade;
use super::{Goal, Revert};
use crate::known_good::packages::Obstacle;
use crate::known_good::tree::MAX_DEPLOY_PERIOD;
use crate::known_good::{Snapshot, Store, layout, packages, versions};
use hale_host::blocking;
use hale_host::container::{self, Container, Engine};
use hale_model::change::{Change, Part, State};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// An image brings its own command, variables and user.
const OF_IMAGE: [&str; 4] = [
    "container command",
    "container environment",
    "container user",
    versions::IMAGE.1,
];

async fn of_image(own: Option<&Container>, latest: &Snapshot) -> Result<Revert, Obstacle> {
    // A unit would create its container again with the new image.
    let own = own
        .filter(|own| own.engine == Engine::Docker)
        .ok_or("Hale restores only Docker containers that no unit runs")?;
    let ids = latest.image_id().zip(versions::image_id(&own.image));
    let ids = <[&str; 2]>::from(ids.ok_or("its ID is unknown")?).map(str::to_owned);

    let known = latest.container.as_ref();
    let plan = Box::pin(container::Replacement::plan(&own.name, &ids[0], known)).await;
    plan.map_err(|error| error.to_string())?;
    let upgrade = Box::pin(Upgrade::of_image(own, &ids, latest)).await;
    let upgrade = upgrade.map_err(|error| error.to_string())?;

    let guests = own.guests().await.map_err(|error| error.to_string())?;
    if !guests.is_empty() {
        return Err("another container uses its network".into());
    }
    Ok(Revert {
        upgrade: Some(Box::new(upgrade)),
        ..Revert::between(
            Part::Definition,
            Path::new(versions::IMAGE.1),
            ids.map(Goal::Image),
            latest.taken_at,
        )
    })
}

/// Drops the ways to undo what dpkg has done without a new version: a reinstallation, or a removal.
async fn leave_to_dpkg(changes: &[Change], latest: &Arc<Snapshot>, ways: &mut [Vec<Revert>]) {
    for (change, ways) in changes.iter().zip(ways) {
        if change.part != Part::Release || change.state == State::Good || ways.is_empty() {
            continue;
        }

        // An edit long after dpkg's work is not dpkg's.
        let since = latest.started_at.max(change.at.minus(MAX_DEPLOY_PERIOD));
        let known = Arc::clone(latest);
        let touched = blocking(move || packages::touched_since(&known, since)).await;
        if touched
            .iter()
            .flatten()
            .any(|file| file.starts_with(&change.subject))
        {
            ways.clear();
        }
    }
}

impl Revert {
    /// Returns the packages that it replaces, in the form of [`Goal::Packages`].
    pub fn replaced_packages(&self) -> &[(String, String)] {
        match &self.from {
            Some(Goal::Packages(all)) => all,
            _ => &[],
        }
    }

    /// Replaces the ways to undo each change that a package or an image has brought. Returns why
    /// there is none. `container` is the one that runs in place of a unit, and is awaited only if the
    /// image has changed.
    pub async fn add_packaged(
        store: &Store,
        container: impl Future<Output = Option<&Container>>,
        changes: &[Change],
        latest: &Arc<Snapshot>,
        ways: &mut [Vec<Self>],
    ) -> Option<String> {
        leave_to_dpkg(changes, latest, ways).await;

        let is_open = |subject: &str| {
            changes
                .iter()
                .any(|change| change.subject == subject && change.state != State::Good)
        };
        let mut obstacle = None;
        let mut set = |is_part: &(dyn Fn(&Change) -> bool + Sync), way: Result<Self, Obstacle>| {
            for (_, ways) in changes
                .iter()
                .zip(&mut *ways)
                .filter(|(change, _)| change.state != State::Good && is_part(change))
            {
                *ways = Vec::from_iter(way.clone().ok());
            }
            obstacle = way.err().map(|why| why.to_string());
        };

        if is_open(versions::PACKAGE.1) {
            let upgraded = Box::pin(versions::upgraded(latest, changes)).await;
            let names = Vec::from_iter(upgraded.iter().map(|one| one.name().to_owned()));
            let list = move || names.iter().flat_map(|n| packages::files_of(n)).collect();
            let brought: BTreeSet<_> = blocking(list).await.unwrap_or_default();

            // A file that went back by itself would differ from the version that dpkg has.
            let is_part = |change: &Change| {
                let own = Path::new(&change.subject);
                let mut paths = upgraded.iter().flat_map(|one| &one.paths);
                change.subject == versions::PACKAGE.1
                    || layout::is_packaged(own)
                    || change.part <= Part::Configuration && brought.contains(own)
                    || change.part == Part::Release && paths.any(|path| path.starts_with(own))
            };
            let way = Box::pin(debian::revert(store, latest, &upgraded)).await;
            set(&is_part, way);
        }

        if is_open(versions::IMAGE.1) {
            let way = Box::pin(of_image(container.await, latest)).await;
            set(&|change| OF_IMAGE.contains(&change.subject.as_str()), way);
        }
        obstacle
    }
}
