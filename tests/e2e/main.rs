//! End-to-end tests: the `hale` binary against real servers, in one module per area.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod access;
mod audit;
mod cli;
mod cluster;
mod notifications;
mod remediation;
mod sources;
