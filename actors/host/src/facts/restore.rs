//! `facts.restore`: the changes that are tied to the service's fault, and how to undo them.

mod fault;
mod plan;
mod suspects;

use super::{Facts, Read, blocking};
use crate::ReadError;
use crate::known_good::blame;
use crate::known_good::{self, Revert};
use hale_model::ServiceName;
use hale_model::change::{Change, Part};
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
    /// Whether it needs approval in every mode unless the service has `auto_revert`.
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
    /// The withdrawal that it would reverse.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub withdrawal: Option<String>,
    /// The changes that are tied to the fault, with their evidence.
    #[serde(skip)]
    pub(crate) tied: Vec<Change>,
}

pub(super) async fn read(facts: &Facts) -> Read<Restore> {
    let mut changes = Box::pin(known_good::differences(facts)).await?;
    let Some(service) = changes.first().map(|change| change.service.clone()) else {
        return Ok(None);
    };
    let store = facts.clients.known_good.clone();
    let snapshots = store.all(&service)?;
    let Some(latest) = snapshots.first().cloned() else {
        return Ok(None);
    };
    let fault = Box::pin(fault::observe(facts, &latest, &changes)).await?;
    // A start does not load the unit files that systemd has not read again. For a unit that it has
    // rejected, systemd reports every drop-in as unread.
    let is_stale = facts
        .unit()
        .await?
        .is_some_and(|unit| unit.needs_daemon_reload && unit.load_state == "loaded");
    changes
        .retain(|c| !(is_stale && c.part == Part::Definition && c.subject.contains("/systemd/")));
    let mask = known_good::mask(facts).await;
    blocking(move || {
        let (suspects, reverts) = suspects::all(changes, &snapshots, &store)?;
        let ties = blame::ties(&suspects, &fault);
        let planner = Planner {
            rejections: store.rejections(&service),
            store: &store,
            service: &service,
            latest: &latest,
            fault: &fault,
            mask: &mask,
        };
        let restore = planner.plan(&suspects, ties, &reverts);
        Ok(Some(restore).filter(|restore| !restore.tied.is_empty()))
    })
    .await?
}

/// Returns every revert that the service's snapshots allow now, whether or not it is called for.
///
/// # Errors
/// If the snapshots or the service's files cannot be read.
pub async fn reverts(facts: &Facts, service: &ServiceName) -> Result<Vec<Revert>, ReadError> {
    let changes = Box::pin(known_good::differences(facts)).await?;
    let store = facts.clients.known_good.clone();
    let snapshots = store.all(service)?;
    let all = blocking(move || Revert::all(&changes, &snapshots, &store)).await?;
    Ok(all.into_iter().flatten().collect())
}
