//! Reads the kernel's tables of sockets, addresses and neighbors (proc_net(5)).

pub use procfs::net::TcpState;

use super::{Descriptor, ProcessDir, file, sock_diag};
use crate::{Optional, ReadError};
use procfs::FromReadSI;
use procfs::net::{TcpNetEntries, UdpNetEntries};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The flags of a listening UNIX socket.
const ACCEPTS: &str = "00010000";

/// One TCP socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TcpSocket {
    /// Its own end.
    pub local_address: SocketAddr,
    /// The peer's end.
    pub remote_address: SocketAddr,
    /// Its state.
    pub state: TcpState,
    /// The unread bytes or, for a listener, the clients that wait to be accepted.
    pub rx_queue: u32,
    /// The account that opened it.
    pub uid: u32,
    /// Its identity. It is 0 if no process has the socket open.
    pub inode: u64,
}

impl TcpSocket {
    /// Returns whether it is an end of a connection to a listener, other than a probe of this node.
    pub fn is_client_of(&self, listener: SocketAddr) -> bool {
        let is_it = |end: SocketAddr| {
            end.port() == listener.port()
                && (listener.ip().is_unspecified()
                    || end.ip().to_canonical() == listener.ip().to_canonical())
        };
        let (local, remote) = (self.local_address, self.remote_address);
        let is_probe = || crate::tcp::is_own(local, remote) || crate::tcp::is_own(remote, local);
        self.state != TcpState::Listen
            && (is_it(local) || local.ip() == remote.ip() && is_it(remote))
            && !is_probe()
    }
}

/// Returns the TCP sockets in every state.
pub fn tcp() -> Result<Vec<TcpSocket>, ReadError> {
    sock_diag::list(sock_diag::ALL).map_or_else(tcp_table, Ok)
}

/// Reads the same from `/proc`, for a kernel or a sandbox without sock_diag(7).
pub(super) fn tcp_table() -> Result<Vec<TcpSocket>, ReadError> {
    tcp_of(super::own())
}

/// Returns the TCP sockets in the network namespace of a process.
pub fn tcp_of(process: ProcessDir) -> Result<Vec<TcpSocket>, ReadError> {
    let read = |name: &str| {
        TcpNetEntries::from_file(process.path(name), procfs::current_system_info())
            .map(|table| table.0)
            .map_err(|e| ReadError::procfs("the TCP sockets", e))
    };
    let v4 = read("net/tcp")?;
    // The table is absent if IPv6 is disabled.
    let v6 = read("net/tcp6").optional()?;
    let rows = v4.into_iter().chain(v6.unwrap_or_default());
    Ok(Vec::from_iter(rows.map(|row| TcpSocket {
        local_address: row.local_address,
        remote_address: row.remote_address,
        state: row.state,
        rx_queue: row.rx_queue,
        uid: row.uid,
        inode: row.inode,
    })))
}

/// Returns the ports that are open in the network namespace of a process, each with whether it is for
/// TCP. Those on a loopback address are left out, because nothing outside reaches them.
pub fn open_ports_of(process: ProcessDir) -> Result<Vec<(bool, u16)>, ReadError> {
    let tcp = tcp_of(process)?.into_iter();
    let tcp = tcp.filter(|socket| socket.state == TcpState::Listen);
    let mut open = Vec::from_iter(tcp.map(|socket| (true, socket.local_address)));
    open.extend(
        unconnected_udp_of(process)?
            .into_values()
            .map(|address| (false, address)),
    );

    open.retain(|(_, address)| !address.ip().is_loopback());
    Ok(Vec::from_iter(
        open.iter().map(|(is_tcp, at)| (*is_tcp, at.port())),
    ))
}

/// Returns the number of open TCP sockets. This costs far less than listing them.
pub fn tcp_count() -> Result<u64, ReadError> {
    let v6 = file::text("/proc/net/sockstat6")
        .optional()?
        .unwrap_or_default();
    let text = file::text("/proc/net/sockstat")? + v6.as_str();
    let rows = text.lines().filter(|line| line.starts_with("TCP"));
    Ok(rows
        .filter_map(|row| row.split(' ').nth(2)?.parse::<u64>().ok())
        .sum())
}

/// Returns the number of sockets of all families.
pub fn socket_count() -> Result<u64, ReadError> {
    const PATH: &str = "/proc/net/sockstat";
    let text = file::text(PATH)?;
    let count = text.split_ascii_whitespace().nth(2).unwrap_or_default();
    count.parse().map_err(|e| ReadError::malformed(PATH, e))
}

/// Returns an ID that only the processes in this network namespace of this kernel share.
pub fn stack_id() -> Result<String, ReadError> {
    let (boot, namespace) = (
        file::text("/proc/sys/kernel/random/boot_id")?,
        file::link("/proc/self/ns/net")?,
    );
    Ok(hale_model::Digest::of(format!("{boot} {namespace:?}").as_bytes()).to_string())
}

/// Returns the listening TCP sockets.
pub fn listeners() -> Result<Vec<TcpSocket>, ReadError> {
    let mut all = sock_diag::list(sock_diag::LISTENING).map_or_else(tcp_table, Ok)?;
    all.retain(|socket| socket.state == TcpState::Listen);
    Ok(all)
}

/// Returns the TCP connections that only the peer has closed, if the kernel has sock_diag(7).
pub fn half_closed() -> Option<Vec<TcpSocket>> {
    sock_diag::list(1 << TcpState::CloseWait as u32)
}

/// Returns whether the kernel has sock_diag(7) for TCP. Asking also loads its modules.
pub fn has_diagnostics() -> bool {
    // Asking walks all listeners. Only success is remembered, because a failure may be transient.
    static IS_LOADED: AtomicBool = AtomicBool::new(false);
    let is_loaded = IS_LOADED.load(Relaxed) || sock_diag::list(sock_diag::LISTENING).is_some();
    IS_LOADED.fetch_or(is_loaded, Relaxed);
    is_loaded
}

/// Returns the sockets that listen on a port.
pub fn listeners_on(port: u16) -> Result<Vec<TcpSocket>, ReadError> {
    let mut all = listeners()?;
    all.retain(|socket| socket.local_address.port() == port);
    Ok(all)
}

/// Returns whether a listener has clients, or had one that the kernel still remembers.
pub fn has_clients(listener: SocketAddr) -> Result<bool, ReadError> {
    Ok(tcp()?.iter().any(|socket| socket.is_client_of(listener)))
}

/// Returns the socket that receives the connections to an address.
pub fn listener(address: SocketAddr) -> Result<Option<TcpSocket>, ReadError> {
    if let Some(found) = sock_diag::listener(address) {
        return Ok(Some(found));
    }
    Ok(listeners_on(address.port())?.into_iter().find(|socket| {
        let ip = socket.local_address.ip();
        (ip.is_ipv6() || address.is_ipv4())
            && (ip.is_unspecified() || ip.to_canonical() == address.ip().to_canonical())
    }))
}

/// Returns the number of datagrams that the kernel has discarded for the socket that is bound to
/// `address`, or `None` if there is no such socket or the table is unreadable.
pub fn udp_drops(address: std::net::SocketAddr) -> Option<u64> {
    let (table, octets) = match address.ip() {
        std::net::IpAddr::V4(ip) => ("/proc/net/udp", ip.octets().to_vec()),
        std::net::IpAddr::V6(ip) => ("/proc/net/udp6", ip.octets().to_vec()),
    };
    // The kernel prints an address as 32-bit words in the host's byte order.
    let words = octets.as_chunks::<4>().0.iter();
    let words: Vec<_> = words
        .map(|w| format!("{:08X}", u32::from_ne_bytes(*w)))
        .collect();
    let local = format!("{}:{:04X}", words.concat(), address.port());
    let table = std::fs::read_to_string(table).ok()?;
    let mut rows = table.lines().map(str::split_ascii_whitespace);
    let mut row = rows.find(|row| row.clone().nth(1) == Some(local.as_str()))?;
    row.next_back()?.parse().ok()
}

/// Returns the ports of the UDP sockets that receive from any sender, by inode.
pub fn unconnected_udp_ports() -> Result<HashMap<u64, u16>, ReadError> {
    let all = unconnected_udp()?.into_iter();
    Ok(all
        .map(|(inode, address)| (inode, address.port()))
        .collect())
}

/// Returns the addresses of the same sockets.
pub(crate) fn unconnected_udp() -> Result<HashMap<u64, SocketAddr>, ReadError> {
    unconnected_udp_of(super::own())
}

/// Returns the same for the network namespace of a process.
pub(super) fn unconnected_udp_of(
    process: ProcessDir,
) -> Result<HashMap<u64, SocketAddr>, ReadError> {
    let mut all = vec![];
    for name in ["net/udp", "net/udp6"] {
        let table = UdpNetEntries::from_file(process.path(name), procfs::current_system_info());
        let table = table.map_err(|e| ReadError::procfs("the UDP sockets", e));
        all.extend(table.optional()?.into_iter().flat_map(|table| table.0));
    }
    all.retain(|socket| socket.remote_address.port() == 0);
    Ok(all.iter().map(|s| (s.inode, s.local_address)).collect())
}

/// Returns whether a process is seen to have one of the sockets open. Only root sees the
/// descriptors of other users.
pub fn is_holder(pid: i32, sockets: &[TcpSocket]) -> Result<bool, ReadError> {
    let open = super::of(pid).descriptors().if_visible()?;
    let mut inodes = open.iter().flatten().filter_map(Descriptor::socket_inode);
    Ok(inodes.any(|inode| sockets.iter().any(|socket| socket.inode == inode)))
}

/// Returns the processes that are seen to have one of the sockets open.
pub fn holders(sockets: &[TcpSocket]) -> Result<Vec<i32>, ReadError> {
    super::select(|pid| Ok(!sockets.is_empty() && is_holder(pid, sockets)?))
}

/// Returns the paths to which UNIX sockets are bound, by inode. Abstract sockets are omitted.
pub fn unix_paths() -> Result<HashMap<u64, PathBuf>, ReadError> {
    unix_paths_with(|_| true)
}

/// Like [`unix_paths`], for the sockets that accept connections.
pub fn listening_unix_paths() -> Result<HashMap<u64, PathBuf>, ReadError> {
    unix_paths_with(|flags| flags == ACCEPTS)
}

/// Returns whether a UNIX socket listens at a path.
pub fn has_unix_listener(path: &Path) -> Result<bool, ReadError> {
    let real = path
        .canonicalize()
        .map_err(|e| ReadError::io(path.display(), &e));
    let Some(real) = real.optional()? else {
        return Ok(false);
    };
    let mut bound = listening_unix_paths()?.into_values();
    Ok(bound.any(|path| path.canonicalize().is_ok_and(|path| path == real)))
}

fn unix_paths_with(has_flags: fn(&str) -> bool) -> Result<HashMap<u64, PathBuf>, ReadError> {
    // `procfs` cuts a path at a space, and rejects the whole table if one has a newline.
    let parse = |line: &str| {
        let (fields, path) = line.split_at(line.find(" /")? + 1);
        let mut fields = fields.split_ascii_whitespace();
        let (flags, inode) = (fields.nth(3)?, fields.nth(2)?.parse().ok()?);
        (has_flags(flags) && fields.next().is_none()).then(|| (inode, path.into()))
    };
    let table = file::text("/proc/net/unix")?;
    Ok(table.lines().filter_map(parse).collect())
}

/// Returns the addresses of this host's interfaces, without loopback addresses. IPv4 comes first.
pub fn own_addresses() -> Result<Vec<IpAddr>, ReadError> {
    addresses_of(super::own())
}

/// Returns the same for the network namespace of a process.
pub fn addresses_of(process: ProcessDir) -> Result<Vec<IpAddr>, ReadError> {
    let v4 = file::text(&process.path("net/fib_trie"))?;
    let v6 = file::text(&process.path("net/if_inet6")).optional()?;
    Ok(parse_addresses(&v4, &v6.unwrap_or_default()))
}

pub(super) fn parse_addresses(fib_trie: &str, if_inet6: &str) -> Vec<IpAddr> {
    let pairs = fib_trie.lines().zip(fib_trie.lines().skip(1));
    let local = pairs.filter(|(_, route)| route.trim() == "/32 host LOCAL");
    let v4 = local.filter_map(|(leaf, _)| leaf.rsplit(' ').next()?.parse().ok());
    let bits = |line: &str| u128::from_str_radix(line.get(..32)?, 16).ok();
    let v6 = if_inet6.lines().filter_map(bits).map(Ipv6Addr::from_bits);
    let mut all: Vec<IpAddr> = v4.chain(v6.map(IpAddr::V6)).collect();
    let mut seen = std::collections::BTreeSet::new();
    all.retain(|address| !address.is_loopback() && seen.insert(*address));
    all
}

/// Returns whether ARP has failed to resolve an address.
pub fn is_unresolved_neighbor(address: Ipv4Addr) -> Result<bool, ReadError> {
    let table = procfs::net::arp().map_err(|e| ReadError::procfs("the ARP table", e))?;
    Ok(table
        .iter()
        .any(|e| e.ip_address == address && e.flags.is_empty()))
}

/// Returns whether an interface is administratively up (`IFF_UP`).
pub fn is_interface_up(name: &str) -> Result<bool, ReadError> {
    let path = format!("/sys/class/net/{name}/flags");
    let flags = u32::from_str_radix(file::text(&path)?.trim().trim_start_matches("0x"), 16);
    Ok(flags.map_err(|e| ReadError::malformed(path, e))? & 1 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

    #[test]
    fn an_unusual_socket_name_does_not_hide_the_others() {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["a b", "c\nd"].map(|name| directory.path().join(name));
        let _bound = paths.each_ref().map(|p| UnixListener::bind(p).unwrap());
        assert_eq!(has_unix_listener(&paths[0]), Ok(true));
        assert_eq!(has_unix_listener(directory.path()), Ok(false));
    }

    #[test]
    fn own_addresses_exclude_loopback_and_broadcast() {
        let v4 = "|-- 10.0.0.5\n /32 host LOCAL\n|-- 10.0.0.255\n /32 link BROADCAST\n";
        let v6 = "00000000000000000000000000000001 01 80 10 80 lo\n\
                  fd000000000000000000000000000005 02 40 00 80 eth0\n";
        let all = parse_addresses(&v4.repeat(2), v6);
        assert_eq!(format!("{all:?}"), "[10.0.0.5, fd00::5]");
    }
}
