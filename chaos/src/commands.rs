//! The subcommands, one per module.

pub(crate) mod real;
pub(crate) mod scale;
pub(crate) mod sim;
