//! Cluster data that persists across restarts: the settings written by `hale init` or `hale join`,
//! and a cache of peer addresses that may be out of date.

use hale_host::proc::net;
use hale_model::NodeId;
use hale_model::sync::lock;
use hale_storage::data_dir::{DataDirError, io_error, write_private};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// A node's cluster settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// The address for cluster traffic; `None` on a standalone node.
    pub bind: Option<SocketAddr>,
    /// The address at which other nodes reach this one, if it differs from `bind`.
    pub advertise: Option<SocketAddr>,
    /// Addresses to contact when no peer is known.
    pub seeds: Vec<String>,
    /// The node's failure domain.
    pub zone: Option<String>,
}

impl Settings {
    const FILE: &str = "cluster.json";

    /// Reads the settings from a data directory.
    pub fn read(dir: &Path) -> Result<Self, DataDirError> {
        read(&dir.join(Self::FILE))
    }

    /// Writes the settings to a data directory.
    pub fn write(&self, dir: &Path) -> Result<(), DataDirError> {
        write(&dir.join(Self::FILE), self)
    }
}

fn read<T: Default + for<'de> Deserialize<'de>>(path: &Path) -> Result<T, DataDirError> {
    match std::fs::read(path) {
        Ok(bytes) => {
            serde_json::from_slice(&bytes).map_err(|e| io_error(path)(io::Error::other(e)))
        }
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        Err(e) => Err(io_error(path)(e)),
    }
}

fn write<T: Serialize>(path: &Path, value: &T) -> Result<(), DataDirError> {
    let bytes =
        serde_json::to_vec_pretty(value).map_err(|e| io_error(path)(io::Error::other(e)))?;
    write_private(path, &bytes)
}

/// The last known addresses of the nodes, including this one.
pub struct AddressBook {
    path: PathBuf,
    known: Mutex<BTreeMap<NodeId, SocketAddr>>,
}

impl AddressBook {
    const FILE: &str = "peers.json";

    /// Opens the address book of a data directory. An unreadable one starts empty; seeds and gossip
    /// refill it.
    pub fn open(dir: &Path) -> Self {
        let path = dir.join(Self::FILE);
        let known = read(&path).unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to read peer addresses; falling back to the seeds");
            BTreeMap::new()
        });
        Self {
            path,
            known: Mutex::new(known),
        }
    }

    /// Returns a node's last known address.
    pub(crate) fn addr_of(&self, node: &NodeId) -> Option<SocketAddr> {
        lock(&self.known).get(node).copied()
    }

    /// Returns all known addresses.
    pub fn all(&self) -> Vec<(NodeId, SocketAddr)> {
        lock(&self.known).iter().map(|(n, a)| (*n, *a)).collect()
    }

    /// Returns this host's address on the route to the other nodes. A node that starts before its
    /// network has no such route, and keeps the address that it had.
    pub(crate) fn own_ip(&self, me: &NodeId, bound: SocketAddr) -> IpAddr {
        let known = self.all().into_iter();
        let peer = known.min_by_key(|(node, addr)| (addr.ip().is_loopback(), node == me));
        let towards = peer.map(|(_, addr)| addr);
        match self.addr_of(me) {
            Some(own) if towards.and_then(routed).is_none() => own.ip(),
            _ => own_ip(bound, towards),
        }
    }

    /// Adds addresses, drops the nodes that `keep` rejects, and saves the book if it changed.
    pub fn update(
        &self,
        seen: impl IntoIterator<Item = (NodeId, SocketAddr)>,
        keep: impl Fn(&NodeId) -> bool,
    ) {
        let changed = {
            let mut known = lock(&self.known);
            let before = known.clone();
            known.extend(seen);
            known.retain(|node, _| keep(node));
            (before != *known).then(|| known.clone())
        };
        if let Some(known) = changed
            && let Err(error) = write(&self.path, &known)
        {
            tracing::warn!(%error, "failed to save peer addresses");
        }
    }
}

/// Returns this host's source address on the route to `towards`, or on the default route. A socket
/// that is `bound` to IPv6 also receives IPv4.
pub fn own_ip(bound: SocketAddr, towards: Option<SocketAddr>) -> IpAddr {
    // Both addresses are reserved for documentation (RFC 5737, RFC 3849).
    let external_v6 = SocketAddr::from(([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1], 9));
    let external = SocketAddr::from(([192, 0, 2, 1], 9));
    towards
        .filter(|to| to.is_ipv4() || bound.is_ipv6())
        .and_then(routed)
        .or_else(|| routed(external))
        .or_else(local_ip)
        .or_else(|| {
            routed(external_v6)
                .or_else(global_ipv6)
                .filter(|_| bound.is_ipv6())
        })
        .unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

/// Returns the source address of a route. Connecting a UDP socket sends nothing; it only consults the
/// routing table.
fn routed(to: SocketAddr) -> Option<IpAddr> {
    let any: SocketAddr = match to {
        SocketAddr::V4(_) => SocketAddr::from(([0, 0, 0, 0], 0)),
        SocketAddr::V6(_) => SocketAddr::from(([0u16; 8], 0)),
    };
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(to).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Returns the address to listen on by default: all of IPv6 if `seeds`, or without any this host,
/// have no IPv4 address, and otherwise all of IPv4.
pub fn default_bind(seeds: &[SocketAddr]) -> SocketAddr {
    let any_v6 = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), super::DEFAULT_BIND.port());
    let needs_ipv6 = match seeds {
        [] => own_ip(any_v6, None).is_ipv6(),
        seeds => seeds.iter().all(SocketAddr::is_ipv6),
    };
    if needs_ipv6 {
        any_v6
    } else {
        super::DEFAULT_BIND
    }
}

/// Returns the lowest IPv6 address with global scope, for hosts without a default route.
fn global_ipv6() -> Option<IpAddr> {
    // `fe80::/9` contains the link-local and site-local addresses.
    let is_global =
        |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.segments()[0] & 0xff80 != 0xfe80);
    let own = net::own_addresses().ok()?;
    own.into_iter().filter(is_global).min()
}

/// Returns the lowest non-loopback address, for hosts without a default route.
fn local_ip() -> Option<IpAddr> {
    let own = net::own_addresses().ok()?;
    own.into_iter().filter(IpAddr::is_ipv4).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Keypair;

    #[test]
    fn addresses_persist_and_removed_nodes_are_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let (a, b) = (
            Keypair::from_seed(&[1; 32]).node_id(),
            Keypair::from_seed(&[2; 32]).node_id(),
        );
        let addr = SocketAddr::from(([10, 0, 0, 1], 7118));
        let book = AddressBook::open(dir.path());
        book.update([(a, addr), (b, addr)], |_| true);
        book.update([], |n| *n != b);
        let again = AddressBook::open(dir.path());
        assert_eq!(again.all(), [(a, addr)]);
        std::fs::write(dir.path().join("peers.json"), b"{").unwrap();
        assert!(AddressBook::open(dir.path()).all().is_empty());
    }

    #[test]
    fn a_node_without_a_route_to_its_peers_keeps_its_address() {
        let dir = tempfile::tempdir().unwrap();
        let [me, peer] = [1, 2].map(|seed| Keypair::from_seed(&[seed; 32]).node_id());
        let bound = SocketAddr::from(([0, 0, 0, 0], 7118));
        let earlier = SocketAddr::from(([127, 0, 0, 7], 7118));
        let book = AddressBook::open(dir.path());

        // An ordinary socket cannot connect to the broadcast address.
        book.update(
            [(me, earlier), (peer, (Ipv4Addr::BROADCAST, 7118).into())],
            |_| true,
        );
        assert_eq!(book.own_ip(&me, bound), earlier.ip());

        book.update([(peer, (Ipv4Addr::LOCALHOST, 7118).into())], |_| true);
        assert_eq!(book.own_ip(&me, bound), Ipv4Addr::LOCALHOST);
    }

    #[test]
    fn settings_round_trip() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Settings::read(dir.path()).unwrap(), Settings::default());
        let settings = Settings {
            bind: Some(SocketAddr::from(([0, 0, 0, 0], 7118))),
            seeds: vec!["db-1:7118".into()],
            ..Settings::default()
        };
        settings.write(dir.path()).unwrap();
        assert_eq!(Settings::read(dir.path()).unwrap(), settings);
    }
}
