//! Decides from the facts whether ordinary work explains a failure.

use hale_facts::facts::cause::Kind;
use hale_facts::facts::unit::Unit;
use hale_model::change::{Change, Part, State};
use hale_model::diagnosis::Explanation;
use hale_model::{Incident, Timestamp, Urgency};
use std::time::Duration;

/// A quick restart may have ended this long before its symptom was detected.
const DETECTION_DELAY: Duration = Duration::from_secs(3);
/// A release that changed within this time may still be being deployed.
const DEPLOY_PERIOD: Duration = Duration::from_secs(60);

pub(super) fn of(
    kind: Kind,
    unit: Option<&Unit>,
    changes: &[Change],
    incident: &Incident,
    now: Timestamp,
) -> Option<Explanation> {
    let harm = (incident.symptoms.iter()).filter(|symptom| symptom.urgency == Urgency::Page);
    let since = harm.map(|symptom| symptom.since).max();
    let is_deploying = changes.iter().any(|change| {
        change.part == Part::Release
            && change.state != State::Good
            && now.since(change.at) < DEPLOY_PERIOD
    });
    let lasted = now.since(since.unwrap_or(incident.opened_at));
    classify(kind, unit, is_deploying, lasted)
}

fn classify(
    kind: Kind,
    unit: Option<&Unit>,
    is_deploying: bool,
    lasted: Duration,
) -> Option<Explanation> {
    // systemd counts only its own restarts, and a start on request resets the count.
    let is_restarted = unit.is_some_and(|unit| {
        let is_new = Duration::from_secs(unit.uptime_seconds) < lasted + DETECTION_DELAY;
        unit.restarts == 0 && (unit.is_changing || unit.is_active && is_new)
    });
    let has_crashed = unit.is_some_and(|unit| unit.is_down() || unit.is_crash_looping);
    let may_be_starting = matches!(
        kind,
        Kind::None | Kind::Starting | Kind::Hung | Kind::Erroring | Kind::Busy | Kind::Unknown
    );
    Some(match kind {
        // A daemon that keeps exiting without an error also counts as stopped.
        Kind::Stopped if unit.is_some_and(|u| !u.was_stopped) => Explanation::Recovering,
        Kind::Stopped | Kind::Maintenance => Explanation::Deliberate,
        Kind::DependencyDown => Explanation::Dependency,
        _ if may_be_starting && is_restarted => Explanation::Deliberate,
        // Without a unit, a start cannot be distinguished from a supervisor's restart after a crash.
        Kind::Starting if unit.is_some_and(|unit| unit.restarts == 0) => Explanation::Starting,
        Kind::Starting => Explanation::Recovering,
        Kind::None => Explanation::Passing,
        _ if is_deploying && !has_crashed => Explanation::Deploy,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use Explanation::{Deliberate, Dependency, Deploy, Recovering};

    #[test]
    fn work_on_request_explains_a_failure_and_a_crash_does_not() {
        let unit = |uptime: u64, restarts, was_stopped| {
            let mut unit = Unit::default();
            (unit.is_active, unit.uptime_seconds) = (uptime > 0, uptime);
            (unit.restarts, unit.was_stopped) = (restarts, was_stopped);
            unit
        };
        for (kind, unit, is_deploying, expected) in [
            (Kind::Stopped, unit(0, 0, true), false, Some(Deliberate)),
            (Kind::Stopped, unit(0, 4, false), false, Some(Recovering)),
            (Kind::Hung, unit(18, 0, false), false, Some(Deliberate)),
            (Kind::Hung, unit(18, 1, false), false, None),
            (Kind::Hung, unit(40, 0, false), false, None),
            (Kind::Starting, unit(2, 1, false), false, Some(Recovering)),
            (Kind::DiskFull, unit(18, 0, false), false, None),
            (
                Kind::DependencyDown,
                unit(40, 0, false),
                false,
                Some(Dependency),
            ),
            (Kind::Erroring, unit(40, 0, false), true, Some(Deploy)),
            (Kind::CrashLoop, unit(0, 5, false), true, None),
        ] {
            let found = classify(kind, Some(&unit), is_deploying, Duration::from_secs(20));
            assert_eq!(found, expected, "{kind:?} {unit:?}");
        }
        let without_unit = classify(Kind::Starting, None, false, Duration::from_secs(20));
        assert_eq!(without_unit, Some(Recovering));
    }
}
