//! The monitor's behavior, in recorded trials and in invented ones.

mod replay;
mod rules;
