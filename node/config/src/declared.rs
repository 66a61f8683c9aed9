//! The sensors that a `[services.NAME]` section implies.

use super::Facts;
use super::error::{ConfigError, invalid};
use hale_executor::consent::{RESTART, Restart};
use hale_executor::guards::{AUTO_REVERT, AutoRevert, MAX_REOPEN_TIMEOUT, REOPEN_TIMEOUT};
use hale_host::container::{Engine, Reference};
use hale_host::manager::{Managed, Supervisor};
use hale_model::ServiceName;
use hale_model::duration;
use hale_telemetry::config::{
    ContainerConfig, DirectoryConfig, HealthConfig, LogConfig, Probe, ServiceConfig,
    TelemetryConfig,
};
use hale_telemetry::discovery::addresses::curl_health_url;
use serde_json::Value;
use std::path::{Path, PathBuf};

/// The facts of a declared service that imply sensors.
pub(super) struct DeclaredSensors {
    service: ServiceName,
    health_url: Option<String>,
    pid_file: Option<PathBuf>,
    log_path: Option<String>,
    log_dir: Option<PathBuf>,
    unit: Option<String>,
    container: Option<ContainerConfig>,
    /// What a check asks its manager about.
    program: Option<Managed>,
    may_exit: bool,
}

fn are_dependencies(list: &Value) -> bool {
    let is_valid = |text: &str| match text.contains(':') {
        true => hale_host::address::split(text).is_some(),
        false => {
            text.starts_with('/') || text.split('@').all(|name| ServiceName::new(name).is_ok())
        }
    };
    list.as_array().is_some_and(|all| {
        all.len() <= hale_model::map::MAX_DEPENDENCIES
            && all.iter().all(|item| item.as_str().is_some_and(is_valid))
    })
}

impl DeclaredSensors {
    /// Extracts the facts, and checks the types of all facts that Hale itself interprets.
    pub(super) fn parse(name: &str, facts: &Facts) -> Result<Self, ConfigError> {
        let error = |fact: &str, why: &str| invalid(format!("services.{name}.{fact}"), why);
        let service = ServiceName::new(name).map_err(|e| error("", &e.to_string()))?;
        let text = |fact: &str| match facts.get(fact) {
            None => Ok(None),
            Some(Value::String(s)) => Ok(Some(s.clone())),
            Some(_) => Err(error(fact, "must be a quoted string")),
        };
        text("software")?;
        for switch in [
            "keep_running",
            "may_exit",
            "watch_clients",
            "compare_with_peers",
        ] {
            if facts.get(switch).is_some_and(|v| !v.is_boolean()) {
                return Err(error(switch, "must be true or false, without quotes"));
            }
        }
        if let Some(Err(why)) = facts.get(AUTO_REVERT).cloned().map(AutoRevert::try_from) {
            return Err(error(AUTO_REVERT, why));
        }
        // A custom playbook may have read a command from this key before Hale did.
        let restart = facts.get(RESTART).filter(|value| !value.is_array());
        if let Some(Err(why)) = restart.cloned().map(Restart::try_from) {
            return Err(error(RESTART, why));
        }
        let is_valid =
            |limit: &str| duration::parse(limit).is_some_and(|d| d <= MAX_REOPEN_TIMEOUT);
        if text(REOPEN_TIMEOUT)?.is_some_and(|limit| !is_valid(&limit)) {
            return Err(error(
                REOPEN_TIMEOUT,
                "must be a duration of at most 5m, such as \"20s\"",
            ));
        }
        let is_argv = |v: &Value| {
            v.as_array()
                .is_some_and(|a| !a.is_empty() && a.iter().all(Value::is_string))
        };
        for command in ["restart_command", "reload_command"] {
            if facts.get(command).is_some_and(|v| !is_argv(v)) {
                let why =
                    r#"must be a list of strings, e.g. ["/usr/sbin/service", "shop", "restart"]"#;
                return Err(error(command, why));
            }
        }
        if facts
            .get("depends_on")
            .is_some_and(|list| !are_dependencies(list))
        {
            let why = r#"must list up to 32 services or addresses, e.g. ["postgresql@db-1", "pay.example.com:443"]"#;
            return Err(error("depends_on", why));
        }
        let is_port = |port: &Value| port.as_u64().is_some_and(|n| (1..=65535).contains(&n));
        let are_ports = |v: &Value| v.as_array().is_some_and(|a| a.iter().all(is_port));
        if facts.get("skip_probes").is_some_and(|v| !are_ports(v)) {
            let why = "must be a list of ports, e.g. [8081]";
            return Err(error("skip_probes", why));
        }
        let is_absolute = |path: &Value| path.as_str().is_some_and(|p| p.starts_with('/'));
        let are_paths = |v: &Value| v.as_array().is_some_and(|a| a.iter().all(is_absolute));
        if facts.get("config_paths").is_some_and(|v| !are_paths(v)) {
            let why = r#"must be a list of absolute paths, e.g. ["/srv/shop/*.yaml"]"#;
            return Err(error("config_paths", why));
        }
        let are_logs = |v: &Value| match v.as_array() {
            Some(list) => list.len() <= 16 && list.iter().all(Value::is_string),
            None => v.is_string(),
        };
        if facts.get("access_log").is_some_and(|v| !are_logs(v)) {
            let why = r#"must be a path or a list of up to 16, e.g. "/srv/shop/access.log""#;
            return Err(error("access_log", why));
        }
        if text("health_url")?.is_some_and(|url| Probe::of_url(&url).is_none()) {
            let why = "must be an HTTP or HTTPS URL without credentials or spaces, e.g. \
                       http://127.0.0.1:8080/healthz";
            return Err(error("health_url", why));
        }
        let unknown = || error("container_engine", r#"must be "docker" or "podman""#);
        let engine = text("container_engine")?.map(|name| Engine::named(&name).ok_or_else(unknown));
        let engine = engine.transpose()?;
        let container = text("container")?.map(|name| ContainerConfig {
            service: service.clone(),
            container: Reference { engine, name },
            keep_running: facts.get("keep_running") == Some(&Value::Bool(true)),
            may_exit: facts.get("may_exit") == Some(&Value::Bool(true)),
        });
        let manager = facts
            .get("manager")
            .and_then(Value::as_str)
            .and_then(Supervisor::parse);
        let program = match manager {
            Some(manager) => Some(Managed::Program(
                manager,
                text("program")?.ok_or_else(|| error("program", "is required with `manager`"))?,
            )),
            // A service that no one has started leaves no trace that another sensor would report.
            None if facts.contains_key(hale_host::boot::MISSING) => {
                let contained = container.as_ref().map(|own| own.container.clone());
                text("unit")?
                    .map(Managed::Unit)
                    .or(contained.map(Managed::Container))
            }
            None => None,
        };
        Ok(Self {
            service,
            container,
            program,
            may_exit: facts.get("may_exit") == Some(&Value::Bool(true)),
            health_url: text("health_url")?,
            pid_file: text("pid_file")?.map(PathBuf::from),
            log_path: text("log_path")?,
            log_dir: text("log_dir")?.map(PathBuf::from),
            unit: text("unit")?,
        })
    }

    pub(super) fn add_to(self, telemetry: &mut TelemetryConfig) {
        if telemetry.health.iter().all(|h| h.service != self.service) {
            let check = self.health_check(telemetry);
            telemetry.health.extend(check);
        }
        let is_asked = telemetry
            .health
            .iter()
            .any(|h| h.service == self.service && h.program().is_some());
        if self.program.is_some() && !is_asked {
            telemetry.health.push(HealthConfig {
                name: Some(format!("{}-program", self.service)),
                owner: self.program,
                ..HealthConfig::new(self.service.clone())
            });
        }
        telemetry
            .may_exit
            .extend(self.may_exit.then(|| self.service.clone()));
        // A unit that runs a container shows its state, and is what restarts it.
        telemetry.containers.retain(|c| c.service != self.service);
        let container = self.container.filter(|_| self.unit.is_none());
        telemetry.containers.extend(container);
        if let Some(path) = self.log_path
            && !telemetry.logs.iter().any(|l| l.path == path)
        {
            let service = Some(self.service.clone());
            telemetry.logs.push(LogConfig::new(path, service));
        }
        if let Some(path) = self.log_dir.as_deref().and_then(Path::to_str)
            && !telemetry.logs.iter().any(|l| l.path == path)
        {
            telemetry.logs.push(LogConfig {
                is_directory: true,
                ..LogConfig::new(path.to_owned(), Some(self.service.clone()))
            });
        }
        if let Some(path) = self.log_dir
            && !telemetry.directories.iter().any(|d| d.path == path)
        {
            telemetry.directories.push(DirectoryConfig {
                path,
                service: Some(self.service.clone()),
            });
        }
        match telemetry
            .services
            .iter_mut()
            .find(|s| s.name == self.service)
        {
            Some(monitored) => monitored.unit = monitored.unit.take().or(self.unit),
            None => telemetry.services.push(ServiceConfig {
                name: self.service,
                processes: Vec::new(),
                unit: self.unit,
            }),
        }
    }

    /// Returns a check of the health URL, else of the URL in a `curl` check, else of the PID file.
    fn health_check(&self, telemetry: &TelemetryConfig) -> Option<HealthConfig> {
        let checks = telemetry.checks.iter();
        let mut own = checks.filter(|c| c.service.as_ref() == Some(&self.service));
        let curl_url = own.find_map(|c| curl_health_url(&c.argv));
        let mut check = HealthConfig::new(self.service.clone());
        match self.health_url.clone().or(curl_url) {
            Some(url) => check.http = Some(url),
            None => check.pid_file = Some(self.pid_file.clone()?),
        }
        Some(check)
    }
}
