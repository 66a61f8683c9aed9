//! Resumes a plan that needs approval only for a reason that can pass: a downstream that was at
//! fault, or a change whose author may not be done.

use super::shared::Shared;
use super::{Message, State};
use crate::actions::Stop;
use crate::guards::{DOWNSTREAM, EXPORT_TIMEOUT, Guards, REST, Rest};
use crate::journal::Asked;
use hale_model::execution::Mode;
use hale_model::ledger::ApprovalState;
use hale_model::{ApprovalId, Decision, Incident, Route};
use hale_playbooks::Playbook;
use ractor::ActorRef;
use ractor::rpc::CallResult;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The limits of the time between two measurements of a restore, which start several programs.
const MIN_REST_INTERVAL: Duration = Duration::from_secs(5);
const MAX_REST_INTERVAL: Duration = Duration::from_secs(30);
/// How often a restore is tried again for one request.
const MAX_RESUMPTIONS: usize = 5;

/// Returns the decision as it was before such a gate failed, if no other gate did.
fn without_gate(request: &Asked) -> Option<Decision> {
    let mut decision = request.decision.clone()?;
    let count = decision.gates.len();
    (decision.gates).retain(|gate| ![DOWNSTREAM, REST].contains(&gate.name.as_str()));
    let is_only = decision.gates.len() < count && decision.gates.iter().all(|gate| gate.passed);
    decision.set_route(Route::Execute);
    is_only.then_some(decision)
}

impl State {
    /// Watches the service of a request, if only such a reason keeps the plan from running.
    pub(super) fn watch_passing_gate(&self, myself: &ActorRef<Message>, request: &Asked) {
        let playbook = self.playbook(&request.plan.playbook);
        if let Some(playbook) = playbook.filter(|_| without_gate(request).is_some()) {
            let (shared, myself) = (Arc::clone(&self.shared), myself.clone());
            tokio::spawn(watch(shared, myself, request.clone(), playbook));
        }
    }

    /// Decides again without the gate, unless the request has ended. The run passes all guards.
    pub(super) fn resume(
        &mut self,
        myself: &ActorRef<Message>,
        id: &ApprovalId,
        incident: Box<Incident>,
    ) {
        let request = self.pending_approvals.get(id);
        let request = request.filter(|request| request.approval.state == ApprovalState::Waiting);
        if let Some(decision) = request.and_then(without_gate) {
            self.decided(myself, incident, Box::new(decision));
        }
    }
}

async fn watch(
    shared: Arc<Shared>,
    myself: ActorRef<Message>,
    request: Asked,
    playbook: Arc<Playbook>,
) -> Option<()> {
    let id = request.approval.id;
    let is_resting = request.decision?.gate(REST).is_some();
    let none = BTreeMap::new();
    let setup = shared.setup(
        request.incident,
        None,
        &playbook,
        &none,
        Mode::Autonomous,
        None,
    );
    let setup = setup.await.ok()?;
    let (_running, stop) = Stop::channel();
    let guards = shared.guards(&setup.intent, &playbook, &setup.env, stop);

    // The run can meet another wait, and then leaves the same request pending.
    for _ in 0..if is_resting { MAX_RESUMPTIONS } else { 1 } {
        match is_resting {
            true => Box::pin(await_rest(&guards, &myself, &id)).await?,
            false => Box::pin(await_own_failure(&guards, &myself, &id)).await?,
        }
        let incident = (shared.ports.incident)(request.plan.incident.clone()).await?;
        let resume = Message::Resume(id.clone(), Box::new(incident));
        myself.cast(resume).ok()?;
        pause(&myself, &id, MAX_REST_INTERVAL).await?;
    }
    Some(())
}

async fn await_rest(
    guards: &Guards<'_>,
    myself: &ActorRef<Message>,
    id: &ApprovalId,
) -> Option<()> {
    let mut interval = MIN_REST_INTERVAL;
    loop {
        let left = match Box::pin(guards.rest()).await {
            Rest::Over => return Some(()),
            Rest::Pending(left) if !left.is_zero() => left,
            _ => interval,
        };
        pause(myself, id, left.clamp(POLL_INTERVAL, MAX_REST_INTERVAL)).await?;
        interval = MAX_REST_INTERVAL.min(interval + POLL_INTERVAL);
    }
}

/// The service needs time to recover after its downstream has, and spans need time to arrive.
async fn await_own_failure(
    guards: &Guards<'_>,
    myself: &ActorRef<Message>,
    id: &ApprovalId,
) -> Option<()> {
    let mut due = Instant::now() + EXPORT_TIMEOUT;
    while Instant::now() < due {
        pause(myself, id, POLL_INTERVAL).await?;
        if !guards.fails_by_itself().await {
            due = Instant::now() + EXPORT_TIMEOUT;
        }
    }
    Some(())
}

/// Waits, and returns `None` if the request has ended by then.
async fn pause(myself: &ActorRef<Message>, id: &ApprovalId, delay: Duration) -> Option<()> {
    sleep(delay).await;
    let is_pending = myself.call(|reply| Message::IsPending(id.clone(), reply), None);
    matches!(is_pending.await, Ok(CallResult::Success(true))).then_some(())
}
