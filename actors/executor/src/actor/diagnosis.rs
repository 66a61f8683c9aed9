//! Looks at the host for playbooks that may fit, before anything is decided: their probes, the likeliest
//! playbook's first, each with its own end, and none of them changes anything. While they look nobody acts
//! there: see [`shared_lease`].

mod schedule;
mod shared_lease;

use super::State;
use super::manual::look;
use super::shared::{Shared, entropy, wall};
use crate::actions::{Context, Level, Stop, templates};
use crate::env;
use crate::journal::Phase;
use crate::run::Perform;
use hale_model::{
    Diagnosis, EarlyStop, ExecutionId, Finding, Incident, LogLine, PlaybookName, StepStatus,
};
use hale_playbooks::language::{FailAction, Probe, Step, Weight};
use hale_playbooks::{Env, EvalError, Playbook};
use ractor::RpcReplyPort;
use schedule::{Answer, Place, Turns};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// No probe may take longer, whatever its playbook says.
const AT_MOST: Duration = Duration::from_secs(7);
/// So many for each processor are begun together: more would only keep each other from answering.
const AT_ONCE: usize = 2;
/// Who has run for so long waits for something, and takes no processor from others.
const BUSY_FOR: Duration = Duration::from_millis(100);
/// So many of those that could not find out, and said so within this time, look once more, one after
/// the other.
const MOST_AGAIN: usize = 4;
const AGAIN_WITHIN: Duration = Duration::from_secs(1);
/// What no result has: an `expect` names it to have no value on purpose, and to be asked once more.
const UNTOLD: &str = "`can_not_be_told`";
/// How long those that are not waited for are given to end in order.
const ENDED_WITHIN: Duration = Duration::from_secs(1);
/// So many reasons why it can't run are told.
const MAX_LACKING: usize = 3;
/// What people are shown of what was seen, in bytes.
const MAX_SAW_BYTES: usize = 200;

/// What the probes found; nothing where they do not apply.
type Found = BTreeMap<Place, Option<Finding>>;

impl State {
    /// Runs the probes beside the mailbox.
    pub(super) fn diagnose(
        &self,
        incident: Incident,
        playbooks: &[PlaybookName],
        enough: EarlyStop,
        reply: RpcReplyPort<Diagnosis>,
    ) {
        let known = playbooks.iter().filter_map(|name| self.playbooks.get(name));
        let known: Vec<Arc<Playbook>> = known.cloned().collect();
        let shared = Arc::clone(&self.shared);
        tokio::spawn(async move {
            let _ = reply.send(diagnose(&shared, &incident, &known, &enough).await);
        });
    }
}

async fn diagnose(
    shared: &Arc<Shared>,
    incident: &Incident,
    playbooks: &[Arc<Playbook>],
    enough: &EarlyStop,
) -> Diagnosis {
    let incident = crate::plan::settled(crate::plan::sayable(incident.clone()));
    let context = Context {
        execution: ExecutionId::at(wall(), entropy()),
        host: incident.host.clone(),
        service: incident.service.clone(),
        offsets: Arc::default(),
        secrets: Arc::default(),
    };
    // What they see is gathered before the share is asked for: nobody waits for that.
    let envs = shared.envs_of(&incident, playbooks).await;
    let looking = match playbooks.iter().any(|p| !p.diagnose.is_empty()) {
        true => Some(shared_lease::begin(shared, &incident, &context.execution).await),
        false => None,
    };
    let (stopper, stop) = Stop::channel();
    let mut running = JoinSet::new();
    let mut all: Vec<(PlaybookName, Vec<Finding>)> = vec![];
    let mut looks = BTreeMap::new();
    for (p, (playbook, env)) in playbooks.iter().zip(&envs).enumerate() {
        let name = playbook.name.clone();
        let env = match env {
            Ok(env) => env,
            Err(why) => {
                all.push((name, vec![ruled_out("its_parameters", why.to_string())]));
                continue;
            }
        };
        all.push((name, impossible(playbook, env)));
        for (n, probe) in playbook.diagnose.iter().enumerate() {
            looks.insert((p, n), (probe, env));
        }
    }
    let look = |place: &Place| {
        let (probe, env) = looks[place];
        let (shared, context) = (Arc::clone(shared), context.clone());
        let (probe, env, stop) = (probe.clone(), env.clone(), stop.clone());
        async move { find(&shared, &context, &probe, env, stop).await }
    };
    let is_enough_for = |found: &Found, open: BTreeSet<usize>| {
        let open: Vec<_> = open.iter().map(|p| playbooks[*p].name.clone()).collect();
        open.is_empty() || enough.is_enough(&with(all.clone(), found), &open)
    };
    let begun = Instant::now();
    let at_once = AT_ONCE * std::thread::available_parallelism().map_or(1, NonZero::get);
    let count = |p| looks.range((p, 0)..(p + 1, 0)).count();
    let mut turns = Turns::new((0..playbooks.len()).map(count));
    let mut busy: BTreeMap<Place, Instant> = BTreeMap::new();
    let mut found = Found::new();
    loop {
        busy.retain(|_, since| since.elapsed() < BUSY_FOR);
        while busy.len() < at_once
            && let Some(place) = turns.next()
        {
            let look = look(&place);
            running.spawn(async move { (place, look.await) });
            busy.insert(place, Instant::now());
        }
        let Ok(done) = tokio::time::timeout(BUSY_FOR, running.join_next()).await else {
            continue;
        };
        match done {
            Some(Ok((place, (answer, finding)))) => {
                busy.remove(&place);
                turns.answered(place, answer);
                found.insert(place, finding);
            }
            Some(Err(e)) => tracing::error!("probe task failed: {e}"),
            None => break,
        }
        if turns.is_left() && is_enough_for(&found, turns.open()) {
            // A query is cancelled at its server too, and a program's children end with it.
            let _ = stopper.send(Level::AtOnce);
            let ended = async { while running.join_next().await.is_some() {} };
            let _ = tokio::time::timeout(ENDED_WITHIN, ended).await;
            turns = Turns::default();
            break;
        }
    }
    running.shutdown().await;
    // What is short may have been short for one because of the others: a last free connection.
    let matters = |(p, _): &Place| !is_enough_for(&found, [*p].into());
    let again: Vec<Place> = turns.unsure().filter(matters).take(MOST_AGAIN).collect();
    for place in again {
        if let Ok((_, again)) = tokio::time::timeout(AGAIN_WITHIN, look(&place)).await {
            found.insert(place, again);
        }
    }
    // One that broke off has no answer, and nobody decided to do without it.
    for (place, (probe, _)) in looks.iter().filter(|(place, _)| !turns.is_running(place)) {
        let left_out = || Some(not_waited_for(probe, begun.elapsed()));
        found.entry(*place).or_insert_with(left_out);
    }
    let all = with(all, &found);
    let share = match looking {
        Some(looking) => Some(shared_lease::end(shared, looking).await),
        None => None,
    };
    Diagnosis { found: all, share }
}

/// With what was found beside it, by the place of its playbook and its own.
fn with(
    mut all: Vec<(PlaybookName, Vec<Finding>)>,
    found: &Found,
) -> Vec<(PlaybookName, Vec<Finding>)> {
    for ((p, _), finding) in found {
        if let Some((_, findings)) = all.get_mut(*p) {
            findings.extend(finding.clone());
        }
    }
    all
}

fn not_waited_for(probe: &Probe, looked: Duration) -> Finding {
    Finding {
        probe: probe.step.name.clone(),
        found: None,
        is_strong: probe.weight >= Weight::Strong,
        rules_out: false,
        timed_out: false,
        saw: "skipped: its result could not change the decision".into(),
        took_ms: looked.as_millis() as u64,
    }
}

/// What keeps the playbook from running here at all, as findings against it. What merely allows it to
/// run says nothing for it.
fn impossible(playbook: &Playbook, env: &Env) -> Vec<Finding> {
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
        .filter_map(|step| Some((step, lacks(step, env)?)));
    let all = failing.chain(lacking).take(MAX_LACKING);
    all.map(|(step, saw)| ruled_out(&step.name, saw)).collect()
}

fn ruled_out(by: &str, saw: String) -> Finding {
    Finding {
        probe: by.to_owned(),
        found: Some(false),
        is_strong: true,
        rules_out: true,
        timed_out: false,
        saw: hale_model::redact::text(&saw).into_owned(),
        took_ms: 0,
    }
}

/// What a step that runs in any case needs and the configuration does not say.
fn lacks(step: &Step, env: &Env) -> Option<String> {
    let is_known = |path: &Vec<String>| ["service", "params", "tags"].contains(&path[0].as_str());
    templates(&step.action).into_iter().find_map(|template| {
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

/// What it found, and what that means for the others; nothing if it does not apply here.
async fn find(
    shared: &Shared,
    context: &Context,
    probe: &Probe,
    env: Env,
    stop: Stop,
) -> (Answer, Option<Finding>) {
    let begun = Instant::now();
    let step = &probe.step;
    let holds = step.when.as_ref().map(|when| when.holds(&env));
    if holds.is_some_and(|h| h != Ok(true)) {
        return (Answer::Told, None);
    }
    let looks = Step {
        expect: None,
        ..step.clone()
    };
    let perform = Perform {
        ticket: 0,
        // As a look before a run: what changes anything is not let through by lint.
        phase: Phase::PreChecks,
        step: looks,
        env: env.clone(),
        timeout: step.timeout.min(AT_MOST),
    };
    let line = look(shared, context, perform, stop).await;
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
            if why.contains(UNTOLD) {
                format!("{}; inconclusive for now", line.message)
            } else {
                format!("{}; failed to evaluate `expect`: {why}", line.message)
            }
        }
        _ => line.message.clone(),
    };
    // `null` is an answer too: what is there tells neither.
    let says_nothing = matches!(expected, Some((_, Ok(Value::Null))));
    let held = expected.map(|(_, value)| value.ok().and_then(|v| v.as_bool()));
    let found = meaning(&line, held);
    let is_strong = probe.weight >= Weight::Strong;
    let answer = match found {
        Some(false) if is_strong => Answer::Refutes,
        None if !says_nothing && begun.elapsed() < AGAIN_WITHIN => Answer::Unsure,
        _ => Answer::Told,
    };
    let finding = Finding {
        probe: step.name.clone(),
        found,
        is_strong,
        rules_out: false,
        timed_out: found.is_none() && line.status == StepStatus::TimedOut,
        saw: crate::plan::cut(&hale_model::redact::text(&saw), MAX_SAW_BYTES),
        took_ms: begun.elapsed().as_millis() as u64,
    };
    (answer, Some(finding))
}

/// What failed with something to show for it has looked and not found it; what failed without could
/// not find out.
fn meaning(line: &LogLine, expected: Option<Option<bool>>) -> Option<bool> {
    match line.status {
        StepStatus::Success => expected.unwrap_or(Some(true)),
        // Who is asked over HTTP and does not answer has been found not to answer.
        StepStatus::Failed | StepStatus::TimedOut if line.kind == "http_check" => Some(false),
        StepStatus::Failed if line.result != Value::Null => Some(false),
        _ => None,
    }
}
