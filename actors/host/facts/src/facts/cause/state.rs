//! Measures what a failing service still does, and whether its last start has worked.

use super::evidence::Evidence;
use super::{Cause, Kind};
use hale_model::cause::{Origin, Restart};
use hale_services::health::FailureKind;

/// Completes a cause with what is known of the service's state.
pub(super) fn describe(cause: &mut Cause, evidence: &Evidence) {
    // Only a blocker that the host confirms is certain to stop a start.
    cause.restart = match cause.kind.restart() {
        Restart::Blocked if !cause.is_confirmed => Restart::Open,
        restart => restart,
    };

    // The words of an error that names no object explain nothing.
    let is_vague = cause.kind.restart() == Restart::Blocked
        && cause.kind.origin() == Origin::Own
        && !cause.is_confirmed
        && cause.path.is_none();
    let has_status = evidence.health.iter().any(|health| health.status.is_some());
    // The timeout of one port among several is reported as a wrong answer.
    let is_silent_anyway = is_vague
        && !has_status
        && matches!(
            failure(evidence),
            Some(FailureKind::Timeout | FailureKind::WrongAnswer)
        );
    cause.is_unexplained =
        is_silent_anyway || matches!(cause.kind, Kind::Unknown | Kind::Hung | Kind::Erroring);
    cause.has_given_up = evidence.cleared() == Some(Kind::DependencyDown);

    cause.has_never_worked = has_never_worked(cause.kind, evidence);
    cause.is_still_working = is_still_working(cause, evidence);
    cause.serves_nothing = cause.restart == Restart::Open
        && !cause.has_never_worked
        && !cause.is_still_working
        && is_silent(cause.kind, evidence);
}

fn failure(evidence: &Evidence) -> Option<FailureKind> {
    evidence.health.as_ref().and_then(|health| health.failure)
}

fn is_down(evidence: &Evidence) -> bool {
    let unit = evidence.unit.as_ref();
    unit.map_or(!evidence.service.is_running, |unit| unit.is_down())
}

/// Returns whether the last start failed, or the running process has only responded with errors.
fn has_never_worked(kind: Kind, evidence: &Evidence) -> bool {
    if failure(evidence) == Some(FailureKind::NewErrors) {
        return true;
    }
    if kind.restart() == Restart::Treats {
        return false;
    }
    if evidence.fails_to_start() {
        return !has_loop_ended(kind, evidence);
    }

    let has_status = evidence.health.as_ref().is_some_and(|h| h.status.is_some());
    let responds = has_status || failure(evidence) == Some(FailureKind::SomeRequestsFail);
    let worked = evidence.snapshot.as_ref().and_then(|known| known.process);
    responds
        && evidence.cleared().is_none()
        && worked.is_some_and(|(pid, _)| !evidence.service.pids.contains(&pid))
}

/// Returns whether systemd has given up on a unit whose log and files do not explain its failures.
/// What made it fail is then out of sight, and only a start can show whether it is still there.
fn has_loop_ended(kind: Kind, evidence: &Evidence) -> bool {
    kind == Kind::CrashLoop
        && evidence.unit.as_ref().is_some_and(|unit| unit.is_failed)
        && evidence.changes.as_ref().is_none_or(Vec::is_empty)
}

/// Returns whether it is merely slow, may be in a long job, or waits for a dependency that is measured to fail.
fn is_still_working(cause: &Cause, evidence: &Evidence) -> bool {
    let kind = cause.kind;
    match failure(evidence) {
        Some(FailureKind::RequestsSlow | FailureKind::Stalled) => true,
        Some(FailureKind::SomeRequestsFail) if kind.origin() == Origin::Dependency => true,
        _ => kind == Kind::DependencyDown && cause.is_confirmed && !is_down(evidence),
    }
}

/// Returns whether it has died for good, responds to no client, or is an idle worker.
fn is_silent(kind: Kind, evidence: &Evidence) -> bool {
    if matches!(kind, Kind::Unknown | Kind::Unreachable) {
        return false;
    }
    // A unit that is down and has not failed is about to be started by systemd.
    if is_down(evidence) {
        return evidence.unit.as_ref().is_none_or(|unit| unit.is_failed);
    }
    // The clients that have used up a limit are still being served, and a dependency may return.
    if matches!(kind, Kind::ResourceLimit | Kind::DependencyDown) {
        return false;
    }

    let Some(health) = evidence.health.as_ref().filter(|health| !health.is_up) else {
        return evidence.is_idle;
    };
    let has_responses = matches!(
        health.failure,
        Some(FailureKind::SomeRequestsFail | FailureKind::WrongAnswer)
    );
    health.status.is_none() && !has_responses && !health.is_outside() && !evidence.service.is_proxy
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::unit::Unit;

    fn evidence(is_active: bool, is_failed: bool, crashed_on_start: bool) -> Evidence {
        Evidence {
            unit: Some(Unit {
                is_active,
                is_failed,
                crashed_on_start,
                ..Unit::default()
            }),
            ..Evidence::default()
        }
    }

    #[test]
    fn a_service_serves_nothing_only_if_it_is_silent_and_a_start_may_work() {
        let died = evidence(false, true, false);
        let running = evidence(true, false, false);
        let given_up = evidence(false, true, true);
        let looping = evidence(false, false, true);
        let idle = Evidence {
            is_idle: true,
            ..running.clone()
        };

        // Whether it serves nothing, has never worked, and is still working.
        let (hint, measured) = (Cause::suspected, Cause::measured);
        let rows = [
            (hint(Kind::AuthFailed), &died, [true, false, false]),
            (hint(Kind::AuthFailed), &given_up, [false, true, false]),
            (hint(Kind::DiskFull), &died, [true, false, false]),
            (measured(Kind::DiskFull), &died, [false; 3]),
            (hint(Kind::DataCorrupt), &died, [false; 3]),
            (measured(Kind::CrashLoop), &given_up, [true, false, false]),
            (measured(Kind::CrashLoop), &looping, [false, true, false]),
            (measured(Kind::None), &idle, [true, false, false]),
            (measured(Kind::None), &running, [false; 3]),
            (hint(Kind::DependencyDown), &idle, [false; 3]),
            (measured(Kind::DependencyDown), &idle, [false, false, true]),
        ];
        for (at, (mut cause, evidence, expected)) in rows.into_iter().enumerate() {
            describe(&mut cause, evidence);
            let found = [
                cause.serves_nothing,
                cause.has_never_worked,
                cause.is_still_working,
            ];
            assert_eq!(found, expected, "row {at}");
        }
    }
}
