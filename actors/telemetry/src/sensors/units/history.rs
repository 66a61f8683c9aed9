//! What a unit was seen to do over many looks: what one look can't tell.

use super::{A_WHILE, Down, MOST_RESTS, Unit};
use std::time::{Duration, Instant};

/// Whoever was started so often again since he last ran for a while is in a loop.
const MOST_STARTS: f64 = 3.0;
/// Who stops for longer than this is told of. Most have their time from systemd, which ends them then; some have all
/// the time in the world.
const LONG_STOP: Duration = Duration::from_secs(60);

/// What a watched unit was seen to do.
#[derive(Debug, Clone, Default)]
pub(super) struct Course {
    /// For how many looks it has been at rest; unknown if it was never seen running.
    pub(super) rest: Option<u32>,
    /// For how many looks it has run without a new start.
    calm: u32,
    restarts: f64,
    /// How often systemd had started it again when it last ran for a while.
    restarts_then: Option<f64>,
    /// Whether it ended by itself when it last ended, where the journal was asked.
    pub(super) has_left: Option<bool>,
    /// Since when it has been on its way down.
    stops: Option<Instant>,
    /// How it last ended badly: systemd forgets it with each start.
    result: String,
    status: String,
}

impl Course {
    /// Takes note of a look, and says of the unit what one look can't tell.
    pub(super) fn follow(&mut self, unit: &mut Unit) {
        let runs = unit.active == "active";
        // Whoever wants an enabled unit not to run disables it, or says that the host is in maintenance;
        // what was never seen running is missed by nobody.
        self.rest = match (runs, self.rest) {
            (true, _) => Some(0),
            (false, looks) => looks.map(|n| n.saturating_add(1)),
        };
        self.has_left = self.has_left.filter(|_| !runs);
        let stops = unit.active == "deactivating";
        self.stops = stops.then(|| self.stops.unwrap_or_else(Instant::now));
        if self.stops.is_some_and(|since| since.elapsed() > LONG_STOP) {
            unit.down = Some(Down::Stopping);
        }
        if unit.down == Some(Down::Stopped) && self.rest.is_none_or(|n| n < MOST_RESTS) {
            unit.down = None;
        }
        let is_calm = runs && unit.restarts == self.restarts;
        self.calm = if is_calm {
            self.calm.saturating_add(1)
        } else {
            0
        };
        self.restarts = unit.restarts;
        let then = *self.restarts_then.get_or_insert(unit.restarts);
        // Somebody who starts it himself begins anew.
        if self.calm >= A_WHILE || unit.restarts < then {
            self.restarts_then = Some(unit.restarts);
        }
        if !matches!(unit.result.as_str(), "" | "success") {
            (self.result, self.status) = (unit.result.clone(), unit.status.clone());
        }
        let again = unit.restarts - self.restarts_then.unwrap_or_default();
        if again >= MOST_STARTS && !self.result.is_empty() && unit.active != "failed" {
            (unit.result, unit.status) = (self.result.clone(), self.status.clone());
            unit.down = Some(Down::InALoop);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_does_not_come_to_his_end_is_told_after_a_minute() {
        let mut course = Course::default();
        let mut told = |active: &str, earlier: Duration| {
            course.stops = course.stops.and_then(|since| since.checked_sub(earlier));
            let mut unit = Unit {
                active: active.into(),
                ..Unit::default()
            };
            course.follow(&mut unit);
            unit.down
        };
        assert_eq!(told("deactivating", Duration::ZERO), None);
        assert_eq!(told("deactivating", LONG_STOP), Some(Down::Stopping));
        assert_eq!(told("active", Duration::ZERO), None);
        assert_eq!(told("deactivating", Duration::ZERO), None, "a new stop");
    }
}
