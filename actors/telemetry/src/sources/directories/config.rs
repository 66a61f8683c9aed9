//! The section `[[telemetry.directories]]`.

use crate::config::TelemetryConfig;
use crate::error::Error;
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

pub(crate) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    for (i, directory) in config.directories.iter().enumerate() {
        if !directory.path.is_absolute() {
            return Err(Error::config(
                format!("directories[{i}].path"),
                "the path is relative",
                "an absolute path such as \"/var/spool\"",
            ));
        }
    }
    Ok(())
}
