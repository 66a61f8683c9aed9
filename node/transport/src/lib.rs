//! Node-to-node transport: one UDP port, QUIC with TLS 1.3, identities pinned to Ed25519 keys.
//!
//! An [`Endpoint`] dials and accepts connections; incoming traffic is read from [`Arrivals`]. A
//! [`Stream`] carries frames ([`hale_model::wire`]) and a datagram carries one small message. Each
//! lane has its own connections, so one class of traffic cannot delay another. Every handshake is
//! checked against the roster; certificate dates and issuers are ignored. This is the only crate
//! that uses quinn.

mod config;
mod counters;
mod endpoint;
mod error;
mod halves;
mod identity;
mod limiter;
mod link;
mod pool;
mod reset;
mod socket;
mod stream;
mod windows;

pub use config::{Config, Lane, Limits, MAX_DATAGRAM_BYTES, Peer, Trust};
pub use counters::Counts;
pub use endpoint::{Arrivals, Datagram, Endpoint};
pub use error::TransportError;
pub use halves::{ReadHalf, WriteHalf};
pub use link::Link;
pub use stream::{Frame, Stream};
