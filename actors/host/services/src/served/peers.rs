//! The servers to which a service is connected.

use hale_host::proc::net::TcpSocket;
use std::collections::BTreeMap;

const MAX_SOCKETS: usize = 256;

/// The servers of a service, by their ports.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The server's port of each connection at the last inspection, by inode.
    connections: BTreeMap<u64, u16>,
}

impl Peers {
    /// Records the connections that the service has opened.
    pub(super) fn record<'a>(&mut self, outbound: impl Iterator<Item = &'a TcpSocket>) {
        let ends = outbound.map(|socket| (socket.inode, socket.remote_address.port()));
        self.connections = BTreeMap::from_iter(ends.take(MAX_SOCKETS));
    }

    pub(super) fn is_connected_to(&self, port: u16) -> bool {
        self.connections.values().any(|known| *known == port)
    }
}
