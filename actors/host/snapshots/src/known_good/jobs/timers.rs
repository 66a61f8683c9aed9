//! Reads the runs that systemd's timers have started.

use super::{Act, Run, TOLERANCE, commands_of, messages};
use hale_host::journal::Entry;
use hale_host::time::{seconds_in, timestamp};
use hale_host::tool::{Tool, show};
use hale_host::{Properties, ReadError, systemd};
use hale_model::Timestamp;
use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, SystemTime};

const COMMANDS: [&str; 3] = ["ExecStartPre", "ExecStart", "ExecStartPost"];

/// Returns the runs since a time of the jobs that have the command for one of the acts.
pub(super) async fn runs(
    acts: &[(Act, Timestamp)],
    since: Timestamp,
) -> Result<Vec<Run>, ReadError> {
    if !systemd::is_booted() {
        return Ok(vec![]);
    }
    let properties = "--property=Triggers,Transient,LastTriggerUSecMonotonic";
    let shown = Tool::SystemctlShow
        .run(&[properties, "--", "*.timer"])
        .await?;
    let mut timers = Properties::parse_all(&shown.checked()?.stdout);

    // A transient timer is a command that someone has postponed.
    timers.retain(|timer| timer.get("Transient") == "no" && !timer.get("Triggers").is_empty());
    let units = Vec::from_iter(timers.iter().map(|timer| timer.get("Triggers")));
    let properties = format!("Id,User,WorkingDirectory,{}", COMMANDS.join(","));
    let mut jobs = show(&units, &properties).await?;
    jobs.retain(|job| matches!(job.get("User"), "" | "root" | "0"));
    let commands = commands_of(jobs.iter().map(command_lines).collect()).await?;

    let mut all = vec![];
    for (job, commands) in jobs.iter().zip(commands) {
        if !acts.iter().any(|(act, _)| commands.include(act)) {
            continue;
        }
        let own = timers.iter().filter(|one| one.get("Triggers") == job.id());
        let Some(triggered_at) = own.filter_map(last_trigger).max() else {
            continue;
        };

        // A run after the timer's last one was started by hand.
        let entries = messages(since, &["_PID=1", &format!("UNIT={}", job.id())]).await?;
        let timed = periods(&entries).into_iter();
        let timed = timed.filter(|(began_at, _)| *began_at <= triggered_at.plus(TOLERANCE));
        all.extend(timed.map(|(began_at, ended_at)| Run {
            name: job.id().to_owned(),
            commands: commands.clone(),
            began_at,
            ended_at,
        }));
    }
    Ok(all)
}

/// Returns a unit's commands as a script. Each is shown as `{ path=… ; argv[]=… ; ignore_errors=… }`.
fn command_lines(job: &Properties) -> String {
    let shown = COMMANDS.iter().flat_map(|name| job.all(name));
    let lines = shown.filter_map(|one| one.split_once("argv[]=")?.1.split(" ; ignore_e").next());
    let directory = format!("cd {}", job.get("WorkingDirectory"));
    lines.fold(directory, |script, line| format!("{script}\n{line}"))
}

/// Returns when a timer last started its job in this boot.
fn last_trigger(timer: &Properties) -> Option<Timestamp> {
    let seconds = seconds_in(timer.get("LastTriggerUSecMonotonic"));
    let at = Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|at| !at.is_zero())?;
    let uptime = Duration::try_from(clock_gettime(ClockId::Monotonic)).ok()?;
    Some(timestamp(SystemTime::now()).minus(uptime.saturating_sub(at)))
}

/// Returns when each run began and ended, from systemd's messages about a unit.
fn periods(entries: &[Entry]) -> Vec<(Timestamp, Option<Timestamp>)> {
    const ENDS: [&str; 3] = [
        ": Deactivated successfully.",
        ": Succeeded.",
        ": Failed with result ",
    ];

    let mut all = vec![];
    let mut began_at = None;
    for entry in entries {
        let message = entry.field("MESSAGE").unwrap_or_default();
        if message.starts_with("Starting ") {
            began_at = entry.time();
        } else if message.starts_with("Started ") {
            began_at = began_at.or(entry.time());
        } else if message.starts_with("Finished ") || ENDS.iter().any(|end| message.contains(end)) {
            all.extend(began_at.take().map(|at| (at, entry.time())));
        }
    }
    all.extend(began_at.map(|at| (at, None)));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_lasts_from_its_start_to_any_end() {
        let entries = super::super::entries(&[
            (5, 1, "a.service: Deactivated successfully."),
            (10, 1, "Starting a.service..."),
            (12, 1, "a.service: Deactivated successfully."),
            (13, 1, "Finished a.service."),
            (20, 1, "Started a.service."),
            (25, 1, "a.service: Failed with result 'exit-code'."),
            (30, 1, "Starting a.service..."),
            (31, 1, "Started a.service."),
        ]);
        let at = Timestamp::from_secs;
        assert_eq!(
            periods(&entries),
            [
                (at(10), Some(at(12))),
                (at(20), Some(at(25))),
                (at(30), None)
            ]
        );
    }
}
