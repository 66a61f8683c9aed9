//! Applies the findings of [`hale_telemetry::discovery`] to the configuration. A finding fills in a
//! missing fact or sensor; it does not override what the operator configured.

use super::{Config, Facts};
use hale_host::Target;
use hale_host::manager::Managed;
use hale_model::ServiceName;
use hale_model::products::{self, MYSQL_PORT, Product};
use hale_telemetry::config::{
    ClientsConfig, ContainerConfig, HealthConfig, MysqlConfig, ServiceConfig,
};
use hale_telemetry::discovery::addresses::{self, LOCALHOST};
use hale_telemetry::discovery::instances::{self, DeclaredService};
use hale_telemetry::discovery::running::RunningUnit;
use hale_telemetry::discovery::units::{self, ServiceHints};
use hale_telemetry::discovery::upstreams::{self, Proxy};
use hale_telemetry::discovery::{monitored, storage};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The fact that names a service's software, whether configured or discovered.
const SOFTWARE: &str = "software";
/// The settings that a section `[services."NAME.socket"]` passes on to the service `NAME`.
const SOCKET_SETTINGS: [&str; 4] = [
    "auto_revert",
    "keep_running",
    "skip_probes",
    "watch_clients",
];

/// Facts that follow from the configuration alone.
impl Config {
    /// Returns the software of each service for which it is known. A configured value takes
    /// precedence over one that is derived from sensors or names.
    pub fn software(&self) -> BTreeMap<ServiceName, String> {
        let configured =
            self.executor.services.iter().filter_map(|(name, facts)| {
                Some((name.clone(), text(facts, SOFTWARE)?.to_owned()))
            });
        let mut software = monitored::software(&self.telemetry);
        // A name such as `redis` must not select playbooks that act on a server of the host.
        for ContainerConfig { service, .. } in &self.telemetry.containers {
            if !monitored::has_database_sensor(&self.telemetry, service) {
                software.insert(service.clone(), "docker".to_owned());
            }
        }
        software.extend(configured);
        software
    }

    /// Replaces each unit name for which `rename` returns a new one.
    pub fn rename_units(&mut self, rename: impl Fn(&str) -> Option<String>) {
        let declared = self.services.values_mut();
        let all = declared.chain(self.executor.services.values_mut());
        for fact in all.filter_map(|facts| facts.get_mut("unit")) {
            if let Some(name) = fact.as_str().and_then(&rename) {
                *fact = Value::String(name);
            }
        }
        let monitored = self.telemetry.services.iter_mut();
        for unit in monitored.filter_map(|service| service.unit.as_mut()) {
            if let Some(name) = rename(unit) {
                *unit = name;
            }
        }
    }

    /// Assigns each monitored database and cache to a service.
    pub(super) fn assign_instances(&mut self) {
        let declared = self.services.iter().map(|(name, facts)| DeclaredService {
            name,
            software: text(facts, SOFTWARE),
            unit: text(facts, "unit"),
            port: port(facts),
        });
        instances::assign_services(&mut self.telemetry, &declared.collect::<Vec<_>>());
    }

    /// Records the software, address, log file and health URL that each service's sensors imply.
    pub(super) fn add_sensor_facts(&mut self) {
        for (service, software) in self.software() {
            self.facts_mut(&service)
                .insert(SOFTWARE.into(), software.into());
        }
        for (service, host, port) in monitored::addresses(&self.telemetry) {
            set_address(self.facts_mut(&service), &host, port);
        }
        let services = &mut self.executor.services;
        for (service, path) in monitored::log_paths(&self.telemetry) {
            set_default(
                services.entry(service.clone()).or_default(),
                "log_path",
                path,
            );
        }
        for (service, url) in monitored::health_urls(&self.telemetry) {
            let facts = services.entry(service.clone()).or_default();
            set_default(facts, "url", addresses::base_url(&url));
            set_default(facts, "health_url", url);
        }
    }

    /// Adds a TCP check for each service that has a port but no probe, if `is_wanted` accepts its
    /// software and the software tolerates such a check. Also enables the protocol handshake of
    /// existing TCP checks.
    pub(super) fn add_tcp_checks(&mut self, is_wanted: impl Fn(Option<&str>) -> bool) {
        let software = self.software();
        for check in self.telemetry.health.iter_mut().filter(|c| c.tcp.is_some()) {
            let protocol = software
                .get(&check.service)
                .and_then(|s| products::protocol(s));
            check.speaks = check.speaks.or(protocol);
        }
        for (service, facts) in &self.executor.services {
            let software = text(facts, SOFTWARE);
            let product = software.and_then(products::of_service);
            if let Some(port) = port(facts)
                && product.is_none_or(Product::tolerates_tcp_check)
                && !monitored::is_probed(&self.telemetry, service)
                && is_wanted(software)
            {
                let host = text(facts, "host").unwrap_or(LOCALHOST);
                self.telemetry.health.push(HealthConfig {
                    tcp: Some(format!("{host}:{port}")),
                    speaks: software.and_then(products::protocol),
                    ..HealthConfig::new(service.clone())
                });
            }
        }
        self.share_health_checks();
    }

    /// Records each service's checks in its setting `health_checks`, for `facts.health`.
    fn share_health_checks(&mut self) {
        let all = &self.telemetry.health;
        let requests = all
            .iter()
            .filter_map(|c| Some((c.service.clone(), c.request()?)));
        self.executor.monitored.http = requests.collect();
        for service in all.iter().map(|check| &check.service) {
            let own = all.iter().filter(|check| check.service == *service);
            let facts = self.executor.services.entry(service.clone()).or_default();
            facts.insert("health_checks".into(), own.map(describe_check).collect());
        }
    }

    fn facts_mut(&mut self, service: &ServiceName) -> &mut Facts {
        self.executor.services.entry(service.clone()).or_default()
    }
}

/// Facts that follow from the units running on the host.
impl Config {
    /// Fills in the unit, software, address and data directory of each service. `node_is_unit` is
    /// true if systemd runs this node.
    pub fn complete(&mut self, running: &[RunningUnit], node_is_unit: bool) {
        self.share_socket_settings();
        let software = self.software();
        for service in self.described_services() {
            let facts = self.facts_mut(&service);
            let hints = ServiceHints {
                name: service.as_str(),
                software: software.get(&service).map(String::as_str),
                host: text(facts, "host"),
                port: port(facts),
            };
            let unit = match text(facts, "unit") {
                Some(name) => units::find_by_name(name, hints.port, running),
                None if facts.contains_key("restart_command") => None,
                None if facts.contains_key("container") => {
                    units::find_launcher(service.as_str(), running)
                }
                None => units::find_by_hints(hints, running),
            };
            if let Some(unit) = unit {
                self.set_unit(&service, &unit.name);
                self.use_specific_address(&service, unit);
                self.add_software_facts(&service, unit);
            } else if node_is_unit
                && !facts.contains_key("manager")
                && let Some(Value::Array(command)) = facts.get_mut("restart_command")
            {
                // Without a scope of its own, the restarted service would join the node's unit,
                // share its memory limit and stop with it.
                command.splice(0..0, units::scope_prefix().map(Value::from));
            }
        }
        // For other software the unit state is sufficient. RabbitMQ's unit runs the Erlang runtime,
        // which stays up when the broker in it is stopped.
        self.add_tcp_checks(|software| {
            software.is_some_and(|s| products::protocol(s).is_some() || s == "rabbitmq")
        });
    }

    /// Applies the settings of a socket to its service, whose name its incidents have.
    fn share_socket_settings(&mut self) {
        for (name, settings) in &self.services {
            let service = name.strip_suffix(".socket").map(ServiceName::new);
            let service = service.and_then(Result::ok);
            let Some(facts) = service.and_then(|name| self.executor.services.get_mut(&name)) else {
                continue;
            };

            for (key, value) in settings {
                // Consent to restore a socket is no consent to restore the service's code.
                let is_grant = key == "auto_revert" && *value != Value::Bool(false);
                if SOCKET_SETTINGS.contains(&key.as_str()) && !is_grant {
                    set_default(facts, key, value.clone());
                }
            }
        }
    }

    /// Records the unit behind each reverse proxy. The service that this unit runs gets the proxy's
    /// health URL as its `front_url`.
    pub fn discover_upstreams(&mut self, running: &[RunningUnit]) {
        for service in self.described_services() {
            add_upstream(&service, self.facts_mut(&service), running);
        }
        let services = &mut self.executor.services;
        let fronts = services.values().filter_map(|proxy| {
            Some((
                proxy.get("upstream_unit")?.clone(),
                proxy.get("health_url")?.clone(),
            ))
        });
        for (unit, url) in fronts.collect::<Vec<_>>() {
            for backend in services
                .values_mut()
                .filter(|f| f.get("unit") == Some(&unit))
            {
                set_default(backend, "front_url", url.clone());
            }
        }
    }

    /// Observes the clients of each service, and ties its passive checks to its processes.
    pub fn watch_clients(&mut self) {
        let (services, telemetry) = (&self.executor.services, &mut self.telemetry);
        telemetry.clients.clear();
        for (service, facts) in services {
            let mut target = Target::default();
            target.settings.extend(facts.clone());
            target
                .settings
                .insert("name".into(), service.as_str().into());
            for check in telemetry
                .health
                .iter_mut()
                .filter(|c| c.passive && c.service == *service)
            {
                check.owner = Managed::with_manager(&target);
            }
            if facts.get("watch_clients") == Some(&Value::Bool(false)) {
                continue;
            }
            let upstream = text(facts, "upstream_unit").and_then(|unit| {
                services
                    .iter()
                    .find(|(_, other)| text(other, "unit") == Some(unit))
            });
            let checks = telemetry.checks.iter();
            let mut checks = checks.filter(|check| check.service.as_ref() == Some(service));
            let has_command = checks.clone().any(|check| check.every.is_none());
            let sensors = [
                monitored::has_database_sensor(telemetry, service)
                    .then_some("its responses to queries"),
                has_command.then_some("a check program"),
                checks
                    .any(|check| check.every.is_some())
                    .then_some("a heartbeat"),
            ];
            telemetry.clients.push(ClientsConfig {
                service: service.clone(),
                settings: target.settings,
                upstream: upstream.map(|(name, _)| name.clone()),
                sensors: sensors.into_iter().flatten().collect(),
            });
        }
    }

    fn set_unit(&mut self, service: &ServiceName, unit: &str) {
        let facts = self.facts_mut(service);
        if text(facts, "unit") == Some(unit) {
            return;
        }
        tracing::info!(%service, unit, "discovered the service's unit");
        facts.insert("unit".into(), unit.into());
        self.telemetry.containers.retain(|c| c.service != *service);
        let unit = Some(unit.to_owned());
        let monitored = &mut self.telemetry.services;
        match monitored.iter_mut().find(|s| s.name == *service) {
            Some(monitored) => monitored.unit = unit,
            None => monitored.push(ServiceConfig {
                name: service.clone(),
                processes: Vec::new(),
                unit,
            }),
        }
    }

    /// Replaces the assumed host of a service with the address that its unit is bound to.
    fn use_specific_address(&mut self, service: &ServiceName, unit: &RunningUnit) {
        let facts = self.facts_mut(service);
        let port = port(facts).filter(|_| !facts.contains_key("host"));
        let Some(address) = port.and_then(|port| addresses::specific_address(unit, port)) else {
            return;
        };
        // Playbooks interpolate the host into addresses, where IPv6 would need brackets.
        if address.is_ipv4() {
            facts.insert("host".into(), address.ip().to_string().into());
        }
        let assumed = format!("{LOCALHOST}:{}", address.port());
        for check in &mut self.telemetry.health {
            if check.service == *service && check.tcp.as_ref() == Some(&assumed) {
                check.tcp = Some(address.to_string());
            }
        }
    }

    /// Records the software of a service and the facts that depend on it.
    fn add_software_facts(&mut self, service: &ServiceName, unit: &RunningUnit) {
        let facts = self.facts_mut(service);
        if let Some(software) = units::software(unit) {
            set_default(facts, SOFTWARE, software);
        }
        let Some(software) = text(facts, SOFTWARE).map(str::to_owned) else {
            return;
        };
        if let Some((host, port)) = addresses::client_address(unit, &software) {
            set_address(facts, &host, port);
        }
        if let Some(directory) = storage::data_dir(unit, &software) {
            set_default(facts, "data_dir", directory.to_string_lossy());
        }
        if matches!(software.as_str(), "mariadb" | "mysql") {
            self.add_mysql_sensor(service, unit);
        }
    }

    /// Records how to connect to a MySQL server. If the server has no sensor, adds one that
    /// connects as the playbooks do.
    fn add_mysql_sensor(&mut self, service: &ServiceName, unit: &RunningUnit) {
        let facts = self.executor.services.entry(service.clone()).or_default();
        let has_custom_port = facts.get("port").is_some_and(|p| *p != json!(MYSQL_PORT));
        if let Some(socket) = addresses::mysql_socket(unit, has_custom_port) {
            let socket = format!("--socket={}", socket.display());
            set_default(
                facts,
                "mysql_connect",
                json!(["--connect-timeout=3", socket]),
            );
        }
        let sensors = &mut self.telemetry.mysql;
        if sensors.iter().any(|m| m.service.as_ref() == Some(service)) {
            return;
        }
        let connect = facts.get("mysql_connect").and_then(Value::as_array);
        let connect = connect.into_iter().flatten().filter_map(Value::as_str);
        let default = MysqlConfig::default();
        sensors.push(MysqlConfig {
            name: (!sensors.is_empty()).then(|| service.as_str().to_owned()),
            client: text(facts, "mysql_client").map_or(default.client, str::to_owned),
            connect: connect.map(str::to_owned).collect(),
            service: Some(service.clone()),
            is_found: true,
            is_probe: false,
            timeout: default.timeout,
        });
    }
}

/// Records the unit behind a service that is a reverse proxy, unless an upstream is configured.
fn add_upstream(service: &ServiceName, facts: &mut Facts, running: &[RunningUnit]) {
    if facts.contains_key("upstream_unit") || facts.contains_key("upstream_url") {
        return;
    }
    let Some(software) = text(facts, SOFTWARE) else {
        return;
    };
    let proxy = Proxy {
        software,
        unit: text(facts, "unit"),
        // `nginx_conf` or `haproxy_conf`.
        config_file: text(facts, &format!("{software}_conf")),
    };
    let Some(backend) = upstreams::find_backend(proxy, running) else {
        return;
    };
    tracing::info!(%service, unit = backend.unit, "discovered the proxy's upstream unit");
    facts.insert("upstream_unit".into(), backend.unit.into());
    if let Some(port) = backend.port {
        facts.insert(
            "upstream_address".into(),
            format!("{LOCALHOST}:{port}").into(),
        );
    }
}

fn describe_check(check: &HealthConfig) -> Value {
    let mut fields = json!({
        "http": check.http,
        "tcp": check.tcp,
        "speaks": check.speaks.map(|protocol| format!("{protocol:?}").to_lowercase()),
        "passive": check.passive.then_some(true),
        "learn": check.learn.then_some(true),
        "program": check.program().map(|_| true),
        "unix": check.unix.as_ref().map(|path| path.to_string_lossy()),
        "pid_file": check.pid_file.as_ref().map(|path| path.to_string_lossy()),
        "expect_status": check.expect_status,
        "timeout_ms": check.timeout.0.as_millis() as u64,
    });
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    fields
}

/// Records the address of a service, unless it already has one.
fn set_address(facts: &mut Facts, host: &str, port: u16) {
    if facts.contains_key("port") || facts.contains_key("postgres_connect") {
        return;
    }
    let software = text(facts, SOFTWARE);
    // The MySQL administrator can log in only through the socket, which playbooks use when no port
    // is known.
    let product = software.and_then(products::of_service);
    if port == MYSQL_PORT && product.is_some_and(|p| p.name() == "mysql") {
        return;
    }
    if software == Some("postgresql") {
        let connect = json!(["-h", host, "-p", port.to_string()]);
        facts.insert("postgres_connect".into(), connect);
    }
    facts.insert("port".into(), port.into());
    // PostgreSQL accepts a socket directory in place of a host.
    if !host.starts_with('/') {
        set_default(facts, "host", host);
    }
}

fn set_default(facts: &mut Facts, name: &str, value: impl Into<Value>) {
    facts.entry(name.to_owned()).or_insert_with(|| value.into());
}

pub(super) fn text<'a>(facts: &'a Facts, name: &str) -> Option<&'a str> {
    facts.get(name)?.as_str()
}

pub(super) fn port(facts: &Facts) -> Option<u64> {
    facts.get("port")?.as_u64()
}

#[cfg(test)]
mod tests;
