//! Receives the final counters of TCP connections as the kernel destroys them (sock_diag(7)).
//!
//! A response and the end of its connection usually fall between two lists of sockets. `ss --events`
//! reads the same messages, but it buffers its output and never exits.

use super::sock_diag::{addresses, field};
use crate::ReadError;
use rustix::io::Errno;
use rustix::net::netlink::{SOCK_DIAG, SocketAddrNetlink};
use rustix::net::{self, AddressFamily, RecvFlags, SocketFlags, SocketType};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;

/// The bits of `SKNLGRP_INET_TCP_DESTROY` and `SKNLGRP_INET6_TCP_DESTROY`.
const GROUPS: u32 = 0b101;
const BUFFER_BYTES: usize = 4 << 20;
const MAX_MESSAGES: usize = 8192;
/// The attributes of a message follow `struct nlmsghdr` and `struct inet_diag_msg`.
const ATTRIBUTES: usize = 88;
const INET_DIAG_INFO: u16 = 2;
/// Offsets in `struct tcp_info`.
const LAST_DATA_SENT: usize = 44;
const LAST_DATA_RECEIVED: usize = 52;
const BYTES_ACKED: usize = 120;
const BYTES_RECEIVED: usize = 128;
const BYTES_SENT: usize = 200;

/// One end of a connection that no longer exists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Closed {
    pub(crate) port: u16,
    pub(crate) peer: String,
    pub(crate) bytes_sent: u64,
    /// This and the next counter include 1 for a FIN.
    pub(crate) bytes_acked: u64,
    pub(crate) bytes_received: u64,
}

/// The same for a reader that keeps only counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Totals {
    /// The address of this end.
    pub local: SocketAddr,
    /// The address of the other end.
    pub peer: SocketAddr,
    /// This and the next counter include 1 for a FIN.
    pub bytes_acked: u64,
    /// The bytes that this end has received.
    pub bytes_received: u64,
    /// The time since data was last sent, or else since the connection began.
    pub sent_ago: Duration,
    /// The time since it last received data.
    pub received_ago: Duration,
}

/// A subscription to the connections that close in this network namespace.
#[derive(Debug)]
pub struct Subscription(OwnedFd);

impl Subscription {
    /// Subscribes to the kernel's reports of closed TCP sockets.
    pub fn open() -> Result<Self, ReadError> {
        let open = || -> Result<Self, Errno> {
            let (family, flags) = (AddressFamily::NETLINK, SocketFlags::CLOEXEC);
            let socket = net::socket_with(family, SocketType::DGRAM, flags, Some(SOCK_DIAG))?;
            net::sockopt::set_socket_recv_buffer_size(&socket, BUFFER_BYTES)?;
            net::bind(&socket, &SocketAddrNetlink::new(0, GROUPS))?;
            Ok(Self(socket))
        };
        open().map_err(|errno| ReadError::io("the kernel's socket events", &errno.into()))
    }

    /// Returns those since the last call, without waiting, and whether that is all of them. The kernel
    /// drops what exceeds the buffer.
    pub(crate) fn drain(&self) -> (Vec<Closed>, bool) {
        self.read(MAX_MESSAGES, parse)
    }

    /// Like [`Self::drain`], for at most `limit` connections.
    pub fn drain_totals(&self, limit: usize) -> (Vec<Totals>, bool) {
        self.read(limit, parse_totals)
    }

    fn read<T>(&self, limit: usize, parse: fn(&[u8]) -> Option<T>) -> (Vec<T>, bool) {
        let mut is_complete = true;
        let (mut all, mut buffer) = (vec![], [0_u8; 2048]);
        for _ in 0..limit {
            match net::recv(&self.0, &mut buffer[..], RecvFlags::DONTWAIT) {
                Ok((length, _)) => match buffer.get(..length).and_then(parse) {
                    Some(closed) => all.push(closed),
                    None => is_complete = false,
                },
                Err(Errno::NOBUFS) => is_complete = false,
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return (all, is_complete),
                Err(_) => break,
            }
        }
        (all, false)
    }
}

pub(super) fn parse(message: &[u8]) -> Option<Closed> {
    let (local, peer) = addresses(message)?;
    let info = tcp_info(message.get(ATTRIBUTES..)?)?;
    let counter = |at| field(info, at).map(u64::from_ne_bytes);
    Some(Closed {
        port: local.port(),
        peer: SocketAddr::new(peer.ip().to_canonical(), peer.port()).to_string(),
        bytes_sent: counter(BYTES_SENT)?,
        bytes_acked: counter(BYTES_ACKED)?,
        bytes_received: counter(BYTES_RECEIVED)?,
    })
}

pub(super) fn parse_totals(message: &[u8]) -> Option<Totals> {
    let (local, peer) = addresses(message)?;
    let info = tcp_info(message.get(ATTRIBUTES..)?)?;
    let counter = |at| field(info, at).map(u64::from_ne_bytes);
    let age = |at| field(info, at).map(|ms| Duration::from_millis(u32::from_ne_bytes(ms).into()));
    Some(Totals {
        local,
        peer,
        bytes_acked: counter(BYTES_ACKED)?,
        bytes_received: counter(BYTES_RECEIVED)?,
        sent_ago: age(LAST_DATA_SENT)?,
        received_ago: age(LAST_DATA_RECEIVED)?,
    })
}

fn tcp_info(mut attributes: &[u8]) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        let payload = attributes.get(4..length)?;
        if u16::from_ne_bytes(field(attributes, 2)?) == INET_DIAG_INFO {
            return Some(payload);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_closed_connection_reports_what_it_sent() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let subscription = Subscription::open().unwrap();
        // Other programs can overflow the buffer, so this repeats the exchange.
        let closed = (0..10_000).find_map(|_| {
            let mut client = TcpStream::connect(address).unwrap();
            listener.accept().unwrap().0.write_all(&[0; 50]).unwrap();
            client.read_to_end(&mut vec![]).unwrap();
            let mut all = subscription.drain().0.into_iter();
            all.find(|closed| closed.port == address.port())
        });
        let closed = closed.unwrap();
        assert_eq!((closed.bytes_sent, closed.bytes_acked), (50, 51));
        assert!(closed.peer.starts_with("127.0.0.1:"));
        assert_eq!(parse(&[0; 200]), None);
    }
}
