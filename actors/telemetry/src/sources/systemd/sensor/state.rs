//! The state of a unit, derived from its systemd properties.

use crate::sensors::event;
use hale_host::Properties;
use hale_host::unit::sockets::{self, Socket};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, ServiceName, Timestamp};
use hale_monitor::Source;

/// The properties that [`parse`] reads.
pub(super) const PROPERTIES: &str = "Id,ActiveState,Result,NRestarts,ExecMainStatus,Type,UnitFileState,TriggeredBy,\
                     ExecMainExitTimestampMonotonic,ActiveExitTimestampMonotonic,MainPID,ControlGroup,\
                     LoadState,SubState,RemainAfterExit,InvocationID,Triggers,Accept,NAccepted";

/// The reason why a unit that should run is down, although systemd does not list it as failed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Down {
    /// The process exits after each start, and systemd keeps restarting it.
    RestartLoop,
    /// The process exited successfully without a stop request, so systemd does not restart it.
    Exited,
    /// The daemon of an init script has died, and systemd keeps the unit active.
    DaemonLost,
    /// The unit was stopped.
    Stopped,
    /// The unit is stuck deactivating.
    Stopping,
}

/// The state of a unit at one poll.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Unit {
    pub(super) id: String,
    pub(super) active: String,
    pub(super) result: String,
    pub(super) restarts: f64,
    pub(super) status: String,
    pub(super) down: Option<Down>,
    /// The socket, timer and path units that activate it.
    pub(super) triggers: Vec<String>,
    /// The service that it starts, if it is a socket.
    pub(super) activates: Option<String>,
    /// How many connections it has accepted, if it is a socket that starts an instance for each.
    pub(super) accepted: Option<u64>,
    /// Whether the instances for its latest connections have all failed.
    pub(super) fails_connections: bool,
    pub(super) main_pid: i32,
    pub(super) group: String,
    pub(super) invocation: String,
    /// Whether it runs to completion, unlike a daemon.
    pub(super) is_oneshot: bool,
    /// Whether it has a process, if it is a unit that stays active without one.
    pub(super) has_daemon: Option<bool>,
    /// Whether it was created for one run, as by `systemd-run`.
    pub(super) is_transient: bool,
    /// Whether systemd has no unit file for it.
    pub(super) is_missing: bool,
    /// Whether it is a disabled service that is inactive without an error.
    pub(super) is_disabled_and_inactive: bool,
}

impl Unit {
    /// Returns whether a socket starts it.
    pub(super) fn has_socket(&self) -> bool {
        self.triggers.iter().any(|name| sockets::is_socket(name))
    }

    /// Returns the restart count and, if it is known, whether the unit is up.
    pub(super) fn samples(&self, service: &ServiceName) -> Vec<Sample> {
        let series = |name: &str| SeriesKey::new(name).with("unit", self.id.as_str());
        let restarts = Sample::counter(series("systemd.unit_restarts"), self.restarts);
        let mut samples = vec![restarts.of(service)];
        // A clean stop is not a fault, and a pending restart may not be one. Neither state is
        // reported as up or down.
        let up = match self.active.as_str() {
            _ if self.down.is_some() => 0.0,
            "active" | "reloading" => 1.0,
            "failed" => 0.0,
            _ => return samples,
        };
        let up = Sample::gauge(series("systemd.unit_active"), up).up_to(1.0);
        samples.push(up.harm(Harm::Low).of(service));
        samples
    }

    /// Returns what a unit that has failed or is down means for the service's monitor.
    pub(super) fn fault(&self) -> (Source, Option<String>) {
        let subject = if self.id.ends_with(".service") {
            "its unit"
        } else {
            &self.id
        };
        let state = if self.down.is_some() {
            "is down"
        } else {
            "has failed"
        };
        (Source::Runtime, Some(format!("{subject} {state}")))
    }

    /// Returns the same for any other unit.
    pub(super) fn without_fault(&self) -> (Source, Option<String>) {
        match self.active.as_str() {
            "inactive" => (Source::Stopped, Some("its unit is not running".into())),
            _ => (Source::Runtime, None),
        }
    }

    /// Returns the event for a unit that has failed or is down.
    pub(super) fn event(&self, at: Timestamp, service: Option<&ServiceName>) -> Event {
        let of_kind = |kind| {
            let event = event(
                at,
                kind,
                service,
                Level::Critical,
                &self.message(),
                &self.id,
            );
            let suffix = self.id.rsplit('.').next();
            event.with("unit", self.id.as_str()).with("type", suffix)
        };
        let down = |cause: &str| of_kind(EventKind::UnitDown).with("cause", cause);
        match self.down {
            Some(Down::Exited) => down("exited"),
            Some(Down::DaemonLost) => down("exited").with("init_script", true),
            Some(Down::Stopped) => down("stopped"),
            Some(Down::Stopping) => down("stopping"),
            Some(Down::RestartLoop) | None => of_kind(EventKind::UnitFailed)
                .with("result", self.result.as_str())
                .with(
                    "exit_status",
                    self.status.parse::<i64>().ok().filter(|s| *s != 0),
                )
                .with(
                    "job",
                    (self.is_oneshot || self.is_transient).then_some(true),
                )
                .with("restart_loop", self.down.is_some()),
        }
    }

    /// Returns the event's message. Custom playbooks match this text.
    pub(super) fn message(&self) -> String {
        let down = |why: &str| format!("systemd unit {} is down: {why}", self.id);
        let again = match self.down {
            Some(Down::Exited) => {
                return down(
                    "its process ended by itself with success, and nothing starts it again",
                );
            }
            Some(Down::DaemonLost) => {
                return down("its daemon has died, and nothing starts it again");
            }
            Some(Down::Stopped) => {
                return down("it was stopped, is enabled, and nobody starts it again");
            }
            Some(Down::Stopping) => {
                return down("it is deactivating and does not come to its end");
            }
            Some(Down::RestartLoop) => ", after each new start",
            None => "",
        };
        let status = match self.status.as_str() {
            "" | "0" => String::new(),
            status => format!(", exit status {status}"),
        };
        format!(
            "systemd unit {} failed: result {}{status}{again}",
            self.id, self.result
        )
    }
}

/// Converts the [`PROPERTIES`] of units, skipping duplicates and entries without an ID.
pub(super) fn parse(blocks: &[Properties]) -> Vec<Unit> {
    let mut all = vec![];
    for block in blocks {
        let mut unit = Unit::default();
        let (mut is_enabled, mut is_disabled) = (true, false);
        let (mut process_exited, mut left_active) = (0u64, 0u64);
        for (name, value) in block.iter() {
            match name {
                "Id" => unit.id = value.to_owned(),
                "ActiveState" => unit.active = value.to_owned(),
                "Result" => unit.result = value.to_owned(),
                "ExecMainStatus" => unit.status = value.to_owned(),
                "ControlGroup" => unit.group = value.to_owned(),
                "InvocationID" => unit.invocation = value.to_owned(),
                "LoadState" => unit.is_missing = value == "not-found",
                "MainPID" => unit.main_pid = value.parse().unwrap_or(0),
                "NRestarts" => unit.restarts = value.parse().unwrap_or(0.0),
                "Type" => unit.is_oneshot = value == "oneshot",
                "UnitFileState" => {
                    unit.is_transient = value == "transient";
                    (is_enabled, is_disabled) = (value == "enabled", value == "disabled");
                }
                "TriggeredBy" => {
                    unit.triggers = value.split_whitespace().map(str::to_owned).collect();
                }
                "ExecMainExitTimestampMonotonic" => process_exited = value.parse().unwrap_or(0),
                "ActiveExitTimestampMonotonic" => left_active = value.parse().unwrap_or(0),
                _ => {}
            }
        }
        if sockets::is_socket(&unit.id) {
            unit.activates = Socket::of(block).service;
            unit.accepted = block
                .number("NAccepted")
                .filter(|_| block.get("Accept") == "yes");
        }
        unit.has_daemon = (unit.active == "active" && block.outlives_its_daemon())
            .then(|| block.get("SubState") != "exited");
        // After a stop request, the unit leaves the active state before its process exits.
        let exited_first = (1..=left_active).contains(&process_exited);
        let is_inactive = unit.active == "inactive" && unit.result == "success";
        unit.is_disabled_and_inactive =
            is_inactive && is_disabled && !unit.is_oneshot && unit.id.ends_with(".service");
        if is_inactive && is_enabled && !unit.is_oneshot {
            unit.down = Some(if exited_first {
                Down::Exited
            } else {
                Down::Stopped
            });
        }
        if !unit.id.is_empty() && !all.iter().any(|u: &Unit| u.id == unit.id) {
            all.push(unit);
        }
    }
    all
}
