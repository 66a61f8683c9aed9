//! Configuration errors.

use std::path::PathBuf;

/// The reason why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ConfigError {
    #[error("failed to read configuration file {path}")]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error(
        "failed to parse configuration file {path} (see `hale node --help` for an example and the manual's configuration.md for all fields)"
    )]
    Parse {
        path: PathBuf,
        #[source]
        source: Box<toml::de::Error>,
    },
    #[error("invalid configuration: {field}: {why}")]
    Field { field: String, why: String },
    #[error("invalid configuration in section `telemetry`")]
    Telemetry(#[source] hale_telemetry::Error),
    #[error("invalid configuration in section `baseline`")]
    Baseline(#[source] hale_baseline::BaselineError),
}

impl ConfigError {
    /// Describes the error on one line. Omits the excerpt of the file, which may contain a secret.
    pub fn summary(&self) -> String {
        let Self::Parse { path, source } = self else {
            return hale_model::error::with_causes(self);
        };
        let rendered = source.to_string();
        let position = rendered.lines().next().unwrap_or_default();
        format!("{}: {position}: {}", path.display(), source.message())
    }
}

/// Returns the error for a field with an invalid value.
pub fn invalid(field: impl Into<String>, why: impl Into<String>) -> ConfigError {
    ConfigError::Field {
        field: field.into(),
        why: why.into(),
    }
}
