//! Journals the state of a unit before a step of any type starts or stops it, and restores it.
//!
//! | Before the step | Before the files are restored | Afterwards |
//! | --- | --- | --- |
//! | inactive | stop | |
//! | failed, or in a restart loop | stop | start, which may fail again |
//! | active, and the step stops it | | start |
//! | active, and the step restarts it | | restart, unless its configuration test fails |

use super::{Attempt, command, service, systemd_unit, undo};
use crate::actions::ActionError::{self, Failed, Refused};
use crate::journal::Phase;
use crate::run::rollback::running_state::{Verb, controls, final_key, name_of};
use hale_host::systemd::{self, Operation};
use hale_host::work::hazard;
use hale_host::{Properties, Systemd, proc};
use hale_model::StepStatus;
use hale_playbooks::Template;
use hale_playbooks::effects::Target;
use hale_playbooks::steps::service::{ServiceOperation, ServiceStep};
use hale_playbooks::steps::systemd_unit::UnitOperation;
use serde::{Deserialize, Serialize};

/// The state to which a rollback returns a service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    name: String,
    goal: Goal,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Goal {
    Stopped {
        was_failing: bool,
    },
    /// A unit that stayed stopped would look as if an operator had stopped it.
    Failing,
    Started,
    Restarted,
    /// It is no unit, or systemd did not report its state.
    Unknown,
}

/// Journals the state of the services that the step is about to start or stop.
pub(super) async fn remember(attempt: &Attempt<'_>) -> Result<(), ActionError> {
    if attempt.perform.phase != Phase::Steps {
        return Ok(());
    }
    let step = &attempt.perform.step;
    for (verb, target) in controls(step, &attempt.perform.env) {
        let name = name_of(&target).to_owned();
        let shown = match target {
            Target::Unit(_) if systemd::is_booted() => show(attempt, &name).await.ok(),
            _ => None,
        };
        let Some(goal) = shown.map_or(Some(Goal::Unknown), |shown| goal_of(verb, &shown)) else {
            continue;
        };
        // The state before the run's first step on a unit decides how the unit ends up.
        let is_it = |state: &_| matches!(state, undo::State::Running(known) if known.name == name);
        let is_first = !attempt.context.undo.contains(is_it);
        let (key, goal) = match goal {
            Goal::Stopped { was_failing } => {
                let was_failing = was_failing && is_first;
                (step.name.clone(), Goal::Stopped { was_failing })
            }
            _ if is_first => (final_key(&step.name), goal),
            _ => continue,
        };
        attempt
            .remember_as(key, undo::State::Running(State { name, goal }))
            .await?;
    }
    Ok(())
}

fn goal_of(verb: Verb, shown: &Properties) -> Option<Goal> {
    let is_job = shown.get("Type") == "oneshot" && shown.get("RemainAfterExit") != "yes";
    let was_failing = shown.get("ActiveState") != "inactive";
    match (verb, is_down(shown) || is_looping(shown)) {
        (Verb::Start | Verb::Restart, true) => Some(Goal::Stopped { was_failing }),
        // A job must not run once more than it was asked to.
        _ if is_job => None,
        (Verb::Stop, true) => is_looping(shown).then_some(Goal::Failing),
        (Verb::Start, false) => None,
        (Verb::Restart, false) => Some(Goal::Restarted),
        (Verb::Stop, false) => Some(Goal::Started),
    }
}

/// Returns a service to a state. Returns whether that changed anything.
pub(super) async fn set(attempt: &Attempt<'_>, state: State) -> Result<bool, ActionError> {
    let State { name, goal } = state;
    if goal == Goal::Unknown {
        return Err(Failed(format!(
            "the earlier state of {name} is unknown, because systemd did not report it; add a \
             step that restores it to the playbook's `rollback`"
        )));
    }
    let shown = show(attempt, &name).await?;
    match goal {
        Goal::Stopped { was_failing } if !is_down(&shown) => {
            if shown.get("Type") == "oneshot" {
                return Err(Refused(format!("stopping {name} would not undo its work")));
            }
            may_interrupt(attempt, &name, &shown).await?;
            if was_failing {
                let key = final_key(attempt.perform.step.undoes.as_deref().unwrap_or_default());
                let (name, goal) = (name.clone(), Goal::Failing);
                attempt
                    .remember_as(key, undo::State::Running(State { name, goal }))
                    .await?;
            }
            apply(attempt, &name, UnitOperation::Stop).await?;
        }
        Goal::Failing if is_down(&shown) => {
            // The restored files are those on which it failed before.
            let _ = client(attempt).apply(Operation::Start, &name).await;
        }
        Goal::Started if shown.get("ActiveState") != "active" => {
            apply(attempt, &name, UnitOperation::Start).await?;
        }
        Goal::Restarted => {
            if shown.get("ActiveState") == "active" {
                accepts_its_files(attempt, &name).await?;
            }
            may_interrupt(attempt, &name, &shown).await?;
            apply(attempt, &name, UnitOperation::Restart).await?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn is_down(shown: &Properties) -> bool {
    matches!(shown.get("ActiveState"), "inactive" | "failed")
}

fn is_looping(shown: &Properties) -> bool {
    shown.get("SubState").starts_with("auto-restart")
}

/// Fails if stopping the unit would lose data or interrupt its start, which may be a crash recovery.
async fn may_interrupt(
    attempt: &Attempt<'_>,
    unit: &str,
    shown: &Properties,
) -> Result<(), ActionError> {
    let is_starting = shown.get("ActiveState") == "activating" && !is_looping(shown);
    let objection = match is_starting && shown.get("NRestarts") == "0" {
        true => Some("it is still starting".to_owned()),
        false => match hazard::of(&proc::in_unit(unit)?).await {
            Ok(found) => found.map(|hazard| hazard.to_string()),
            Err(_) if attempt.context.approved.is_some() => None,
            Err(error) => Some(error.to_string()),
        },
    };
    objection.map_or(Ok(()), |why| {
        Err(Refused(format!("{unit} was left running: {why}")))
    })
}

/// Fails if a restart would take down a unit that was running before the run.
async fn accepts_its_files(attempt: &Attempt<'_>, unit: &str) -> Result<(), ActionError> {
    let test = ServiceStep {
        operation: ServiceOperation::TestConfig,
        unit: Template::parse(unit).ok(),
        argv: vec![],
    };
    let tested = Box::pin(service::run(attempt, &test)).await?;
    match tested.status {
        StepStatus::Success => Ok(()),
        _ => Err(Refused(format!(
            "{unit} was left running, because it would not start with the restored files: {}",
            tested.message
        ))),
    }
}

fn client(attempt: &Attempt<'_>) -> Systemd {
    Systemd::new(command::runner(&attempt.stop))
}

async fn show(attempt: &Attempt<'_>, unit: &str) -> Result<Properties, ActionError> {
    const PROPERTIES: &str = "ActiveState,SubState,Type,RemainAfterExit,NRestarts";
    let unit = systemd_unit::checked_name(unit)?;
    let shown = client(attempt).show_one(unit, PROPERTIES).await;
    shown.map_err(|e| Failed(format!("failed to read the state of {unit}: {e}")))
}

async fn apply(
    attempt: &Attempt<'_>,
    unit: &str,
    operation: UnitOperation,
) -> Result<(), ActionError> {
    let expected = (operation != UnitOperation::Stop).then_some("active");
    let done = systemd_unit::operate(attempt, unit, operation, expected).await?;
    match done.status {
        StepStatus::Success => Ok(()),
        _ => Err(Failed(done.message)),
    }
}
