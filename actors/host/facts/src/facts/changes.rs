//! `facts.changes`: how the service differs from its last known good state.

use super::{Facts, Read, log, restore, snapshots};
use hale_host::text::excerpt;
use hale_model::Timestamp;
use hale_model::change::{Change, Skipped, State};
use hale_snapshots::known_good::Snapshot;
use hale_snapshots::unheld::{self, Failure};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// What has [changed](changes.md) about the service. It is absent until Hale has seen it healthy.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Changes {
    /// The time of the latest snapshot.
    pub known_good_at: Timestamp,
    /// The differences from that snapshot, and then the good changes of the last hour. Hale's own
    /// restores in the hour before an incident come first, as good changes with `rejected_at`.
    pub items: Vec<Change>,
    /// The files whose content Hale cannot compare or restore.
    pub skipped: Vec<Skipped>,
}

pub(super) async fn read(facts: &Facts) -> Read<Changes> {
    let Some(snapshot) = facts.known_good()? else {
        return Ok(None);
    };
    let mut items = Box::pin(snapshots::differences(facts)).await?;
    Box::pin(annotate(facts, &mut items)).await;
    let mask = snapshots::mask_of(facts).await;

    if let Some(failure) = Box::pin(failure(facts, &snapshot)).await {
        let store = &facts.resources.known_good;
        let restores = snapshots::service_of(facts)
            .map(|service| store.restores_before(&service, failure.began_at));

        let mut more = match snapshots::own_snapshot(facts) {
            Ok(Some((service, known))) => {
                Box::pin(unheld::find(store, service, known, failure, &items)).await
            }
            _ => vec![],
        };
        for evidence in more.iter_mut().filter_map(|item| item.evidence.as_mut()) {
            *evidence = excerpt(&mask.apply(evidence));
        }
        items.extend(more);
        items.sort_by_key(|change| (change.state == State::Good, Reverse(change.at)));
        items.splice(0..0, restores.unwrap_or_default());
    }
    Box::pin(name_obstacle(facts, &mut items)).await;

    // What a tie quotes has been masked already, and the rest is Hale's own statement.
    for evidence in items.iter_mut().filter_map(|item| item.evidence.as_mut()) {
        *evidence = hale_model::redact::output(evidence).into_owned();
    }
    Ok(Some(Changes {
        known_good_at: snapshot.taken_at,
        items,
        skipped: snapshot.skipped.clone(),
    }))
}

/// Says why there is no way back from the upgrade that is tied to the fault.
async fn name_obstacle(facts: &Facts, items: &mut [Change]) -> Option<()> {
    let is_cause = |change: &&mut Change| change.is_upgrade() && change.evidence.is_some();
    let upgrade = items.iter_mut().find(is_cause)?;
    let why = facts.restore().await.ok()??.obstacle.as_ref()?;
    upgrade.summary += &format!("; there is no way back: {why}");
    Some(())
}

/// Describes the incident, if there is one.
async fn failure(facts: &Facts, known: &Snapshot) -> Option<Failure> {
    let began_at = Timestamp::deserialize(&facts.target().incident["began_at"]).ok();
    let began_at = began_at.or(log::opened_at(facts.target()))?;

    let unit = facts.unit().await.ok().flatten();
    let looping =
        unit.filter(|unit| unit.crashed_on_start || unit.is_crash_looping || unit.hit_start_limit);
    let crash = looping.and_then(|unit| {
        let mut ends = unit.history.ends.iter();
        ends.find(|(at, _)| *at > known.started_at)
    });

    let has_crashed_once = looping.is_none() && unit.is_some_and(|unit| unit.is_down());
    let mut errors = vec![];
    if !has_crashed_once && let Ok(Some(log)) = facts.log().await {
        let lines = restore::errors(&log.all, looping.is_some()).into_iter();
        errors.extend(lines.map(|(_, text)| text).chain(log.frames.clone()));
    }
    Some(Failure {
        began_at,
        looping_since: crash.and_then(|(at, has_failed)| has_failed.then_some(*at)),
        errors,
    })
}

/// Sets the `evidence` of the changes that are tied to the service's fault. If the fault cannot be
/// examined, they remain suspects, and `facts.restore` has the error.
pub async fn annotate(facts: &Facts, changes: &mut [Change]) {
    if changes.is_empty() {
        return;
    }
    let Ok(Some(restore)) = facts.restore().await else {
        return;
    };
    for change in changes {
        let is_same = |tied: &&Change| {
            tied.summary == change.summary
                && (tied.state == State::Good) == (change.state == State::Good)
        };
        let tied = restore.tied.iter().find(is_same);
        change.evidence = tied.and_then(|tied| tied.evidence.clone());
        if let Some(tied) = tied {
            change.diff.clone_from(&tied.diff);
        }
    }
}
