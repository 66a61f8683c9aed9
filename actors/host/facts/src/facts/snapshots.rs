//! Compares a service with its snapshots, for the facts that need them.

use crate::facts::Facts;
use hale_host::container::{Container, Reference, named_in};
use hale_host::time::now;
use hale_host::{Properties, ReadError, blocking, systemd, tool};
use hale_model::ServiceName;
use hale_model::change::{Change, Part, State};
use hale_model::peers::PeerDifference;
use hale_services::health::configured;
use hale_snapshots::known_good::running::{PROPERTIES, Running};
use hale_snapshots::known_good::{
    Mask, RECENT_PERIOD, Snapshot, compare, layout, sources, versions,
};
use hale_snapshots::profile::{Peers, Profiler, Subject};
use hale_snapshots::volumes;
use std::path::PathBuf;
use std::sync::Arc;

impl Facts {
    /// Returns whether a database on this host runs with settings that are not known to be good.
    pub async fn has_reconfigured_database(&self) -> bool {
        let targets = self.resources.clients.targets();
        for other in Vec::from_iter(targets.map(|target| self.about(target))) {
            let is_database = crate::facts::service::identify(other.target()).is_backend;
            let is_on_trial = |change: &Change| {
                change.state == State::Unverified && change.part == Part::Configuration
            };
            if is_database
                && Box::pin(differences(&other))
                    .await
                    .is_ok_and(|all| all.iter().any(is_on_trial))
            {
                return true;
            }
        }
        false
    }

    /// Returns the latest snapshot of the target: that of its service, or else of its unit.
    ///
    /// # Errors
    /// If the service's stored snapshots are all damaged.
    pub fn known_good(&self) -> Result<Option<Arc<Snapshot>>, ReadError> {
        match (own_snapshot(self)?, self.target().text("unit")) {
            (None, Some(unit)) => self.resources.known_good.of_unit(unit),
            (own, _) => Ok(own.map(|(_, snapshot)| snapshot)),
        }
    }
}

/// Returns the target's service and its latest snapshot, unless the target names another unit.
pub(crate) fn own_snapshot(
    facts: &Facts,
) -> Result<Option<(ServiceName, Arc<Snapshot>)>, ReadError> {
    let Some(service) = service_of(facts) else {
        return Ok(None);
    };
    let latest = facts.resources.known_good.latest(&service)?;
    let fits = |snapshot: &Arc<Snapshot>| {
        let units = snapshot.unit.as_deref().zip(facts.target().text("unit"));
        units.is_none_or(|(recorded, wanted)| layout::is_same_unit(recorded, wanted))
    };
    Ok(latest.filter(fits).map(|snapshot| (service, snapshot)))
}

pub(crate) fn service_of(facts: &Facts) -> Option<ServiceName> {
    ServiceName::new(facts.target().text("name")?).ok()
}

/// Returns the differences from the latest snapshot, and then the good changes of the last hour.
/// Each group is newest first, and has no evidence.
///
/// # Errors
/// If the snapshot, the mount table or the state of the service cannot be read.
pub async fn differences(facts: &Facts) -> Result<Vec<Change>, ReadError> {
    let read = || Box::pin(read_differences(facts));
    facts.differences.get_or_init(read).await.clone()
}

async fn read_differences(facts: &Facts) -> Result<Vec<Change>, ReadError> {
    let Some((service, snapshot)) = own_snapshot(facts)? else {
        return Ok(vec![]);
    };
    let store = &facts.resources.known_good;
    let unit = crate::facts::unit::properties(facts).await?.cloned();
    let running = Arc::new(Box::pin(read_running(facts, unit)).await?);
    let owned = (store.clone(), service.clone(), Arc::clone(&snapshot));
    let seen = Arc::clone(&running);
    let read = move || -> Result<_, ReadError> {
        let mut changes = compare::with_host(&owned.0, &owned.1, &owned.2)?;
        changes.retain(|change| !seen.has_rewritten(&owned.2, change));
        Ok(changes)
    };
    let mut changes = blocking(read).await??;

    let container = container_of(facts, &running);
    let versions = versions::changes(&service, &snapshot, container, &changes);
    let versions = Box::pin(versions).await;
    changes.extend(versions);
    changes.extend(compare::listeners(&service, &snapshot, &running));
    Box::pin(running.set_states(&snapshot, &mut changes)).await;
    let mut changes = store.note(&service, &snapshot, changes);
    let recent = store.changes(&service, now().minus(RECENT_PERIOD)).changes;
    changes.extend(
        recent
            .into_iter()
            .filter(|c| c.state == State::Good && c.rejected_at.is_none()),
    );
    Ok(changes)
}

/// Reads the service as it is now, and returns how it differs from healthy hosts.
///
/// # Errors
/// If the state of the service cannot be read.
pub async fn differences_from_peers(
    facts: &Facts,
    profiler: Profiler,
    peers: Peers,
) -> Result<Vec<PeerDifference>, ReadError> {
    let latest = own_snapshot(facts).ok().flatten();
    let running = Box::pin(read_running(facts, None)).await?;
    let container = Box::pin(container_of(facts, &running)).await;
    let subject = Subject {
        target: facts.target().clone(),
        running,
        image: container.map(|container| container.image),
        latest,
    };
    let store = facts.resources.known_good.clone();
    Box::pin(profiler.compare(store, subject, peers)).await
}

/// Returns the mask for text that may quote the service's files, such as an error message.
pub async fn mask_of(facts: &Facts) -> Arc<Mask> {
    match service_of(facts) {
        Some(service) => facts.resources.known_good.mask(&service).await,
        None => Arc::default(),
    }
}

/// Reads the service's processes and sockets.
/// With the `known` properties of its unit, this starts no program.
pub(crate) async fn read_running(
    facts: &Facts,
    known: Option<Properties>,
) -> Result<Running, ReadError> {
    let name = facts.target().text("unit").filter(|_| systemd::is_booted());
    let unit = match (known, name) {
        (None, Some(name)) => tool::show(&[name], PROPERTIES).await?.pop(),
        (known, _) => known,
    };
    let pids = match unit {
        Some(_) => None,
        None => facts.service().await?.map(|service| service.pids.clone()),
    };
    let port = configured::port(facts.target()).await;
    blocking(move || Running::of(unit, pids.unwrap_or_default(), port)).await?
}

/// Returns the container that the setting `container` or the unit names.
pub(crate) async fn container_of(facts: &Facts, running: &Running) -> Option<Container> {
    if facts.target().text("container").is_some() {
        return facts.container().await.ok().flatten().cloned();
    }
    let command = sources::command_line(running.property("ExecStart"));
    let reference = Reference {
        engine: None,
        name: named_in(command)?.to_owned(),
    };
    reference.inspect().await.ok()
}

/// Returns the mount point of a volume that held the service's data, and is no longer mounted.
pub(crate) async fn lost_volume(facts: &Facts) -> Result<Option<PathBuf>, ReadError> {
    // Without a readable snapshot, no volume is known.
    let Ok(Some((service, snapshot))) = own_snapshot(facts) else {
        return Ok(None);
    };
    volumes::lost(&facts.resources.known_good, &service, &snapshot).await
}
