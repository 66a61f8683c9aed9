//! The health of a telemetry source.

use crate::redact;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum length of a source's target or detail, in bytes.
pub const MAX_TEXT_BYTES: usize = 512;

/// Whether Hale can read a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceState {
    /// The last read succeeded, or the receiver is listening.
    Working,
    /// The source delivers no data. `detail` has the cause.
    Failing,
}

/// The health of one telemetry source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceStatus {
    /// The kind of source, such as `prometheus` or `syslog`.
    pub name: String,
    /// The address, file or instance. Empty if the kind alone identifies the source.
    pub target: String,
    /// Whether the source works.
    pub state: SourceState,
    /// The cause of a failure, or a remark such as the amount received. Can be empty.
    pub detail: String,
}

impl SourceStatus {
    /// Returns the status of a source that works.
    pub fn working(name: &str, target: &str) -> Self {
        Self {
            name: name.to_owned(),
            target: printable(target),
            state: SourceState::Working,
            detail: String::new(),
        }
    }

    /// Returns the status of a source that fails because of `cause`.
    pub fn failing(name: &str, target: &str, cause: &str) -> Self {
        Self {
            state: SourceState::Failing,
            ..Self::working(name, target).with_detail(cause)
        }
    }

    /// Replaces the detail.
    #[must_use]
    pub fn with_detail(self, detail: &str) -> Self {
        let detail = printable(detail);
        Self { detail, ..self }
    }
}

/// Redacts and truncates a text.
fn printable(text: &str) -> String {
    let mut text = redact::text(text).into_owned();
    text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
    text
}
