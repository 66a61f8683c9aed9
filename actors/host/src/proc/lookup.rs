//! Asks the kernel for one listening socket (sock_diag(7)). Reading `/proc/net/tcp` instead walks a
//! hash table whose size grows with the host's memory.

use super::net::Listener;
use rustix::net::netlink::SOCK_DIAG;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use std::net::{IpAddr, SocketAddr};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;
const REQUEST_BYTES: u32 = 72;
/// Offsets in a response: `struct nlmsghdr`, then `struct inet_diag_msg`.
const KIND: usize = 4;
const STATE: usize = 17;
const BACKLOG: usize = 72;
const INODE: usize = 84;

/// Encodes `struct nlmsghdr` and `struct inet_diag_req_v2`.
fn request(address: SocketAddr) -> Vec<u8> {
    let (family, mut ip) = match address.ip().to_canonical() {
        IpAddr::V4(ip) => (AddressFamily::INET, ip.octets().to_vec()),
        IpAddr::V6(ip) => (AddressFamily::INET6, ip.octets().to_vec()),
    };
    ip.resize(16, 0);
    let (sequence_and_sender, peer_port, peer_and_interface) = ([0; 8], [0; 2], [0; 20]);
    let any_cookie = [0xff; 8];
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_sender,
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &(1_u32 << TCP_LISTEN).to_ne_bytes(),
        &address.port().to_be_bytes(),
        &peer_port,
        &ip,
        &peer_and_interface,
        &any_cookie,
    ]
    .concat()
}

/// Returns the socket that would receive a connection, without blocking. `None` proves nothing: the
/// kernel may lack the interface, and it omits a socket that is bound to a device.
pub(crate) fn listener(address: SocketAddr) -> Option<Listener> {
    let (family, flags) = (AddressFamily::NETLINK, SocketFlags::CLOEXEC);
    let socket = net::socket_with(family, SocketType::DGRAM, flags, Some(SOCK_DIAG)).ok()?;
    net::send(&socket, &request(address), SendFlags::DONTWAIT).ok()?;
    let mut buffer = [0_u8; 512];
    let (length, _) = net::recv(&socket, &mut buffer[..], RecvFlags::DONTWAIT).ok()?;
    let response = buffer.get(..length)?;
    let number = |at: usize| Some(u32::from_ne_bytes(*response.get(at..)?.first_chunk()?));
    let is_found = response
        .get(KIND..)?
        .starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    (is_found && response.get(STATE) == Some(&TCP_LISTEN)).then_some(Listener {
        backlog: number(BACKLOG)?,
        inode: number(INODE)?.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn the_kernel_reports_what_its_table_shows() {
        for bind in ["127.0.0.1:0", "0.0.0.0:0"] {
            let server = TcpListener::bind(bind).unwrap();
            let address = server.local_addr().unwrap();
            let _client = TcpStream::connect(address).unwrap();
            let row = crate::proc::net::listeners_on(address.port())
                .unwrap()
                .remove(0);
            let found = listener(address).unwrap();
            assert_eq!((found.backlog, found.inode), (1, row.inode));
            let other = SocketAddr::from(([127, 0, 0, 2], address.port()));
            assert_eq!(listener(other).is_some(), address.ip().is_unspecified());
        }
    }
}
