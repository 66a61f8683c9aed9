//! One connection to one peer.

use crate::config::{Lane, MAX_DATAGRAM_BYTES};
use crate::counters::{Counters, count};
use crate::error::TransportError;
use crate::pool::Pooled;
use crate::stream::Stream;
use hale_model::NodeId;
use quinn::{Connection, VarInt};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Semaphore;

/// The application error code sent when a connection is closed.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reason {
    Stopping = 0,
    NotOnRoster = 1,
    Evicted = 2,
}

/// A connection to one authenticated peer. Clones share it.
#[derive(Clone)]
pub struct Link {
    pub(crate) connection: Connection,
    /// A sequence number, assigned on insertion into the pool.
    pub(crate) number: usize,
    pub(crate) peer: NodeId,
    pub(crate) lane: Lane,
    pub(crate) cluster: u64,
    /// The maximum size of an incoming frame.
    pub(crate) frame_limit: usize,
    /// The maximum size of an outgoing frame. A joining node may receive more than it may send.
    pub(crate) send_limit: usize,
    /// Limits the peer to one large frame at a time, from its header until the response.
    pub(crate) large: Arc<Semaphore>,
    pub(crate) counters: Arc<Counters>,
    /// The number of open streams.
    pub(crate) streams: Arc<AtomicUsize>,
}

impl Link {
    /// Returns the peer's ID, authenticated by the handshake.
    pub fn peer(&self) -> NodeId {
        self.peer
    }

    /// Returns the connection's lane.
    pub fn lane(&self) -> Lane {
        self.lane
    }

    /// Returns the peer's address.
    pub fn remote_addr(&self) -> SocketAddr {
        self.connection.remote_address()
    }

    /// Opens a stream; the peer sees it with the first frame.
    ///
    /// # Errors
    /// Fails if the connection ended.
    pub async fn open(&self) -> Result<Stream, TransportError> {
        let (send, recv) = self.connection.open_bi().await.map_err(lost)?;
        Ok(Stream::opened(self.clone(), send, recv))
    }

    /// Sends an unreliable datagram with `kind` as its first byte.
    ///
    /// # Errors
    /// Fails if it exceeds [`MAX_DATAGRAM_BYTES`] or the connection is closed.
    pub fn datagram(&self, kind: u8, payload: &[u8]) -> Result<(), TransportError> {
        let len = payload.len() + 1;
        if len > MAX_DATAGRAM_BYTES {
            count(&self.counters.datagrams_dropped);
            return Err(TransportError::DatagramTooLarge(len));
        }
        let bytes = [&[kind], payload].concat();
        match self.connection.send_datagram(bytes.into()) {
            Ok(()) => count(&self.counters.datagrams_out),
            Err(e) => {
                count(&self.counters.datagrams_dropped);
                return Err(TransportError::Lost(e.to_string()));
            }
        }
        Ok(())
    }

    /// Exports keying material (RFC 5705). A token proof is bound to it, so that the proof cannot
    /// be replayed on another connection.
    ///
    /// # Errors
    /// Fails if the connection has no keys to derive it from.
    pub fn export(&self, label: &[u8]) -> Result<[u8; 32], TransportError> {
        let mut out = [0; 32];
        self.connection
            .export_keying_material(&mut out, label, b"")
            .map_err(|_| TransportError::Lost("cannot export keying material".into()))?;
        Ok(out)
    }

    /// Returns the number of UDP datagrams received.
    pub(crate) fn received(&self) -> u64 {
        self.connection.stats().udp_rx.datagrams
    }

    /// Elicits an acknowledgement, and returns the number of datagrams received before it.
    pub(crate) fn probe(&self) -> u64 {
        let received = self.received();
        // The peer acknowledges an empty datagram and then discards it.
        let _ = self.connection.send_datagram(Vec::new().into());
        received
    }

    pub(crate) fn close(&self, reason: Reason) {
        let text: &[u8] = match reason {
            Reason::Stopping => b"stopping",
            Reason::NotOnRoster => b"not on the roster",
            Reason::Evicted => b"making room",
        };
        self.connection.close(VarInt::from_u32(reason as u32), text);
    }
}

impl Pooled for Link {
    fn is_closed(&self) -> bool {
        self.connection.close_reason().is_some()
    }

    fn is_busy(&self) -> bool {
        self.streams.load(Ordering::Relaxed) > 0
    }
}

pub(crate) fn lost(e: impl std::error::Error) -> TransportError {
    TransportError::Lost(hale_model::error::with_causes(&e))
}
