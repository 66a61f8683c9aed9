//! The services that a node watches on this host, and which of them a check is about.

use crate::inventory::{Check, Clue, Subject};
use hale_config::Config;
use hale_decision::autonomy::Level;
use hale_executor::consent::{RESTART, Restart};
use hale_executor::guards::{AUTO_REVERT, AutoRevert};
use hale_host::container::{Container, Engine, Health};
use hale_host::manager::BY_HAND_PORTS;
use hale_host::{address, path, systemd};
use hale_model::{ServiceName, products};
use hale_telemetry::config::HealthConfig;
use hale_telemetry::discovery::running::{self, RunningUnit};
use hale_telemetry::discovery::{monitored, units};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// A service that the configuration or discovery describes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) unit: Option<String>,
    /// The names of its container and its supervised program.
    aliases: Vec<String>,
    software: Option<String>,
    /// Whether Hale knows how to restart it.
    pub(crate) has_runtime: bool,
    /// The ports that a check or a database sensor watches.
    pub(crate) checked_ports: BTreeSet<u16>,
    pub(crate) checked_sockets: BTreeSet<PathBuf>,
    /// All ports on which it listens.
    ports: BTreeSet<u16>,
    sockets: BTreeSet<PathBuf>,
    pub(crate) has_database_sensor: bool,
    /// Its own setting or label.
    pub(crate) restart: Option<Restart>,
    /// Whether a check, a rule or `auto_revert` gives a consent that `restart = "ask"` would end.
    pub(crate) has_other_consent: bool,
    /// Whether each of its restarts needs approval for as long as it has no section.
    pub(crate) is_protected: bool,
}

impl Service {
    /// Returns a service that Hale does not watch yet.
    pub(crate) fn new(name: &str, config: &Config) -> Self {
        let decision = &config.decision;
        let mut rules = decision.rules.iter();
        let is_allowed = rules.any(|rule| {
            let fits = |pattern: &str| glob_match::glob_match(pattern, name);
            rule.level == Some(Level::Auto) && rule.service.as_deref().is_none_or(fits)
        });
        Self {
            name: name.to_owned(),
            software: products::name_of_service(name).map(str::to_owned),
            has_other_consent: is_allowed || decision.auto_revert == Some(AutoRevert::Always),
            ..Self::default()
        }
    }

    /// Returns whether it is known to hold data, so that its checks are no consent.
    pub(crate) fn is_store(&self) -> bool {
        let product = self.software.as_deref().and_then(products::of_service);
        product.is_some_and(products::Product::is_backend)
    }

    fn has_unit(&self, unit: &str) -> bool {
        // Debian's `postgresql.service` stands for its instances.
        let template = format!("{}@", unit.trim_end_matches(".service"));
        let is_it = |own: &str| own == unit || own.starts_with(&template);
        self.unit.as_deref().is_some_and(is_it)
    }
}

/// What the import needs to know of this host.
#[derive(Debug)]
pub struct Host {
    pub(crate) config: Config,
    pub(crate) services: Vec<Service>,
    pub(crate) containers: Vec<Container>,
    has_systemd: bool,
}

impl Host {
    /// Reads the units and containers of the services in a node's complete configuration. This blocks.
    pub fn read(config: Config) -> Self {
        let mut services = config.executor.services.values();
        let has_containers = services.any(|settings| settings.contains_key("container"));
        let engines = [Engine::Docker, Engine::Podman].into_iter();
        let engines = engines.filter(|_| has_containers);
        let containers = engines.flat_map(|engine| engine.running().unwrap_or_default());
        Self {
            has_systemd: systemd::is_booted(),
            ..Self::of(config, &running::running_units(), containers.collect())
        }
    }

    /// Describes a host without asking systemd.
    pub(crate) fn of(config: Config, units: &[RunningUnit], containers: Vec<Container>) -> Self {
        let mut services = vec![];
        for (name, settings) in &config.executor.services {
            // Monit's unit holds the daemons that Monit has started. A server that was started by hand
            // has a provisional name.
            if name.as_str() != "monit" && !settings.contains_key(BY_HAND_PORTS) {
                services.push(describe(name, settings, &config, units, &containers));
            }
        }
        Self {
            config,
            services,
            containers,
            has_systemd: false,
        }
    }

    /// Returns whether a name or an address is this host's. It asks no name server.
    pub(crate) fn is_local(&self, host: &str) -> bool {
        let node = &self.config.node;
        let own = node.host.iter().map(|own| own.as_str());
        let mut names = own.chain(node.aliases.iter().map(|alias| alias.as_str()));
        match address::bare(host).parse() {
            Ok(ip) => address::is_own_address(ip),
            Err(_) => host == "localhost" || names.any(|own| own.eq_ignore_ascii_case(host)),
        }
    }

    /// Returns the watched service that a subject, or one of its checks, is about.
    pub(crate) fn service_of(&self, subject: &Subject, check: Option<&Check>) -> Option<&Service> {
        let mut clues = subject.clues.clone();

        // A subject that can be restarted is a service of its own, even if it is checked through
        // the port of a proxy.
        if subject.restart_command.is_none() {
            let checks = subject.checks.iter().filter(|_| subject.is_process);
            clues.extend(checks.chain(check).flat_map(|check| check.target.clues()));
        }

        // A plugin that asks another host is not about the local service of the same name.
        let is_remote =
            |clue: &Clue| matches!(clue, Clue::Address(host, _) if !self.is_local(host));
        if !subject.is_service && clues.iter().any(is_remote) {
            return None;
        }

        // Beside a unit that exists, only its process can identify the service.
        if self.unit_of(subject).is_some() {
            clues.retain(|clue| matches!(clue, Clue::Unit(_) | Clue::PidFile(_)));
        }
        clues.iter().find_map(|clue| self.find(clue))
    }

    /// Returns the service that runs in a container.
    pub(crate) fn service_in(&self, container: &Container) -> Option<&Service> {
        self.only(|service| service.aliases.iter().any(|name| container.is_named(name)))
    }

    /// Returns the unit that a subject names, if this host has it.
    pub(crate) fn unit_of(&self, subject: &Subject) -> Option<String> {
        let unit = subject.clues.iter().find_map(|clue| match clue {
            Clue::Unit(unit) if self.has_systemd => Some(canonical(unit)),
            _ => None,
        })?;
        let shown = systemd::show_blocking(std::slice::from_ref(&unit), "LoadState").ok()?;
        (shown.first()?.get("LoadState") == "loaded").then_some(unit)
    }

    fn find(&self, clue: &Clue) -> Option<&Service> {
        match clue {
            Clue::Unit(unit) => {
                let unit = canonical(unit);
                self.only(|service| service.has_unit(&unit))
            }
            Clue::PidFile(file) => {
                let unit = self.unit_with_main_process(file)?;
                self.only(|service| service.unit.as_ref() == Some(&unit))
            }
            // The service's own name is the best evidence, and its product the weakest.
            Clue::Name(name) => {
                let unit = canonical(name);
                let software = products::name_of_daemon(name);
                self.only(|service| service.name.eq_ignore_ascii_case(name))
                    .or(self.only(|s| s.has_unit(&unit) || s.aliases.contains(name)))
                    .or(self.only(|s| software.is_some() && s.software.as_deref() == software))
            }
            // A manager's unit has the ports of all its programs.
            Clue::Address(host, port) if self.is_local(host) => self
                .only(|service| service.checked_ports.contains(port))
                .or(self.only(|service| service.ports.contains(port))),
            Clue::Address(..) => None,
            Clue::Socket(socket) => {
                // `/var/run` is a link to `/run`, and a source may use either.
                let moved = socket
                    .strip_prefix("/var/run")
                    .map(|s| Path::new("/run").join(s));
                let moved = moved.unwrap_or_default();
                self.only(|s| s.sockets.contains(socket) || s.sockets.contains(&moved))
            }
        }
    }

    /// Returns the service that passes a test, unless several do.
    fn only(&self, test: impl Fn(&Service) -> bool) -> Option<&Service> {
        let mut passing = self.services.iter().filter(|service| test(service));
        passing.next().filter(|_| passing.next().is_none())
    }

    /// Any other process may only have been started from that unit, as cron's jobs are.
    fn unit_with_main_process(&self, pid_file: &Path) -> Option<String> {
        let text = path::read_to_string(pid_file)
            .ok()
            .filter(|_| self.has_systemd)?;
        let pid = text.split_whitespace().next()?;
        let unit = hale_host::proc::of(pid.parse().ok()?).unit().ok()??;
        let shown = systemd::show_blocking(std::slice::from_ref(&unit), "MainPID").ok()?;
        (shown.first()?.get("MainPID") == pid).then_some(unit)
    }
}

/// Returns the name under which systemd reports a unit.
fn canonical(unit: &str) -> String {
    let unit = units::qualified_name(unit).unwrap_or_else(|| unit.to_owned());
    running::behind_alias(&unit).unwrap_or(unit)
}

fn describe(
    name: &ServiceName,
    settings: &BTreeMap<String, Value>,
    config: &Config,
    units: &[RunningUnit],
    containers: &[Container],
) -> Service {
    let text = |key: &str| Some(settings.get(key)?.as_str()?.to_owned());
    let telemetry = &config.telemetry;
    let mut service = Service::new(name.as_str(), config);
    service.unit = text("unit");
    service.software = text("software");
    service.aliases = text("container")
        .into_iter()
        .chain(text("program"))
        .collect();
    service.has_runtime = ["unit", "container", "restart_command"]
        .iter()
        .any(|key| settings.contains_key(*key));

    // Where it listens.
    service.has_database_sensor = monitored::has_database_sensor(telemetry, name);
    let port = settings.get("port").and_then(Value::as_u64);
    service
        .ports
        .extend(port.and_then(|port| u16::try_from(port).ok()));
    if service.has_database_sensor {
        service.checked_ports.clone_from(&service.ports);
    }

    // The check that the setting `port` implies ends once the service has any other.
    let section = config.services.get(name.as_str());
    let has_port_setting = section.is_some_and(|own| own.contains_key("port"));
    let is_implied = |c: &HealthConfig| has_port_setting && c.name.is_none() && c.tcp.is_some();
    let checks = telemetry.health.iter().filter(|c| c.service == *name);
    for check in checks.filter(|check| !is_implied(check)) {
        let endpoint = check.probe(0).ok().and_then(|probe| probe.endpoint());
        service.checked_ports.extend(endpoint.map(|(_, port)| port));
        service.checked_sockets.extend(check.unix.clone());
    }

    // Its unit and its container also show the addresses that no check covers.
    service.sockets.clone_from(&service.checked_sockets);
    for unit in units
        .iter()
        .filter(|unit| Some(&unit.name) == service.unit.as_ref())
    {
        service
            .ports
            .extend(unit.listens.iter().map(|at| at.port()));
        service.sockets.extend(unit.sockets.iter().cloned());
    }
    let container = text("container").and_then(|own| containers.iter().find(|c| c.is_named(&own)));
    service
        .ports
        .extend(container.iter().flat_map(|own| &own.ports));

    // What the team has said about its restarts. A label with an unknown value counts as "ask".
    let setting = settings
        .get(RESTART)
        .and_then(|v| Restart::try_from(v.clone()).ok());
    let label = container.and_then(|own| own.restart_label.as_deref());
    let label = label.map(|text| Restart::try_from(Value::from(text)).unwrap_or(Restart::Ask));
    let own = setting.into_iter().chain(label);
    service.restart = own.min_by_key(|value| *value != Restart::Ask);

    service.is_protected = config.decision.ssh_service.as_deref() == Some(name.as_str());
    service.has_other_consent |= !config.url_checks(name).is_empty()
        || telemetry
            .checks
            .iter()
            .any(|c| c.service.as_ref() == Some(name))
        || container.is_some_and(|own| own.health != Health::None)
        || settings.get(AUTO_REVERT) == Some(&Value::Bool(true));
    service
}
