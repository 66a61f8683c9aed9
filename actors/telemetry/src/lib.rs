//! Collects the samples and events of a host.
//!
//! The [`actor`] runs the sensors of all [`sources`] concurrently, and delivers one
//! [`hale_model::Batch`] per collection cycle. Parsing and aggregation are pure. This crate does not
//! decide what is anomalous, and writes only its own log positions.

pub mod actor;
pub mod config;
pub mod consumers;
pub mod discovery;
mod error;
mod fold;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod inflate;
mod jobs;
mod limits;
mod lines;
mod log_line;
mod metrics;
mod receivers;
pub mod sensors;
pub mod snapshot;
pub mod sources;
mod system_log;
mod traces;

pub use actor::{Arguments, Message, Stats, Telemetry};
pub use config::TelemetryConfig;
pub use consumers::ConsumersQuery;
pub use error::Error;
pub use limits::Loss;
