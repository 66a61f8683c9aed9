//! Snapshots of healthy services, and how a service differs from them now.

mod access;
mod adopt;
pub mod blame;
mod capture;
mod compare;
pub mod data;
pub(crate) mod diff;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod layout;
mod mask;
mod packages;
mod places;
mod profile;
mod recorder;
mod relocation;
mod reopening;
mod revert;
pub mod risks;
pub mod role;
mod running;
mod scan;
pub(crate) mod settings;
mod snapshot;
mod sources;
mod store;
#[cfg(test)]
mod tests;
pub mod tree;
pub(crate) mod unheld;
mod versions;
mod volumes;
mod watch;

pub(crate) use layout::{is_code, is_key, is_packaged, is_settings, is_shared, purpose};
pub use mask::Mask;
pub use packages::{Obstacle, Package, PackageKeeper, apt};
pub use profile::{Peers, Profile, Profiler, Subject};
pub use recorder::{Recorder, Verdict};
pub use revert::{Goal, Revert};
pub(crate) use running::PROPERTIES as UNIT_PROPERTIES;
pub use snapshot::{
    Attributes, DataRole, File, Habits, Link, Mount, Origin, Place, Purpose, Snapshot,
};
pub use sources::Sources;
pub use store::objects::{DEFAULT_BUDGET_MIB, Objects};
pub use store::{Announced, Bar, Rejections, Store};
pub(crate) use volumes::lost_volume;

use crate::facts::Facts;
use crate::known_good::running::read_running;
use crate::known_good::versions::container_of;
use crate::{ReadError, blocking};
use hale_model::change::{Change, Part, State};
use hale_model::peers::PeerDifference;
use hale_model::{ServiceName, Timestamp};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// How long a good change remains a suspect.
const RECENT_PERIOD: Duration = Duration::from_secs(3600);

impl Facts {
    /// Returns whether a database on this host runs with settings that are not known to be good.
    pub async fn has_reconfigured_database(&self) -> bool {
        for other in Vec::from_iter(
            self.resources
                .clients
                .targets()
                .map(|target| self.about(target)),
        ) {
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

/// Returns the mask for text that may quote the service's files, such as an error message.
pub async fn mask_of(facts: &Facts) -> Arc<Mask> {
    match service_of(facts) {
        Some(service) => facts.resources.known_good.mask(&service).await,
        None => Arc::default(),
    }
}

fn now() -> Timestamp {
    crate::time::timestamp(SystemTime::now())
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
