//! What the team has written about its services, as opposed to what Hale derives or discovers.

use super::Config;
use super::discovery::{port, text};
use hale_model::ServiceName;
use hale_telemetry::config::HealthConfig;
use hale_telemetry::discovery::monitored;
use std::collections::{BTreeMap, BTreeSet};

/// The settings that say how a service is run.
const RUNTIME_SETTINGS: [&str; 4] = ["unit", "container", "manager", "restart_command"];

/// The file's own statements. They are noted before discovery adds to the same sections.
#[derive(Debug, Clone, Default)]
pub(super) struct Written {
    /// All services that it names.
    named: BTreeSet<ServiceName>,
    /// The services with both a runtime and a health check or database sensor.
    pub(super) complete: BTreeSet<ServiceName>,
    /// The services with a unit, a container or a port. The others have only their name.
    pub(super) located: BTreeSet<ServiceName>,
    /// The names of each service's URL checks.
    urls: BTreeMap<ServiceName, Vec<String>>,
}

impl Written {
    /// Reads a settled configuration to which nothing has been added.
    pub(super) fn of(config: &Config) -> Self {
        let (telemetry, mut written) = (&config.telemetry, Self::default());
        for (service, facts) in &config.executor.services {
            written.named.insert(service.clone());
            let mut monitored = telemetry.services.iter();
            let has_unit = monitored.any(|one| one.name == *service && one.unit.is_some());
            let has_runtime = has_unit || RUNTIME_SETTINGS.iter().any(|k| facts.contains_key(*k));
            let is_checked = monitored::has_database_sensor(telemetry, service)
                || telemetry.health.iter().any(|c| c.service == *service);

            if has_runtime && is_checked {
                written.complete.insert(service.clone());
            }
            if has_unit || text(facts, "container").is_some() || port(facts).is_some() {
                written.located.insert(service.clone());
            }
        }

        written.add_urls(&telemetry.health);
        written
    }

    /// Notes the URL checks among these.
    pub(super) fn add_urls(&mut self, checks: &[HealthConfig]) {
        for check in checks.iter().filter(|check| check.http.is_some()) {
            if let Ok(probe) = check.probe(0) {
                let names = self.urls.entry(check.service.clone()).or_default();
                names.push(check.label(&probe));
            }
        }
    }
}

impl Config {
    /// Returns the services that someone has disabled, removed or taken out of the file since an
    /// earlier configuration. One that discovery has only given up waiting for is still an outage.
    pub fn retired_since(&self, previous: &Self) -> Vec<ServiceName> {
        let was_written = |service| previous.written.iter().any(|w| w.named.contains(service));
        let gone = previous.executor.services.keys();
        let gone = gone.filter(|service| !self.executor.services.contains_key(*service));
        gone.filter(|service| self.retired.contains(service.as_str()) || was_written(*service))
            .cloned()
            .collect()
    }

    /// Returns the names of all checks that the team has written for a service.
    pub fn checks_of(&self, service: &ServiceName) -> Vec<String> {
        let others = self.telemetry.checks.iter();
        let others = others.filter(|check| check.service.as_ref() == Some(service));
        let names = self
            .url_checks(service)
            .iter()
            .chain(others.map(|check| &check.name));
        names.cloned().collect()
    }

    /// Returns the names of the URL checks that the team has written for a service.
    pub fn url_checks(&self, service: &ServiceName) -> &[String] {
        let names = self.written.as_ref().and_then(|all| all.urls.get(service));
        names.map_or(&[], Vec::as_slice)
    }
}
