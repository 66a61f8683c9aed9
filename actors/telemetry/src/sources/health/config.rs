//! The section `[[telemetry.health]]`.

use crate::config::{Probe, TelemetryConfig};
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

pub(crate) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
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
    Ok(())
}

fn two_seconds() -> ConfigDuration {
    ConfigDuration::secs(2)
}

fn two() -> u32 {
    2
}
