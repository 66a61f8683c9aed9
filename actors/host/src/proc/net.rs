//! Reads the kernel's tables of sockets, addresses and neighbors (proc_net(5)).

pub use procfs::net::{TcpNetEntry as TcpSocket, TcpState};

use super::{Descriptor, file};
use crate::{Optional, ReadError};
use std::collections::HashMap;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// The flags of a listening UNIX socket.
const ACCEPTS: &str = "00010000";
/// Less than a row of the TCP table. The kernel searches its connections until a read is full.
const ROW_BUFFER_BYTES: usize = 128;

/// Returns the TCP sockets in every state.
pub fn tcp() -> Result<Vec<TcpSocket>, ReadError> {
    let failed = |e| ReadError::procfs("the TCP sockets", e);
    let mut all = procfs::net::tcp().map_err(failed)?;
    // The table is absent if IPv6 is disabled.
    let v6 = procfs::net::tcp6().map_err(failed).optional()?;
    all.extend(v6.unwrap_or_default());
    Ok(all)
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

/// Returns an ID that only the processes in this network namespace of this kernel share.
pub fn stack_id() -> Result<String, ReadError> {
    let (boot, namespace) = (
        file::text("/proc/sys/kernel/random/boot_id")?,
        file::link("/proc/self/ns/net")?,
    );
    Ok(hale_model::Digest::of(format!("{boot} {namespace:?}").as_bytes()).to_string())
}

/// Returns the listening TCP sockets. The `rx_queue` of each is its backlog.
pub fn listeners() -> Result<Vec<TcpSocket>, ReadError> {
    let mut all = tcp()?;
    all.retain(|socket| socket.state == TcpState::Listen);
    Ok(all)
}

/// Returns the sockets that listen on a port.
pub fn listeners_on(port: u16) -> Result<Vec<TcpSocket>, ReadError> {
    let mut all = listeners()?;
    all.retain(|socket| socket.local_address.port() == port);
    Ok(all)
}

/// Returns whether a listener has clients, or had one that the kernel still remembers.
pub fn has_clients(listener: SocketAddr) -> Result<bool, ReadError> {
    let is_it = |end: SocketAddr| {
        end.port() == listener.port()
            && (listener.ip().is_unspecified()
                || end.ip().to_canonical() == listener.ip().to_canonical())
    };
    Ok(tcp()?.iter().any(|socket| {
        let (local, remote) = (socket.local_address, socket.remote_address);
        socket.state != TcpState::Listen
            && (is_it(local) || local.ip() == remote.ip() && is_it(remote))
    }))
}

/// A socket that listens.
#[derive(Debug, Clone, Copy)]
pub struct Listener {
    /// How many clients wait to be accepted.
    pub backlog: u32,
    /// The socket's identity.
    pub inode: u64,
}

/// Returns the socket that receives the connections to an address.
/// At most, this reads the listeners with which each table begins.
pub fn listener(address: SocketAddr) -> Result<Option<Listener>, ReadError> {
    if let Some(found) = super::lookup::listener(address) {
        return Ok(Some(found));
    }
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].into_iter();
    for path in tables.skip(address.is_ipv6().into()) {
        let failed = |e| ReadError::io(path, &e);
        let Some(table) = std::fs::File::open(path).map_err(failed).optional()? else {
            continue;
        };
        for row in BufReader::with_capacity(ROW_BUFFER_BYTES, table)
            .lines()
            .skip(1)
        {
            let Some((ip, port, found)) = parse_listener(&row.map_err(failed)?) else {
                break;
            };
            if port == address.port() && (ip.is_unspecified() || ip == address.ip().to_canonical())
            {
                return Ok(Some(found));
            }
        }
    }
    Ok(None)
}

/// Parses the address, port and backlog in `0: 0100007F:1F90 00000000:0000 0A 00000000:00000002 …`.
pub(super) fn parse_listener(row: &str) -> Option<(IpAddr, u16, Listener)> {
    let hex = |digits: &str| u32::from_str_radix(digits, 16).ok();
    let mut fields = row.split_ascii_whitespace();
    let (ip, port) = fields.nth(1)?.split_once(':')?;
    fields.nth(1).filter(|state| *state == "0A")?;
    let backlog = hex(fields.next()?.split_once(':')?.1)?;
    let inode = fields.nth(4)?.parse().ok()?;
    let mut bytes: Vec<u8> = vec![];
    for at in (0..ip.len()).step_by(8) {
        bytes.extend(hex(ip.get(at..at + 8)?)?.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(v4) => IpAddr::from(v4),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some((
        ip.to_canonical(),
        hex(port)?.try_into().ok()?,
        Listener { backlog, inode },
    ))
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
    let failed = |e| ReadError::procfs("the UDP sockets", e);
    let mut all = procfs::net::udp().map_err(failed)?;
    all.extend(
        procfs::net::udp6()
            .map_err(failed)
            .optional()?
            .unwrap_or_default(),
    );
    all.retain(|socket| socket.remote_address.port() == 0);
    Ok(all
        .iter()
        .map(|s| (s.inode, s.local_address.port()))
        .collect())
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
    let v4 = file::text("/proc/net/fib_trie")?;
    let v6 = file::text("/proc/net/if_inet6").optional()?;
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
