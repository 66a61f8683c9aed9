//! Reads CloudWatch metrics, and EventBridge events from an SQS queue.

mod config;
mod events;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod points;
mod sensor;
#[cfg(test)]
mod tests;

pub use config::{AwsConfig, MetricConfig};
pub use sensor::run;
