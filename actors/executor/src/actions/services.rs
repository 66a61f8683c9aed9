//! `services`: starts or restarts services in order, whatever runs them.

use super::service::{by_command, by_unit};
use super::{Attempt, Tried, command, process, systemd_unit};
use crate::actions::ActionError::{Invalid, Refused};
use crate::run::ActionResult;
use hale_facts::facts::Facts;
use hale_host::container::State;
use hale_host::manager::Control;
use hale_host::unit::shutdown;
use hale_host::{Systemd, proc};
use hale_model::{ServiceName, StepStatus};
use hale_playbooks::steps::services::{ServicesOperation, ServicesStep};
use hale_playbooks::steps::systemd_unit::UnitOperation;
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// How long a service may take to respond before the next one follows anyway.
const READY_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(attempt: &Attempt<'_>, step: &ServicesStep) -> Tried {
    let names = step.services(attempt.env);
    let names = names
        .ok_or_else(|| Invalid("`names` must be a service, or a list of at most 16".into()))?;

    // An unknown name must not leave a stack half restarted.
    let own = crate::facts::about(attempt.env, &attempt.tools.resources);
    let mut services = vec![];
    for (operation, name) in &names {
        let unknown = || {
            Invalid(format!(
                "this host has no service `{name}`; see `hale discover`"
            ))
        };
        let service = own
            .of_service(name)
            .or_else(|| step.is_unit(name).then(|| of_unit(&own, name)));
        services.push((*operation, service.ok_or_else(unknown)?));
    }

    for (at, (operation, service)) in services.iter().enumerate() {
        if attempt.stop.is_requested() {
            return Ok(ActionResult::interrupted());
        }
        let done = Box::pin(control(attempt, service, *operation)).await?;
        if done.status != StepStatus::Success {
            return Ok(done);
        }
        if at + 1 < services.len() {
            await_response(attempt, service).await;
        }
    }

    let listed = Vec::from_iter(names.iter().map(|(_, name)| name.as_str())).join(", then ");
    Ok(ActionResult::success(
        json!({"count": names.len()}),
        format!("done: {listed}"),
    ))
}

/// Returns the facts about a unit that is no watched service.
fn of_unit(facts: &Facts, unit: &ServiceName) -> Facts {
    let mut target = hale_host::Target::default();
    for key in ["name", "unit"] {
        target.settings.insert(key.into(), unit.as_str().into());
    }
    facts.about(target)
}

async fn control(attempt: &Attempt<'_>, facts: &Facts, operation: ServicesOperation) -> Tried {
    let target = facts.target();
    let name = target.text("name").unwrap_or_default();
    let is_running = facts.service().await?.is_some_and(|own| own.is_running);
    if operation == ServicesOperation::Start && is_running {
        return Ok(ActionResult::success(json!({}), format!("{name} runs")));
    }

    match Box::pin(Control::of(target)).await? {
        Some(Control::Unit(unit)) => Box::pin(control_unit(attempt, &unit, operation)).await,
        Some(_) if operation == ServicesOperation::Reload => Err(Refused(format!(
            "{name} has no unit, so it cannot be reloaded"
        ))),
        Some(Control::Command(argv)) => Box::pin(control_by_command(attempt, facts, argv)).await,
        None => Err(Refused(format!(
            "{name} has no `unit`, `restart_command` or container that Hale may restart"
        ))),
    }
}

async fn control_unit(attempt: &Attempt<'_>, unit: &str, operation: ServicesOperation) -> Tried {
    let verb = match operation {
        ServicesOperation::Start => UnitOperation::Start,
        ServicesOperation::Reload => UnitOperation::Reload,
        _ => UnitOperation::Restart,
    };
    let standstill = shutdown::until_motionless(|| proc::in_unit(unit));
    let mut job = Box::pin(by_unit(attempt, unit.to_owned(), verb, None));

    tokio::select! {
        done = &mut job => done,
        () = standstill, if operation == ServicesOperation::ForceRestart => {
            // If this fails, the step runs into its timeout.
            let _ = Systemd::new(command::runner(&attempt.stop)).kill(unit).await;
            job.await
        }
    }
}

/// Runs a restart command. As with a unit, a container that hangs and then does nothing is killed early, unless
/// it declares how long its stop may take.
async fn control_by_command(attempt: &Attempt<'_>, facts: &Facts, argv: Vec<String>) -> Tried {
    // The team's own command may have other things to do.
    let is_plain = !facts.target().settings.contains_key("restart_command");
    let container = facts.container().await.ok().flatten();
    let container = container.filter(|own| is_plain && !own.has_stop_timeout);
    let main = container.and_then(|own| process::read(own.pid));
    let is_hung = main.is_some() && Box::pin(systemd_unit::is_hung(attempt, facts)).await;

    let mut job = Box::pin(by_command(attempt, argv));
    tokio::select! {
        done = &mut job => done,
        () = Box::pin(until_container_is_stuck(facts)), if is_hung => {
            // If this fails, the engine kills it after its own timeout.
            let kill = process::send(Vec::from_iter(main), json!({}), "KILL", Duration::ZERO, false);
            let _ = Box::pin(kill).await;
            job.await
        }
    }
}

/// Returns once the engine has begun to stop a container, and its processes have then done nothing.
async fn until_container_is_stuck(facts: &Facts) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let current = facts.about(facts.target().clone());
        if let Ok(Some(own)) = current.container().await
            && (own.may_be_stopped || own.state == State::Stopping)
            // Without a control group of its own, only its first process would be seen.
            && own.contains(proc::of(own.pid)) == Ok(true)
        {
            return shutdown::until_motionless(|| own.pids()).await;
        }
    }
}

/// Gives a service time to come up, because the next one may connect to it only once.
async fn await_response(attempt: &Attempt<'_>, service: &Facts) {
    let deadline = Instant::now() + READY_TIMEOUT;
    while Instant::now() < deadline && !attempt.stop.is_requested() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let facts = service.about(service.target().clone());
        if facts
            .health()
            .await
            .is_ok_and(|health| health.is_none_or(|health| health.is_up))
        {
            return;
        }
    }
}
