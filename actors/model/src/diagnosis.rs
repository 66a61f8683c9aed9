//! What the host shows about an open incident at one time. All text is redacted.

use crate::cause::{Kind, Restart};
use crate::change::Change;
use crate::circumstances::Circumstances;
use crate::incident::{Consumer, Incident};
use crate::map::Root;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};

/// What the cause of a failure means for a start of the service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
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
    /// It ended without an error, or a supervisor may be restarting it after a crash.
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

/// Where the cause of a failure lies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Blame {
    /// The service hangs or responds with errors, and names no cause.
    #[default]
    Unknown,
    /// In the service: it crashed or was stopped, or a change broke it.
    Own,
    /// In a dependency, with its address if that was measured as down.
    Dependency(Option<String>),
    /// In a full or read-only disk, with the path if that was measured on this host.
    Disk(Option<String>),
    /// In the host's memory or the service's limit.
    Memory,
}

impl Blame {
    /// Returns whether a failing dependency could explain the failure.
    pub fn allows_dependency(&self) -> bool {
        matches!(self, Self::Unknown | Self::Dependency(_) | Self::Disk(None))
    }
}

/// Whether a service works, according to its manager, its probes and its clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It works, and has served clients since the time in question.
    Serves,
    /// Nothing shows a fault, but no client has been seen to use it.
    Works,
    /// Something is amiss or could not be read, and that is no failure by itself.
    Doubtful(String),
    /// It fails in this way.
    Fails(String),
    /// It was uninstalled or disabled, has lost its volume, or is no longer watched.
    Removed(String),
}

/// The cause, changes and holders of an incident.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Diagnosis {
    /// The state of the service.
    pub condition: Condition,
    /// The kind of cause, which stays the same while its wording varies.
    pub kind: Option<Kind>,
    /// The kind rests on log text or inference, and the host does not confirm it.
    pub is_hint: bool,
    /// Something outside the service may have ended its process.
    pub may_be_killed: bool,
    /// The service does no useful work, and nothing shows that a start would fail.
    pub serves_nothing: bool,
    /// The ordinary work that explains the failure, if any does.
    pub explanation: Option<Explanation>,
    /// Where the cause lies.
    pub blame: Blame,
    /// Whether the service is a proxy, which passes on the failures of the servers behind it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_proxy: bool,
    /// Whether the service ran before a reboot, and has not started since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_missing_since_boot: bool,
    /// Whether the service is only a name, so that its check may be about any part of the host.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_only_a_name: bool,
    /// Whether no manager runs the service, so that the team has no name to give its check.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_started_by_hand: bool,
    /// The failure that explains this one.
    pub root: Option<Root>,
    /// When that failure ended, if the service has outlasted it.
    pub dependency_recovered_at: Option<Timestamp>,
    /// There is no root, but the node of a dependency does not respond.
    pub is_dependency_silent: bool,
    /// The cause with its evidence, if one was found.
    pub cause: Option<String>,
    /// The service's changes, or `None` if they could not be read.
    pub changes: Option<Vec<Change>>,
    /// The holders of exhausted resources, or `None` if they could not be read.
    pub holders: Option<Vec<Consumer>>,
    /// What ended the last outage with this evidence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_fix: Option<Box<crate::learned::EarlierFix>>,
    /// What was logged, and what happened just before.
    #[serde(skip_serializing_if = "Circumstances::is_empty")]
    pub circumstances: Circumstances,
}

impl Diagnosis {
    /// Returns the kind of cause if the host confirms it now.
    pub fn confirmed(&self) -> Option<Kind> {
        self.kind.filter(|_| !self.is_hint)
    }

    /// Returns the kind of cause if a restart is its remedy. Log text never yields such a kind.
    pub fn calls_for_restart(&self) -> Option<Kind> {
        self.kind.filter(|kind| kind.restart() == Restart::Treats)
    }

    /// Returns whether the service was measured to fail.
    pub fn is_failing(&self) -> bool {
        !matches!(self.condition, Condition::Unknown | Condition::Working)
    }

    /// Updates an incident. A recovery or a failed read does not erase what explained the fault.
    pub fn apply_to(&self, incident: &mut Incident) {
        let is_failing = self.is_failing();
        incident.root.clone_from(&self.root);
        incident.dependency_recovered_at = self.dependency_recovered_at;
        if is_failing || incident.cause.is_none() {
            incident.cause.clone_from(&self.cause);
            incident.cause_kind = self.kind.filter(|_| self.cause.is_some());
        }
        if is_failing || self.earlier_fix.is_some() {
            incident.earlier_fix.clone_from(&self.earlier_fix);
        }
        incident.circumstances.update(&self.circumstances);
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
