//! Keeps track of a service's listeners and connections. Everything here blocks.

use super::closings::NO_DIAGNOSTICS;
use hale_host::container::Forward;
use hale_host::proc::namespace::Network;
use hale_host::proc::net::{self, TcpSocket, TcpState};
use hale_host::proc::{self, Descriptor, Process};
use hale_host::tcp;
use hale_monitor::{Connection, Endpoint};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Instant;

const MAX_LISTENERS: usize = 32;

/// The process and the descriptor of each socket, by its inode.
pub(super) type Held = BTreeMap<u64, (i32, i32)>;

#[derive(Debug, Default)]
pub(super) struct Sockets {
    pub(super) network: Network,
    /// Where it listens over TCP, or did before it went down.
    pub(super) listeners: Vec<SocketAddr>,
    /// Its listeners at the last inspection, with the ports at which the host's clients reach them.
    pub(super) open: Vec<Endpoint>,
    holders: Held,
    forwards: Vec<Forward>,
    /// Why its closed connections cannot be read.
    pub(super) blindness: Option<String>,
    /// The connections since the last poll, and when it last had one.
    pub(super) closed: Vec<Connection>,
    pub(super) closed_at: Option<Instant>,
    /// The inodes of its sockets, from an inspection until their peers are known.
    unexamined: Option<BTreeSet<u64>>,
    /// The ports of the servers to which it was connected then.
    pub(super) servers: BTreeSet<u16>,
    /// The connections that Hale had opened to its ports at the last poll.
    own_connections: Option<u64>,
}

impl Sockets {
    /// Finds the listeners of a running service, whose processes come oldest first.
    pub(super) fn inspect(
        &mut self,
        processes: &[Process],
        mut held: Held,
        forwards: Vec<Forward>,
    ) {
        self.forwards = forwards;
        let is_own = |socket: &TcpSocket| held.contains_key(&socket.inode);
        let mut tcp = net::listeners().unwrap_or_default();
        tcp.retain(is_own);

        // A container's processes are all in its namespace, unless its engine's monitor is among them.
        // Its newest process may be a health check that soon ends, so the oldest one leads there.
        let networks = || processes.iter().filter_map(|p| Network::of(p.pid).ok());
        let newest = networks().next_back().filter(|_| tcp.is_empty());
        let network = newest.and_then(|newest| networks().find(|one| one.id == newest.id));
        let network = network.unwrap_or_default();
        if !network.is_own() {
            tcp = network.run(net::listeners).unwrap_or_default();
            tcp.retain(is_own);
        }
        let mut udp = network.unconnected_udp().unwrap_or_default();
        udp.retain(|inode, _| held.contains_key(inode));

        // `hale discover` reports the coverage before any subscription.
        if !tcp.is_empty() && !net::has_diagnostics() {
            self.blindness = Some(NO_DIAGNOSTICS.into());
        }
        if !tcp.is_empty() || network.id != self.network.id {
            let addresses = tcp.iter().map(|socket| socket.local_address);
            self.listeners = addresses.take(MAX_LISTENERS).collect();
        }
        let of_tcp = tcp
            .iter()
            .map(|one| Endpoint::Tcp(self.outer_port(true, one.local_address.port())));
        let of_udp = udp
            .values()
            .map(|one| Endpoint::Udp(self.outer_port(false, one.port())));
        self.open = BTreeSet::from_iter(of_tcp.chain(of_udp))
            .into_iter()
            .collect();

        self.network = network;
        self.unexamined = network.is_own().then(|| held.keys().copied().collect());
        held.retain(|inode, _| {
            udp.contains_key(inode) || tcp.iter().any(|one| one.inode == *inode)
        });
        self.holders = held.into_iter().take(MAX_LISTENERS).collect();
    }

    /// Notes that the service has no process.
    pub(super) fn forget_holders(&mut self) {
        self.holders.clear();
    }

    pub(super) fn has_tcp(&self) -> bool {
        self.open.iter().any(|one| matches!(one, Endpoint::Tcp(_)))
    }

    /// Returns the port at which the host reaches a port of the service. Probes know only that.
    pub(super) fn outer_port(&self, is_tcp: bool, port: u16) -> u16 {
        let mut forwards = self.forwards.iter();
        let found = forwards.find(|one| one.is_tcp == is_tcp && one.inner_port == port);
        found.map_or(port, |one| one.host.port())
    }

    /// Returns whether a process has closed a listener since the inspection. This costs little.
    pub(super) fn has_closed_listener(&self) -> bool {
        self.holders.iter().any(|(inode, (pid, number))| {
            let descriptor = proc::of(*pid).descriptor(*number);
            descriptor.ok().as_ref().and_then(Descriptor::socket_inode) != Some(*inode)
        })
    }

    pub(super) fn needs_connections(&self) -> bool {
        self.unexamined.is_some()
    }

    /// Finds its connections among all sockets. Returns its ports that have clients.
    pub(super) fn take_connections(&mut self, all: &[TcpSocket]) -> Vec<u16> {
        let Some(own) = self.unexamined.take() else {
            return vec![];
        };
        let open = all
            .iter()
            .filter(|one| own.contains(&one.inode) && one.state == TcpState::Established);
        let (inbound, outbound): (Vec<_>, Vec<_>) =
            open.partition(|one| self.listens_at(one.local_address));
        self.servers = outbound
            .iter()
            .map(|one| one.remote_address.port())
            .collect();

        let clients = inbound
            .iter()
            .filter(|one| !tcp::is_own(one.remote_address, one.local_address));
        let ports = BTreeSet::from_iter(clients.map(|one| one.local_address.port()));
        ports.into_iter().collect()
    }

    pub(super) fn listens_at(&self, local: SocketAddr) -> bool {
        self.listeners.iter().any(|listener| {
            let ip = listener.ip().to_canonical();
            listener.port() == local.port()
                && (ip.is_unspecified() || ip == local.ip().to_canonical())
        })
    }

    /// Returns how many connections Hale has opened to its ports since the last call.
    pub(super) fn count_own_connections(&mut self) -> usize {
        let ports = self
            .listeners
            .iter()
            .map(|one| self.outer_port(true, one.port()));
        let total = BTreeSet::from_iter(ports)
            .into_iter()
            .map(tcp::opened)
            .sum();
        let before = self.own_connections.replace(total).unwrap_or_default();
        total.saturating_sub(before) as usize
    }
}
