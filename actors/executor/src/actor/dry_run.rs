//! Describes what a playbook would do, without changing anything.

use super::rehearsal::Rehearsal;
use super::shared::Shared;
use crate::error::Error;
use crate::journal::Phase;
use crate::run::Setup;
use hale_model::{Digest, LogLine, Plan};
use hale_playbooks::language::{Action, Step};
use hale_playbooks::steps::Preview;
use hale_playbooks::{Expr, flow};
use serde::Serialize;
use serde_json::{Value, json};
use std::time::Duration;

/// A dry run reports a longer `wait` check without waiting, because the caller is blocked.
const MAX_DRY_RUN_WAIT: Duration = Duration::from_secs(5);

/// The result of a dry run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DryRun {
    /// The plan with its parameters.
    pub plan: Plan,
    /// The plan's digest.
    pub plan_digest: Digest,
    /// The results of the read-only pre-checks.
    pub checks: Vec<LogLine>,
    /// The steps that would run, in order.
    pub steps: Vec<DryStep>,
}

/// A check or step that was not run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DryStep {
    /// Its phase.
    pub phase: Phase,
    /// Its name.
    pub name: String,
    /// Its type.
    pub kind: String,
    /// Its templates, rendered where possible and with secrets masked.
    pub texts: Vec<String>,
    /// The SQL statement, for a query step.
    pub query: Option<String>,
    /// The condition under which it runs.
    pub when: Option<String>,
}

/// Performs the read-only checks that `may_run` allows, and describes the rest of the plan.
pub(super) async fn describe(
    shared: &Shared,
    setup: &Setup,
    may_run: impl Fn(&Step) -> bool,
) -> Result<DryRun, Error> {
    let (playbook, plan) = (&setup.playbook, setup.intent.plan.clone());
    let mut rehearsal = Rehearsal::new(shared, setup);
    let (mut checks, mut steps) = (Vec::<LogLine>::new(), vec![]);
    let mut left = vec![];
    for check in &playbook.pre_execution_checks {
        let is_long =
            matches!(check.action, Action::Wait(ref wait) if wait.duration > MAX_DRY_RUN_WAIT);
        if is_long || check.may_change() || !may_run(check) || reads_any(check, &left) {
            steps.push(describe_step(Phase::PreChecks, check, &rehearsal.env));
            left.push(check);
        } else {
            checks.push(rehearsal.perform(check, check.timeout, false).await);
        }
    }
    if let Some(service) = &plan.service {
        let mask = shared.tools.resources.known_good.mask(service).await;
        for check in &mut checks {
            mask.apply_to_value(&mut check.result);
        }
    }
    let parts = [
        (Phase::Steps, &playbook.steps),
        (Phase::Verification, &playbook.verification),
        (Phase::Rollback, &playbook.rollback),
    ];
    for (phase, part) in parts {
        steps.extend(
            part.iter()
                .map(|step| describe_step(phase, step, &rehearsal.env)),
        );
    }
    Ok(DryRun {
        plan_digest: crate::plan::digest(&plan)?,
        plan,
        checks,
        steps,
    })
}

/// Returns whether a check reads the result of one of the others.
fn reads_any(check: &Step, others: &[&Step]) -> bool {
    let mut reads = flow::of_result(check, None);
    if let Action::Condition(step) = &check.action {
        reads.extend(step.condition.paths());
    }
    reads.extend(check.when.iter().chain(&check.expect).flat_map(Expr::paths));
    let is_read = |other: &&Step| reads.iter().any(|path| flow::is_result_of(path, other));
    others.iter().any(is_read)
}

fn describe_step(phase: Phase, step: &Step, env: &hale_playbooks::Env) -> DryStep {
    let env = crate::review::with_masked_secrets(step, env);
    let rendered = |t: &hale_playbooks::Template| match t.render(&env) {
        Ok(Value::String(text)) => text,
        Ok(other) => other.to_string(),
        // It needs the result of a step that has not run.
        Err(_) => t.as_str().to_owned(),
    };
    DryStep {
        phase,
        name: step.name.clone(),
        kind: step.action.kind().into(),
        texts: match step.action.preview() {
            Preview::Condition(condition) => vec![format!("`{condition}` must hold")],
            Preview::Description => vec![crate::review::resolve(step, &env).does],
            Preview::Templates | Preview::Query(_) => {
                redacted(step.action.templates().into_iter().map(rendered).collect())
            }
        },
        query: match step.action.preview() {
            Preview::Query(query) => Some(query.to_owned()),
            _ => None,
        },
        when: step.when.as_ref().map(|w| w.as_str().to_owned()),
    }
}

/// Redacts the texts as one argument list, in which an option identifies the secret after it.
fn redacted(texts: Vec<String>) -> Vec<String> {
    serde_json::from_value(hale_model::redact::value(json!(texts))).unwrap_or_default()
}
