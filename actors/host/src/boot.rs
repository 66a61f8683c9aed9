//! The host's current boot, and what ended before the previous shutdown. Every function in this file blocks.

use crate::journal::{Entry, Query};
use crate::{Journal, ReadError, Runner, Systemd, Target, command, proc, systemd};
use std::time::Duration;

/// The setting in which discovery says why a service has not started since a reboot.
pub const MISSING: &str = "missing_since_boot";
/// The setting with which discovery marks a service that may still be started by the boot.
pub const AWAITED: &str = "awaited_since_boot";
/// The setting with the unit of its engine or supervisor, if that has to be started first.
pub const MISSING_MANAGER: &str = "missing_manager";

const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_JOBS: usize = 64;
/// The first of these to stop marks the beginning of a shutdown.
const TARGETS: [&str; 3] = ["graphical.target", "multi-user.target", "timers.target"];

/// Where the host is between its boot and its shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// systemd is still starting units.
    Starting,
    /// The boot is complete, or the host has no systemd to ask.
    Running,
    /// systemd is stopping all units.
    Stopping,
}

/// Returns an ID of the boot. A container may have the kernel's ID, but has an init process of its own.
pub fn id() -> Option<String> {
    let kernel = proc::system::boot_id().ok()?;
    let init = proc::of(1).stat().ok()?;
    Some(format!("{kernel}-{}", init.started_ticks))
}

/// Returns the time since the boot.
pub fn age() -> Duration {
    let init = proc::of(1).stat();
    init.map_or(Duration::MAX, |init| init.elapsed())
}

/// Asks systemd for the phase.
pub fn phase() -> Phase {
    if !systemd::is_booted() {
        return Phase::Running;
    }
    let systemd = Systemd::new(Runner::isolated().timeout(TIMEOUT));
    let state = command::block_on(Box::pin(systemd.system_state()));
    match state.ok().and_then(Result::ok).as_deref() {
        Some("initializing" | "starting") => Phase::Starting,
        Some("stopping") => Phase::Stopping,
        _ => Phase::Running,
    }
}

/// Returns whether a service or its socket is linked to the targets of a boot. This starts no program.
pub fn is_enabled(name: &str) -> bool {
    let links = [
        format!("multi-user.target.wants/{name}.service"),
        format!("sockets.target.wants/{name}.socket"),
    ];
    links.iter().any(|link| {
        std::path::Path::new("/etc/systemd/system")
            .join(link)
            .is_symlink()
    })
}

/// Describes why a service with these settings is missing since a reboot, if it is.
pub fn absence(target: &Target) -> Option<String> {
    let why = target.text(MISSING)?;
    Some(format!(
        "it has not started since the reboot, because {why}"
    ))
}

/// Returns whether a unit was stopped on request before the previous shutdown began, if the journal
/// has kept that boot.
pub fn was_stopped_before(unit: &str) -> Option<bool> {
    let mut query = Query::latest(MAX_JOBS).matching(&["--boot=-1", "_PID=1"]);
    for name in TARGETS.into_iter().chain([unit]) {
        query = query.matching(&[&format!("UNIT={name}")]);
    }
    let query = query.matching(&["JOB_TYPE=start", "JOB_TYPE=stop"]);
    let journal = Journal::new(Runner::isolated().timeout(TIMEOUT));
    let jobs = command::block_on(Box::pin(journal.entries(&query, "UNIT,JOB_TYPE")));
    ends_with_stop(&jobs.ok()?.ok()?, unit)
}

fn ends_with_stop(jobs: &[Entry], unit: &str) -> Option<bool> {
    let is_own = |job: &Entry| job.field("UNIT") == Some(unit);
    let is_stop = |job: &Entry| job.field("JOB_TYPE") == Some("stop");
    let last = jobs.iter().rposition(is_own)?;
    let (before, rest) = jobs.split_at(last);

    // A target that was stopped earlier, as by `systemctl isolate`, has been followed by some start.
    let mut stops = before.iter().rev().take_while(|job| is_stop(job));
    let is_part_of_shutdown = stops.any(|job| !is_own(job));
    Some(rest.first().is_some_and(is_stop) && !is_part_of_shutdown)
}

/// The managers that decide on which host a service runs, each with the name of its process.
const CLUSTER_MANAGERS: [(&str, &str); 7] = [
    ("pacemaker", "pacemakerd"),
    ("corosync", "corosync"),
    ("keepalived", "keepalived"),
    ("drbd-reactor", "drbd-reactor"),
    ("patroni", "patroni"),
    ("repmgrd", "repmgrd"),
    ("ucarp", "ucarp"),
];

/// Returns a cluster manager that runs on this host or is enabled. This blocks.
pub fn cluster_manager() -> Result<Option<&'static str>, ReadError> {
    let running = proc::processes()?;
    let is_present = |(unit, program): &(&str, &str)| {
        is_enabled(unit) || running.iter().any(|process| process.name == *program)
    };
    Ok(CLUSTER_MANAGERS
        .into_iter()
        .find(is_present)
        .map(|(unit, _)| unit))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_stop_is_deliberate_only_if_it_ended_before_the_shutdown_began() {
        for (jobs, expected) in [
            ("+timers +shop -shop -shop -timers", Some(true)),
            ("+shop -shop", Some(true)),
            ("+shop -timers -shop", Some(false)),
            ("+shop -shop -timers -shop", Some(false)),
            ("-shop +shop -timers", Some(false)),
            ("-timers +shop -shop -timers", Some(true)),
            ("+timers -timers", None),
        ] {
            let line = |job: &str| {
                let kind = if job.starts_with('+') {
                    "start"
                } else {
                    "stop"
                };
                json!({"UNIT": &job[1..], "JOB_TYPE": kind}).to_string()
            };
            let text = Vec::from_iter(jobs.split(' ').map(line)).join("\n");
            let found = ends_with_stop(&Entry::parse_all(&text), "shop");
            assert_eq!(found, expected, "{jobs}");
        }
    }
}
