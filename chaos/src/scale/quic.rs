//! Measures the cost of a handshake, a request and a datagram with Hale's QUIC endpoints on
//! loopback.

use super::{ScaleError, cpu};
use hale_model::{Keypair, wire};
use hale_transport::{Arrivals, Config, Endpoint, Lane, Limits, Peer, TransportError, Trust};
use serde::Serialize;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

const CLUSTER: u64 = 7;
/// The number of samples of each operation.
const DIALS: usize = 64;
const REQUESTS: usize = 4_000;
const DATAGRAMS: usize = 4_000;
/// The approximate size of a few commands.
const FRAME_BYTES: usize = 2_048;
const PACKET_BYTES: usize = 300;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The CPU time at one endpoint, in microseconds.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Quic {
    /// A handshake, including the verification of the peer's key.
    pub handshake_us: f64,
    /// A request and its response.
    pub question_us: f64,
    /// Sending or receiving a gossip packet.
    pub datagram_us: f64,
    /// The capacity of a node's connection pool.
    pub max_connections: usize,
}

fn endpoint(n: u8) -> Result<(Endpoint, Arrivals), TransportError> {
    let trust = Trust {
        roster: Arc::new(|_| true),
        joins: Arc::new(|| false),
    };
    Endpoint::bind(Config {
        key: Keypair::from_seed(&[n; 32]),
        cluster: CLUSTER,
        bind: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        trust,
        limits: Limits::default(),
    })
}

/// Measures the transport's costs.
///
/// # Errors
/// Fails if the runtime or a socket cannot be created, or an endpoint does not respond.
pub fn measure() -> Result<Quic, ScaleError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    Ok(runtime.block_on(measure_all())?)
}

async fn measure_all() -> Result<Quic, TransportError> {
    let (server, mut arrivals) = endpoint(1)?;
    let peer = Peer {
        node: server.node(),
        addr: server.local_addr()?,
    };
    tokio::spawn(async move {
        loop {
            tokio::select! {
                Some(mut stream) = arrivals.streams.recv() => drop(tokio::spawn(async move {
                    while let Ok(Some(frame)) = stream.recv().await {
                        let _ = stream.send(frame.kind(), frame.payload()).await;
                    }
                    stream.finish();
                })),
                Some(_) = arrivals.datagrams.recv() => {}
                else => return,
            }
        }
    });
    let mut clients = vec![];
    for n in 0..DIALS {
        clients.push(endpoint(2 + n as u8)?);
    }
    // Both endpoints are in this process, so attribute half of the time to each.
    let mean_us = |start: Duration, count: usize| {
        let elapsed = cpu::of_this_process().saturating_sub(start);
        elapsed.as_secs_f64() * 1e6 / 2.0 / count as f64
    };
    let start = cpu::of_this_process();
    for (client, _) in &clients {
        client.link(peer, Lane::Main).await?;
    }
    let handshake_us = mean_us(start, clients.len());
    let frame = wire::frame(1, CLUSTER, &[7; FRAME_BYTES]);
    let frame = frame.map_err(|e| TransportError::Lost(e.to_string()))?;
    let start = cpu::of_this_process();
    for n in 0..REQUESTS {
        let (client, _) = &clients[n % clients.len()];
        client
            .ask(peer, Lane::Main, &frame, REQUEST_TIMEOUT)
            .await?;
    }
    let question_us = mean_us(start, REQUESTS);
    let start = cpu::of_this_process();
    for n in 0..DATAGRAMS {
        let (client, _) = &clients[n % clients.len()];
        client.datagram(peer, 1, &[7; PACKET_BYTES]).await?;
        // Let the receiver run, since it shares this thread.
        tokio::task::yield_now().await;
    }
    let datagram_us = mean_us(start, DATAGRAMS);
    for (client, _) in &clients {
        client.close().await;
    }
    server.close().await;
    Ok(Quic {
        handshake_us,
        question_us,
        datagram_us,
        max_connections: Limits::default().connections,
    })
}
