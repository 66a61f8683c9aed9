//! The failure that explains an incident.

use crate::id::{HostName, IncidentId, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The deepest failing dependency of an incident's service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RootCause")]
pub struct Root {
    /// What has failed.
    pub kind: RootKind,
    /// Its host. Null for an address outside the cluster.
    pub host: Option<HostName>,
    /// Its service. Null for a resource of the host or an outside address.
    pub service: Option<ServiceName>,
    /// Its incident, if it has one.
    pub incident: Option<IncidentId>,
    /// What is broken, with the host, such as `postgresql on db-1 is stopped`.
    pub title: String,
    /// The key of its alert.
    pub key: String,
}

/// The kind of a root cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RootKind {
    /// A service of a member, or a resource of another host.
    Incident,
    /// An exhausted resource of the incident's own host, such as a full disk.
    Resource,
    /// A member that does not respond.
    HostDown,
    /// An address that no watched service has, and that was measured as down.
    Outside,
}
