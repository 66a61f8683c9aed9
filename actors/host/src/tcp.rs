//! Tests whether a port accepts connections, without the server seeing one.
//!
//! TLS servers, MySQL and sshd log an error for a client that sends nothing, and may block its
//! address. Like HAProxy's TCP check, this one delays the last ACK of the TCP handshake and sends a
//! reset instead. It still finds a closed port, a firewall, a lost route and a full accept queue.

use futures_util::FutureExt;
use hale_model::sync::lock;
use rustix::net::sockopt::{set_socket_linger, set_tcp_quickack};
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tokio::net::{TcpSocket, TcpStream, ToSocketAddrs, lookup_host};

/// Linux delays the ACK for 200 ms. After that the server has the connection, and a reset would be
/// an error to more servers than an orderly close.
const MAX_RESET_DELAY: Duration = Duration::from_millis(180);
const MAX_OWN_CONNECTIONS: usize = 512;

/// The client's and the server's port of the latest connections from [`connect`].
static OWN: Mutex<VecDeque<[u16; 2]>> = Mutex::new(VecDeque::new());

/// How many of them each server's port has had since the start.
static OPENED: Mutex<BTreeMap<u16, u64>> = Mutex::new(BTreeMap::new());

/// Opens a connection that is not counted among the server's clients.
pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    if let (Ok(client), Ok(server)) = (stream.local_addr(), stream.peer_addr()) {
        *lock(&OPENED).entry(server.port()).or_default() += 1;
        let mut own = lock(&OWN);
        own.truncate(MAX_OWN_CONNECTIONS - 1);
        own.push_front([client.port(), server.port()]);
    }
    Ok(stream)
}

/// Returns how many connections [`connect`] has opened to a port.
pub fn opened(port: u16) -> u64 {
    lock(&OPENED).get(&port).copied().unwrap_or_default()
}

/// Returns whether [`connect`] has recently opened a connection between these ports.
pub fn is_own(client: SocketAddr, server: SocketAddr) -> bool {
    lock(&OWN).contains(&[client.port(), server.port()])
}

/// Returns the first of a name's addresses that accepts connections. The caller sets the timeout.
///
/// # Errors
/// As for a connection.
pub async fn probe(address: impl ToSocketAddrs) -> io::Result<SocketAddr> {
    let mut last = io::Error::new(ErrorKind::InvalidInput, "could not resolve to any address");
    let addresses: Vec<SocketAddr> = lookup_host(address).await?.collect();
    for address in addresses {
        match half_open(address).await {
            Ok(()) => return Ok(address),
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn half_open(address: SocketAddr) -> io::Result<()> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    let is_delayed = set_tcp_quickack(&socket, false).is_ok();
    let handle = socket.as_fd().try_clone_to_owned()?;
    let began = Instant::now();
    let mut connect = Box::pin(socket.connect(address));
    match connect.as_mut().now_or_never() {
        Some(result) => drop(result?),
        // A local port responds within the call. Yielding could take too long on a busy host.
        None if rustix::net::getpeername(&handle).is_ok() => {}
        None => drop(connect.await?),
    }
    if is_delayed && began.elapsed() < MAX_RESET_DELAY {
        set_socket_linger(&handle, Some(Duration::ZERO))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_open_port_passes_and_its_server_sees_no_connection() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();
        let refused = probe(address).await.unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        let server = socket.listen(64).unwrap().into_std().unwrap();
        let mut late = 0;
        for _ in 0..20 {
            let began = Instant::now();
            assert_eq!(probe(address).await.unwrap(), address);
            late += usize::from(began.elapsed() >= MAX_RESET_DELAY);
        }
        assert!(server.incoming().map_while(Result::ok).count() <= late);
    }
}
