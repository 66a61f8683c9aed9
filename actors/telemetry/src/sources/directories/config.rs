//! The section `[[telemetry.directories]]`.

use hale_model::ServiceName;
use serde::Deserialize;
use std::path::PathBuf;

/// A directory whose size is watched.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DirectoryConfig {
    /// Its absolute path.
    pub path: PathBuf,
    /// The service that fills it.
    #[serde(default)]
    pub service: Option<ServiceName>,
}
