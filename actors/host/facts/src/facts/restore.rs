//! `facts.restore`: the changes that are tied to the service's fault, and how to undo them.

mod author;
mod consent;
mod data;
mod deploys;
mod failure;
mod fault;
mod loader;
mod plan;
mod rest;
mod rollback;
mod scope;
mod suspects;

pub(crate) use fault::errors;

use super::{Facts, Read, snapshots};
use hale_host::{ReadError, blocking};
use hale_model::ServiceName;
use hale_model::change::{Change, Part};
use hale_snapshots::blame;
use hale_snapshots::known_good::Revert;
use hale_snapshots::safety::Row;
use plan::Planner;
use serde::Serialize;

/// The [restore](restores.md) that would undo the cause of the fault. It is absent if no change is
/// tied to the fault.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Restore {
    /// The parts to restore, in this order: `release`, `definition`, `configuration`,
    /// `permissions` and `directory`.
    pub parts: Vec<String>,
    /// What a `restore` step would do. It is empty if the snapshots cannot undo every change.
    pub actions: Vec<String>,
    /// Identifies the current and the known good versions.
    pub version: String,
    /// Whether the product's own test rejects the changed configuration.
    pub fails_test: bool,
    /// The [measurements](restores.md#when-a-restore-runs-unattended) that decide whether it needs approval.
    pub safety: Vec<Row>,
    /// The time until the change has [rested](restores.md#rest), and no one has typed for 2 min.
    pub rest_ms: u64,
    /// Whether it creates and starts the service's container again.
    pub replaces_container: bool,
    /// Whether a package or an image goes back.
    pub is_upgrade: bool,
    /// Whether only a restart loads the result, because the running process started with the change.
    pub needs_restart: bool,
    /// The failed unit of the service's supervisor, which has to be started in its place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manager_unit: Option<String>,
    /// Whether it undoes a deploy, or an edit that no test rejects.
    pub needs_auto_revert: bool,
    /// Whether Hale has undone the same change in the last 7 days, or one of the same path that
    /// caused the same error.
    pub has_returned: bool,
    /// Identifies each path together with its error.
    pub signatures: Vec<String>,
    /// What it would do besides undoing the fault, such as taking back a credential. It then needs
    /// approval in every mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hazard: Option<String>,
    /// Why it needs approval even with `auto_revert`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    /// Why there is no way back to the earlier package or image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The withdrawal that it would reverse.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub withdrawal: Option<String>,
    /// The ID of the failed [deploy](deploys.md) that it undoes with its author's consent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy: Option<String>,
    /// Why that undo must not run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub objection: Option<String>,
    /// The other services that the deploy has started or stopped with the same files, or that run the
    /// service's scripts.
    pub companions: Vec<String>,
    /// The changes that are tied to the fault, with their evidence.
    #[serde(skip)]
    pub(crate) tied: Vec<Change>,
}

pub(super) async fn read(facts: &Facts) -> Read<Restore> {
    let mut changes = Box::pin(snapshots::differences(facts)).await?;
    let Some(service) = snapshots::service_of(facts) else {
        return Ok(None);
    };
    let store = facts.resources.known_good.clone();
    let consent = store
        .deploy(&service)
        .filter(|deploy| deploy.consent.is_some());
    if changes.is_empty() && consent.is_none() {
        return Ok(None);
    }
    let mut snapshots = store.all(&service)?;
    let Some(latest) = snapshots.first().cloned() else {
        return Ok(None);
    };
    // A requested return has put an earlier snapshot first.
    if consent.as_ref().is_some_and(|deploy| deploy.base.is_some()) {
        snapshots.retain(|one| one.taken_at <= latest.taken_at);
    }
    let fault = Box::pin(fault::observe(facts, &latest, &changes)).await?;
    // A start does not load the unit files that systemd has not read again. For a unit that it has
    // rejected, systemd reports every drop-in as unread.
    let is_stale = consent.is_none()
        && facts
            .unit()
            .await?
            .is_some_and(|unit| unit.needs_daemon_reload && unit.load_state == "loaded");
    changes
        .retain(|c| !(is_stale && c.part == Part::Definition && c.subject.contains("/systemd/")));
    // A supervisor's unit matters only if that has failed, and then nothing else does.
    if let Some(unit) = &latest.manager_unit {
        changes.retain(|c| c.subject.contains(unit) == fault.manager_unit.is_some());
    }
    let mask = snapshots::mask_of(facts).await;
    let (reverts, obstacle) = Box::pin(ways(facts, &service, &changes)).await?;
    let owned = (reverts.clone(), snapshots.clone(), store.clone());
    let suspects = blocking(move || suspects::all(changes, &owned.0, &owned.1, &owned.2)).await??;
    let mut ties = blame::ties(&suspects, &fault);
    let other_cause = consent
        .as_ref()
        .and_then(|deploy| consent::tie(deploy, &suspects, &mut ties, &fault));
    let is_release = reverts
        .iter()
        .zip(&ties)
        .any(|(ways, tie)| tie.is_some() && ways.iter().any(Revert::is_release));
    // A deploy may have migrated the data before it changed any file.
    let is_traceless = consent.is_some() && ties.iter().all(Option::is_none);
    let stores = match (is_release || is_traceless) && latest.role.is_none() {
        true => Some(Box::pin(latest.read_stores(&store, &service)).await?),
        false => None,
    };

    let tied = suspects.iter().zip(&ties).filter(|(_, tie)| tie.is_some());
    let tied = Vec::from_iter(tied.map(|(suspect, _)| &suspect.change));
    let loader = Box::pin(loader::measure(facts, &latest, &tied, &fault)).await;
    let authorship = match consent {
        Some(_) => None,
        None => {
            let all = suspects.iter().zip(&ties).zip(&reverts);
            let tied =
                all.filter_map(|((one, tie), ways)| tie.as_ref().and(Some(one).zip(ways.last())));
            let tied = Vec::from_iter(tied);
            Some(Box::pin(author::measure(&tied)).await)
        }
    };
    let terminals = facts.resources.clients.terminals;
    let container = super::container::in_place_of_unit(facts).await;
    let volumes = container
        .filter(|_| consent.is_some())
        .map(|own| own.volumes.clone());
    blocking(move || {
        let planner = Planner {
            rejections: store.rejections(&service),
            store: &store,
            service: &service,
            latest: &latest,
            earlier: snapshots.get(1..).unwrap_or_default(),
            fault: &fault,
            terminals: &terminals,
            mask: &mask,
            loader,
            authorship,
            obstacle,
            stores,
            volumes: volumes.unwrap_or_default(),
            consent,
            other_cause,
        };
        let restore = planner.plan(&suspects, ties, &reverts);
        Ok(Some(restore).filter(|restore| is_traceless || !restore.tied.is_empty()))
    })
    .await?
}

/// Returns every revert that the service's snapshots allow now, whether or not it is called for.
///
/// # Errors
/// If the snapshots or the service's files cannot be read.
pub async fn reverts(facts: &Facts, service: &ServiceName) -> Result<Vec<Revert>, ReadError> {
    let changes = Box::pin(snapshots::differences(facts)).await?;
    let (all, _) = Box::pin(ways(facts, service, &changes)).await?;
    let (store, service) = (facts.resources.known_good.clone(), service.clone());
    let reversals = blocking(move || store.reversals(&service)).await?;
    Ok(all.into_iter().flatten().chain(reversals).collect())
}

/// Returns the ways to undo each change, and why a package or an image has none.
async fn ways(
    facts: &Facts,
    service: &ServiceName,
    changes: &[Change],
) -> Result<(Vec<Vec<Revert>>, Option<String>), ReadError> {
    let (store, owned) = (facts.resources.known_good.clone(), changes.to_vec());
    let snapshots = store.all(service)?;
    let latest = snapshots.first().cloned().unwrap_or_default();
    let mut all = blocking(move || Revert::all(&owned, &snapshots, &store)).await?;
    let container = super::container::in_place_of_unit(facts);
    let store = &facts.resources.known_good;
    let packaged = Revert::add_packaged(store, container, changes, &latest, &mut all);
    let obstacle = Box::pin(packaged).await;
    Ok((all, obstacle))
}
