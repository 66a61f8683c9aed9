//! The addresses at which the clients on this host reach a service. Everything here blocks.

use super::Status;
use crate::container::Forward;
use crate::proc::{self, Descriptor, Process, net, sock_diag};
use crate::{ReadError, address};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

/// A server opens its listeners early.
const MAX_PROCESSES: usize = 16;
const MAX_DESCRIPTORS: usize = 1024;

/// A service's addresses, one for each port, each with the inode of the host's socket.
///
/// A wildcard is replaced with a loopback address. The inode is 0 if a container's engine forwards
/// the port without a socket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listeners {
    /// Its TCP listeners.
    pub tcp: BTreeMap<SocketAddr, u64>,
    /// Its UDP sockets that receive from any sender.
    pub udp: BTreeMap<SocketAddr, u64>,
    /// The inodes of all sockets that its main processes have open.
    pub held: BTreeSet<u64>,
}

impl Status {
    /// Returns the running processes that may hold its listeners, the oldest first. This blocks.
    pub fn main_processes(&self) -> Result<Vec<Process>, ReadError> {
        let mut processes = proc::existing(&self.pids)?;
        processes.retain(|p| p.is_running() && p.pid != 1 && p.name != "hale");
        processes.sort_by_key(|process| (process.started_ticks, process.pid));
        Ok(likely_listeners(processes))
    }

    /// Returns its addresses. Those of a container are its published ports. This blocks.
    pub fn listeners(&self) -> Result<Listeners, ReadError> {
        let processes = self.main_processes()?;
        let Some(main) = processes.first() else {
            return Ok(Listeners::default());
        };
        let open = |process: &Process| proc::of(process.pid).first_descriptors(MAX_DESCRIPTORS);
        let descriptors = processes.iter().flat_map(open).flatten();
        let held = BTreeSet::from_iter(descriptors.filter_map(|fd| Descriptor::socket_inode(&fd)));

        let tcp = net::listeners()?.into_iter();
        let tcp = Vec::from_iter(tcp.map(|socket| (socket.local_address, socket.inode)));
        let udp = net::unconnected_udp()?.into_iter();
        let udp = Vec::from_iter(udp.map(|(inode, address)| (address, inode)));

        let forwards = open_forwards(main.pid, &self.forwards);
        let own = |all: &[(SocketAddr, u64)], is_tcp: bool| {
            let direct = all
                .iter()
                .copied()
                .filter(|(_, inode)| held.contains(inode));
            let forwarded = forwards.iter().filter(|f| f.is_tcp == is_tcp).map(|f| {
                let socket = all.iter().find(|(at, _)| at.port() == f.host.port());
                socket.copied().unwrap_or((f.host, 0))
            });
            one_per_port(direct.chain(forwarded))
        };
        Ok(Listeners {
            tcp: own(&tcp, true),
            udp: own(&udp, false),
            held,
        })
    }
}

/// Returns the published ports behind which something listens. The engine keeps accepting
/// connections on the host after the server in the container has closed its own port.
fn open_forwards(pid: i32, forwards: &[Forward]) -> Vec<Forward> {
    if forwards.is_empty() {
        return vec![];
    }
    let Ok(inside) = net::open_ports_of(proc::of(pid)) else {
        return forwards.to_vec();
    };
    let is_open = |f: &&Forward| inside.contains(&(f.is_tcp, f.inner_port));
    forwards.iter().filter(is_open).copied().collect()
}

/// Returns the oldest processes, and the newest of those whose parent is not in the service. With
/// `KillMode=process`, the children of an earlier main process are older than the one that listens.
fn likely_listeners(mut by_age: Vec<Process>) -> Vec<Process> {
    let pids = BTreeSet::from_iter(by_age.iter().map(|process| process.pid));
    let later = by_age.split_off(by_age.len().min(MAX_PROCESSES));
    let leaders = later.into_iter().filter(|p| !pids.contains(&p.parent));
    by_age.extend(leaders.rev().take(MAX_PROCESSES));
    by_age
}

/// Keeps for each port the address that a local client would use. A server may also be bound to an
/// address that another host has at the moment.
fn one_per_port(sockets: impl Iterator<Item = (SocketAddr, u64)>) -> BTreeMap<SocketAddr, u64> {
    let mut all = Vec::from_iter(sockets.map(|(address, inode)| (reachable(address), inode)));
    all.retain(|(address, _)| address::is_own_address(address.ip()));
    all.sort_by_key(|(address, _)| (address.port(), !address.ip().is_loopback(), *address));
    all.dedup_by_key(|(address, _)| address.port());
    all.into_iter().collect()
}

/// Replaces a wildcard with a loopback address. IPv4 is preferred, because IPv6 may be disabled.
pub fn reachable(address: SocketAddr) -> SocketAddr {
    let v4 = SocketAddr::from((Ipv4Addr::LOCALHOST, address.port()));
    let v6 = SocketAddr::from((Ipv6Addr::LOCALHOST, address.port()));
    let inode = |address| sock_diag::listener(address).map(|found| found.inode);

    match address {
        _ if !address.ip().is_unspecified() && address != v6 => {
            SocketAddr::new(address.ip().to_canonical(), address.port())
        }
        SocketAddr::V6(_) if inode(v4).is_none() || inode(v4) != inode(v6) => v6,
        _ => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_main_process_is_found_behind_the_children_of_the_old_one() {
        let process = |pid, parent| Process {
            pid,
            parent,
            ..Process::default()
        };
        let orphans = (100..200).map(|pid| process(pid, 1));
        let workers = (301..400).map(|pid| process(pid, 300));
        let all = orphans.chain([process(300, 1)]).chain(workers);

        let found = likely_listeners(all.collect());
        assert_eq!(found.len(), 2 * MAX_PROCESSES);
        assert_eq!(found[0].pid, 100);
        assert!(found.iter().any(|process| process.pid == 300));
    }
}
