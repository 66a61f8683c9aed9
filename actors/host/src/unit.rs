//! Examines why a systemd unit is down, for `facts.unit`, the `systemd_unit` step and the guards.

pub mod attribution;
pub mod forbidden_restart;
pub mod intentionally_stopped;
pub mod jobs;
pub mod last_run;
pub mod managers;
pub mod propagation;
pub mod shutdown;
pub mod sockets;
pub mod start_blocker;
pub mod state;
pub mod upgrade;

use crate::Properties;
use std::time::Duration;

/// The setting of a unit whose port and checks do not show that it is a daemon.
pub const MAY_BE_JOB: &str = "may_be_job";

/// How long a process that systemd has restarted must run before it is reported as active.
const MIN_UPTIME: Duration = Duration::from_millis(750);
/// How long systemd may take to notice that a process has exited.
const EXIT_DELAY: Duration = Duration::from_millis(200);

/// Returns how long to wait before an active state can be trusted: a unit in a crash loop is active
/// briefly after each start. `age` returns the age of a process that still exists.
pub fn settle_delay(shown: &Properties, age: impl Fn(i32) -> Option<Duration>) -> Option<Duration> {
    let positive = |name: &str| shown.number(name).filter(|n| *n > 0);
    let is_active = shown.get("ActiveState") == "active";
    let pid = positive("NRestarts").and(positive("MainPID"));
    let pid = i32::try_from(pid.filter(|_| is_active)?).ok()?;
    age(pid).map_or(Some(EXIT_DELAY), |age| MIN_UPTIME.checked_sub(age))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_just_restarted_unit_is_given_time_to_crash() {
        let delay = |active: &str, restarts: u8, age_ms: Option<u64>| {
            let shown = format!("ActiveState={active}\nNRestarts={restarts}\nMainPID=7\n");
            settle_delay(&Properties::parse(&shown), |_| {
                age_ms.map(Duration::from_millis)
            })
        };
        assert_eq!(
            delay("active", 4, Some(50)),
            Some(Duration::from_millis(700))
        );
        assert_eq!(
            delay("active", 4, None),
            Some(EXIT_DELAY),
            "already crashed"
        );
        assert_eq!(delay("active", 4, Some(2000)), None);
        assert_eq!(delay("active", 0, Some(50)), None, "never crashed");
        assert_eq!(delay("activating", 4, Some(50)), None);
    }
}
