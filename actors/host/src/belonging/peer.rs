//! Asks the kernel which account owns the other end of a local TCP connection (sock_diag(7)).

use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use std::net::{IpAddr, SocketAddr};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;
/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Offsets in a response, which consists of `nlmsghdr` and `inet_diag_msg`.
const TYPE_OFFSET: usize = 4;
const STATE_OFFSET: usize = 17;
const UID_OFFSET: usize = 80;
const INODE_OFFSET: usize = 84;

/// Returns the user who connected from `peer` to `local`, or `None` if that socket is closed or not
/// in this network namespace. This does not block.
pub fn account_of_peer(peer: SocketAddr, local: SocketAddr) -> Option<u32> {
    let socket = net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
        Some(netlink::SOCK_DIAG),
    )
    .ok()?;
    net::send(&socket, &request(peer, local), SendFlags::empty()).ok()?;
    let mut buffer = [0; 512];
    let (length, _) = net::recv(&socket, &mut buffer[..], RecvFlags::empty()).ok()?;
    let response = buffer.get(..length)?;
    let number = |at: usize| Some(u32::from_ne_bytes(*response.get(at..)?.first_chunk()?));
    let kind = u16::from_ne_bytes(*response.get(TYPE_OFFSET..)?.first_chunk()?);
    // The kernel reports a closed socket as root's, and a listener if it finds no connection.
    let is_open = number(INODE_OFFSET)? != 0 && *response.get(STATE_OFFSET)? != TCP_LISTEN;
    number(UID_OFFSET).filter(|_| kind == SOCK_DIAG_BY_FAMILY && is_open)
}

fn request(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    let address = |of: SocketAddr| match of.ip().to_canonical() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let family = match source.ip().to_canonical() {
        IpAddr::V4(_) => AddressFamily::INET,
        IpAddr::V6(_) => AddressFamily::INET6,
    };
    let (sequence_and_port, any_interface) = ([0; 8], [0; 4]);
    let (all_states, no_cookie) = ([0xff; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_port,
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &all_states,
        &source.port().to_be_bytes(),
        &destination.port().to_be_bytes(),
        &address(source),
        &address(destination),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn only_an_open_connection_has_an_account() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let local = listener.local_addr().unwrap();
        let client = TcpStream::connect(local).unwrap();
        let (_server, peer) = listener.accept().unwrap();
        let own = rustix::process::geteuid().as_raw();
        assert_eq!(account_of_peer(peer, local), Some(own));
        assert_eq!(account_of_peer(local, local), None, "a listener");
        drop(client);
        // A child that another test is starting holds a copy of the socket for a moment.
        assert!((0..1_000_000).any(|_| account_of_peer(peer, local).is_none()));
    }
}
