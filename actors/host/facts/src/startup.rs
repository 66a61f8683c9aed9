//! Whether a service is starting. `facts.cause` and the guards share this one rule.

pub mod progress;
pub mod quiet;
mod usage;

use hale_host::Properties;
use hale_host::unit::last_run::STARTUP_PERIOD;
use hale_snapshots::known_good::Habits;
use std::time::Duration;

/// An older process is not starting, even if it has never been healthy.
const MAX_STARTUP_AGE: Duration = Duration::from_secs(3600);
/// Most units that cannot start exit within this time.
const SETTLE_DELAY: Duration = Duration::from_secs(2);

/// The evidence that a service is starting.
#[derive(Debug, Clone, Copy, Default)]
pub struct Startup {
    /// Whether systemd is starting or stopping its unit.
    pub is_in_transition: bool,
    /// The age of its oldest process, if it has one.
    pub age: Option<Duration>,
    /// How long it has not been seen healthy, if the caller has that history.
    pub unhealthy_for: Option<Duration>,
}

impl Startup {
    /// Returns the evidence of a caller that knows only the age.
    pub fn of_age(age: Option<Duration>) -> Self {
        Self {
            age,
            ..Self::default()
        }
    }

    /// Returns whether the unit is in transition, or the current process has not been healthy yet.
    pub fn is_starting(self) -> bool {
        let period = self
            .unhealthy_for
            .unwrap_or(STARTUP_PERIOD)
            .min(MAX_STARTUP_AGE);
        self.is_in_transition || self.age.is_some_and(|age| age < period)
    }

    /// Returns whether the process is much older than the service usually takes to start.
    pub fn is_overdue(self, habits: Habits) -> bool {
        let limit = |ms: u64| Duration::from_millis(ms) * 2 + STARTUP_PERIOD;
        !self.is_in_transition && habits.start_ms.is_some_and(|ms| self.age > Some(limit(ms)))
    }
}

/// Returns how long to wait until none of the units has just been started. Such a unit is active
/// whether or not it will stay up, so one with a configuration error looks like one that hangs.
pub fn time_to_settle(units: &[Properties]) -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    remaining(units, Duration::try_from(now).unwrap_or_default())
}

fn remaining(units: &[Properties], now: Duration) -> Duration {
    let is_up = |unit: &&Properties| matches!(unit.get("ActiveState"), "active" | "activating");
    let of_unit = |unit: &Properties| {
        let started = unit.number("InactiveExitTimestampMonotonic")?;
        SETTLE_DELAY.checked_sub(now.checked_sub(Duration::from_micros(started))?)
    };
    let delays = units.iter().filter(is_up).filter_map(of_unit);
    delays.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_is_overdue_only_against_a_known_start_time() {
        let is_overdue = |age, start_ms| {
            let habits = Habits {
                start_ms,
                ..Habits::default()
            };
            Startup::of_age(Some(Duration::from_secs(age))).is_overdue(habits)
        };
        assert!(is_overdue(15, Some(1000)) && !is_overdue(11, Some(1000)));
        assert!(!is_overdue(100, Some(60_000)) && !is_overdue(900, None));
    }

    #[test]
    fn a_process_is_starting_until_it_has_been_healthy() {
        let is_starting = |age, unhealthy_for: Option<u64>| {
            let mut startup = Startup::of_age(Some(Duration::from_secs(age)));
            startup.unhealthy_for = unhealthy_for.map(Duration::from_secs);
            startup.is_starting()
        };
        assert!(is_starting(9, None) && !is_starting(11, None));
        assert!(is_starting(200, Some(201)) && !is_starting(3, Some(2)));
        assert!(!is_starting(4000, Some(u64::MAX)));
    }

    #[test]
    fn only_a_just_started_unit_that_is_still_up_delays_the_run() {
        let unit = |state: &str, ms: u64| {
            format!("ActiveState={state}\nInactiveExitTimestampMonotonic={ms}000\n")
        };
        let left = |shown: &str| {
            remaining(&Properties::parse_all(shown), Duration::from_secs(100)).as_millis()
        };
        assert_eq!(left(&unit("active", 99_500)), 1500);
        assert_eq!(left(&unit("activating", 99_000)), 1000);
        assert_eq!(left(&unit("failed", 99_500)), 0);
        assert_eq!(left(&unit("active", 90_000)), 0);
        assert_eq!(left(&unit("active", 900_000)), 0, "a start in the future");
        let both = unit("active", 99_000) + "\n" + &unit("active", 99_900);
        assert_eq!(left(&both), 1900);
        assert_eq!(left(""), 0);
    }
}
