//! Examines a service now: asks its runtime, repeats its checks and probes, and lets its monitor judge.

use crate::facts::unit::Unit;
use crate::facts::{Facts, health, snapshots};
use hale_host::manager::{Managed, State};
use hale_host::{ReadError, proc};
use hale_model::diagnosis::Verdict;
use hale_model::{Timestamp, redact};
use hale_monitor::{Failure, FailureKind, Observation, Report, Source};

/// What a runtime holds against a service.
type Objection = Option<(Source, String)>;

/// Returns the verdict on a service. Only the clients after `since` count as served.
pub async fn of(facts: &Facts, since: Timestamp) -> Verdict {
    let verdict = Box::pin(read(facts, since)).await;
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

async fn read(facts: &Facts, since: Timestamp) -> Result<Verdict, ReadError> {
    let mut runtime = of_runtime(facts).await?;

    // Another process may answer on the port of a service that has failed. If the service was taken
    // away on purpose, that process is its successor.
    if let Some((Source::Stopped, _)) = runtime {
        let has_successor = facts.health().await?.is_some_and(|health| health.is_up);
        let absence = hale_host::boot::absence(facts.target()).map(|why| (Source::Runtime, why));
        runtime = absence.or(runtime).filter(|_| !has_successor);
    }

    // A suspended process keeps its port, and the kernel accepts connections for it.
    if runtime.is_none() && is_suspended(facts).await? {
        runtime = Some((Source::Suspended, "a signal has suspended it".into()));
    }

    let report = examine(facts, runtime).await?;
    let is_repeated = report
        .fault()
        .is_some_and(|fault| !matches!(fault.source, Source::Runtime | Source::Sensor));
    let verdict = match report.verdict(since) {
        Verdict::Fails(why) if is_repeated => Verdict::Fails(format!("it still fails: {why}")),
        verdict => verdict,
    };

    // An empty database passes every check, so only a person can tell when this has ended.
    if report.fault().is_none()
        && let Some(point) = snapshots::lost_volume(facts).await?
    {
        let point = redact::text(&point.to_string_lossy()).into_owned();
        let why = format!("it runs without its data, because {point} is no longer mounted");
        return Ok(Verdict::Removed(why));
    }
    Ok(verdict)
}

/// Returns whether all processes of a service are suspended, or the main one of its unit.
async fn is_suspended(facts: &Facts) -> Result<bool, ReadError> {
    let main = facts
        .unit()
        .await?
        .and_then(|unit| i32::try_from(unit.main_pid).ok());
    let is_main_suspended =
        main.is_some_and(|pid| pid > 0 && proc::of(pid).stat().is_ok_and(|own| own.is_suspended()));
    Ok(is_main_suspended || facts.service().await?.is_some_and(|own| own.is_suspended))
}

/// Returns the monitor's report, given what the runtime has just said.
pub(crate) async fn examine(facts: &Facts, runtime: Objection) -> Result<Report, ReadError> {
    let observe =
        |(source, why)| Observation::new(source, "", Some(Failure::new(FailureKind::Other, why)));
    Box::pin(health::examine(facts, runtime.map(observe))).await
}

pub(crate) async fn of_runtime(facts: &Facts) -> Result<Objection, ReadError> {
    Ok(match Managed::with_manager(facts.target()) {
        Some(Managed::Unit(_)) => facts.unit().await?.and_then(of_unit),
        Some(Managed::Container(_)) => (facts.container().await?)
            .filter(|container| !container.is_up())
            .map(|_| {
                (
                    Source::Transition,
                    "its container is not running and healthy".into(),
                )
            }),
        Some(program) => of_program(program.name(), Box::pin(program.status()).await?.state),
        None => None,
    })
}

/// Returns what systemd holds against a service.
fn of_unit(unit: &Unit) -> Objection {
    let name = &unit.name;
    if unit.loops_behind_socket() && !unit.is_down() {
        return Some((
            Source::Transition,
            format!("{name} has just failed several times"),
        ));
    }
    if unit.is_job || unit.is_active {
        return None;
    }
    if unit.is_changing {
        let state = &unit.active_state;
        return Some((Source::Transition, format!("{name} is {state}")));
    }

    // A socket or a timer starts an idle unit again.
    let is_idle = unit.active_state == "inactive";
    let is_triggered = !unit.triggered_by.is_empty();
    match (unit.load_state.as_str(), unit.unit_file_state.as_str()) {
        ("not-found", _) => Some((Source::Stopped, format!("{name} was removed"))),
        ("masked", _) => Some((Source::Stopped, format!("{name} was masked"))),
        _ if !is_idle => Some((Source::Runtime, format!("{name} has failed"))),
        _ if is_triggered => None,
        (_, "enabled") => Some((Source::Runtime, format!("{name} is stopped"))),
        _ => Some((
            Source::Stopped,
            format!("{name} is stopped and not enabled"),
        )),
    }
}

/// Returns what Supervisor or pm2 holds against a service.
fn of_program(name: &str, state: State) -> Objection {
    match state {
        State::Running | State::Finished => None,
        State::Starting => Some((Source::Transition, format!("{name} is starting"))),
        State::Stopped => Some((Source::Stopped, format!("{name} was stopped"))),
        State::Down | State::Looping => Some((Source::Runtime, format!("{name} is down"))),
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
                Some((Source::Runtime, _)) => "fails",
                Some((Source::Stopped, _)) => "removed",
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
        let resources = Arc::new(crate::facts::Resources::default());

        let verdict = async || {
            let facts = Facts::new(target.clone(), Arc::clone(&resources));
            of(&facts, Timestamp::default()).await
        };
        let run_program = |failure| {
            let observation = Observation::new(Source::Sensor, "flour", failure);
            resources
                .monitoring
                .take("mill", hale_monitor::Input::Observed(observation));
        };

        assert_eq!(verdict().await, Verdict::Works);
        run_program(Some(Failure::new(
            FailureKind::Other,
            "its check flour fails",
        )));
        assert_eq!(
            verdict().await,
            Verdict::Fails("its check flour fails".into())
        );
        run_program(None);
        drop(listener);
        assert!(matches!(verdict().await, Verdict::Fails(_)));
    }
}
