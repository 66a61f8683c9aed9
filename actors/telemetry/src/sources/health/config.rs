//! The section `[[telemetry.health]]`.

use crate::config::{Probe, Secret, TelemetryConfig};
use crate::error::Error;
use hale_host::credentials::Credentials;
use hale_host::http::{Options, Request};
use hale_host::manager::Managed;
use hale_model::products::Protocol;
use hale_model::{ConfigDuration, ServiceName};
use hale_services::health::Server;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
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
    /// Whether a passive check also sends the probe of a web site, once that has worked.
    #[serde(default)]
    pub learn: bool,
    /// What runs the service. A check without a target asks it. It is not a configuration key.
    #[serde(skip)]
    pub owner: Option<Managed>,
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
    /// A text that the HTTP body must contain.
    pub expect_body: Option<String>,
    /// The HTTP method.
    #[serde(default)]
    pub method: Method,
    /// Further request headers.
    #[serde(default)]
    pub headers: BTreeMap<String, Secret>,
    /// Further request headers, each with the file that holds its value.
    #[serde(default)]
    pub header_files: BTreeMap<String, PathBuf>,
    /// The user for basic authentication.
    pub username: Option<String>,
    /// The file that holds the user's password.
    pub password_file: Option<PathBuf>,
    /// The environment variable that holds the user's password.
    pub password_env: Option<String>,
    /// The file that holds a bearer token.
    pub token_file: Option<PathBuf>,
    /// The environment variable that holds a bearer token.
    pub token_env: Option<String>,
    /// The certificate authorities that the server's certificate must come from, in PEM format.
    pub ca_file: Option<PathBuf>,
    /// The client certificate, in PEM format.
    pub tls_cert: Option<PathBuf>,
    /// The client certificate's private key, in PEM format.
    pub tls_key: Option<PathBuf>,
    /// The time between probes. The default and minimum is one cycle.
    #[serde(default)]
    pub interval: Option<ConfigDuration>,
    /// The time limit of a probe.
    #[serde(default = "default_timeout")]
    pub timeout: ConfigDuration,
    /// The number of failures in a row before an event.
    #[serde(default = "default_failures")]
    pub failures: u32,
}

/// The method of an HTTP check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    /// `GET`.
    #[default]
    Get,
    /// `HEAD`, for a page that is large or endless.
    Head,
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
            learn: false,
            owner: None,
            unix: None,
            pid_file: None,
            unit: None,
            expect_status: None,
            expect_body: None,
            method: Method::Get,
            headers: BTreeMap::new(),
            header_files: BTreeMap::new(),
            username: None,
            password_file: None,
            password_env: None,
            token_file: None,
            token_env: None,
            ca_file: None,
            tls_cert: None,
            tls_key: None,
            interval: None,
            timeout: default_timeout(),
            failures: default_failures(),
        }
    }

    /// Returns the request of an HTTP check whose URL is valid.
    pub fn request(&self) -> Option<Request> {
        let mut request = Request::new(self.http.as_deref()?)?;
        request.options = self.options();
        Some(request)
    }

    /// Returns the program, if this check asks its manager.
    pub fn program(&self) -> Option<&Managed> {
        self.owner.as_ref().filter(|_| !self.passive)
    }

    fn options(&self) -> Options {
        let headers = self.headers.iter();
        Options {
            is_head: self.method == Method::Head,
            headers: headers
                .map(|(name, value)| (name.clone(), value.reveal().to_owned()))
                .collect(),
            header_files: self.header_files.clone(),
            credentials: Credentials {
                username: self.username.clone(),
                password_file: self.password_file.clone(),
                password_env: self.password_env.clone(),
                token_file: self.token_file.clone(),
                token_env: self.token_env.clone(),
                ca_file: self.ca_file.clone(),
                tls_cert: self.tls_cert.clone(),
                tls_key: self.tls_key.clone(),
            },
            expect_status: self.expect_status,
            expect_body: self.expect_body.clone(),
        }
    }

    fn http_probe(&self, i: usize) -> Result<Probe, Error> {
        let example = "\"http://127.0.0.1:8080/healthz\"";
        let (key, problem, expected) = match self.request() {
            None => ("http", "not an HTTP or HTTPS URL", example),
            Some(request) => match request.problem() {
                Some(("url", problem, expected)) => ("http", problem, expected),
                Some(problem) => problem,
                None => return Ok(Probe::Http(Box::new(request))),
            },
        };
        Err(Error::config(
            format!("health[{i}].{key}"),
            problem,
            expected,
        ))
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
        // `expect_status` is accepted on any check, so that existing configurations stay valid.
        let ignored = Options {
            expect_status: self.expect_status,
            ..Options::default()
        };
        if self.http.is_none() && self.options() != ignored {
            let problem =
                "only an HTTP check has a method, headers, credentials or an expected body";
            return Err(Error::config(
                format!("health[{i}]"),
                problem,
                "http as the target",
            ));
        }
        if let Some(program) = self.program() {
            return Ok(Probe::Program(program.clone()));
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
                Ok(Probe::Passive(Server {
                    service: self.service.to_string(),
                    address: address.parse().map_err(invalid)?,
                    owner: self.owner.clone(),
                    learns: self.learn,
                }))
            }
            _ if self.learn => Err(Error::config(
                at("learn"),
                "only a passive check learns a request",
                "passive = true",
            )),
            _ if self.passive => Err(Error::config(
                at("passive"),
                "only a TCP check can be passive",
                "tcp as the only target",
            )),
            (Some(_), None, None, None) => self.http_probe(i),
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
