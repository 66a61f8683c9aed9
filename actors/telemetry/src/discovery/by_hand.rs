//! Finds the servers that were started by hand.
//!
//! Most are someone's experiment, and only clients show that one is more. Hale watches it from then
//! on, but does not know how to start it.

use super::applications::FIRST_EPHEMERAL_PORT;
use super::scan::{logs, users_service};
use super::servers::client_address;
use hale_host::manager::BY_HAND_PORTS;
use hale_host::proc::net::{self, TcpSocket, TcpState};
use hale_host::proc::{self, Descriptor};
use hale_host::{account, belonging, systemd};
use hale_model::Timestamp;
use hale_model::products::roles;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

const MAX_SERVERS: usize = 16;
const MAX_DESCRIPTORS: usize = 1024;
/// How long clients must keep coming. Someone who tries a server out needs a few requests.
const MIN_PERIOD: Duration = Duration::from_secs(20);
/// The same for a server on a terminal, where developers run theirs for a day's work.
const MIN_TERMINAL_PERIOD: Duration = Duration::from_hours(24);
/// How much longer than it has served a server may be without clients. This covers a reboot.
const IDLE_MARGIN: Duration = Duration::from_secs(300);
/// The period is extended only by this fraction or more, because each extension is written to disk.
const PRECISION: u32 = 8;

/// A server that no manager runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    /// The name of its service.
    pub name: String,
    /// Where clients reach it.
    pub address: SocketAddr,
    /// All of its ports.
    #[serde(default)]
    pub ports: BTreeSet<u16>,
    /// The paths of its logs.
    #[serde(default)]
    pub logs: Vec<String>,
    /// Its process, or 0.
    #[serde(skip)]
    pid: i32,
    /// The name of its process.
    pub process: String,
    /// The account that runs it.
    pub account: String,
    /// Whether it runs on a terminal.
    pub has_terminal: bool,
    /// When it was first and last seen to have clients.
    pub served: Option<(Timestamp, Timestamp)>,
    /// Since when nothing listens on its ports.
    pub missing_since: Option<Timestamp>,
    /// Whether it is a service: it is in use, or was when it ended.
    #[serde(default)]
    pub is_watched: bool,
}

impl Known {
    /// Returns whether it was in use at a time: it had served for a while, and for longer than it had
    /// been without clients since.
    pub(super) fn was_in_use(&self, at: Timestamp) -> bool {
        let min_period = match self.has_terminal {
            true => MIN_TERMINAL_PERIOD,
            false => MIN_PERIOD,
        };
        self.served.is_some_and(|(first, last)| {
            let period = last.since(first);
            period >= min_period && at.since(last) <= period + IDLE_MARGIN
        })
    }

    /// Returns whether it has begun to serve, and may become a service within moments.
    pub fn is_promising(&self, now: Timestamp) -> bool {
        let is_new = |(first, _): (Timestamp, _)| now.since(first) < 3 * MIN_PERIOD;
        !self.is_watched && !self.has_terminal && self.served.is_some_and(is_new)
    }

    /// Returns the sections of a configuration file that watch it.
    pub fn sections(&self) -> Value {
        let name = self.name.as_str();
        let check = json!({ "service": name, "tcp": self.address, "passive": true });
        let logs = self
            .logs
            .iter()
            .map(|path| json!({ "path": path, "service": name }));
        json!({
            "services": { name: { BY_HAND_PORTS: self.ports } },
            "telemetry": { "health": [check], "logs": Vec::from_iter(logs) },
        })
    }

    fn has_port(&self, port: u16) -> bool {
        port == self.address.port() || self.ports.contains(&port)
    }

    /// Returns whether a scan should look for clients.
    fn is_due(&self, now: Timestamp) -> bool {
        let (first, last) = self.served.unwrap_or((now, now));
        self.missing_since.is_none() && now.since(last) >= last.since(first) / PRECISION
    }

    /// Extends the period if a client is connected, or was not among those `before`. The kernel
    /// remembers a closed connection for 1 min, so one that is still listed shows nothing new.
    fn note_clients(&mut self, clients: &[TcpSocket], before: &Connections, now: Timestamp) {
        let is_new = |client: &TcpSocket| {
            client.state == TcpState::Established || !before.contains(&ends(client))
        };
        if clients.iter().any(is_new) {
            let first = self.served.map_or(now, |(first, _)| first);
            self.served = Some((first, now));
        }
    }
}

/// The local and the remote end of each connection.
type Connections = BTreeSet<(SocketAddr, SocketAddr)>;

fn ends(socket: &TcpSocket) -> (SocketAddr, SocketAddr) {
    (socket.local_address, socket.remote_address)
}

/// Scans the host's ports. Processes are read only when there is a new listener.
#[derive(Debug, Clone, Default)]
pub struct Scanner {
    /// The inodes of the listeners at the last scan.
    examined: BTreeSet<u64>,
    /// The clients that the servers which are not watched had at that time.
    connections: Connections,
}

impl Scanner {
    /// Updates the known servers, and adds those on ports that no other service has.
    pub fn scan(
        &mut self,
        known: &mut Vec<Known>,
        is_taken: impl Fn(SocketAddr) -> bool,
        now: Timestamp,
    ) {
        let Ok(listeners) = net::listeners() else {
            return;
        };
        let all = listeners.iter().map(|s| (s.inode, s.local_address));
        let mut all = BTreeMap::from_iter(all.filter(|(_, a)| a.port() < FIRST_EPHEMERAL_PORT));
        for server in known.iter_mut() {
            let is_open = all.values().any(|address| server.has_port(address.port()));
            server.missing_since = (!is_open).then_some(server.missing_since.unwrap_or(now));
        }

        // A server may have been given a unit since.
        known.retain(|server| !is_taken(server.address));
        all.retain(|_, address| !is_taken(*address));
        let has_new = all.keys().any(|inode| !self.examined.contains(inode));
        self.examined = all.keys().copied().collect();
        if has_new {
            find(&all).into_iter().for_each(|seen| merge(known, seen));
        }

        self.note_clients(known, &all, now);
        for server in known {
            // A program that `nohup` has started loses its terminal at the logout.
            let process = proc::of(server.pid).stat().ok();
            server.has_terminal &= process.is_none_or(|process| process.has_terminal);
            server.is_watched = server.was_in_use(server.missing_since.unwrap_or(now));
        }
    }

    fn note_clients(
        &mut self,
        known: &mut [Known],
        all: &BTreeMap<u64, SocketAddr>,
        now: Timestamp,
    ) {
        let before = std::mem::take(&mut self.connections);
        let due = Vec::from_iter(known.iter_mut().filter(|server| server.is_due(now)));
        let sockets = match due.is_empty() {
            true => vec![],
            false => net::tcp().unwrap_or_default(),
        };

        for server in due {
            let is_client = |socket: &&TcpSocket| {
                let mut own = all.values().filter(|own| server.has_port(own.port()));
                own.any(|listener| socket.is_client_of(*listener))
            };
            let clients = Vec::from_iter(sockets.iter().filter(is_client).cloned());
            server.note_clients(&clients, &before, now);
            if !server.is_watched {
                self.connections.extend(clients.iter().map(ends));
            }
        }
    }
}

/// Adds a server, or updates the one that has its port. That keeps its name and its address.
fn merge(known: &mut Vec<Known>, seen: Known) {
    let has_room = known.len() < MAX_SERVERS;
    match known.iter_mut().find(|k| k.has_port(seen.address.port())) {
        Some(server) => {
            server.ports = seen.ports;
            server.logs = seen.logs;
            server.pid = seen.pid;
            server.has_terminal = seen.has_terminal;
        }
        None if has_room => known.push(seen),
        None => {}
    }
}

/// Returns the servers that hold any of these listeners.
fn find(listeners: &BTreeMap<u64, SocketAddr>) -> Vec<Known> {
    let pids = proc::list_programs().unwrap_or_default().into_iter();
    let pids = pids.filter(|pid| is_unmanaged(*pid));
    pids.filter_map(|pid| describe(pid, listeners)).collect()
}

fn is_unmanaged(pid: i32) -> bool {
    let is_temporary = |unit: String| unit.starts_with("user@") || systemd::is_transient(&unit);
    belonging::unit_of(pid).is_none_or(is_temporary) && proc::is_on_host(pid)
}

fn describe(pid: i32, listeners: &BTreeMap<u64, SocketAddr>) -> Option<Known> {
    let process = proc::of(pid).stat().ok()?;
    // SSH listens for the tunnels of its sessions, and Podman's monitor for a container.
    let is_relay = process.name == "conmon"
        || roles::is_system_unit(process.name.trim_end_matches("-session"));
    if process.is_protected() || is_relay {
        return None;
    }

    let open = proc::of(pid).first_descriptors(MAX_DESCRIPTORS).ok()?;
    let inodes = open.iter().filter_map(Descriptor::socket_inode);
    let own = Vec::from_iter(inodes.filter_map(|inode| listeners.get(&inode)));
    let address = client_address(own.iter().copied())?;
    let uid = belonging::account_of(pid)?;
    let account = account::name(uid).unwrap_or_else(|| uid.to_string());
    let mut program = process.name.split(|c: char| !c.is_ascii_alphanumeric());
    let program = program.next().unwrap_or_default();
    Some(Known {
        name: users_service(&account, &format!("{program}-{}", address.port()))?,
        address,
        ports: own.iter().map(|address| address.port()).collect(),
        logs: logs::of_application(&open),
        pid,
        process: program.to_owned(),
        account,
        has_terminal: process.has_terminal,
        served: None,
        missing_since: None,
        is_watched: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(has_terminal: bool, served: Option<i64>) -> Known {
        Known {
            name: "ada-node-3000".into(),
            address: ([127, 0, 0, 1], 3000).into(),
            ports: [3000].into(),
            logs: vec![],
            pid: 0,
            process: "node".into(),
            account: "ada".into(),
            has_terminal,
            served: served.map(|last| (Timestamp::from_secs(0), Timestamp::from_secs(last))),
            missing_since: None,
            is_watched: false,
        }
    }

    #[test]
    fn a_server_is_in_use_only_if_it_served_for_long_and_until_recently() {
        const DAY: i64 = 86_400;
        for (has_terminal, served, at, expected) in [
            (false, Some(600), 700, true),
            (false, Some(30 * DAY), 32 * DAY, true),
            (true, Some(2 * DAY), 2 * DAY, true),
            (false, None, DAY, false),
            (false, Some(10), 70, false),
            (false, Some(600), DAY, false),
            (true, Some(DAY / 3), DAY / 3, false),
        ] {
            let server = server(has_terminal, served);
            let found = server.was_in_use(Timestamp::from_secs(at));
            assert_eq!(found, expected, "{server:?} {at}");
        }
    }

    #[test]
    fn a_connection_that_the_kernel_still_remembers_counts_once() {
        let closed = |port: u16| TcpSocket {
            local_address: ([127, 0, 0, 1], 3000).into(),
            remote_address: ([127, 0, 0, 1], port).into(),
            state: TcpState::TimeWait,
            rx_queue: 0,
            uid: 0,
            inode: 0,
        };
        let at = Timestamp::from_secs;
        let before = Connections::from([ends(&closed(40_000))]);
        let mut server = server(false, Some(0));

        server.note_clients(&[closed(40_000)], &before, at(50));
        assert!(!server.was_in_use(at(50)));
        server.note_clients(&[closed(40_000), closed(40_001)], &before, at(55));
        assert!(server.was_in_use(at(55)));
    }
}
