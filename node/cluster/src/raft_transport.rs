//! Carries Raft messages over the node's QUIC port to each peer's current address.

use super::address_book::AddressBook;
use super::members::Members;
use hale_consensus::{Alive, Lane, Peer, PeerTransport, TransportError};
use hale_model::NodeId;
use hale_model::port::Later;
use hale_transport::{Endpoint, TransportError as QuicError};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The QUIC endpoint and the sources of peer addresses. Clones share them.
#[derive(Clone)]
pub struct PeerNetwork {
    /// The QUIC endpoint.
    pub endpoint: Endpoint,
    /// The members that it can reach.
    pub members: Arc<Members>,
    pub(crate) book: Arc<AddressBook>,
}

impl PeerNetwork {
    /// Resolves a node's address. Tries, in order: gossip for a live node, an open connection, the
    /// last known address, and `hint`.
    pub fn find(&self, node: NodeId, hint: &str) -> Option<hale_transport::Peer> {
        let addr = self
            .members
            .live_addr_of(&node)
            .or_else(|| self.endpoint.linked_at(node))
            .or_else(|| self.members.addr_of(&node))
            .or_else(|| self.book.addr_of(&node))
            .or_else(|| hint.parse::<SocketAddr>().ok())?;
        Some(hale_transport::Peer { node, addr })
    }
}

impl PeerTransport for PeerNetwork {
    fn ask(
        &self,
        to: Peer,
        lane: Lane,
        frame: Vec<u8>,
        timeout: Duration,
    ) -> Later<Result<Vec<u8>, TransportError>> {
        let this = self.clone();
        Box::pin(async move {
            let unreachable = |why: String| TransportError::Unreachable {
                peer: to.node.short(),
                why,
            };
            let peer = this
                .find(to.node, &to.addr)
                .ok_or_else(|| unreachable("its address is unknown".into()))?;
            let lane = match lane {
                Lane::Urgent => hale_transport::Lane::Main,
                Lane::Bulk => hale_transport::Lane::Bulk,
            };
            let result = this.endpoint.ask(peer, lane, &frame, timeout).await;
            result.map_err(|e| match e {
                QuicError::TimedOut(_) => TransportError::TimedOut,
                QuicError::Unreachable { .. } | QuicError::Pausing { .. } => {
                    unreachable(e.to_string())
                }
                e => TransportError::Lost {
                    peer: to.node.short(),
                    why: e.to_string(),
                },
            })
        })
    }

    fn alive(&self) -> Option<Vec<Alive>> {
        Some(self.members.alive(&self.endpoint.node()))
    }

    fn round_trip(&self, node: &NodeId) -> Option<Duration> {
        self.endpoint.round_trip(*node)
    }
}
