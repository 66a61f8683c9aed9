//! A service that no manager runs. It is whatever its PID file names, or holds its ports.

use super::{State, Status};
use crate::belonging::{self, PidFile};
use crate::proc::{self, net};
use crate::{ReadError, Target, address, reading};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

/// A process that started this long after a file was written did not write it.
pub const CLOCK_MARGIN: Duration = Duration::from_secs(2);
/// The setting in which discovery lists the ports of a server that was started by hand.
pub const PORTS: &str = "by_hand_ports";

/// The means by which a process that was started by hand is found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ByHand {
    /// The name of its service.
    pub(super) name: String,
    /// Whether discovery has seen that its ports are its own. A configured one may be that of a relay.
    pub is_discovered: bool,
    pid_file: Option<String>,
    /// The host that its settings name, which may be another one, and its ports there.
    address: Option<(String, BTreeSet<u16>)>,
}

impl ByHand {
    /// Returns it if the settings have a PID file or an address.
    pub(super) fn of(target: &Target) -> Option<Self> {
        let listed = target.settings.get(PORTS).and_then(Value::as_array);
        let listed = listed.into_iter().flatten();
        let further = listed.filter_map(|port| u16::try_from(port.as_u64()?).ok());
        let found = Self {
            name: target.text("name").unwrap_or_default().into(),
            is_discovered: target.settings.contains_key(PORTS),
            pid_file: target.text("pid_file").map(str::to_owned),
            address: endpoint(target).map(|(host, port)| (host, further.chain([port]).collect())),
        };
        (found.pid_file.is_some() || found.address.is_some()).then_some(found)
    }

    /// Returns its PID file.
    pub fn pid_file(&self) -> Option<&str> {
        self.pid_file.as_deref()
    }

    /// Returns `None` if nothing in its settings refers to this host.
    pub(super) async fn status(&self) -> Result<Option<Status>, ReadError> {
        let ports = match &self.address {
            Some((host, ports)) if address::is_this_host(host).await => ports.clone(),
            _ if self.pid_file.is_none() => return Ok(None),
            _ => BTreeSet::new(),
        };
        let own = self.clone();
        reading::scan("its processes", move || own.read(ports).map(Some)).await
    }

    fn read(&self, ports: BTreeSet<u16>) -> Result<Status, ReadError> {
        let mut listeners = net::listeners()?;
        listeners.retain(|socket| ports.contains(&socket.local_address.port()));

        // A process that started after the file was written only reuses the ID.
        let file = self.pid_file().and_then(|path| PidFile::read(path).ok());
        let named = proc::existing(file.as_ref().map(PidFile::pid).as_slice())?.pop();
        let file =
            file.filter(|file| named.is_some_and(|p| p.elapsed() + CLOCK_MARGIN >= file.age()));
        let pids = belonging::without_unit(file.as_ref(), net::holders(&listeners)?)?;

        // Without root, the process behind another user's port cannot be found.
        let is_alive = proc::existing(&pids)?.iter().any(proc::Process::is_running);
        let is_running = is_alive || !listeners.is_empty();
        Ok(Status {
            state: if is_running {
                State::Running
            } else {
                State::Down
            },
            ..Status::of(&self.name, pids)
        })
    }
}

/// Returns the host and port in a service's settings, or else those of its first check that has any.
pub fn endpoint(target: &Target) -> Option<(String, u16)> {
    if let Some(port) = target.number("port") {
        let host = target.text("host").unwrap_or("localhost");
        return Some((host.to_owned(), port.try_into().ok()?));
    }

    let of_url = |url: &str| {
        let url = url::Url::parse(url).ok()?;
        Some((
            address::bare(url.host_str()?).to_owned(),
            url.port_or_known_default()?,
        ))
    };
    let of_check = |check: &Value| match check["http"].as_str() {
        Some(url) => of_url(url),
        None => {
            let (host, port) = address::split(check["tcp"].as_str()?)?;
            Some((address::bare(host).to_owned(), port))
        }
    };
    let checks = target
        .settings
        .get("health_checks")
        .and_then(Value::as_array);
    let mut checks = checks.into_iter().flatten();

    // A `health_url` that no sensor checks comes first.
    let is_unchecked = |url: &&str| checks.clone().all(|check| check["http"] != *url);
    let unchecked = target.text("health_url").filter(is_unchecked);
    unchecked
        .and_then(of_url)
        .or_else(|| checks.find_map(of_check))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::Managed;
    use serde_json::json;
    use std::net::TcpListener;

    fn managed(settings: Value) -> Option<Managed> {
        Managed::of(&Target {
            settings: serde_json::from_value(settings).unwrap(),
            ..Target::default()
        })
    }

    #[tokio::test]
    async fn a_server_without_a_manager_runs_while_any_of_its_ports_is_open() {
        let open = || TcpListener::bind("127.0.0.1:0").unwrap();
        let port = |listener: &TcpListener| listener.local_addr().unwrap().port();
        let (first, second) = (open(), open());
        let server = managed(json!({"port": port(&first), PORTS: [port(&second)]})).unwrap();

        drop(first);
        assert_eq!(server.status().await.unwrap().state, State::Running);
        drop(second);
        assert_eq!(server.status().await.unwrap().state, State::Down);
    }

    #[tokio::test]
    async fn a_server_on_another_host_is_not_reported_as_down() {
        let remote = managed(json!({"health_url": "http://192.0.2.1:8080/"})).unwrap();
        assert!(remote.status().await.is_err_and(|error| !error.is_absent()));
        assert_eq!(managed(json!({"log_path": "/var/log/shop.log"})), None);
    }
}
