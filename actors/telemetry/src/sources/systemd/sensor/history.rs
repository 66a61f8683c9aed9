//! Tracks a unit across polls to detect restart loops, lasting stops and stuck shutdowns.

use super::{Down, MAX_INACTIVE_POLLS, STABLE_POLLS, Unit};
use hale_model::Timestamp;
use hale_model::crashes::Crashes;
use std::time::{Duration, Instant};

/// Restarts since the last stable period at which a unit counts as being in a restart loop.
const MAX_RESTARTS: f64 = 3.0;
/// A unit that deactivates for longer than this is reported. systemd kills most units after their
/// stop timeout, but some have none.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// The observed history of a monitored unit.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    /// Consecutive polls at which the unit was not active; `None` if it was never seen active.
    pub(super) inactive_polls: Option<u32>,
    /// Consecutive polls at which the unit was active and had not restarted.
    stable_polls: u32,
    restarts: f64,
    /// The ID of the run at the last poll.
    invocation: String,
    /// The restart count at the last stable period.
    restarts_when_stable: Option<f64>,
    /// Whether the last exit happened without a stop request, if the journal was queried.
    pub(super) has_exited: Option<bool>,
    /// The polls at which an init script's unit has had a process, since it became active.
    daemon_polls: u32,
    /// When the unit started deactivating.
    stopping_since: Option<Instant>,
    /// The result of the last failure. systemd resets it at each start.
    result: String,
    status: String,
    crashes: Crashes,
    /// The time of the last recorded crash, or of the last start on request.
    counted_until: Timestamp,
}

impl History {
    /// Returns whether further polls would conclude nothing new while the unit stays as it is.
    pub(super) fn is_settled(&self) -> bool {
        let has_restarted = self.restarts_when_stable != Some(self.restarts);
        let has_just_stopped = matches!(self.inactive_polls, Some(1..=STABLE_POLLS));
        !has_restarted && !has_just_stopped && self.stopping_since.is_none()
    }

    /// Records a poll and updates `unit` with the conclusions that need several polls. A poll that
    /// is early `counts` only as the first after a change.
    pub(super) fn update(&mut self, unit: &mut Unit, counts: bool) {
        let is_active = unit.active == "active";
        // To keep an enabled unit stopped, the operator disables it or sets maintenance mode. A
        // unit that was never seen running is not reported.
        self.inactive_polls = match (is_active, self.inactive_polls) {
            (true, _) => Some(0),
            (false, polls) => polls.map(|n| n.saturating_add(counts.into()).max(1)),
        };
        self.has_exited = self.has_exited.filter(|_| !is_active);
        let is_stopping = unit.active == "deactivating";
        self.stopping_since = is_stopping.then(|| self.stopping_since.unwrap_or_else(Instant::now));
        if self
            .stopping_since
            .is_some_and(|since| since.elapsed() > STOP_TIMEOUT)
        {
            unit.down = Some(Down::Stopping);
        }
        if unit.down == Some(Down::Stopped)
            && self.inactive_polls.is_none_or(|n| n < MAX_INACTIVE_POLLS)
        {
            unit.down = None;
        }
        self.track_daemon(unit, counts);
        let is_stable = is_active && unit.restarts == self.restarts && !self.was_activated(unit);
        self.invocation.clone_from(&unit.invocation);
        self.stable_polls = if is_stable {
            self.stable_polls.saturating_add(counts.into())
        } else {
            0
        };
        self.restarts = unit.restarts;
        let baseline = *self.restarts_when_stable.get_or_insert(unit.restarts);
        // A manual start resets the restart count.
        if self.stable_polls >= STABLE_POLLS || unit.restarts < baseline {
            self.restarts_when_stable = Some(unit.restarts);
        }
        if !matches!(unit.result.as_str(), "" | "success") {
            (self.result, self.status) = (unit.result.clone(), unit.status.clone());
        }
        let recent_restarts = unit.restarts - self.restarts_when_stable.unwrap_or_default();
        if recent_restarts >= MAX_RESTARTS && !self.result.is_empty() && unit.active != "failed" {
            (unit.result, unit.status) = (self.result.clone(), self.status.clone());
            unit.down = Some(Down::RestartLoop);
        }
    }

    /// Returns from when crashes are unrecorded, if systemd has restarted the unit since the last poll.
    pub(super) fn restarted_since(&mut self, unit: &Unit, at: Timestamp) -> Option<Timestamp> {
        // systemd does not count a start by a socket, so only a lasting run ends such a loop.
        if unit.has_socket() && unit.restarts == 0.0 {
            if self.stable_polls >= STABLE_POLLS || self.counted_until == Timestamp::default() {
                (self.crashes, self.counted_until) = (Crashes::default(), at);
            }
            return self.was_activated(unit).then_some(self.counted_until);
        }

        // A start on request resets the count.
        if unit.restarts < self.restarts || unit.restarts == 0.0 && unit.active == "active" {
            (self.crashes, self.counted_until) = (Crashes::default(), at);
        }
        (unit.restarts > self.restarts).then_some(self.counted_until)
    }

    /// Returns whether a unit with a socket is in another run than at the last poll.
    fn was_activated(&self, unit: &Unit) -> bool {
        unit.has_socket() && unit.invocation != self.invocation
    }

    pub(super) fn record_crash(&mut self, at: Timestamp, result: &str) {
        self.crashes.record(at);
        self.counted_until = at;
        result.clone_into(&mut self.result);
    }

    /// Marks a unit that keeps crashing, however long it runs in between.
    pub(super) fn add_loop(&self, unit: &mut Unit, at: Timestamp) {
        if self.crashes.is_loop(at) && matches!(unit.active.as_str(), "active" | "activating") {
            (unit.result, unit.status) = (self.result.clone(), self.status.clone());
            unit.down = Some(Down::RestartLoop);
        }
    }

    /// A script that only sets something up has no process, or one that soon exits.
    fn track_daemon(&mut self, unit: &mut Unit, counts: bool) {
        match unit.has_daemon {
            None => self.daemon_polls = 0,
            Some(true) => self.daemon_polls = self.daemon_polls.saturating_add(counts.into()),
            Some(false) if self.daemon_polls >= STABLE_POLLS => unit.down = Some(Down::DaemonLost),
            Some(false) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_polls_do_not_shorten_the_wait_for_a_stopped_unit() {
        let mut history = History::default();
        let mut poll = |active: &str, counts| {
            let mut unit = Unit {
                active: active.into(),
                down: (active != "active").then_some(Down::Stopped),
                ..Unit::default()
            };
            history.update(&mut unit, counts);
            (unit.down, history.is_settled())
        };
        assert_eq!(poll("active", true), (None, true));
        for counts in [false, false, false, false, true] {
            assert_eq!(poll("inactive", counts), (None, false));
        }
        assert_eq!(poll("inactive", true), (Some(Down::Stopped), false));
        assert_eq!(poll("active", false), (None, true));
    }

    #[test]
    fn a_unit_stuck_deactivating_is_reported_after_the_timeout() {
        let mut history = History::default();
        let mut reported = |active: &str, earlier: Duration| {
            history.stopping_since = history
                .stopping_since
                .and_then(|since| since.checked_sub(earlier));
            let mut unit = Unit {
                active: active.into(),
                ..Unit::default()
            };
            history.update(&mut unit, true);
            unit.down
        };
        assert_eq!(reported("deactivating", Duration::ZERO), None);
        assert_eq!(reported("deactivating", STOP_TIMEOUT), Some(Down::Stopping));
        assert_eq!(reported("active", Duration::ZERO), None);
        assert_eq!(reported("deactivating", Duration::ZERO), None, "a new stop");
    }
}
