//! Telemetry errors. Each message includes the corrective action.

use std::path::PathBuf;

/// The reason why telemetry cannot start or continue as configured.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A configuration value is invalid.
    #[error("telemetry.{field}: {problem}; expected {expected}")]
    Config {
        /// The path of the field within `telemetry`: `postgres[0].url`.
        field: String,
        /// The problem.
        problem: String,
        /// A description or an example of a valid value.
        expected: String,
    },
    /// The machine's name is not a valid host name.
    #[error("this machine's host name is invalid; set telemetry.host in the configuration")]
    Host(#[source] hale_model::id::InvalidId),
    /// The positions in the followed logs cannot be read or written.
    #[error("failed to store log positions in {path}; check the directory and its free space")]
    Positions {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The StatsD socket cannot be bound. This text is also the message of a sensor event.
    #[error("StatsD can't listen on {address}; set telemetry.statsd to a free address")]
    Bind {
        /// The listen address.
        address: String,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
}

impl Error {
    pub(crate) fn config(
        field: impl Into<String>,
        problem: impl Into<String>,
        expected: impl Into<String>,
    ) -> Self {
        Self::Config {
            field: field.into(),
            problem: problem.into(),
            expected: expected.into(),
        }
    }
}
