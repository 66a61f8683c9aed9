//! The crate's integration tests, built as one program.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod checkpoints;
mod cluster;
mod compaction;
mod disk;
mod idle;
mod kill;
mod policy;
mod recover;
mod single;
mod support;
