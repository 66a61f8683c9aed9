//! Requires a second metric to corroborate an elevated anomaly score.

use hale_model::Timestamp;
use std::collections::BTreeMap;
use std::time::Duration;

/// Elevated scores within this time corroborate each other.
const WINDOW: Duration = Duration::from_secs(600);
/// The lowest elevated score, which corresponds to the severity info.
pub(super) const MIN_ELEVATED_SCORE: f64 = 0.5;
const MAX_METRICS: usize = 1000;

/// The metrics that recently had an elevated score, regardless of their labels.
///
/// A value close to its expectation is reported only if another metric is elevated too, because a
/// fault affects many metrics while noise affects one.
#[derive(Debug, Default)]
pub(super) struct Corroboration(BTreeMap<String, Timestamp>);

impl Corroboration {
    /// Records an elevated score, and returns whether another metric has one.
    pub(super) fn record(&mut self, metric: &str, at: Timestamp) -> bool {
        let has_capacity = self.0.len() < MAX_METRICS;
        match self.0.get_mut(metric) {
            Some(last) => *last = at,
            None if has_capacity => drop(self.0.insert(metric.to_owned(), at)),
            None => {}
        }
        self.0.keys().any(|m| m != metric)
    }

    pub(super) fn forget(&mut self, now: Timestamp) {
        self.0
            .retain(|_, at| *at <= now && now.since(*at) <= WINDOW);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_recent_metric_corroborates_a_score() {
        let at = |s| Timestamp::from_secs(s);
        let mut corroboration = Corroboration::default();
        assert!(!corroboration.record("system.load_1m", at(0)));
        assert!(
            !corroboration.record("system.load_1m", at(30)),
            "a metric must not corroborate itself"
        );
        assert!(corroboration.record("system.memory_percent", at(60)));
        corroboration.forget(at(700));
        assert!(!corroboration.record("system.load_1m", at(700)));
        for n in 0..3 * MAX_METRICS {
            corroboration.record(&format!("m{n}"), at(701));
        }
        assert_eq!(corroboration.0.len(), MAX_METRICS);
    }
}
