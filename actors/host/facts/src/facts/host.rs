//! `facts.host`: the system that the node runs on.

use super::{Facts, Read};
use serde::Serialize;

/// The host itself. It always applies.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Host {
    /// Whether systemd manages the host.
    pub has_systemd: bool,
    /// Whether the node runs as root. Otherwise, facts about other users' processes are incomplete.
    pub is_root: bool,
    /// The time since boot.
    pub uptime_seconds: u64,
}

pub(super) async fn read(_: &Facts) -> Read<Host> {
    Ok(Some(Host {
        has_systemd: hale_host::systemd::is_booted(),
        is_root: rustix::process::geteuid().is_root(),
        uptime_seconds: hale_host::proc::uptime() as u64,
    }))
}
