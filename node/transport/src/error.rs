//! What can go wrong between two nodes.

use crate::config::{Lane, MAX_DATAGRAM_BYTES};
use hale_model::wire::WireError;
use std::net::SocketAddr;
use std::time::Duration;

/// What can go wrong between two nodes.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// The address can't be listened on.
    #[error("cannot listen on UDP {addr}; check for another running node with `ss -lunp`")]
    Bind {
        /// The address.
        addr: SocketAddr,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The node's key does not make a certificate.
    #[error("cannot create a certificate from the node key: {0}")]
    Identity(String),
    /// No connection came about.
    #[error("{lane} connection to {addr}: {why}")]
    Unreachable {
        /// For what.
        lane: Lane,
        /// Where.
        addr: SocketAddr,
        /// Why.
        why: String,
    },
    /// A dial failed not long ago.
    #[error("a recent connection to {addr} failed; retrying in {left:?}")]
    Pausing {
        /// Where.
        addr: SocketAddr,
        /// How long the pause still lasts.
        left: Duration,
    },
    /// The connection ended.
    #[error("connection closed: {0}")]
    Lost(String),
    /// What came is not a frame that may come.
    #[error("invalid frame")]
    Frame(#[from] WireError),
    /// The peer ended the stream without the frame that was waited for.
    #[error("the peer closed the stream without a response")]
    NoAnswer,
    /// It took too long.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    /// A datagram over the limit.
    #[error("the datagram has {0} bytes; the limit is {MAX_DATAGRAM_BYTES}")]
    DatagramTooLarge(usize),
}
