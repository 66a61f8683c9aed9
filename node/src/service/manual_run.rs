//! Manual runs and dry runs of a playbook.

use super::NodeState;
use hale_api::{PlannedStep, Problem, RunRequest, RunView};
use hale_executor::actor::{DryRun, Manual, ManualAnswer, Message, Start};
use hale_executor::journal::Phase;
use hale_model::access::{Caller, scope_refusal};
use hale_model::{ApprovalId, PlaybookName, ServiceName, StepStatus};
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;

/// Timeout for the executor's response. A dry run performs the read-only checks.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(25);
/// How long the response waits for an approval request to reach the ledger.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Plans a playbook and returns the plan. Unless it is a dry run, starts it, or requests approval
/// where a policy applies.
pub(crate) async fn run(
    n: &NodeState,
    caller: &Caller,
    name: PlaybookName,
    request: RunRequest,
) -> Result<RunView, Problem> {
    let library = n.library.snapshot();
    let unknown = || Problem::not_found("playbook", &name, "hale playbook ls");
    let playbook = library.get(&name).and_then(|loaded| loaded.playbook.get());
    let playbook = playbook.ok_or_else(unknown)?;
    let declared = &playbook.services;
    let manual = |start| Manual {
        playbook: name.clone(),
        incident: request.incident.clone(),
        service: request.service.clone(),
        params: request.params.clone(),
        start,
        actor: caller.actor.clone(),
    };
    let check_scope = |service| match n
        .consensus
        .read_stale(|l| l.covers(&caller.scope, Some(&n.host), service))
    {
        true => Ok(()),
        false => Err(Problem::forbidden(scope_refusal(
            &caller.actor,
            &caller.scope,
            Some(&n.host),
            service,
        ))),
    };
    // Planning already runs the read-only checks.
    check_scope(request.service.as_ref().or(caller.scope.services.first()))?;
    let planned_run = match call_executor(n, manual(Start::DryRun)).await? {
        ManualAnswer::DryRun(planned_run) => *planned_run,
        _ => return Err(unexpected()),
    };
    let service = planned_run.plan.service.clone();
    let is_host_wide = planned_run.plan.scope.service().is_none();
    // Naming a service does not limit a playbook that is neither for it nor leased on it.
    let is_declared = |service: &ServiceName| declared.iter().any(|s| s == service.as_str());
    check_scope(service.as_ref().filter(|s| !is_host_wide || is_declared(s)))?;
    let mut view = view(planned_run, &name);
    let given = request.params.keys();
    (view.warnings).extend(given.filter_map(|param| playbook.obsolete_warning(param)));
    if request.dry_run {
        return Ok(view);
    }
    for warning in &view.warnings {
        tracing::warn!("{warning}");
    }
    let (frozen, rule) = n
        .consensus
        .read(|l| {
            (
                l.frozen().cloned(),
                l.approval_rule(&n.host, service.as_ref(), is_host_wide),
            )
        })
        .await
        .map_err(Problem::from)?;
    if let Some(freeze) = frozen {
        let why = format!(
            "cannot run the playbook: remediation was frozen by {}: {}",
            freeze.by, freeze.reason
        );
        return Err(Problem::refused(why, "hale thaw"));
    }
    let start = rule.map_or(Start::Now, |_| Start::AfterApproval);
    if start == Start::AfterApproval {
        let node = n.consensus.node();
        let room = n.consensus.read_stale(|l| l.check_room_to_ask(&node));
        room.map_err(|refusal| {
            let why = format!("cannot request approval: {refusal}");
            Problem::refused(
                why,
                "`hale approve` lists the open requests; approve or deny some",
            )
        })?;
    }
    match call_executor(n, manual(start)).await? {
        ManualAnswer::Requested { approval, plan } => {
            wait_for_request(n, &approval).await?;
            view.plan_digest = plan
                .digest()
                .map_err(|e| Problem::internal(e.to_string()))?;
            view.plan = *plan;
            view.dry_run = false;
            view.next = format!("an approver runs `hale approve {approval}`");
            view.approval = Some(approval);
            Ok(view)
        }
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

/// Waits until the ledger has a request that the executor submits.
async fn wait_for_request(n: &NodeState, id: &ApprovalId) -> Result<(), Problem> {
    let mut events = n.consensus.subscribe();
    let arrived = async {
        while n.consensus.read_stale(|l| l.approval(id).is_none()) {
            if matches!(events.recv().await, Err(RecvError::Closed)) {
                return;
            }
        }
    };
    tokio::time::timeout(REQUEST_TIMEOUT, arrived)
        .await
        .map_err(|_| {
            Problem::unavailable(
                format!("the ledger has not accepted approval request {id}"),
                "`hale approve` lists it if it arrives; `hale audit tail` shows a refusal",
            )
        })
}

async fn call_executor(n: &NodeState, manual: Manual) -> Result<ManualAnswer, Problem> {
    let message = |reply| Message::RunManual(Box::new(manual), reply);
    match n.slots.executor.call(DRY_RUN_TIMEOUT, message).await {
        Some(Ok(response)) => Ok(response),
        Some(Err(why)) => Err(Problem::refused(
            why,
            "`hale playbook show NAME` lists its parameters and the programs that it needs",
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
        if does.is_empty() {
            does.clone_from(&step.kind);
        }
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
        warnings: vec![],
        next: format!("hale playbook run {name}"),
    }
}
