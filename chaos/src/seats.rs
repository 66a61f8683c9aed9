//! Simulates joins and voter changes. Nodes join with tokens, crash, restart, flap, lag, and are
//! partitioned or removed, while the planner assigns their Raft roles. An oracle checks the events.
//!
//! The real code provides the planner ([`hale_consensus::voters::planner`]), the join messages and
//! proofs ([`hale_membership::join`]), and the ledger, which consumes tokens and holds the roster.
//! The rest is modelled:
//!
//! - Gossip, whose view is delayed and sometimes wrong.
//! - Raft elections, and membership changes that commit one at a time in 2 phases.
//! - The rule that a removal must leave a quorum.
//! - The wait of a stopping node, and the timers for expiry and for the name of a dead host.

mod churn;
pub mod event;
mod faults;
mod group;
mod joining;
pub mod oracle;
mod world;

pub use event::{Happened, What};
pub use oracle::{Violation, judge};
pub use world::World;

/// The parameters of a simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// The virtual time during which nodes join and faults occur.
    pub duration_ms: u64,
    /// The number of faults.
    pub faults: u64,
    /// Whether the nodes have a round trip of 300 ms and lose 1 % of their packets throughout.
    pub wide_area: bool,
    /// Whether nodes also have voter preferences, stop cleanly, are terminated, expire and are
    /// replaced. Once they have settled, a majority of the voters stops.
    pub churn: bool,
}

impl Default for Scenario {
    fn default() -> Self {
        Self {
            duration_ms: 600_000,
            faults: 24,
            wide_area: false,
            churn: false,
        }
    }
}
