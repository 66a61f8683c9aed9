//! Delays a run's checks while its unit has just been started. Such a unit is active whether or not
//! it will stay up, so one with a configuration error briefly looks like one that hangs.

use super::{Stop, command, operator_activity};
use hale_host::{Properties, Systemd, systemd};
use hale_playbooks::Env;
use std::time::Duration;

/// Most units that cannot start exit within this time.
const SETTLE_DELAY: Duration = Duration::from_secs(2);
const PROPERTIES: &str = "ActiveState,InactiveExitTimestampMonotonic";

/// Waits once, for at most [`SETTLE_DELAY`], until none of the run's units has just been started.
pub(crate) async fn wait(env: &Env, mut stop: Stop) {
    let units = Vec::from_iter(operator_activity::units(env));
    if units.is_empty() || !systemd::is_booted() {
        return;
    }
    let systemd = Systemd::new(command::runner(&stop));
    let shown = systemd.show(&units, PROPERTIES).await;
    let shown = shown.unwrap_or_else(|error| Properties::parse_all(error.stdout()));
    let _ = tokio::time::timeout(remaining(&shown, now()), stop.requested()).await;
}

/// Returns the time on the clock of systemd's monotonic timestamps.
fn now() -> Duration {
    let t = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    Duration::try_from(t).unwrap_or_default()
}

/// Returns the remaining delay of the most recently started unit.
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
