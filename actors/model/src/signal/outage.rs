//! What a firing alert proves about its service. It both begins and ends later than the fault.

use crate::{Event, Timestamp};
use std::time::Duration;

/// A critical alert that says that a service is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutageAlert {
    /// When it began to fire.
    pub started_at: Timestamp,
    /// How long it may go on firing after the service has recovered.
    pub resolves_within: Duration,
}

impl OutageAlert {
    /// The time from a failed probe to the start of its alert: a scrape and an evaluation, each at the
    /// interval of 15 s that Prometheus's example configuration has.
    pub const ONSET_LAG: Duration = Duration::from_secs(30);

    /// Returns a time since which the service has certainly failed a probe, if the alert fires `now`.
    pub fn failed_since(self, now: Timestamp) -> Timestamp {
        let onset = self.started_at.min(now).minus(Self::ONSET_LAG);
        onset.max(now.minus(self.resolves_within))
    }
}

impl Event {
    /// Returns the alert, if it reports an outage.
    pub fn outage_alert(&self) -> Option<OutageAlert> {
        let seconds = self.fields.get("resolves_within_seconds")?.as_u64()?;
        Some(OutageAlert {
            started_at: Timestamp::from_millis(self.fields.get("started_at_ms")?.as_i64()?),
            resolves_within: Duration::from_secs(seconds),
        })
    }
}
