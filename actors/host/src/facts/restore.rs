//! `facts.restore`: the changes that are tied to the service's fault, and how to undo them.

mod fault;
mod suspects;

use super::text::excerpt;
use super::{Facts, Read, blocking};
use crate::ReadError;
use crate::known_good::blame::{self, Suspect, Tie};
use crate::known_good::{self, Mask, Rejections, Revert};
use hale_model::ServiceName;
use hale_model::change::{Change, Kind, Part};
use serde::Serialize;

/// The most paths that one restore changes.
const MAX_REVERTS: usize = 32;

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
    /// Whether Hale has undone the same change in the last 7 days.
    pub has_returned: bool,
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
    let Some(latest) = snapshots.first() else {
        return Ok(None);
    };
    let fault = Box::pin(fault::observe(facts, latest, &changes)).await?;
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
        let restore = plan(&suspects, ties, reverts, &store.rejections(&service), &mask);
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
    let snapshots = facts.clients.known_good.all(service)?;
    let all = blocking(move || Revert::all(&changes, &snapshots)).await?;
    Ok(all.into_iter().flatten().collect())
}

fn plan(
    suspects: &[Suspect],
    ties: Vec<Option<Tie>>,
    reverts: Vec<Option<Revert>>,
    rejections: &Rejections,
    mask: &Mask,
) -> Restore {
    let (mut restore, mut chosen) = (Restore::default(), Vec::<Revert>::new());
    let mut is_partial = false;
    for ((suspect, tie), revert) in suspects.iter().zip(ties).zip(reverts) {
        let Some(tie) = tie else { continue };
        // That change is Hale's own restore.
        if revert
            .iter()
            .any(|one| rejections.contains_key(&one.goal_fingerprint()))
        {
            continue;
        }
        let mut evidence = excerpt(&without_private_values(mask.apply(&tie.evidence), suspects));
        if let Some(at) = revert
            .as_ref()
            .and_then(|one| rejections.get(&one.fingerprint))
        {
            restore.has_returned = true;
            evidence = format!(
                "the change has returned since Hale undid it at {at}; correct it at its source, \
                 such as configuration management: {evidence}"
            );
        }
        // The earlier version does not use what has been added.
        is_partial |= revert.is_none() && suspect.change.kind != Kind::Added;
        restore.doubt = restore.doubt.or(tie.doubt.map(str::to_owned));
        restore.fails_test |= tie.is_tested;
        restore.needs_auto_revert |= match suspect.change.part {
            Part::Permissions | Part::Directory => false,
            Part::Configuration => !tie.is_tested,
            _ => true,
        };
        let revert = revert.filter(|one| !chosen.contains(one));
        chosen.extend(revert);
        restore.tied.push(Change {
            evidence: Some(evidence),
            ..suspect.change.clone()
        });
    }
    if is_partial || chosen.len() > MAX_REVERTS {
        chosen.clear();
    }
    chosen.sort_by(|a, b| (a.part, &a.path).cmp(&(b.part, &b.path)));
    restore.parts = chosen
        .iter()
        .map(|one| format!("{:?}", one.part).to_lowercase())
        .collect();
    restore.parts.dedup();
    restore.version = Revert::version_of(&chosen);
    restore.withdrawal = chosen
        .iter()
        .find_map(|one| one.withdrawal.as_deref().map(excerpt));
    restore.actions = chosen.into_iter().map(|one| one.description).collect();
    restore
}

/// Masks what an error quotes from the files whose values are never shown.
fn without_private_values(evidence: String, suspects: &[Suspect]) -> String {
    let is_private = |one: &&Suspect| one.change.diff.is_none() && one.change.part != Part::Release;
    let edits = suspects
        .iter()
        .filter(is_private)
        .filter_map(|one| one.edit.as_ref());
    edits.fold(evidence, |text, edit| edit.mask(&text))
}
