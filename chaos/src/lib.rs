//! Checks Hale's invariants under faults.
//!
//! A seeded simulation runs the pure state machines through crashes, packet loss, clock drift and
//! partitions. An independent oracle then checks the event log.

mod archived;
pub mod cosigning;
pub mod event;
pub mod gossip;
mod histories;
mod linear;
pub mod oracle;
mod queue;
pub mod real;
pub mod rng;
pub mod scale;
pub mod seats;
pub mod shrink;
pub mod sim;
pub mod world;

pub use event::{Happened, Operation, Outcome, What};
use hale_library as _;
pub use oracle::{Violation, judge};
pub use shrink::shrink;
pub use world::{Fault, FaultKind, Scenario, World};
