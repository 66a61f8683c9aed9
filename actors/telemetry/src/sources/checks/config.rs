//! The section `[[telemetry.checks]]`.

use crate::config::{MIN_INTERVAL, TelemetryConfig};
use crate::error::Error;
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::collections::BTreeSet;

/// A monitoring plugin. It exits with 0 (OK), 1 (warning), 2 (critical) or 3 (unknown). Its first
/// line is a summary, and performance data follows a `|`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckConfig {
    /// The value of the label `check`.
    pub name: String,
    /// The service that it checks.
    #[serde(default)]
    pub service: Option<ServiceName>,
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// The time between runs, limited by how often sensors are read. The default is the collection
    /// interval, clamped to between 1 s and 10 s. A failing check is repeated after 1 s.
    #[serde(default)]
    pub interval: Option<ConfigDuration>,
    /// The time limit of a run.
    #[serde(default = "default_timeout")]
    pub timeout: ConfigDuration,
}

pub(crate) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    let mut names = BTreeSet::new();
    for (i, check) in config.checks.iter().enumerate() {
        if !names.insert(&check.name) {
            return Err(Error::config(
                format!("checks[{i}].name"),
                "another check has this name",
                "a unique name for each check",
            ));
        }
        validate_check(i, check)?;
    }
    Ok(())
}

fn validate_check(i: usize, check: &CheckConfig) -> Result<(), Error> {
    let wrong = |field: &str, why: &str, expected: &str| {
        Err(Error::config(format!("checks[{i}].{field}"), why, expected))
    };
    let program = check.argv.first().map(String::as_str).unwrap_or_default();
    if check.name.is_empty() || check.name.len() > 100 {
        return wrong("name", "empty or longer than 100 bytes", "a short name");
    }
    // A bare program name is looked up in the system's directories.
    let is_relative = program.contains('/') && !program.starts_with('/');
    if program.is_empty() || is_relative || check.argv.iter().any(|a| a.contains('\0')) {
        return wrong(
            "argv",
            "the first element is not a program name or an absolute path",
            "[\"/usr/lib/nagios/plugins/check_load\", \"-w\", \"5\"]",
        );
    }
    let is_range = |i: ConfigDuration| (MIN_INTERVAL..=ConfigDuration::secs(86_400)).contains(&i);
    if check.interval.is_some_and(|i| !is_range(i)) {
        return wrong("interval", "out of range", "a duration up to \"1d\"");
    }
    if check.timeout < MIN_INTERVAL || check.timeout > ConfigDuration::secs(60) {
        return wrong("timeout", "out of range", "a duration up to \"1m\"");
    }
    Ok(())
}

fn default_timeout() -> ConfigDuration {
    ConfigDuration::secs(5)
}
