//! Helpers that start endpoints on loopback.

#![allow(unreachable_pub, reason = "helpers of a test program")]

use hale_model::{Keypair, NodeId, wire};
use hale_transport::{Arrivals, Config, Endpoint, Lane, Limits, Peer, TransportError, Trust};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const CLUSTER: u64 = 0xfeed;
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub type Roster = Arc<Mutex<Vec<NodeId>>>;

pub fn key(n: u8) -> Keypair {
    Keypair::from_seed(&[n; 32])
}

pub fn roster(members: &[u8]) -> Roster {
    Arc::new(Mutex::new(
        members.iter().map(|n| key(*n).node_id()).collect(),
    ))
}

pub fn config(n: u8, roster: &Roster) -> Config {
    let roster = roster.clone();
    Config {
        key: key(n),
        cluster: CLUSTER,
        bind: "127.0.0.1:0".parse().unwrap(),
        trust: Trust {
            roster: Arc::new(move |id| roster.lock().unwrap().contains(id)),
            joins: Arc::new(|| false),
        },
        limits: Limits {
            frame_bytes: 1 << 20,
            handshake: TIMEOUT,
            idle: Duration::from_secs(3600),
            ..Limits::default()
        },
    }
}

pub fn start(config: Config) -> (Endpoint, Arrivals) {
    Endpoint::bind(config).unwrap()
}

pub fn peer(endpoint: &Endpoint) -> Peer {
    Peer {
        node: endpoint.node(),
        addr: endpoint.local_addr().unwrap(),
    }
}

/// Echoes every frame.
pub fn echo(mut arrivals: Arrivals) {
    tokio::spawn(async move {
        while let Some(mut stream) = arrivals.streams.recv().await {
            tokio::spawn(async move {
                while let Ok(Some(frame)) = stream.recv().await {
                    let _ = stream.send(frame.kind(), frame.payload()).await;
                }
                stream.finish();
            });
        }
    });
}

pub fn frame(payload: &[u8]) -> Vec<u8> {
    wire::frame(7, CLUSTER, payload).unwrap()
}

pub async fn until(condition: impl Fn() -> bool) {
    for _ in 0..12_000 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("timed out waiting for the condition");
}

pub fn start_echoing(config: Config) -> Endpoint {
    let (endpoint, arrivals) = start(config);
    echo(arrivals);
    endpoint
}

/// Sends `payload` in one frame on the main lane and returns the response.
pub async fn ask(from: &Endpoint, to: Peer, payload: &[u8]) -> Result<Vec<u8>, TransportError> {
    from.ask(to, Lane::Main, &frame(payload), TIMEOUT).await
}

pub async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.unwrap()
}

pub fn with_connection_limit(connections: usize, config: Config) -> Config {
    let limits = Limits {
        connections,
        ..Limits::default()
    };
    Config { limits, ..config }
}
