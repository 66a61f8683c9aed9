//! Log files.

pub(crate) mod config;
pub mod sensor;

pub use config::LogConfig;
