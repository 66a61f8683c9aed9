//! Asks the kernel to which path a Unix socket is connected (sock_diag(7)). This takes microseconds,
//! so it also works for a connection that lasts for one request.

use super::sock_diag::field;
use rustix::net::netlink::SOCK_DIAG;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const UDIAG_SHOW_NAME: u32 = 1;
const UDIAG_SHOW_PEER: u32 = 4;
const UNIX_DIAG_NAME: u16 = 0;
const UNIX_DIAG_PEER: u16 = 2;
const REQUEST_BYTES: u32 = 40;
/// Offsets in a response: `struct nlmsghdr`, `struct unix_diag_msg`, and then the attributes.
const KIND: usize = 4;
const ATTRIBUTES: usize = 32;
const ATTRIBUTE_HEADER_BYTES: usize = 4;

/// Returns the path of the server that has accepted a socket's connection. `None` proves nothing:
/// the socket may be of another family, or the server may not have accepted it yet.
pub fn server_of(inode: u64) -> Option<String> {
    let peer = attribute(u32::try_from(inode).ok()?, UDIAG_SHOW_PEER, UNIX_DIAG_PEER)?;
    let peer = u32::from_ne_bytes(field(&peer, 0)?);

    // An accepted socket has the name of its listener.
    let name = attribute(peer, UDIAG_SHOW_NAME, UNIX_DIAG_NAME)?;
    let path = name.split(|byte| *byte == 0).next()?;
    let path = String::from_utf8(path.to_vec()).ok()?;
    path.starts_with('/').then_some(path)
}

/// Sends `struct unix_diag_req` for one socket, and returns an attribute of the response.
fn attribute(inode: u32, show: u32, kind: u16) -> Option<Vec<u8>> {
    let sequence_and_sender = [0; 8];
    let any_state = [0xff; 4];
    let any_cookie = [0xff; 8];
    let request = [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_sender,
        &[AddressFamily::UNIX.as_raw() as u8, 0, 0, 0],
        &any_state,
        &inode.to_ne_bytes(),
        &show.to_ne_bytes(),
        &any_cookie,
    ];

    // The kernel responds during the call that sends, so this never waits.
    let flags = SocketFlags::CLOEXEC;
    let socket = net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        flags,
        Some(SOCK_DIAG),
    );
    let socket = socket.ok()?;
    net::send(&socket, &request.concat(), SendFlags::DONTWAIT).ok()?;
    let mut buffer = [0; 512];
    let (length, _) = net::recv(&socket, &mut buffer[..], RecvFlags::DONTWAIT).ok()?;
    find(buffer.get(..length)?, kind).map(<[u8]>::to_vec)
}

/// Returns the value of an attribute, unless the response is an error or lacks it.
fn find(response: &[u8], kind: u16) -> Option<&[u8]> {
    if field(response, KIND)? != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return None;
    }
    let mut rest = response.get(ATTRIBUTES..)?;
    loop {
        let length = usize::from(u16::from_ne_bytes(field(rest, 0)?));
        let value = rest.get(ATTRIBUTE_HEADER_BYTES..length)?;
        if field(rest, 2)? == kind.to_ne_bytes() {
            return Some(value);
        }
        rest = rest.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fd::AsFd;
    use std::os::unix::net::{UnixListener, UnixStream};

    fn server(socket: impl AsFd) -> Option<String> {
        server_of(rustix::fs::fstat(socket).unwrap().st_ino)
    }

    #[test]
    fn only_a_client_has_a_server() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let client = UnixStream::connect(&path).unwrap();
        let (accepted, _) = listener.accept().unwrap();

        assert_eq!(server(&client).as_deref(), path.to_str());
        assert_eq!([server(&accepted), server(&listener)], [None, None]);
        assert_eq!(
            server(std::net::TcpListener::bind("127.0.0.1:0").unwrap()),
            None
        );
    }
}
