//! The section `[[telemetry.health]]`.

use crate::config::{Probe, TelemetryConfig};
use crate::error::Error;
use hale_model::products::Protocol;
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// A health check of a service. Its target is exactly one of `http`, `tcp`, `unix` and `pid_file`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HealthConfig {
    /// The service.
    pub service: ServiceName,
    /// The check's name. The default is `SERVICE-http`, `SERVICE-tcp` and so on.
    #[serde(default)]
    pub name: Option<String>,
    /// An HTTP or HTTPS URL that must respond with the expected status.
    #[serde(default, alias = "url")]
    pub http: Option<String>,
    /// `host:port`: it must accept a connection.
    #[serde(default)]
    pub tcp: Option<String>,
    /// The protocol with which `tcp` is probed. It is inferred if the software is known.
    #[serde(default)]
    pub speaks: Option<Protocol>,
    /// Whether `tcp` is observed in the kernel's tables instead of connected to.
    #[serde(default)]
    pub passive: bool,
    /// The path of a socket: it must accept a connection.
    #[serde(default)]
    pub unix: Option<PathBuf>,
    /// A PID file, whose process must exist and must not be a zombie.
    #[serde(default)]
    pub pid_file: Option<PathBuf>,
    /// The service's unit, whose processes `pid_file` may name. It is not a configuration key.
    #[serde(skip)]
    pub unit: Option<String>,
    /// The expected HTTP status. The default is any from 200 to 399.
    #[serde(default)]
    pub expect_status: Option<u16>,
    /// The time between probes. The default and minimum is one cycle.
    #[serde(default)]
    pub interval: Option<ConfigDuration>,
    /// The time limit of a probe.
    #[serde(default = "default_timeout")]
    pub timeout: ConfigDuration,
    /// The number of consecutive failed cycles before an event. A probe that spans several cycles
    /// fails in each of them.
    #[serde(default = "default_failures")]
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
            passive: false,
            unix: None,
            pid_file: None,
            unit: None,
            expect_status: None,
            interval: None,
            timeout: default_timeout(),
            failures: default_failures(),
        }
    }

    /// Returns the probe. `i` is the check's index, for error messages.
    ///
    /// # Errors
    /// Fails unless exactly one target is set and valid.
    pub fn probe(&self, i: usize) -> Result<Probe, Error> {
        let at = |field: &str| format!("health[{i}].{field}");
        if self.timeout > ConfigDuration::secs(60)
            || self.timeout < ConfigDuration(std::time::Duration::from_millis(10))
        {
            return Err(Error::config(at("timeout"), "out of range", "10ms to 60s"));
        }
        match (&self.http, &self.tcp, &self.unix, &self.pid_file) {
            (None, Some(address), None, None) if self.passive => {
                let invalid = |_| {
                    Error::config(
                        at("tcp"),
                        "not an IP address and a port",
                        "\"127.0.0.1:8080\"",
                    )
                };
                address.parse().map(Probe::Passive).map_err(invalid)
            }
            _ if self.passive => Err(Error::config(
                at("passive"),
                "only a TCP check can be passive",
                "tcp as the only target",
            )),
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

    /// Returns the check's name in series and events.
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

fn default_timeout() -> ConfigDuration {
    ConfigDuration::secs(2)
}

fn default_failures() -> u32 {
    2
}
