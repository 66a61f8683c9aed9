//! The requests that test notifiers, acknowledge alerts and create silences.

use super::{MAX_BY_BYTES, MAX_REASON_BYTES, Validate, rules, validate_line, validate_operator};
use crate::problem::Problem;
use hale_model::notify::MAX_SILENCE;
use hale_model::{HostName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of tags in a silence.
const MAX_TAGS: usize = 16;
/// The maximum length of a tag's name or value, or of a notifier's name, in bytes.
const MAX_LABEL_BYTES: usize = 128;

/// A request to send a test notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NotifyTestRequest {
    /// The notifier, such as `slack.ops`. Defaults to all notifiers of this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_LABEL_BYTES), pattern(rules::LINE))]
    pub notifier: Option<String>,
}

impl Validate for NotifyTestRequest {
    fn validate(&self) -> Result<(), Problem> {
        let name = self.notifier.as_deref().unwrap_or_default();
        validate_line("notifier", name, MAX_LABEL_BYTES)
    }
}

/// A request to acknowledge an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AckRequest {
    /// Also resolves the alert, although no recovery was measured.
    #[serde(default)]
    pub resolve: bool,
    /// The operator's claimed name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// A comment, for the audit log and the receivers.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
}

impl Validate for AckRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}

/// A request to create a silence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SilenceRequest {
    /// The host. Defaults to every host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<HostName>,
    /// The service. Defaults to every service, and the host itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The tags that a host must have.
    #[serde(default)]
    #[schemars(extend(
        "maxProperties" = MAX_TAGS,
        "propertyNames" = rules::line(0, MAX_LABEL_BYTES),
        "additionalProperties" = rules::line(0, MAX_LABEL_BYTES),
    ))]
    pub tags: BTreeMap<String, String>,
    /// The silence's duration, at most 30 days.
    #[schemars(range(min = 1, max = MAX_SILENCE.as_secs()))]
    pub duration_seconds: u64,
    /// The operator's claimed name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The reason, for the audit log.
    #[schemars(length(min = 1, max = MAX_REASON_BYTES), pattern(rules::FILLED_LINE))]
    pub reason: String,
}

impl Validate for SilenceRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        let (seconds, max) = (self.duration_seconds, MAX_SILENCE.as_secs());
        if !(1..=max).contains(&seconds) {
            return Err(Problem::invalid(
                format!(
                    "`duration_seconds` is {seconds}; a silence lasts from 1 second to 30 days"
                ),
                format!("give a number from 1 to {max}"),
            ));
        }
        if self.reason.trim().is_empty() {
            return Err(Problem::invalid(
                "`reason` is empty; the audit log records why a silence was created",
                "give a reason: {\"reason\": \"…\"}, or --reason TEXT",
            ));
        }
        if self.tags.len() > MAX_TAGS {
            return Err(Problem::invalid(
                format!("the silence has {} tags", self.tags.len()),
                format!("give at most {MAX_TAGS}"),
            ));
        }
        for text in self.tags.keys().chain(self.tags.values()) {
            validate_line("tags", text, MAX_LABEL_BYTES)?;
        }
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}
