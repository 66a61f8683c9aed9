//! Decides on the cause. The rules are pure functions of the evidence, and the first that applies wins.

use super::evidence::Evidence;
use super::{Cause, Kind};
use crate::facts::database::State;
use crate::facts::health::Health;
use crate::facts::port::Port;
use crate::facts::unit::Unit;
use crate::startup::Startup;
use hale_host::log_lines::{Author, Line};
use hale_host::text::{UNCAUGHT, excerpt};
use hale_host::traffic::HANG_TIMEOUT;
use hale_services::health::FailureKind;
use std::ops::RangeInclusive;

const SIGABRT: u64 = 6;
const SIGKILL: u64 = 9;
/// The statuses with which systemd reports that it could not set up the process (systemd.exec(5)).
const SETUP_FAILURES: RangeInclusive<u64> = 200..=245;
/// Programs that listen on a port on behalf of a service.
const PORT_FORWARDERS: [&str; 5] = ["systemd", "docker-proxy", "rootlessport", "conmon", "pasta"];

pub(super) fn classify(evidence: &Evidence) -> Cause {
    // A database may listen only on its socket.
    let has_port =
        evidence.port.is_some() && matches!(evidence.database, None | Some(State::Refused));
    let is_observable = evidence.health.is_some() || has_port;
    let container = evidence.container.as_ref();
    let of_container = container.and_then(|c| super::containers::classify(c, evidence));
    let of_sockets = || super::activation::of_sockets(evidence.unit.as_ref()?, evidence);
    let of_manager = of_container.or_else(|| super::programs::classify(evidence));
    let mut cause = match (&evidence.unit, of_manager.or_else(of_sockets)) {
        (_, Some(cause)) => cause,
        (Some(unit), _) if unit.is_down() => of_stopped_unit(unit, evidence),
        (None, _) if !evidence.service.is_running && is_observable && is_gone(evidence) => {
            let logged = evidence.logged(|finding| finding.is_final);
            logged
                .or_else(|| full_disk(evidence))
                .unwrap_or_else(|| Cause::measured(Kind::Crashed))
        }
        _ => of_running(evidence),
    };
    if let Some(missing) = super::activation::of_reboot(&cause, evidence) {
        return missing;
    }
    if matches!(cause.kind, Kind::Crashed | Kind::Hung | Kind::Erroring) {
        cause.cleared = evidence.cleared();
    }
    if cause.kind == Kind::DiskFull && cause.path.is_none() {
        cause.path = full_disk(evidence).and_then(|full| full.path);
    }
    let mut cause = cause.summarized();
    if let Some(cleared) = cause.cleared {
        cause.summary += &format!("; the cause \"{}\" has gone since", cleared.description());
    }
    let fails = evidence.service.is_running && evidence.health.as_ref().is_some_and(|h| !h.is_up);
    let may_be_the_check = matches!(
        cause.kind,
        Kind::Hung | Kind::Erroring | Kind::Unreachable | Kind::Unknown
    );
    if fails && may_be_the_check && evidence.is_check_unproven {
        cause.summary +=
            "; as far as Hale has recorded, this check has never passed, so it may be wrong";
    }
    cause
}

/// Returns whether a service without a unit or a visible process is down, rather than out of sight.
fn is_gone(evidence: &Evidence) -> bool {
    use FailureKind::{NoPidFile, NoSocket, ProcessGone, ProcessZombie, Refused};
    evidence
        .health
        .as_ref()
        .is_none_or(|health| match health.failure {
            // A container has an address of its own, but a bare port may be any server's.
            Some(Refused) => !evidence.is_remote || health.check != "tcp",
            failure => matches!(
                failure,
                Some(NoSocket | NoPidFile | ProcessGone | ProcessZombie)
            ),
        })
}

fn of_stopped_unit(unit: &Unit, evidence: &Evidence) -> Cause {
    let state = || format!("{} is {}", unit.name, unit.load_state);
    match unit.load_state.as_str() {
        "loaded" => {}
        "masked" => return Cause::measured(Kind::Stopped).because(state()),
        "not-found" => return Cause::measured(Kind::Unknown).because(state()),
        _ => return Cause::measured(Kind::BadConfig).because(state()),
    }
    let has_failed = unit.result != "success" || unit.has_lost_daemon;
    if unit.result == "oom-kill" || has_failed && unit.signal == SIGKILL && evidence.was_oom_killed
    {
        return Cause::measured(Kind::OutOfMemory).because("the kernel killed it");
    }
    if let Some(package) = &unit.left_stopped_by {
        let detail = format!("the upgrade of {package} stopped it and did not start it again");
        return Cause::measured(Kind::Stopped).because(detail);
    }
    if unit.was_stopped && !unit.is_job {
        return Cause::measured(Kind::Stopped).because(unit.stopped_by.clone().unwrap_or_default());
    }
    if unit.restored_path.is_none()
        && let Some(cause) = start_blocker(unit, evidence)
    {
        return cause;
    }
    match has_failed {
        true if unit.is_job => Cause {
            evidence: evidence.error_line(),
            ..Cause::suspected(Kind::Unknown).because("the job failed")
        },
        true => Cause {
            evidence: evidence.error_line().filter(|_| unit.exit_status != 0),
            ..Cause::measured(Kind::Crashed).because(ending(unit))
        },
        false => of_clean_exit(unit, evidence),
    }
}

/// Distinguishes a daemon, which may be started again, from a job, which must not run twice.
fn of_clean_exit(unit: &Unit, evidence: &Evidence) -> Cause {
    let has_trigger = |kind| unit.triggered_by.iter().any(|name| name.ends_with(kind));
    let is_checked = (evidence.health.is_some() || evidence.port.is_some()) && !evidence.may_be_job;
    if unit.is_job || !is_checked && (has_trigger(".timer") || has_trigger(".path")) {
        return Cause::measured(Kind::Finished);
    }
    // A socket starts it on demand, or another process serves in its place.
    if evidence.health.as_ref().is_some_and(|health| health.is_up) {
        return Cause::measured(Kind::None);
    }
    let is_daemon = is_checked
        || evidence.is_declared_daemon
        || evidence
            .snapshot
            .iter()
            .any(|known| known.has_fixed_high_port)
        || has_trigger(".socket")
        || matches!(unit.shown.get("Restart"), "always" | "on-success")
        || !matches!(unit.r#type.as_str(), "simple" | "exec" | "idle");
    // systemd forgets how a unit ended once it unloads it.
    let has_run = unit.shown.number("ExecMainCode") > Some(0) || !unit.history.ends.is_empty();
    match is_daemon || !has_run || unit.signal != 0 {
        true => Cause::measured(Kind::Stopped),
        false => Cause::suspected(Kind::Finished)
            .because("if it is a daemon, set its `port`, a health check or `keep_running`"),
    }
}

fn ending(unit: &Unit) -> String {
    match (unit.result.as_str(), unit.signal) {
        _ if unit.has_lost_daemon => "its unit has no process left".to_owned(),
        // systemd records no status for a main process that is not its child.
        ("exit-code", 0) if unit.exit_status == 0 => "a command of its unit failed".to_owned(),
        ("exit-code", 0) => format!("exit status {}", unit.exit_status),
        // A stop command that fails after a kill determines the result.
        ("signal" | "core-dump" | "exit-code", signal) => format!("signal {signal}"),
        (result, _) => result.to_owned(),
    }
}

/// Returns what would make another start fail.
fn start_blocker(unit: &Unit, evidence: &Evidence) -> Option<Cause> {
    // The last lines explain only an error exit or an abort. Otherwise they are a coincidence.
    let is_outside = matches!(
        unit.result.as_str(),
        "success" | "signal" | "core-dump" | "watchdog"
    );
    let gave_up = !is_outside || unit.result != "watchdog" && unit.signal == SIGABRT;
    let logged = evidence.logged(|finding| match finding.cause.kind {
        Kind::StaleLock | Kind::Locked | Kind::PortInUse if finding.cause.is_confirmed => true,
        _ => gave_up && (finding.is_final || evidence.fails_to_start()),
    });
    let required = evidence.dependencies.items.iter().find(|d| d.blocks_start);
    logged
        .or_else(|| required.map(|dependency| dependency_down(&dependency.name)))
        .or_else(|| taken_port(evidence))
        .or_else(|| full_disk(evidence))
        .or_else(|| {
            let evidence_line = evidence.error_line();
            let lost = evidence.blocked_by.clone();
            lost.map(|cause| Cause {
                evidence: evidence_line,
                ..cause
            })
        })
        .or_else(|| failing_start(unit, evidence))
}

/// Describes a start that fails for no reason that the log names.
fn failing_start(unit: &Unit, evidence: &Evidence) -> Option<Cause> {
    let times_out = unit.history.timed_out && (unit.restarts > 0 || !unit.is_failed);
    // An edit is only a suspect, and a cause that has gone explains the failure without it.
    let is_explained =
        evidence.cleared().is_some() && (evidence.changes.is_some() || evidence.repaired.is_some());
    let cause = if let Some(path) = unit.changed_config_file.as_ref().filter(|_| !is_explained) {
        let mut cause = Cause::suspected(Kind::BadConfig);
        cause.path = Some(path.clone());
        cause.because(format!("{path} has changed since the last good run"))
    } else if evidence.cleared().is_some() || unit.is_job {
        return None;
    } else if SETUP_FAILURES.contains(&unit.exit_status) {
        let detail = format!("systemd could not set up the process ({})", ending(unit));
        Cause::measured(Kind::BadConfig).because(detail)
    } else if times_out {
        Cause::measured(Kind::CrashLoop).because("its start times out")
    } else if evidence.fails_to_start() {
        Cause::measured(Kind::CrashLoop)
    } else {
        return None;
    };
    Some(Cause {
        evidence: evidence.error_line(),
        ..cause
    })
}

fn of_running(evidence: &Evidence) -> Cause {
    if evidence.service.is_suspended {
        return Cause::measured(Kind::Hung).because("its processes are paused");
    }
    let is_up = evidence.health.as_ref().is_some_and(|health| health.is_up);
    if let Some(unit) = evidence
        .unit
        .as_ref()
        .filter(|u| !is_up || u.loops_behind_socket())
    {
        if unit.is_crash_looping || unit.history.timed_out && unit.is_changing {
            let cause = evidence
                .logged(|_| true)
                .or_else(|| failing_start(unit, evidence));
            return cause.unwrap_or_else(|| Cause::measured(Kind::Starting));
        }
        if unit.is_changing && !unit.is_job {
            return Cause::measured(Kind::Starting)
                .because(format!("its unit is {}", unit.active_state));
        }
    }
    let cause = match &evidence.health {
        // Damage may affect only some requests, and does not go away.
        Some(_) if is_up => evidence.logged(|finding| finding.cause.kind == Kind::DataCorrupt),
        Some(health) => {
            Some(outside_cause(evidence).unwrap_or_else(|| of_failed_check(health, evidence)))
        }
        None if evidence.check_timed_out => {
            outside_cause(evidence).or_else(|| Some(of_silence(evidence)))
        }
        None => evidence
            .logged(|_| true)
            .or_else(|| of_database(evidence))
            .or_else(|| quiet_start(evidence).filter(|_| evidence.check_failed)),
    };
    let is_seen = is_up || evidence.service.is_running;
    cause.unwrap_or_else(|| match is_seen {
        true => Cause::measured(Kind::None),
        false => {
            Cause::suspected(Kind::Unknown).because("no unit, port or health check is configured")
        }
    })
}

fn of_database(evidence: &Evidence) -> Option<Cause> {
    let is_starting = Startup::of_age(evidence.service.age).is_starting();
    Some(match evidence.database? {
        State::Starting => Cause::measured(Kind::Starting),
        State::Busy => Cause::measured(Kind::Busy),
        State::Full => Cause::measured(Kind::ResourceLimit).because("no connection is free"),
        State::Refused if is_starting => Cause::measured(Kind::Starting),
        State::Refused if evidence.service.pids.is_empty() => Cause::measured(Kind::Crashed),
        // Hale may have the wrong address.
        State::Refused => quiet_start(evidence).unwrap_or_else(|| {
            Cause::suspected(Kind::Unknown).because("it runs but refuses connections")
        }),
        State::Timeout => of_silence(evidence),
        State::Ready | State::Denied | State::Unknown => Cause::measured(Kind::None),
    })
}

/// Returns a cause that a running service would still have after a restart.
pub(super) fn outside_cause(evidence: &Evidence) -> Option<Cause> {
    let peer = evidence.dependencies.down.first();
    evidence
        .load
        .upstream
        .clone()
        .filter(|cause| cause.is_confirmed)
        .or_else(|| evidence.logged(|_| true))
        .or_else(|| peer.map(|peer| dependency_down(peer)))
        .or_else(|| evidence.blocked_by.clone())
        .or_else(|| taken_port(evidence))
        .or_else(|| full_disk(evidence))
        .or_else(|| evidence.load.upstream.clone())
}

fn of_failed_check(health: &Health, evidence: &Evidence) -> Cause {
    use FailureKind as Failure;
    let message = health.error.as_ref().map(|error| error.message.as_str());
    let measured = |kind| Cause::measured(kind).because(message.unwrap_or_default());
    let is_starting = Startup::of_age(evidence.service.age).is_starting();
    let is_closed = matches!(
        health.failure,
        Some(Failure::Refused | Failure::Moved | Failure::NoSocket)
    );
    let is_unready = is_closed || health.status == Some(503) || health.check == "pid";
    let port = evidence.port.as_ref();
    // The kernel accepts connections for a listener until its backlog is full.
    let is_filtered = !health.is_reachable
        && health.failure != Some(Failure::NoSocket)
        && (evidence.is_remote || port.is_some_and(|p| p.is_listening && p.backlog == 0));
    // A container's port accepts connections and drops them until its server listens.
    let is_dropped = matches!(health.failure, Some(Failure::Reset | Failure::NotHttp));
    let may_be_starting = is_unready && (is_starting || evidence.progress().is_some())
        || (is_unready || is_dropped) && evidence.start_allowance.is_some();
    let cause = match health.failure {
        Some(Failure::NoRoute) => measured(Kind::Unreachable),
        _ if is_maintenance_page(health, evidence) => Cause::measured(Kind::Maintenance)
            .because("it sends status 503 without asking its upstream"),
        _ if may_be_starting => {
            quiet_start(evidence).unwrap_or_else(|| Cause::measured(Kind::Starting))
        }
        Some(Failure::Timeout) if evidence.drops_connections => {
            Cause::measured(Kind::ResourceLimit).because("the kernel's connection table is full")
        }
        _ if is_filtered => measured(Kind::Unreachable),
        Some(Failure::Timeout) if health.was_cut_short && !evidence.sensor_failed => {
            measured(Kind::Unknown)
        }
        Some(Failure::Timeout) => of_silence(evidence),
        Some(Failure::Moved) => Cause::measured(Kind::Moved),
        Some(Failure::Deadlock) => measured(Kind::Hung),
        Some(Failure::Stalled) => {
            Cause::suspected(Kind::Unknown).because(message.unwrap_or_default())
        }
        Some(Failure::RequestsSlow) => Cause::suspected(Kind::Unknown),
        Some(Failure::SomeRequestsFail)
            if evidence.service.is_proxy && health.status > Some(501) =>
        {
            Cause::suspected(Kind::DependencyDown)
        }
        Some(Failure::SomeRequestsFail | Failure::NewErrors) => Cause {
            evidence: evidence.last_line(|text| UNCAUGHT.matches(text)),
            ..Cause::suspected(Kind::Unknown)
        },
        Some(Failure::HttpStatus | Failure::RequestsFail) => {
            of_status(health.status.unwrap_or_default(), evidence)
        }
        Some(Failure::WrongBody) if !evidence.service.is_proxy => measured(Kind::Erroring),
        Some(Failure::Rejected) => measured(Kind::Busy),
        Some(Failure::Handshake) => measured(Kind::Erroring),
        Some(Failure::WrongAnswer) => {
            Cause::suspected(Kind::Unknown).stated_as(message.unwrap_or_default())
        }
        Some(Failure::Refused | Failure::NoSocket) => {
            Cause::measured(Kind::Hung).because("it runs but does not listen")
        }
        Some(Failure::Reset | Failure::NotHttp | Failure::ProcessStopped) => measured(Kind::Hung),
        Some(Failure::ProcessGone | Failure::ProcessZombie) => measured(Kind::Crashed),
        _ if health.is_outside() => Cause::measured(Kind::Unknown)
            .because("only outside monitoring shows the fault, and Hale finds none on this host"),
        _ => measured(Kind::Unknown),
    };
    // The start of an HTML page says no more than its status.
    let body = health.body.clone().filter(|body| !body.starts_with('<'));
    Cause {
        evidence: cause.evidence.or(body),
        ..cause
    }
}

/// Returns the cause for a service that has not worked since its start, and may take longer.
fn quiet_start(evidence: &Evidence) -> Option<Cause> {
    let allowance = hale_model::human::span(evidence.start_allowance?);
    let detail = format!("it has not worked yet, and its start may take {allowance}");
    Some(Cause::measured(Kind::Starting).because(detail))
}

/// Returns whether nginx was configured to send status 503. It has other statuses for an upstream
/// that fails, and logs the requests that its rate limits reject.
fn is_maintenance_page(health: &Health, evidence: &Evidence) -> bool {
    let is_limiting = |line: &Line| line.text.contains(" limiting ");
    evidence.answers_itself
        && evidence.service.product == "nginx"
        && health.status == Some(503)
        && !evidence.lines.iter().any(is_limiting)
}

/// Classifies a service that accepts a request and does not respond.
fn of_silence(evidence: &Evidence) -> Cause {
    let accepts = evidence.port.as_ref().is_none_or(|port| port.backlog == 0);
    if evidence.service.is_proxy && accepts {
        return Cause::suspected(Kind::DependencyDown)
            .stated_as("the proxy does not respond, and may be waiting for its upstream");
    }
    if evidence.fails_slowly {
        return of_status(500, evidence).because("HTTP status 500, after its check has timed out");
    }
    let traffic = &evidence.load.traffic;
    if traffic.is_served() {
        return Cause::measured(Kind::Busy).because(format!("it {traffic}"));
    }
    if let Some(cause) = quiet_start(evidence) {
        return cause;
    }
    match evidence.progress().or_else(|| evidence.activity()) {
        Some(line) => Cause {
            evidence: (line.author == Author::Service).then(|| excerpt(&line.text)),
            ..Cause::suspected(Kind::Busy)
        },
        None if evidence.is_working => Cause::measured(Kind::Busy),
        // The guard waits for the rest of the period before a restart.
        None if traffic.waiting > 0 => Cause {
            is_confirmed: traffic.period >= HANG_TIMEOUT,
            ..Cause::suspected(Kind::Hung)
                .because(format!("it hangs or is very slow, and so far {traffic}"))
        },
        None => Cause::measured(Kind::Hung),
    }
}

fn of_status(status: u16, evidence: &Evidence) -> Cause {
    let cause = match status {
        502..=504 if evidence.service.is_proxy => Cause::suspected(Kind::DependencyDown),
        429 => Cause::measured(Kind::Busy),
        408 | 500.. if !evidence.service.is_proxy => Cause {
            evidence: evidence.last_line(|text| UNCAUGHT.matches(text)),
            ..Cause::measured(Kind::Erroring)
        },
        401 => {
            let detail = "HTTP status 401, so the check's credentials may no longer be valid";
            return Cause::suspected(Kind::Unknown).because(detail);
        }
        // The check asks for the wrong thing, or a proxy relays another server's error.
        _ => Cause::suspected(Kind::Unknown),
    };
    cause.because(format!("HTTP status {status}"))
}

pub(super) fn dependency_down(name: &str) -> Cause {
    Cause {
        peer: Some(name.to_owned()),
        ..Cause::measured(Kind::DependencyDown)
    }
}

pub(super) fn taken_port(evidence: &Evidence) -> Option<Cause> {
    let error = evidence
        .health
        .as_ref()
        .and_then(|health| health.error.as_ref());
    if let Some(error) = error.filter(|error| error.kind == FailureKind::PortTaken) {
        let port = evidence.port.as_ref().map(|port| port.number);
        return Some(
            Cause {
                port,
                ..Cause::measured(Kind::PortInUse)
            }
            .because(&error.message),
        );
    }
    let is_foreign = |port: &&Port| evidence.owns_port && evidence.unit.is_some() && !port.is_own;
    let port = evidence.port.as_ref().filter(is_foreign)?;
    let holder = port.holder.as_ref()?;
    let name = holder.name.as_str();
    let is_front =
        hale_model::products::PROXY_PROGRAMS.contains(&name) && !evidence.service.is_proxy;
    let cause = Cause {
        port: Some(port.number),
        ..Cause::measured(Kind::PortInUse)
    };
    let detail = format!(
        "{name} (process {}) listens on port {}",
        holder.pid, port.number
    );
    (holder.pid != 1 && !is_front && !PORT_FORWARDERS.contains(&name))
        .then(|| cause.because(detail))
}

pub(super) fn full_disk(evidence: &Evidence) -> Option<Cause> {
    Some(Cause {
        path: Some(evidence.full_path.as_ref()?.to_string_lossy().into_owned()),
        ..Cause::measured(Kind::DiskFull)
    })
}
