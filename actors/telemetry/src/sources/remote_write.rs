//! Prometheus remote write, versions 1.0 and 2.0.

pub(crate) mod config;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod ingester;
mod native;
pub mod receiver;
mod wire;

pub use config::RemoteWriteConfig;
pub use ingester::{Ingester, Outcome, Version};

use crate::metrics::Value;

/// The NaN with which Prometheus marks the end of a series.
const STALE_MARKER: u64 = 0x7ff0_0000_0000_0002;

fn number(value: f64) -> Value<'static> {
    match value.to_bits() {
        STALE_MARKER => Value::Stale,
        _ => Value::Number(value),
    }
}
