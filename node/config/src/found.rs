//! Adds the servers and the system log that discovery found to the configuration.

use super::discovery::{port, text};
use super::error::invalid;
use super::{Config, ConfigError, Facts};
use hale_model::{ServiceName, products};
use hale_telemetry::discovery::addresses::is_local_host;
use hale_telemetry::discovery::applications::Application;
use hale_telemetry::discovery::containers;
use hale_telemetry::discovery::servers::Server;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// The files in which a syslog daemon collects a host's messages, on Debian and on Red Hat.
pub const SYSLOG_FILES: [&str; 2] = ["/var/log/syslog", "/var/log/messages"];

impl Config {
    /// Returns whether a configured service may be this server. In doubt it is, because a server
    /// must not be watched and repaired under 2 names.
    pub fn covers(&self, server: &Server) -> bool {
        let no_facts = Facts::new();
        self.local_services().iter().any(|service| {
            let facts = self.executor.services.get(service).unwrap_or(&no_facts);
            self.is_same_server(service, facts, server)
        })
    }

    fn is_same_server(&self, service: &ServiceName, facts: &Facts, server: &Server) -> bool {
        let telemetry = &self.telemetry;
        let monitored = telemetry.services.iter().find(|s| s.name == *service);
        let unit = text(facts, "unit").or(monitored.and_then(|s| s.unit.as_deref()));
        if let Some(running) = &server.unit {
            let stem = unit
                .unwrap_or(service.as_str())
                .trim_end_matches(".service");
            let is_instance = running.starts_with(&format!("{stem}@")) && port(facts).is_none();
            if is_instance || running.strip_suffix(".service") == Some(stem) {
                return true;
            }
        }
        let product = text(facts, "software").and_then(products::of_service);
        if product.is_some() && product != products::of_service(server.software()) {
            return false;
        }
        if let Some(port) = port(facts) {
            return self.reaches(server, text(facts, "host"), port);
        }
        if unit.is_some() && server.unit.is_some() {
            return false;
        }
        let mut logs = telemetry.logs.iter();
        let mut checks = telemetry.health.iter().filter(|c| c.service == *service);
        let address = text(facts, "url").filter(|_| unit.is_none());
        product.is_some()
            || monitored.is_some_and(|s| s.has_process(&server.process))
            || logs.any(|l| l.service.as_ref() == Some(service) && server.logs.contains(&l.path))
            || checks.any(|c| c.unix.as_ref().is_some_and(|s| server.sockets.contains(s)))
            || address
                .and_then(host_and_port)
                .is_some_and(|(host, port)| self.reaches(server, Some(&host), port.into()))
    }

    /// Like [`Self::covers`], for an application.
    pub fn covers_application(&self, application: &Application) -> bool {
        let telemetry = &self.telemetry;
        let checked = telemetry.checks.iter().filter_map(|c| c.service.clone());
        let logged = telemetry.logs.iter().filter_map(|l| l.service.clone());
        let mut services = self
            .local_services()
            .into_iter()
            .chain(checked)
            .chain(logged);
        let mut upstreams = self
            .services
            .values()
            .filter_map(|f| text(f, "upstream_unit"));
        upstreams.any(|unit| unit == application.unit || unit == application.name())
            || services.any(|service| self.is_same_application(&service, application))
    }

    /// Like [`Self::covers`], for a container.
    pub fn covers_container(&self, found: &containers::Known) -> bool {
        let no_facts = Facts::new();
        self.local_services().iter().any(|service| {
            let facts = self.executor.services.get(service).unwrap_or(&no_facts);
            if let Some(container) = text(facts, "container") {
                return container == found.name;
            }
            let command = facts.get("restart_command").and_then(Value::as_array);
            let address = port(facts).map(|port| (text(facts, "host").map(str::to_owned), port));
            let url = text(facts, "url").and_then(host_and_port);
            let url = url.map(|(host, port)| (Some(host), u64::from(port)));
            let is_reached = address.into_iter().chain(url).any(|(host, port)| {
                found.ports.iter().any(|own| u64::from(*own) == port)
                    && self.is_local(host.as_deref(), &BTreeSet::new())
            });
            is_reached
                || service.as_str() == found.name
                || command.is_some_and(|words| words.iter().any(|word| *word == found.name))
        })
    }

    fn is_same_application(&self, service: &ServiceName, found: &Application) -> bool {
        let (telemetry, no_facts) = (&self.telemetry, Facts::new());
        let facts = self.executor.services.get(service).unwrap_or(&no_facts);
        let monitored = telemetry.services.iter().find(|s| s.name == *service);
        let unit = text(facts, "unit").or(monitored.and_then(|s| s.unit.as_deref()));
        let stem = unit.map(|unit| {
            unit.trim_end_matches(".service")
                .trim_end_matches(".socket")
        });
        let address = port(facts).map(|port| (text(facts, "host"), port));
        let url = text(facts, "url").and_then(host_and_port);
        let url = url
            .iter()
            .map(|(host, port)| (Some(host.as_str()), u64::from(*port)));
        let is_reached = url.chain(address).any(|(host, port)| {
            let has_port = found.listens.iter().any(|a| u64::from(a.port()) == port);
            has_port && self.is_local(host, &found.listens)
        });
        let mut logs = telemetry
            .logs
            .iter()
            .filter(|l| l.service.as_ref() == Some(service));
        let mut checks = telemetry.health.iter().filter(|c| c.service == *service);
        let is_described = monitored.is_some_and(|s| s.has_process(&found.process))
            || logs.any(|log| found.logs.contains(&log.path))
            || checks.any(|c| c.unix.as_ref().is_some_and(|s| found.sockets.contains(s)));
        let command = facts.get("restart_command").and_then(Value::as_array);
        let restarts_it = found
            .program
            .as_ref()
            .zip(command)
            .is_some_and(|(own, words)| words.iter().any(|word| *word == own.program));
        restarts_it
            || service.as_str() == found.name()
            || stem == Some(found.name())
            || is_reached
            || unit.is_none() && is_described
    }

    fn is_local(&self, host: Option<&str>, listens: &BTreeSet<SocketAddr>) -> bool {
        let own = self.node.host.as_ref().map(|host| host.as_str());
        let is_bound = |host: &str| listens.iter().any(|a| a.ip().to_string() == host);
        host.is_none_or(|h| is_local_host(h) || Some(h) == own || is_bound(h))
    }

    fn reaches(&self, server: &Server, host: Option<&str>, port: u64) -> bool {
        let mut ports = server.listens.iter().map(|a| a.port()).chain(server.port());
        self.is_local(host, &server.listens) && ports.any(|own| u64::from(own) == port)
    }

    /// Returns whether the configuration already decides how the host's system log is read.
    pub fn has_system_log(&self) -> bool {
        let telemetry = &self.telemetry;
        let mut logs = telemetry.logs.iter();
        let follows_file = logs.any(|log| log.syslog || SYSLOG_FILES.contains(&log.path.as_str()));
        follows_file || telemetry.journal.is_some()
    }

    /// Appends sections in the form of a configuration file to this settled configuration.
    pub fn with_found(mut self, sections: &[Value]) -> Result<Self, ConfigError> {
        if sections.is_empty() {
            return Ok(self);
        }
        for section in sections {
            let found = toml::from_str::<Self>(&to_toml(section));
            let found = found.map_err(|e| invalid("telemetry.discover", e.message()))?;
            self.services.extend(found.services);
            let (all, mut found) = (&mut self.telemetry, found.telemetry);
            found.postgres.iter_mut().for_each(|s| s.is_found = true);
            found.redis.iter_mut().for_each(|s| s.is_found = true);
            for sensor in &mut found.mysql {
                (sensor.is_found, sensor.is_probe) = (true, true);
            }
            found
                .logs
                .retain(|new| all.logs.iter().all(|log| log.path != new.path));
            all.services.extend(found.services);
            all.postgres.extend(found.postgres);
            all.mysql.extend(found.mysql);
            all.redis.extend(found.redis);
            all.health.extend(found.health);
            all.logs.extend(found.logs);
            all.journal = all.journal.take().or(found.journal);
        }
        // The host name is already resolved.
        self.settled("")
    }
}

fn host_and_port(url: &str) -> Option<(String, u16)> {
    let url = reqwest::Url::parse(url).ok()?;
    Some((url.host_str()?.to_owned(), url.port_or_known_default()?))
}

/// Formats sections as TOML. Several results can be concatenated.
pub fn to_toml(sections: &Value) -> String {
    let mut text = String::new();
    let tables = entries(sections).flat_map(|(outer, tables)| {
        entries(tables).map(move |(inner, table)| (format!("{outer}.{}", key(inner)), table))
    });
    for (name, value) in tables {
        let (header, tables) = match value {
            Value::Array(tables) => (format!("[[{name}]]"), tables.as_slice()),
            table => (format!("[{name}]"), std::slice::from_ref(table)),
        };
        for table in tables {
            text += &format!("{header}\n");
            for (key, value) in entries(table) {
                text += &format!("{key} = {}\n", literal(value));
            }
            text.push('\n');
        }
    }
    text
}

/// Formats a key. A service's name may contain `.` and `@`, which need quotes.
fn key(name: &str) -> String {
    match name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    {
        true => name.to_owned(),
        false => literal(&name.into()),
    }
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Formats a value. JSON's strings, numbers and lists are valid TOML once the remaining control
/// characters are escaped.
fn literal(value: &Value) -> String {
    let escape = |c: char| match c.is_control() {
        true => format!("\\u{:04x}", u32::from(c)),
        false => c.to_string(),
    };
    value.to_string().chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_telemetry::discovery::servers::Kind;

    fn config(text: &str) -> Config {
        let config = Config::parse("hale.toml".as_ref(), text).unwrap();
        config.settled("db-1").unwrap()
    }

    fn redis() -> Server {
        Server {
            kind: Kind::Redis,
            pid: 7,
            process: "redis-server".into(),
            program: None,
            account: "redis".into(),
            unit: Some("store@a.service".into()),
            is_enabled: true,
            listens: ["0.0.0.0:7000".parse().unwrap()].into(),
            sockets: [].into(),
            logs: vec!["/var/log/a \"b\"\n\x7f.log".into()],
            client: None,
        }
    }

    #[test]
    fn a_server_that_the_configuration_describes_in_any_way_is_not_added_again() {
        for text in [
            "[services.cache]\nunit = 'store@a'",
            "[services.cache]\nunit = 'store'",
            "[services.cache]\nport = 7000",
            "[services.cache]\nsoftware = 'redis'",
            "[[telemetry.redis]]\naddress = 'localhost:7000'",
            "[[telemetry.health]]\nservice = 'cache'\ntcp = 'db-1:7000'",
            "[[telemetry.services]]\nname = 'cache'\nprocesses = ['redis-server']",
            &to_toml(&redis().sections("redis")),
        ] {
            assert!(config(text).covers(&redis()), "{text}");
        }
        for text in [
            "",
            "[services.shop]\nunit = 'shop'",
            "[services.cache]\nunit = 'redis-server'",
            "[[telemetry.redis]]",
            "[[telemetry.redis]]\naddress = 'db-2:7000'",
        ] {
            assert!(!config(text).covers(&redis()), "{text}");
        }
    }

    #[test]
    fn an_application_gets_a_passive_check_unless_the_configuration_describes_it() {
        let shop = Application {
            unit: "shop.web@1.service".into(),
            process: "gunicorn".into(),
            listens: ["0.0.0.0:8000".parse().unwrap()].into(),
            address: "127.0.0.1:8000".parse().ok(),
            ..Application::default()
        };
        let found = config("").with_found(&[shop.sections()]).unwrap();
        assert!(matches!(&found.telemetry.health[..], [check] if check.passive));
        assert!(found.covers_application(&shop));
        for (setting, is_covered) in [
            ("unit = 'shop.web@1'", true),
            ("port = 8000", true),
            ("upstream_unit = 'shop.web@1.service'", true),
            ("health_url = 'http://localhost:8000/up'", true),
            ("health_url = 'http://web-2:8000/up'", false),
            ("unit = 'shop.web@2'", false),
        ] {
            let config = config(&format!("[services.store]\n{setting}"));
            assert_eq!(config.covers_application(&shop), is_covered, "{setting}");
        }
    }

    #[test]
    fn a_container_implies_its_sensor_and_product_unless_the_configuration_describes_it() {
        let cache = containers::Known {
            service: "redis".into(),
            name: "redis".into(),
            ports: [7000].into(),
            log: Some("/var/lib/docker/containers/0f/*-json.log".into()),
            ..containers::Known::default()
        };
        let found = config("").with_found(&[cache.sections()]).unwrap();
        assert!(matches!(&found.telemetry.containers[..], [c] if c.container.name == "redis"));
        assert_eq!(Vec::from_iter(found.software().into_values()), ["docker"]);
        for (setting, is_covered) in [
            ("container = 'redis'", true),
            ("port = 7000", true),
            ("restart_command = ['docker', 'restart', 'redis']", true),
            ("health_url = 'http://web-2:7000/up'", false),
            ("container = 'shop'", false),
        ] {
            let config = config(&format!("[services.store]\n{setting}"));
            assert_eq!(config.covers_container(&cache), is_covered, "{setting}");
        }
    }

    #[test]
    fn a_found_server_leaves_the_configured_one_unchanged() {
        let before = config("[services.cache]\nsoftware = 'redis'\n[[telemetry.redis]]");
        let after = before.clone().with_found(&[redis().sections("redis")]);
        let after = after.unwrap();
        let [configured, found] = &after.telemetry.redis[..] else {
            panic!("{:?}", after.telemetry.redis);
        };
        assert_eq!(configured, &before.telemetry.redis[0]);
        assert!(found.is_found && found.address.reveal() == "127.0.0.1:7000");
        assert_eq!(after.telemetry.logs[0].path, redis().logs[0]);
    }
}
