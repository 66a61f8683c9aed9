//! Responses from a node's cache of the fleet, and login links.

use super::IncidentRow;
use hale_model::{HostName, NodeMode, Severity, Timestamp, Urgency};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A host's condition. The variants are ordered by urgency.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum HostHealth {
    /// Gossip reports the host as down.
    Down,
    /// The host has an open critical incident whose urgency is not `none`.
    Critical,
    /// Gossip reports the host as alive, but it did not respond to the last request.
    Unresponsive,
    /// The host has another open incident, or reports a problem.
    Warning,
    /// The host has not responded yet to the first request.
    Pending,
    /// The host's node was stopped on purpose.
    Stopped,
    /// The host responded, and has no problem and no open incident but deviations without harm.
    Healthy,
}

/// A host as of its last response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FleetHost {
    /// The host's name.
    pub host: HostName,
    /// Its condition.
    pub health: HostHealth,
    /// The time of its last response. Null if there is none; the fields below are then empty.
    pub reported_at: Option<Timestamp>,
    /// Its environment.
    pub environment: Option<String>,
    /// Its node's mode.
    pub mode: Option<NodeMode>,
    /// The problems of its node, including sources that it cannot read.
    pub problems: Vec<String>,
    /// The number of its open incidents in the caller's scope, except deviations without harm.
    pub incidents_open: u64,
}

/// The hosts and their open incidents.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Fleet {
    /// The hosts, sorted by name.
    pub hosts: Vec<FleetHost>,
    /// The open incidents, newest first. Those of a host that does not respond may have ended.
    pub incidents: Vec<IncidentRow>,
    /// The pause between two rounds of requests to the hosts.
    pub poll_interval_ms: u64,
    /// The services, and the latest deploys.
    #[serde(default)]
    pub watched: super::ServiceList,
}

impl Fleet {
    /// Adds the incidents to their hosts' health, and keeps and counts the visible ones. A host must
    /// not look healthy because its incident is hidden.
    pub fn count_incidents(&mut self, is_visible: impl Fn(&IncidentRow) -> bool) {
        for row in self.incidents.iter().filter(|row| !row.is_harmless()) {
            let found = self.hosts.binary_search_by(|h| h.host.cmp(&row.host));
            let Some(host) = found.ok().and_then(|at| self.hosts.get_mut(at)) else {
                continue;
            };
            host.incidents_open += u64::from(is_visible(row));
            if matches!(host.health, HostHealth::Healthy | HostHealth::Warning) {
                host.health = match row.severity {
                    Severity::Critical if row.urgency > Urgency::None => HostHealth::Critical,
                    _ => HostHealth::Warning,
                };
            }
        }
        self.incidents.retain(is_visible);
    }
}

/// A page of the incidents that match a search.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentMatches {
    /// The incidents, newest first.
    pub incidents: Vec<IncidentRow>,
    /// The number of matches on all pages.
    pub total: u64,
    /// The hosts that did not respond. Their incidents are missing or out of date.
    pub silent: Vec<HostName>,
    /// The hosts whose first response is awaited. Their incidents are missing.
    pub pending: Vec<HostName>,
}

/// A link that logs a browser in to the console.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoginLink {
    /// The path and query, for the node that created it. It is a secret.
    pub path: String,
    /// The time when an unused link expires.
    pub expires_at: Timestamp,
}
