//! `facts.changes`: how the service differs from its last known good state.

use super::{Facts, Read};
use crate::known_good::{self, blame};
use hale_model::Timestamp;
use hale_model::change::{Change, Skipped};
use serde::Serialize;

/// What has [changed](changes.md) about the service. It is absent until Hale has seen it healthy.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Changes {
    /// The time of the latest snapshot.
    pub known_good_at: Timestamp,
    /// The differences from that snapshot, and then the good changes of the last hour.
    pub items: Vec<Change>,
    /// The files whose content Hale cannot compare or restore.
    pub skipped: Vec<Skipped>,
}

pub(super) async fn read(facts: &Facts) -> Read<Changes> {
    let Some(snapshot) = facts.known_good()? else {
        return Ok(None);
    };
    let mut items = Box::pin(known_good::differences(facts)).await?;
    Box::pin(blame::annotate(facts, &mut items)).await;
    let mask = known_good::mask(facts).await;
    for evidence in items.iter_mut().filter_map(|item| item.evidence.as_mut()) {
        *evidence = hale_model::redact::output(&mask.apply(evidence)).into_owned();
    }
    Ok(Some(Changes {
        known_good_at: snapshot.taken_at,
        items,
        skipped: snapshot.skipped.clone(),
    }))
}
