//! How soon a person must learn of an incident, and the symptoms that determine it.

use crate::time::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How soon a person must be notified. Severity, in contrast, says how unusual a reading is.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Urgency {
    /// A deviation. It appears in the console and the daily digest.
    #[default]
    None,
    /// A fix, a warning, or a deviation that several series confirm. It goes to chat and webhooks.
    Notice,
    /// Measured harm that Hale has not fixed. It wakes the person on call.
    Page,
}

impl Urgency {
    /// Returns the name in routes and JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Notice => "notice",
            Self::Page => "page",
        }
    }
}

/// The kind of a symptom. Of two with the same urgency, the earlier kind is the worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SymptomKind {
    /// A unit or process does not run.
    Down,
    /// A check fails.
    Check,
    /// Requests fail.
    Requests,
    /// A limit is reached or near.
    Limit,
    /// Another system reports an alert.
    Alert,
    /// A sensor or the kernel reports a fault.
    Report,
    /// Errors are logged.
    Logged,
    /// A series deviates from its baseline.
    Deviation,
}

/// One thing that is wrong in an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IncidentSymptom")]
pub struct Symptom {
    /// Identifies the check, unit, series or alert. It is the same on every host, up to the `#` that
    /// distinguishes alerts of one name.
    pub key: String,
    /// The kind of symptom.
    pub kind: SymptomKind,
    /// Its urgency.
    pub urgency: Urgency,
    /// When it was detected, or when it last returned.
    pub since: Timestamp,
    /// When it was first detected, if it has since returned after a brief pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_at: Option<Timestamp>,
    /// When it ended. Absent while it lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// A redacted statement with its numbers and paths, such as `/var is 97 % full`.
    pub text: String,
    /// For a deviation that several series confirm, its greatest extent since it was detected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extent: Option<Extent>,
}

/// How many series deviate together, and how far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Extent {
    /// The number of independent kinds of series.
    pub kinds: u32,
    /// The deviation that 2 of those kinds reach, in whole σ.
    pub sigma: u32,
}

impl Extent {
    /// Returns the greater value of each field.
    pub fn widest(self, other: Self) -> Self {
        Self {
            kinds: self.kinds.max(other.kinds),
            sigma: self.sigma.max(other.sigma),
        }
    }
}

impl Symptom {
    /// Returns when it began, regardless of brief pauses.
    pub fn onset(&self) -> Timestamp {
        self.first_at.unwrap_or(self.since)
    }

    /// Returns whether it is the check `SERVICE:clients`, which neither the runtime nor the team reports.
    pub fn is_inferred(&self) -> bool {
        self.key.split(':').nth(2) == Some("clients")
    }

    /// Returns whether it is or was harm that Hale measured itself, unlike another system's alert.
    pub fn is_measured_harm(&self) -> bool {
        self.urgency == Urgency::Page && self.kind != SymptomKind::Alert
    }
}
