//! Detects a fault that persists or returns after its run. A playbook verifies only the symptoms it
//! knows, and only for a few seconds, so later signals override its result.

use super::delays::{
    ALERT_RESOLUTION_TIMEOUT, LOG_BURST_WINDOW, OBSERVATION_PERIOD, SETTLING_PERIOD,
};
use super::transient::only_disconnects;
use crate::incident::Symptoms;
use hale_model::{Event, EventSource};
use std::time::Instant;

/// Collection cycles in which the fault must be measured.
const MIN_FAILED_CYCLES: u32 = 3;
/// Error lines within [`LOG_BURST_WINDOW`] that show the fault, as they would open an incident.
const MIN_ERROR_LINES: u64 = 3;
/// A series has improved once no more than this share of its worst deviation remains.
const IMPROVED_SHARE: f64 = 0.5;
/// From this share on it is as bad as before.
const UNIMPROVED_SHARE: f64 = 0.8;

/// The verdict of one collection cycle on a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    /// Nothing contradicts the run.
    Holds,
    /// The fault was measured, but not often enough to be sure.
    Suspect,
    /// The fault persists or has returned.
    Faulty,
}

/// A run that succeeded or was not needed, and the evidence against it so far.
#[derive(Debug)]
pub(super) struct Success {
    /// The run changed nothing, because the service seemed to have recovered.
    pub(super) was_skipped: bool,
    ended_at: Instant,
    failed_cycles: u32,
    /// The start of the current burst of error lines, and their number.
    burst: Option<(Instant, u64)>,
    has_lead_improved: bool,
    has_any_improved: bool,
}

impl Success {
    pub(super) fn new(now: Instant, was_skipped: bool) -> Self {
        Self {
            was_skipped,
            ended_at: now,
            failed_cycles: 0,
            burst: None,
            has_lead_improved: false,
            has_any_improved: false,
        }
    }

    /// Records a collection cycle.
    pub(super) fn record_cycle(&mut self, now: Instant, symptoms: &Symptoms<'_>) -> Finding {
        let elapsed = now.saturating_duration_since(self.ended_at);
        let is_failing = self.is_failing(symptoms);
        self.failed_cycles = self.failed_cycles.saturating_add(is_failing.into());

        if elapsed < SETTLING_PERIOD {
            // Later, failures need not be consecutive, so that an intermittent fault counts too.
            if !is_failing {
                self.failed_cycles = 0;
            }
            return Finding::Holds;
        }

        let is_unimproved = symptoms.levels.least_share.is_some() && !self.has_any_improved;
        let is_overdue = |e: &&Event| {
            let timeout = e.outage_alert().map(|alert| alert.resolves_within);
            e.source.is_resolved_upstream()
                && elapsed >= timeout.unwrap_or(ALERT_RESOLUTION_TIMEOUT)
        };
        let has_timed_out = symptoms.errors.iter().any(is_overdue)
            || is_unimproved && elapsed >= OBSERVATION_PERIOD;
        let logs_errors = self.count_lines(now, &symptoms.errors) >= MIN_ERROR_LINES;

        if self.failed_cycles >= MIN_FAILED_CYCLES || logs_errors || has_timed_out {
            Finding::Faulty
        } else if is_failing {
            Finding::Suspect
        } else {
            Finding::Holds
        }
    }

    fn is_failing(&mut self, symptoms: &Symptoms<'_>) -> bool {
        let levels = symptoms.levels;
        self.has_any_improved |= levels.least_share.is_some_and(|s| s < UNIMPROVED_SHARE);
        self.has_lead_improved |= levels.lead_share.is_some_and(|s| s <= IMPROVED_SHARE);
        let has_relapsed =
            self.has_lead_improved && levels.lead_share.is_some_and(|s| s >= UNIMPROVED_SHARE);
        let is_polled = |e: &&Event| matches!(e.source, EventSource::Unit | EventSource::Sensor);
        symptoms.check_fails
            || levels.is_at_limit
            || has_relapsed
            || symptoms.errors.iter().any(is_polled)
    }

    /// Adds a cycle's error lines to the current burst, and returns its size.
    fn count_lines(&mut self, now: Instant, errors: &[&Event]) -> u64 {
        let weight = |event: &Event| match event.source {
            EventSource::Log => event.count,
            EventSource::Kernel => MIN_ERROR_LINES,
            _ => 0,
        };
        let logged = || errors.iter().filter(|event| weight(event) > 0);
        if only_disconnects(&logged().map(|e| &*e.message).collect::<Vec<_>>()) {
            return 0;
        }
        let current = self.burst.filter(|(at, _)| now - *at < LOG_BURST_WINDOW);
        let (since, before) = current.unwrap_or((now, 0));
        let lines = logged().fold(before, |sum, event| sum.saturating_add(weight(event)));
        self.burst = Some((since, lines));
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::{Level, Timestamp};

    #[test]
    fn an_alert_may_outlast_a_run_only_for_a_limited_time() {
        let alert = Event {
            at: Timestamp::from_secs(0),
            source: EventSource::Alert,
            kind: hale_model::EventKind::Alert,
            fields: Default::default(),
            service: None,
            level: Level::Critical,
            template: "ShopDown".into(),
            message: "ShopDown is firing".into(),
            count: 1,
            origin: "alertmanager ShopDown".into(),
        };
        let symptoms = Symptoms {
            check_fails: false,
            errors: vec![&alert],
            levels: Default::default(),
        };
        let start = Instant::now();
        let mut check = Success::new(start, false);
        for tenth in 0..10 {
            let now = start + ALERT_RESOLUTION_TIMEOUT * tenth / 10;
            assert_eq!(check.record_cycle(now, &symptoms), Finding::Holds);
        }
        let late = start + ALERT_RESOLUTION_TIMEOUT;
        assert_eq!(check.record_cycle(late, &symptoms), Finding::Faulty);
    }
}
