//! Judges from the evidence whether a restart can help, for a cause that it is not known to treat.

use super::evidence::Evidence;
use super::{Cause, Kind};
use crate::health::FailureKind;
use hale_model::cause::{Origin, Restart};
use hale_model::diagnosis::Prospect;

pub(super) fn of(cause: &Cause, evidence: &Evidence) -> Prospect {
    let (kind, service, unit) = (cause.kind, &evidence.service, evidence.unit.as_ref());
    let is_down = unit.map_or(!service.is_running, |unit| unit.is_down());
    let failure = evidence.health.as_ref().and_then(|health| health.failure);
    // The errors began with a fresh start, other requests are still served, or a worker may be
    // paused or in a long job.
    if matches!(
        failure,
        Some(FailureKind::NewErrors | FailureKind::RequestsSlow | FailureKind::Stalled)
    ) {
        return Prospect::Useless;
    }
    let serves_nothing = match kind.restart() {
        // The general restart has declined for a reason of its own.
        Restart::Treats => false,
        Restart::Harms => return Prospect::Useless,
        Restart::Blocked if cause.is_confirmed => return Prospect::Useless,
        _ if evidence.fails_to_start() => match has_loop_ended(kind, evidence) {
            true => true,
            false => return Prospect::Useless,
        },
        _ if failure == Some(FailureKind::SomeRequestsFail)
            && kind.origin() == Origin::Dependency =>
        {
            return Prospect::Useless;
        }
        _ if has_failed_since_start(evidence) => return Prospect::Useless,
        _ if matches!(kind, Kind::Unknown | Kind::Unreachable) => false,
        // Otherwise systemd is about to start it.
        _ if is_down => unit.is_none_or(|unit| unit.is_failed),
        _ if kind == Kind::DependencyDown => return Prospect::Useless,
        // The clients that have used up a limit are still being served.
        _ if kind == Kind::ResourceLimit => false,
        _ => match &evidence.health {
            Some(health) if !health.is_up => {
                health.status.is_none()
                    && !service.is_proxy
                    && !matches!(
                        failure,
                        Some(FailureKind::SomeRequestsFail | FailureKind::WrongAnswer)
                    )
            }
            _ => evidence.is_idle,
        },
    };
    // Only a database's own playbooks have the checks that protect its data.
    match serves_nothing && evidence.snapshot.is_some() && !service.is_backend {
        true => Prospect::Due,
        false => Prospect::Doubtful,
    }
}

/// Returns whether the running process responds with errors, and has never been recorded as working.
fn has_failed_since_start(evidence: &Evidence) -> bool {
    let responds = evidence
        .health
        .as_ref()
        .is_some_and(|h| h.status.is_some() || h.failure == Some(FailureKind::SomeRequestsFail));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::unit::Unit;
    use Prospect::{Doubtful, Due, Useless};

    fn evidence(is_active: bool, is_failed: bool, crashed_on_start: bool) -> Evidence {
        Evidence {
            unit: Some(Unit {
                is_active,
                is_failed,
                crashed_on_start,
                ..Unit::default()
            }),
            snapshot: Some(Default::default()),
            ..Evidence::default()
        }
    }

    #[test]
    fn a_restart_is_due_only_if_nothing_is_served_and_a_start_may_work() {
        let (died, running) = (evidence(false, true, false), evidence(true, false, false));
        let (given_up, looping) = (evidence(false, true, true), evidence(false, false, true));
        let idle = Evidence {
            is_idle: true,
            ..running.clone()
        };
        let unproven = Evidence {
            snapshot: None,
            ..died.clone()
        };
        let mut database = died.clone();
        database.service.is_backend = true;
        let (hint, measured) = (Cause::suspected, Cause::measured);
        let rows = [
            (hint(Kind::AuthFailed), &died, Due),
            (hint(Kind::AuthFailed), &unproven, Doubtful),
            (hint(Kind::AuthFailed), &database, Doubtful),
            (hint(Kind::AuthFailed), &given_up, Useless),
            (hint(Kind::DiskFull), &died, Due),
            (measured(Kind::DiskFull), &died, Useless),
            (hint(Kind::DataCorrupt), &died, Useless),
            (measured(Kind::CrashLoop), &given_up, Due),
            (measured(Kind::CrashLoop), &looping, Useless),
            (measured(Kind::None), &idle, Due),
            (measured(Kind::None), &running, Doubtful),
            (hint(Kind::DependencyDown), &idle, Useless),
        ];
        for (at, (cause, evidence, expected)) in rows.into_iter().enumerate() {
            assert_eq!(of(&cause, evidence), expected, "row {at}");
        }
    }
}
