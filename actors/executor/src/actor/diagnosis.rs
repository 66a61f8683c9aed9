//! Runs the read-only probes of candidate playbooks before a decision is made.
//!
//! The top-ranked playbook goes first, and each probe has its own timeout. A
//! [local lock](super::scope_lock) excludes runs in the same scope meanwhile.

mod schedule;

use super::State;
use super::rehearsal::perform_check;
use super::shared::{Shared, entropy, wall};
use crate::actions::requirements::Checker;
use crate::actions::{Context, Level, Stop};
use crate::journal::Phase;
use crate::run::Perform;
use crate::{env, facts};
use hale_facts::facts::Facts;
use hale_host::proc::system::stretched;
use hale_model::ledger::Scope;
use hale_model::{
    EarlyStop, ExecutionId, Finding, Incident, LogLine, PlaybookName, ProbeResults, StepStatus,
};
use hale_playbooks::facts::names;
use hale_playbooks::language::{Action, FailAction, Probe, Step, Weight};
use hale_playbooks::{Env, EvalError, Expr, Playbook, SettleError};
use ractor::RpcReplyPort;
use schedule::{ProbeId, ProbeResult, Schedule};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Caps the timeout that a playbook sets for a probe. A busy host stretches this and the next.
const PROBE_TIMEOUT: Duration = Duration::from_secs(7);
/// How long a probe waits for its facts. The whole diagnosis must end within 17 s.
const FACTS_TIMEOUT: Duration = Duration::from_secs(12);
/// Probes started together per CPU. More would only slow each other down.
const PROBES_PER_CPU: usize = 2;
/// A probe that runs longer is assumed to be waiting, and no longer counts against the CPUs.
const CPU_BOUND_PERIOD: Duration = Duration::from_millis(100);
/// The number of inconclusive probes that are retried, one at a time.
const MAX_RETRIES: usize = 4;
const RETRY_TIMEOUT: Duration = Duration::from_secs(1);
/// A field that no result has. An `expect` reads it to mark the probe as inconclusive.
const INCONCLUSIVE_FIELD: &str = "`can_not_be_told`";
/// How long cancelled probes have to clean up.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of reported reasons why a playbook cannot run.
const MAX_MISSING_VALUES: usize = 3;
/// The longest probe output that is shown, in bytes.
const MAX_OUTPUT_BYTES: usize = 200;

/// The finding of each probe, or `None` if the probe does not apply.
type Findings = BTreeMap<ProbeId, Option<Finding>>;

impl State {
    /// Runs the probes in a background task.
    pub(super) fn diagnose(
        &self,
        incident: Incident,
        playbooks: &[PlaybookName],
        early_stop: EarlyStop,
        reply: RpcReplyPort<ProbeResults>,
    ) {
        let known = playbooks.iter().filter_map(|name| self.playbook(name));
        let known: Vec<Arc<Playbook>> = known.collect();
        let (shared, cache) = (Arc::clone(&self.shared), self.facts_of(&incident.id));
        tokio::spawn(async move {
            let _ = reply.send(diagnose(&shared, &incident, &known, &early_stop, cache).await);
        });
    }
}

async fn diagnose(
    shared: &Arc<Shared>,
    incident: &Incident,
    playbooks: &[Arc<Playbook>],
    early_stop: &EarlyStop,
    cache: Arc<facts::Cache>,
) -> ProbeResults {
    let incident = crate::plan::settled(crate::plan::with_finite_numbers(incident.clone()));
    let context = Context {
        execution: ExecutionId::at(wall(), entropy()),
        host: incident.host.clone(),
        service: incident.service.clone(),
        offsets: Arc::default(),
        secrets: Arc::default(),
        undo: Arc::default(),
        approved: None,
        is_built_in: false,
        stays_within_service: false,
    };

    // Build the environments before taking the lock, so that this does not block any run.
    let envs = shared.envs_of(&incident, playbooks).await;
    let unmet = unmet_requirements(playbooks, &envs).await;
    let lock = match playbooks.iter().any(|p| !p.diagnose.is_empty()) {
        true => Some(shared.scopes.lock_for_probes(scope_of(&incident)).await),
        false => None,
    };

    let (stopper, stop) = Stop::channel();
    let mut running = JoinSet::new();
    let mut all: Vec<(PlaybookName, Vec<Finding>)> = vec![];
    let mut probes = BTreeMap::new();
    for (p, (playbook, env)) in playbooks.iter().zip(&envs).enumerate() {
        let name = playbook.name.clone();
        let env = match env {
            Ok(env) => env,
            Err(why) => {
                all.push((name, vec![ruled_out("its_parameters", why.to_string())]));
                continue;
            }
        };
        let mut objections = unmet_preconditions(playbook, env);
        objections.extend(unmet.get(&p).cloned());
        all.push((name, objections));
        for (n, probe) in playbook.diagnose.iter().enumerate() {
            probes.insert((p, n), (probe, env));
        }
    }
    let start = |id: &ProbeId| {
        let (probe, env) = probes[id];
        let facts = cache.about(env);
        let (shared, mut context) = (Arc::clone(shared), context.clone());
        context.is_built_in = crate::actions::is_built_in(&playbooks[id.0].name);
        let (probe, env, stop) = (probe.clone(), env.clone(), stop.clone());
        async move { run_probe(&shared, &context, &probe, &facts, env, stop).await }
    };
    let can_decide_without = |found: &Findings, open: BTreeSet<usize>| {
        let open: Vec<_> = open.iter().map(|p| playbooks[*p].name.clone()).collect();
        open.is_empty() || early_stop.is_enough(&merge_findings(all.clone(), found), &open)
    };
    let started = Instant::now();
    let concurrency = PROBES_PER_CPU * std::thread::available_parallelism().map_or(1, NonZero::get);
    let count = |p| probes.range((p, 0)..(p + 1, 0)).count();
    let mut schedule = Schedule::new((0..playbooks.len()).map(count));
    let mut busy: BTreeMap<ProbeId, Instant> = BTreeMap::new();
    let mut found = Findings::new();
    loop {
        busy.retain(|_, since| since.elapsed() < CPU_BOUND_PERIOD);
        while busy.len() < concurrency
            && let Some(id) = schedule.next()
        {
            let probe = start(&id);
            running.spawn(async move { (id, probe.await) });
            busy.insert(id, Instant::now());
        }
        let Ok(done) = tokio::time::timeout(CPU_BOUND_PERIOD, running.join_next()).await else {
            continue;
        };
        match done {
            Some(Ok((id, (result, finding)))) => {
                busy.remove(&id);
                schedule.record(id, result);
                found.insert(id, finding);
            }
            Some(Err(e)) => tracing::error!("probe task failed: {e}"),
            None => break,
        }
        if schedule.has_pending() && can_decide_without(&found, schedule.open()) {
            // Stopping also cancels queries on the server and kills child processes.
            let _ = stopper.send(Level::AtOnce);
            let ended = async { while running.join_next().await.is_some() {} };
            let _ = tokio::time::timeout(CANCEL_TIMEOUT, ended).await;
            schedule = Schedule::default();
            break;
        }
    }
    running.shutdown().await;
    // Concurrent probes may have competed for a scarce resource, such as the last free connection.
    let matters = |(p, _): &ProbeId| !can_decide_without(&found, [*p].into());
    let retries: Vec<ProbeId> = schedule
        .inconclusive()
        .filter(matters)
        .take(MAX_RETRIES)
        .collect();
    for id in retries {
        if let Ok((_, finding)) = tokio::time::timeout(RETRY_TIMEOUT, start(&id)).await {
            found.insert(id, finding);
        }
    }
    // A probe that still counts as running has panicked, and must not be reported as skipped.
    for (id, (probe, _)) in probes.iter().filter(|(id, _)| !schedule.is_running(id)) {
        let skipped = || Some(skipped_finding(probe, started.elapsed()));
        found.entry(*id).or_insert_with(skipped);
    }
    let mut all = merge_findings(all, &found);
    let share = lock.map(|lock| lock.share());

    if let Some(service) = &incident.service {
        let mask = shared.tools.resources.known_good.mask(service).await;
        for finding in all.iter_mut().flat_map(|(_, findings)| findings) {
            finding.saw = mask.apply_to_statement(&finding.saw);
            for value in finding.facts.values_mut() {
                mask.apply_to_fact(value);
            }
        }
    }
    ProbeResults { found: all, share }
}

fn scope_of(incident: &Incident) -> Scope {
    let host = incident.host.clone();
    match &incident.service {
        Some(service) => Scope::Service(host, service.clone()),
        None => Scope::Host(host),
    }
}

/// Appends the probes' findings to those of their playbooks, in probe order.
fn merge_findings(
    mut all: Vec<(PlaybookName, Vec<Finding>)>,
    found: &Findings,
) -> Vec<(PlaybookName, Vec<Finding>)> {
    for ((p, _), finding) in found {
        if let Some((_, findings)) = all.get_mut(*p) {
            findings.extend(finding.clone());
        }
    }
    all
}

fn skipped_finding(probe: &Probe, elapsed: Duration) -> Finding {
    Finding {
        probe: probe.step.name.clone(),
        found: None,
        is_strong: probe.weight >= Weight::Strong,
        rules_out: false,
        timed_out: false,
        saw: "skipped: its result could not change the decision".into(),
        facts: BTreeMap::new(),
        took_ms: elapsed.as_millis() as u64,
    }
}

/// Returns findings that rule out the playbook on this host. A precondition that holds is not
/// evidence for the playbook, so it yields no finding.
fn unmet_preconditions(playbook: &Playbook, env: &Env) -> Vec<Finding> {
    let failing = playbook
        .standing_conditions()
        .filter(|(_, condition)| condition.holds(env) == Ok(false))
        .map(|(step, condition)| (step, format!("`{}` is false", condition.as_str())));
    let always = |step: &&Step| step.when.is_none() && step.fail_action != FailAction::Warn;
    let parts = [
        &playbook.pre_execution_checks,
        &playbook.steps,
        &playbook.verification,
    ];
    let lacking = parts
        .into_iter()
        .flatten()
        .filter(always)
        .filter_map(|step| Some((step, missing_value(step, env)?)));
    let all = failing.chain(lacking).take(MAX_MISSING_VALUES);
    all.map(|(step, saw)| ruled_out(&step.name, saw)).collect()
}

/// Returns a finding for each playbook whose programs are missing, by the playbook's position.
async fn unmet_requirements(
    playbooks: &[Arc<Playbook>],
    envs: &[Result<Env, SettleError>],
) -> BTreeMap<usize, Finding> {
    let (checker, mut unmet) = (Checker::start(), BTreeMap::new());
    for (p, (playbook, env)) in playbooks.iter().zip(envs).enumerate() {
        if let Ok(env) = env
            && let Some(why) = checker.unmet(playbook, env).await
        {
            unmet.insert(p, ruled_out(Finding::REQUIREMENTS, why));
        }
    }
    unmet
}

fn ruled_out(by: &str, saw: String) -> Finding {
    Finding {
        probe: by.to_owned(),
        found: Some(false),
        is_strong: true,
        rules_out: true,
        timed_out: false,
        saw: hale_model::redact::output(&saw).into_owned(),
        facts: BTreeMap::new(),
        took_ms: 0,
    }
}

/// Describes a value that an unconditional step needs and the configuration does not provide.
fn missing_value(step: &Step, env: &Env) -> Option<String> {
    if let Action::Service(service) = &step.action
        && service.unit.is_none()
        && step.may_change()
    {
        return service.control(env).err();
    }
    let is_known =
        |path: &Vec<String>| ["service", "target", "params", "tags"].contains(&path[0].as_str());
    step.action.templates().into_iter().find_map(|template| {
        let is_standing = template.expressions().into_iter().all(|text| {
            hale_playbooks::Expr::parse(text).is_ok_and(|expr| expr.paths().iter().all(is_known))
        });
        let missing = is_standing.then(|| template.render(env).err()).flatten()?;
        Some(format!(
            "failed to render `{}`: {missing}",
            template.as_str()
        ))
    })
}

/// Reads the facts that a probe needs, and returns whether its `when` holds.
async fn prepare(step: &Step, facts: &Facts, env: &mut Env) -> Result<bool, String> {
    if let Some(when) = &step.when {
        facts::bind(facts, &names(step.facts_in_when()), env).await?;
        if when.holds(env) != Ok(true) {
            return Ok(false);
        }
    }
    facts::bind(facts, &names(step.facts()), env).await?;
    Ok(true)
}

/// Runs a probe. Returns its effect on the schedule, and its finding if the probe applies.
async fn run_probe(
    shared: &Shared,
    context: &Context,
    probe: &Probe,
    facts: &Facts,
    mut env: Env,
    mut stop: Stop,
) -> (ProbeResult, Option<Finding>) {
    let started = Instant::now();
    let step = &probe.step;
    let applies = tokio::select! {
        biased;
        applies = prepare(step, facts, &mut env) => applies,
        () = stop.requested() => Ok(false),
        () = tokio::time::sleep(stretched(FACTS_TIMEOUT)) => {
            Err("timed out while reading the facts".into())
        }
    };
    match applies {
        Ok(true) => {}
        Ok(false) => return (ProbeResult::Final, None),
        Err(why) => {
            let finding = Finding {
                timed_out: started.elapsed() >= RETRY_TIMEOUT,
                saw: crate::plan::cut(&hale_model::redact::output(&why), MAX_OUTPUT_BYTES),
                ..skipped_finding(probe, started.elapsed())
            };
            return (ProbeResult::Final, Some(finding));
        }
    }
    // `expect` is evaluated below, but an action may need to know that there is one.
    let unchecked = Step {
        expect: step.expect.as_ref().and(Expr::parse("true").ok()),
        ..step.clone()
    };
    let perform = Perform {
        ticket: 0,
        // A probe runs as a pre-check. Lint rejects probes that make changes.
        phase: Phase::PreChecks,
        step: unchecked,
        env: env.clone(),
        facts: None,
        timeout: stretched(step.timeout.min(PROBE_TIMEOUT)),
    };
    let line = perform_check(shared, context, perform, stop).await;
    let expected = step.expect.as_ref().map(|expect| {
        let value = expect.evaluate(&env::with_result(&env, &line.result));
        (expect.as_str(), value)
    });
    let saw = match &expected {
        Some((text, Ok(Value::Bool(held)))) if line.status == StepStatus::Success => {
            let holds = if *held { "is true" } else { "is false" };
            format!("{}; `{text}` {holds}", line.message)
        }
        Some((_, Err(EvalError::NoValue { why, .. }))) if line.status == StepStatus::Success => {
            if why.contains(INCONCLUSIVE_FIELD) {
                format!("{}; inconclusive for now", line.message)
            } else {
                format!("{}; failed to evaluate `expect`: {why}", line.message)
            }
        }
        _ => line.message.clone(),
    };
    // `null` is a final result: the evidence neither supports nor contradicts the playbook.
    let is_neutral = matches!(expected, Some((_, Ok(Value::Null))));
    let held = expected.map(|(_, value)| value.ok().and_then(|v| v.as_bool()));
    let found = interpret(&line, held);
    let is_strong = probe.weight >= Weight::Strong;
    let result = match found {
        Some(false) if is_strong => ProbeResult::Refutes,
        None if !is_neutral && started.elapsed() < RETRY_TIMEOUT => ProbeResult::Inconclusive,
        _ => ProbeResult::Final,
    };
    let finding = Finding {
        probe: step.name.clone(),
        found,
        is_strong,
        rules_out: false,
        timed_out: found.is_none() && line.status == StepStatus::TimedOut,
        saw: crate::plan::cut(&hale_model::redact::output(&saw), MAX_OUTPUT_BYTES),
        facts: facts::shown(&step.facts(), &env),
        took_ms: started.elapsed().as_millis() as u64,
    };
    (result, Some(finding))
}

/// Returns whether a probe's condition holds. A failure with a result means that it does not; a
/// failure without one is inconclusive.
fn interpret(line: &LogLine, expected: Option<Option<bool>>) -> Option<bool> {
    match line.status {
        StepStatus::Success => expected.unwrap_or(Some(true)),
        // For an HTTP check, the lack of a response is itself the result.
        StepStatus::Failed | StepStatus::TimedOut if line.kind == "http_check" => Some(false),
        StepStatus::Failed if line.result != Value::Null => Some(false),
        _ => None,
    }
}
