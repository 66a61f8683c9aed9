//! The services of a user's own systemd. The account controls that manager, so `systemctl` runs with
//! its rights, and the output is no more trusted than a response of pm2.

use super::{RESPONSE_TIMEOUT, State, Status};
use crate::time::timestamp;
use crate::unit::sockets;
use crate::{Properties, ReadError, Runner, path, proc};
use hale_model::Timestamp;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

const PROPERTIES: &str = "--property=Id,ActiveState,SubState,Result,MainPID,NRestarts,Type,Restart,\
    Transient,FragmentPath,UnitFileState,TriggeredBy,ExecMainStartTimestampMonotonic,\
    ActiveExitTimestampMonotonic,ExecMainExitTimestampMonotonic,ExecMainStatus,RestartPreventExitStatus";
const MAX_OUTPUT_BYTES: usize = 256 << 10;
const MAX_UNITS: usize = 64;
const MAX_ACCOUNTS: usize = 16;
/// How long a listing is used again while no unit starts or ends.
const MAX_AGE: Duration = Duration::from_secs(300);

static LISTINGS: Mutex<BTreeMap<u32, Listing>> = Mutex::new(BTreeMap::new());

#[derive(Clone)]
struct Listing {
    read_at: Instant,
    /// When a unit had last started or ended.
    changed_at: SystemTime,
    units: Vec<Status>,
}

/// Returns the directory through which an account reaches its manager.
pub(super) fn runtime_directory(uid: u32) -> String {
    format!("/run/user/{uid}")
}

/// Lists the services that the account has installed itself and that are meant to keep running.
pub(super) async fn list(uid: u32) -> Result<Vec<Status>, ReadError> {
    let links = path::metadata(format!("{}/systemd/units", runtime_directory(uid)));
    let changed_at = links.and_then(|directory| directory.modified()).ok();
    let known = lock(&LISTINGS).get(&uid).cloned();
    if let Some(known) = known.filter(|known| Some(known.changed_at) == changed_at)
        && known.read_at.elapsed() < MAX_AGE
        && known.units.iter().all(still_runs)
    {
        return Ok(known.units);
    }

    let shown = show(uid).await?;
    let own = shown.iter().filter(|unit| is_own_daemon(unit));
    let units = Vec::from_iter(own.take(MAX_UNITS).map(status));

    let mut all = lock(&LISTINGS);
    all.remove(&uid);
    if let Some(changed_at) = changed_at.filter(|_| all.len() < MAX_ACCOUNTS) {
        let listing = Listing {
            read_at: Instant::now(),
            changed_at,
            units: units.clone(),
        };
        all.insert(uid, listing);
    }
    Ok(units)
}

fn still_runs(unit: &Status) -> bool {
    let runs = |pid: &i32| proc::of(*pid).stat().is_ok_and(|main| main.is_running());
    unit.state == State::Running && unit.pids.iter().all(runs)
}

async fn show(uid: u32) -> Result<Vec<Properties>, ReadError> {
    let directory = runtime_directory(uid);
    let absent = || ReadError::Absent(format!("user@{uid}.service does not run"));
    let owner = path::metadata(&directory).ok().filter(|m| m.uid() == uid);
    let gid = owner.ok_or_else(absent)?.gid();
    if path::is_absent(format!("{directory}/systemd/private")) {
        return Err(absent());
    }

    // `runuser` would log a session for each query.
    let ids = [format!("--reuid={uid}"), format!("--regid={gid}")];
    let mut argv = vec![];
    if uid != rustix::process::geteuid().as_raw() {
        argv.extend([
            "setpriv",
            &ids[0],
            &ids[1],
            "--clear-groups",
            "--no-new-privs",
        ]);
    }
    let variable = format!("XDG_RUNTIME_DIR={directory}");
    argv.extend(["env", &variable, "systemctl", "--user", "--no-pager"]);
    argv.extend(["show", "--all", PROPERTIES, "--", "*.service"]);

    let runner = Runner::isolated().cwd("/").timeout(RESPONSE_TIMEOUT);
    let output = runner.max_output_bytes(MAX_OUTPUT_BYTES).run(&argv).await?;
    Ok(Properties::parse_all(&output.checked()?.stdout))
}

/// Excludes jobs, and what packages install for a desktop session.
fn is_own_daemon(unit: &Properties) -> bool {
    let file = unit.get("FragmentPath");
    let is_packaged = file.starts_with("/usr/lib/") || file.starts_with("/lib/");
    let is_scheduled = unit.get("TriggeredBy").contains(".timer");
    let is_temporary = unit.is_job() || is_scheduled || unit.get("Transient") == "yes";
    !(file.is_empty() || is_packaged || is_temporary)
}

fn status(unit: &Properties) -> Status {
    let state = match unit.get("ActiveState") {
        "active" | "reloading" => State::Running,
        "activating" | "deactivating" => State::Starting,
        "failed" if was_stopped(unit) => State::Stopped,
        "failed" if unit.number("NRestarts") > Some(0) => State::Looping,
        "failed" => State::Down,
        _ if !sockets::names(unit).is_empty() => State::Finished,
        _ => State::Stopped,
    };

    // The start of a run identifies it. Only a start on request resets the count of restarts.
    let started_at = unit
        .number("ExecMainStartTimestampMonotonic")
        .map(start_time);
    let was_restarted = unit.number("NRestarts") > Some(0);
    let main = unit.number("MainPID").and_then(|pid| pid.try_into().ok());
    let mut final_statuses = unit.list("RestartPreventExitStatus");
    Status {
        name: unit.id().to_owned(),
        state,
        is_left_down: unit.get("ActiveState") == "failed"
            && final_statuses.any(|code| code == unit.get("ExecMainStatus")),
        pids: Vec::from_iter(main.filter(|pid| *pid > 0)),
        crashed_at: started_at.filter(|_| was_restarted && has_failed(unit)),
        requested_at: started_at.filter(|_| !was_restarted),
        is_enabled: unit.get("UnitFileState") == "enabled",
        ..Status::default()
    }
}

/// Returns whether a failed unit was ended on request, as a JVM is with status 143. Only then does it
/// leave the active state before its process exits.
fn was_stopped(unit: &Properties) -> bool {
    let left_at = unit.number("ActiveExitTimestampMonotonic");
    unit.number("ExecMainStartTimestampMonotonic") < left_at
        && unit.number("ExecMainExitTimestampMonotonic") > left_at
        && !matches!(unit.get("Result"), "watchdog" | "oom-kill")
}

/// Returns whether a restart is known to follow a failure. A new run resets the result, and
/// `Restart=always` also restarts a worker that ends regularly.
fn has_failed(unit: &Properties) -> bool {
    unit.get("Result") != "success" || !matches!(unit.get("Restart"), "always" | "on-success")
}

/// Converts one of systemd's monotonic times, with the same result at each call.
fn start_time(micros: u64) -> Timestamp {
    static ORIGIN: std::sync::LazyLock<Timestamp> = std::sync::LazyLock::new(|| {
        let uptime = Duration::try_from_secs_f64(proc::uptime()).unwrap_or_default();
        timestamp(SystemTime::now()).minus(uptime)
    });
    ORIGIN.plus(Duration::from_micros(micros))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit(properties: &str) -> Properties {
        let text = format!("{properties} FragmentPath=/home/a/shop.service Result=success");
        Properties::parse(&format!("{text} ExecMainStartTimestampMonotonic=7").replace(' ', "\n"))
    }

    #[test]
    fn only_the_accounts_own_daemons_are_listed() {
        assert!(is_own_daemon(&unit("Type=simple")));
        for other in [
            "Type=oneshot",
            "Transient=yes",
            "TriggeredBy=shop.timer",
            "FragmentPath=/usr/lib/systemd/user/pipewire.service",
        ] {
            assert!(!is_own_daemon(&unit(other)), "{other}");
        }
    }

    #[test]
    fn a_failure_that_the_account_asked_for_is_no_crash() {
        let failed = |left_at: u32, status: u8| {
            let found = super::status(&unit(&format!(
                "ActiveState=failed ActiveExitTimestampMonotonic={left_at} ExecMainStatus={status} \
                 ExecMainExitTimestampMonotonic=50 RestartPreventExitStatus=78"
            )));
            (found.state, found.is_left_down)
        };
        assert_eq!(failed(40, 143), (State::Stopped, false));
        assert_eq!(failed(51, 1), (State::Down, false));
        assert_eq!(failed(0, 1), (State::Down, false), "it was never active");
        assert_eq!(failed(51, 78), (State::Down, true));
    }

    #[test]
    fn a_restart_counts_as_a_crash_only_after_a_failure() {
        for (properties, state, has_crashed) in [
            ("ActiveState=active NRestarts=0", State::Running, false),
            (
                "ActiveState=active NRestarts=4 Restart=always",
                State::Running,
                false,
            ),
            (
                "ActiveState=active NRestarts=4 Restart=on-failure",
                State::Running,
                true,
            ),
            (
                "ActiveState=activating NRestarts=4 Restart=always Result=signal",
                State::Starting,
                true,
            ),
            (
                "ActiveState=failed NRestarts=5 Result=exit-code",
                State::Looping,
                true,
            ),
            (
                "ActiveState=inactive TriggeredBy=shop.socket",
                State::Finished,
                false,
            ),
            ("ActiveState=inactive", State::Stopped, false),
        ] {
            let found = status(&unit(properties));
            let found = (found.state, found.crashed_at.is_some());
            assert_eq!(found, (state, has_crashed), "{properties}");
        }
    }
}
