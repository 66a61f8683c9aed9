//! Copies the packages with which services work, while they can still be had. A repository drops a
//! version when it gets the next, and apt deletes its downloads.

use super::{Obstacle, Package, apt};
use crate::known_good::{Snapshot, Store};
use hale_host::{blocking, systemd};
use hale_model::ServiceName;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

/// The limits of the time between two attempts to get a missing package. It doubles.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(60);
const MAX_RETRY_DELAY: Duration = Duration::from_hours(6);

/// Keeps the copies of a node's packages.
#[derive(Debug, Default)]
pub struct PackageKeeper {
    wanted: Vec<Package>,
    /// The time of the last attempt and the delay until the next, if a package is missing.
    retry: Option<(Instant, Duration)>,
}

impl PackageKeeper {
    /// Does what is due for these services.
    pub async fn step(&mut self, store: &Store, services: &[ServiceName]) {
        // Only root can install a package, and only a manager can start its service again.
        let latest = services.iter().filter_map(|name| store.latest(name).ok()?);
        let mut wanted = vec![];
        for known in latest.filter(|known| known.unit.is_some() || known.manager_unit.is_some()) {
            wanted.extend(known.builds.values().flatten().cloned());
        }
        let delay = match self.retry {
            _ if !rustix::process::geteuid().is_root() || !systemd::is_booted() => return,
            _ if wanted != self.wanted => MIN_RETRY_DELAY,
            Some((at, delay)) if at.elapsed() >= delay => (delay * 2).min(MAX_RETRY_DELAY),
            _ => return,
        };

        // The earlier snapshots of a service keep their packages for as long as there is room.
        let current = BTreeSet::from_iter(wanted.iter().cloned());
        let (owner, needed) = (store.clone(), current.clone());
        let _ = blocking(move || owner.drop_packages(&needed)).await;

        let mut is_complete = true;
        for package in &current {
            let gap = Box::pin(keep(store, package, &current)).await.err();
            is_complete &= gap.is_none();
            store.set_package_gap(package, gap.map(|why| why.to_string()));
        }
        self.retry = (!is_complete).then(|| (Instant::now(), delay));
        self.wanted = wanted;
    }
}

/// Copies a package from apt's cache or a repository. The error says why there is no way back to it.
async fn keep(
    store: &Store,
    package: &Package,
    current: &BTreeSet<Package>,
) -> Result<(), Obstacle> {
    if store.package_file(package).is_some() {
        return Ok(());
    }
    let failed = |error: &dyn std::fmt::Display| Obstacle(uncopied(package, &error.to_string()));

    // The size is known in advance, so a package that does not fit is not downloaded.
    let cached = apt::cached(package);
    let (size, digest) = match &cached {
        Some(file) => (
            hale_host::path::metadata(file)
                .map_err(|e| failed(&e))?
                .len(),
            None,
        ),
        None => {
            let offer = apt::offer(package).await.map_err(|e| failed(&e))?;
            let offer = offer.ok_or_else(|| unavailable(package))?;
            let digest = offer
                .digest
                .ok_or_else(|| failed(&"its repository lists no SHA-256"))?;
            (offer.size, Some(digest))
        }
    };
    let (owner, needed) = (store.clone(), current.clone());
    let room = blocking(move || owner.make_room_for_package(size, &needed)).await;
    room.map_err(|e| failed(&e))?.map_err(|e| failed(&e))?;

    let file = match cached {
        Some(file) => file,
        None => apt::download(package).await.map_err(|e| failed(&e))?,
    };
    let (owner, own) = (store.clone(), package.clone());
    let added = blocking(move || owner.add_package(&own, &file, size, digest)).await;
    added.map_err(|e| failed(&e))?.map_err(|e| failed(&e))
}

fn unavailable(package: &Package) -> String {
    let label = package.label();
    format!("there is no way back to {label}, which neither a repository nor apt's cache has")
}

fn uncopied(package: &Package, why: &str) -> String {
    let label = package.label();
    format!(
        "there is no way back to {label} once apt has dropped it, because Hale has no copy: {why}"
    )
}

impl Snapshot {
    /// Returns why an upgrade of the packages that hold its own code could not be undone now.
    pub async fn package_obstacle(&self, store: &Store) -> Option<String> {
        // An application's deploy does not upgrade its interpreter or its server.
        let mut trees = self.trees.values();
        let mut labels =
            BTreeSet::from_iter(trees.clone().filter_map(|tree| tree.package.as_ref()));
        let is_all_packaged = trees.all(|tree| tree.package.is_some());
        let is_server = |file: &Path| file.starts_with("/usr/bin") || file.starts_with("/usr/sbin");
        let scripts = self.owners.iter().flatten();
        let own = scripts.filter(|(file, _)| is_all_packaged || !is_server(file));
        labels.extend(own.map(|(_, label)| label));
        labels.extend(
            self.package
                .as_ref()
                .filter(|_| is_all_packaged && labels.is_empty()),
        );

        // A snapshot gets its builds a few seconds after it is taken.
        let mut builds = self.builds.clone();
        if labels.iter().any(|label| !builds.contains_key(*label)) {
            let installed = Box::pin(super::installed()).await.unwrap_or_default();
            builds = super::builds(self, &installed);
        }

        for label in labels {
            let Some(build) = builds.get(label) else {
                return Some(format!(
                    "Hale restores only packages that dpkg lists, and not {label}"
                ));
            };
            for package in build {
                let is_here = store
                    .package_file(package)
                    .or_else(|| apt::cached(package))
                    .is_some();
                if !is_here && !matches!(Box::pin(apt::offer(package)).await, Ok(Some(_))) {
                    return Some(unavailable(package));
                }
            }
        }
        None
    }

    /// Returns for each of its packages why an upgrade could not be undone, or `None` if it could.
    pub fn package_gaps(&self, store: &Store) -> Vec<Option<String>> {
        let gap = |label: &String| {
            let Some(build) = self.builds.get(label) else {
                return Some(format!(
                    "there is no way back to {label}, which Hale has not found among dpkg's packages"
                ));
            };
            let missing = build.iter().find(|one| store.package_file(one).is_none())?;
            let known = store.package_gap(missing);
            Some(known.unwrap_or_else(|| uncopied(missing, "it has not downloaded one")))
        };
        self.package_labels().into_iter().map(gap).collect()
    }
}
