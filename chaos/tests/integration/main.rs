//! The crate's integration tests, built as one program.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod gossip;
mod paging;
mod planted;
mod real;
mod scale;
mod seats;
mod simulation;
