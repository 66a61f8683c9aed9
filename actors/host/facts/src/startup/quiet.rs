//! How long a service may start without any sign of progress. It may be waiting for a remote system,
//! which looks exactly like a hang, so only time distinguishes the two.

use super::MAX_STARTUP_AGE;
use hale_host::Properties;
use hale_host::time::seconds_in;
use hale_model::Timestamp;
use hale_monitor::Report;
use hale_snapshots::known_good::{Habits, Snapshot};
use std::time::Duration;

/// systemd's default, which also applies to a service without a unit.
const DEFAULT_START_TIMEOUT: Duration = Duration::from_secs(90);
/// A start may take this many times as long as the longest known one.
const START_FACTOR: u32 = 3;
/// A check that began this soon after a start may have reached the previous process.
const CHECK_MARGIN: Duration = Duration::from_secs(1);

/// Returns the time that a start may take. `unit` is empty if the service has none.
pub fn allowance(unit: &Properties, habits: Habits) -> Duration {
    let timeout = match unit.get("TimeoutStartUSec") {
        "" => DEFAULT_START_TIMEOUT,
        // No limit says nothing about the time after systemd has seen the start end.
        "infinity" if !unit.is_in_transition() => DEFAULT_START_TIMEOUT,
        "infinity" => MAX_STARTUP_AGE,
        span => Duration::try_from_secs_f64(seconds_in(span)).unwrap_or(MAX_STARTUP_AGE),
    };
    let longest = Duration::from_millis(habits.longest_start_ms.unwrap_or(0));
    timeout
        .max(longest.saturating_mul(START_FACTOR))
        .min(MAX_STARTUP_AGE)
}

/// Returns whether a service has worked before, but not since its processes started.
pub(crate) fn awaits_first_pass(
    report: &Report,
    snapshot: Option<&Snapshot>,
    started_at: Timestamp,
) -> bool {
    // The snapshot outlives a restart of the node.
    let is_recorded = snapshot.is_some_and(|s| s.started_at.plus(CHECK_MARGIN) > started_at);
    let passed_at = report.checks.and_then(|checks| checks.passed_at);
    let worked_at = passed_at.max(snapshot.map(|known| known.taken_at));
    !is_recorded && worked_at.is_some_and(|at| at < started_at.plus(CHECK_MARGIN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_gets_its_timeout_or_3_times_the_longest_known_start() {
        for (shown, longest_start_ms, seconds) in [
            ("", None, 90),
            ("", Some(50_000), 150),
            ("TimeoutStartUSec=4min 10s", Some(50_000), 250),
            ("TimeoutStartUSec=15s", Some(2_000), 15),
            ("TimeoutStartUSec=infinity\nActiveState=active", None, 90),
            (
                "TimeoutStartUSec=infinity\nActiveState=activating",
                None,
                3600,
            ),
            ("TimeoutStartUSec=2d", Some(u64::MAX), 3600),
        ] {
            let habits = Habits {
                longest_start_ms,
                ..Habits::default()
            };
            let found = allowance(&Properties::parse(shown), habits);
            assert_eq!(found.as_secs(), seconds, "{shown}");
        }
    }

    #[test]
    fn a_process_that_has_worked_is_no_longer_starting() {
        let at = Timestamp::from_secs;
        let snapshot = Snapshot {
            started_at: at(40),
            taken_at: at(50),
            ..Snapshot::default()
        };
        let awaits = |passed: Option<i64>, snapshot, start| {
            let checks = hale_monitor::Checks {
                may_flap_until: None,
                failing_at: None,
                passed_at: passed.map(at),
            };
            let report = Report {
                checks: Some(checks),
                ..Report::default()
            };
            awaits_first_pass(&report, snapshot, at(start))
        };
        assert!(awaits(Some(99), None, 100));
        assert!(!awaits(Some(103), Some(&snapshot), 100));
        assert!(awaits(None, Some(&snapshot), 100));
        assert!(!awaits(None, Some(&snapshot), 40));
        assert!(!awaits(None, None, 100), "its check may be wrong");
    }
}
