//! Asks the checks and guards about a plan, before its decision is published.
//!
//! A plan that would run unattended gets one quick pass, in which only a certain objection counts,
//! because its run repeats everything. A plan that a person will read gets all objections.

use super::proposal::{Depth, Proposal};
use super::rehearsal::Rehearsal;
use super::shared::{Shared, check_requirements};
use super::{Message, State};
use crate::actions::Stop;
use crate::facts::Cache;
use crate::guards::{Guards, Purpose, Round, is_objection, is_start_hazard, refusal};
use crate::journal::Intent;
use crate::review;
use crate::run::{Guard, Point, Setup, Verdict};
use hale_model::decision::{
    CHECKS_GATE, CLEARING_GATES, DOWNSTREAM_GATE, GUARDS_GATE, ObjectionKind, REST_GATE,
};
use hale_model::execution::Mode;
use hale_model::{Decision, Gate, Incident, IncidentId, NodeMode, Plan, PlaybookName, Route};
use hale_playbooks::{Env, FailAction, Playbook};
use ractor::{ActorRef, RpcReplyPort};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long the checks and guards may delay an unattended run.
const UNATTENDED_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a restore whose measurements object may be measured again.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a proposal waits for the decision that needs it.
const PROPOSAL_TTL: Duration = Duration::from_secs(60);
/// Limit on remembered stops. An incident that closes without a recovery leaves its own behind.
const MAX_STOPS: usize = 256;

/// A plan to assess, and where to send its failed gates.
pub struct Question {
    /// The incident, as the run would get it.
    pub incident: Incident,
    /// The decision that names the plan.
    pub decision: Decision,
    /// Receives one failed gate for each objection.
    pub reply: RpcReplyPort<Vec<Gate>>,
}

/// What the actor holds between a run, the next assessment and the decision that follows it.
#[derive(Default)]
pub(super) struct Assessments {
    /// The questions that arrived between the report of their incident's run and its end.
    postponed: Vec<Question>,
    /// The latest request or escalation that arrived in that time.
    pub(super) decisions: BTreeMap<IncidentId, (Box<Incident>, Box<Decision>)>,
    /// The gates that stopped runs. An assessment cannot find those that follow a wait or a step.
    stops: BTreeMap<Key, Gate>,
    /// The plans that were resolved for an approver.
    proposals: BTreeMap<Key, (Instant, Proposal)>,
}

type Key = (IncidentId, PlaybookName);

fn key(plan: &Plan) -> Key {
    (plan.incident.clone(), plan.playbook.clone())
}

impl Assessments {
    /// Notes the gate at which a run ended.
    pub(super) fn note_stop(&mut self, intent: &Intent) {
        let mut gates = intent.decision.iter().flat_map(|decision| &decision.gates);
        if let Some(gate) = gates.rfind(|gate| !gate.passed) {
            self.stops.insert(key(&intent.plan), gate.clone());
        }
        if self.stops.len() > MAX_STOPS {
            self.stops.pop_first();
        }
    }

    pub(super) fn note_proposal(&mut self, proposal: Proposal) {
        let plan = key(&proposal.setup.intent.plan);
        self.proposals
            .retain(|_, (at, _)| at.elapsed() < PROPOSAL_TTL);
        self.proposals.insert(plan, (Instant::now(), proposal));
    }

    /// Returns the proposal of a decision's plan, and forgets the incident's others.
    pub(super) fn conclude(&mut self, decision: &Decision) -> Option<Proposal> {
        let id = &decision.incident;
        let plan = (id.clone(), decision.chosen()?.playbook.clone());
        let kept = self.proposals.remove(&plan);
        self.proposals.retain(|(incident, _), _| incident != id);

        // A stop that no assessment can see stays, because each new run would end there again.
        let is_visible = |stop: &Gate| {
            CLEARING_GATES.contains(&stop.name.as_str())
                || kept.iter().any(|(_, proposal)| proposal.confirms_stop)
        };
        if self.stops.get(&plan).is_some_and(is_visible) {
            self.stops.remove(&plan);
        }

        let (at, proposal) = kept?;
        (at.elapsed() < PROPOSAL_TTL).then_some(proposal)
    }

    /// Forgets an incident that has resolved.
    pub(super) fn forget(&mut self, id: &IncidentId) {
        self.decisions.remove(id);
        self.stops.retain(|(incident, _), _| incident != id);
    }
}

/// What is known about a plan before it is assessed.
pub(super) struct Background {
    facts: Arc<Cache>,
    /// The gate at which its last run ended.
    stop: Option<Gate>,
    /// The plan of the incident's pending request.
    pending: Option<Plan>,
    /// The failed gates of that request, if it is for this playbook and they can pass by themselves.
    clearing: Vec<Gate>,
}

impl State {
    /// Answers a question in a background task.
    pub(super) fn assess(&mut self, myself: &ActorRef<Message>, question: Question) {
        // The report of a run prompts the next decision, which must not find that run underway.
        let id = &question.incident.id;
        if self.is_ending(id) {
            return self.assessments.postponed.push(question);
        }

        // During a run the host is in between, and a decision is ignored.
        let chosen = question.decision.chosen();
        let playbook = chosen.and_then(|chosen| self.playbook(&chosen.playbook));
        let Some(playbook) = playbook.filter(|_| !self.is_underway(id)) else {
            let _ = question.reply.send(vec![]);
            return;
        };

        let background = self.background(id, &playbook.name);
        let (shared, myself) = (Arc::clone(&self.shared), myself.clone());
        tokio::spawn(async move {
            let (incident, decision) = (question.incident, question.decision);
            let assessment = assess(&shared, incident, decision, &playbook, background);
            let (gates, proposal) = Box::pin(assessment).await;

            // The proposal reaches the mailbox before the decision that needs it.
            if let Some(proposal) = proposal {
                let _ = myself.cast(Message::Proposed(Box::new(proposal)));
            }
            let _ = question.reply.send(gates);
        });
    }

    /// Returns whether a run for an incident has ended, and is submitting its report.
    pub(super) fn is_ending(&self, id: &IncidentId) -> bool {
        let mut runs = self.running.values().filter(|run| run.incident == *id);
        runs.any(|run| run.status().doing == crate::run::HAS_ENDED)
    }

    /// Takes up the decisions and questions that awaited the end of a run.
    pub(super) fn resume_postponed(&mut self, myself: &ActorRef<Message>) {
        for (incident, decision) in std::mem::take(&mut self.assessments.decisions).into_values() {
            self.decided(myself, incident, decision);
        }
        for question in std::mem::take(&mut self.assessments.postponed) {
            self.assess(myself, question);
        }
    }

    pub(super) fn background(&self, id: &IncidentId, playbook: &PlaybookName) -> Background {
        let stop = self.assessments.stops.get(&(id.clone(), playbook.clone()));

        let request = self.request_of(id);
        let same = request.filter(|request| request.plan.playbook == *playbook);
        let clearing = same.and_then(|request| request.decision.as_ref());
        let clearing = clearing.filter(|decision| decision.may_clear());
        let gates = clearing.into_iter().flat_map(|decision| &decision.gates);
        Background {
            facts: self.facts_of(id),
            stop: stop.cloned(),
            pending: request.map(|request| request.plan.clone()),
            clearing: gates.filter(|gate| !gate.passed).cloned().collect(),
        }
    }
}

/// Returns the failed gates of a plan, and its proposal if it was resolved for an approver.
pub(super) async fn assess(
    shared: &Shared,
    incident: Incident,
    decision: Decision,
    playbook: &Playbook,
    mut background: Background,
) -> (Vec<Gate>, Option<Proposal>) {
    let refused = |why: String| (vec![refusal(CHECKS_GATE, why)], None);
    let permit = (shared.ports.guards.permit)((playbook.name.clone(), incident.service.clone()));
    let is_observing = permit.await.mode == NodeMode::Observe;
    if is_observing && decision.is_last_resort() {
        return refused("the node is in `observe` mode".into());
    }

    // No run follows in `observe` mode, and none should repeat a wait that has led to a request.
    let is_quick = decision.route == Route::Execute
        && !is_observing
        && background.stop.is_none()
        && background.clearing.is_empty();
    let (given, mode) = (BTreeMap::new(), Mode::Autonomous);
    let draft = shared.draft(incident, Some(decision), playbook, &given, mode, None);
    let mut setup = match draft.await {
        Ok(setup) => setup,
        Err(error) => return refused(error.to_string()),
    };

    if is_quick {
        match Box::pin(first_objection(shared, &setup, &mut background.facts)).await {
            Some(gate) if !gate.is_refusal() => background.stop = Some(gate),
            refusal => return (Vec::from_iter(refusal), None),
        }
    }

    if let Err(error) = check_requirements(&setup).await {
        return refused(error.to_string());
    }
    if let Some((decision, gate)) = setup.intent.decision.as_mut().zip(background.stop.clone()) {
        decision.object(gate);
    }
    let (mut gates, proposal) = Box::pin(all_objections(shared, setup, background)).await;

    // That gate promises a run without approval, which any other one prevents.
    let mut decided = proposal.setup.intent.decision.iter().flat_map(|d| &d.gates);
    let lasts = |gate: &Gate| !gate.passed && gate.name != REST_GATE;
    if is_observing || gates.iter().any(lasts) || decided.any(lasts) {
        gates.retain(lasts);
    }
    let is_offered = !gates.iter().any(Gate::is_refusal);
    (gates, is_offered.then_some(proposal))
}

/// Follows an unattended run up to its first change, and returns the objection that would end it.
/// There is none if the run would wait first, or if the answer takes long.
async fn first_objection(shared: &Shared, setup: &Setup, facts: &mut Arc<Cache>) -> Option<Gate> {
    let purpose = Purpose::FirstObjection;
    let (_running, stop) = Stop::channel();
    let admission = guards(
        shared,
        setup,
        &setup.env,
        Round::new(purpose, Arc::clone(facts)),
        &stop,
    );
    timeout(RESTORE_TIMEOUT, admission.await_rest())
        .await
        .ok()?;
    *facts = admission.round.facts();

    let pass = async {
        let verdict = admission
            .examine(&guard(Point::Admission, &setup.env))
            .await;
        if verdict != Verdict::Clear || admission.round.is_inconclusive() {
            return gate_of(verdict).filter(|_| !admission.round.is_inconclusive());
        }

        let mut checks = Rehearsal::new(shared, setup).with_facts(Some(admission.round.facts()));
        if !checks.try_checks_once().await {
            let (action, check) = checks.refusal.zip(checks.failure)?;
            return Some(refusal(gate_for(action), format!("check {check}")));
        }

        // The targets of a change may come from a read-only step before it.
        let at = first_step(&setup.playbook, &checks.env, |_| true)?;
        setup.playbook.steps[at].may_change().then_some(())?;
        let round = Round::new(purpose, admission.round.facts());
        let change = guards(shared, setup, &checks.env, round, &stop);
        let verdict = change
            .examine(&guard(Point::FirstChange(at), &checks.env))
            .await;
        gate_of(verdict).filter(|_| !change.round.is_inconclusive())
    };
    timeout(UNATTENDED_TIMEOUT, Box::pin(pass)).await.ok()?
}

/// Resolves a plan for an approver, and returns it with every objection.
async fn all_objections(
    shared: &Shared,
    setup: Setup,
    background: Background,
) -> (Vec<Gate>, Proposal) {
    let purpose = Purpose::AllObjections;
    let (_running, stop) = Stop::channel();
    let admission = guards(
        shared,
        &setup,
        &setup.env,
        Round::new(purpose, background.facts),
        &stop,
    );
    admission.await_rest().await;
    admission
        .examine(&guard(Point::Admission, &setup.env))
        .await;
    let round = admission.round;

    let (pending, facts) = (background.pending.as_ref(), Some(round.facts()));
    let mut proposal = Proposal::new(shared, setup, Depth::Request, pending, facts).await;
    let (setup, env) = (&proposal.setup, &proposal.env);

    // A plan that its checks refuse needs at most a better reason, which is not worth a wait.
    let round = match proposal.refusal {
        Some(_) => Round::new(Purpose::FirstObjection, round.facts()),
        None => round,
    };
    let change = guards(shared, setup, env, round, &stop);
    let verdict = match first_step(&setup.playbook, env, hale_playbooks::Step::may_change) {
        Some(at) => change.examine(&guard(Point::FirstChange(at), env)).await,
        None => Verdict::Clear,
    };

    // A gate has one answer, but a start can have several hazards.
    let verdicts = change.round.take_objections().into_iter().chain([verdict]);
    let found = Vec::from_iter(verdicts.filter_map(gate_of));
    let mut stopped = background.stop.iter();
    let confirms_stop = stopped.any(|stop| found.iter().any(|gate| gate.name == stop.name));
    let mut gates: Vec<Gate> = vec![];
    for gate in found.into_iter().chain(background.stop) {
        let is_known = |known: &Gate| known.name == gate.name && !is_start_hazard(known);
        if !gates.contains(&gate) && !gates.iter().any(is_known) {
            gates.push(gate);
        }
    }

    // A service needs time to recover after its downstream has.
    let mut clearing = background.clearing.into_iter();
    if let Some(gate) = clearing.find(|gate| gate.name == DOWNSTREAM_GATE)
        && gates.is_empty()
        && !Box::pin(change.keeps_failing_by_itself()).await
    {
        gates.push(gate);
    }

    drop(change);
    proposal.confirms_stop = confirms_stop;
    let refusal = refusal_of(&proposal, &gates);
    (refusal.map_or(gates, |gate| vec![gate]), proposal)
}

/// Returns why a plan must not be offered, given the gates that the guards have failed.
fn refusal_of(proposal: &Proposal, gates: &[Gate]) -> Option<Gate> {
    let refused = gates.iter().find(|gate| gate.is_refusal());
    let objections = gates.iter().filter(|gate| is_objection(gate));
    let mut reasons = Vec::from_iter(objections.map(|gate| gate.value.clone()));

    // An approver can overrule some guards, but not for a restart that nothing suggests will help.
    let mut decision = proposal.setup.intent.decision.iter();
    if decision.any(Decision::is_last_resort) && !reasons.is_empty() {
        reasons.extend(refused.map(|gate| gate.value.clone()));
        return Some(refusal(GUARDS_GATE, reasons.join("; ")));
    }

    // The checks come first in a run, so their answer says whether the plan applies at all.
    match (proposal.refusal, &proposal.review.failing_check) {
        (Some(action), Some(check)) => {
            reasons.push(format!("check {check}"));
            Some(refusal(gate_for(action), reasons.join("; ")))
        }
        (_, None) if proposal.is_empty && refused.is_none() => {
            Some(refusal(CHECKS_GATE, "it has nothing to act on".into()))
        }
        _ => refused.cloned(),
    }
}

fn guards<'a>(
    shared: &'a Shared,
    setup: &'a Setup,
    env: &'a Env,
    round: Round,
    stop: &Stop,
) -> Guards<'a> {
    Guards {
        round,
        ..shared.guards(&setup.intent, &setup.playbook, env, stop.clone())
    }
}

fn guard(point: Point, env: &Env) -> Guard {
    Guard {
        ticket: 0,
        point,
        ran: vec![],
        env: env.clone(),
    }
}

/// Returns the position of the first step of a kind that is not known to be skipped.
fn first_step(
    playbook: &Playbook,
    env: &Env,
    is_wanted: impl Fn(&hale_playbooks::Step) -> bool,
) -> Option<usize> {
    let mut steps = playbook.steps.iter();
    steps.position(|step| is_wanted(step) && !review::is_skipped(playbook, step, env))
}

/// Returns the name of the gate that a failing check closes.
fn gate_for(action: FailAction) -> &'static str {
    match action {
        FailAction::Escalate => GUARDS_GATE,
        _ => CHECKS_GATE,
    }
}

/// Returns the failed gate of a verdict. The recovery of a service is for its run to record.
fn gate_of(verdict: Verdict) -> Option<Gate> {
    match verdict {
        Verdict::Clear | Verdict::Recovered => None,
        Verdict::NeedsApproval(gate) => Some(gate),
        Verdict::Maintenance(why) | Verdict::Outdated(why) => Some(refusal(CHECKS_GATE, why)),
        Verdict::Refused(why) => Some(refusal(GUARDS_GATE, why)),
        Verdict::Overloaded(why) => {
            Some(refusal(GUARDS_GATE, why).of_kind(ObjectionKind::Overload))
        }
    }
}
