//! The configuration of log files.

use crate::error::Error;
use hale_model::{Level, ServiceName};
use serde::Deserialize;

/// Log files to follow.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogConfig {
    /// An absolute path; its parts may hold `*`, `?` and `[…]`: `/var/log/postgresql/*.log`.
    pub path: String,
    /// The service that writes them.
    #[serde(default)]
    pub service: Option<ServiceName>,
    /// Lines below this level are counted and not told.
    #[serde(default = "warning")]
    pub min_level: Level,
    /// Whether to read files from their beginning when they are first seen, not their end.
    #[serde(default)]
    pub from_beginning: bool,
    /// Whether a syslog daemon writes the files, so that each line names its program.
    #[serde(default)]
    pub syslog: bool,
}

pub(super) fn validate(i: usize, log: &LogConfig) -> Result<(), Error> {
    if log.syslog && log.service.is_some() {
        return Err(Error::config(
            format!("logs[{i}].service"),
            "with syslog = true, each line's program determines its service",
            "only one of service and syslog",
        ));
    }
    if !log.path.starts_with('/') || log.path.contains("**") || log.path.len() > 1024 {
        return Err(Error::config(
            format!("logs[{i}].path"),
            "the path is relative, contains ** or is too long",
            "an absolute path such as \"/var/log/nginx/*.log\"",
        ));
    }
    Ok(())
}

fn warning() -> Level {
    Level::Warning
}
