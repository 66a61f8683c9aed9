//! What a service's settings say about its probes. No I/O.

use super::ports::Approach;
use super::protocols::{Address, Protocol, Question};
use crate::health::{Probe, configured};
use hale_host::Target;
use hale_model::products::{self, Product};
use serde::Deserialize;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Settings {
    /// Its main port.
    pub(super) port: Option<u16>,
    /// The ports of its checks with `learn`, which send the probe themselves.
    pub(super) sites: BTreeSet<u16>,
    /// The ports that it excludes, or on which a check already sends a request.
    skipped: BTreeSet<u16>,
    /// Whether a check has a URL. An operator may have set it because `GET /` has an effect.
    has_url: bool,
    pub(super) is_store: bool,
}

impl Settings {
    pub(super) fn of(target: &Target) -> Self {
        let skipped = target.settings.get("skip_probes");
        let skipped = skipped.and_then(|ports| BTreeSet::deserialize(ports).ok());
        // The processes of a store that runs on Java or Erlang do not have its name.
        let names = ["software", "unit", "container"].map(|key| target.text(key));
        let mut named = names.into_iter().flatten().filter_map(products::of_service);
        let mut settings = Self {
            port: target.number("port").and_then(|port| port.try_into().ok()),
            skipped: skipped.unwrap_or_default(),
            is_store: named.any(Product::is_backend),
            ..Self::default()
        };

        for probe in configured::probes(target) {
            let port = probe.endpoint().map(|(_, port)| port);
            match probe {
                Probe::Passive(server) if server.learns => settings.sites.extend(port),
                Probe::Http(_) => {
                    settings.has_url = true;
                    settings.skipped.extend(port);
                }
                Probe::Tcp(_, Some(_)) => settings.skipped.extend(port),
                _ => {}
            }
        }
        settings
    }

    pub(super) fn is_site(&self, address: &Address) -> bool {
        address
            .port()
            .is_some_and(|port| self.sites.contains(&port))
    }

    pub(super) fn skips(&self, address: &Address) -> bool {
        match address.port() {
            Some(port) => self.skipped.contains(&port),
            // The URL leads to the socket through a proxy.
            None => self.has_url,
        }
    }

    /// Returns how to begin with an address. `default` applies unless a setting does.
    pub(super) fn approach(
        &self,
        address: &Address,
        default: impl FnOnce() -> Option<Approach>,
    ) -> Option<Approach> {
        if self.skips(address) {
            None
        } else if self.is_site(address) {
            Some(Approach::Ask(Question::new(Protocol::Http, false)))
        } else {
            default()
        }
    }
}
