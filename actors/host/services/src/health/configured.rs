//! The health checks in a service's settings.

use crate::health::{Probe, Server};
use hale_host::address::is_this_host;
use hale_host::http::Request;
use hale_host::manager::Managed;
use hale_host::text::excerpt;
use hale_host::{Clients, Target};
use hale_model::products::Protocol;
use serde::Deserialize;
use std::path::PathBuf;

/// An entry of the setting `health_checks`, which the node fills from `[[telemetry.health]]`.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Check {
    http: Option<String>,
    tcp: Option<String>,
    speaks: Option<Protocol>,
    /// Whether it observes the server without connecting.
    pub passive: bool,
    learn: bool,
    program: bool,
    #[serde(skip)]
    service: String,
    #[serde(skip)]
    owner: Option<Managed>,
    unix: Option<PathBuf>,
    pid_file: Option<PathBuf>,
    #[serde(skip)]
    unit: Option<String>,
    expect_status: Option<u16>,
    /// The configured time limit.
    pub timeout_ms: Option<u64>,
    /// How many earlier checks of the service have the same URL, as those of virtual hosts do.
    #[serde(skip)]
    position: usize,
}

impl Check {
    /// Returns the target's checks. A `health_url` that no sensor checks comes first.
    pub fn all(target: &Target) -> Vec<Self> {
        let configured = target.settings.get("health_checks");
        let configured = configured.and_then(|checks| Vec::<Self>::deserialize(checks).ok());
        let mut checks = configured.unwrap_or_default();
        let http = target.text("health_url").map(str::to_owned);
        let pid_file = target.text("pid_file").map(PathBuf::from);
        let mut implied = Self::default();
        if http.is_some() && checks.iter().all(|check| check.http != http) {
            implied.http = http;
            checks.insert(0, implied);
        } else if checks.is_empty() && pid_file.is_some() {
            implied.pid_file = pid_file;
            checks.push(implied);
        }
        let mut urls: Vec<Option<String>> = vec![];
        for check in &mut checks {
            check.position = urls.iter().filter(|url| **url == check.http).count();
            urls.push(check.http.clone());
            check.service = target.text("name").unwrap_or_default().into();
            check.owner = Managed::with_manager(target);
            check.unit = target.text("unit").map(str::to_owned);
        }
        checks
    }

    /// Returns its probe, or `None` if it names nothing valid to check.
    pub fn probe(&self) -> Option<Probe> {
        if self.passive {
            return Some(Probe::Passive(Server {
                service: self.service.clone(),
                address: self.tcp.as_ref()?.parse().ok()?,
                owner: self.owner.clone(),
                learns: self.learn,
            }));
        }
        if self.program {
            return self.owner.clone().map(Probe::Program);
        }
        let http = self
            .http
            .as_deref()
            .and_then(Request::new)
            .map(|mut request| {
                request.options.expect_status = self.expect_status;
                Probe::Http(Box::new(request))
            });
        http.or_else(|| Some(Probe::Tcp(self.tcp.clone()?, self.speaks)))
            .or_else(|| self.unix.clone().map(Probe::Unix))
            .or_else(|| Some(Probe::PidFile(self.pid_file.clone()?, self.unit.clone())))
    }

    /// Returns the URL, address, path or program that it checks, redacted.
    pub fn address(&self) -> String {
        let path = self.unix.as_ref().or(self.pid_file.as_ref());
        let path = path.and_then(|path| path.to_str());
        let address = self.http.as_deref().or(self.tcp.as_deref()).or(path);
        excerpt(
            address
                .or(self.owner.as_ref().map(Managed::name))
                .unwrap_or_default(),
        )
    }

    /// Returns the request that a sensor sends for this check.
    pub fn monitored<'a>(&self, clients: &'a Clients, target: &Target) -> Option<&'a Request> {
        let all = clients.http_checks(target, self.http.as_deref()?);
        all.get(self.position).copied()
    }

    /// Returns the probe with the options of its sensor, if it has one.
    pub fn as_monitored(&self, clients: &Clients, target: &Target) -> Option<Probe> {
        let probe = self
            .monitored(clients, target)
            .map(|request| Probe::Http(Box::new(request.clone())));
        probe.or_else(|| self.probe())
    }
}

/// Returns the probes of the target's checks.
pub(crate) fn probes(target: &Target) -> Vec<Probe> {
    Check::all(target).iter().filter_map(Check::probe).collect()
}

/// Returns the target's port, if it is on this host.
pub async fn port(target: &Target) -> Option<u16> {
    let (host, port) = hale_host::manager::endpoint(target)?;
    is_this_host(&host).await.then_some(port)
}
