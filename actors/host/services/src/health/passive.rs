//! Checks a local TCP server from the kernel's tables, without connecting. An unknown server may
//! log an error for a client that sends nothing, or start work for it.

use super::{Failure, FailureKind, ownership};
use hale_host::ReadError;
use hale_host::manager::Managed;
use hale_host::proc::net::{self, TcpState};
use hale_host::proc::sock_diag;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

/// The first delay between 2 readings of the accept queue. Each further one is twice as long.
const FIRST_DELAY: Duration = Duration::from_millis(2);
const MAX_DELAY: Duration = Duration::from_millis(500);

/// A local TCP server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The name of its service.
    pub service: String,
    /// Where it listens.
    pub address: SocketAddr,
    /// The service that must hold the socket.
    pub owner: Option<Managed>,
    /// Whether it speaks HTTP, so that a request may be learned.
    pub learns: bool,
}

pub(super) async fn check(server: &Server) -> Result<(), Failure> {
    let mut address = server.address;
    let listener = sock_diag::listener(address);

    // The usual case needs no other thread.
    let is_idle = listener.is_some_and(|found| {
        found.rx_queue == 0 && (server.owner.is_none() || ownership::is_known(address, found.inode))
    });
    if !is_idle {
        if let Some(owner) = &server.owner {
            address = Box::pin(ownership::verify(address, owner)).await?;
        }
        drained(address).await?;
    }
    Ok(())
}

/// Returns once the server has accepted the clients that are waiting now. The caller sets the timeout.
async fn drained(address: SocketAddr) -> Result<(), Failure> {
    let mut waiting: Option<BTreeSet<SocketAddr>> = None;
    let mut delay = FIRST_DELAY;
    loop {
        match read(move || net::listener(address))
            .await?
            .map(|found| found.rx_queue)
        {
            None => return Err(io::Error::from(ErrorKind::ConnectionRefused).into()),
            Some(0) => return Ok(()),
            // Listing the connections is expensive, and most queues are empty again in a moment.
            Some(_) if delay < MAX_DELAY => {}
            Some(_) => {
                let mut clients = read(move || unaccepted(address)).await?;
                clients.retain(|client| waiting.as_ref().is_none_or(|all| all.contains(client)));
                if clients.is_empty() {
                    return Ok(());
                }
                waiting = Some(clients);
            }
        }
        tokio::time::sleep(delay).await;
        delay = MAX_DELAY.min(delay * 2);
    }
}

async fn read<T: Send + 'static>(
    table: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, Failure> {
    let result = hale_host::reading::scan("the TCP sockets", table).await;
    result.map_err(|error| Failure::new(FailureKind::Other, error))
}

/// Returns the clients in the accept queue. Their sockets have no inode yet.
fn unaccepted(address: SocketAddr) -> Result<BTreeSet<SocketAddr>, ReadError> {
    let mut all = net::tcp()?;
    all.retain(|socket| {
        let is_open = matches!(socket.state, TcpState::Established | TcpState::CloseWait);
        is_open
            && socket.inode == 0
            && socket.local_address.port() == address.port()
            && !hale_host::tcp::is_own(socket.remote_address, socket.local_address)
    });
    Ok(all.iter().map(|socket| socket.remote_address).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::{Attempt, Probe};

    #[tokio::test]
    async fn a_closed_port_or_a_waiting_client_fails_and_the_server_sees_no_connection() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();
        let failure = async |seconds| {
            let attempt = Attempt {
                timeout: Duration::from_secs(seconds),
                reads_body: false,
            };
            let result = Probe::Passive(Server {
                service: String::new(),
                address,
                owner: None,
                learns: false,
            })
            .run(attempt)
            .await;
            result.err().map(|failure| failure.kind)
        };
        assert_eq!(failure(60).await, Some(FailureKind::Refused));
        let server = socket.listen(8).unwrap();
        assert_eq!(failure(60).await, None);
        let client = std::net::TcpStream::connect(address).unwrap();
        assert_eq!(failure(2).await, Some(FailureKind::Timeout));
        let (_connection, first) = server.accept().await.unwrap();
        assert_eq!(first, client.local_addr().unwrap());
        assert_eq!(failure(60).await, None);
    }
}
