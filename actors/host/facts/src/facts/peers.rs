//! `facts.peers`: whether the servers that the target sends to accept new connections.

use super::{Facts, Read};
use futures_util::future::join_all;
use hale_host::{ReadError, tool};
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::net::TcpStream;

const MAX_PEERS: usize = 8;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that a server on this host has to take a connection from its queue.
const ACCEPT_DELAY: Duration = Duration::from_millis(200);

/// The server at the target's `peer_address`, or else those that its processes are connected to.
/// Hale opens one TCP connection to each, and sends nothing.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Peers {
    /// Their hosts and ports, at most 8.
    pub addresses: Vec<String>,
    /// Those that accept no connection, or are on this host and leave it waiting in their queue.
    pub unavailable: Vec<String>,
}

pub(super) async fn read(facts: &Facts) -> Read<Peers> {
    let addresses: BTreeSet<String> = match facts.target().text("peer_address") {
        Some(address) => [without_scheme(address)].into(),
        None => {
            let peers = facts.process().await?.into_iter().flat_map(|p| &p.peers);
            peers.map(|peer| peer.address.clone()).collect()
        }
    };
    Peers::check(addresses).await.map(Some)
}

/// Returns the host and port of an address that may be an `smtp:` URL.
fn without_scheme(address: &str) -> String {
    match address.strip_prefix("smtp://") {
        Some(host) if !host.contains(':') => format!("{host}:25"),
        other => other.unwrap_or(address).to_owned(),
    }
}

impl Peers {
    pub(super) async fn check(addresses: BTreeSet<String>) -> Result<Self, ReadError> {
        let addresses: Vec<String> = addresses.into_iter().take(MAX_PEERS).collect();
        let connect = |address| tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
        let streams = join_all(addresses.iter().map(connect)).await.into_iter();
        let streams: Vec<_> = streams.map(|stream| stream.ok()?.ok()).collect();
        tokio::time::sleep(ACCEPT_DELAY).await;
        let sockets = tool::sockets().await?;
        let is_served = |stream: &TcpStream| {
            let (own, peer) = (stream.local_addr().ok()?, stream.peer_addr().ok()?);
            let is_local = peer.ip().is_loopback() || peer.ip() == own.ip();
            let mut queues = sockets
                .iter()
                .filter(|s| s.is_listening && s.port() == Some(peer.port()));
            Some(!is_local || queues.all(|listener| listener.unread == 0))
        };
        let results = addresses.iter().zip(&streams);
        let failed =
            results.filter(|(_, stream)| stream.as_ref().and_then(is_served) != Some(true));
        let unavailable = failed.map(|(address, _)| address.clone()).collect();
        streams
            .into_iter()
            .flatten()
            .for_each(hale_host::linger::close);
        Ok(Self {
            addresses,
            unavailable,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn a_server_that_never_accepts_is_unavailable() {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (working, hung) = (bind().await, bind().await);
        let addresses = [&working, &hung].map(|l| l.local_addr().unwrap().to_string());
        let (peers, _) = tokio::join!(Peers::check(addresses.clone().into()), working.accept());
        assert_eq!(peers.unwrap().unavailable, [addresses[1].clone()]);
        assert_eq!(without_scheme("smtp://relay"), "relay:25");
    }
}
