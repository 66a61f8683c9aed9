//! What the host shows about an open incident at one time. All text is redacted.

use crate::change::Change;
use crate::incident::{Consumer, Incident};
use serde::{Deserialize, Serialize};

/// What the cause of a failure means for a start of the service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Condition {
    /// The cause could not be read, or the incident has no service.
    #[default]
    Unknown,
    /// The service works or is starting.
    Working,
    /// It fails, and nothing was measured that would make a start fail.
    Failing,
    /// Something that would make a start fail was measured.
    Blocked,
    /// It is down, and what made it fail is gone.
    Unblocked,
}

/// Why a service's failure may end without help, from the weakest reason to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Explanation {
    /// It runs, and passes its health check if it has one.
    Passing,
    /// It ended without an error, or systemd is restarting it after a crash.
    Recovering,
    /// A dependency is unavailable, and may only be restarting.
    Dependency,
    /// Its release has just changed.
    Deploy,
    /// It is starting.
    Starting,
    /// It was stopped, restarted or put into maintenance on request.
    Deliberate,
}

/// The cause, changes and holders of an incident.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Measurement {
    /// The state of the service.
    pub condition: Condition,
    /// The kind of cause, which stays the same while its wording varies.
    pub kind: String,
    /// The ordinary work that explains the failure, if any does.
    pub explanation: Option<Explanation>,
    /// The cause with its evidence, if one was found.
    pub cause: Option<String>,
    /// The service's changes, or `None` if they could not be read.
    pub changes: Option<Vec<Change>>,
    /// The holders of exhausted resources, or `None` if they could not be read.
    pub holders: Option<Vec<Consumer>>,
}

impl Measurement {
    /// Returns whether the service was measured to fail.
    pub fn is_failing(&self) -> bool {
        !matches!(self.condition, Condition::Unknown | Condition::Working)
    }

    /// Updates an incident. A recovery or a failed read does not erase what explained the fault.
    pub fn apply_to(&self, incident: &mut Incident) {
        let is_failing = self.is_failing();
        if is_failing || incident.cause.is_none() {
            incident.cause.clone_from(&self.cause);
        }
        if let Some(changes) = &self.changes
            && (is_failing || !changes.is_empty())
        {
            incident.changes.clone_from(changes);
        }
        if let Some(holders) = &self.holders
            && (is_failing || !holders.is_empty())
        {
            incident.holders.clone_from(holders);
        }
    }
}
