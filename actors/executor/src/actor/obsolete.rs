//! Withdraws the approval requests for harm that is over, while their incident stays open.

use super::State;
use hale_model::execution::Mode;
use hale_model::{Incident, IncidentId, OutcomeStatus, PlaybookName, Symptom, Timestamp};

/// Limit on remembered recoveries. Each matters most while an earlier decision is being planned.
const MAX_RECOVERIES: usize = 256;

impl State {
    pub(super) fn harm_ended(&mut self, id: IncidentId, at: Timestamp) {
        self.recoveries.insert(id, at);
        let mut requests = Vec::from_iter(self.pending_approvals.values().cloned());
        // The request for a manual run has no decision, and its operator may have other reasons.
        requests
            .retain(|r| r.decision.is_some() && self.is_obsolete(&r.incident, &r.plan.playbook));
        for request in requests {
            let why = "the fault ended before any change was made";
            self.withdraw(&request, why);
            self.close(
                &request,
                OutcomeStatus::SelfResolved,
                why.into(),
                Mode::Autonomous,
            );
        }
        if self.recoveries.len() > MAX_RECOVERIES {
            self.recoveries.pop_first();
        }
    }

    /// Returns whether a plan for this state of an incident treats harm that has ended since.
    pub(super) fn is_obsolete(&self, incident: &Incident, playbook: &PlaybookName) -> bool {
        let is_restart = || {
            self.playbook(playbook)
                .is_some_and(|p| p.tags.iter().any(|tag| tag == "restart"))
        };
        self.recoveries
            .get(&incident.id)
            .is_some_and(|at| incident.updated_at <= *at)
            && (incident.symptoms.iter().any(Symptom::is_measured_harm) || is_restart())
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
