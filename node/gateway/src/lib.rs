//! Node-to-node RPC for live queries, such as a host's current readings or running executions.
//! Requests and responses are opaque bytes, carried as actor calls over the existing QUIC
//! connections. Sessions open on demand and close when idle. Delivery is best effort: do not use it
//! for anything that must not be lost or repeated. This is the only crate that uses ractor_cluster.
//!
//! The transport authenticates the peer. `frame_filter` checks each frame against that identity
//! before any actor sees it.

mod config;
mod error;
mod events;
mod frame_filter;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod gateway;
mod halves;
mod handler;
mod listener;
mod message;
mod proto;
mod sessions;

pub use config::{Counts, Limits};
pub use error::GatewayError;
pub use gateway::{FRAME_KIND, Gateway};
pub use handler::{PeerRequest, Responder};
