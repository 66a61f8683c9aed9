//! Lists the jobs of the active systemd timers, each with the time of its next run.

use crate::facts::trigger::monotonic_now;
use hale_host::time::seconds_in;
use hale_host::tool::{self, Tool};
use hale_host::{Properties, ReadError, systemd};
use hale_model::Timestamp;
use std::time::Duration;

const TIMER_PROPERTIES: &str =
    "--property=Id,ActiveState,Triggers,NextElapseUSecRealtime,NextElapseUSecMonotonic";
/// The properties that say what a job runs, and on which files.
const DEFINITION: [&str; 4] = [
    "ExecStart",
    "Environment",
    "EnvironmentFiles",
    "WorkingDirectory",
];

/// A service that an active timer starts.
pub(super) struct Job {
    pub(super) unit: String,
    /// Whether it neither runs nor has failed.
    pub(super) is_idle: bool,
    /// Its command lines, environment and directory, one on each line.
    pub(super) definition: String,
    /// `None` if no timer will start it again.
    pub(super) next_run: Option<Timestamp>,
}

pub(super) async fn jobs(now: Timestamp) -> Result<Vec<Job>, ReadError> {
    if !systemd::is_booted() {
        return Ok(vec![]);
    }
    let shown = Tool::SystemctlShowInUtc
        .run(&[TIMER_PROPERTIES, "--", "*.timer"])
        .await?;
    let mut timers = Properties::parse_all(&shown.checked()?.stdout);
    timers.retain(|timer| timer.get("ActiveState") == "active");
    let uptime = monotonic_now();

    // Several timers may start the same job.
    let mut names = Vec::from_iter(timers.iter().map(|timer| timer.get("Triggers")));
    names.sort_unstable();
    names.dedup();
    let properties = format!("Id,ActiveState,{}", DEFINITION.join(","));
    let units = tool::show(&names, &properties).await?;

    let describe = |job: &Properties| {
        let own = timers.iter().filter(|it| it.get("Triggers") == job.id());
        let lines = DEFINITION.iter().flat_map(|name| job.all(name));
        Job {
            unit: job.id().to_owned(),
            is_idle: job.get("ActiveState") == "inactive",
            definition: Vec::from_iter(lines).join("\n"),
            next_run: own.filter_map(|it| next_elapse(it, now, uptime)).min(),
        }
    };
    Ok(units.iter().map(describe).collect())
}

/// Returns the earlier of a timer's next date, and its next time counted from the boot.
fn next_elapse(timer: &Properties, now: Timestamp, uptime: Duration) -> Option<Timestamp> {
    let by_calendar = match Vec::from_iter(timer.list("NextElapseUSecRealtime"))[..] {
        [_weekday, date, time, "UTC"] => format!("{date}T{time}Z").parse().ok(),
        _ => None,
    };

    // A timer without such a setting shows 0, and one that has elapsed for good shows `infinity`.
    let since_boot = Duration::try_from_secs_f64(seconds_in(timer.get("NextElapseUSecMonotonic")));
    let since_boot = since_boot.ok().filter(|time| !time.is_zero());
    let by_interval = since_boot.map(|time| now.plus(time.saturating_sub(uptime)));
    by_calendar.into_iter().chain(by_interval).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_elapses_by_its_calendar_or_its_interval_whichever_is_first() {
        let now: Timestamp = "2027-01-04T12:00:00Z".parse().unwrap();
        let night = "Tue 2027-01-05 03:00:00 UTC";
        for (calendar, interval, hours) in [
            (night, "0", Some(15)),
            (night, "5h", Some(3)),
            (night, "1w 2h", Some(15)),
            ("", "1w 1d 2h", Some(192)),
            ("n/a", "infinity", None),
            ("", "0", None),
        ] {
            let timer = Properties::parse(&format!(
                "NextElapseUSecRealtime={calendar}\nNextElapseUSecMonotonic={interval}"
            ));
            assert_eq!(
                next_elapse(&timer, now, Duration::from_hours(2)),
                hours.map(|hours| now.plus(Duration::from_hours(hours))),
                "{calendar}, {interval}"
            );
        }
    }
}
