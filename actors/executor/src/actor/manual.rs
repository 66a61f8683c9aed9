//! Playbooks that a human starts, and what they would do.

use super::approvals::build_request;
use super::shared::{Shared, entropy, wall};
use super::{Message, State};
use crate::actions::{Context, Stop, only_looks, templates};
use crate::env;
use crate::error::Error;
use crate::journal::Phase;
use crate::run::{ActionResult, Perform, Setup};
use hale_model::access::Actor;
use hale_model::execution::Mode;
use hale_model::{
    ApprovalId, Digest, ExecutionId, Incident, IncidentId, IncidentState, LogLine, Plan,
    PlaybookName, ServiceName, Severity, StepStatus,
};
use hale_playbooks::Playbook;
use hale_playbooks::language::{Action, Step};
use ractor::{ActorRef, RpcReplyPort};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// A dry run reports a longer `wait` check without waiting, because the caller is blocked.
const MAX_DRY_RUN_WAIT: Duration = Duration::from_secs(5);

/// A playbook that a human starts.
#[derive(Debug, Clone, PartialEq)]
pub struct Manual {
    /// Which.
    pub playbook: PlaybookName,
    /// For which open incident; none starts it for the host or service alone.
    pub incident: Option<IncidentId>,
    /// For which service, where there is no incident.
    pub service: Option<ServiceName>,
    /// Parameters that are given.
    pub params: BTreeMap<String, Value>,
    /// What to do with the plan.
    pub start: Start,
    /// The person who requests it.
    pub actor: Actor,
}

/// What becomes of a manual plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// It is only described.
    DryRun,
    /// It runs.
    Now,
    /// It runs once it is approved.
    AfterApproval,
}

/// What came of it.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ManualAnswer {
    /// It is under way, or waits for its turn.
    Started {
        /// The run.
        execution: ExecutionId,
        /// The incident it is recorded under.
        incident: IncidentId,
    },
    /// It waits for approval.
    Requested {
        /// The approval request.
        approval: ApprovalId,
        /// The plan that awaits approval.
        plan: Box<Plan>,
    },
    /// What it would do.
    DryRun(Box<DryRun>),
}

/// What a playbook would do.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DryRun {
    /// The plan with its parameters.
    pub plan: Plan,
    /// Its digest.
    pub plan_digest: Digest,
    /// The pre-checks that only look, done.
    pub checks: Vec<LogLine>,
    /// What would be done, in order.
    pub steps: Vec<DryStep>,
}

/// A check or step that was not run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DryStep {
    /// In which part.
    pub phase: Phase,
    /// Its name.
    pub name: String,
    /// Its type.
    pub kind: String,
    /// Its texts, rendered as far as they can be now; secrets masked.
    pub texts: Vec<String>,
    /// The query, where it is one.
    pub query: Option<String>,
    /// The condition under which it runs.
    pub when: Option<String>,
}

impl State {
    /// Plans beside the mailbox: whoever is asked for the incident may be waiting for this actor.
    pub(super) fn run_manual(
        &mut self,
        myself: &ActorRef<Message>,
        manual: Manual,
        reply: RpcReplyPort<Result<ManualAnswer, String>>,
    ) {
        let Some(playbook) = self.playbook(&manual.playbook) else {
            let _ = reply.send(Err(Error::UnknownPlaybook(manual.playbook).to_string()));
            return;
        };
        let (shared, myself) = (Arc::clone(&self.shared), myself.clone());
        tokio::spawn(async move {
            let setup = plan(&shared, &manual, &playbook).await;
            if manual.start != Start::DryRun {
                let planned = setup
                    .map(|s| Box::new((s, manual)))
                    .map_err(|e| e.to_string());
                let _ = myself.cast(Message::ManualPlanned(planned, reply));
                return;
            }
            let told = match setup {
                Ok(setup) => tell(&shared, setup).await,
                Err(e) => Err(e),
            };
            let told = told.map(|d| ManualAnswer::DryRun(Box::new(d)));
            let _ = reply.send(told.map_err(|e| e.to_string()));
        });
    }

    pub(super) fn manual_planned(
        &mut self,
        myself: &ActorRef<Message>,
        planned: Result<(Setup, Manual), String>,
        reply: RpcReplyPort<Result<ManualAnswer, String>>,
    ) {
        let answer = planned.and_then(|(setup, manual)| {
            let plan = setup.intent.plan.clone();
            if self.early.is_some() {
                return Err("the node is still recovering its interrupted runs; try again".into());
            }
            if self.is_underway(&plan.incident) {
                return Err(Error::Underway(plan.incident.to_string()).to_string());
            }
            if manual.start == Start::AfterApproval {
                let asked = build_request(&self.shared, setup, None, manual.params);
                let asked = asked.map_err(|e| e.to_string())?;
                let approval = asked.approval.id.clone();
                self.submit_request(myself, asked);
                let plan = Box::new(plan);
                return Ok(ManualAnswer::Requested { approval, plan });
            }
            self.begin(myself, setup)
                .map_err(|n| Error::Busy(n).to_string())?;
            let (execution, incident) = (plan.execution, plan.incident);
            Ok(ManualAnswer::Started {
                execution,
                incident,
            })
        });
        let _ = reply.send(answer);
    }
}

async fn plan(shared: &Shared, manual: &Manual, playbook: &Playbook) -> Result<Setup, Error> {
    let incident = match &manual.incident {
        None => by_hand(shared, manual, playbook).await,
        Some(id) => {
            let found = (shared.ports.incident)(id.clone()).await;
            let found = found.filter(|i| i.state == IncidentState::Open);
            found.ok_or_else(|| Error::UnknownIncident(id.to_string()))?
        }
    };
    let by = manual.actor.name.clone();
    let mode = Mode::Manual { by };
    let setup = shared.setup(incident, None, playbook, &manual.params, mode, None);
    let mut setup = setup.await?;
    setup.intent.actor = Some(manual.actor.clone());
    if manual.start == Start::AfterApproval {
        shared.preview_facts(&mut setup).await;
    }
    Ok(setup)
}

/// What a run by hand is recorded under where there is no incident.
async fn by_hand(shared: &Shared, manual: &Manual, playbook: &Playbook) -> Incident {
    let at = wall();
    let service = manual.service.clone();
    // A playbook for one service is for that service, unless another is named.
    let own = playbook
        .services
        .first()
        .and_then(|s| ServiceName::new(s.clone()).ok());
    Incident {
        id: IncidentId::at(at, entropy()),
        host: shared.host.clone(),
        environment: shared.environment.clone(),
        service: service.or(own.filter(|_| playbook.services.len() == 1)),
        tags: (shared.ports.tags)(()).await,
        opened_at: at,
        updated_at: at,
        resolved_at: None,
        state: IncidentState::Open,
        severity: Severity::Warning,
        title: format!("{} started {} manually", manual.actor, playbook.name),
        anomalies: vec![],
        events: vec![],
        traces: None,
        top_consumers: vec![],
        signature: Digest::of(playbook.name.as_str().as_bytes()),
        recurrence_30d: 0,
    }
}

async fn tell(shared: &Shared, setup: Setup) -> Result<DryRun, Error> {
    let plan = setup.intent.plan;
    let context = Context {
        execution: plan.execution.clone(),
        host: plan.host.clone(),
        service: plan.service.clone(),
        offsets: Arc::default(),
        secrets: Arc::default(),
        undo: Arc::default(),
    };
    let mut told = DryRun {
        plan_digest: crate::plan::digest(&plan)?,
        plan,
        checks: vec![],
        steps: vec![],
    };
    let mut env = setup.env;
    let playbook = &setup.playbook;
    for (n, step) in playbook.pre_execution_checks.iter().enumerate() {
        let perform = Perform {
            ticket: n as u64,
            phase: Phase::PreChecks,
            step: step.clone(),
            env: env.clone(),
            facts: playbook.facts_to_read(step, false),
            timeout: step.timeout,
        };
        let is_long =
            matches!(step.action, Action::Wait { duration } if duration > MAX_DRY_RUN_WAIT);
        if is_long || !only_looks(&perform) {
            told.steps.push(would(Phase::PreChecks, step, &env));
            continue;
        }
        // As in a real run: what does not apply is told, not done.
        if step
            .when
            .as_ref()
            .is_some_and(|w| w.holds(&env) == Ok(false))
        {
            told.checks.push(LogLine {
                step: step.name.clone(),
                kind: step.action.kind().into(),
                at: wall(),
                duration_ms: 0,
                status: StepStatus::Skipped,
                result: Value::Null,
                message: "its `when` condition is false".into(),
                attempts: 0,
            });
            continue;
        }
        let (_never, stop) = Stop::channel();
        let line = look(shared, &context, perform, stop).await;
        env::remember(&mut env, &step.name, true, &line.result);
        env::remember_facts(&mut env, Phase::PreChecks, &line);
        told.checks.push(line.redacted());
    }
    let parts = [
        (Phase::Steps, &playbook.steps),
        (Phase::Verification, &playbook.verification),
        (Phase::Rollback, &playbook.rollback),
    ];
    for (phase, steps) in parts {
        told.steps
            .extend(steps.iter().map(|s| would(phase, s, &env)));
    }
    Ok(told)
}

/// Performs what only looks, and holds its result against what is expected of it.
pub(super) async fn look(
    shared: &Shared,
    context: &Context,
    perform: Perform,
    stop: Stop,
) -> LogLine {
    let (step, env, at, begun) = (
        perform.step.clone(),
        perform.env.clone(),
        wall(),
        Instant::now(),
    );
    let limit = perform.timeout;
    let done = timeout(limit, shared.tools.perform(context, perform, stop)).await;
    let mut done = done.unwrap_or_else(|_| {
        let message = format!("timed out after {} s", limit.as_secs_f64());
        ActionResult::new(StepStatus::TimedOut, Value::Null, message)
    });
    if let (Some(expect), StepStatus::Success) = (&step.expect, done.status) {
        let held = expect.holds(&env::with_result(&env, &done.result));
        if held != Ok(true) {
            done.status = StepStatus::Failed;
            done.message = format!("expectation not met: `{}`", expect.as_str());
        }
    }
    LogLine {
        step: step.name,
        kind: step.action.kind().into(),
        at,
        duration_ms: begun.elapsed().as_millis() as u64,
        status: done.status,
        result: done.result,
        message: done.message,
        attempts: 1,
    }
}

fn would(phase: Phase, step: &Step, env: &hale_playbooks::Env) -> DryStep {
    let mut env = env.clone();
    let names = templates(&step.action)
        .into_iter()
        .flat_map(|t| t.secrets());
    let masked: BTreeMap<String, &str> = names.map(|n| (n, env::MASK)).collect();
    env.insert("secret".into(), json!(masked));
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
        texts: match &step.action {
            Action::Condition { condition } => vec![format!("`{}` must hold", condition.as_str())],
            // Their templates alone would not show the operation.
            Action::Service(_)
            | Action::Path(_)
            | Action::Inspect(_)
            | Action::Value(_)
            | Action::Script(_)
            | Action::Link(_)
            | Action::Mount(_) => {
                vec![crate::review::resolve(step, &env).does]
            }
            _ => redacted(templates(&step.action).into_iter().map(rendered).collect()),
        },
        query: match &step.action {
            Action::SqlQuery { query, .. } => Some(query.clone()),
            Action::MysqlQuery(step) => Some(step.query.clone()),
            _ => None,
        },
        when: step.when.as_ref().map(|w| w.as_str().to_owned()),
    }
}

/// Redacts the texts as one argument list, in which an option identifies the secret after it.
fn redacted(texts: Vec<String>) -> Vec<String> {
    serde_json::from_value(hale_model::redact::value(json!(texts))).unwrap_or_default()
}
