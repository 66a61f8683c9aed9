//! The rules for a service that runs in a container.

use super::classify::{full_disk, outside_cause};
use super::evidence::Evidence;
use super::{Cause, Kind};
use crate::facts::port::Port;
use hale_host::container::{Container, Health, State};
use std::net::SocketAddr;

/// Exit statuses above this one report a signal.
const SIGNALED: i64 = 128;
const ABORTED: i64 = 134;

/// Returns the cause that a container's state shows. Without one, its service's checks decide.
pub(super) fn classify(container: &Container, evidence: &Evidence) -> Option<Cause> {
    if let Some(state) = container.withdrawal().filter(|_| !container.may_be_stopped) {
        return Some(Cause::measured(Kind::Stopped).because(format!("its container {state}")));
    }
    let starting = |why: &str| Cause::measured(Kind::Starting).because(why);
    let is_young = container.uptime_seconds < Container::STABLE_PERIOD.as_secs();
    let is_looping = container.is_crash_looping
        || evidence.reports_restart_loop && container.restarts > 0 && is_young;
    Some(match (container.state, container.health) {
        _ if container.was_oom_killed && (is_looping || container.state == State::Exited) => {
            Cause::measured(Kind::OutOfMemory).because("the kernel killed it")
        }
        _ if is_looping => evidence
            .logged(|_| true)
            .unwrap_or_else(|| failing_start(evidence)),
        _ if container.has_failed_start => of_exit(container, evidence),
        (State::Exited, _) => of_exit(container, evidence),
        (State::Restarting, _) => starting("its restart policy starts it again"),
        (_, Health::Starting) => starting("its health check has not passed yet"),
        // A check of the service's own shows more, such as an overload.
        (_, Health::Unhealthy) if evidence.health.as_ref().is_none_or(|h| h.is_up) => {
            outside_cause(evidence).unwrap_or_else(|| Cause {
                evidence: container.health_output.clone(),
                ..Cause::measured(Kind::Erroring).because("its container's health check fails")
            })
        }
        _ => return None,
    })
}

fn of_exit(container: &Container, evidence: &Evidence) -> Cause {
    if let Some(error) = &container.error {
        let detail = format!("{} failed to start it: {error}", container.engine);
        return match &evidence.taken_port {
            Some((port, holder)) => Cause {
                port: Some(*port),
                evidence: Some(detail),
                ..Cause::measured(Kind::PortInUse)
                    .because(format!("{holder} listens on port {port}"))
            },
            None => Cause::suspected(Kind::Unknown).because(detail),
        };
    }
    // The last lines explain only an error exit or an abort. Otherwise they are a coincidence.
    let status = container.exit_status;
    let gave_up = status <= SIGNALED || status == ABORTED || status > SIGNALED + 64;
    let logged = evidence.logged(|f| gave_up && (f.is_final || container.crashed_on_start));
    if let Some(cause) = logged.or_else(|| full_disk(evidence)) {
        return cause;
    }
    let crashed = Cause::measured(Kind::Crashed);
    match gave_up {
        _ if container.crashed_on_start => failing_start(evidence),
        true => Cause {
            evidence: evidence.error_line(),
            ..crashed.because(format!("exit status {status}"))
        },
        false => crashed.because(format!("signal {}", status - SIGNALED)),
    }
}

/// Returns a port of a container that has failed to start, and what listens there instead. This blocks.
pub(super) fn taken_port(container: &Container) -> Option<(u16, String)> {
    let holder =
        |address: &SocketAddr| Some((address.port(), Port::of(address.port(), &[]).ok()?.holder?));
    let (port, holder) = container.published.iter().find_map(holder)?;

    // The engine holds the ports of its other containers.
    let mut others = container.engine.running().unwrap_or_default().into_iter();
    let name = match (
        others.find(|other| other.ports.contains(&port)),
        holder.unit,
    ) {
        (Some(other), _) => format!("the container {}", other.name),
        (None, Some(unit)) => format!("{} (process {}, {unit})", holder.name, holder.pid),
        (None, None) => format!("{} (process {})", holder.name, holder.pid),
    };
    Some((port, name))
}

fn failing_start(evidence: &Evidence) -> Cause {
    Cause {
        evidence: evidence.error_line(),
        ..Cause::measured(Kind::CrashLoop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(container: Container) -> Option<Kind> {
        classify(&container, &Evidence::default()).map(|cause| cause.kind)
    }

    #[test]
    fn only_a_crash_or_a_failing_health_check_calls_for_a_restart() {
        let with = |state, health| Container {
            state,
            health,
            exit_status: 137,
            ..Container::default()
        };
        assert_eq!(kind(with(State::Running, Health::Healthy)), None);
        assert_eq!(
            kind(with(State::Running, Health::Unhealthy)),
            Some(Kind::Erroring)
        );
        assert_eq!(
            kind(with(State::Running, Health::Starting)),
            Some(Kind::Starting)
        );
        assert_eq!(
            kind(with(State::Restarting, Health::None)),
            Some(Kind::Starting)
        );
        assert_eq!(kind(with(State::Paused, Health::None)), Some(Kind::Stopped));
        let exited = |change: fn(&mut Container)| {
            let mut container = with(State::Exited, Health::None);
            change(&mut container);
            kind(container)
        };
        assert_eq!(exited(|_| ()), Some(Kind::Crashed));
        assert_eq!(exited(|c| c.was_stopped = true), Some(Kind::Stopped));
        assert_eq!(exited(|c| c.exit_status = 0), Some(Kind::Stopped));
        assert_eq!(exited(|c| c.was_oom_killed = true), Some(Kind::OutOfMemory));
        assert_eq!(exited(|c| c.is_crash_looping = true), Some(Kind::CrashLoop));
        assert_eq!(exited(|c| c.crashed_on_start = true), Some(Kind::CrashLoop));
    }
}
