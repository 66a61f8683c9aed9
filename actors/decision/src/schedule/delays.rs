//! The scheduler's delays and intervals.

use std::time::Duration;

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

// Deferral of a decision that starts no run, from the start of the first evaluation. It postpones
// requests and records, but never a page: `crate::paging` decides on those.

/// Covers signals that follow shortly: the log line that names the cause, systemd giving up on the
/// unit, or a recovery.
pub(super) const EVIDENCE_DELAY: Duration = secs(6);
/// The same if more evidence is expected.
pub(crate) const MAX_EVIDENCE_DELAY: Duration = secs(20);
/// How long the restart after a failing check program waits for the probes of a better remedy.
pub(crate) const MAX_REMEDY_WAIT: Duration = secs(40);
/// How long mere deviations are observed, before a first decision and after a successful run.
pub(super) const OBSERVATION_PERIOD: Duration = secs(300);

// While an incident waits.

/// Interval at which the cheap signs are read, and the shortest of measurements and reviews.
pub(super) const MIN_LOOK_INTERVAL: Duration = secs(2);
/// Longest interval of measurements.
pub(super) const MAX_LOOK_INTERVAL: Duration = secs(60);
/// Time for a service to work again after its own repair or that of a dependency. Proxies and pools
/// commonly retry after 10 s.
pub(super) const SETTLING_PERIOD: Duration = secs(15);
/// Limit on waiting for a dependency's node that is neither responding nor known to be dead.
pub(super) const MAX_SILENCE: Duration = secs(30);
/// How long a recovery that has begun, or signals that have stopped, may take to be confirmed.
pub(super) const MAX_RECOVERY_WAIT: Duration = secs(60);

// After a decision is published.

/// Time for which changes to an incident are attributed to its run and cause no evaluation.
pub(super) const RUN_GRACE_PERIOD: Duration = secs(60);
/// Time after which a run whose end was not reported no longer keeps decisions back.
pub(super) const MAX_RUN_TIME: Duration = secs(2 * 3600);

// Checked after each collection cycle, without a deadline.

/// Time after a successful run in which an alert must resolve. Alertmanager delays a resolution by
/// up to its `group_interval`, 5 min by default.
pub(super) const ALERT_RESOLUTION_TIMEOUT: Duration = secs(900);
/// Time within which error lines after a run add up.
pub(super) const LOG_BURST_WINDOW: Duration = secs(60);
/// Time after which an open incident without a notification is escalated. It exceeds the
/// longest deferral.
pub(super) const UNATTENDED_TIMEOUT: Duration = secs(600);
/// How long an incident without signals waits for the end of a run that may still roll back.
pub(super) const PENDING_CHANGES_TIMEOUT: Duration = Duration::from_secs(3600);
/// How long an incident without signals stays open after an incomplete rollback.
pub(super) const LEFT_CHANGES_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Time after a relapse or an unconfirmed escalation at which an incident is escalated.
pub(super) const ESCALATION_RETRY_DELAY: Duration = secs(60);

/// Returns the time until something is repeated that began `elapsed` ago. The interval doubles each
/// time, unless the result `is_expected` soon: a remediation then starts at most 20% late.
pub(super) fn interval(elapsed: Duration, is_expected: bool) -> Duration {
    let divisor = if is_expected { 5 } else { 1 };
    secs(elapsed.as_secs() / divisor).clamp(MIN_LOOK_INTERVAL, OBSERVATION_PERIOD)
}
