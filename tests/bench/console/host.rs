//! A simulated host: a member with its own key and QUIC endpoint, which only responds.

use crate::gossip::{self, Gossip};
use crate::history::{History, host_name, now};
use crate::responses::Responses;
use hale_membership::join::{Answer, EXPORT_LABEL, End, Hello, JoinToken, Proven, Welcome};
use hale_model::{Digest, HostName, Keypair, wire};
use hale_transport::{Arrivals, Config, Endpoint, Limits, Stream, TransportError, Trust};
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

// The frame kinds of `node/cluster/src/` and `node/consensus/src/network.rs`.
const RAFT_REPLY: u8 = 0x11;
const API: u8 = 0x31;
const API_HEAD: u8 = 0x32;
const API_CHUNK: u8 = 0x33;
const CLOCK: u8 = 0x38;
const HELLO: u8 = 0x40;
/// The first byte of an encoded `Request::Append`.
const RAFT_APPEND: u8 = 0;
/// An encoded `Reply::Append(Success)`.
const RAFT_APPENDED: [u8; 2] = [0, 0];
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);

/// What every simulated host needs to join and to respond.
pub(crate) struct Invitation {
    pub(crate) seed: SocketAddr,
    pub(crate) token: JoinToken,
    /// The status of a real node.
    pub(crate) status: Value,
    pub(crate) history: History,
}

pub(crate) struct Host {
    pub(crate) key: Keypair,
    pub(crate) name: HostName,
    pub(crate) cluster: u64,
    pub(crate) endpoint: Endpoint,
    pub(crate) gossip: Gossip,
    /// The number of API requests received.
    pub(crate) requests: AtomicU64,
    responses: Responses,
}

impl Host {
    /// Joins the cluster and starts serving. Gossip does not know the host yet.
    pub(crate) async fn start(number: usize, invitation: Arc<Invitation>) -> Arc<Self> {
        let (name, status) = (host_name(number), invitation.status.clone());
        let key = Keypair::from_seed(Digest::of(name.as_str().as_bytes()).as_bytes());
        let version = status["version"].as_str().unwrap().to_owned();
        let cluster = join(&key, &name, &version, &invitation).await;
        let (endpoint, mut arrivals) = bind(&key, cluster);
        let incidents = invitation.history.kept_by(number);
        let host = Arc::new(Self {
            gossip: Gossip::new(&key, &name, &version, endpoint.clone()),
            responses: Responses::new(status, &name, key.node_id(), incidents),
            requests: AtomicU64::new(0),
            key,
            name,
            cluster,
            endpoint,
        });
        let serving = Arc::clone(&host);
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    Some(datagram) = arrivals.datagrams.recv() => serving.gossip.receive(datagram),
                    Some(stream) = arrivals.streams.recv() => {
                        tokio::spawn(Arc::clone(&serving).serve(stream));
                    }
                    else => return,
                }
            }
        });
        host
    }

    async fn serve(self: Arc<Self>, mut stream: Stream) -> Result<(), TransportError> {
        let Some(frame) = stream.recv().await? else {
            return Ok(());
        };
        match frame.kind() {
            API => {
                self.requests.fetch_add(1, Ordering::Relaxed);
                let (_method, path, _body): (String, String, Vec<u8>) =
                    wire::decode(frame.payload())?;
                let (status, body) = self.responses.get(&path);
                stream.send(API_HEAD, &wire::encode(&status)?).await?;
                stream.send(API_CHUNK, body.as_bytes()).await?;
            }
            // The leader makes 2 hosts learners, and would retry an unacknowledged append forever.
            // It promotes them only if a real node fails.
            hale_consensus::REQUEST if frame.payload().first() == Some(&RAFT_APPEND) => {
                stream.send(RAFT_REPLY, &RAFT_APPENDED).await?;
            }
            gossip::EXCHANGE => stream.send(gossip::EXCHANGE, &self.gossip.state()).await?,
            CLOCK => stream.send(CLOCK, &now().as_millis().to_be_bytes()).await?,
            _ => {}
        }
        stream.finish();
        Ok(())
    }
}

fn bind(key: &Keypair, cluster: u64) -> (Endpoint, Arrivals) {
    let config = Config {
        key: key.clone(),
        cluster,
        bind: SocketAddr::from(([127, 0, 0, 1], 0)),
        trust: Trust {
            roster: Arc::new(|_| true),
            joins: Arc::new(|| false),
        },
        limits: Limits::default(),
    };
    Endpoint::bind(config).unwrap()
}

/// Joins, and returns the cluster's ID. A member accepts a repeated request.
async fn join(key: &Keypair, name: &HostName, version: &str, invitation: &Invitation) -> u64 {
    let started = Instant::now();
    loop {
        let (endpoint, _arrivals) = bind(key, 0);
        let hello = Hello::new(&invitation.token, name.clone(), version, now().as_millis());
        let response = send_hello(&endpoint, &hello, invitation).await;
        tokio::spawn(async move { endpoint.close().await });
        match response {
            Ok(Answer::Welcome(proven)) => {
                return wire::decode::<Welcome>(&proven.said).unwrap().cluster;
            }
            failed => assert!(
                started.elapsed() < JOIN_TIMEOUT,
                "{name} cannot join: {failed:?}"
            ),
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}

async fn send_hello(
    endpoint: &Endpoint,
    hello: &Hello,
    invitation: &Invitation,
) -> Result<Answer, TransportError> {
    let link = endpoint.join(invitation.seed).await?;
    let (verifier, exported) = (invitation.token.verifier(), link.export(EXPORT_LABEL)?);
    let proven = Proven::new(hello, &verifier, End::Joiner, &exported)?;
    let mut stream = link.open().await?;
    stream.send(HELLO, &wire::encode(&proven)?).await?;
    stream.finish();
    let response = stream.recv().await?.ok_or(TransportError::NoAnswer)?;
    Ok(wire::decode(response.payload())?)
}
