//! The operator's own checks: programs that follow the monitoring plugin interface.

pub(crate) mod config;
mod plugin;
pub mod sensor;

pub use config::CheckConfig;
