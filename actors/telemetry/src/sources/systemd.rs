//! The state of systemd units.

pub mod sensor;
