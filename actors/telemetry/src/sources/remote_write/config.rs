//! The section `[telemetry.remote_write]`.

use crate::config::{TelemetryConfig, at_most};
use crate::error::Error;
use crate::receivers::access::Access;
use crate::sources::prometheus::config::MAX_PATTERNS;
use core::net::SocketAddr;
use hale_model::ConfigDuration;
use serde::Deserialize;
use std::path::PathBuf;

/// The remote write receiver.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoteWriteConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// How long the samples of a metric are dropped while its type is unknown.
    #[serde(default = "default_metadata_wait")]
    pub metadata_wait: ConfigDuration,
    /// Globs for the metrics to keep. All are kept if it is empty.
    #[serde(default)]
    pub include: Vec<String>,
    /// Globs for the metrics to ignore.
    #[serde(default)]
    pub exclude: Vec<String>,
    /// The file that holds the senders' token.
    pub token_file: Option<PathBuf>,
    /// The environment variable that holds the senders' token.
    pub token_env: Option<String>,
    /// The certificate chain, in PEM format.
    pub tls_cert: Option<PathBuf>,
    /// The certificate's private key, in PEM format.
    pub tls_key: Option<PathBuf>,
}

/// Prometheus sends metadata once a minute.
fn default_metadata_wait() -> ConfigDuration {
    ConfigDuration::secs(90)
}

impl RemoteWriteConfig {
    /// Returns the keys that control who may send.
    pub fn access(&self) -> Access {
        Access {
            token_file: self.token_file.clone(),
            token_env: self.token_env.clone(),
            tls_cert: self.tls_cert.clone(),
            tls_key: self.tls_key.clone(),
        }
    }
}

pub(crate) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    let Some(receiver) = &config.remote_write else {
        return Ok(());
    };
    at_most("remote_write.include", receiver.include.len(), MAX_PATTERNS)?;
    at_most("remote_write.exclude", receiver.exclude.len(), MAX_PATTERNS)?;
    receiver.access().validate("remote_write", receiver.listen)
}
