//! Turns decisions into executions. [`Run`] is the state machine of one run, [`journal`] is its
//! write-ahead log, and [`plan`] is what is leased, signed and approved. `actions/` has one file
//! per step type, `guards/` one per safety rule, and [`actor`] drives them.

// The proof that a run is `Send` descends through the futures of all facts.
#![recursion_limit = "256"]

pub mod actions;
pub mod actor;
pub mod config;
pub mod consent;
pub mod env;
pub mod error;
mod facts;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod grants;
pub mod guards;
pub mod journal;
pub mod plan;
pub mod reach;
mod review;
pub mod run;
#[cfg(any(test, fuzzing))]
mod tests;

pub use config::{DatabaseConfig, ExecutorConfig};
pub use error::Error;
#[cfg(test)]
use hale_library as _;
pub use journal::{Close, Finished};
pub use run::{ActionResult, Effect, Event, Limits, Perform, Progress, Run, Running, Setup};
