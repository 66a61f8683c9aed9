//! Compares the requests of a service before and after a deploy.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// With fewer requests before or after a deploy, a share says nothing.
pub const MIN_REQUESTS: f64 = 20.0;
/// The fewest bad requests that make a release worse.
const MIN_BAD_REQUESTS: f64 = 6.0;
/// The usual tally stands for about this many of the latest requests.
const MAX_USUAL_REQUESTS: f64 = 5000.0;
/// Durations are counted in classes. The first ends here, and each further one is twice as long.
const FIRST_CLASS_SECONDS: f32 = 0.0625;
const CLASSES: usize = 12;

/// The requests in one access log.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Tally {
    /// All of them.
    pub total: f64,
    failed: f64,
    /// The failures on routes that served other clients meanwhile, and up to 2 of their clients.
    provoked: f64,
    provokers: BTreeSet<u64>,
    /// Those that were denied, not found or nearly empty.
    altered: f64,
    durations: [f64; CLASSES],
}

/// A service's requests, by the service that logs them: itself or its proxy.
pub type Traffic = BTreeMap<String, Tally>;

/// A service's requests outside deploys and outages, and during a deploy.
#[derive(Debug, Clone, Default)]
pub struct Periods {
    usual: Traffic,
    /// The requests during a deploy, which must not become usual if it fails.
    trial: Option<Traffic>,
}

impl Tally {
    pub(crate) fn record(
        &mut self,
        has_failed: bool,
        provoker: Option<u64>,
        is_altered: bool,
        seconds: Option<f32>,
    ) {
        self.total += 1.0;
        self.failed += f64::from(has_failed);
        self.altered += f64::from(is_altered);
        self.provoked += f64::from(provoker.is_some());
        self.provokers
            .extend(provoker.filter(|_| self.provokers.len() < 2));
        if let Some(seconds) = seconds {
            let class = (seconds / FIRST_CLASS_SECONDS).log2().ceil() as usize;
            self.durations[class.min(CLASSES - 1)] += 1.0;
        }
    }

    /// Keeps a share of the counts, and adds others.
    fn add(&mut self, kept: f64, other: &Self) {
        self.total = self.total * kept + other.total;
        self.failed = self.failed * kept + other.failed;
        self.altered = self.altered * kept + other.altered;
        self.provoked = self.provoked * kept + other.provoked;
        self.provokers = self
            .provokers
            .union(&other.provokers)
            .copied()
            .take(2)
            .collect();
        self.durations = std::array::from_fn(|n| self.durations[n] * kept + other.durations[n]);
    }

    /// Describes requests that have become far more frequent: their share has doubled, and grown by `margin`.
    fn excess(
        &self,
        before: &Self,
        [old, new]: [f64; 2],
        margin: f64,
        predicate: &str,
    ) -> Option<String> {
        let (usual, share) = (old / before.total.max(1.0), new / self.total.max(1.0));
        // Three standard errors, so that chance does not explain the difference.
        let pooled = (old + new) / (before.total + self.total);
        let noise =
            3.0 * (pooled * (1.0 - pooled) * (before.total.recip() + self.total.recip())).sqrt();
        let is_worse =
            new >= MIN_BAD_REQUESTS && share >= 2.0 * usual + margin && share - usual > noise;
        is_worse.then(|| {
            format!(
                "{:.0} % of {:.0} requests {predicate}, against {:.0} % before",
                100.0 * share,
                self.total,
                100.0 * usual
            )
        })
    }

    /// Describes how far more requests fail than before, if they do.
    pub fn more_failures(&self, before: &Self) -> Option<String> {
        // One client must not be able to undo a release.
        let excused = if self.provokers.len() == 1 {
            self.provoked
        } else {
            0.0
        };
        self.excess(before, [before.failed, self.failed - excused], 0.05, "fail")
    }

    /// Describes how far more requests get another kind of answer than before, if they do.
    pub fn more_refusals(&self, before: &Self) -> Option<String> {
        let predicate = "are denied, not found or nearly empty";
        self.excess(before, [before.altered, self.altered], 0.5, predicate)
    }

    /// Describes how far more requests are slow than before, if they are.
    pub fn more_delays(&self, before: &Self) -> Option<String> {
        let beyond =
            |tally: &Self, class: usize| tally.durations.iter().skip(class + 1).sum::<f64>();
        let timed: f64 = before.durations.iter().sum();
        // Slow is 4 times the earlier 90th percentile.
        let class = 2 + (0..CLASSES).find(|class| beyond(before, *class) < timed / 10.0)?;
        let predicate = format!("take over {} s", FIRST_CLASS_SECONDS * (1 << class) as f32);
        self.excess(
            before,
            [beyond(before, class), beyond(self, class)],
            0.25,
            &predicate,
        )
    }

    /// Returns the durations that were added since an earlier reading.
    pub fn since(&self, earlier: &Self) -> Self {
        let mut rest = earlier.clone();
        rest.add(-1.0, self);
        rest
    }
}

impl Periods {
    /// Adds the requests in a service's log. Those of a service that `is_failing` do not become usual.
    pub(crate) fn count(&mut self, logger: &str, tally: &Tally, is_failing: bool) {
        if tally.total == 0.0 {
            return;
        }
        if let Some(trial) = &mut self.trial {
            trial.entry(logger.into()).or_default().add(1.0, tally);
        } else if !is_failing {
            let usual = self.usual.entry(logger.into()).or_default();
            usual.add((MAX_USUAL_REQUESTS / usual.total).min(1.0), tally);
        }
    }

    /// Returns the usual share of failures in a service's log.
    pub(crate) fn usual_share(&self, logger: &str) -> f64 {
        let usual = self.usual.get(logger);
        usual.map_or(0.0, |usual| usual.failed / usual.total.max(1.0))
    }

    /// Returns the requests outside deploys and outages.
    pub fn usual(&self) -> Traffic {
        self.usual.clone()
    }

    /// Counts the requests apart and from zero, or stops doing so.
    pub fn set_on_trial(&mut self, is_on_trial: bool) {
        self.trial = is_on_trial.then(Traffic::new);
    }

    /// Returns the requests that were counted apart.
    pub fn on_trial(&self) -> Traffic {
        self.trial.clone().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(total: u64, failed: u64, seconds: Option<f32>) -> Tally {
        let mut tally = Tally::default();
        (0..total).for_each(|n| tally.record(n < failed, None, false, seconds));
        tally
    }

    #[test]
    fn failures_count_against_the_earlier_share() {
        let is_worse = |old: [u64; 2], new: [u64; 2]| {
            tally(new[0], new[1], None)
                .more_failures(&tally(old[0], old[1], None))
                .is_some()
        };
        assert!(is_worse([500, 0], [100, 10]));
        assert!(!is_worse([500, 50], [100, 18]));
        assert!(!is_worse([500, 0], [8, 4]));
        assert!(!is_worse([5, 0], [100, 10]));
        assert!(!is_worse([0, 0], [100, 10]));
    }

    #[test]
    fn one_client_cannot_make_a_release_worse() {
        let (before, mut after) = (tally(500, 0, None), tally(100, 0, None));
        (0..50).for_each(|_| after.record(true, Some(7), false, None));
        assert_eq!(after.more_failures(&before), None);
        after.record(true, Some(8), false, None);
        assert!(after.more_failures(&before).is_some());
    }

    #[test]
    fn slow_is_relative_to_the_earlier_durations() {
        let delays = |old, new| tally(50, 0, Some(new)).more_delays(&tally(50, 0, old));
        assert_eq!(
            delays(Some(0.01), 0.4).unwrap(),
            "100 % of 50 requests take over 0.25 s, against 0 % before"
        );
        assert_eq!(delays(Some(0.0), 0.1), None);
        assert_eq!(delays(Some(0.9), 2.0), None);
        assert_eq!(delays(None, 9.0), None);
    }
}
