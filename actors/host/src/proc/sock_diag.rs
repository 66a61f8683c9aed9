//! Asks the kernel for TCP sockets (sock_diag(7)). Reading `/proc/net/tcp` instead walks a hash table
//! whose size grows with the host's memory, even if only the listeners are wanted.

use super::net::{TcpSocket, TcpState};
use rustix::fd::OwnedFd;
use rustix::net::netlink::SOCK_DIAG;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Sets of states. `ALL` has those that `/proc/net/tcp` shows.
pub(super) const LISTENING: u32 = 1 << TcpState::Listen as u32;
pub(super) const ALL: u32 = (2 << TcpState::NewSynRecv as u32) - 2;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_DUMP: u16 = 0x300;
const IPPROTO_TCP: u8 = 6;
const REQUEST_BYTES: u32 = 72;
/// The kernel sends no larger datagram.
const MAX_DATAGRAM_BYTES: usize = 32 << 10;
/// Offsets in a response: `struct nlmsghdr`, then `struct inet_diag_msg` or an error number.
const KIND: usize = 4;
const BODY: usize = 16;
const STATE: usize = 17;
const LOCAL_PORT: usize = 20;
const REMOTE_PORT: usize = 22;
const LOCAL_IP: usize = 24;
const REMOTE_IP: usize = 40;
const RX_QUEUE: usize = 72;
const UID: usize = 80;
const INODE: usize = 84;

/// Sends `struct nlmsghdr` and `struct inet_diag_req_v2`, and returns the socket for the response.
fn request(address: SocketAddr, states: u32, flags: u16) -> Option<OwnedFd> {
    let (family, mut ip) = match address.ip().to_canonical() {
        IpAddr::V4(ip) => (AddressFamily::INET, ip.octets().to_vec()),
        IpAddr::V6(ip) => (AddressFamily::INET6, ip.octets().to_vec()),
    };
    ip.resize(16, 0);
    let (sequence_and_sender, peer_port, peer_and_interface) = ([0; 8], [0; 2], [0; 20]);
    let any_cookie = [0xff; 8];
    let message = [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(NLM_F_REQUEST | flags).to_ne_bytes(),
        &sequence_and_sender,
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &states.to_ne_bytes(),
        &address.port().to_be_bytes(),
        &peer_port,
        &ip,
        &peer_and_interface,
        &any_cookie,
    ];
    let (family, flags) = (AddressFamily::NETLINK, SocketFlags::CLOEXEC);
    let socket = net::socket_with(family, SocketType::DGRAM, flags, Some(SOCK_DIAG)).ok()?;
    net::send(&socket, &message.concat(), SendFlags::DONTWAIT).ok()?;
    Some(socket)
}

/// Returns the next datagram. The kernel has queued it during the previous call, so this never waits.
fn receive<'a>(socket: &OwnedFd, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let (length, _) = net::recv(socket, &mut *buffer, RecvFlags::DONTWAIT).ok()?;
    buffer.get(..length).filter(|bytes| !bytes.is_empty())
}

pub(super) fn field<const N: usize>(message: &[u8], at: usize) -> Option<[u8; N]> {
    message.get(at..)?.first_chunk().copied()
}

/// Returns the local and the remote end of a message's socket.
pub(super) fn addresses(message: &[u8]) -> Option<(SocketAddr, SocketAddr)> {
    let family = *message.get(BODY)?;
    let address = |ip, port| {
        let ip = match u16::from(family) == AddressFamily::INET.as_raw() {
            true => IpAddr::from(field::<4>(message, ip)?),
            false => IpAddr::from(field::<16>(message, ip)?),
        };
        Some(SocketAddr::new(
            ip,
            u16::from_be_bytes(field(message, port)?),
        ))
    };
    address(LOCAL_IP, LOCAL_PORT).zip(address(REMOTE_IP, REMOTE_PORT))
}

/// Parses one message, unless it is an error or the end of a list.
fn parse(message: &[u8]) -> Option<TcpSocket> {
    let number = |at| field(message, at).map(u32::from_ne_bytes);
    let (local_address, remote_address) = addresses(message)?;
    (field(message, KIND)? == SOCK_DIAG_BY_FAMILY.to_ne_bytes()).then_some(TcpSocket {
        local_address,
        remote_address,
        state: TcpState::from_u8(*message.get(STATE)?)?,
        rx_queue: number(RX_QUEUE)?,
        uid: number(UID)?,
        inode: number(INODE)?.into(),
    })
}

/// Returns the socket that would receive a connection, without blocking. `None` proves nothing: the
/// kernel may lack the interface, and it omits a socket that is bound to a device.
pub fn listener(address: SocketAddr) -> Option<TcpSocket> {
    let socket = request(address, LISTENING, 0)?;
    parse(receive(&socket, &mut [0; 512])?).filter(|found| found.state == TcpState::Listen)
}

/// Returns the sockets in these states, IPv4 first. Returns `None` unless the list is complete.
pub(super) fn list(states: u32) -> Option<Vec<TcpSocket>> {
    let (mut all, mut buffer) = (vec![], vec![0; MAX_DATAGRAM_BYTES]);
    for any in [
        IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        Ipv6Addr::UNSPECIFIED.into(),
    ] {
        let socket = request(SocketAddr::new(any, 0), states, NLM_F_DUMP)?;
        while !append(receive(&socket, &mut buffer)?, &mut all)? {}
    }
    Some(all)
}

/// Appends the sockets of one datagram, and returns whether it ends the list.
pub(super) fn append(mut datagram: &[u8], all: &mut Vec<TcpSocket>) -> Option<bool> {
    while !datagram.is_empty() {
        let length = u32::from_ne_bytes(field(datagram, 0)?) as usize;
        let message = datagram.get(..length)?;
        if field(message, KIND)? == NLMSG_DONE.to_ne_bytes() {
            return (field(message, BODY)? == [0; 4]).then_some(true);
        }
        all.push(parse(message)?);
        datagram = datagram.get(length.next_multiple_of(4)..)?;
    }
    Some(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn the_kernel_reports_what_its_table_shows() {
        // So many connections need several datagrams.
        const CLIENTS: u32 = 100;
        let servers = ["127.0.0.1:0", "0.0.0.0:0", "[::]:0"].map(TcpListener::bind);
        // IPv6 may be disabled.
        assert!(servers[..2].iter().all(Result::is_ok));
        for server in servers.into_iter().flatten() {
            let address = server.local_addr().unwrap();
            let connect = |_| TcpStream::connect(("127.0.0.1", address.port())).unwrap();
            let _clients = Vec::from_iter((0..CLIENTS).map(connect));
            let own = |mut all: Vec<TcpSocket>| {
                all.retain(|s| s.local_address.port() == address.port());
                all.retain(|s| matches!(s.state, TcpState::Listen | TcpState::Established));
                all.sort_by_key(|s| s.remote_address.port());
                // A list repeats a socket if another test opens one meanwhile.
                all.dedup();
                all
            };
            let listed = own(list(ALL).unwrap());
            assert_eq!(listed.len(), 1 + CLIENTS as usize);
            assert_eq!(listed, own(crate::proc::net::tcp_table().unwrap()));
            assert_eq!(own(list(LISTENING).unwrap()), listed[..1]);
            assert_eq!(listener(address).unwrap().rx_queue, CLIENTS);
            let other = SocketAddr::from(([127, 0, 0, 2], address.port()));
            assert_eq!(listener(other).is_some(), address.ip().is_unspecified());
        }
    }

    #[test]
    fn a_list_that_ends_with_an_error_is_not_taken_for_an_empty_one() {
        let end = |kind: u16, error: i32| {
            let (length, rest) = (20_u32.to_ne_bytes(), [0; 10]);
            let message = [
                &length[..],
                &kind.to_ne_bytes(),
                &rest,
                &error.to_ne_bytes(),
            ];
            append(&message.concat(), &mut vec![])
        };
        assert_eq!(
            [end(3, 0), end(3, -2), end(2, -2)],
            [Some(true), None, None]
        );
    }
}
