//! Response bodies about the configuration.

use hale_model::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The configuration in force and the result of the last reload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfigStatus {
    /// The configuration file, if the node has one.
    pub file: Option<String>,
    /// When the configuration in force was loaded.
    pub loaded_at: Option<Timestamp>,
    /// The number of successful reloads since the node started.
    pub reloads: u64,
    /// Why the last reload was rejected, if it was.
    pub error: Option<String>,
    /// The changed keys that take effect only after a restart.
    pub needs_restart: Vec<String>,
}
