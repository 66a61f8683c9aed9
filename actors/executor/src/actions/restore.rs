//! `restore`: undoes changes to a service from its snapshots. No file content enters its result or
//! the journal: the rejected version is kept in the data directory, also for the rollback.

mod packages;

use super::attempt::blocking;
use super::service::config_test;
use super::{Attempt, Context, Tools, Tried, now, path, text, undo};
use crate::actions::ActionError::{self, Failed, Invalid, Refused};
use crate::run::ActionResult;
use hale_facts::facts::restore::reverts;
use hale_host::container::Replacement;
use hale_model::change::Part;
use hale_model::{Digest, ServiceName, StepStatus, Timestamp};
use hale_playbooks::Env;
use hale_playbooks::facts::FACTS;
use hale_playbooks::steps::restore::RestoreStep;
use hale_playbooks::steps::service::{ServiceOperation, ServiceStep};
use hale_snapshots::known_good::{Goal, Revert};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// Whether a state of a path is remembered as rejected, and since when.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    service: ServiceName,
    fingerprint: Digest,
    rejected_at: Option<Timestamp>,
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &RestoreStep) -> Tried {
    let (name, env) = (&attempt.perform.step.name, attempt.env);
    let (service, mut reverts) =
        Box::pin(select(attempt.tools, attempt.context, name, step, env)).await?;
    let (store, owner) = (attempt.tools.resources.known_good.clone(), service.clone());
    let keep = move || {
        let kept = reverts
            .iter_mut()
            .try_for_each(|revert| revert.keep(&store, &owner));
        kept.map(|()| reverts)
            .map_err(|e| Failed(format!("failed to keep the rejected version: {e}")))
    };
    let reverts = blocking(keep).await?;
    attempt
        .remember(undo::State::Restoring(reverts.clone()))
        .await?;
    // Directories and permissions come first, because the files may need them.
    for revert in reverts.iter().rev() {
        if let (Goal::Tree(_) | Goal::Packages(_) | Goal::Image(_), Some(back)) =
            (&revert.goal, revert.reversal())
        {
            attempt
                .remember(undo::State::Version(Box::new(back)))
                .await?;
            Box::pin(switch(attempt, revert.clone())).await?;
        } else {
            Box::pin(path::revert::apply(attempt, &service, revert)).await?;
        }
    }
    let mut rejected = vec![];
    if reverts.iter().all(|revert| !revert.is_reversal) {
        Box::pin(reject(attempt, &service, &reverts)).await?;
        rejected = path::revert::copies(attempt);
    }
    let done = Vec::from_iter(reverts.iter().map(|revert| revert.description.as_str()));
    let mut message = format!("done: {}", done.join("; "));
    if !rejected.is_empty() {
        message += &format!("; the rejected version is kept as {}", rejected.join(", "));
    }
    let safety = env.get(FACTS).map(|all| &all["restore"]["safety"]);
    let can_reapply = reverts
        .iter()
        .any(|revert| !revert.is_reversal && revert.reversal().is_some());
    let result = json!({
        "changed": true, "count": reverts.len(), "rejected": rejected, "safety": safety,
        "can_reapply": can_reapply, "done": done,
    });
    let store = attempt.tools.resources.known_good.clone();
    let note = move || {
        reverts
            .iter()
            .for_each(|revert| store.set_undone(&service, revert));
        Ok(ActionResult::success(result, message))
    };
    blocking(note).await
}

/// Remembers what has been undone, and tests the result.
async fn reject(
    attempt: &Attempt<'_>,
    service: &ServiceName,
    reverts: &[Revert],
) -> Result<(), ActionError> {
    let state = |fingerprint, rejected_at| State {
        service: service.clone(),
        fingerprint,
        rejected_at,
    };
    let known = attempt.tools.resources.known_good.rejections(service);
    let signatures = attempt
        .env
        .get(FACTS)
        .and_then(|all| Vec::<Digest>::deserialize(&all["restore"]["signatures"]).ok());
    let mut keys = signatures.unwrap_or_default();
    for revert in reverts {
        keys.push(revert.fingerprint);
        // A rollback leaves this, so that the next plan goes further back.
        set(attempt, state(revert.attempt(), Some(now()))).await?;
    }
    for key in keys {
        let [previous, wanted] = [known.get(&key).copied(), Some(now())]
            .map(|at| undo::State::Rejection(state(key, at)));
        attempt.change(previous, wanted).await?;
    }
    // The test takes its options from the unit, which systemd has not read again yet.
    let has = |part| reverts.iter().any(|revert| revert.part == part);

    // A failed test would bring the rejected release back, which the undo of a deploy never does.
    let is_undo = (attempt.env.get(FACTS)).is_some_and(|all| all["restore"]["deploy"].is_string());
    if has(Part::Configuration) && !has(Part::Definition) && !is_undo {
        Box::pin(validate(attempt)).await?;
    }
    Ok(())
}

/// Moves a tree, a package or a container to the goal of a revert.
pub(super) async fn switch(attempt: &Attempt<'_>, revert: Revert) -> Result<bool, ActionError> {
    match &revert.goal {
        Goal::Packages(all) => packages::switch(attempt, &revert, all).await.map(|()| true),
        Goal::Image(id) => {
            let target = crate::facts::target(attempt.env);
            let store = attempt.tools.resources.known_good.clone();
            let service = target.text("name").and_then(|n| ServiceName::new(n).ok());
            let latest =
                blocking(move || Ok(service.and_then(|it| store.latest(&it).ok()?))).await?;
            let known = latest.as_ref().and_then(|it| it.container_with(id));
            let name = target.text("container").unwrap_or_default();
            let tag = latest.as_ref().and_then(|it| it.image_name());
            Box::pin(Replacement::apply(name, id, known, tag)).await?;
            Ok(true)
        }
        _ => {
            let store = attempt.tools.resources.known_good.clone();
            path::with_protected(attempt, move |protected| {
                let delta = revert
                    .steps(&store)
                    .map_err(|e| Failed(format!("failed to read the list of files: {e}")))?;
                path::tree::Switch {
                    root: &revert.path,
                    objects: store.objects(),
                    protected,
                }
                .apply(&delta)
            })
            .await
        }
    }
}

/// Returns the reverts that a step names, if their files are still as they were when it was planned.
pub(super) async fn select(
    tools: &Tools,
    context: &Context,
    name: &str,
    step: &RestoreStep,
    env: &Env,
) -> Result<(ServiceName, Vec<Revert>), ActionError> {
    let facts = crate::facts::about(env, &tools.resources);
    let service = facts
        .target()
        .text("name")
        .and_then(|name| ServiceName::new(name).ok());
    let service =
        service.ok_or_else(|| Invalid("a restore needs a service; use `--service`".into()))?;
    let actions = serde_json::from_value::<Vec<String>>(step.actions.render(env)?).ok();
    let actions = actions.filter(|actions| !actions.is_empty());
    let actions = actions.ok_or_else(|| Invalid("`actions` lists nothing to restore".into()))?;
    let version = text(&step.version, env)?;
    let begun = context
        .undo
        .of_step(name)
        .into_iter()
        .find_map(|state| match state {
            undo::State::Restoring(all) if Revert::version_of(&all) == version => Some(all),
            _ => None,
        });
    let possible = match begun {
        Some(all) => all,
        None => reverts(&facts, &service).await?,
    };
    let find = |action: &String| {
        possible
            .iter()
            .find(|one| one.description == *action)
            .cloned()
    };
    match actions.iter().map(find).collect::<Option<Vec<_>>>() {
        Some(chosen) if Revert::version_of(&chosen) == version => Ok((service, chosen)),
        _ => Err(Refused(format!(
            "the files of {service} have changed since the restore was planned; see `hale changes`"
        ))),
    }
}

/// Undoes the step if the product's test rejects the known good configuration too. A test that
/// cannot run leaves the verdict to the verification.
async fn validate(attempt: &Attempt<'_>) -> Result<(), ActionError> {
    let test = ServiceStep {
        operation: ServiceOperation::TestConfig,
        unit: None,
        argv: vec![],
    };
    match config_test::run(attempt, &test).await {
        Ok(tested) if tested.status != StepStatus::Success || tested.result["valid"] == false => {
            attempt.restore(&attempt.perform.step.name).await?;
            Err(Failed(format!(
                "the earlier version fails too: {}",
                tested.message
            )))
        }
        _ => Ok(()),
    }
}

pub(super) async fn set(attempt: &Attempt<'_>, state: State) -> Result<bool, ActionError> {
    let store = attempt.tools.resources.known_good.clone();
    blocking(move || Ok(store.set_rejected(&state.service, state.fingerprint, state.rejected_at)))
        .await
}
