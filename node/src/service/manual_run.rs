//! Manual runs and dry runs of a playbook.

use super::NodeState;
use hale_api::{PlannedStep, Problem, RunRequest, RunView};
use hale_executor::actor::{DryRun, Manual, ManualAnswer, Message};
use hale_executor::journal::Phase;
use hale_model::{PlaybookName, StepStatus};
use std::time::Duration;

/// Timeout for the executor's response. A dry run performs the read-only checks.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(25);

/// Plans a playbook and returns the plan. Starts the run unless it is a dry run.
pub(crate) async fn run(
    n: &NodeState,
    name: PlaybookName,
    request: RunRequest,
) -> Result<RunView, Problem> {
    if n.library.snapshot().get(&name).is_none() {
        return Err(Problem::not_found("playbook", &name, "hale playbook ls"));
    }
    let manual = |dry_run| Manual {
        playbook: name.clone(),
        incident: request.incident.clone(),
        service: request.service.clone(),
        params: request.params.clone(),
        dry_run,
        by: request.by.clone(),
    };
    let planned_run = match call_executor(n, manual(true)).await? {
        ManualAnswer::DryRun(planned_run) => *planned_run,
        ManualAnswer::Started { .. } => return Err(unexpected()),
    };
    let mut view = view(planned_run, &name);
    if request.dry_run {
        return Ok(view);
    }
    let frozen = n
        .consensus
        .read(|l| l.frozen().cloned())
        .await
        .map_err(Problem::from)?;
    if let Some(freeze) = frozen {
        let why = format!(
            "cannot run the playbook: remediation was frozen by {}: {}",
            freeze.by, freeze.reason
        );
        return Err(Problem::refused(why, "hale thaw"));
    }
    match call_executor(n, manual(false)).await? {
        ManualAnswer::Started {
            execution,
            incident,
        } => {
            view.plan.execution = execution.clone();
            view.plan.incident = incident.clone();
            view.execution = Some(execution);
            view.dry_run = false;
            view.next = format!(
                "`hale leases` shows the run, and `hale audit tail` its record ({incident})"
            );
            Ok(view)
        }
        ManualAnswer::DryRun(_) => Err(unexpected()),
    }
}

async fn call_executor(n: &NodeState, manual: Manual) -> Result<ManualAnswer, Problem> {
    let message = |reply| Message::RunManual(Box::new(manual), reply);
    match n.slots.executor.call(DRY_RUN_TIMEOUT, message).await {
        Some(Ok(response)) => Ok(response),
        Some(Err(why)) => Err(Problem::refused(
            why,
            "`hale playbook show NAME` lists its parameters",
        )),
        None => Err(Problem::unavailable(
            "the executor did not respond in time",
            "retry, or check `hale status`",
        )),
    }
}

fn unexpected() -> Problem {
    Problem::new(
        hale_api::Code::Internal,
        "unexpected response from the executor",
        "hale status",
    )
}

fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::PreChecks => "pre_check",
        Phase::Steps => "step",
        Phase::Verification => "verification",
        Phase::Rollback => "rollback",
    }
}

fn view(planned_run: DryRun, name: &PlaybookName) -> RunView {
    let checked = planned_run.checks.iter().map(|line| PlannedStep {
        phase: "pre_check".into(),
        name: line.step.clone(),
        kind: line.kind.clone(),
        does: match line.status {
            StepStatus::Success => format!("passes now: {}", line.message),
            StepStatus::Skipped => "does not apply now".into(),
            _ => format!("FAILS now: {}", line.message),
        },
        status: Some(line.status),
        conditional: false,
    });
    let planned = planned_run.steps.iter().map(|step| {
        let mut does = step
            .query
            .iter()
            .chain(&step.texts)
            .cloned()
            .collect::<Vec<_>>()
            .join(" · ");
        if let Some(when) = &step.when {
            does = format!("if {when}: {does}");
        }
        PlannedStep {
            phase: phase(step.phase).into(),
            name: step.name.clone(),
            kind: step.kind.clone(),
            does,
            status: None,
            conditional: step.when.is_some(),
        }
    });
    RunView {
        steps: checked.chain(planned).collect(),
        plan: planned_run.plan,
        plan_digest: planned_run.plan_digest,
        dry_run: true,
        execution: None,
        approval: None,
        next: format!("hale playbook run {name}"),
    }
}
