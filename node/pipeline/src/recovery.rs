//! Keeps an approval request from outlasting its fault.

use super::Context;
use hale_executor::actor as executor;
use hale_executor::journal::Finished;
use hale_model::execution::Mode;
use hale_model::{IncidentId, OutcomeStatus, Symptom, Timestamp};
use std::sync::Arc;
use std::time::Duration;

/// A run's checks can see a recovery this long before the sensors do.
const SENSOR_LAG: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Context {
    pub(super) async fn on_recovered(self: Arc<Self>, (id, at): (IncidentId, Timestamp)) {
        self.slots
            .executor
            .send(executor::Message::HarmEnded(id, at));
    }

    /// Reports an approved run as unneeded if its checks declined and the harm has ended.
    pub(super) async fn excuse_late_approval(&self, finished: &mut Finished) {
        let report = &mut finished.report;
        let has_declined = matches!(report.mode, Mode::Approved { .. })
            && matches!(
                report.outcome.status,
                OutcomeStatus::Aborted | OutcomeStatus::Escalated
            )
            && report.decision.is_some()
// Only a report that closes a lease may differ from its copy in the journal.
&& finished.close.is_some()
            && report.execution_log.is_empty();
        if !has_declined
            || !report
                .incident
                .symptoms
                .iter()
                .any(Symptom::is_measured_harm)
        {
            return;
        }
        let ended = async {
            while self.has_harm(&report.incident.id).await {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(SENSOR_LAG, ended).await.is_ok() {
            let outcome = &mut report.outcome;
            outcome.status = OutcomeStatus::SelfResolved;
            outcome.reason = format!(
                "the fault ended before any change was made ({})",
                outcome.reason
            );
        }
    }

    async fn has_harm(&self, id: &IncidentId) -> bool {
        let query = |reply| hale_decision::actor::Message::Incident(id.clone(), reply);
        let incident = self.slots.decision.call(SENSOR_LAG, query).await.flatten();
        let lasts = |s: &Symptom| s.is_measured_harm() && s.ended_at.is_none();
        incident.is_none_or(|incident| incident.symptoms.iter().any(lasts))
    }
}
