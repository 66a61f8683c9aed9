//! Listeners to which other programs push telemetry. This folder does the I/O; the pure modules
//! beside it decode and aggregate.

pub mod access;
pub mod http;
pub mod otlp;
pub mod remote_write;
pub mod syslog;
