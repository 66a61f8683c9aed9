//! How playbooks did, what they may do for it, and what they are not to mend once more.

use crate::{Digest, HostName, IncidentId, PlaybookName, Route, ServiceName, Timestamp};
use serde::{Deserialize, Serialize};

/// The version of a [`LevelChange`]'s shape.
pub const LEVEL_SCHEMA: &str = "hale.level.v1";
/// The version of a [`Note`]'s shape.
pub const NOTE_SCHEMA: &str = "hale.note.v1";

/// How one playbook did on one service, counted by the ledger since its text is what it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// Runs that passed every verification and resolved a real incident.
    pub succeeded: u64,
    /// Runs that failed or were rolled back.
    pub failed: u64,
    /// Runs that a pre-check stopped.
    pub aborted: u64,
    /// Incidents for which it was chosen and that went away before anything was done.
    pub went_away: u64,
    /// Incidents for which it was chosen in shadow, and a human had it run with success.
    pub agreed: u64,
    /// Incidents for which it was chosen in shadow, and another playbook mended them.
    pub disagreed: u64,
}

impl History {
    /// The sum of both.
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

    /// What is left without a part of it.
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

/// How much a playbook may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// It says what it would have done, and does nothing.
    Shadow,
    /// A human has to agree.
    Ask,
    /// It runs alone where the confidence is there.
    Auto,
}

impl Level {
    /// Its name in the configuration and in answers.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Shadow => "shadow",
            Self::Ask => "ask",
            Self::Auto => "auto",
        }
    }

    /// The most it may do.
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
    /// Of which playbook.
    pub playbook: PlaybookName,
    /// The digest of its text.
    pub digest: Digest,
    /// On which service; none for hosts themselves.
    pub service: Option<ServiceName>,
    /// In which environment.
    pub environment: String,
    /// What it might do until now.
    pub from: Level,
    /// What it may do from now on.
    pub to: Level,
    /// How it did there. The ledger takes the entry only if it has counted the same.
    pub evidence: History,
    /// The policy that was applied to the evidence, in the words of the configuration.
    pub policy: String,
    /// Why, for people.
    pub reason: String,
    /// When, by the signing node's clock.
    pub at: Timestamp,
}

/// A root-cause note: trouble that comes back however often it is mended. The body of an entry of the
/// kind `note`, once as it is opened and once as it is closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Note {
    /// Always [`NOTE_SCHEMA`].
    pub schema: String,
    /// The incident that was one too many; the note goes by its id.
    pub incident: IncidentId,
    /// What the like of it have in common: there is one note for each.
    pub signature: Digest,
    /// On which host.
    pub host: HostName,
    /// Of which service.
    pub service: Option<ServiceName>,
    /// The trouble, in a line.
    pub title: String,
    /// The playbook that would have mended it once more.
    pub playbook: PlaybookName,
    /// How often it came in the thirty days before.
    pub times: u32,
    /// When it was opened, by its host's clock.
    pub at: Timestamp,
    /// Who has seen to the cause; none while it is open.
    pub closed: Option<Closing>,
}

/// How a [`Note`] ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Closing {
    /// Who closed it.
    pub by: String,
    /// What the cause was.
    pub cause: String,
    /// When: what came before counts no more.
    pub at: Timestamp,
}
