//! Gossip-based failure detection. Its results are hints; the ledger is authoritative.
//!
//! [`Membership`] is a pure state machine: it takes packets, timers and queries with the current
//! time and returns effects. It drives foca's SWIM (Das, Gupta, Motivala 2002, with suspicion) and
//! adds node profiles carried by gossip, a full state exchange on join and periodically, and a
//! roster that limits which nodes may be gossiped about. A node talks to a bounded set of neighbors,
//! with timeouts that follow its own health. Each node signs its own address and incarnation, so no
//! other node can forge them. The crate does no I/O and reads no clock.

mod codec;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod health;
mod identity;
pub mod join;
mod membership;
mod neighbors;
mod profile;
mod rng;
mod timers;
mod tuning;

pub use identity::{Contact, latest_life};
pub use membership::{
    Admit, Counts, Effect, Event, MAX_PACKET_BYTES, Member, Membership, Settings, State,
};
pub use neighbors::MAX_NEIGHBORS;
pub use profile::{MAX_PROFILE_BYTES, Profile, Tip};
pub use tuning::Tuning;

/// A membership error.
#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    /// The profile does not fit in a packet.
    #[error(
        "the node's profile has {bytes} bytes; the limit is {MAX_PROFILE_BYTES}. Use fewer or \
         shorter tags"
    )]
    ProfileTooLarge {
        /// The encoded size.
        bytes: usize,
    },
    /// Encoding or decoding failed.
    #[error("cannot decode a gossip exchange")]
    Wire(#[from] hale_model::wire::WireError),
}
