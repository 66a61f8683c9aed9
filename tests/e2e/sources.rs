//! Telemetry sources of real nodes, fed by the real senders and servers.

mod alertmanager;
mod cloud;
mod discovery;
mod health;
mod hosts;
mod otlp;
mod probes;
mod prometheus;
mod syslog;
mod traces;
