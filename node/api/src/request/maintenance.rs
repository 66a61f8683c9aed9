//! The request that starts a maintenance window.

use super::{Checked, MAX_REASON_BYTES, one_line, person};
use crate::problem::Problem;
use hale_model::ledger::MAX_WINDOW;
use hale_model::{HostName, ServiceName};
use serde::{Deserialize, Serialize};

/// Starts a maintenance window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StartWindowRequest {
    /// The host; every host if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<HostName>,
    /// The service; the whole host if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// How long the window lasts, at most [`MAX_WINDOW`].
    pub duration_seconds: u64,
    /// Who starts it.
    pub by: String,
    /// Why.
    pub reason: String,
}

impl Checked for StartWindowRequest {
    fn check(&self) -> Result<(), Problem> {
        person(&self.by)?;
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
        one_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}
