//! Safety rules, one per file. They read the host only through `hale-host`, and change nothing.
//!
//! [`Guards`] applies to every run, whatever its playbook: maintenance, impact, withdrawals, consent,
//! work in progress, lost volumes, former primaries, failing dependencies and the hourly circuit breaker.
//! The other rules back the `systemd_unit` and `concurrency_check` steps.

mod answer;
mod closed_listener;
mod consent;
mod disruption;
mod downstream;
mod failing_check;
mod known_good;
mod logs;
pub(crate) mod operator_activity;
mod reboot;
mod restore;
mod round;
mod stack;
mod startup;
mod subject;
mod withdrawals;

pub use closed_listener::{MAX_REOPEN_TIMEOUT, REOPEN_TIMEOUT};
pub(crate) use disruption::UNREADABLE;
pub(crate) use known_good::{is_start_hazard, replace_start_hazards, start_warnings};
pub use restore::{AUTO_REVERT, AutoRevert};
pub(crate) use round::{Purpose, Round};
pub(crate) use startup::Stalled;
pub(crate) use subject::stem;

pub use hale_monitor::Checks;

use crate::actions::{Stop, Tools, command};
use crate::consent::{Restart, Terms};
use crate::journal::{Intent, Phase};
use crate::run::{Guard, Point, Verdict};
use answer::{Answer, Reading, unknown_gate};
use hale_host::{ReadError, Runner};
use hale_model::decision::{DOWNSTREAM_GATE, Limit};
use hale_model::execution::Mode;
use hale_model::ledger::Window;
use hale_model::port::{Port, port};
use hale_model::{ExecutionId, Gate, NodeMode, PlaybookName, Route, ServiceName, TraceEvidence};
use hale_playbooks::effects::{Effect, Target};
use hale_playbooks::language::Step;
use hale_playbooks::steps::Subject as StepSubject;
use hale_playbooks::{Env, Playbook};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use subject::Subject;
use tokio::time::Instant;

/// After a longer wait, the guards that depend on an operator are examined again.
const MAX_READING_AGE: Duration = Duration::from_millis(500);
const WITHDRAWN: &str = "was stopped or paused on purpose";
const MAX_OUTPUT_BYTES: usize = 1 << 20;

/// The name of the gate that a withdrawal closes.
pub const WITHDRAWAL: &str = hale_model::decision::WITHDRAWAL_GATE;

/// Why an extended repair needs approval.
pub const NOT_EXTENDED: &str = "`extended_repairs` is off, and an upgrade does not turn it on";

/// What is configured for each service.
pub type Services = BTreeMap<ServiceName, BTreeMap<String, Value>>;

/// What a playbook may do on a service without approval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Permit {
    /// The node's mode.
    pub mode: NodeMode,
    /// Whether steps with the impact `change` may run.
    pub may_change: bool,
    /// Whether it may reverse a withdrawal.
    pub may_reverse: bool,
    /// The service's `auto_revert`. A cluster that an earlier release created has no default.
    pub auto_revert: Option<AutoRevert>,
    /// Whether the mode, a rule or its history would let it run without that setting.
    pub is_trusted: bool,
    /// The setting `extended_repairs`.
    pub has_extended_repairs: bool,
    /// Whether the playbook may run unattended on the service.
    pub may_restart: bool,
    /// Whether it could with a standing approval.
    pub may_stand: bool,
}

/// The queries that the guards send to the node.
#[derive(Clone)]
pub struct Ports {
    /// What a playbook may do on a service.
    pub permit: Port<(PlaybookName, Option<ServiceName>), Permit>,
    /// What the team has said about restarts of a service, and about a playbook on it.
    pub terms: Port<(PlaybookName, Option<ServiceName>), Terms>,
    /// The maintenance windows that are in effect.
    pub windows: Port<(), Vec<Window>>,
    /// A service's health checks; none if it has no checks.
    pub checks: Port<ServiceName, Option<Checks>>,
    /// A service's current trace evidence; none if it sends no spans.
    pub traces: Port<ServiceName, Option<TraceEvidence>>,
    /// Returns what is broken, if a failing dependency explains an incident.
    pub failing_dependency: Port<hale_model::Incident, Option<String>>,
    /// Returns why a plan follows its last run too soon, and otherwise notes one that is starting.
    pub too_soon: Port<(hale_model::Plan, bool), Option<String>>,
    /// Counts an unattended run of an incident, or returns why the hourly circuit breaker refuses it.
    pub count_run: Port<(ExecutionId, hale_model::IncidentId), Result<(), String>>,
    /// Returns the same answer without counting the run.
    pub may_run: Port<(ExecutionId, hale_model::IncidentId), Result<(), String>>,
}

impl Ports {
    /// Returns the ports of a node in `auto` mode that may restart anything, and has no windows, checks or breaker.
    pub fn unrestricted() -> Self {
        let permit = Permit {
            mode: NodeMode::Auto,
            may_change: true,
            may_reverse: false,
            auto_revert: None,
            is_trusted: true,
            has_extended_repairs: true,
            may_restart: true,
            may_stand: true,
        };
        Self {
            permit: port(move |_| async move { permit }),
            terms: port(|_| async {
                Terms {
                    default: Some(Restart::Auto),
                    has_extended_restarts: true,
                    ..Terms::default()
                }
            }),
            windows: port(|()| async { vec![] }),
            checks: port(|_| async { None }),
            traces: port(|_| async { None }),
            failing_dependency: port(|_| async { None }),
            too_soon: port(|_| async { None }),
            count_run: port(|_| async { Ok(()) }),
            may_run: port(|_| async { Ok(()) }),
        }
    }
}

/// One examination of a run or a plan by the guards.
pub struct Guards<'a> {
    /// The node's tools.
    pub tools: &'a Tools,
    /// The node's query ports.
    pub ports: &'a Ports,
    /// The host's services.
    pub services: &'a Services,
    /// The run.
    pub intent: &'a Intent,
    /// Its playbook.
    pub playbook: &'a Playbook,
    /// The environment of its expressions.
    pub env: &'a Env,
    /// Stops the commands that the guards run.
    pub stop: Stop,
    /// What the examination is for, and what it has read.
    pub(crate) round: Round,
}

/// The steps that an examination covers.
#[derive(Default)]
struct Steps<'a> {
    /// Those that will run.
    certain: Vec<&'a Step>,
    /// Those that depend on results that are not known yet, and the rollback.
    possible: Vec<&'a Step>,
    /// The effects of those that have run.
    done: Vec<Effect>,
}

impl<'a> Guards<'a> {
    /// Returns the verdict on a run at a point. This may wait for work in progress.
    pub async fn examine(&self, guard: &Guard) -> Verdict {
        match Box::pin(self.verdict(guard)).await {
            Ok(()) => Verdict::Clear,
            Err(verdict) => verdict,
        }
    }

    async fn verdict(&self, guard: &Guard) -> Result<(), Verdict> {
        let mut steps = match guard.point {
            Point::Admission => return self.admission().await,
            Point::FirstChange(at) => self.steps_from(at),
            Point::Step(phase, at) => Steps {
                certain: self.phase(phase).get(at).into_iter().collect(),
                ..Steps::default()
            },
        };
        let ran = guard.ran.iter().filter_map(|i| self.playbook.steps.get(*i));
        steps.done = ran.flat_map(|step| step.effects(self.env)).collect();
        let is_first = matches!(guard.point, Point::FirstChange(_));
        let affected = self.affected(&steps.certain, &steps.done).await;
        let affected = affected.or_else(|error| {
            let allowed = self.apply("the run", "affects other work", Answer::Unknown(error));
            allowed.map(|()| vec![])
        })?;
        let interrupted = self.interrupted(&steps, &affected);

        // What an operator has decided comes first, because it needs no wait.
        self.maintenance(&affected).await?;
        self.known_good(&steps, is_first).await?;
        if self.is_unattended() {
            self.permission(&steps, is_first).await?;
        }

        // These guards may wait for spans, or for work in progress.
        let began = Instant::now();
        if self.is_unattended() {
            self.downstream(&interrupted).await?;
        }
        if is_first && self.is_unattended() {
            self.logs(&steps).await?;
        }
        for (effect, subject) in &affected {
            Box::pin(self.disruption(effect, subject, is_first)).await?;
        }
        // An earlier step may repair what blocks the start, so only the step that is due counts.
        if let Point::FirstChange(at) | Point::Step(Phase::Steps, at) = guard.point {
            Box::pin(self.require_possible_start(at, &affected)).await?;
        }
        for subject in &interrupted {
            self.await_listener(subject).await?;
        }
        self.apply("the run", "would disrupt work", self.unreadable_in_checks())?;

        // The dependency's node may have found its fault only after the decision.
        if is_first
            && self.is_run()
            && self.is_unattended()
            && let Some(title) = (self.ports.failing_dependency)(self.intent.incident.clone()).await
        {
            return Err(Verdict::Maintenance(format!(
                "a dependency must recover first ({title})"
            )));
        }

        // An operator may have stepped in meanwhile.
        if self.is_run() && began.elapsed() >= MAX_READING_AGE {
            self.forget_facts();
            self.maintenance(&affected).await?;
            self.known_good(&steps, is_first).await?;
            if self.is_unattended() {
                self.permission(&steps, is_first).await?;
                self.downstream(&interrupted).await?;
            }
        }

        // Consent comes last, because a request for it promises that nothing else is in the way.
        if self.is_unattended() && !self.asks_anyway() {
            Box::pin(self.require_consent(guard.point, &steps, &affected)).await?;
        }
        if is_first && self.is_unattended() && !self.asks_anyway() {
            self.circuit_breaker().await?;
        }
        Ok(())
    }

    /// Requires approval beyond the hourly limit, against which only a run counts.
    async fn circuit_breaker(&self) -> Result<(), Verdict> {
        let plan = &self.intent.plan;
        if let Some(why) = (self.ports.too_soon)((plan.clone(), self.is_run())).await {
            return self.object(approval("repeated", why, "one run", "time"));
        }

        // A service is missing at most once in a boot, but all of a host's may be.
        if hale_host::boot::absence(&self.own().config).is_some() {
            return Ok(());
        }

        let breaker = match self.is_run() {
            true => &self.ports.count_run,
            false => &self.ports.may_run,
        };
        let Err(why) = breaker((plan.execution.clone(), plan.incident.clone())).await else {
            return Ok(());
        };

        let why = match self.intent.incident.recurrence_30d {
            0 => why,
            earlier => format!(
                "this fault has occurred {} times in 30 days, and {why}",
                earlier.saturating_add(1)
            ),
        };
        let flip = "time, or a higher `runs_per_hour` under `[breakers]`";
        self.object(approval("circuit_breaker", why, "fewer runs", flip))
    }

    /// Waits for a start, a package manager or a closed port, so that the checks see the outcome.
    async fn admission(&self) -> Result<(), Verdict> {
        self.playbook_limits()?;
        match self.round.purpose {
            Purpose::AllObjections => return Ok(()),
            Purpose::FirstObjection => {}
            Purpose::Run => {
                self.maintenance(&[]).await?;
                Box::pin(self.await_rest()).await;
            }
        }

        let own = self.own();
        let is_own = |target: &Target| match target {
            Target::Unit(unit) => own.unit.as_ref() == Some(unit),
            target => *target == Target::Service,
        };
        let mut effects = self.playbook.steps.iter().flat_map(|s| s.effects(self.env));
        let mut steps = self.playbook.steps.iter();
        if effects.any(|e| matches!(&e, Effect::Restart(t) | Effect::Stop(t) if is_own(t)))
            && !Box::pin(self.may_only_reload(&own)).await
            || self.is_unattended() && steps.any(|step| step.action.runs_a_script(self.env))
        {
            self.await_startup(&own).await?;
        }

        // The examination before the first change reports a target that cannot be resolved.
        let mut steps = self.steps_from(0);
        let is_by_name =
            |e: &Effect| !matches!(target_of(e), Some(Target::Matching(_) | Target::Unknown));
        steps
            .certain
            .retain(|s| s.effects(self.env).iter().all(is_by_name));
        let affected = self.affected(&steps.certain, &[]).await.unwrap_or_default();
        if self.is_unattended() && !affected.is_empty() {
            self.await_packages().await?;
        }
        for subject in self.interrupted(&steps, &affected) {
            self.await_listener(&subject).await?;
        }
        for (effect, subject) in &affected {
            if matches!(effect, Effect::Restart(_) | Effect::Stop(_)) {
                if Box::pin(self.was_restarted(subject)).await == Ok(true) {
                    return Err(Verdict::Recovered);
                }
                self.await_lasting_failure().await?;
                self.await_responses(subject).await?;
            }
        }
        Ok(())
    }

    /// Applies the playbook's own limits, in case it has changed since it was chosen.
    fn playbook_limits(&self) -> Result<(), Verdict> {
        let name = &self.playbook.name;
        let objection = match self.playbook.max_route {
            _ if !self.is_unattended() => return Ok(()),
            Route::Escalate => Verdict::Refused(format!(
                "`{name}` only gives instructions to an operator; see `hale playbook show {name}`"
            )),
            _ if self.asks_anyway() => return Ok(()),
            Route::Ask => {
                let why = "this fix never runs unattended".into();
                approval("max_route", why, "execute", "the playbook's `max_route`")
            }
            Route::Execute if self.playbook.idempotent => return Ok(()),
            Route::Execute => {
                let why = "the playbook is not idempotent".into();
                approval(
                    "idempotent",
                    why,
                    "idempotent",
                    "a playbook that is safe to run twice",
                )
            }
        };
        self.object(objection)
    }

    fn is_unattended(&self) -> bool {
        self.intent.mode == Mode::Autonomous
    }

    fn phase(&self, phase: Phase) -> &'a [Step] {
        match phase {
            Phase::PreChecks => &self.playbook.pre_execution_checks,
            Phase::Steps => &self.playbook.steps,
            Phase::Verification => &self.playbook.verification,
            Phase::Rollback => &self.playbook.rollback,
        }
    }

    /// Sorts the steps from `at` on by whether their condition is known to hold.
    fn steps_from(&self, at: usize) -> Steps<'a> {
        let is_pending = |path: &Vec<String>| match path.as_slice() {
            [group, name, ..] if group == "steps" || group == "checks" => {
                self.env.get(group).and_then(|g| g.get(name)).is_none()
                    && self.playbook.steps[at..].iter().any(|s| s.name == *name)
            }
            _ => false,
        };
        let mut steps = Steps::default();
        for step in self.playbook.steps.iter().skip(at) {
            match &step.when {
                Some(when) if when.paths().iter().any(is_pending) => steps.possible.push(step),
                Some(when) if when.holds(self.env) != Ok(true) => {}
                _ => steps.certain.push(step),
            }
        }
        steps.possible.extend(&self.playbook.rollback);
        steps
    }

    /// Resolves what the steps start, stop or resume, except what the run has already acted on.
    async fn affected(
        &self,
        steps: &[&Step],
        done: &[Effect],
    ) -> Result<Vec<(Effect, Subject)>, ReadError> {
        let mut affected: Vec<(Effect, Subject)> = vec![];
        for effect in steps.iter().flat_map(|step| step.effects(self.env)) {
            let Some(target) = target_of(&effect) else {
                continue;
            };
            let is_done = |earlier: &Effect| matches!(earlier, Effect::Stop(t) | Effect::Restart(t) if t == target);
            if !done.iter().any(is_done) && affected.iter().all(|(known, _)| *known != effect) {
                let subject = self.subject(target).await?;
                affected.push((effect, subject));
            }
        }
        Ok(affected)
    }

    async fn maintenance(&self, affected: &[(Effect, Subject)]) -> Result<(), Verdict> {
        let plan = &self.intent.plan;
        let others = affected.iter().filter_map(|(_, s)| s.service.as_ref());
        let mut services: Vec<_> = others.map(Some).chain([plan.service.as_ref()]).collect();

        // A window for the incident's own service holds its decision, whatever the plan is.
        services.retain(|service| self.is_run() || *service != plan.service.as_ref());
        let windows = match services.is_empty() {
            true => vec![],
            false => (self.ports.windows)(()).await,
        };
        for window in windows {
            let is_own = plan.playbook.as_str() == hale_model::deploy::UNDO_PLAYBOOK
                && plan.params.get("deploy").is_some_and(|id| *id == window.id);
            if !is_own && services.iter().any(|s| window.covers(&plan.host, *s)) {
                let id = &window.id;
                let why = format!("maintenance {window}; `hale maintenance end {id}` ends it");
                return self.object(Verdict::Maintenance(why));
            }
        }

        // Most playbooks check the tag themselves, and their failed check is the better record.
        let tags = match affected.is_empty() {
            true => BTreeMap::new(),
            false => (self.tools.lookups.tags)(()).await,
        };
        match tags.get("maintenance_mode") {
            Some(value) if value.trim().eq_ignore_ascii_case("true") => self.object(
                Verdict::Maintenance("the host's tag `maintenance_mode` is true".into()),
            ),
            _ => Ok(()),
        }
    }

    /// Checks what only an operator can allow.
    async fn permission(&self, steps: &Steps<'_>, is_first: bool) -> Result<(), Verdict> {
        let plan = &self.intent.plan;
        let permit = (self.ports.permit)((plan.playbook.clone(), plan.service.clone())).await;

        // Outside a run, the decision's own gates account for the mode.
        if is_first && self.is_run() && permit.mode < NodeMode::Safe {
            let why = format!("the node is in `{}` mode", permit.mode);
            return Err(approval(
                "mode",
                why,
                "`safe` or `auto`",
                "`[decision] mode`",
            ));
        }

        if !permit.may_reverse {
            self.apply("the target", WITHDRAWN, Box::pin(self.reboot(steps)).await)?;
            let found = Box::pin(self.withdrawal(steps, is_first)).await;
            let reading = found.map(|why| why.map(withdrawal_gate).map(Verdict::NeedsApproval));
            self.apply("the target", WITHDRAWN, reading)?;
        }
        self.apply(
            "the run",
            "would lose data",
            Box::pin(self.named_services(steps)).await,
        )?;
        if let Some(gate) = self
            .restore_gate(&steps.certain, permit)
            .or_else(|| self.handover_gate(&steps.certain))
        {
            self.object(Verdict::NeedsApproval(gate))?;
        }

        let restores = |step: &&Step| matches!(step.action.subject(), StepSubject::Snapshot(_));
        if is_first && !steps.certain.iter().any(restores) {
            self.apply(
                "the change",
                "has returned",
                Box::pin(self.returned_change()).await,
            )?;
            let reading = Box::pin(self.rewrite_hazard(&steps.certain)).await;
            self.apply(
                "the run",
                "takes back a credential or an access rule",
                reading,
            )?;
        }

        let change = steps.certain.iter().find(|step| step.is_change(self.env));
        match change.filter(|_| !permit.may_change && !self.asks_anyway()) {
            None => Ok(()),
            Some(step) => {
                let why = format!("step `{}` has the impact `change`", step.name);
                let flip = "`auto` mode, or a rule with `level = \"auto\"` for the playbook";
                self.object(approval("impact", why, "`routine`", flip))
            }
        }
    }
}

/// Returns whether a gate holds a guard's objection to starting or restarting a service.
pub(crate) fn is_objection(gate: &Gate) -> bool {
    is_start_hazard(gate) || [WITHDRAWAL, DOWNSTREAM_GATE].contains(&gate.name.as_str())
}

pub(crate) fn target_of(effect: &Effect) -> Option<&Target> {
    match effect {
        Effect::Start(t) | Effect::Restart(t) | Effect::Stop(t) | Effect::Resume(t) => Some(t),
        _ => None,
    }
}

fn gate(name: &str, value: String, needed: &str, flip: &str) -> Gate {
    Gate {
        name: name.into(),
        passed: false,
        objection: Some(Limit::Ask.into()),
        value: hale_model::redact::text(&value).into_owned(),
        needed: needed.into(),
        flip: flip.into(),
    }
}

/// Builds the failed gate of a plan that no approval would let run.
pub(crate) fn refusal(name: &str, why: String) -> Gate {
    let needed = "no check or guard against the plan";
    let flip = "the host state that the playbook's checks and the guards expect";
    Gate {
        objection: Some(Limit::Escalate.into()),
        ..gate(name, why, needed, flip)
    }
}

fn approval(name: &str, value: String, needed: &str, flip: &str) -> Verdict {
    Verdict::NeedsApproval(gate(name, value, needed, flip))
}

fn withdrawal_gate(why: String) -> Gate {
    let flip = "`keep_running = true` for the service, or a rule that names the playbook";
    gate(WITHDRAWAL, why, "a state that no operator requested", flip)
}

/// Returns the runner for the read-only commands of [`Guards`].
fn runner(stop: &Stop) -> Runner {
    let runner = command::runner(stop).timeout(hale_host::reading::TIMEOUT);
    runner.max_output_bytes(MAX_OUTPUT_BYTES)
}
