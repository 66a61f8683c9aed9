//! The response with a host's facts.

use hale_model::HostName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The facts that playbooks would read now.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Facts")]
pub struct FactsView {
    /// The host.
    pub host: HostName,
    /// The service's name and settings. Empty if no service was requested.
    pub service: Map<String, Value>,
    /// Each fact that applies, by name. The manual lists their fields.
    pub facts: Map<String, Value>,
    /// Why a fact could not be read, by name.
    pub errors: BTreeMap<String, String>,
}

/// A service's recent log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceLog {
    /// Up to 100 lines of the last 10 min, or of the end of its last run, newest first. Lines that
    /// repeat a client's request are left out.
    pub lines: Vec<ServiceLogLine>,
}

/// A line of a service's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceLogLine {
    /// Its time.
    pub at: hale_model::Timestamp,
    /// Its redacted text.
    pub text: String,
}
