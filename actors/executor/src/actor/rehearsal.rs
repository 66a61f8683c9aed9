//! Performs the read-only part of a plan without a lease, for assessments, dry runs and requests.

use super::shared::{Shared, entropy, wall};
use crate::actions::{Context, Stop};
use crate::env;
use crate::facts::{self, Cache};
use crate::journal::Phase;
use crate::run::{ActionResult, Perform, Setup};
use hale_model::{ExecutionId, LogLine, StepStatus};
use hale_playbooks::flow;
use hale_playbooks::{Action, Env, FailAction, Playbook, Step};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The checks that have been performed for a plan, and what they found.
pub(super) struct Rehearsal<'a> {
    shared: &'a Shared,
    playbook: &'a Playbook,
    pub(super) context: Context,
    pub(super) env: Env,
    /// The first check that would end a run, with its reason.
    pub(super) failure: Option<String>,
    /// How that check would end it, unless it only timed out or may lack an earlier result.
    pub(super) refusal: Option<FailAction>,
    /// The read-only steps that fail until an earlier step has made its change.
    pub(super) premature: Vec<&'a Step>,
    /// A check was left out, so a later one may fail only for lack of its result.
    has_skipped: bool,
    /// False for a proposed run that has not been approved.
    may_run_commands: bool,
    /// The reading from which the first check that needs facts takes them.
    facts: Option<Arc<Cache>>,
    tickets: u64,
}

impl<'a> Rehearsal<'a> {
    pub(super) fn new(shared: &'a Shared, setup: &'a Setup) -> Self {
        let plan = &setup.intent.plan;
        let context = Context {
            execution: ExecutionId::at(wall(), entropy()),
            host: plan.host.clone(),
            service: plan.service.clone(),
            offsets: Arc::default(),
            secrets: Arc::default(),
            undo: Arc::default(),
            approved: None,
            is_built_in: crate::actions::is_built_in(&plan.playbook),
            stays_within_service: false,
        };
        let (playbook, env) = (&setup.playbook, setup.env.clone());
        Self {
            shared,
            playbook,
            context,
            env,
            failure: None,
            refusal: None,
            premature: vec![],
            has_skipped: false,
            may_run_commands: plan.proposed.is_none() || setup.intent.approval.is_some(),
            facts: None,
            tickets: 0,
        }
    }

    /// Shares a reading of the host with the checks.
    pub(super) fn with_facts(mut self, facts: Option<Arc<Cache>>) -> Self {
        self.facts = facts;
        self
    }

    /// Performs each check once, up to the first that takes time by design or could change the host.
    /// Returns whether all have passed. A failure that a run would retry is not recorded.
    pub(super) async fn try_checks_once(&mut self) -> bool {
        for check in &self.playbook.pre_execution_checks {
            // Whether other runs are in the way shows only once this one has its lease.
            if matches!(check.action, Action::ConcurrencyCheck(_)) {
                continue;
            }
            let is_skipped = check
                .when
                .iter()
                .any(|when| when.holds(&self.env) == Ok(false));
            let takes_time = matches!(check.action, Action::Wait(_)) || !check.hold.is_zero();
            let may_change = check.may_change() || !check.effects(&self.env).is_empty();
            if !is_skipped && (takes_time || may_change) {
                return false;
            }

            let line = self.perform(check, check.timeout, false).await;
            if !has_passed(&line) && check.fail_action != FailAction::Warn {
                if check.retries == 0 && check.fail_action != FailAction::Wait {
                    self.record_failure(check, &line);
                }
                return false;
            }
        }
        true
    }

    /// Performs the checks and read-only steps from which the changes get their values, and all
    /// checks before those. Returns the number of checks that this covers.
    pub(super) async fn find_values(&mut self, limit: Duration) -> usize {
        let (playbook, deadline) = (self.playbook, Instant::now() + limit);
        let reads = |step: &Step| {
            let mut reads = flow::of_result(step, None);
            reads.extend(step.when.iter().flat_map(|when| when.paths()));
            reads
        };
        let sources = flow::sources(playbook, flow::changes(playbook).flat_map(reads).collect());
        let is_needed = |step: &Step| sources.iter().any(|path| flow::is_result_of(path, step));
        let checks = &playbook.pre_execution_checks;
        let count = match playbook
            .steps
            .iter()
            .any(|s| !s.may_change() && is_needed(s))
        {
            true => checks.len(),
            false => checks
                .iter()
                .rposition(is_needed)
                .map_or(0, |last| last + 1),
        };
        for check in &checks[..count] {
            if check.may_change() && !self.may_run_commands {
                // The later checks may need its result, so they wait for the approval too.
                return checks.len();
            }
            // A command may rely on the checks before it, and some playbooks change the host in one.
            let is_safe = self.failure.is_none() && check.effects(&self.env).is_empty();
            let may_run = if matches!(check.action, Action::Command(_) | Action::Wait(_)) {
                is_safe
            } else {
                !check.may_change() && !matches!(check.action, Action::ConcurrencyCheck(_))
            };
            self.has_skipped |= !may_run && !matches!(check.action, Action::ConcurrencyCheck(_));
            if may_run {
                self.perform_with_retries(check, deadline).await;
            }
        }
        for (at, step) in playbook.steps.iter().enumerate() {
            if step.may_change() || !is_needed(step) {
                continue;
            }
            // Its condition may depend on a change, so it is taken to hold.
            let unconditional = Step {
                when: None,
                ..step.clone()
            };
            let (before, remaining) = (
                self.env.clone(),
                deadline.saturating_duration_since(Instant::now()),
            );
            let has_failed =
                self.perform(&unconditional, remaining, false).await.status == StepStatus::Failed;
            if has_failed
                && self.failure.is_none()
                && playbook.steps[..at].iter().any(Step::may_change)
            {
                self.env = before;
                self.premature.push(step);
            }
        }
        count
    }

    /// Tries the remaining checks, as far as time allows.
    pub(super) async fn try_checks_from(&mut self, first: usize, limit: Duration) {
        let deadline = Instant::now() + limit;
        for check in &self.playbook.pre_execution_checks[first..] {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let is_long =
                matches!(check.action, Action::Wait(ref wait) if wait.duration > remaining);
            // Later checks may need the result of this one.
            if check.may_change() || is_long || self.failure.is_some() {
                return;
            }
            if !matches!(check.action, Action::ConcurrencyCheck(_)) {
                match self.perform(check, remaining, false).await {
                    line if line.status == StepStatus::TimedOut => return,
                    line if !has_passed(&line) && check.retries > 0 => {
                        self.perform_with_retries(check, deadline).await;
                    }
                    line => self.record_failure(check, &line),
                }
            }
        }
    }

    /// Performs a check until it passes or a run would give up on it.
    async fn perform_with_retries(&mut self, check: &Step, deadline: Instant) {
        let (started, delay) = (Instant::now(), check.retry_delay.max(MIN_RETRY_DELAY));
        for attempt in 0.. {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let line = self.perform(check, remaining, attempt > 0).await;
            let may_retry = match check.fail_action {
                FailAction::Wait => started.elapsed() + delay < check.max_wait,
                _ => attempt < check.retries,
            };
            let has_time = Instant::now() + delay < deadline;
            if has_passed(&line) || !may_retry || !has_time || self.failure.is_some() {
                return self.record_failure(check, &line);
            }
            sleep(delay).await;
        }
    }

    /// Keeps the first failure, since those after it usually follow from it.
    fn record_failure(&mut self, check: &Step, line: &LogLine) {
        if !has_passed(line) && check.fail_action != FailAction::Warn && self.failure.is_none() {
            let is_expression =
                check.expect.is_some() || matches!(check.action, Action::Condition(_));
            let why = match (&check.reason, line.status) {
                (Some(reason), StepStatus::Failed) => reason.trim(),
                (None, StepStatus::Failed) if is_expression => "its condition does not hold",
                _ => &line.message,
            };
            self.failure = Some(format!("{}: {why}", check.name));
            let is_final = line.status == StepStatus::Failed;
            self.refusal = (is_final && !self.has_skipped).then_some(check.fail_action);
        }
    }

    /// Performs a check once, and keeps its result for those that follow.
    pub(super) async fn perform(
        &mut self,
        step: &Step,
        limit: Duration,
        is_retry: bool,
    ) -> LogLine {
        let unperformed = match step.when.as_ref().map(|when| when.holds(&self.env)) {
            Some(Ok(false)) => Some((StepStatus::Skipped, "its `when` condition is false".into())),
            Some(Err(error)) => Some((StepStatus::Failed, error.to_string())),
            _ if limit.is_zero() => Some((StepStatus::TimedOut, "no time was left for it".into())),
            _ => None,
        };
        if let Some((status, message)) = unperformed {
            let done = ActionResult::new(status, Value::Null, message);
            return LogLine {
                attempts: 0,
                ..line_of(step, done)
            }
            .redacted();
        }

        // The check reads the facts itself if the shared reading has failed.
        let mut names = self.playbook.facts_to_read(step, is_retry);
        if let Some(wanted) = &names
            && let Some(shared) = self.facts.take()
            && !is_retry
        {
            let known = shared.about(&self.env);
            let bound = timeout(limit, facts::bind(&known, wanted, &mut self.env)).await;
            names = names.filter(|_| !matches!(bound, Ok(Ok(()))));
        }

        self.tickets += 1;
        let perform = Perform {
            ticket: self.tickets,
            phase: Phase::PreChecks,
            step: step.clone(),
            env: self.env.clone(),
            facts: names,
            timeout: step.timeout.min(limit),
        };
        let (_running, stop) = Stop::channel();
        let line = Box::pin(perform_check(self.shared, &self.context, perform, stop)).await;
        env::remember(&mut self.env, &step.name, true, &line.result);
        env::remember_facts(&mut self.env, Phase::PreChecks, &line);
        line.redacted()
    }
}

fn has_passed(line: &LogLine) -> bool {
    matches!(line.status, StepStatus::Success | StepStatus::Skipped)
}

/// Performs a read-only action and evaluates its `expect`.
pub(super) async fn perform_check(
    shared: &Shared,
    context: &Context,
    perform: Perform,
    stop: Stop,
) -> LogLine {
    let (step, env, limit) = (perform.step.clone(), perform.env.clone(), perform.timeout);
    let (at, started) = (wall(), Instant::now());
    let done = timeout(limit, shared.tools.perform(context, perform, stop)).await;
    let mut done = done.unwrap_or_else(|_| {
        let message = format!("timed out after {} s", limit.as_millis() as f64 / 1000.0);
        ActionResult::new(StepStatus::TimedOut, Value::Null, message)
    });
    if let (Some(expect), StepStatus::Success) = (&step.expect, done.status)
        && expect.holds(&env::with_result(&env, &done.result)) != Ok(true)
    {
        done.status = StepStatus::Failed;
        done.message = done.unmet(expect);
    }
    let duration_ms = started.elapsed().as_millis() as u64;
    LogLine {
        at,
        duration_ms,
        ..line_of(&step, done)
    }
}

fn line_of(step: &Step, done: ActionResult) -> LogLine {
    LogLine {
        step: step.name.clone(),
        kind: step.action.kind().into(),
        at: wall(),
        duration_ms: 0,
        status: done.status,
        result: done.result,
        message: done.message,
        attempts: 1,
    }
}
