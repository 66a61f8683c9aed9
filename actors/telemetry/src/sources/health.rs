//! Health checks of services over HTTP, TCP and Unix sockets, or by PID file.

pub(crate) mod config;
pub mod sensor;

pub use config::HealthConfig;
