//! `facts.rejected`: the changes that a restore has undone.

use super::{Facts, Read, snapshots};
use hale_host::blocking;
use hale_model::change::Part;
use hale_snapshots::known_good::Revert;
use serde::Serialize;

/// How to [bring back](restores.md#bring-the-change-back) the changes that are not in force. It is
/// absent if there are none.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rejected {
    /// What a `restore` step would do.
    pub actions: Vec<String>,
    /// Identifies the current and the rejected versions.
    pub version: String,
    /// Whether a unit or an environment file is among them.
    pub has_definition: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Rejected> {
    let (Some(service), store) = (
        snapshots::service_of(facts),
        facts.resources.known_good.clone(),
    ) else {
        return Ok(None);
    };
    // The comparison forgets a rejection whose path has changed again.
    Box::pin(snapshots::differences(facts)).await?;
    let all = blocking(move || store.reversals(&service)).await?;
    Ok((!all.is_empty()).then(|| Rejected {
        version: Revert::version_of(&all),
        has_definition: all
            .iter()
            .any(|one| one.part == Part::Definition && one.path.is_absolute()),
        actions: all.into_iter().map(|one| one.description).collect(),
    }))
}
