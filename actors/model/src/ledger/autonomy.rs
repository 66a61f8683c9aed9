//! Playbook track records, autonomy levels and problem records for recurring incidents.

use crate::schema::Optional;
use crate::{Digest, HostName, IncidentId, PlaybookName, Route, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The schema of a [`LevelChange`].
pub const LEVEL_SCHEMA: &str = "hale.level.v1";
/// The schema of a [`Note`].
pub const NOTE_SCHEMA: &str = "hale.note.v1";

/// A playbook's track record on a service since its definition last changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(transform = Optional(vec!["went_away", "agreed", "disagreed"]))]
pub struct History {
    /// Runs that passed every verification and resolved a real incident.
    pub succeeded: u64,
    /// Runs that failed or were rolled back.
    pub failed: u64,
    /// Runs that a pre-check stopped.
    pub aborted: u64,
    /// Incidents for which the playbook was chosen and that resolved without intervention.
    pub went_away: u64,
    /// Incidents for which the playbook was chosen in shadow mode and an operator ran it
    /// successfully.
    pub agreed: u64,
    /// Incidents for which the playbook was chosen in shadow mode and another playbook was the fix.
    pub disagreed: u64,
}

impl History {
    /// Adds the counts of `other`.
    pub fn plus(self, other: Self) -> Self {
        Self {
            succeeded: self.succeeded.saturating_add(other.succeeded),
            failed: self.failed.saturating_add(other.failed),
            aborted: self.aborted.saturating_add(other.aborted),
            went_away: self.went_away.saturating_add(other.went_away),
            agreed: self.agreed.saturating_add(other.agreed),
            disagreed: self.disagreed.saturating_add(other.disagreed),
        }
    }

    /// Subtracts the counts of `part`.
    pub fn minus(self, part: Self) -> Self {
        Self {
            succeeded: self.succeeded.saturating_sub(part.succeeded),
            failed: self.failed.saturating_sub(part.failed),
            aborted: self.aborted.saturating_sub(part.aborted),
            went_away: self.went_away.saturating_sub(part.went_away),
            agreed: self.agreed.saturating_sub(part.agreed),
            disagreed: self.disagreed.saturating_sub(part.disagreed),
        }
    }
}

/// A playbook's autonomy level.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "AutonomyLevel")]
pub enum Level {
    /// The playbook is only recorded as the choice; it does not run.
    Shadow,
    /// The playbook needs approval.
    Ask,
    /// The playbook runs unattended if the confidence is high enough.
    Auto,
}

impl Level {
    /// Returns the name used in the configuration and the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Shadow => "shadow",
            Self::Ask => "ask",
            Self::Auto => "auto",
        }
    }

    /// Returns the highest automation that this level allows.
    pub const fn max_route(self) -> Route {
        match self {
            Self::Shadow => Route::Escalate,
            Self::Ask => Route::Ask,
            Self::Auto => Route::Execute,
        }
    }
}

/// A promotion or a demotion: the body of an entry of the kind `level`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LevelChange {
    /// Always [`LEVEL_SCHEMA`].
    pub schema: String,
    /// The playbook.
    pub playbook: PlaybookName,
    /// The playbook's digest.
    pub digest: Digest,
    /// The service, or none for incidents of a host itself.
    pub service: Option<ServiceName>,
    /// The environment.
    pub environment: String,
    /// The previous level.
    pub from: Level,
    /// The new level.
    pub to: Level,
    /// The run history in this scope. The ledger accepts the entry only if its own counts match.
    pub evidence: History,
    /// The policy that was applied to the evidence, in configuration syntax.
    pub policy: String,
    /// A human-readable reason.
    pub reason: String,
    /// The time, by the signing node's clock.
    pub at: Timestamp,
}

/// A problem record (root-cause note) for an incident that recurs despite remediation. It is the
/// body of a `note` audit entry, written when the record is opened and again when it is closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Note {
    /// Always `hale.note.v1`.
    pub schema: String,
    /// The ID of the incident that exceeded the recurrence limit. It also identifies the note.
    pub incident: IncidentId,
    /// The signature that the recurring incidents share. There is one note per signature.
    pub signature: Digest,
    /// The affected host.
    pub host: HostName,
    /// The affected service.
    pub service: Option<ServiceName>,
    /// A one-line summary of the incident.
    pub title: String,
    /// The playbook that would have run again.
    pub playbook: PlaybookName,
    /// The number of occurrences in the previous 30 days.
    pub times: u32,
    /// The time when the note was opened, by its host's clock.
    pub at: Timestamp,
    /// The resolution. Null while the note is open.
    pub closed: Option<Closing>,
}

/// The resolution of a problem record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NoteClosing")]
pub struct Closing {
    /// The operator who closed the note.
    pub by: String,
    /// The root cause.
    pub cause: String,
    /// The time of closing. Earlier incidents no longer count as recurrences.
    pub at: Timestamp,
}
