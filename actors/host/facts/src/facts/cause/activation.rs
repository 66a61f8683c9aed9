//! The rules for a service that a socket starts, and for one that nothing has started since a reboot.

use super::classify::taken_port;
use super::evidence::Evidence;
use super::{Cause, Kind};
use crate::facts::unit::Unit;
use hale_host::unit::intentionally_stopped::NEVER_STARTED;

/// The `Result` of a socket that systemd could not open.
const CANNOT_LISTEN: &str = "resources";

/// Returns the cause that a unit's sockets show. The failure of the service itself explains more.
pub(super) fn of_sockets(unit: &Unit, evidence: &Evidence) -> Option<Cause> {
    let passes = evidence.health.as_ref().map(|health| health.is_up);
    if unit.is_idle() && passes != Some(false) {
        return Some(Cause::measured(Kind::None));
    }

    let mut sockets = unit.sockets.iter();
    let (name, result) = sockets.find_map(|s| Some((&s.name, s.failure.as_deref()?)))?;
    let has_failed_itself =
        unit.is_crash_looping || unit.is_failed && unit.result != "start-limit-hit";
    if result == CANNOT_LISTEN {
        let unexplained = Cause::suspected(Kind::Unknown).because(format!("{name} cannot listen"));
        return Some(taken_port(evidence).unwrap_or(unexplained));
    }
    let detail = format!("{name} has failed with the result {result}");
    (!has_failed_itself && !evidence.fails_to_start())
        .then(|| Cause::measured(Kind::Crashed).because(detail))
}

/// Returns the cause for a service that is missing since a reboot, in place of one that says less.
pub(super) fn of_reboot(cause: &Cause, evidence: &Evidence) -> Option<Cause> {
    // Discovery has yet to say whether it is missing, because something may still start it.
    let Some(why) = evidence.absence.as_ref() else {
        let has_not_started = match &evidence.unit {
            Some(unit) => unit.keep_stopped_reason.as_deref() == Some(NEVER_STARTED),
            None => !evidence.service.is_running && cause.kind == Kind::Unknown,
        };
        let is_awaited = evidence.has_just_booted && has_not_started;
        return is_awaited
            .then(|| Cause::measured(Kind::Starting).because("the host has just booted"));
    };

    let has_failed = evidence.unit.as_ref().is_some_and(|unit| unit.is_failed);
    let has_no_manager = matches!(evidence.program, Some(Err(_)));
    let is_vague = matches!(
        cause.kind,
        Kind::Stopped | Kind::Finished | Kind::Crashed | Kind::Unknown
    );
    let is_missing = !evidence.service.is_running && !has_failed;
    (is_missing && (is_vague || has_no_manager))
        .then(|| Cause::measured(Kind::Stopped).because(why))
}

#[cfg(test)]
mod tests {
    use super::super::classify::classify;
    use super::*;
    use hale_host::unit::sockets::Socket;

    fn behind_socket(active_state: &str, failure: Option<&str>) -> Unit {
        Unit {
            load_state: "loaded".into(),
            active_state: active_state.into(),
            result: "success".into(),
            is_active: active_state == "active",
            sockets: vec![Socket {
                name: "front.socket".into(),
                is_listening: failure.is_none(),
                failure: failure.map(Into::into),
                ..Socket::default()
            }],
            ..Unit::default()
        }
    }

    fn kind(unit: Unit) -> Kind {
        let evidence = Evidence {
            unit: Some(unit),
            ..Evidence::default()
        };
        classify(&evidence).kind
    }

    #[test]
    fn an_idle_service_has_no_fault_unless_its_socket_has_failed() {
        assert_eq!(kind(behind_socket("inactive", None)), Kind::None);
        let limited = behind_socket("inactive", Some("trigger-limit-hit"));
        assert_eq!(kind(limited), Kind::Crashed);
        let unbound = behind_socket("inactive", Some(CANNOT_LISTEN));
        assert_eq!(kind(unbound), Kind::Unknown);
    }

    #[test]
    fn a_crash_loop_is_the_cause_whether_or_not_it_has_closed_the_socket() {
        for (state, failure) in [
            ("active", None),
            ("failed", Some("service-start-limit-hit")),
        ] {
            let unit = Unit {
                is_crash_looping: true,
                is_failed: state == "failed",
                ..behind_socket(state, failure)
            };
            assert_eq!(kind(unit), Kind::CrashLoop, "{state}");
        }
    }

    #[test]
    fn a_disabled_service_is_awaited_only_right_after_a_boot() {
        let kind = |has_just_booted| {
            let unit = Unit {
                keep_stopped_reason: Some(NEVER_STARTED.into()),
                sockets: vec![],
                ..behind_socket("inactive", None)
            };
            let evidence = Evidence {
                unit: Some(unit),
                has_just_booted,
                ..Evidence::default()
            };
            classify(&evidence).kind
        };
        assert_eq!((kind(true), kind(false)), (Kind::Starting, Kind::Stopped));
    }

    #[test]
    fn the_reboot_is_the_cause_until_the_service_has_been_started() {
        let summary = |is_failed| {
            let unit = Unit {
                is_failed,
                sockets: vec![],
                ..behind_socket("inactive", None)
            };
            let evidence = Evidence {
                unit: Some(unit),
                absence: Some("nothing has started it".into()),
                ..Evidence::default()
            };
            classify(&evidence).summary
        };
        assert_eq!(summary(false), "nothing has started it");
        assert_ne!(summary(true), "nothing has started it");
    }
}
