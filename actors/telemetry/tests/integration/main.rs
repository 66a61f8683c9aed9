//! The crate's integration tests, built as one program.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod actor;
mod deployed;
mod health;
mod logs;
mod postgres;
mod redis;
