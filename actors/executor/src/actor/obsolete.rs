//! Withdraws the approval requests for a fault that is over, while their incident stays open.

use super::{Message, State};
use crate::journal::Asked;
use hale_host::{Runner, Systemd};
use hale_model::execution::Mode;
use hale_model::{
    ApprovalId, Incident, IncidentId, OutcomeStatus, PlaybookName, Symptom, Timestamp,
};
use ractor::ActorRef;
use ractor::rpc::CallResult;
use std::time::Duration;

/// Limit on remembered recoveries. Each matters most while an earlier decision is being planned.
const MAX_RECOVERIES: usize = 256;
const UNIT_POLL_INTERVAL: Duration = Duration::from_secs(4);

impl State {
    pub(super) fn harm_ended(&mut self, id: IncidentId, at: Timestamp) {
        self.recoveries.insert(id, at);
        let mut requests = Vec::from_iter(self.pending_approvals.values().cloned());
        // The request for a manual run has no decision, and its operator may have other reasons.
        requests
            .retain(|r| r.decision.is_some() && self.is_obsolete(&r.incident, &r.plan.playbook));
        for request in requests {
            self.withdraw_unneeded(&request.approval.id);
        }
        if self.recoveries.len() > MAX_RECOVERIES {
            self.recoveries.pop_first();
        }
    }

    pub(super) fn withdraw_unneeded(&mut self, id: &ApprovalId) {
        if let Some(request) = self.pending_approvals.get(id).cloned() {
            let why = "the fault ended before any change was made";
            self.withdraw(&request, why);
            self.close(
                &request,
                OutcomeStatus::SelfResolved,
                why.into(),
                Mode::Autonomous,
            );
        }
    }

    /// Watches the units that a request would start, if no symptom can show their recovery. A proxy
    /// only logs that its upstream is down.
    pub(super) fn watch_units(&self, myself: &ActorRef<Message>, request: &Asked) {
        let is_measured = request
            .incident
            .symptoms
            .iter()
            .any(Symptom::is_measured_harm);
        let starts = |decision: &hale_model::Decision| {
            decision.gate(crate::guards::WITHDRAWAL).is_some()
                || self.is_restart(&request.plan.playbook)
        };
        if is_measured || !request.decision.as_ref().is_some_and(starts) {
            return;
        }
        let steps = request.plan.targets.iter().flat_map(|all| all.values());
        let units = Vec::from_iter(steps.flat_map(|step| step.units.iter().cloned()));
        tokio::spawn(await_start(
            myself.clone(),
            request.approval.id.clone(),
            units,
        ));
    }

    fn is_restart(&self, playbook: &PlaybookName) -> bool {
        self.playbook(playbook)
            .is_some_and(|p| p.tags.iter().any(|tag| tag == "restart"))
    }

    /// Returns whether a plan for this state of an incident treats harm that has ended since.
    pub(super) fn is_obsolete(&self, incident: &Incident, playbook: &PlaybookName) -> bool {
        self.recoveries
            .get(&incident.id)
            .is_some_and(|at| incident.updated_at <= *at)
            && (incident.symptoms.iter().any(Symptom::is_measured_harm)
                || self.is_restart(playbook))
    }

    /// Lets harm that has returned after a recovery be escalated again.
    pub(super) fn note_return(&mut self, incident: &Incident) {
        let has_returned = |at: &Timestamp| {
            incident
                .symptoms
                .iter()
                .any(|s| s.is_measured_harm() && s.since > *at)
        };
        if self.recoveries.get(&incident.id).is_some_and(has_returned) {
            self.recoveries.remove(&incident.id);
            self.escalated.retain(|(id, _)| *id != incident.id);
        }
    }
}

/// Ends a request once units that were down have run for a whole interval.
async fn await_start(myself: ActorRef<Message>, id: ApprovalId, units: Vec<String>) {
    // The restart of a unit that runs has another reason.
    if !matches!(start_times(&units).await, Ok(None)) {
        return;
    }
    let mut before = None;
    loop {
        tokio::time::sleep(UNIT_POLL_INTERVAL).await;
        let is_pending = myself.call(|reply| Message::IsPending(id.clone(), reply), None);
        if !matches!(is_pending.await, Ok(CallResult::Success(true))) {
            return;
        }
        let now = start_times(&units).await.ok().flatten();
        if now.is_some() && now == before {
            let _ = myself.cast(Message::Unneeded(id));
            return;
        }
        before = now;
    }
}

/// Returns when each unit became active, or `None` if one is not.
async fn start_times(units: &[String]) -> Result<Option<Vec<String>>, hale_host::Error> {
    let systemd = Systemd::new(Runner::isolated().timeout(UNIT_POLL_INTERVAL));
    let states = systemd
        .show(units, "ActiveState,ActiveEnterTimestampMonotonic")
        .await?;
    let times = states.iter().map(|unit| {
        (unit.get("ActiveState") == "active")
            .then(|| unit.get("ActiveEnterTimestampMonotonic").to_owned())
    });
    Ok(times.collect())
}
