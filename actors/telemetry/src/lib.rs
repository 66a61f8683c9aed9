//! Collects the samples and events of a host.
//!
//! The [`actor`] runs the sensors of all [`sources`] concurrently, and delivers one
//! [`hale_model::Batch`] per collection cycle. Parsing and aggregation are pure. This crate does not
//! decide what is anomalous, and writes only its own log positions.

pub mod actor;
pub mod config;
pub mod consumers;
pub mod discovery;
pub mod error;
pub mod fold;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod hosts;
pub mod inflate;
pub mod jobs;
pub mod limits;
pub mod lines;
pub mod log_line;
pub mod metrics;
pub mod receivers;
pub mod sensors;
pub mod snapshot;
pub mod sources;
pub mod system_log;
pub mod template;
pub mod traces;

pub use actor::{Arguments, Message, Stats, Telemetry};
pub use config::TelemetryConfig;
pub use consumers::ConsumersQuery;
pub use error::Error;
