//! Notifiers, their queues and the open alerts.

use hale_model::notify::{Acknowledgment, Alert};
use hale_model::{HostName, IncidentId, ServiceName, Severity, Timestamp, Urgency};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A notifier, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NotifierView {
    /// The name, such as `slack.ops`.
    pub name: String,
    /// The number of undelivered messages, in the cluster's outbox and in this node's.
    pub queued: u64,
    /// The number of messages that this node has delivered since it started.
    pub sent: u64,
    /// The number of this node's attempts that have failed since then.
    pub failed: u64,
    /// The cause, if this node's latest attempt failed.
    pub error: Option<String>,
    /// Whether this node sends every anomaly, whatever its urgency.
    #[serde(default)]
    pub every_anomaly: bool,
}

/// The result of testing a notifier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NotifierTest {
    /// The notifier's name.
    pub name: String,
    /// Whether the receiver accepted the test alert and its resolution.
    pub ok: bool,
    /// The cause of the failure.
    pub error: Option<String>,
}

/// One fault, on any number of hosts, of which people were notified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertView {
    /// The alert's ID.
    pub id: String,
    /// The title of its first incident, or of the latest that reported more harm.
    pub title: String,
    /// The highest severity reported.
    pub severity: Severity,
    /// The highest urgency reported.
    #[serde(default)]
    pub urgency: Urgency,
    /// The environment.
    pub environment: String,
    /// The affected service.
    pub service: Option<ServiceName>,
    /// The time when it was opened or reopened.
    pub opened_at: Timestamp,
    /// The hosts that have not recovered. Empty once the alert is resolved.
    pub hosts: Vec<HostName>,
    /// The incidents of those hosts.
    pub incidents: Vec<IncidentId>,
    /// The acknowledgment, if there is one.
    pub acknowledged: Option<Acknowledgment>,
}

impl From<&Alert> for AlertView {
    fn from(alert: &Alert) -> Self {
        let open = alert.hosts.values().filter(|host| host.is_open);
        Self {
            id: alert.id.clone(),
            title: alert.title.clone(),
            severity: alert.severity,
            urgency: alert.urgency(),
            environment: alert.environment.clone(),
            service: alert.service.clone(),
            opened_at: alert.opened_at,
            hosts: alert.open_hosts().cloned().collect(),
            incidents: open.filter_map(|host| host.incident.clone()).collect(),
            acknowledged: alert.acknowledged.clone(),
        }
    }
}
