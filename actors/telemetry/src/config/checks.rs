//! The configuration of health checks and monitoring plugins.

use super::{MIN_INTERVAL, Probe, TelemetryConfig};
use crate::error::Error;
use hale_model::products::Protocol;
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// A health check of a service. Exactly one of `http`, `tcp`, `unix` and `pid_file` says what is
/// asked.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HealthConfig {
    /// The service.
    pub service: ServiceName,
    /// What to call the check; `SERVICE-http`, `SERVICE-tcp`, … if unset.
    #[serde(default)]
    pub name: Option<String>,
    /// `http://host:port/path`, or https: it must answer with the expected status.
    #[serde(default, alias = "url")]
    pub http: Option<String>,
    /// `host:port`: it must accept a connection.
    #[serde(default)]
    pub tcp: Option<String>,
    /// What `tcp` is asked once it is connected; found by itself where the software is known.
    #[serde(default)]
    pub speaks: Option<Protocol>,
    /// The path of a socket: it must accept a connection.
    #[serde(default)]
    pub unix: Option<PathBuf>,
    /// A file with a process id: the process must be alive and no zombie.
    #[serde(default)]
    pub pid_file: Option<PathBuf>,
    /// The service's unit, whose processes `pid_file` may name. It is not a configuration key.
    #[serde(skip)]
    pub unit: Option<String>,
    /// The status that `http` must answer with; any of 200 to 399 if unset.
    #[serde(default)]
    pub expect_status: Option<u16>,
    /// How often it asks; in each round if unset, and not more often.
    #[serde(default)]
    pub interval: Option<ConfigDuration>,
    /// How long it may take.
    #[serde(default = "two_seconds")]
    pub timeout: ConfigDuration,
    /// In how many rounds in a row it has to fail before that is told. One that waits in vain for longer
    /// than a round fails in all that it takes.
    #[serde(default = "two")]
    pub failures: u32,
}

impl HealthConfig {
    /// Returns a check with default settings. The caller must set exactly one target.
    pub fn new(service: ServiceName) -> Self {
        Self {
            service,
            name: None,
            http: None,
            tcp: None,
            speaks: None,
            unix: None,
            pid_file: None,
            unit: None,
            expect_status: None,
            interval: None,
            timeout: two_seconds(),
            failures: two(),
        }
    }
}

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

impl HealthConfig {
    /// What the check asks; `i` is its place in the list, for the error.
    ///
    /// # Errors
    /// If none or several of its targets are set, or the target makes no sense.
    pub fn probe(&self, i: usize) -> Result<Probe, Error> {
        let at = |field: &str| format!("health[{i}].{field}");
        if self.timeout > ConfigDuration::secs(60)
            || self.timeout < ConfigDuration(std::time::Duration::from_millis(10))
        {
            return Err(Error::config(at("timeout"), "out of range", "10ms to 60s"));
        }
        match (&self.http, &self.tcp, &self.unix, &self.pid_file) {
            (Some(url), None, None, None) => Probe::of_url(url).ok_or_else(|| {
                Error::config(
                    at("http"),
                    "not an HTTP or HTTPS URL",
                    "\"http://127.0.0.1:8080/healthz\"",
                )
            }),
            (None, Some(address), None, None) => Some(address)
                .filter(|a| hale_host::address::split(a).is_some())
                .map(|a| Probe::Tcp(a.clone(), self.speaks))
                .ok_or_else(|| {
                    Error::config(at("tcp"), "not a host and a port", "\"127.0.0.1:5432\"")
                }),
            (None, None, Some(path), None) => Ok(Probe::Unix(path.clone())),
            (None, None, None, Some(path)) => Ok(Probe::PidFile(path.clone(), self.unit.clone())),
            _ => Err(Error::config(
                format!("health[{i}]"),
                "the check needs exactly one target",
                "one of http, tcp, unix and pid_file",
            )),
        }
    }

    /// The check's name, as its series and events carry it.
    pub fn label(&self, probe: &Probe) -> String {
        match &self.name {
            Some(name) => name.clone(),
            None => format!("{}-{}", self.service, probe.kind()),
        }
    }
}

pub(super) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    let mut checks = BTreeSet::new();
    for (i, health) in config.health.iter().enumerate() {
        let probe = health.probe(i)?;
        if !checks.insert(health.label(&probe)) {
            return Err(Error::config(
                format!("health[{i}].name"),
                "another check has this name",
                "a unique name for each check of a service",
            ));
        }
    }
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

fn two_seconds() -> ConfigDuration {
    ConfigDuration::secs(2)
}

fn five_seconds() -> ConfigDuration {
    ConfigDuration::secs(5)
}

fn two() -> u32 {
    2
}
