//! The rules for which service answers an address that someone probes. A guess could restart the wrong
//! one, so an address that fits several services has none.

use hale_model::ServiceName;
use hale_model::map::{HostMap, ServiceHealth, ServiceRef, Site};
use reqwest::Url;

/// The ports that a load balancer or a redirect commonly exchanges for each other.
const WEB_PORTS: [u16; 2] = [80, 443];

/// A URL, or a host with a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probed {
    host: String,
    port: u16,
    /// The path, if it is probed with HTTP.
    path: Option<String>,
}

/// The services that answer an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Behind {
    /// The service that listens there.
    pub front: ServiceRef,
    /// Whether that has an outage, as far as its host's map says.
    pub is_front_failing: bool,
    /// The service to which that forwards the request, if it is a proxy and has only one for it.
    pub backend: Option<ServiceRef>,
}

impl Probed {
    /// Parses an address. As for the blackbox exporter, one with a path and no scheme is for HTTP.
    pub fn parse(address: &str) -> Option<Self> {
        let url = match (address.contains("://"), address.contains('/')) {
            (true, _) => Url::parse(address),
            (false, true) => Url::parse(&format!("http://{address}")),
            (false, false) => Url::parse(&format!("tcp://{address}")),
        };
        let url = url.ok()?;
        let is_http = matches!(url.scheme(), "http" | "https" | "ws" | "wss");
        Some(Self {
            host: url.host_str()?.trim_end_matches('.').to_ascii_lowercase(),
            port: url.port_or_known_default()?,
            path: is_http.then(|| url.path().to_owned()),
        })
    }

    /// Returns the name or the address of its host.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns what answers it on a host. `is_named` says whether it has one of that host's own names.
    /// Otherwise it must have the name of a site.
    pub fn behind(&self, map: &HostMap, is_named: bool) -> Option<Behind> {
        let site = self.site(map);
        let front = match site {
            Some(site) => &site.proxy,
            None => self.listener(map).filter(|_| is_named)?,
        };
        let default = || {
            map.sites
                .iter()
                .find(|site| site.proxy == *front && self.has_port_of(site))
        };

        let mapped = map.services.iter().find(|s| s.service == *front)?;
        Some(Behind {
            front: mapped.reference(),
            is_front_failing: mapped.health == ServiceHealth::Failing,
            backend: site.or_else(default).and_then(|site| self.backend(site)),
        })
    }

    fn has_port_of(&self, site: &Site) -> bool {
        site.ports.is_empty() || site.ports.contains(&self.port)
    }

    /// Returns the site with its name. One that forwards nothing may only redirect to another port.
    fn site<'a>(&self, map: &'a HostMap) -> Option<&'a Site> {
        let is_web = self.path.is_some() && WEB_PORTS.contains(&self.port);
        let fits =
            |site: &&Site| site.names.contains(&self.host) && (is_web || self.has_port_of(site));
        let forwards = |site: &Site| site.locations.iter().any(|one| one.backend.is_some());
        let rank = |site: &&Site| (!forwards(site), !self.has_port_of(site));
        map.sites.iter().filter(fits).min_by_key(rank)
    }

    /// Returns the only service that listens on its port, or else the only one that is meant to.
    fn listener<'a>(&self, map: &'a HostMap) -> Option<&'a ServiceName> {
        let with_port = |is_configured: bool| {
            let has_port = |at: &String| {
                let parts = at.rsplit_once(':');
                parts.is_some_and(|(host, port)| {
                    (host == "*") == is_configured && port.parse() == Ok(self.port)
                })
            };
            Vec::from_iter(
                map.services
                    .iter()
                    .filter(|s| s.listens.iter().any(has_port)),
            )
        };
        match (&with_port(false)[..], &with_port(true)[..]) {
            ([only], _) | ([], [only]) => Some(&only.service),
            _ => None,
        }
    }

    /// Returns the backend of the location that nginx would choose: the exact one, or the longest.
    fn backend(&self, site: &Site) -> Option<ServiceRef> {
        let path = self.path.as_deref()?;
        let fitting = site.locations.iter().filter(|one| match one.is_exact {
            true => path == one.path,
            false => path.starts_with(&one.path),
        });
        let best = fitting.max_by_key(|one| (one.is_exact, one.path.len()));
        best?.backend.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn map() -> HostMap {
        let service = |name: &str, listens: &[&str]| json!({"host": "web-1", "service": name, "health": "healthy", "listens": listens, "dependencies": []});
        let location = |path: &str, backend: Option<&str>| {
            let backend = backend.map(|name| json!({"host": "web-1", "service": name}));
            json!({"path": path.trim_start_matches('='), "is_exact": path.starts_with('='), "backend": backend})
        };
        let shop = [
            location("/", Some("shop")),
            location("/api/", Some("api")),
            location("=/ping", None),
        ];
        let map = json!({
            "host": "web-1", "environment": "", "network": null, "addresses": [],
            "services": [
                service("nginx", &["0.0.0.0:80", "[::]:443"]),
                service("shop", &["127.0.0.1:8000", "*:80"]),
                service("sshd", &["0.0.0.0:22"]),
                service("stopped", &["*:9000"]),
                service("blue", &["10.0.0.1:7000"]),
                service("green", &["10.0.0.2:7000"]),
            ],
            "sites": [
                {"proxy": "nginx", "names": ["wiki.example"], "ports": [443], "locations": [location("/", Some("wiki"))]},
                {"proxy": "nginx", "names": ["shop.example"], "ports": [80], "locations": []},
                {"proxy": "nginx", "names": ["shop.example"], "ports": [443], "locations": shop},
            ],
        });
        serde_json::from_value(map).unwrap()
    }

    #[track_caller]
    fn check(cases: &str) {
        for case in cases.lines() {
            let (address, expected) = case.trim().split_once(" -> ").unwrap();
            let behind = Probed::parse(address).and_then(|p| p.behind(&map(), p.host() == "web-1"));
            let services = behind.into_iter().flat_map(|b| [Some(b.front), b.backend]);
            let names = Vec::from_iter(services.flatten().map(|s| s.service.to_string()));
            assert_eq!(names.join(" "), expected.trim_matches('-'), "{address}");
        }
    }

    #[test]
    fn an_address_leads_through_the_proxy_to_the_service_of_its_path() {
        check(
            "https://Shop.Example./login?next=/api/ -> nginx shop
             https://shop.example/api/up -> nginx api
             https://shop.example/ping -> nginx
             http://shop.example -> nginx shop
             shop.example/api/ -> nginx api
             shop.example:443 -> nginx
             https://web-1/ -> nginx wiki
             http://web-1/ -> nginx
             http://web-1:8000/up -> shop
             web-1:9000 -> stopped",
        );
    }

    #[test]
    fn an_address_that_only_resembles_ours_has_no_service() {
        check(
            "https://shop.example.org/ -> -
             https://status.shop.example/ -> -
             https://shop/ -> -
             https://partner.example/shop.example -> -
             https://shop.example@partner.example/ -> -
             http://partner.example:8000/ -> -
             http://shop.example:8000/ -> -
             shop.example:22 -> -
             web-1:7000 -> -
             web-1:1 -> -
             icmp://web-1 -> -",
        );
    }
}
