//! Transport errors.

use crate::config::{Lane, MAX_DATAGRAM_BYTES};
use hale_model::wire::WireError;
use std::net::SocketAddr;
use std::time::Duration;

/// An error in communication between two nodes.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// The address cannot be bound.
    #[error("cannot listen on UDP {addr}; check for another running node with `ss -lunp`")]
    Bind {
        /// The address.
        addr: SocketAddr,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// No certificate can be created from the node's key.
    #[error("cannot create a certificate from the node key: {0}")]
    Identity(String),
    /// No connection was established.
    #[error("{lane} connection to {addr}: {why}")]
    Unreachable {
        /// The requested lane.
        lane: Lane,
        /// The peer's address.
        addr: SocketAddr,
        /// The cause.
        why: String,
    },
    /// The address is in backoff after a failed dial.
    #[error("a recent connection to {addr} failed; retrying in {left:?}")]
    Pausing {
        /// The peer's address.
        addr: SocketAddr,
        /// The remaining backoff.
        left: Duration,
    },
    /// The connection ended.
    #[error("connection closed: {0}")]
    Lost(String),
    /// The frame is malformed or not allowed.
    #[error("invalid frame")]
    Frame(#[from] WireError),
    /// The peer finished the stream without a response.
    #[error("the peer closed the stream without a response")]
    NoAnswer,
    /// The request timed out.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    /// A datagram over the limit.
    #[error("the datagram has {0} bytes; the limit is {MAX_DATAGRAM_BYTES}")]
    DatagramTooLarge(usize),
}
