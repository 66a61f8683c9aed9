//! Decides which configured service a discovered one is, so that it is not watched under 2 names.

use crate::discovery::{port, text};
use crate::{Config, Facts};
use hale_model::{ServiceName, products};
use hale_telemetry::discovery::addresses::is_local_host;
use hale_telemetry::discovery::applications::Application;
use hale_telemetry::discovery::containers;
use hale_telemetry::discovery::servers::Server;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// A service that discovery has found.
#[derive(Debug, Clone, Copy)]
pub enum Found<'a> {
    /// A known server, with the name that it has or would get.
    Server(&'a str, &'a Server),
    /// Any other unit, program or listener.
    Application(&'a Application),
    /// A container.
    Container(&'a containers::Known),
}

impl<'a> Found<'a> {
    pub(super) fn name(self) -> &'a str {
        match self {
            Self::Server(name, _) => name,
            Self::Application(application) => application.name(),
            Self::Container(container) => &container.service,
        }
    }
}

impl Config {
    /// Returns whether the file describes a found service fully, so that discovery adds nothing.
    pub fn covers(&self, found: Found<'_>) -> bool {
        let mut complete = self.written.iter().flat_map(|written| &written.complete);
        complete.any(|service| self.is_same(service, found) || self.fronts(service, found))
    }

    /// Returns whether any configured service may be a found one.
    pub fn describes(&self, found: Found<'_>) -> bool {
        let services = self.described_services();
        services.iter().any(|service| self.is_same(service, found))
    }

    /// Returns whether a found service may have the name of a configured one, which it then completes.
    pub fn shares_name(&self, service: &ServiceName, found: Found<'_>) -> bool {
        let is_located = self.written.iter().any(|w| w.located.contains(service));
        service.as_str() == found.name() && (!is_located || self.may_adopt(service, found))
    }

    /// Returns whether the file describes a service fully.
    pub fn is_complete(&self, service: &ServiceName) -> bool {
        self.written.iter().any(|w| w.complete.contains(service))
    }

    /// Returns whether a found service fits a configured one, and is not run in another way.
    pub(super) fn may_adopt(&self, service: &ServiceName, found: Found<'_>) -> bool {
        let no_facts = Facts::new();
        let facts = self.executor.services.get(service).unwrap_or(&no_facts);
        let unit = text(facts, "unit").map(stem);
        let is_other = match found {
            Found::Container(_) => unit.is_some(),
            _ if facts.contains_key("container") => true,
            Found::Server(_, server) => {
                let mut both = unit.zip(server.unit.as_deref().map(stem)).into_iter();
                both.any(|(own, other)| own != other && !other.starts_with(&format!("{own}@")))
            }
            Found::Application(application) => unit.is_some_and(|own| own != application.stem()),
        };
        !is_other && self.is_same(service, found)
    }

    /// In doubt, a configured service is the found one.
    fn is_same(&self, service: &ServiceName, found: Found<'_>) -> bool {
        let no_facts = Facts::new();
        let facts = self.executor.services.get(service).unwrap_or(&no_facts);
        match found {
            Found::Server(_, server) => self.is_same_server(service, facts, server),
            Found::Application(application) => {
                self.is_same_application(service, facts, application)
            }
            Found::Container(container) => self.is_same_container(service, facts, container),
        }
    }

    /// Returns whether the file names an application as the upstream of a proxy, which repairs it.
    fn fronts(&self, proxy: &ServiceName, found: Found<'_>) -> bool {
        let Found::Application(application) = found else {
            return false;
        };
        let facts = self.services.get(proxy.as_str());
        let upstream = facts.and_then(|facts| text(facts, "upstream_unit"));
        upstream.is_some_and(|unit| unit == application.unit || unit == application.stem())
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

        // Otherwise the product, the port and the unit decide, in that order, if they are set.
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

        // Without a port or two units to compare, any other match is enough.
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

    fn is_same_container(
        &self,
        service: &ServiceName,
        facts: &Facts,
        found: &containers::Known,
    ) -> bool {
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
    }

    fn is_same_application(
        &self,
        service: &ServiceName,
        facts: &Facts,
        found: &Application,
    ) -> bool {
        let telemetry = &self.telemetry;
        let monitored = telemetry.services.iter().find(|s| s.name == *service);
        let unit = text(facts, "unit").or(monitored.and_then(|s| s.unit.as_deref()));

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
            || unit.map(stem) == Some(found.stem())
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
}

fn stem(unit: &str) -> &str {
    unit.trim_end_matches(".service")
        .trim_end_matches(".socket")
}

fn host_and_port(url: &str) -> Option<(String, u16)> {
    let url = reqwest::Url::parse(url).ok()?;
    Some((url.host_str()?.to_owned(), url.port_or_known_default()?))
}
