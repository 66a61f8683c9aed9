//! Resumes a plan that needs approval only because a downstream was at fault, once the service has
//! crashed or fails without it.

use super::shared::Shared;
use super::{Message, State};
use crate::actions::Stop;
use crate::guards::{DOWNSTREAM, EXPORT_TIMEOUT};
use crate::journal::Asked;
use hale_model::execution::Mode;
use hale_model::{ApprovalId, Decision, Incident, Route};
use hale_playbooks::Playbook;
use ractor::ActorRef;
use ractor::rpc::CallResult;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the decision as it was before the gate [`DOWNSTREAM`] failed, if no other gate did.
fn without_gate(request: &Asked) -> Option<Decision> {
    let mut decision = request.decision.clone()?;
    let count = decision.gates.len();
    decision.gates.retain(|gate| gate.name != DOWNSTREAM);
    let is_only = decision.gates.len() < count && decision.gates.iter().all(|gate| gate.passed);
    decision.set_route(Route::Execute);
    is_only.then_some(decision)
}

impl State {
    /// Watches the service of a request, if only its downstream keeps the plan from running.
    pub(super) fn watch_spared(&self, myself: &ActorRef<Message>, request: &Asked) {
        let playbook = self.playbook(&request.plan.playbook);
        if let Some(playbook) = playbook.filter(|_| without_gate(request).is_some()) {
            let (shared, myself) = (Arc::clone(&self.shared), myself.clone());
            tokio::spawn(watch(shared, myself, request.clone(), playbook));
        }
    }

    /// Decides again without the gate, unless the request has ended. The run passes all guards.
    pub(super) fn resume_spared(
        &mut self,
        myself: &ActorRef<Message>,
        id: &ApprovalId,
        incident: Box<Incident>,
    ) {
        if let Some(decision) = self.pending_approvals.get(id).and_then(without_gate) {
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
    let (id, none) = (request.approval.id, BTreeMap::new());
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
    // The service needs time to recover after its downstream has, and spans need time to arrive.
    let mut due = Instant::now() + EXPORT_TIMEOUT;
    while Instant::now() < due {
        sleep(POLL_INTERVAL).await;
        let is_pending = myself.call(|reply| Message::IsPending(id.clone(), reply), None);
        if !matches!(is_pending.await, Ok(CallResult::Success(true))) {
            return None;
        }
        if !guards.fails_by_itself().await {
            due = Instant::now() + EXPORT_TIMEOUT;
        }
    }
    let incident = (shared.ports.incident)(request.plan.incident).await?;
    let resume = Message::ResumeSpared(id, Box::new(incident));
    myself.cast(resume).ok()
}
