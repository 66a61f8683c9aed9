//! The sources of telemetry, one folder each.
//!
//! Within a folder, only `sensor`, `receiver` and `discovery` perform I/O. The configuration and
//! the parsers are pure.

pub mod aws;
pub mod checks;
pub mod directories;
pub mod health;
pub mod journal;
pub mod kernel;
pub mod kubernetes;
pub mod logs;
pub mod mysql;
pub mod otlp;
pub mod postgres;
pub mod process;
pub mod prometheus;
pub mod redis;
pub mod remote_write;
pub mod statsd;
pub mod syslog;
pub mod system;
pub mod systemd;
