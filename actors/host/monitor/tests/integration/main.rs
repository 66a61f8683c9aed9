//! The monitor's behavior, in recorded trials and in invented ones.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod outside;
mod replay;
mod rules;
