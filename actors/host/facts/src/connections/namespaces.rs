//! Adds the connections of services that have a network namespace of their own, as containers do.
//! The host's tables do not show those.

use super::Connections;
use hale_host::proc::{self, View, net};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

/// The sockets of one service inside its namespace.
#[derive(Debug, Default)]
struct Inside {
    /// The addresses of the namespace that the host does not have too.
    addresses: Vec<IpAddr>,
    /// The ports on which the service listens.
    ports: BTreeSet<u16>,
    peers: BTreeSet<String>,
}

/// Adds the peers inside namespaces, and turns those that are services into neighbors.
pub(super) fn add(all: &mut [Connections]) {
    let insides = Vec::from_iter(all.iter().map(|service| read(service).unwrap_or_default()));
    connect(all, &insides);
}

/// Returns `None` if the service uses the host's network, or its namespace is unreadable.
fn read(service: &Connections) -> Option<Inside> {
    let mut processes = service.pids.iter().map(|pid| proc::of(*pid));
    let process = processes.find(|p| !service.is_engine && p.shares(View::Network) == Ok(false))?;

    // A sandbox has no address, and pasta gives a container those of the host.
    let addresses = net::addresses_of(process).ok();
    let mut addresses = addresses.filter(|all| !all.is_empty())?;
    let of_host = net::own_addresses().ok()?;
    addresses.retain(|ip| !of_host.contains(ip));

    let mut found = Connections::default();
    found.add(&net::tcp_of(process).ok()?, &service.inodes());
    let listens = found.listens.iter().filter_map(|at| parse(at));
    Some(Inside {
        addresses,
        ports: listens.map(|at| at.port()).collect(),
        peers: found.peers,
    })
}

fn parse(address: &str) -> Option<SocketAddr> {
    address.parse().ok()
}

fn connect(all: &mut [Connections], insides: &[Inside]) {
    for (position, (service, own)) in all.iter_mut().zip(insides).enumerate() {
        // Inside a namespace, a loopback address is not the host's.
        let inner = own.peers.iter().filter_map(|peer| {
            let at = parse(peer)?;
            match at.ip().is_loopback() {
                true => Some(SocketAddr::new(*own.addresses.first()?, at.port())),
                false => Some(at),
            }
        });
        service.peers.extend(inner.map(|at| at.to_string()));

        service.peers.retain(|peer| {
            let Some(at) = parse(peer) else {
                return true;
            };
            let owner = insides.iter().position(|other| {
                other.addresses.contains(&at.ip()) && other.ports.contains(&at.port())
            });
            service.neighbors.extend(owner.filter(|n| *n != position));
            owner.is_none() && !own.addresses.contains(&at.ip())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inside(host: u8, port: u16, peers: &[&str]) -> Inside {
        Inside {
            addresses: vec![IpAddr::from([172, 18, 0, host])],
            ports: [port].into(),
            peers: peers.iter().map(|peer| (*peer).to_owned()).collect(),
        }
    }

    #[test]
    fn a_connection_to_a_container_leads_to_its_service_and_its_loopback_not_to_the_host() {
        let peers = [
            "172.18.0.2:5432",
            "127.0.0.1:6379",
            "127.0.0.1:80",
            "192.0.2.1:443",
        ];
        let insides = [
            Inside::default(),
            inside(3, 8008, &peers),
            inside(2, 5432, &[]),
            inside(3, 6379, &[]),
            inside(4, 5432, &[]),
        ];
        let mut all = vec![Connections::default(); insides.len()];
        all[0].peers = ["172.18.0.3:8008".to_owned(), "127.0.0.1:6379".to_owned()].into();

        connect(&mut all, &insides);
        assert_eq!(all[0].neighbors, BTreeSet::from([1]));
        assert_eq!(Vec::from_iter(&all[0].peers), ["127.0.0.1:6379"]);
        assert_eq!(all[1].neighbors, BTreeSet::from([2, 3]));
        assert_eq!(Vec::from_iter(&all[1].peers), ["192.0.2.1:443"]);
    }
}
