//! The section `[[telemetry.checks]]`.

use crate::config::{MIN_INTERVAL, TelemetryConfig};
use crate::error::Error;
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::collections::BTreeSet;

/// A program that checks something and speaks as monitoring plugins do: it exits with 0 if all is
/// well, 1 for a warning, 2 if it is critical, 3 if it can't find out; its first line is for people,
/// and what follows `|` are values.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckConfig {
    /// What to call it; becomes the label `check`.
    pub name: String,
    /// The service it is about.
    #[serde(default)]
    pub service: Option<ServiceName>,
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// How often it runs, and not more often than the host is read: if unset as often, but for at most once
    /// a second and at least every ten. One that fails runs again a second later.
    #[serde(default)]
    pub interval: Option<ConfigDuration>,
    /// How long it may take.
    #[serde(default = "five_seconds")]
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
        own_check(i, check)?;
    }
    Ok(())
}

fn own_check(i: usize, check: &CheckConfig) -> Result<(), Error> {
    let wrong = |field: &str, why: &str, expected: &str| {
        Err(Error::config(format!("checks[{i}].{field}"), why, expected))
    };
    let program = check.argv.first().map(String::as_str).unwrap_or_default();
    if check.name.is_empty() || check.name.len() > 100 {
        return wrong("name", "empty or longer than 100 bytes", "a short name");
    }
    // A program's name alone is looked up where the system keeps its programs.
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

fn five_seconds() -> ConfigDuration {
    ConfigDuration::secs(5)
}
