//! The scheduler's timers and their delays.

use std::time::Duration;

/// A timer of one incident.
///
/// Timers are never cancelled, and several of one kind may be outstanding. Each handler checks
/// whether its condition still holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Publishes a deferred decision whose deadline has passed.
    Publish,
    /// Evaluates an incident again while its decision is deferred.
    Reevaluate,
    /// Gives a playbook whose pre-checks failed its single retry.
    DeclinedRetry,
    /// Searches for another playbook after one escalated before its first step, or repeats an
    /// evaluation that failed.
    Fallback,
    /// Checks whether the maintenance window that holds the incident is over.
    Window,
    /// Escalates an incident without a notification.
    Escalate,
    /// Measures the cause of a failing service again.
    Measure,
    /// Tries the plans again that were withheld.
    WithheldRetry,
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

// Deferral of a decision that starts no run, from the start of the first evaluation. It postpones
// requests and records, but never a page: `crate::paging` decides on those.

/// Covers signals that follow shortly: the log line that names the cause, systemd giving up on the
/// unit, or a recovery.
pub(super) const EVIDENCE_DELAY: Duration = secs(6);
/// The same if more evidence is expected.
pub(super) const MAX_EVIDENCE_DELAY: Duration = secs(20);
/// How long an incident is only observed if nothing confirms a fault. A slow query is not one.
pub(super) const OBSERVATION_PERIOD: Duration = secs(300);

// While a decision is deferred.

/// Times of [`Timer::Reevaluate`], from the start of the first evaluation. The host can change
/// without a new signal: a queue may form behind a single slow query.
pub(super) const RECHECK_SCHEDULE: [Duration; 6] =
    [secs(2), secs(5), secs(15), secs(45), secs(120), secs(290)];
/// Extends the deferral while the incident's checks pass again. If the incident resolves in the
/// meantime, the decision is dropped.
pub(super) const RECOVERY_POLL_INTERVAL: Duration = secs(1);
/// Limit on those extensions, from the deadline, and on postponing re-evaluations, from the time
/// when the checks began to pass.
pub(super) const MAX_RECOVERY_WAIT: Duration = secs(60);

// After a decision is published.

/// Time for which changes to an incident are attributed to its run and cause no evaluation.
pub(super) const RUN_GRACE_PERIOD: Duration = secs(60);
/// Time after which a run whose end was not reported no longer keeps decisions back.
pub(super) const MAX_RUN_TIME: Duration = secs(2 * 3600);
/// Delay of [`Timer::DeclinedRetry`]. The service may have been starting or stopping.
pub(super) const DECLINED_RETRY_DELAY: Duration = secs(20);
/// The successive delays of [`Timer::WithheldRetry`].
pub(super) const WITHHELD_RETRY_SCHEDULE: [Duration; 6] = [
    secs(20),
    secs(40),
    secs(120),
    secs(300),
    secs(900),
    secs(3600),
];
/// Shortest interval of [`Timer::Measure`].
pub(super) const MIN_MEASURE_INTERVAL: Duration = secs(4);
/// Longest interval of [`Timer::Measure`].
pub(super) const MAX_MEASURE_INTERVAL: Duration = secs(60);
/// Delay of [`Timer::Fallback`]. More evidence may be available by then.
pub(super) const FALLBACK_DELAY: Duration = secs(6);
/// Interval of [`Timer::Window`]. One poll covers expiry, an early end and a step of the wall
/// clock.
pub(super) const WINDOW_POLL_INTERVAL: Duration = secs(1);

// Checked after each collection cycle, without a timer.

/// Start-up time that a service is given after a successful run.
pub(super) const POST_CHECK_DELAY: Duration = secs(15);
/// Time after a successful run in which at least one of the incident's series must improve.
pub(super) const NO_IMPROVEMENT_TIMEOUT: Duration = secs(300);
/// Time after a successful run in which an alert must resolve. Alertmanager delays a resolution by
/// up to its `group_interval`, 5 min by default.
pub(super) const ALERT_RESOLUTION_TIMEOUT: Duration = secs(900);
/// Time within which error lines after a run add up.
pub(super) const LOG_BURST_WINDOW: Duration = secs(60);
/// Time after which an open incident without a notification is escalated. It exceeds the
/// longest deferral.
pub(super) const UNATTENDED_TIMEOUT: Duration = secs(600);
/// The same for a fault that has returned.
pub(super) const RELAPSE_TIMEOUT: Duration = secs(60);
/// How long an incident without signals waits for the end of a run that may still roll back.
pub(super) const PENDING_CHANGES_TIMEOUT: Duration = Duration::from_secs(3600);
/// How long an incident without signals stays open after an incomplete rollback.
pub(super) const LEFT_CHANGES_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Interval at which that escalation is repeated until a notification is confirmed.
pub(super) const ESCALATION_RETRY_DELAY: Duration = secs(60);
/// Time for which an incident without a measured recovery stays open after its signals stop. After
/// a restart, anomalies take a while to be detected again.
pub(super) const POST_SILENCE_DELAY: Duration = secs(60);
/// Shortest interval between two runs of pending probes.
pub(super) const MIN_RECHECK_INTERVAL: Duration = secs(2);
/// Longest interval between two runs of pending probes.
pub(super) const MAX_RECHECK_INTERVAL: Duration = secs(300);
