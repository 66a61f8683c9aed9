//! Redis servers.

pub(crate) mod config;
pub(crate) mod discovery;
pub mod sensor;

pub use config::RedisConfig;
