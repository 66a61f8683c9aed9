//! Endpoint configuration and resource limits.

use hale_model::{Keypair, NodeId, wire};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The maximum datagram size, including the kind byte. Right after a handshake QUIC carries 1,162
/// bytes per packet; anything larger would have to wait for path MTU discovery.
pub const MAX_DATAGRAM_BYTES: usize = 1150;

/// A class of traffic. Each lane has its own connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Small, latency-sensitive messages: gossip, heartbeats, votes and requests.
    Main,
    /// Large transfers: snapshots and ranges of the audit log.
    Bulk,
    /// Joining nodes, which are untrusted until they prove that they hold a token.
    Join,
}

impl Lane {
    pub(crate) const ALL: [Self; 3] = [Self::Main, Self::Bulk, Self::Join];

    /// Returns the ALPN protocol name (RFC 7301). It includes the cluster ID, so handshakes between
    /// clusters fail. The join lane omits the ID, which a joining node does not know yet.
    pub(crate) fn alpn(self, cluster: u64) -> Vec<u8> {
        match self {
            Self::Main => format!("hale/1 {cluster:016x}"),
            Self::Bulk => format!("hale-bulk/1 {cluster:016x}"),
            Self::Join => "hale-join/1".to_owned(),
        }
        .into_bytes()
    }

    pub(crate) fn from_alpn(alpn: &[u8], cluster: u64) -> Option<Self> {
        Self::ALL.into_iter().find(|l| l.alpn(cluster) == alpn)
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Main => "main",
            Self::Bulk => "bulk",
            Self::Join => "join",
        })
    }
}

/// A node and its address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The node's ID.
    pub node: NodeId,
    /// The node's UDP address.
    pub addr: SocketAddr,
}

/// Decides which peers may connect. The callbacks run in every handshake and must not block.
#[derive(Clone)]
pub struct Trust {
    /// Returns whether a key is on the roster.
    pub roster: Arc<dyn Fn(&NodeId) -> bool + Send + Sync>,
    /// Returns whether [`Lane::Join`] accepts unknown keys, as it does while a token is valid.
    pub joins: Arc<dyn Fn() -> bool + Send + Sync>,
}

/// Resource limits and timeouts.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum number of connections. At the limit, the least recently used one is evicted.
    pub connections: usize,
    /// The maximum number of connections per peer and lane; further ones evict the peer's own. It
    /// exceeds 1 because both ends may dial at once, and a restart leaves a stale connection.
    pub per_peer: usize,
    /// The maximum number of connections from joining nodes; further ones evict one of these.
    pub joiners: usize,
    /// The maximum number of concurrent incoming handshakes. One address may use half of them.
    pub handshakes: usize,
    /// The maximum number of streams that a peer may open on one connection.
    pub streams: u32,
    /// The capacity of the queues of incoming streams and datagrams.
    pub waiting: usize,
    /// The maximum frame payload, in bytes.
    pub frame_bytes: usize,
    /// The maximum frame payload from a joining node, in bytes.
    pub joiner_frame_bytes: usize,
    /// The idle timeout of a connection.
    pub idle: Duration,
    /// The handshake timeout.
    pub handshake: Duration,
    /// The initial backoff after a failed dial. It doubles with each failure, with jitter.
    pub initial_backoff: Duration,
    /// The maximum backoff.
    pub max_backoff: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 256,
            per_peer: 3,
            joiners: 32,
            handshakes: 64,
            streams: 128,
            waiting: 1024,
            frame_bytes: wire::MAX_VALUE_BYTES,
            joiner_frame_bytes: 64 << 10,
            idle: Duration::from_secs(45),
            handshake: Duration::from_secs(3),
            initial_backoff: Duration::from_millis(25),
            max_backoff: Duration::from_secs(1),
        }
    }
}

/// The configuration of an endpoint.
#[derive(Clone)]
pub struct Config {
    /// The key that identifies this node.
    pub key: Keypair,
    /// The cluster ID: the first 8 bytes of the cluster's founding hash.
    pub cluster: u64,
    /// The listen address. Port 0 selects any free port.
    pub bind: SocketAddr,
    /// The policy for accepting peers.
    pub trust: Trust,
    /// Resource limits and timeouts.
    pub limits: Limits,
}
