//! Compares measurements with the one on which the last decision rests. A blocker can go away
//! without any new signal of the service that it stopped.

use super::delays::{MAX_LOOK_INTERVAL, MIN_LOOK_INTERVAL};
use hale_model::Digest;
use hale_model::diagnosis::{Condition, Diagnosis};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Limit on an incident's starts after a blocker went away. More would hide a flapping dependency.
const MAX_STARTS: u32 = 3;
/// Limit on an incident's evaluations for other differences.
const MAX_DIFFERENCES: u32 = 16;
/// Signs that differ at every look are read less often after each this many looks.
const LOOKS_PER_INTERVAL: u32 = 16;

/// A reason to decide again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Difference {
    /// The blocker is gone, so a start that failed earlier may work.
    Unblocked,
    /// The cause, the changes that are tied to it or the exhausted resources differ.
    Other,
}

/// What an incident's decisions have taken into account. Persisted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Considered {
    fingerprint: Option<Digest>,
    /// A start was due, and no blocker has been measured since.
    is_start_used: bool,
    starts: u32,
    differences: u32,
    /// The service waits for a dependency.
    #[serde(default)]
    pub(super) awaits_dependency: bool,
}

impl Considered {
    /// Records the measurement behind a decision.
    pub(super) fn record_decision(&mut self, found: &Diagnosis, has_plan: bool) {
        self.fingerprint = fingerprint(found);
        self.is_start_used |= has_plan && found.condition == Condition::Unblocked;
    }

    /// Returns whether a measurement shows another failure, which may still cause a decision.
    pub(super) fn differs(&self, found: &Diagnosis) -> bool {
        fingerprint(found).is_some_and(|new| Some(new) != self.fingerprint)
            && self.differences < MAX_DIFFERENCES
    }

    /// Records a measurement, and returns whether it calls for a decision.
    pub(super) fn compare(&mut self, found: &Diagnosis, is_repeated: bool) -> Option<Difference> {
        self.is_start_used &= found.condition != Condition::Blocked;
        let may_start = !self.is_start_used && self.starts < MAX_STARTS;

        // A single measurement may show a service in transition. But if the service was starting at
        // the decision and a change has now broken it, that transition is over.
        let has_first_tie = self.fingerprint.is_none() && !tied_changes(found).is_empty();
        let is_settled = is_repeated || has_first_tie;

        let difference = if found.condition == Condition::Unblocked && may_start {
            self.is_start_used = true;
            self.starts += 1;
            Difference::Unblocked
        } else if is_settled && self.differs(found) {
            self.differences += 1;
            Difference::Other
        } else {
            return None;
        };

        self.fingerprint = fingerprint(found);
        Some(difference)
    }
}

/// What the last look found.
#[derive(Debug, Default)]
pub(super) struct Signs {
    /// The cheap readings on which the last measurement depended.
    digest: Option<Digest>,
    /// When they last differed.
    changed_at: Option<Instant>,
    /// Consecutive looks at which they differed.
    changes: u32,
    /// The fingerprint of that measurement.
    measured: Option<Digest>,
}

impl Signs {
    /// Records the signs, and returns whether they differ or are unknown.
    pub(super) fn have_changed(&mut self, now: Instant, digest: Option<Digest>) -> bool {
        if digest.is_some() && digest == self.digest {
            self.changes = 0;
            return false;
        }

        self.digest = digest;
        self.changed_at = Some(now);
        self.changes = self.changes.saturating_add(1);
        true
    }

    /// Returns for how long the signs have been the same.
    pub(super) fn age(&self, now: Instant) -> Duration {
        self.changed_at.map_or(Duration::ZERO, |at| now - at)
    }

    /// Makes the next look measure.
    pub(super) fn forget(&mut self) {
        self.digest = None;
    }

    /// Records a measurement, and returns whether the one before had the same fingerprint.
    pub(super) fn is_repeated(&mut self, measured: Option<Digest>) -> bool {
        std::mem::replace(&mut self.measured, measured) == measured
    }

    /// Returns the time from a measurement to the next look. The signs of a crash loop differ every
    /// time, and must not cause measurements at the shortest interval for hours.
    pub(super) fn interval(&self) -> Duration {
        let steps = self.changes.saturating_sub(1).div_ceil(LOOKS_PER_INTERVAL);
        (MIN_LOOK_INTERVAL * (1 + steps)).min(MAX_LOOK_INTERVAL)
    }
}

/// Identifies what a decision on a failing service depends on.
pub(super) fn fingerprint(found: &Diagnosis) -> Option<Digest> {
    let holders = found.holders.iter().flatten();
    let exhausted: BTreeSet<_> = holders.map(|h| (&h.resource, h.holder_kind())).collect();

    let parts = (
        found.condition,
        found.kind,
        found.serves_nothing,
        tied_changes(found),
        exhausted,
    );

    // The errors that identify a repeated outage may be logged only after the first decision.
    let earlier = found
        .earlier_fix
        .as_ref()
        .map_or("", |fix| fix.incident.as_str());
    (found.is_failing() || !earlier.is_empty())
        .then(|| Digest::of(format!("{parts:?}{earlier}").as_bytes()))
}

/// Returns the summary and the diff of each change that is tied to the fault.
fn tied_changes(found: &Diagnosis) -> BTreeSet<(&str, Option<&str>)> {
    let changes = found.changes.iter().flatten();
    changes
        .filter(|change| change.evidence.is_some())
        .map(|change| (change.summary.as_str(), change.diff.as_deref()))
        .collect()
}
