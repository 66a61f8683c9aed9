//! The map of services: which service on which host depends on what.

mod fold;
mod root;

pub use fold::Group;
pub use root::{Root, RootKind};

use crate::{HostName, ServiceName};
use core::net::IpAddr;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The most dependencies of one service.
pub const MAX_DEPENDENCIES: usize = 32;
/// The most sites of one host.
pub const MAX_SITES: usize = 256;

/// A service on a host.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct ServiceRef {
    /// The host.
    pub host: HostName,
    /// The service.
    pub service: ServiceName,
}

impl fmt::Display for ServiceRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.service, self.host)
    }
}

/// What is behind an address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "DependencyTarget")]
pub enum Target {
    /// A service that a member watches.
    Service(ServiceRef),
    /// A member, on which no known service has the address.
    Host(HostName),
    /// Nothing in the cluster.
    Outside,
}

impl Target {
    /// Returns the member, unless it is outside the cluster.
    pub fn host(&self) -> Option<&HostName> {
        match self {
            Self::Service(ServiceRef { host, .. }) | Self::Host(host) => Some(host),
            Self::Outside => None,
        }
    }

    /// Returns the service, if it is known.
    pub fn service(&self) -> Option<&ServiceRef> {
        match self {
            Self::Service(service) => Some(service),
            Self::Host(_) | Self::Outside => None,
        }
    }
}

/// How a dependency is known.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "DependencySource")]
pub enum Source {
    /// The service's `depends_on` names it.
    Declared,
    /// The proxy's configuration names it.
    Upstream,
    /// The service had a connection to it.
    Connection,
    /// The service's traces show calls to it.
    Trace,
    /// It was measured as down while the service failed.
    Measured,
}

impl Source {
    /// Returns its name for people.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Declared => "depends_on",
            Self::Upstream => "proxy configuration",
            Self::Connection => "connections",
            Self::Trace => "traces",
            Self::Measured => "diagnosis",
        }
    }
}

/// Something that a service uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceDependency")]
pub struct Dependency {
    /// A host and port, the path of a socket, or a name from traces or `depends_on`.
    pub address: String,
    /// What is behind the address.
    pub target: Target,
    /// How it is known.
    pub sources: BTreeSet<Source>,
}

/// The condition of a service, worst first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ServiceHealth {
    /// It has a lasting symptom with the urgency `page`.
    Failing,
    /// Its host did not respond.
    Unknown,
    /// It has a lasting symptom with the urgency `notice`.
    Degraded,
    /// It has neither.
    Healthy,
}

impl ServiceHealth {
    /// Returns its name for people.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Failing => "failing",
            Self::Unknown => "no response",
            Self::Degraded => "degraded",
            Self::Healthy => "healthy",
        }
    }
}

/// A service with its dependencies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MappedService {
    /// Its host.
    pub host: HostName,
    /// Its name.
    pub service: ServiceName,
    /// Its condition.
    pub health: ServiceHealth,
    /// Where it last listened. `*:PORT` is a port that only the configuration names.
    pub listens: BTreeSet<String>,
    /// What it uses, at most 32.
    pub dependencies: Vec<Dependency>,
}

impl MappedService {
    /// Returns its host and name.
    pub fn reference(&self) -> ServiceRef {
        ServiceRef {
            host: self.host.clone(),
            service: self.service.clone(),
        }
    }
}

/// One host's part of the map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HostMap {
    /// The host.
    pub host: HostName,
    /// Its environment.
    pub environment: String,
    /// Identifies its network stack. Nodes with the same one share their loopback addresses.
    pub network: Option<String>,
    /// The addresses of its interfaces.
    #[schemars(with = "Vec<String>")]
    pub addresses: Vec<IpAddr>,
    /// Its services.
    pub services: Vec<MappedService>,
    /// The sites of its proxies. The default site of a port precedes the others.
    #[serde(default)]
    pub sites: Vec<Site>,
}

/// A web site that a proxy serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Site {
    /// The proxy.
    pub proxy: ServiceName,
    /// Its literal names, in lower case.
    pub names: Vec<String>,
    /// Its ports. Without any, it has all ports of the proxy.
    pub ports: Vec<u16>,
    /// Its parts.
    pub locations: Vec<SiteLocation>,
}

/// A part of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SiteLocation {
    /// The start of its paths.
    pub path: String,
    /// Whether it has no path but that one.
    pub is_exact: bool,
    /// The service to which the proxy forwards its requests, if that is a single one.
    pub backend: Option<ServiceRef>,
}

/// The services of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceMap {
    /// The services, by host and name.
    pub services: Vec<MappedService>,
    /// The hosts that did not respond. Their dependencies are missing or out of date.
    pub silent: Vec<HostName>,
}
