//! Remembers what has blocked each unit's start, so that a cleared blocker permits one start.
//!
//! Free space or an open port does not show since when it has been there. Only an earlier reading
//! distinguishes a blocker that has gone from one that Hale cannot measure.

use super::classify::classify;
use super::evidence::Evidence;
use super::{Cause, Kind};
use crate::facts::unit::Unit;
use hale_model::Timestamp;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;

const MAX_UNITS: usize = 256;
/// The blockers that are gone once Hale no longer measures them.
const MEASURED: [Kind; 4] = [
    Kind::DependencyDown,
    Kind::DiskFull,
    Kind::ReadOnlyFilesystem,
    Kind::PortInUse,
];

static UNITS: Mutex<BTreeMap<String, Blocker>> = Mutex::new(BTreeMap::new());

/// The last change in what blocks a unit.
#[derive(Debug, Clone, Copy)]
pub(super) struct Blocker {
    kind: Kind,
    /// When it was last measured, if it was.
    present_at: Option<Timestamp>,
    /// When it was first seen to be gone, if it was.
    gone_at: Option<Timestamp>,
}

/// Classifies the evidence in the light of this node's earlier readings.
pub(super) fn conclude(evidence: Evidence) -> Cause {
    let Some(name) = evidence.unit.as_ref().map(|unit| unit.name.clone()) else {
        return classify(&evidence);
    };
    let mut units = lock(&UNITS);
    let mut blocker = units.remove(&name);
    let cause = conclude_with(evidence, &mut blocker);
    if units.len() >= MAX_UNITS {
        units.pop_first();
    }
    units.extend(blocker.map(|blocker| (name, blocker)));
    cause
}

pub(super) fn conclude_with(mut evidence: Evidence, memory: &mut Option<Blocker>) -> Cause {
    let (mut cause, now) = (classify(&evidence), evidence.checked_at);
    let Some(unit) = evidence.unit.clone().filter(|u| u.is_down() && !u.is_job) else {
        return cause;
    };
    // A good run ends the episode.
    *memory = memory.filter(|b| b.gone_at.or(b.present_at) >= unit.history.good_until);
    if cause.is_confirmed && MEASURED.contains(&cause.kind) {
        *memory = Some(Blocker {
            kind: cause.kind,
            present_at: Some(now),
            gone_at: None,
        });
        return cause;
    }
    let is_spent = memory
        .and_then(|b| b.gone_at)
        .is_some_and(|at| has_failed_since(&unit, at));
    if let Some(blocker) = *memory
        && blocker
            .present_at
            .is_some_and(|at| !has_failed_since(&unit, at))
        && (cause.kind == Kind::CrashLoop
            || cause.kind == blocker.kind && cause.kind != Kind::DependencyDown)
    {
        evidence.repair(blocker.kind, |kind| kind == blocker.kind);
        cause = classify(&evidence);
    }
    let Some(kind) = cause.cleared else {
        return cause;
    };
    let is_repaired = evidence.repaired.is_some() || unit.restored_path.is_some();
    let same = memory.filter(|blocker| blocker.kind == kind);
    if is_spent && same.is_some() && !is_repaired && evidence.fails_to_start() {
        for finding in &mut evidence.findings {
            finding.is_cleared = false;
        }
        return classify(&evidence);
    }
    *memory = Some(Blocker {
        kind,
        present_at: same.and_then(|blocker| blocker.present_at),
        gone_at: same.and_then(|blocker| blocker.gone_at).or(Some(now)),
    });
    cause
}

/// Readings are remembered only while the unit is down, so a later end is that of another start.
fn has_failed_since(unit: &Unit, then: Timestamp) -> bool {
    unit.history.failed_at().is_some_and(|at| at > then)
}
