//! Manual runs, proposed runs and dry runs of a playbook.

use super::run_permission::{self, Restrictions};
use super::{NodeState, timed_out};
use hale_api::{PlannedStep, Problem, Reply, RunRequest, RunView};
use hale_executor::actor::{Draft, DryRun, Manual, ManualAnswer, Message, Start};
use hale_executor::journal::Phase;
use hale_model::access::{AccessEvent, Caller};
use hale_model::briefing::reasons::NEVER_TESTED;
use hale_model::{ApprovalId, PlaybookName, StepStatus};
use ractor::RpcReplyPort;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;

/// Timeout for the executor's response. A dry run performs the read-only checks.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(25);
/// How long the response waits for an approval request to reach the ledger.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The most bytes of parameters that fit into the audit entry of a dry run.
const MAX_LOGGED_BYTES: usize = 32 << 10;
/// Limits the cluster's pending proposals, so that they leave room for Hale's own requests.
const MAX_PROPOSALS: usize = 64;

/// Plans a playbook and returns the plan. Unless it is a dry run, starts it, or requests approval
/// where a policy applies. `proposal` is the reason for a run that always needs approval.
pub(crate) async fn run(
    n: &Arc<NodeState>,
    caller: &Caller,
    name: PlaybookName,
    request: RunRequest,
    proposal: Option<String>,
) -> Reply<RunView> {
    let library = n.library.snapshot();
    let unknown = || Problem::not_found("playbook", &name, "hale playbook ls");
    let playbook = library.get(&name).and_then(|loaded| loaded.playbook.get());
    let playbook = playbook.ok_or_else(unknown)?;
    run_permission::check_host(n, caller, request.service.as_ref())?;
    let manual = Box::new(Manual {
        playbook: name.clone(),
        incident: request.incident.clone(),
        service: request.service.clone(),
        params: request.params.clone(),
        actor: caller.actor.clone(),
        proposal,
    });
    let draft = call_executor(n, |reply| Message::DraftManual(manual, reply)).await?;
    run_permission::check_reach(n, caller, &draft)?;
    let mut view = match request.dry_run {
        true => dry_run(n, caller, &draft, &request).await?,
        false => start(n, draft).await?,
    };
    (view.warnings).extend(playbook.is_experimental.then(|| NEVER_TESTED.to_owned()));
    let given = request.params.keys();
    (view.warnings).extend(given.filter_map(|param| playbook.obsolete_warning(param)));
    for warning in view.warnings.iter().filter(|_| !request.dry_run) {
        tracing::warn!("{warning}");
    }
    Ok(view)
}

/// Describes a run. Checks could execute a parameter that is code, so with one they run only where
/// the run itself could start at once, and only after the audit log has the parameter.
async fn dry_run(
    n: &Arc<NodeState>,
    caller: &Caller,
    draft: &Draft,
    request: &RunRequest,
) -> Reply<RunView> {
    let is_logged = !request.params.is_empty() && log_dry_run(n, caller, draft, request).await?;
    if draft.may_redirect_checks() {
        let mut view = describe(n, draft, Start::Describe).await?;
        let why = "no check ran, because the proposal sets parameters and concerns the whole host";
        view.warnings.push(why.into());
        return Ok(view);
    }
    let Some(code) = draft.reach.code.first() else {
        return describe(n, draft, Start::DryRun).await;
    };
    let obstacle = match is_logged {
        true => Restrictions::read(n, draft).await?.obstacle(),
        false => Some("the audit log has not accepted this dry run; check `hale status`"),
    };
    let mut view = describe(
        n,
        draft,
        obstacle.map_or(Start::DryRun, |_| Start::Describe),
    )
    .await?;
    view.warnings.extend(obstacle.map(|why| {
        format!("no check ran, because parameter `{code}` is passed to a program and {why}")
    }));
    Ok(view)
}

async fn log_dry_run(
    n: &Arc<NodeState>,
    caller: &Caller,
    draft: &Draft,
    request: &RunRequest,
) -> Reply<bool> {
    // During a rolling upgrade, older nodes could not read the entry.
    if n.consensus
        .read_stale(|l| l.rules() < hale_consensus::ledger::RULES_WITH_DRY_RUNS)
    {
        return Ok(false);
    }
    let mut plan = draft.plan().clone();
    plan.params
        .retain(|name, _| request.params.contains_key(name));
    let params = serde_json::json!(plan.params);
    let bytes = params.to_string().len();
    if bytes > MAX_LOGGED_BYTES {
        let why = format!(
            "the parameters have {bytes} bytes; the limit in a dry run is {MAX_LOGGED_BYTES}"
        );
        return Err(Problem::refused(why, "shorten the parameters"));
    }
    let event = AccessEvent::DryRun {
        playbook: plan.playbook,
        host: plan.host,
        service: plan.service,
        params,
    };
    Ok(Arc::clone(n).log_access(caller.clone(), event).await)
}

async fn describe(n: &NodeState, draft: &Draft, start: Start) -> Reply<RunView> {
    let message = |reply| Message::RunManual(Box::new(draft.clone()), start, reply);
    match call_executor(n, message).await? {
        ManualAnswer::DryRun(described) => Ok(view(*described, &draft.plan().playbook)),
        _ => Err(unexpected()),
    }
}

/// Starts a run, or requests its approval if it is proposed or a policy applies.
async fn start(n: &NodeState, draft: Box<Draft>) -> Reply<RunView> {
    let restrictions = Restrictions::read(n, &draft).await?;
    if let Some((by, reason)) = restrictions.freeze {
        let why = format!("cannot run the playbook: remediation was frozen by {by}: {reason}");
        return Err(Problem::refused(why, "hale thaw"));
    }
    let is_proposed = draft.plan().proposed.is_some();
    if is_proposed && n.consensus.read_stale(|l| l.pending_proposals()) >= MAX_PROPOSALS {
        let why = format!("the cluster has {MAX_PROPOSALS} pending proposals, which is the limit");
        return Err(Problem::refused(
            why,
            "`hale approve` lists them; approve or deny some",
        ));
    }
    let start = if is_proposed || restrictions.has_policy {
        Start::AfterApproval
    } else {
        Start::Now
    };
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
    // The caller's code runs only after its intent or its approval is in the audit log.
    let preview = if draft.reach.code.is_empty() && !draft.may_redirect_checks() {
        Start::DryRun
    } else {
        Start::Describe
    };
    let mut view = describe(n, &draft, preview).await?;
    match call_executor(n, |reply| Message::RunManual(draft, start, reply)).await? {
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
async fn wait_for_request(n: &NodeState, id: &ApprovalId) -> Reply<()> {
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

async fn call_executor<T: Send + 'static>(
    n: &NodeState,
    message: impl FnOnce(RpcReplyPort<Result<T, String>>) -> Message,
) -> Reply<T> {
    match n.slots.executor.call(DRY_RUN_TIMEOUT, message).await {
        Some(Ok(response)) => Ok(response),
        Some(Err(why)) => Err(Problem::refused(
            why,
            "`hale playbook show NAME` lists its parameters and the programs that it needs",
        )),
        None => Err(timed_out("executor")),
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
