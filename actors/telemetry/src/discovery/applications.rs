//! Any other system unit or supervised program that keeps running, and the configuration that watches it.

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

/// A system unit, or a program under Supervisor or pm2.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Application {
    /// Its unit, or for a program the name of its service.
    pub unit: String,
    /// The name of its service, if that of its unit has escapes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unescaped: Option<String>,
    /// Its manager, if it is a program.
    pub program: Option<Program>,
    /// The process of that manager, or 0.
    pub manager_pid: i32,
    /// Whether it was never seen to listen.
    pub is_worker: bool,
    /// Whether nothing restarts it, so that it may be meant to end.
    pub may_exit: bool,
    /// Whether its name suggests a product that none of its processes runs.
    pub is_namesake: bool,
    /// Whether its lowest port speaks plain HTTP.
    pub is_http: bool,
    /// The unit's file.
    pub unit_file: PathBuf,
    /// Whether the unit was seen to be enabled.
    pub is_enabled: bool,
    /// Whether systemd listens for it.
    pub is_socket_activated: bool,
    /// The socket units through which systemd does so.
    pub socket_units: BTreeSet<String>,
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
    /// Since when it has been seen to run.
    pub present_since: Option<Timestamp>,
}

/// How a program is reached and restarted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// The setting `manager`.
    pub manager: String,
    /// Its name there.
    pub program: String,
    /// The command that restarts it as the manager's account.
    pub restart_command: Vec<String>,
    /// The account, if the manager is its own and no administrator has set that up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

impl Application {
    /// Returns the name of its service, which is also that of its failed unit's incidents.
    pub fn name(&self) -> &str {
        self.unescaped.as_deref().unwrap_or(self.stem())
    }

    /// Returns its unit without the type.
    pub fn stem(&self) -> &str {
        let service = self.unit.strip_suffix(".service");
        service
            .or(self.unit.strip_suffix(".socket"))
            .unwrap_or(&self.unit)
    }

    /// Returns whether it runs under a user's own manager.
    pub fn is_users(&self) -> bool {
        self.program.as_ref().is_some_and(|own| own.user.is_some())
    }

    /// Returns its sockets' units, and then its own.
    pub(super) fn units(&self) -> impl Iterator<Item = &String> {
        self.socket_units.iter().chain([&self.unit])
    }

    /// Returns the sections of a configuration file that watch it.
    pub fn sections(&self) -> Value {
        let name = self.name();
        let mut telemetry = json!({});
        if let Some(address) = self.address {
            // A server with a known handshake reports more to a client than the kernel shows.
            let protocol = products::name_of_daemon(&self.process).and_then(products::protocol);
            let mut check = json!({ "service": name, "tcp": address });
            // A connection would start a service that waits for its first client.
            if protocol.is_none() || self.is_socket_activated {
                check["passive"] = true.into();
                check["timeout"] = CHECK_TIMEOUT.into();
                if self.is_http && !self.is_socket_activated {
                    check["learn"] = true.into();
                }
            }
            telemetry["health"] = json!([check]);
        }
        if !self.logs.is_empty() {
            let log = |path: &String| json!({ "path": path, "service": name });
            telemetry["logs"] = self.logs.iter().map(log).collect();
        }
        let mut settings = self
            .program
            .as_ref()
            .map_or_else(|| json!({ "unit": self.unit }), |program| json!(program));
        if self.is_namesake {
            settings["software"] = products::OTHER.into();
        }
        if self.is_worker && self.may_exit {
            settings["may_exit"] = true.into();
        }
        json!({ "services": { name: settings }, "telemetry": telemetry })
    }

    /// Takes over what a scan has seen. The checked address moves only together with its clients.
    pub(super) fn refresh(&mut self, mut seen: Self, has_clients: impl Fn(SocketAddr) -> bool) {
        let mut fixed = seen.listens.clone();
        fixed.retain(|address| address.port() < FIRST_EPHEMERAL_PORT);
        let address = match self.address {
            Some(known) if fixed.iter().any(|own| client_address([own]) == Some(known)) => {
                Some(known)
            }
            Some(known) => followed(&self.listens, &fixed, has_clients).or_else(|| {
                (seen.listens, seen.is_http) = (std::mem::take(&mut self.listens), self.is_http);
                Some(known)
            }),
            None => client_address(&fixed),
        };
        seen.is_worker &= self.is_worker || self.unit.is_empty();
        seen.address = address;
        // A log is closed while it is rotated, and while the service waits for its activation.
        if seen.logs.is_empty() {
            seen.logs = std::mem::take(&mut self.logs);
        }
        seen.is_enabled |= self.is_enabled;
        seen.present_since = self.present_since;
        // A service that waits for its activation has no process.
        if seen.process.is_empty() {
            seen.process = std::mem::take(&mut self.process);
            seen.is_namesake = self.is_namesake;
        }
        *self = seen;
    }
}

/// Returns the address that has taken the place of a lost one. It must be new and have clients: a port
/// that was open all along, such as one for control, serves another purpose.
pub(super) fn followed(
    before: &BTreeSet<SocketAddr>,
    now: &BTreeSet<SocketAddr>,
    has_clients: impl Fn(SocketAddr) -> bool,
) -> Option<SocketAddr> {
    client_address(now.difference(before).filter(|new| has_clients(**new)))
}

/// Returns whether a listener has clients now.
pub(super) fn has_clients(listener: SocketAddr) -> bool {
    hale_host::proc::net::has_clients(listener) == Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_port_moves_only_to_a_new_one_with_clients() {
        let mut known = Application::default();
        for (ports, used, checked) in [
            (&[41234][..], 0, None),
            (&[8000, 9000], 0, Some(8000)),
            (&[9000], 0, Some(8000)),
            (&[9000], 9000, Some(8000)),
            (&[8100, 9000], 9000, Some(8000)),
            (&[8100, 9000], 8100, Some(8100)),
            (&[5005, 8100], 5005, Some(8100)),
            (&[], 0, Some(8100)),
        ] {
            let listens = ports
                .iter()
                .map(|p| SocketAddr::from(([0, 0, 0, 0], *p)))
                .collect();
            known.refresh(
                Application {
                    listens,
                    ..Application::default()
                },
                |address| address.port() == used,
            );
            assert_eq!(known.address.map(|a| a.port()), checked, "{ports:?}");
        }
    }
}
