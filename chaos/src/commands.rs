//! The subcommands, one per module.

pub(crate) mod real;
pub(crate) mod scale;
mod seats;
pub(crate) mod sim;
