//! The crate's integration tests, built as one program.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod actor;
mod commands;
mod databases;
mod facts;
mod files;
mod guards;
mod http;
mod postgres;
mod reversible;
mod support;
mod world;

use hale_library as _;
