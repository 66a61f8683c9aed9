//! Structural rules of the repository. Each failure says how to comply.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod exceptions;
mod fuzzer;
mod host_reading;
mod language;
mod modules;
mod sources;
mod step_types;
mod thresholds;
mod tidy;
