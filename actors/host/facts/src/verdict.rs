//! Decides whether a service works, from its manager, its probes and its clients.

use crate::facts::unit::Unit;
use crate::facts::{Facts, snapshots};
use hale_host::ReadError;
use hale_host::manager::{Managed, State};
use hale_model::diagnosis::Verdict;
use hale_model::redact;
use hale_services::served;
use std::time::Duration;

/// Returns the verdict on a service. Only the clients of the last `period` count as served.
///
/// `reported` is what its check programs and database sensors hold against it. Only their sensors
/// may run those.
pub async fn of(facts: &Facts, period: Duration, reported: Option<Verdict>) -> Verdict {
    let verdict = Box::pin(read(facts, period, reported)).await;
    let verdict =
        verdict.unwrap_or_else(|why| Verdict::Doubtful(format!("it cannot be examined: {why}")));

    // The text of a failure can quote a response.
    let mask = snapshots::mask_of(facts).await;
    let masked = |text: String| redact::output(&mask.apply_to_statement(&text)).into_owned();
    match verdict {
        Verdict::Fails(why) => Verdict::Fails(masked(why)),
        Verdict::Doubtful(why) => Verdict::Doubtful(masked(why)),
        other => other,
    }
}

/// Returns what the service's manager holds against it.
pub(crate) async fn of_manager(facts: &Facts) -> Result<Option<Verdict>, ReadError> {
    Ok(match Managed::with_manager(facts.target()) {
        Some(Managed::Unit(_)) => facts.unit().await?.and_then(of_unit),
        Some(Managed::Container(_)) => (facts.container().await?)
            .filter(|container| !container.is_up())
            .map(|_| Verdict::Doubtful("its container is not running and healthy".into())),
        Some(program) => of_program(program.name(), Box::pin(program.status()).await?.state),
        None => None,
    })
}

async fn read(
    facts: &Facts,
    period: Duration,
    reported: Option<Verdict>,
) -> Result<Verdict, ReadError> {
    let of_manager = of_manager(facts).await?;
    // This includes the failures of its clients.
    let health = facts.health().await?;

    // Another process may answer on the port of a service that has failed. If the service was taken
    // away on purpose, that process is its successor.
    let has_successor = health.is_some_and(|health| health.is_up);
    match of_manager {
        Some(Verdict::Removed(_)) if has_successor => {}
        Some(Verdict::Removed(why)) => {
            let absence = hale_host::boot::absence(facts.target());
            return Ok(absence.map_or(Verdict::Removed(why), Verdict::Fails));
        }
        Some(verdict) => return Ok(verdict),
        None => {}
    }
    if let Some(failure) = health.and_then(|health| health.error_message()) {
        return Ok(Verdict::Fails(format!("it still fails: {failure}")));
    }
    if let Some(verdict) = reported {
        return Ok(verdict);
    }

    // An empty database passes every check, so only a person can tell when this has ended.
    if let Some(point) = snapshots::lost_volume(facts).await? {
        let point = redact::text(&point.to_string_lossy()).into_owned();
        let why = format!("it runs without its data, because {point} is no longer mounted");
        return Ok(Verdict::Removed(why));
    }

    let name = facts.target().text("name").unwrap_or_default();
    if served::is_in_doubt(name) {
        let why = "its clients are not served as they used to be";
        return Ok(Verdict::Doubtful(why.into()));
    }
    Ok(match served::has_served_within(name, period) {
        Some(true) => Verdict::Serves,
        Some(false) | None => Verdict::Works,
    })
}

/// Returns what systemd holds against a service.
fn of_unit(unit: &Unit) -> Option<Verdict> {
    let name = &unit.name;
    if unit.loops_behind_socket() && !unit.is_down() {
        return Some(Verdict::Doubtful(format!(
            "{name} has just failed several times"
        )));
    }
    if unit.is_job || unit.is_active {
        return None;
    }
    if unit.is_changing {
        let state = &unit.active_state;
        return Some(Verdict::Doubtful(format!("{name} is {state}")));
    }

    // A socket or a timer starts an idle unit again.
    let is_idle = unit.active_state == "inactive";
    let is_triggered = !unit.triggered_by.is_empty();
    match (unit.load_state.as_str(), unit.unit_file_state.as_str()) {
        ("not-found", _) => Some(Verdict::Removed(format!("{name} was removed"))),
        ("masked", _) => Some(Verdict::Removed(format!("{name} was masked"))),
        _ if !is_idle => Some(Verdict::Fails(format!("{name} has failed"))),
        _ if is_triggered => None,
        (_, "enabled") => Some(Verdict::Fails(format!("{name} is stopped"))),
        _ => Some(Verdict::Removed(format!(
            "{name} is stopped and not enabled"
        ))),
    }
}

/// Returns what Supervisor or pm2 holds against a service.
fn of_program(name: &str, state: State) -> Option<Verdict> {
    match state {
        State::Running | State::Finished => None,
        State::Starting => Some(Verdict::Doubtful(format!("{name} is starting"))),
        State::Stopped => Some(Verdict::Removed(format!("{name} was stopped"))),
        State::Down | State::Looping => Some(Verdict::Fails(format!("{name} is down"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::Target;
    use std::net::TcpListener;
    use std::sync::Arc;

    #[test]
    fn a_unit_that_is_down_fails_unless_it_is_idle_or_was_taken_away() {
        let verdict = |load: &str, active: &str, file: &str, triggers: &[&str]| {
            let mut unit = Unit::default();
            unit.name = "mill.service".into();
            unit.load_state = load.into();
            unit.active_state = active.into();
            unit.unit_file_state = file.into();
            unit.is_active = active == "active";
            unit.triggered_by = triggers.iter().map(|name| (*name).into()).collect();
            match of_unit(&unit) {
                None => "clear",
                Some(Verdict::Fails(_)) => "fails",
                Some(Verdict::Removed(_)) => "removed",
                Some(_) => "other",
            }
        };
        let socket = ["mill.socket"];
        assert_eq!(verdict("loaded", "active", "enabled", &[]), "clear");
        assert_eq!(verdict("loaded", "inactive", "static", &socket), "clear");
        assert_eq!(verdict("loaded", "failed", "static", &socket), "fails");
        assert_eq!(verdict("loaded", "inactive", "enabled", &[]), "fails");
        assert_eq!(verdict("loaded", "inactive", "disabled", &[]), "removed");
        assert_eq!(verdict("not-found", "inactive", "", &[]), "removed");
    }

    #[tokio::test]
    async fn a_service_works_only_while_its_check_passes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut target = Target::default();
        let checks = serde_json::json!([{ "tcp": address }]);
        target.settings.insert("name".into(), "mill".into());
        target.settings.insert("health_checks".into(), checks);
        let verdict = async |reported| {
            let facts = Facts::new(target.clone(), Arc::default());
            of(&facts, Duration::from_secs(60), reported).await
        };

        assert_eq!(verdict(None).await, Verdict::Works);
        let program = Verdict::Fails("its check flour still fails".into());
        assert_eq!(verdict(Some(program.clone())).await, program);
        drop(listener);
        assert!(matches!(verdict(None).await, Verdict::Fails(_)));
    }
}
