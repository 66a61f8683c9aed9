//! The command line of the `hale` binary. The daemon is the `hale-node` crate.
//!
//! The binary only links the built-in playbooks and calls [`main`].
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `cli` | arguments, the API client and output for operators |
//! | `demo` | `hale demo` |
//! | `offline` | backtests and replays of recorded data |

mod cli;
mod demo;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod offline;

pub use cli::entry::main;
#[cfg(test)]
use hale_library as _;
