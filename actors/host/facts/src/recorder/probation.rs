//! How long a service must work before its state is good. No I/O.

use hale_model::Timestamp;
use hale_monitor::Report;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// A process that has been seen healthy, but is not in a snapshot yet.
#[derive(Debug, Clone)]
pub(super) struct Probation {
    pub(super) process: Option<(i32, u64)>,
    pub(super) seen_at: Timestamp,
    /// The paths that differed from the snapshot at that time.
    pub(super) differing: BTreeSet<PathBuf>,
}

/// A start or reload that is to be judged.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Trial {
    pub(super) began_at: Timestamp,
    /// Whether the result would replace a different good state.
    pub(super) has_changes: bool,
    /// Whether systemd started the process because its predecessor had ended.
    pub(super) follows_crash: bool,
}

impl Trial {
    pub(super) fn is_passed(self, report: &Report, now: Timestamp) -> bool {
        let seconds = match (self.has_changes, self.follows_crash, report.passed_at) {
            (false, false, _) => 2,
            (false, true, _) => 7,
            (true, false, Some(_)) => 5,
            (true, false, None) => 10,
            (true, true, _) => 30,
        };
        let since = self.began_at.max(report.recovered_at.unwrap_or_default());
        !report.is_amiss()
            && report.passed_at.is_none_or(|at| at >= self.began_at)
            && now.since(since) >= Duration::from_secs(seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_needs_an_unbroken_period_of_health_after_it_was_loaded() {
        let at = Timestamp::from_secs;
        let passes = |follows_crash, passed: Option<i64>, recovered: Option<i64>, now| {
            let trial = Trial {
                began_at: at(100),
                has_changes: true,
                follows_crash,
            };
            let report = Report {
                passed_at: passed.map(at),
                recovered_at: recovered.map(at),
                ..Report::default()
            };
            trial.is_passed(&report, at(now))
        };
        assert!(passes(false, Some(104), None, 105));
        assert!(
            !passes(false, Some(99), None, 200),
            "the old process passed"
        );
        assert!(!passes(false, Some(199), Some(198), 200), "it flaps");
        assert!(!passes(true, Some(119), None, 120), "a crash loop");
        assert!(!passes(false, None, None, 105) && passes(false, None, None, 110));
    }
}
