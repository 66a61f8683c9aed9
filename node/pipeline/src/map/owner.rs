//! The rules for which service is behind an address.

use hale_model::HostName;
use hale_model::map::{HostMap, MappedService, Target};
use std::net::{IpAddr, SocketAddr};

/// An address, after its name was looked up.
#[derive(Debug, Clone)]
pub(super) enum Query {
    /// The path of a socket on this host.
    Socket(String),
    /// A port, the IP addresses of its host, and the member that has the host's name.
    Port(u16, Vec<IpAddr>, Option<HostName>),
    /// A service's name, and its host if that was given.
    Name(String, Option<HostName>),
}

/// Returns the targets, of which there is at least one. Only a name can have several.
pub(super) fn of(query: &Query, own: &HostMap, others: &[&HostMap]) -> Vec<Target> {
    let all = || std::iter::once(own).chain(others.iter().copied());
    let target = |service: &MappedService| Target::Service(service.reference());
    match query {
        Query::Socket(path) => {
            let is_same = |bound: &String| {
                bound.replacen("/var/run/", "/run/", 1) == path.replacen("/var/run/", "/run/", 1)
            };
            let owner = own.services.iter().find(|s| s.listens.iter().any(is_same));
            vec![owner.map_or(Target::Host(own.host.clone()), target)]
        }
        Query::Name(name, host) => {
            let hosts = all().filter(|map| {
                host.as_ref()
                    .map_or(map.environment == own.environment, |h| *h == map.host)
            });
            let named = hosts
                .flat_map(|map| &map.services)
                .filter(|s| s.service.as_str() == name);
            let found = Vec::from_iter(named.map(target));
            match found.first() {
                None => vec![host.clone().map_or(Target::Outside, Target::Host)],
                Some(local) if local.host() == Some(&own.host) => vec![local.clone()],
                Some(_) => found,
            }
        }
        Query::Port(port, ips, member) => {
            let has_address = |map: &HostMap| ips.iter().any(|ip| map.addresses.contains(ip));
            let is_local = has_address(own) || ips.iter().any(IpAddr::is_loopback);
            let hosts = Vec::from_iter(all().filter(|map| match is_local {
                true => map.host == own.host || own.network.is_some() && map.network == own.network,
                false => has_address(map) || Some(&map.host) == member.as_ref(),
            }));
            // Container bridges give many hosts the same address.
            if !is_local && hosts.len() > 1 {
                return vec![member.clone().map_or(Target::Outside, Target::Host)];
            }
            let services = hosts.iter().flat_map(|map| &map.services);
            let fits = services.filter_map(|s| {
                Some((
                    s.listens
                        .iter()
                        .filter_map(|at| fit(at, *port, ips))
                        .min()?,
                    s,
                ))
            });
            let host = hosts.first().map(|map| &map.host).or(member.as_ref());
            let unwatched = host.cloned().map_or(Target::Outside, Target::Host);
            vec![
                fits.min_by_key(|(rank, _)| *rank)
                    .map_or(unwatched, |(_, service)| target(service)),
            ]
        }
    }
}

/// Ranks a listener: 0 for the exact address, 1 for any address, and 2 for a configured port.
fn fit(listener: &str, port: u16, ips: &[IpAddr]) -> Option<u8> {
    match listener.parse::<SocketAddr>() {
        Ok(bound) if bound.port() != port => None,
        Ok(bound) if ips.contains(&bound.ip()) => Some(0),
        Ok(bound) => (bound.ip().is_unspecified() || ips.is_empty()).then_some(1),
        Err(_) => (listener == format!("*:{port}")).then_some(2),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::map::ServiceHealth;

    fn host(n: u8, services: &[(&str, &str)]) -> HostMap {
        let host: HostName = format!("h{n}").parse().unwrap();
        let service = |&(name, listens): &(&str, &str)| MappedService {
            host: host.clone(),
            service: name.parse().unwrap(),
            health: ServiceHealth::Healthy,
            listens: [listens.to_owned()].into(),
            dependencies: vec![],
        };
        HostMap {
            services: services.iter().map(service).collect(),
            environment: "production".into(),
            network: Some(n.to_string()),
            addresses: vec![[10, 0, 0, n].into(), [172, 17, 0, n.min(2)].into()],
            host,
            sites: vec![],
        }
    }

    #[test]
    fn an_address_belongs_to_the_service_that_a_connection_would_reach() {
        let own = host(
            1,
            &[
                ("app", "*:80"),
                ("nginx", "0.0.0.0:80"),
                ("cache", "/run/c"),
            ],
        );
        let second = host(2, &[("db", "[::]:5432"), ("cache", "127.0.0.1:6379")]);
        let third = host(3, &[("db", "10.0.0.3:5432")]);
        let port = |ip: &str, port| Query::Port(port, vec![ip.parse().unwrap()], None);
        for (query, expected) in [
            (port("127.0.0.1", 80), "nginx on h1"),
            (port("127.0.0.1", 6379), "h1"),
            (port("10.0.0.2", 6379), "h2"),
            (port("10.0.0.3", 5432), "db on h3"),
            (port("172.17.0.2", 5432), "outside"),
            (port("192.0.2.1", 5432), "outside"),
            (Query::Port(5432, vec![], "h9".parse().ok()), "h9"),
            (Query::Socket("/var/run/c".into()), "cache on h1"),
            (Query::Name("cache".into(), None), "cache on h1"),
            (
                Query::Name("cache".into(), "h2".parse().ok()),
                "cache on h2",
            ),
            (Query::Name("db".into(), None), "db on h2, db on h3"),
        ] {
            let found =
                of(&query, &own, &[&second, &third])
                    .into_iter()
                    .map(|target| match target {
                        Target::Service(service) => service.to_string(),
                        Target::Host(host) => host.to_string(),
                        Target::Outside => "outside".into(),
                    });
            assert_eq!(Vec::from_iter(found).join(", "), expected, "{query:?}");
        }
    }
}
