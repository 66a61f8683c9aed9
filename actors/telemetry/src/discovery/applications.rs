//! Any other system unit that listens, and the configuration that watches it.

use super::servers::client_address;
use hale_model::{Timestamp, products};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The maximum number of discovered applications.
pub const MAX_APPLICATIONS: usize = 32;
/// From this port on, the kernel may have chosen it, so that it changes with each start.
pub(super) const FIRST_EPHEMERAL_PORT: u16 = 32768;
/// How long a client may wait to be accepted. The application's usual response time is unknown.
const CHECK_TIMEOUT: &str = "4s";

/// A system unit that listens.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Application {
    /// Its unit.
    pub unit: String,
    /// The unit's file.
    pub unit_file: PathBuf,
    /// Whether the unit was seen to be enabled.
    pub is_enabled: bool,
    /// Whether systemd listens for it.
    pub is_socket_activated: bool,
    /// Its main process, or 0.
    pub pid: i32,
    /// The name of that process.
    pub process: String,
    /// Its TCP addresses.
    pub listens: BTreeSet<SocketAddr>,
    /// Its Unix sockets.
    pub sockets: BTreeSet<PathBuf>,
    /// The address that is checked.
    pub address: Option<SocketAddr>,
    /// The paths of its logs.
    pub logs: Vec<String>,
    /// Since when it is down.
    pub missing_since: Option<Timestamp>,
}

impl Application {
    /// Returns the name of its service, which is also that of its failed unit's incidents.
    pub fn name(&self) -> &str {
        self.unit.strip_suffix(".service").unwrap_or(&self.unit)
    }

    /// Returns the sections of a configuration file that watch it.
    pub fn sections(&self) -> Value {
        let name = self.name();
        let mut telemetry = json!({});
        if let Some(address) = self.address {
            // A server with a known handshake reports more to a client than the kernel shows.
            let protocol = products::name_of_program(&self.process).and_then(products::protocol);
            let mut check = json!({ "service": name, "tcp": address });
            if protocol.is_none() {
                check["passive"] = true.into();
                check["timeout"] = CHECK_TIMEOUT.into();
            }
            telemetry["health"] = json!([check]);
        }
        if !self.logs.is_empty() {
            let log = |path: &String| json!({ "path": path, "service": name });
            telemetry["logs"] = self.logs.iter().map(log).collect();
        }
        json!({ "services": { name: { "unit": self.unit } }, "telemetry": telemetry })
    }

    /// Takes over what a scan has seen.
    pub(super) fn refresh(&mut self, mut seen: Self) {
        // A port that a running process has closed is a fault. A new process may have moved.
        let is_current = |address: &SocketAddr| {
            let mut bound = seen.listens.iter();
            seen.pid == self.pid || bound.any(|own| client_address([own]) == Some(*address))
        };
        let fixed = seen
            .listens
            .iter()
            .filter(|a| a.port() < FIRST_EPHEMERAL_PORT);
        let address = self.address.filter(is_current).or(client_address(fixed));
        // A socket that systemd holds stays open whatever happens to the service.
        seen.address = address.filter(|_| !seen.is_socket_activated);
        // A log is closed while it is rotated, and while the service waits for its activation.
        if seen.logs.is_empty() {
            seen.logs = std::mem::take(&mut self.logs);
        }
        seen.is_enabled |= self.is_enabled;
        *self = seen;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_port_changes_only_with_a_new_process_that_lacks_it() {
        let mut known = Application::default();
        for (pid, ports, checked) in [
            (1, &[41234][..], None),
            (1, &[8000, 9000], Some(8000)),
            (1, &[9000], Some(8000)),
            (2, &[5005, 8000], Some(8000)),
            (3, &[8100], Some(8100)),
            (4, &[], None),
        ] {
            let listens = ports.iter().map(|p| SocketAddr::from(([0, 0, 0, 0], *p)));
            known.refresh(Application {
                pid,
                listens: listens.collect(),
                ..Application::default()
            });
            assert_eq!(known.address.map(|a| a.port()), checked, "{ports:?}");
        }
    }
}
