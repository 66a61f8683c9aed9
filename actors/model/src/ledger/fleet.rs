//! Incidents about the cluster itself.

use crate::id::{HostName, IncidentId};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of open incidents about the cluster.
pub const MAX_OPEN_FLEET_INCIDENTS: usize = 1024;
/// The number of resolved ones that are kept.
const MAX_RESOLVED: usize = 256;

/// A fault of the cluster. Variants are append-only.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FleetFault {
    /// This member does not respond.
    HostDown(HostName),
    /// No Raft leader can be reached.
    QuorumLost,
    /// The disk of the data directory is almost full.
    DiskFull,
    /// The clock differs from those of the voters.
    ClockSkew,
    /// The audit archive in this bucket is behind.
    BucketStalled(String),
    /// The audit archive in this directory is behind.
    DirectoryStalled(String),
    /// No running node can act on the outside signal with this ID.
    Undelivered(crate::Digest),
    /// This member's node runs, but its pipeline has stalled.
    Stalled(HostName),
}

impl FleetFault {
    /// Returns whether the leader tracks the fault in the ledger. Each node tracks the others by
    /// itself, because they can make the ledger unavailable or only that node can see them.
    pub fn is_shared(&self) -> bool {
        matches!(
            self,
            Self::HostDown(_) | Self::BucketStalled(_) | Self::Undelivered(_)
        )
    }
}

/// One occurrence of a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetIncident {
    /// The incident's ID.
    pub id: IncidentId,
    /// The fault.
    pub fault: FleetFault,
    /// The affected host, or the one that found the fault.
    pub host: HostName,
    /// What was observed, and what to do next.
    pub detail: String,
    /// The time of the first observation.
    pub opened_at: Timestamp,
    /// The time of the recovery.
    pub resolved_at: Option<Timestamp>,
    /// The notification of the opening, or of the recovery if there is one, has been queued.
    pub is_reported: bool,
}

impl FleetIncident {
    /// Returns whether the incident is open.
    pub fn is_open(&self) -> bool {
        self.resolved_at.is_none()
    }

    fn progress(&self) -> (bool, bool) {
        (!self.is_open(), self.is_reported)
    }
}

/// A bounded set of incidents, with at most one open for each fault.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetIncidents(BTreeMap<IncidentId, FleetIncident>);

impl FleetIncidents {
    /// Returns the incidents, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &FleetIncident> {
        self.0.values()
    }

    /// Returns one incident.
    pub fn get(&self, id: &IncidentId) -> Option<&FleetIncident> {
        self.0.get(id)
    }

    /// Adds a stored incident, without checks.
    pub fn restore(&mut self, incident: FleetIncident) {
        self.0.insert(incident.id.clone(), incident);
    }

    /// Deletes a stored incident, without checks.
    pub fn forget(&mut self, id: &IncidentId) {
        self.0.remove(id);
    }

    /// Opens or advances an incident, and returns the IDs that were written or evicted. A repeated
    /// or outdated change has no effect.
    pub fn record(&mut self, incident: FleetIncident) -> Vec<IncidentId> {
        let open = || self.iter().filter(|known| known.is_open());
        let is_accepted = match self.get(&incident.id) {
            Some(known) => known.fault == incident.fault && known.progress() < incident.progress(),
            None => {
                incident.is_open()
                    && open().all(|known| known.fault != incident.fault)
                    && open().count() < MAX_OPEN_FLEET_INCIDENTS
            }
        };
        if !is_accepted {
            return vec![];
        }
        let mut changed = vec![incident.id.clone()];
        self.restore(incident);
        let finished = || self.iter().filter(|i| i.progress() == (true, true));
        let excess = finished().count().saturating_sub(MAX_RESOLVED);
        changed.extend(finished().take(excess).map(|i| i.id.clone()));
        for id in &changed[1..] {
            self.0.remove(id);
        }
        changed
    }
}
