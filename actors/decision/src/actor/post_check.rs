//! Whether a run that called itself a success has helped: its playbook can only verify what it knows of, and a check
//! that fails on says more.

use crate::incident::Correlator;
use hale_model::IncidentId;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// What was mended has so long to come up, and so many rounds in which a check may fail.
const COMES_UP: Duration = Duration::from_secs(15);
const ROUNDS: u32 = 3;

/// The incidents for which a playbook has run with success, until they end.
#[derive(Debug, Default)]
pub(super) struct Aftermath(BTreeMap<IncidentId, After>);

#[derive(Debug)]
struct After {
    ended: Instant,
    /// Rounds running in which a check failed.
    failing: u32,
}

impl Aftermath {
    pub(super) fn begins(&mut self, id: IncidentId, now: Instant) {
        let after = After {
            ended: now,
            failing: 0,
        };
        self.0.insert(id, after);
    }

    /// Another playbook was chosen since, and is given its own time.
    pub(super) fn ends(&mut self, id: &IncidentId) {
        self.0.remove(id);
    }

    /// After a round of observations: those that were not helped. They are told once.
    pub(super) fn unhelped(&mut self, correlator: &Correlator, now: Instant) -> Vec<IncidentId> {
        let is_open = |id: &IncidentId| correlator.open().any(|i| i.id == *id);
        self.0.retain(|id, _| is_open(id));
        for (id, after) in &mut self.0 {
            after.failing = match correlator.fails(id) {
                true => after.failing.saturating_add(1),
                false => 0,
            };
        }
        let is_unhelped = |after: &After| {
            after.failing >= ROUNDS && now.saturating_duration_since(after.ended) >= COMES_UP
        };
        let unhelped = self.0.iter().filter(|(_, after)| is_unhelped(after));
        let unhelped: Vec<IncidentId> = unhelped.map(|(id, _)| id.clone()).collect();
        self.0.retain(|id, _| !unhelped.contains(id));
        unhelped
    }
}
