//! Notifiers and their queues.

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
