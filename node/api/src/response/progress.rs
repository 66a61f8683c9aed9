//! The progress of the runs for an incident.

use hale_model::TimelineEvent;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a host has done for an incident or a manual run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Progress {
    /// The events that the node has retained, oldest first. A run ends with the stage `recorded`,
    /// whose `detail` has its `execution` and `outcome`.
    pub events: Vec<TimelineEvent>,
    /// Whether more may follow: the incident has an open approval request, or the host is running a
    /// playbook, behind which others may be queued.
    pub is_busy: bool,
}
