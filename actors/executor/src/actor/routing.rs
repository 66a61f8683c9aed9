//! Routes a decision to a run, an approval request or an escalation.

use super::proposal::{Depth, Proposal};
use super::shared::{Shared, wall};
use super::{Message, State};
use crate::actions::Stop;
use crate::actions::targets::NewMatches;
use crate::guards::{Permit, REST, WITHDRAWAL};
use crate::journal::{Intent, without_run};
use crate::plan;
use crate::run::Verdict;
use crate::run::{Event, Setup};
use hale_model::briefing::Reasons;
use hale_model::decision::Withheld;
use hale_model::execution::Mode;
use hale_model::ledger::ApprovalState;
use hale_model::review::Review;
use hale_model::{
    Decision, Incident, IncidentId, IncidentState, NodeMode, OutcomeStatus, Plan, Route,
};
use hale_playbooks::{Env, FailAction, Playbook};
use ractor::ActorRef;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A decision and its plan.
pub struct Planned {
    pub(super) incident: Incident,
    pub(super) decision: Decision,
    pub(super) route: Route,
    pub(super) mode: NodeMode,
    pub(super) setup: Result<Setup, String>,
    /// The plan with its targets, if it needs approval.
    proposal: Option<Proposal>,
}

impl State {
    pub(super) fn decided(
        &mut self,
        myself: &ActorRef<Message>,
        incident: Box<Incident>,
        decision: Box<Decision>,
    ) {
        if self.is_underway(&incident.id) {
            tracing::debug!(incident = %incident.id, "ignoring the decision: a run is already handling the incident");
            return;
        }
        self.note_return(&incident);
        if decision.awaits_dependency() {
            return self.await_dependency(*incident, *decision);
        }
        if decision.is_last_resort() && self.request_of(&incident.id).is_some() {
            return;
        }
        if decision.route == Route::Escalate
            && let Some(offer) = self.request_of(&incident.id).cloned()
            && offer.approval.state == ApprovalState::Waiting
            && offer
                .decision
                .as_ref()
                .is_some_and(Decision::is_last_resort)
        {
            self.withdraw(&offer, "a restart is no longer offered");
            // The operator must learn why, even after an earlier escalation.
            self.escalated.retain(|(id, _)| *id != incident.id);
        }
        let chosen = decision.chosen().map(|m| m.playbook.clone());
        let playbook = chosen.as_ref().and_then(|name| self.playbook(name));
        let playbook = match (decision.route, chosen, playbook) {
            (Route::Escalate, ..) | (_, None, _) => {
                let why = Reasons::of(&decision).text();
                return self.escalate(*incident, *decision, why);
            }
            (_, Some(name), None) => {
                let why = format!(
                    "playbook `{name}` no longer exists; `hale playbook ls` lists the playbooks"
                );
                return self.escalate(*incident, *decision, why);
            }
            (_, _, Some(playbook)) => playbook,
        };
        // The playbook's own limits override the decision.
        let max_route = if playbook.idempotent {
            playbook.max_route
        } else {
            playbook.max_route.min(Route::Ask)
        };
        let route = decision.route.min(max_route);
        if route == Route::Escalate {
            let why = format!(
                "`{}` only gives instructions to an operator; see `hale playbook show {}`",
                playbook.name, playbook.name
            );
            return self.escalate(*incident, *decision, why);
        }
        let (shared, myself) = (Arc::clone(&self.shared), myself.clone());
        let pending = self
            .request_of(&incident.id)
            .map(|request| request.plan.clone());
        tokio::spawn(async move {
            let planning = plan_for(&shared, *incident, *decision, &playbook, route, pending);
            if let Some(planned) = Box::pin(planning).await {
                let _ = myself.cast(Message::Planned(Box::new(planned)));
            }
        });
    }

    pub(super) fn planned(&mut self, myself: &ActorRef<Message>, planned: Planned) {
        let Planned {
            incident,
            decision,
            route,
            mode,
            setup,
            proposal,
        } = planned;
        if self.is_underway(&incident.id) {
            return;
        }
        let setup = match setup {
            Ok(setup) => setup,
            Err(why) => return self.escalate(incident, decision, why),
        };
        if self.is_obsolete(&incident, &setup.playbook.name) {
            return self_resolved(&self.shared, incident, Some(decision), Mode::Autonomous);
        }
        if mode == NodeMode::Observe {
            return self.would_have_run(setup, decision, route);
        }
        if let Some(proposal) = proposal {
            if !self.is_already_requested(&proposal) {
                self.request_approval(myself, proposal, decision);
            }
            return;
        }
        // A pending request stays until this run acts, because a guard may require approval again.
        if let Err(waiting) = self.enqueue(myself, setup) {
            let why = crate::Error::Busy(waiting).to_string();
            self.escalate(incident, decision, why);
        }
    }

    /// Withdraws Hale's own request for a service whose dependency fails, and records why.
    fn await_dependency(&mut self, incident: Incident, decision: Decision) {
        let (id, why) = (incident.id.clone(), Reasons::of(&decision).text());
        if let Some(request) = self.request_of(&id).cloned()
            && request.decision.is_some()
            && request.approval.state == ApprovalState::Waiting
        {
            self.withdraw(&request, &why);
        }
        self.escalate(incident, decision, why);
        // A fault that outlasts the dependency's needs an escalation of its own.
        self.escalated.retain(|(known, _)| *known != id);
    }

    /// Records the plan that `observe` mode does not run.
    fn would_have_run(&self, setup: Setup, decision: Decision, route: Route) {
        let Intent { incident, plan, .. } = setup.intent;
        let how = match route {
            Route::Execute => "unattended".to_owned(),
            _ => format!("after approval ({})", Reasons::of(&decision).text()),
        };
        let why = format!("observe mode: would have run `{}` {how}", plan.playbook);
        let (status, mode) = (OutcomeStatus::WouldHaveRun, Mode::Autonomous);
        let finished = without_run(
            incident,
            Some(decision),
            Some(plan),
            mode,
            status,
            why,
            wall(),
        );
        self.shared.report(finished, vec![]);
    }

    /// Returns whether a pending request covers a proposal.
    fn is_already_requested(&self, proposal: &Proposal) -> bool {
        let plan = &proposal.setup.intent.plan;
        let Some(request) = self.request_of(&plan.incident) else {
            return false;
        };
        let is_current = (self.playbook(&request.plan.playbook))
            .is_some_and(|p| p.digest == request.plan.playbook_digest);
        let is_covered = match plan.playbook == request.plan.playbook {
            true => {
                request.plan.targets.is_none()
                    || proposal.excess(&request.plan, NewMatches::Skip).is_none()
            }
            false => {
                proposal.has_the_changes_of(&request.plan)
                    && Review::of(&request.approval).failing_check.is_none()
            }
        };
        let is_covered = is_covered && !proposal.has_hazard_beyond(request);
        is_current && is_covered || request.approval.state == ApprovalState::Approved
    }

    /// Escalates an incident, unless it has been escalated before.
    pub(super) fn escalate(&mut self, incident: Incident, decision: Decision, why: String) {
        if !self.is_first_escalation(&incident) {
            return;
        }
        let incident = plan::with_finite_numbers(incident);
        let status = OutcomeStatus::Escalated;
        let mode = Mode::Autonomous;
        let finished = without_run(incident, Some(decision), None, mode, status, why, wall());
        self.shared.report(finished, vec![]);
    }

    /// Escalates an incident, unless a run with a lease or an approval request is in progress. Both
    /// have a time limit and end in a report. The decision actor asks again until one has arrived.
    pub(super) fn unattended(&self, incident: Incident, why: String) {
        let mut runs = self.running.values().filter(|r| r.incident == incident.id);
        if self.deferred.is_some()
            || runs.any(|run| {
                run.status().fence.is_some()
                    || run.yields()
                    || run.status().doing == crate::run::AWAITS_TURN
            })
            || self.request_of(&incident.id).is_some()
        {
            return;
        }
        let (status, mode) = (OutcomeStatus::Escalated, Mode::Autonomous);
        let incident = plan::with_finite_numbers(incident);
        let finished = without_run(incident, None, None, mode, status, why, wall());
        self.shared.report(finished, vec![]);
    }

    pub(super) async fn incident_resolved(&mut self, id: &IncidentId) {
        for run in self.running.values().filter(|r| r.incident == *id) {
            run.notify(Event::IncidentResolved).await;
        }
        let mut resolved = vec![];
        self.waiting.retain(|setup| {
            let is_match = setup.intent.plan.incident == *id;
            if is_match {
                resolved.push(setup.intent.clone());
            }
            !is_match
        });
        for intent in resolved {
            self_resolved(&self.shared, intent.incident, intent.decision, intent.mode);
        }
        let requests: Vec<_> = self
            .pending_approvals
            .values()
            .filter(|q| q.plan.incident == *id)
            .cloned()
            .collect();
        for request in requests {
            self.withdraw(&request, "the signals returned to normal");
            let decision = request.decision;
            self_resolved(&self.shared, request.incident, decision, Mode::Autonomous);
        }
    }
}

/// Plans a decision. Returns none if it would request approval for an incident that has resolved,
/// or for a plan that could not run.
async fn plan_for(
    shared: &Shared,
    incident: Incident,
    mut decision: Decision,
    playbook: &Playbook,
    mut route: Route,
    pending: Option<Plan>,
) -> Option<Planned> {
    let request = (playbook.name.clone(), incident.service.clone());
    let permit = (shared.ports.guards.permit)(request).await;
    let (decided, none) = (Some(decision.clone()), BTreeMap::new());
    let setup = shared.setup(
        incident.clone(),
        decided,
        playbook,
        &none,
        Mode::Autonomous,
        None,
    );
    let mut setup = setup.await.map_err(|e| e.to_string());
    let (mut proposal, mut refusal) = (None, None);
    match &mut setup {
        Ok(setup) if permit.mode == NodeMode::Observe => {
            let (_running, stop) = Stop::channel();
            Box::pin(
                shared
                    .guards(&setup.intent, &setup.playbook, &setup.env, stop)
                    .await_rest(),
            )
            .await;
            shared.preview_facts(setup).await;
            foresee_gates(shared, setup, &setup.env, permit, &mut decision).await;
            if route.min(decision.route) == Route::Execute {
                refusal = Box::pin(rehearse(shared, setup, &mut decision)).await;
            }
            route = route.min(decision.route);
        }
        Ok(setup) if route == Route::Ask => {
            let proposed = Proposal::new(shared, setup.clone(), Depth::Request, pending.as_ref());
            let proposed = proposal.insert(proposed.await);
            foresee_gates(shared, setup, &proposed.env, permit, &mut decision).await;
            proposed.setup.intent.decision = Some(decision.clone());
        }
        _ => {}
    }
    let objection = match &proposal {
        Some(proposal) => Box::pin(objection_to(shared, proposal, &decision)).await,
        None if permit.mode == NodeMode::Observe && route == Route::Execute => refusal,
        None if decision.is_last_resort() => {
            let why = setup.as_ref().err().cloned();
            Some((
                why.unwrap_or_else(|| format!("the node is in `{}` mode", permit.mode)),
                false,
            ))
        }
        None => None,
    };
    if route == Route::Ask {
        let current = (shared.ports.incident)(incident.id.clone()).await;
        if current.is_some_and(|i| i.state == IncidentState::Resolved) {
            return None;
        }
    }
    if let Some((reason, needs_operator)) = objection {
        let reason = hale_model::redact::text(&reason).into_owned();
        tracing::info!(incident = %incident.id, playbook = %playbook.name, "not requesting approval: {reason}");
        let plan = Withheld {
            playbook: playbook.name.clone(),
            reason,
            needs_operator,
        };
        (shared.ports.withheld)((incident.id, plan)).await;
        return None;
    }
    Some(Planned {
        incident,
        decision,
        route,
        mode: permit.mode,
        setup,
        proposal,
    })
}

/// Evaluates the checks and guards of an unattended run without starting it. Returns why it would
/// not run, and whether that calls for an operator.
async fn rehearse(
    shared: &Shared,
    setup: &Setup,
    decision: &mut Decision,
) -> Option<(String, bool)> {
    let proposal = Proposal::new(shared, setup.clone(), Depth::Request, None).await;
    if let Some(objection) = objection_to(shared, &proposal, decision).await {
        return Some(objection);
    }
    let (_running, stop) = Stop::channel();
    let guards = shared.guards(&setup.intent, &setup.playbook, &proposal.env, stop);
    match guards.foreseen_objection().await.err()? {
        Verdict::NeedsApproval(gate) => decision.require_approval(gate),
        Verdict::Refused(why) | Verdict::Maintenance(why) => return Some((why, true)),
        Verdict::Outdated(why) => return Some((why, false)),
        Verdict::Recovered => return Some(("the service has recovered".into(), false)),
        Verdict::Clear => {}
    }
    None
}

/// Returns why a plan must not be offered, and whether that calls for an operator. An approver can
/// overrule some guards, but not for a restart that nothing suggests will help.
async fn objection_to(
    shared: &Shared,
    proposal: &Proposal,
    decision: &Decision,
) -> Option<(String, bool)> {
    let by_guard = decision
        .gates
        .iter()
        .filter(|gate| crate::guards::is_objection(gate));
    let mut reasons: Vec<String> = by_guard.map(|gate| gate.value.clone()).collect();
    if decision.is_last_resort() {
        let (setup, (_running, stop)) = (&proposal.setup, Stop::channel());
        let guards = shared.guards(&setup.intent, &setup.playbook, &proposal.env, stop);
        reasons.extend(guards.foreseen_disruption().await);
        if !reasons.is_empty() {
            return Some((reasons.join("; "), true));
        }
    }
    if proposal.refusal.is_none() {
        let (setup, (_running, stop)) = (&proposal.setup, Stop::channel());
        let guards = shared.guards(&setup.intent, &setup.playbook, &proposal.env, stop);
        if let Some(why) = guards.foreseen_overload().await {
            return Some((why, true));
        }
    }
    if proposal.review.failing_check.is_none() && proposal.is_empty {
        return Some(("it has nothing to act on".into(), false));
    }
    let (action, check) = proposal
        .refusal
        .zip(proposal.review.failing_check.as_ref())?;
    reasons.push(format!("check {check}"));
    Some((reasons.join("; "), action == FailAction::Escalate))
}

/// Adds the gates that a run's guards would find, so that the operator learns of them without a run.
async fn foresee_gates(
    shared: &Shared,
    setup: &Setup,
    env: &Env,
    permit: Permit,
    decision: &mut Decision,
) {
    let (_running, stop) = Stop::channel();
    let guards = shared.guards(&setup.intent, &setup.playbook, env, stop);
    crate::guards::replace_start_hazards(decision, &guards.foreseen_start_hazards().await);
    let is_known = decision.gates.iter().any(|gate| gate.name == WITHDRAWAL);
    if !is_known
        && !permit.may_reverse
        && let Some(gate) = guards.foreseen_withdrawal().await
    {
        decision.require_approval(gate);
    }
    if let Some(gate) = guards.foreseen_restore(permit) {
        decision.gates.retain(|known| known.name != gate.name);
        decision.require_approval(gate);
    }
    if let Some(gate) = guards.foreseen_downstream().await {
        decision.gates.retain(|known| known.name != gate.name);
        decision.require_approval(gate);
    }

    // That gate promises a run without approval, which any other one prevents.
    let mut failed = decision.gates.iter().filter(|gate| !gate.passed);
    if failed.any(|gate| gate.name != REST) {
        decision.gates.retain(|gate| gate.name != REST);
    }
}

fn self_resolved(shared: &Arc<Shared>, incident: Incident, decision: Option<Decision>, mode: Mode) {
    let why = "the signals returned to normal before any change was made".to_owned();
    let status = OutcomeStatus::SelfResolved;
    let finished = without_run(incident, decision, None, mode, status, why, wall());
    shared.report(finished, vec![]);
}
