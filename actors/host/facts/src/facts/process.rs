//! `facts.process`: the target's processes, their resources and their connections.

use super::{Facts, Read};
use hale_host::proc::usage::{Counters, Resources, percent};
use hale_host::proc::{self, data_files, file_locks};
use hale_host::sockets::{Connection, requests};
use hale_host::{Optional, ReadError, blocking, tool};
use hale_model::products::roles;
use serde::Serialize;
use std::collections::BTreeSet;

const MAX_ITEMS: usize = 64;
/// A connection that carried data within this many milliseconds is in use.
const ACTIVE_MS: u64 = 10_000;
/// The size of the largest heartbeat of the common broker protocols, that of AMQP.
const HEARTBEAT_BYTES: u64 = 8;

/// The target's processes: those of its unit, or else of its PID file or port. Absent if none runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Process {
    /// The number of processes.
    pub count: u64,
    /// Their IDs, at most 64.
    pub pids: Vec<i32>,
    /// The oldest process.
    pub main_pid: i32,
    /// The name of the oldest process.
    pub name: String,
    /// Whether it is an application: not a data store, proxy or other infrastructure known by name.
    pub is_application: bool,
    /// The age of the oldest process.
    pub age_seconds: u64,
    /// The processes that a signal has stopped, at most 64.
    pub stopped: Vec<i32>,
    /// Whether a debugger has stopped one of them.
    pub is_traced: bool,
    /// Whether their control group is frozen.
    pub is_frozen: bool,
    /// The number of processes in uninterruptible sleep.
    pub uninterruptible: u64,
    /// The number of processes that have exited and were not reaped.
    pub zombies: u64,
    /// The threads of all processes.
    pub threads: u64,
    /// The threads of the process that has the most.
    pub max_threads: u64,
    /// The resident memory of all processes. Shared pages count once for each.
    pub rss_bytes: u64,
    /// The resident memory of the largest process.
    pub max_rss_bytes: u64,
    /// The highest share of `LimitAS=` or `LimitDATA=` that a process uses; 0 without a limit.
    pub memory_limit_percent: u64,
    /// The descriptors of the process that is nearest to its limit.
    pub open_files: u64,
    /// That process's soft limit; 0 if it has none.
    pub open_files_limit: u64,
    /// The share of that limit in use.
    pub open_files_percent: u64,
    /// Whether one of them waits for another program's file lock.
    pub waits_for_file_lock: bool,
    /// Whether one of them has a deleted data file open for writing.
    pub writes_deleted_file: bool,
    /// The CPU time used so far.
    pub cpu_ms: u64,
    /// The bytes read and written so far. Some programs' socket traffic is not included.
    pub io_bytes: u64,
    /// The bytes read and written so far on the open TCP connections.
    pub socket_bytes: u64,
    /// The bytes sent on those connections, less 8 for each segment, so that heartbeats add nothing.
    pub sent_payload_bytes: u64,
    /// The inbound TCP connections.
    pub clients: u64,
    /// Those that carried data in the last 10 s.
    pub active_clients: u64,
    /// Those active ones that have sent more than once.
    pub returning_clients: u64,
    /// The connections that wait in the queues of its TCP listeners.
    pub unaccepted: u64,
    /// The outbound TCP connections, at most 64.
    pub peers: Vec<Peer>,
    /// The units on this host that are connected to it by TCP and were stopped by a signal.
    pub stopped_clients: Vec<String>,
}

/// An outbound connection.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Peer {
    /// The server's address and port.
    pub address: String,
    /// The server's port.
    pub port: u16,
    /// Whether the server is on this host.
    pub is_local: bool,
    /// Whether the server has accepted the connection.
    pub state: PeerState,
    /// The bytes that the server has not acknowledged.
    pub unsent_bytes: u64,
    /// The bytes that the process has not read.
    pub unread_bytes: u64,
}

/// The state of an outbound connection.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PeerState {
    /// Not accepted yet.
    Connecting,
    /// Accepted.
    Established,
}

pub(super) async fn read(facts: &Facts) -> Read<Process> {
    let pids = pids(facts).await?;
    if pids.is_empty() {
        return Ok(None);
    }
    let connections = tool::sockets().await?;
    blocking(move || {
        let Some(mut process) = Process::of(&pids)? else {
            return Ok(None);
        };
        process.add_connections(&pids.into_iter().collect(), &connections);
        Ok(Some(process))
    })
    .await?
}

/// Returns all processes of the target.
pub(super) async fn pids(facts: &Facts) -> Result<Vec<i32>, ReadError> {
    // `facts.service` omits zombies, lists a limited number, and asks systemd, which is slow on a host
    // that stalls.
    Ok(Box::pin(hale_host::manager::locate(facts.target()))
        .await?
        .pids)
}

impl Process {
    fn of(pids: &[i32]) -> Read<Self> {
        let all = proc::existing(pids)?;
        let Some(main) = all.iter().min_by_key(|p| (p.started_ticks, p.pid)) else {
            return Ok(None);
        };
        let in_state = |state| all.iter().filter(move |p| p.state == state).map(|p| p.pid);
        let held = proc::each(pids, Resources::of)?;
        let each = |value: fn(&Resources) -> u64| held.iter().map(value);
        let files_percent = |r: &Resources| percent(r.open_files, r.open_files_limit);
        let fullest = held.iter().max_by_key(|r| (files_percent(r), r.open_files));
        let fullest = fullest.copied().unwrap_or_default();
        let counters = Counters::of(pids)?;
        let unit = proc::of(main.pid)
            .unit()
            .optional()?
            .flatten()
            .unwrap_or_default();
        let lock = file_locks::waited_for(pids).if_visible()?.flatten();
        let deleted = proc::each(pids, |pid| data_files::deleted(pid).if_visible())?;
        Ok(Some(Self {
            count: all.len() as u64,
            pids: pids.iter().copied().take(MAX_ITEMS).collect(),
            main_pid: main.pid,
            name: main.name.clone(),
            is_application: roles::is_application(&unit, &main.name),
            age_seconds: main.age(proc::uptime()) as u64,
            stopped: in_state('T').take(MAX_ITEMS).collect(),
            is_traced: in_state('t').next().is_some(),
            is_frozen: proc::of(main.pid).is_frozen().optional()? == Some(true),
            uninterruptible: in_state('D').count() as u64,
            zombies: in_state('Z').count() as u64,
            threads: each(|r| r.threads).sum(),
            max_threads: each(|r| r.threads).max().unwrap_or(0),
            rss_bytes: each(|r| r.rss_bytes).sum(),
            max_rss_bytes: each(|r| r.rss_bytes).max().unwrap_or(0),
            memory_limit_percent: each(|r| r.memory_limit_percent).max().unwrap_or(0),
            open_files: fullest.open_files,
            open_files_limit: fullest.open_files_limit.unwrap_or(0),
            open_files_percent: files_percent(&fullest),
            waits_for_file_lock: lock.is_some(),
            writes_deleted_file: deleted.iter().flatten().any(Option::is_some),
            cpu_ms: counters.cpu_ms,
            io_bytes: counters.io_bytes,
            ..Self::default()
        }))
    }

    fn add_connections(&mut self, pids: &BTreeSet<i32>, all: &[Connection]) {
        let own = all.iter().filter(|c| c.is_of(pids) && c.port().is_some());
        let (listeners, open): (Vec<_>, Vec<_>) = own.partition(|c| c.is_listening);
        let payload = |c: &&Connection| {
            let heartbeats = c.segments_sent.saturating_mul(HEARTBEAT_BYTES);
            c.bytes_sent.saturating_sub(heartbeats)
        };
        self.unaccepted = listeners.iter().map(|c| c.unread).sum();
        self.socket_bytes = open.iter().map(|c| c.moved()).sum();
        self.sent_payload_bytes = open.iter().map(payload).sum();

        let clients: Vec<_> = requests::clients(pids, all).collect();
        let is_active = |c: &&&Connection| {
            c.bytes_received > 0 && c.received_ago < ACTIVE_MS
                || c.bytes_sent > 0 && c.sent_ago < ACTIVE_MS
        };
        self.clients = clients.len() as u64;
        self.active_clients = clients.iter().filter(is_active).count() as u64;
        let returning = clients.iter().filter(|c| c.segments_received > 1);
        self.returning_clients = returning.filter(is_active).count() as u64;
        let peers = requests::outbound(pids, all).filter_map(peer);
        self.peers = peers.take(MAX_ITEMS).collect();

        let ends: BTreeSet<_> = clients.iter().map(|c| (&c.peer, &c.local)).collect();
        let local = all.iter().filter(|c| ends.contains(&(&c.local, &c.peer)));
        let stopped = local
            .flat_map(Connection::pids)
            .filter(|pid| !pids.contains(pid))
            .filter(|pid| proc::of(*pid).stat().is_ok_and(|p| p.is_suspended()));
        let units: BTreeSet<_> = stopped.filter_map(hale_host::belonging::unit_of).collect();
        self.stopped_clients = units.into_iter().take(MAX_ITEMS).collect();
    }
}

fn peer(connection: &Connection) -> Option<Peer> {
    Some(Peer {
        address: connection.peer.clone(),
        port: connection.peer_port()?,
        is_local: connection.is_local(),
        state: match connection.is_connecting {
            true => PeerState::Connecting,
            false => PeerState::Established,
        },
        unsent_bytes: connection.unacked,
        unread_bytes: connection.unread,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::sockets::parse;

    #[test]
    fn this_process_is_described() {
        let own = std::process::id() as i32;
        let process = Process::of(&[own]).unwrap().unwrap();
        assert_eq!((process.count, process.main_pid), (1, own));
        assert!(process.rss_bytes > 0 && process.open_files >= 3 && process.stopped.is_empty());
        assert_eq!(Process::of(&[i32::MAX]), Ok(None));
    }

    #[test]
    fn clients_are_distinguished_from_peers_and_idle_ones_from_active_ones() {
        let all = [
            "LISTEN 3 128 0.0.0.0:80 0.0.0.0:* USERS",
            "ESTAB 0 0 10.0.0.1:80 10.0.0.2:40000 USERS bytes_received:9 lastrcv:300",
            "ESTAB 0 0 10.0.0.1:80 10.0.0.2:40001 USERS bytes_received:9 lastrcv:60000",
            "ESTAB 5 0 10.0.0.1:40002 10.0.0.3:5672 USERS bytes_sent:37 data_segs_out:3",
        ];
        let users = r#"users:(("shop",pid=7,fd=3))"#;
        let all = all.map(|l| parse(&format!("tcp {}", l.replace("USERS", users))).unwrap());
        let mut process = Process::default();
        process.add_connections(&[7].into(), &all);
        let clients = (process.unaccepted, process.clients, process.active_clients);
        assert_eq!(clients, (3, 2, 1));
        let peers = process.peers.iter().map(|p| (p.port, p.unread_bytes));
        assert_eq!(peers.collect::<Vec<_>>(), [(5672, 5)]);
        assert_eq!(process.sent_payload_bytes, 13);
    }
}
