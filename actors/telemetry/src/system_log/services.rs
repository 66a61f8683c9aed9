//! Maps the units and programs in a shared log to this host's services.

use crate::config::{TelemetryConfig, kernel_name};
use crate::discovery::monitored;
use hale_model::{ServiceName, products};
use std::collections::BTreeMap;

/// The names under which this host's services log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Services {
    units: BTreeMap<String, ServiceName>,
    containers: BTreeMap<String, ServiceName>,
    /// The processes of services that have no unit.
    processes: BTreeMap<String, ServiceName>,
    programs: BTreeMap<String, ServiceName>,
    /// `None` if several services run the software.
    software: BTreeMap<String, Option<ServiceName>>,
}

impl Services {
    /// Collects the names of every service that the configuration mentions.
    pub fn new(config: &TelemetryConfig) -> Self {
        let mut all = Self::default();
        let software = monitored::software(config);
        for (service, software) in &software {
            let entry = all.software.entry(software.clone());
            entry
                .and_modify(|one| *one = None)
                .or_insert_with(|| Some(service.clone()));
        }
        let checked = config.health.iter().map(|check| &check.service);
        let plugins = config.checks.iter().filter_map(|c| c.service.as_ref());
        let logged = config.logs.iter().filter_map(|log| log.service.as_ref());
        let declared = config.services.iter().map(|service| &service.name);
        let named = checked.chain(plugins).chain(logged).chain(declared);
        let named: Vec<_> = named.chain(software.keys()).collect();
        for &service in &named {
            let mut declared = config.services.iter();
            if !declared.any(|s| s.name == *service && s.unit.is_some()) {
                let unit = format!("{service}.service");
                all.units.insert(unit, service.clone());
            }
        }
        for service in &config.services {
            let own = |name: &str| (name.to_owned(), service.name.clone());
            let processes = service.processes.iter();
            let processes = processes.flat_map(|name| [own(&kernel_name(name)), own(name)]);
            all.programs.extend(processes.clone());
            if let Some(unit) = &service.unit {
                all.units.extend([own(unit)]);
                all.programs.extend(unit.strip_suffix(".service").map(own));
            } else {
                all.processes.extend(processes);
            }
        }
        for watched in &config.containers {
            let name = watched.container.name.clone();
            all.containers.insert(name, watched.service.clone());
        }
        let own_names = named.into_iter().map(|s| (s.to_string(), s.clone()));
        all.programs.extend(own_names);
        if let Some(syslog) = &config.syslog {
            all.programs.extend(syslog.programs.clone());
        }
        all
    }

    /// Returns the service of a systemd unit.
    pub fn of_unit(&self, unit: &str) -> Option<&ServiceName> {
        let namesake = || {
            self.units
                .get(&format!("{}.service", unit.strip_suffix(".socket")?))
        };
        self.units.get(unit).or_else(namesake)
    }

    /// Returns the service of a container.
    pub fn of_container(&self, name: &str) -> Option<&ServiceName> {
        self.containers.get(name)
    }

    /// Returns the service without a unit that has a process of this name.
    pub fn of_process(&self, name: &str) -> Option<&ServiceName> {
        self.processes.get(name)
    }

    /// Returns the service of a syslog program name.
    pub fn of_program(&self, program: &str) -> Option<&ServiceName> {
        // Postfix logs as `postfix/smtpd`.
        let family = || self.programs.get(program.split_once('/')?.0);
        let software = || {
            let software = products::name_of_program(program)?;
            self.software.get(software)?.as_ref()
        };
        self.programs.get(program).or_else(family).or_else(software)
    }
}
