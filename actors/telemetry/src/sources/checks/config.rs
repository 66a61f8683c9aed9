//! The section `[[telemetry.checks]]`.

use crate::config::{MIN_INTERVAL, TelemetryConfig};
use crate::error::Error;
use hale_model::{ConfigDuration, Digest, ServiceName};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

const MAX_INTERVAL: ConfigDuration = ConfigDuration::secs(86_400);
/// The range of a heartbeat's period, and the upper limit of its grace.
const MIN_PERIOD: ConfigDuration = ConfigDuration::secs(1);
const MAX_PERIOD: ConfigDuration = ConfigDuration::secs(366 * 86_400);
/// The range of the default grace, which is half of the period.
const MIN_DEFAULT_GRACE: Duration = Duration::from_secs(10);
const MAX_DEFAULT_GRACE: Duration = Duration::from_hours(1);

/// A program or a heartbeat.
///
/// A monitoring plugin exits with 0 (OK), 1 (warning), 2 (critical) or 3 (unknown). Its first line is a
/// summary, and performance data follows a `|`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckConfig {
    /// The value of the label `check`.
    pub name: String,
    /// The service that it checks.
    pub service: Option<ServiceName>,
    /// The program and its arguments.
    #[serde(default)]
    pub argv: Vec<String>,
    /// The account that runs the program. The default is the node's.
    pub user: Option<String>,
    /// The time between runs, limited by how often sensors are read. The default is the collection
    /// interval, clamped to between 1 s and 10 s.
    pub interval: Option<ConfigDuration>,
    /// The time limit of a run.
    #[serde(default = "default_timeout")]
    pub timeout: ConfigDuration,
    /// The time between the beats of a heartbeat.
    pub every: Option<ConfigDuration>,
    /// How much later a beat may come.
    pub grace: Option<ConfigDuration>,
    /// The file whose changes are the beats, in place of pings.
    pub file: Option<PathBuf>,
    /// The SHA-256 of a token that can only ping this heartbeat.
    pub token_digest: Option<Digest>,
}

impl CheckConfig {
    /// Returns the age beyond which a heartbeat is late, or `None` for a program.
    pub fn max_age(&self) -> Option<Duration> {
        let every = self.every?.0;
        let default = (every / 2).clamp(MIN_DEFAULT_GRACE, MAX_DEFAULT_GRACE);
        Some(every.saturating_add(self.grace.map_or(default, |own| own.0)))
    }

    /// Returns whether it is a heartbeat that pings feed.
    pub fn takes_pings(&self) -> bool {
        self.every.is_some() && self.file.is_none()
    }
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

/// A key, what is wrong with it, and what is expected.
type Problem = (&'static str, &'static str, &'static str);

fn validate_check(i: usize, check: &CheckConfig) -> Result<(), Error> {
    let problem = match check.every {
        _ if check.name.is_empty() || check.name.len() > 100 => {
            Some(("name", "empty or longer than 100 bytes", "a short name"))
        }
        Some(every) => problem_of_heartbeat(check, every),
        None => problem_of_program(check),
    };
    problem.map_or(Ok(()), |(key, why, expected)| {
        Err(Error::config(format!("checks[{i}].{key}"), why, expected))
    })
}

fn problem_of_program(check: &CheckConfig) -> Option<Problem> {
    // A bare program name is looked up in the system's directories.
    let program = check.argv.first().map(String::as_str).unwrap_or_default();
    let is_relative = program.contains('/') && !program.starts_with('/');
    let is_account = |name: &String| !name.is_empty() && !name.contains(['\0', ':', '\n']);

    Some(
        if check.grace.is_some() || check.file.is_some() || check.token_digest.is_some() {
            // These keys suggest a heartbeat, so the error names the key that is missing.
            (
                "every",
                "only a heartbeat has a grace, a file or a token",
                "a duration such as \"5m\"",
            )
        } else if program.is_empty() || is_relative || check.argv.iter().any(|a| a.contains('\0')) {
            (
                "argv",
                "the first element is not a program name or an absolute path",
                "[\"/usr/lib/nagios/plugins/check_load\", \"-w\", \"5\"]",
            )
        } else if !check.user.iter().all(is_account) {
            ("user", "not the name of an account", "\"nobody\"")
        } else if check
            .interval
            .is_some_and(|own| own < MIN_INTERVAL || own > MAX_INTERVAL)
        {
            ("interval", "out of range", "a duration up to \"1d\"")
        } else if check.timeout < MIN_INTERVAL || check.timeout > ConfigDuration::secs(60) {
            ("timeout", "out of range", "a duration up to \"1m\"")
        } else {
            return None;
        },
    )
}

fn problem_of_heartbeat(check: &CheckConfig, every: ConfigDuration) -> Option<Problem> {
    Some(
        if !check.argv.is_empty() || check.user.is_some() || check.interval.is_some() {
            (
                "every",
                "a heartbeat has no program, user or interval",
                "`interval` for a program",
            )
        } else if every < MIN_PERIOD || every > MAX_PERIOD {
            (
                "every",
                "out of range",
                "a duration from \"1s\" to \"366d\"",
            )
        } else if check.grace > Some(MAX_PERIOD) {
            ("grace", "out of range", "a duration up to \"366d\"")
        } else if check.file.as_ref().is_some_and(|file| file.is_relative()) {
            (
                "file",
                "not an absolute path",
                "\"/var/lib/shop/export.csv\"",
            )
        } else if check.file.is_some() && check.token_digest.is_some() {
            (
                "token_digest",
                "a heartbeat with a file takes no pings",
                "either `file` or `token_digest`",
            )
        } else {
            return None;
        },
    )
}

fn default_timeout() -> ConfigDuration {
    ConfigDuration::secs(5)
}
