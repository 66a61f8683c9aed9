//! The crate's integration tests, built as one program.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod actions;
mod aliases;
mod catalog;
mod databases;
mod events;
mod library;
mod lint;
mod own_scripts;
mod requirements;
mod review;
mod runbook;
mod safety;
mod scripts;
mod service_keys;
mod settle;
mod testing;
mod thresholds;

use hale_library as _;
