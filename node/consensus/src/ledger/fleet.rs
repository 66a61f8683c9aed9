//! Incidents about the cluster, and the nodes that were stopped on purpose. A new leader continues
//! from this state, so it reports nothing twice.

use super::{Applied, Ledger, RULES_WITH_USERS, Row, check, limits};
use hale_model::NodeId;
use hale_model::ledger::{FleetFault, FleetIncident, FleetIncidents, Refusal};

impl Ledger {
    /// Returns the incidents that the leader tracks.
    pub fn fleet_incidents(&self) -> &FleetIncidents {
        &self.fleet_incidents
    }

    /// Returns whether a node announced that it stops, and has not started since.
    pub fn is_stopped(&self, node: &NodeId) -> bool {
        self.stopped.contains(node)
    }

    pub(super) fn record_fleet_incident(
        &mut self,
        incident: FleetIncident,
    ) -> Result<Applied, Refusal> {
        self.check_rules(RULES_WITH_USERS)?;
        check::text("the detail", &incident.detail, limits::MAX_TEXT_BYTES)?;
        if let FleetFault::BucketStalled(name) | FleetFault::DirectoryStalled(name) =
            &incident.fault
        {
            check::text("the archive", name, limits::MAX_TEXT_BYTES)?;
        }
        let changed = self.fleet_incidents.record(incident);
        self.touched
            .extend(changed.into_iter().map(Row::FleetIncident));
        Ok(Applied::nothing())
    }

    pub(super) fn set_stopped(
        &mut self,
        node: NodeId,
        is_stopped: bool,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&node, RULES_WITH_USERS)?;
        let has_changed = match is_stopped {
            true => self.stopped.insert(node),
            false => self.stopped.remove(&node),
        };
        self.touched
            .extend(has_changed.then_some(Row::Stopped(node)));
        Ok(Applied::nothing())
    }
}
