//! Remembers the servers that were started by hand, so that a reboot does not end one unnoticed.
//!
//! Hale neither probes nor restarts them while they run: most are someone's experiment. Only the
//! clients of a server show that it is more.

use super::applications::{FIRST_EPHEMERAL_PORT, has_clients};
use super::scan::users_service;
use super::servers::client_address;
use hale_host::proc::{self, Descriptor, net};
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
/// The kernel remembers a connection for 1 min, so a shorter period may be that of one client.
const MIN_PERIOD: Duration = Duration::from_secs(120);
/// The same for a server on a terminal, where developers run theirs for a day's work.
const MIN_TERMINAL_PERIOD: Duration = Duration::from_hours(24);
/// How long a reboot may take.
const REBOOT_MARGIN: Duration = Duration::from_secs(300);
/// The period is extended only by this fraction or more, because each extension is written to disk.
const PRECISION: u32 = 8;

/// A server that no manager runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    /// The name of its service.
    pub name: String,
    /// Where clients reach it.
    pub address: SocketAddr,
    /// The name of its process.
    pub process: String,
    /// The account that runs it.
    pub account: String,
    /// Whether it runs on a terminal.
    pub has_terminal: bool,
    /// When it was first and last seen to have clients.
    pub served: Option<(Timestamp, Timestamp)>,
    /// Since when nothing listens on its port.
    pub missing_since: Option<Timestamp>,
}

impl Known {
    /// Returns whether it was in use at a reboot: it had served for a while, and for longer than it
    /// had been without clients since.
    pub(super) fn was_in_use(&self, booted_at: Timestamp) -> bool {
        let min_period = match self.has_terminal {
            true => MIN_TERMINAL_PERIOD,
            false => MIN_PERIOD,
        };
        self.served.is_some_and(|(first, last)| {
            let period = last.since(first);
            period >= min_period && booted_at.since(last) <= period + REBOOT_MARGIN
        })
    }

    /// Returns the sections of a configuration file that watch its port.
    pub fn sections(&self) -> Value {
        let name = self.name.as_str();
        let check = json!({ "service": name, "tcp": self.address, "passive": true });
        json!({ "services": { name: {} }, "telemetry": { "health": [check] } })
    }

    fn note_clients(&mut self, listener: SocketAddr, now: Timestamp) {
        let (first, last) = self.served.unwrap_or((now, now));
        if now.since(last) >= last.since(first) / PRECISION && has_clients(listener) {
            self.served = Some((first, now));
        }
    }
}

/// Scans the host's ports. Processes are read only when there is a new listener.
#[derive(Debug, Clone, Default)]
pub struct Scanner {
    /// The inodes of the listeners at the last scan.
    examined: BTreeSet<u64>,
}

impl Scanner {
    /// Updates the known servers, and adds those on ports that are not among the watched ones.
    pub fn scan(
        &mut self,
        known: &mut Vec<Known>,
        is_watched: impl Fn(SocketAddr) -> bool,
        now: Timestamp,
    ) {
        let Ok(listeners) = net::listeners() else {
            return;
        };
        let all = listeners.iter().map(|s| (s.inode, s.local_address));
        let mut all = BTreeMap::from_iter(all.filter(|(_, a)| a.port() < FIRST_EPHEMERAL_PORT));
        let is_open = |port| all.values().any(|address| address.port() == port);
        for server in known.iter_mut() {
            let since = server.missing_since.unwrap_or(now);
            server.missing_since = (!is_open(server.address.port())).then_some(since);
        }

        // A server may have been given a unit since.
        known.retain(|server| !is_watched(server.address));
        all.retain(|_, address| !is_watched(*address));
        let mut new = all.clone();
        new.retain(|inode, _| !self.examined.contains(inode));
        self.examined = all.keys().copied().collect();
        for server in find(&new) {
            let is_new = known
                .iter()
                .all(|k| k.address.port() != server.address.port());
            if is_new && known.len() < MAX_SERVERS {
                known.push(server);
            }
        }

        for server in known {
            if let Some(listener) = all.values().find(|a| a.port() == server.address.port()) {
                server.note_clients(*listener, now);
            }
        }
    }
}

/// Returns the servers that hold any of these listeners.
fn find(listeners: &BTreeMap<u64, SocketAddr>) -> Vec<Known> {
    if listeners.is_empty() {
        return vec![];
    }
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
    // SSH listens for the tunnels of its sessions.
    if process.is_protected() || roles::is_system_unit(process.name.trim_end_matches("-session")) {
        return None;
    }

    let open = proc::of(pid).first_descriptors(MAX_DESCRIPTORS).ok()?;
    let inodes = open.iter().filter_map(Descriptor::socket_inode);
    let address = client_address(inodes.filter_map(|inode| listeners.get(&inode)))?;
    let uid = belonging::account_of(pid)?;
    let account = account::name(uid).unwrap_or_else(|| uid.to_string());
    let mut program = process.name.split(|c: char| !c.is_ascii_alphanumeric());
    let program = program.next().unwrap_or_default();
    Some(Known {
        name: users_service(&account, &format!("{program}-{}", address.port()))?,
        address,
        process: program.to_owned(),
        account,
        has_terminal: process.has_terminal,
        served: None,
        missing_since: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_missed_only_if_it_served_for_long_and_until_recently() {
        const DAY: i64 = 86_400;
        for (has_terminal, served, booted_at, expected) in [
            (false, Some(600), 700, true),
            (false, Some(30 * DAY), 32 * DAY, true),
            (true, Some(2 * DAY), 2 * DAY, true),
            (false, None, DAY, false),
            (false, Some(60), 70, false),
            (false, Some(600), DAY, false),
            (true, Some(DAY / 3), DAY / 3, false),
        ] {
            let server = Known {
                name: "ada-node-3000".into(),
                address: ([127, 0, 0, 1], 3000).into(),
                process: "node".into(),
                account: "ada".into(),
                has_terminal,
                served: served.map(|last| (Timestamp::from_secs(0), Timestamp::from_secs(last))),
                missing_since: None,
            };
            let found = server.was_in_use(Timestamp::from_secs(booted_at));
            assert_eq!(found, expected, "{server:?} {booted_at}");
        }
    }
}
