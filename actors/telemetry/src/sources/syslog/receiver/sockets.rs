//! Reads syslog messages from UDP datagrams and TCP connections.

use super::{Intake, Peer, Protocol, Refusal};
use crate::sources::syslog::Framer;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout_at};

const MAX_DATAGRAM_BYTES: usize = 65_536;
pub(super) const MAX_CONNECTIONS: usize = 256;
/// A connection is closed after this time without a complete message.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The time for the first message if a token is required.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(10);
/// Holds fewer messages than the rate limit's burst.
const CHUNK_BYTES: usize = 8 << 10;
/// The pause when the rate is exceeded, or when a connection cannot be accepted.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Binds `address`, and returns the bound address and the task that serves it.
pub(super) async fn serve(
    transport: Protocol,
    address: SocketAddr,
    intake: Arc<Intake>,
) -> io::Result<(SocketAddr, JoinHandle<()>)> {
    if transport == Protocol::Udp {
        let socket = UdpSocket::bind(address).await?;
        let bound = socket.local_addr()?;
        return Ok((bound, tokio::spawn(receive(socket, bound, intake))));
    }
    let listener = TcpListener::bind(address).await?;
    let bound = listener.local_addr()?;
    Ok((bound, tokio::spawn(accept(listener, intake))))
}

fn peer(transport: Protocol, from: SocketAddr, to: SocketAddr) -> Peer {
    let address = from.ip().to_canonical();
    Peer {
        transport,
        address,
        is_local: address.is_loopback() || address == to.ip().to_canonical(),
    }
}

async fn receive(socket: UdpSocket, bound: SocketAddr, intake: Arc<Intake>) {
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    // After an error, the next cycle binds the address again.
    while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
        // A refusal is counted, and UDP cannot respond.
        let _ = intake.take(&buffer[..length], peer(Protocol::Udp, from, bound));
    }
}

async fn accept(listener: TcpListener, intake: Arc<Intake>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        let accepted = accepted.and_then(|(stream, from)| Ok((stream.local_addr()?, from, stream)));
        let Ok((to, from, stream)) = accepted else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        let peer = peer(Protocol::Tcp, from, to);
        if connections.len() < MAX_CONNECTIONS {
            connections.spawn(read(stream, peer, Arc::clone(&intake)));
        } else {
            intake.refuse(Refusal::Connections, peer);
        }
    }
}

/// Reads a connection until it ends, is idle or sends a message without the token.
async fn read(mut stream: TcpStream, peer: Peer, intake: Arc<Intake>) {
    // The extra byte shows that a message was too long.
    let mut framer = Framer::new(intake.max_bytes + 1);
    let mut buffer = vec![0; CHUNK_BYTES];
    let first_timeout = match intake.token {
        Some(_) => AUTHENTICATION_TIMEOUT,
        None => IDLE_TIMEOUT,
    };
    let mut deadline = Instant::now() + first_timeout;
    while let Ok(Ok(length @ 1..)) = timeout_at(deadline, stream.read(&mut buffer)).await {
        let (mut messages, mut is_refused) = (0, false);
        framer.feed(&buffer[..length], &mut |message| {
            messages += 1;
            is_refused |= intake.take(message, peer).is_err();
        });
        if is_refused {
            return;
        }
        while !intake.has_capacity(messages) {
            sleep(RETRY_DELAY).await;
        }
        if messages > 0 {
            deadline = Instant::now() + IDLE_TIMEOUT;
        }
    }
    framer.finish(&mut |message| {
        let _ = intake.take(message, peer);
    });
}
