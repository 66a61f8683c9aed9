//! Successful runs that wait for their incident to resolve. Only then do they count towards
//! autonomy.

use super::autonomy::shadow::Evidence;
use hale_model::ledger::Sighting;
use hale_model::sync::lock;
use hale_model::{ExecutionReport, IncidentId, OutcomeStatus, Timestamp};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

/// An incident that resolves later than this after a run was not resolved by it.
const ATTRIBUTION_WINDOW: Duration = Duration::from_secs(600);

/// The latest successful run for each open incident. A restart of the node forgets them.
#[derive(Debug, Default)]
pub(super) struct Resolving(Mutex<BTreeMap<IncidentId, (Evidence, Timestamp)>>);

impl Resolving {
    /// Records a run's report. Returns whether the run counts if its incident resolves.
    pub(super) fn finished(&self, report: &ExecutionReport) -> bool {
        let (incident, mut all) = (&report.incident, lock(&self.0));
        all.retain(|_, (_, ended)| report.ended_at.since(*ended) < ATTRIBUTION_WINDOW);
        if !report.execution_log.is_empty() {
            all.remove(&incident.id);
        }
        // A manual run without an incident is recorded under one that has no signals.
        let is_real = !incident.anomalies.is_empty() || !incident.events.is_empty();
        let is_success = report.outcome.status == OutcomeStatus::Success;
        let Some(plan) = report.plan.as_ref().filter(|_| is_real && is_success) else {
            return false;
        };
        let evidence = Evidence {
            playbook: plan.playbook.clone(),
            service: plan.service.clone(),
            what: Sighting::Resolved,
        };
        all.insert(incident.id.clone(), (evidence, report.ended_at));
        true
    }

    /// Discards the run of an incident whose check still fails at the next decision.
    pub(super) fn forget(&self, incident: &IncidentId) {
        lock(&self.0).remove(incident);
    }

    /// Returns the run that resolved the incident, once.
    pub(super) fn resolved(&self, incident: &IncidentId, at: Timestamp) -> Option<Evidence> {
        let (evidence, ended) = lock(&self.0).remove(incident)?;
        (at.since(ended) < ATTRIBUTION_WINDOW).then_some(evidence)
    }
}
