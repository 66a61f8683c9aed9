//! Response bodies about the configuration and the cluster as a whole.

use super::IncidentRow;
use hale_model::schema::Optional;
use hale_model::{HostName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The configuration in force and the result of the last reload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfigStatus {
    /// The configuration file, if the node has one.
    pub file: Option<String>,
    /// When the configuration in force was loaded.
    pub loaded_at: Option<Timestamp>,
    /// The number of successful reloads since the node started.
    pub reloads: u64,
    /// The number of rejected ones.
    #[serde(default)]
    pub rejected_reloads: u64,
    /// Why the last reload was rejected, if it was.
    pub error: Option<String>,
    /// The changed keys that take effect only after a restart.
    pub needs_restart: Vec<String>,
}

/// A summary of every host's status, collected when it is requested.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterSummary {
    /// The number of registered hosts.
    pub hosts: u64,
    /// The number of hosts that responded.
    pub responding: u64,
    /// The hosts in the caller's scope that did not respond, sorted. The other fields do not cover them.
    pub silent: Vec<HostName>,
    /// Whether a Raft quorum confirmed a read through this node.
    pub quorum: bool,
    /// The number of Raft voters.
    pub voters: u64,
    /// The number of Raft voters that responded.
    pub voters_responding: u64,
    /// The number of open incidents.
    pub incidents_open: u64,
    /// How many of those are deviations without harm.
    #[serde(default)]
    pub deviations_open: u64,
    /// The number of running executions.
    pub executions_running: u64,
    /// The hosts that are not ready or report problems, sorted.
    pub unhealthy: Vec<UnhealthyHost>,
}

/// A host that is not ready or reports problems.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnhealthyHost {
    /// The host.
    pub host: HostName,
    /// Its problems.
    pub problems: Vec<String>,
}

/// The incidents of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = Optional(vec!["silent", "from_audit_log"]))]
pub struct Incidents {
    /// The incidents, newest first.
    pub incidents: Vec<IncidentRow>,
    /// The hosts that did not respond in time. Their current incidents are missing.
    #[serde(default)]
    pub silent: Vec<HostName>,
    /// The hosts whose history was read from the audit log.
    #[serde(default)]
    pub from_audit_log: Vec<HostName>,
}

/// The details of an incident that was read from the audit log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RecordedDetails {
    /// The anomalies, events and top consumers, as text.
    pub evidence: Vec<String>,
    /// The playbook that was selected.
    pub playbook: Option<String>,
    /// The reason for the decision.
    pub rationale: Option<String>,
}
