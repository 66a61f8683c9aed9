//! The configuration of log files.

use crate::error::Error;
use crate::log_line::Format;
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
    /// Lines below this level are only counted.
    #[serde(default = "warning")]
    pub min_level: Level,
    /// Whether to read files from their beginning when they are first seen, not their end.
    #[serde(default)]
    pub from_beginning: bool,
    /// Whether a syslog daemon writes the files, so that each line names its program.
    #[serde(default)]
    pub syslog: bool,
    /// The format of the lines.
    #[serde(default)]
    pub format: Format,
    /// The JSON or logfmt field with the level.
    #[serde(default)]
    pub level_field: Option<String>,
    /// Whether `path` is a service's `log_dir`, whose log files are followed.
    #[serde(skip)]
    pub is_directory: bool,
}

impl LogConfig {
    /// Returns the default settings for a service's files.
    pub fn new(path: String, service: Option<ServiceName>) -> Self {
        Self {
            path,
            service,
            min_level: warning(),
            from_beginning: false,
            syslog: false,
            format: Format::Auto,
            level_field: None,
            is_directory: false,
        }
    }
}

pub(crate) fn validate(i: usize, log: &LogConfig) -> Result<(), Error> {
    if log.syslog && log.service.is_some() {
        return Err(Error::config(
            format!("logs[{i}].service"),
            "with syslog = true, each line's program determines its service",
            "only one of service and syslog",
        ));
    }
    if log.syslog && (log.format != Format::Auto || log.level_field.is_some()) {
        return Err(Error::config(
            format!("logs[{i}].format"),
            "with syslog = true, each program has its own format",
            "either syslog, or format and level_field",
        ));
    }
    let has_fields = !matches!(log.format, Format::Klog | Format::Csvlog | Format::Plain);
    if log
        .level_field
        .as_ref()
        .is_some_and(|name| name.is_empty() || !has_fields)
    {
        return Err(Error::config(
            format!("logs[{i}].level_field"),
            "it is empty, or the format has no fields",
            "a field of a JSON or logfmt log, such as \"log.level\"",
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
