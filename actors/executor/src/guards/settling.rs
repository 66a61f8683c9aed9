//! A unit that has just been started is active whether it will stay or not: one with a mistake in its settings
//! looks for a moment like one that hangs. A run gives it that moment before its checks look at it.

use super::{Stop, command, operator_activity};
use hale_playbooks::Env;
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

/// Within this time most of those that can't start have ended.
const SETTLES: Duration = Duration::from_secs(2);

/// Waits, once and for [`SETTLES`] at most, until no unit that the run is about has just been started.
pub(crate) async fn wait(env: &Env, mut stop: Stop) {
    let units = operator_activity::units(env);
    if units.is_empty() || !Path::new("/run/systemd/system").exists() {
        return;
    }
    let argv = [
        "systemctl",
        "--no-pager",
        "show",
        "--property=ActiveState,InactiveExitTimestampMonotonic",
        "--",
    ];
    let argv = argv.into_iter().map(str::to_owned).chain(units).collect();
    let shown = command::run(command::Wanted::of(argv), &[0], stop.clone()).await;
    let shown = shown.result.get("stdout").and_then(Value::as_str);
    let _ = tokio::time::timeout(left(shown.unwrap_or_default(), now()), stop.asked()).await;
}

/// By the clock of systemd's timestamps.
fn now() -> Duration {
    let t = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    Duration::try_from(t).unwrap_or_default()
}

/// How long the youngest of the units that are shown still has.
fn left(shown: &str, now: Duration) -> Duration {
    let of_unit = |unit: &str| {
        let property = |name| unit.lines().find_map(|line| line.strip_prefix(name));
        property("ActiveState=").filter(|state| matches!(*state, "active" | "activating"))?;
        let started = property("InactiveExitTimestampMonotonic=")?.parse().ok()?;
        SETTLES.checked_sub(now.checked_sub(Duration::from_micros(started))?)
    };
    let each = shown.split("\n\n").filter_map(of_unit);
    each.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_has_just_been_started_and_still_runs_is_waited_for() {
        let unit = |state: &str, ms: u64| {
            format!("ActiveState={state}\nInactiveExitTimestampMonotonic={ms}000\n")
        };
        let left = |shown: &str| left(shown, Duration::from_secs(100)).as_millis();
        assert_eq!(left(&unit("active", 99_500)), 1500);
        assert_eq!(left(&unit("activating", 99_000)), 1000);
        assert_eq!(left(&unit("failed", 99_500)), 0);
        assert_eq!(left(&unit("active", 90_000)), 0);
        assert_eq!(left(&unit("active", 900_000)), 0, "by another clock");
        let both = unit("active", 99_000) + "\n" + &unit("active", 99_900);
        assert_eq!(left(&both), 1900);
        assert_eq!(left(""), 0);
    }
}
