//! `facts.unit`: the state of the service's systemd unit, and how its last run ended.

mod daemon;
mod history;
mod steady;

pub(super) use history::History;
pub use steady::forget_units;

use super::{Facts, Read};
use hale_host::text::excerpt;
use hale_host::tool::{self, show};
use hale_host::unit::intentionally_stopped::{self, NEVER_STARTED};
use hale_host::unit::sockets::{self, Socket};
use hale_host::unit::{attribution, last_run, settle_delay, start_blocker};
use hale_host::{Properties, ReadError, proc, systemd};
use serde::Serialize;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PROPERTIES: &str = "Id,LoadState,ActiveState,SubState,NRestarts,MainPID,User,Restart,\
    RemainAfterExit,CanReload,FreezerState,Transient,NeedDaemonReload,MemoryMax,PIDFile,\
    TriggeredBy,Conflicts,ConflictedBy,Requires,Requisite,BindsTo,Wants,After,TimeoutStartUSec,\
    InvocationID,Slice,LimitNPROCSoft,StateChangeTimestampMonotonic,ActiveExitTimestampMonotonic";
/// `ExecMainCode` of a process that exited by itself (`CLD_EXITED` in sigaction(2)).
const EXITED: u64 = 1;
/// A socket starts a unit again without a pause, in which its failure could be examined. This many
/// failures in a row therefore make a loop.
const MIN_ACTIVATED_FAILURES: usize = 2;

/// A reload that does no work after this time is stuck. systemd may wait for it for much longer.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The service's systemd unit. It is absent if the service has no `unit` or the host no systemd.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Unit {
    /// The full name, such as `shop.service`.
    pub name: String,
    /// systemd's `LoadState`, such as `loaded`, `not-found`, `bad-setting` or `masked`.
    pub load_state: String,
    /// systemd's `ActiveState`, such as `active`, `inactive`, `failed` or `activating`.
    pub active_state: String,
    /// systemd's `SubState`, such as `running`, `exited` or `auto-restart`.
    pub sub_state: String,
    /// systemd's `UnitFileState`, such as `enabled`, `disabled` or `static`.
    pub unit_file_state: String,
    /// The service's `Type`, such as `simple` or `oneshot`.
    pub r#type: String,
    /// How the last run ended, such as `success`, `exit-code`, `signal`, `timeout` or `oom-kill`.
    pub result: String,
    /// The main process's exit status; 0 if it runs or was killed.
    pub exit_status: u64,
    /// The signal that killed the main process, or 0.
    pub signal: u64,
    /// How often systemd has restarted it automatically since it was last started on request. For a
    /// unit with a socket, its last failed runs count until the current one has outlasted them.
    pub restarts: u64,
    /// The main process, or 0.
    pub main_pid: u64,
    /// The account that it runs as.
    pub user: String,
    /// The time since it became active; 0 if it is not.
    pub uptime_seconds: u64,
    /// Whether it is active. The unit of an init script whose daemon has died counts as failed instead.
    pub is_active: bool,
    /// Whether it has failed and systemd does not restart it.
    pub is_failed: bool,
    /// Whether it is starting, stopping or reloading. Waiting for an automatic restart does not count. A unit whose reload has lasted 30 s and does no work is active instead.
    pub is_changing: bool,
    /// Whether it is a one-shot service that does its work and exits.
    pub is_job: bool,
    /// Whether its processes are frozen.
    pub is_frozen: bool,
    /// Whether it has no unit file, and so disappears when it stops.
    pub is_transient: bool,
    /// Whether it supports `systemctl reload`.
    pub can_reload: bool,
    /// Whether its unit file has changed since systemd read it.
    pub needs_daemon_reload: bool,
    /// Whether its last start ended with an error, before it was ready or within 10 s.
    pub crashed_on_start: bool,
    /// Whether it has failed at least 3 times in the 2 minutes up to its last failure, and has not
    /// run for 10 s since. For a unit that its socket has started again, 2 failures count.
    pub is_crash_looping: bool,
    /// Whether systemd has given up because it was started too often.
    pub hit_start_limit: bool,
    /// Whether it is down because it was stopped on request.
    pub was_stopped: bool,
    /// The user and the command that stopped it, if `sudo` logged them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<String>,
    /// Why it is meant to stay down: it is masked or disabled, a start condition excludes this host,
    /// or it conflicts with a running unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_stopped_reason: Option<String>,
    /// The running services that starting it would stop.
    pub conflicts: Vec<String>,
    /// The sockets, timers and paths that activate it.
    pub triggered_by: Vec<String>,
    /// A configuration file that changed between its last good run and a crash on start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_config_file: Option<String>,
    /// The missing or inaccessible path that kept it from starting, if that has been restored since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_path: Option<String>,
    /// Its `MemoryMax`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_max_bytes: Option<u64>,
    #[serde(skip)]
    pub(super) has_lost_daemon: bool,
    #[serde(skip)]
    pub(super) shown: Properties,
    #[serde(skip)]
    pub(super) history: History,
    /// The sockets that start it.
    #[serde(skip)]
    pub(super) sockets: Vec<Socket>,
    /// The package whose finished upgrade has left it stopped.
    #[serde(skip)]
    pub left_stopped_by: Option<String>,
}

impl Unit {
    /// Returns whether it is neither active nor on its way up or down.
    pub fn is_down(&self) -> bool {
        !self.is_active && !self.is_changing
    }

    /// Returns whether it has ended without an error, and the next client will start it.
    pub fn is_idle(&self) -> bool {
        let all_listen = self.sockets.iter().all(|socket| socket.is_listening);
        self.active_state == "inactive" && !self.sockets.is_empty() && all_listen
    }

    /// Returns whether each waiting client starts it again, only for it to fail. Its socket stays
    /// open meanwhile, so a check that passes shows nothing.
    pub(crate) fn loops_behind_socket(&self) -> bool {
        let is_young = self.uptime_seconds < last_run::STARTUP_PERIOD.as_secs();
        self.is_crash_looping && is_young && !self.sockets.is_empty()
    }

    fn time_since(&self, timestamp: &str, now: Duration) -> Duration {
        now.saturating_sub(Duration::from_micros(
            self.shown.number(timestamp).unwrap_or(0),
        ))
    }

    /// `now` is the time on the clock of systemd's monotonic timestamps.
    pub(super) fn of(shown: Properties, now: Duration) -> Self {
        let text = |name: &str| shown.get(name).to_owned();
        let number = |name: &str| shown.number(name).unwrap_or(0);
        let is = |name: &str, value: &str| shown.get(name) == value;
        let is_active = is("ActiveState", "active");
        let is_stable = is_active || is("ActiveState", "inactive") || is("ActiveState", "failed");
        let is_changing = !is_stable && !shown.get("SubState").starts_with("auto-restart");
        let active_since = Duration::from_micros(number("ActiveEnterTimestampMonotonic"));
        let uptime = now.saturating_sub(active_since).as_secs();
        let (exit_status, signal) = match number("ExecMainCode") {
            EXITED => (number("ExecMainStatus"), 0),
            _ => (0, number("ExecMainStatus")),
        };
        let user = Some(text("User")).filter(|user| !user.is_empty());
        Self {
            name: text("Id"),
            load_state: text("LoadState"),
            active_state: text("ActiveState"),
            sub_state: text("SubState"),
            unit_file_state: text("UnitFileState"),
            r#type: text("Type"),
            result: text("Result"),
            exit_status,
            signal,
            restarts: number("NRestarts"),
            main_pid: number("MainPID"),
            user: user.unwrap_or_else(|| "root".into()),
            uptime_seconds: if is_active { uptime } else { 0 },
            is_active,
            is_failed: is("ActiveState", "failed"),
            is_changing,
            is_job: is("Type", "oneshot") && !is("RemainAfterExit", "yes"),
            is_frozen: is("FreezerState", "frozen"),
            is_transient: is("Transient", "yes"),
            can_reload: is("CanReload", "yes"),
            needs_daemon_reload: is("NeedDaemonReload", "yes"),
            crashed_on_start: !is_active && last_run::crashed_on_start(&shown),
            hit_start_limit: is("Result", "start-limit-hit"),
            triggered_by: shown.list("TriggeredBy").map(str::to_owned).collect(),
            memory_max_bytes: shown.number("MemoryMax"),
            shown,
            ..Self::default()
        }
    }

    /// Adds what only matters for a unit that is down. One that `is_expected` need not be enabled.
    async fn examine_stop(&mut self, is_expected: bool) -> Result<(), ReadError> {
        let (name, shown, runner) = (&self.name, &self.shown, tool::runner());
        let stopped_by = async {
            let (verbs, stem) = (
                ["stop", "disable", "mask"],
                name.trim_end_matches(".service"),
            );
            attribution::of(&verbs, stem, Some(self.history.stopped_at?), &runner).await
        };
        let (changed, restored, reason, stopped_by, conflicts) = tokio::join!(
            last_run::changed_config_file(name, shown, &runner),
            start_blocker::restored_path(name, shown, &runner),
            intentionally_stopped::reason(name, shown, &runner),
            stopped_by,
            running_conflicts(shown),
        );
        let text = |path: PathBuf| path.to_string_lossy().into_owned();
        self.changed_config_file = changed.map(text);
        self.restored_path = restored.map(text);
        self.was_stopped = self.history.stopped_at.is_some();
        self.stopped_by = stopped_by.as_deref().map(excerpt);
        if let Some(at) = self
            .history
            .stopped_at
            .filter(|_| self.stopped_by.is_none() && !self.is_job)
        {
            self.left_stopped_by =
                Box::pin(hale_host::unit::upgrade::that_stopped(&self.name, at)).await;
        }
        self.conflicts = conflicts?;
        let conflict = self.conflicts.first();
        let conflict = conflict.map(|other| format!("starting it would stop {other}"));
        let reason = reason.filter(|why| !is_expected || why != NEVER_STARTED);
        self.keep_stopped_reason = reason.or(conflict);
        self.hit_start_limit |= self.history.hit_start_limit;
        Ok(())
    }
}

pub(super) async fn read(facts: &Facts) -> Read<Unit> {
    let Some(mut shown) = properties(facts).await?.cloned() else {
        return Ok(None);
    };
    if let Some(delay) = settle_delay(&shown, |pid| Some(proc::of(pid).stat().ok()?.elapsed())) {
        tokio::time::sleep(delay).await;
        shown = show_own(shown.id()).await?;
    }
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    let now = Duration::try_from(now).unwrap_or_default();
    let mut unit = Unit::of(shown, now);
    if unit.active_state == "reloading"
        && unit.time_since("StateChangeTimestampMonotonic", now) >= RELOAD_TIMEOUT
        && Box::pin(facts.activity())
            .await?
            .is_some_and(|own| !own.is_working)
    {
        (unit.is_active, unit.is_changing) = (true, false);
        unit.uptime_seconds = unit
            .time_since("ActiveEnterTimestampMonotonic", now)
            .as_secs();
    }
    if daemon::is_lost(&unit, facts).await? {
        (unit.is_active, unit.uptime_seconds) = (false, 0);
        (unit.is_failed, unit.has_lost_daemon) = (true, true);
    }
    unit.sockets = sockets_of(&unit.shown).await?;

    let uptime = Duration::from_secs(unit.uptime_seconds);
    let is_young = uptime < last_run::STARTUP_PERIOD;
    let may_be_activated = !unit.sockets.is_empty() && uptime < history::MAX_LOOP_RUN;
    if unit.is_down() || is_young && unit.restarts > 0 || may_be_activated {
        unit.history = History::read(&unit.name).await?;
        unit.is_crash_looping = unit.history.is_crash_looping();
    }

    // systemd does not count a start by a socket as a restart. A large application may take a while
    // to fail, so the loop lasts until a run has outlasted those before it.
    if may_be_activated && !unit.is_down() {
        let now = hale_host::time::timestamp(std::time::SystemTime::now());
        let is_unproven = is_young || uptime < unit.history.longest_recent_run();
        let failures = if is_unproven {
            unit.history.failures_before(now)
        } else {
            0
        };
        unit.restarts = unit.restarts.max(failures as u64);
        unit.is_crash_looping = failures >= MIN_ACTIVATED_FAILURES
            || unit.is_crash_looping && is_unproven && unit.restarts > 0;
    }

    if unit.is_down() {
        let is_wanted = |socket: &Socket| socket.is_enabled || socket.failure.is_some();
        let is_missed = hale_host::boot::absence(facts.target()).is_some();
        let is_expected = is_missed || unit.is_idle() || unit.sockets.iter().any(is_wanted);
        unit.examine_stop(is_expected).await?;
    }
    Ok(Some(unit))
}

/// Returns the sockets that start a unit.
pub(super) async fn sockets_of(unit: &Properties) -> Result<Vec<Socket>, ReadError> {
    let shown = show(&sockets::names(unit), sockets::PROPERTIES).await?;
    Ok(shown.iter().map(Socket::of).collect())
}

/// Returns the properties of the target's unit, if it has one. One question to systemd serves this
/// fact, the comparison with the snapshot and the search for holders.
pub(crate) async fn properties(facts: &Facts) -> Read<&Properties> {
    let Some(name) = facts.target().text("unit").filter(|_| systemd::is_booted()) else {
        return Ok(None);
    };

    let ask = async {
        if !facts.is_watching {
            return show_own(name).await;
        }
        if let Some(shown) = steady::recall(name) {
            return Ok(shown);
        }
        let asked_at = Instant::now();
        let shown = show_own(name).await;
        shown.inspect(|shown| steady::remember(name, asked_at, shown))
    };
    let shown = facts.properties.get_or_init(|| Box::pin(ask)).await;
    shown.as_ref().map(Some).map_err(ReadError::clone)
}

async fn show_own(name: &str) -> Result<Properties, ReadError> {
    let properties = [
        PROPERTIES,
        last_run::PROPERTIES,
        start_blocker::PROPERTIES,
        intentionally_stopped::PROPERTIES,
        hale_snapshots::known_good::running::PROPERTIES,
    ];
    let shown = show(&[name], &properties.join(",")).await?.pop();
    shown.ok_or_else(|| ReadError::Unreadable(format!("systemd reports nothing about `{name}`")))
}

async fn running_conflicts(shown: &Properties) -> Result<Vec<String>, ReadError> {
    let others = shown.list("Conflicts").chain(shown.list("ConflictedBy"));
    let mut others: Vec<&str> = others.filter(|unit| unit.ends_with(".service")).collect();
    others.sort_unstable();
    others.dedup();
    let states = show(&others, "Id,ActiveState").await?;
    let is_down = |unit: &&Properties| matches!(unit.get("ActiveState"), "inactive" | "failed");
    let running = states.iter().filter(|unit| !is_down(unit));
    Ok(running.map(|unit| unit.id().to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit(shown: &str) -> Unit {
        Unit::of(
            Properties::parse(&shown.replace(' ', "\n")),
            Duration::from_secs(100),
        )
    }

    #[test]
    fn a_signal_is_not_an_exit_status() {
        let killed = unit("ActiveState=failed Result=signal ExecMainCode=2 ExecMainStatus=9");
        assert_eq!((killed.exit_status, killed.signal), (0, 9));
        let exited = unit("ActiveState=failed Result=exit-code ExecMainCode=1 ExecMainStatus=9");
        assert_eq!((exited.exit_status, exited.signal), (9, 0));
    }

    #[test]
    fn a_unit_that_waits_for_its_restart_is_down() {
        assert!(unit("ActiveState=activating SubState=auto-restart").is_down());
        assert!(unit("ActiveState=activating SubState=start").is_changing);
        let up =
            unit("ActiveState=active ActiveEnterTimestampMonotonic=40000000 MemoryMax=infinity");
        assert_eq!((up.is_down(), up.uptime_seconds), (false, 60));
        assert_eq!((up.user.as_str(), up.memory_max_bytes), ("root", None));
    }
}
