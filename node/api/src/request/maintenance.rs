//! The request that starts a maintenance window.

use super::{MAX_BY_BYTES, MAX_REASON_BYTES, Validate, rules, validate_line, validate_operator};
use crate::problem::Problem;
use hale_model::ledger::MAX_WINDOW;
use hale_model::{HostName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request to start a maintenance window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StartWindowRequest {
    /// The host. Defaults to every host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<HostName>,
    /// The service. Defaults to the whole host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The window's duration, at most 30 days.
    #[schemars(range(min = 1, max = MAX_WINDOW.as_secs()))]
    pub duration_seconds: u64,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The reason, for the audit log.
    #[schemars(length(min = 1, max = MAX_REASON_BYTES), pattern(rules::FILLED_LINE))]
    pub reason: String,
}

impl Validate for StartWindowRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        let (seconds, max) = (self.duration_seconds, MAX_WINDOW.as_secs());
        if !(1..=max).contains(&seconds) {
            return Err(Problem::invalid(
                format!("`duration_seconds` is {seconds}; a window lasts from 1 second to 30 days"),
                format!("give a number from 1 to {max}"),
            ));
        }
        if self.reason.trim().is_empty() {
            return Err(Problem::invalid(
                "`reason` is empty; the audit log records why a window was started",
                "give a reason: {\"reason\": \"…\"}, or --reason TEXT",
            ));
        }
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}
