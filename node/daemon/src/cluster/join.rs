//! Both sides of joining a cluster. [`hale_membership::join`] has the checks; this module handles
//! the connections, the ledger and the files.

use super::Shared;
use super::address_book::{AddressBook, Settings, default_bind, own_ip};
use crate::storage::data_dir::{DataDir, DataDirError};
use crate::support::now;
use hale_audit::enrolment::Enrolment;
use hale_consensus::Copy;
use hale_membership::join::{
    Answer, EXPORT_LABEL, End, Hello, JoinToken, Proven, Rejection, Welcome, check_clocks,
};
use hale_model::ledger::{Answer as Applied, Command, Refusal};
use hale_model::{HostName, Keypair, NodeId, TokenId, wire};
use hale_transport::{Config, Endpoint, Limits, Stream, Trust};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Frame kinds of the join request and its response.
pub(crate) const HELLO: u8 = 0x40;
const RESPONSE: u8 = 0x41;
/// How long a joining node may take to send its request.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);
/// Delay between passes over all seeds.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long to wait for the port to be free again. Closed connections hold it while they drain, for
/// 3 probe timeouts (RFC 9000 §10.2), which can be seconds on a slow path or host.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of peers sent to a new member.
const MAX_CONTACTS: usize = 64;

/// An error in joining a cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error(
        "cannot join: no seed address was given; run `hale join HOST:PORT --token TOKEN` with \
         one or more cluster members"
    )]
    NoSeeds,
    #[error("cannot join: no join token was given; run `hale token create` on a member")]
    NoToken,
    #[error(
        "cannot join: the seeds have only IPv6 addresses, and this node listens on {0}; use \
         --bind '[::]:{port}'", port = .0.port()
    )]
    NeedsIpv6(SocketAddr),
    #[error(transparent)]
    Transport(#[from] hale_transport::TransportError),
    #[error("{seed} rejected the join request: {why}")]
    Rejected { seed: String, why: Rejection },
    #[error(
        "cannot join through {0}: it does not know the token, so it is not in the cluster that \
         issued it; check the address, and that the connection is not intercepted"
    )]
    UntrustedSeed(String),
    #[error(
        "cannot join: no seed could be reached within {} s: {}; check the addresses with `hale \
         members` on a member, and that UDP is not blocked", .waited.as_secs(), .why.join("; ")
    )]
    Unreachable {
        waited: Duration,
        /// The last error of each seed.
        why: Vec<String>,
    },
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Store(#[from] hale_consensus::StoreError),
    #[error("invalid join response from {seed}: {why}")]
    InvalidResponse { seed: String, why: String },
}

pub(crate) struct JoinParams<'a> {
    pub(crate) data: &'a DataDir,
    pub(crate) key: &'a Keypair,
    pub(crate) host: &'a HostName,
    pub(crate) settings: Settings,
    pub(crate) token: &'a JoinToken,
    pub(crate) timeout: Duration,
}

/// Joins through any of the seeds and stores the result in the data directory.
///
/// # Errors
/// Fails if a member rejects the request or none responds in time. The directory is then unchanged.
pub(crate) async fn join(params: JoinParams<'_>) -> Result<(), JoinError> {
    if params.settings.seeds.is_empty() {
        return Err(JoinError::NoSeeds);
    }
    let mut seeds = Vec::new();
    for seed in &params.settings.seeds {
        seeds.extend(tokio::net::lookup_host(seed).await.into_iter().flatten());
    }
    let bind = params.settings.bind.unwrap_or_else(|| default_bind(&seeds));
    if bind.is_ipv4() && !seeds.is_empty() && seeds.iter().all(SocketAddr::is_ipv6) {
        return Err(JoinError::NeedsIpv6(bind));
    }
    let config = Config {
        key: params.key.clone(),
        cluster: 0,
        bind,
        trust: Trust {
            roster: Arc::new(|_| false),
            joins: Arc::new(|| false),
        },
        limits: Limits::default(),
    };
    let (endpoint, arrivals) = Endpoint::bind(config)?;
    let joined = try_seeds(&params, &endpoint).await;
    let bound = endpoint.local_addr();
    endpoint.close().await;
    drop((endpoint, arrivals));
    if let Ok(bound) = bound {
        wait_for_port(bound).await;
    }
    joined
}

/// Waits for the port. The transport's task releases it shortly after the last handle is dropped.
async fn wait_for_port(port: SocketAddr) {
    let started = Instant::now();
    while std::net::UdpSocket::bind(port).is_err() && started.elapsed() < PORT_RELEASE_TIMEOUT {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn try_seeds(params: &JoinParams<'_>, endpoint: &Endpoint) -> Result<(), JoinError> {
    let started = Instant::now();
    loop {
        let mut why = vec![];
        for seed in &params.settings.seeds {
            match try_seed(params, endpoint, seed).await {
                Ok((addr, welcome)) => {
                    return store_membership(params, endpoint, seed, addr, welcome);
                }
                Err(AttemptError::Fatal(error)) => return Err(error),
                Err(AttemptError::Retry(text)) => {
                    tracing::warn!(seed, why = text, "failed to join through this seed");
                    why.push(format!("{seed}: {text}"));
                }
            }
        }
        if started.elapsed() + RETRY_DELAY > params.timeout {
            let waited = started.elapsed();
            return Err(JoinError::Unreachable { waited, why });
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

enum AttemptError {
    Fatal(JoinError),
    Retry(String),
}

async fn try_seed(
    params: &JoinParams<'_>,
    endpoint: &Endpoint,
    seed: &str,
) -> Result<(SocketAddr, Welcome), AttemptError> {
    let found = tokio::net::lookup_host(seed).await;
    let found = found.map_err(|e| AttemptError::Retry(format!("cannot resolve the name: {e}")))?;
    let mut last = AttemptError::Retry("the name resolves to no address".into());
    for addr in found {
        let result =
            tokio::time::timeout(ATTEMPT_TIMEOUT, send_hello(params, endpoint, addr)).await;
        match result {
            Err(_) => last = AttemptError::Retry(format!("timed out after {ATTEMPT_TIMEOUT:?}")),
            Ok(Err(e)) => last = AttemptError::Retry(e),
            Ok(Ok((response, exported))) => {
                return verify_response(params, seed, response, &exported).map(|w| (addr, w));
            }
        }
    }
    Err(last)
}

/// Sends the join request. Returns the response and the TLS exporter value that binds both proofs.
async fn send_hello(
    params: &JoinParams<'_>,
    endpoint: &Endpoint,
    addr: SocketAddr,
) -> Result<(Answer, [u8; 32]), String> {
    let text = |e: hale_transport::TransportError| {
        let message = e.to_string();
        // A member without any join token aborts the handshake of every unknown node.
        if message.contains("crypto") || message.contains("not on the roster") {
            return "it accepts no new nodes because it has no join token; run `hale token create`"
                .into();
        }
        message
    };
    let link = endpoint.join(addr).await.map_err(text)?;
    let exported = link.export(EXPORT_LABEL).map_err(text)?;
    let hello = Hello::new(
        params.token,
        params.host.clone(),
        env!("CARGO_PKG_VERSION"),
        now().as_millis(),
    );
    let proven = Proven::new(&hello, &params.token.verifier(), End::Joiner, &exported);
    let bytes = proven
        .and_then(|p| wire::encode(&p))
        .map_err(|e| e.to_string())?;
    let mut stream = link.open().await.map_err(text)?;
    stream.send(HELLO, &bytes).await.map_err(text)?;
    stream.finish();
    let frame = stream.recv().await.map_err(text)?;
    let frame = frame.ok_or("it closed the connection without a response")?;
    let response = wire::decode::<Answer>(frame.payload()).map_err(|e| e.to_string())?;
    Ok((response, exported))
}

/// Accepts a seed's response only if the seed proves that it knows the token.
fn verify_response(
    params: &JoinParams<'_>,
    seed: &str,
    response: Answer,
    exported: &[u8; 32],
) -> Result<Welcome, AttemptError> {
    let seed = seed.to_owned();
    let proven = match response {
        Answer::Welcome(proven) => proven,
        Answer::Rejected(Rejection::Unavailable(why)) => return Err(AttemptError::Retry(why)),
        Answer::Rejected(why) => {
            return Err(AttemptError::Fatal(JoinError::Rejected { seed, why }));
        }
    };
    if !proven.holds(&params.token.verifier(), End::Member, exported) {
        return Err(AttemptError::Fatal(JoinError::UntrustedSeed(seed)));
    }
    let welcome = wire::decode::<Welcome>(&proven.said).map_err(|e| {
        AttemptError::Fatal(JoinError::InvalidResponse {
            seed: seed.clone(),
            why: e.to_string(),
        })
    })?;
    check_clocks(now().as_millis(), welcome.clock_ms)
        .map_err(|why| AttemptError::Fatal(JoinError::Rejected { seed, why }))?;
    Ok(welcome)
}

/// Stores the membership. The cluster ID is written last, because it marks the join as complete.
fn store_membership(
    params: &JoinParams<'_>,
    endpoint: &Endpoint,
    seed: &str,
    addr: SocketAddr,
    welcome: Welcome,
) -> Result<(), JoinError> {
    let invalid = |why: String| JoinError::InvalidResponse {
        seed: seed.to_owned(),
        why,
    };
    let copy: Copy = wire::decode(&welcome.copy).map_err(|e| invalid(e.to_string()))?;
    let ledger = copy.ledger().map_err(|e| invalid(e.to_string()))?;
    if !ledger.is_enrolled(&params.key.node_id()) {
        return Err(invalid("this node is not in the member list".into()));
    }
    let mut settings = params.settings.clone();
    let bound = endpoint.local_addr()?;
    settings.bind.get_or_insert(bound);
    if settings.advertise.is_none() && bound.ip().is_unspecified() {
        // Behind NAT the address that the member saw belongs to another machine, so the local
        // address of the route is used. Both are logged in case they differ.
        let own = own_ip(bound, Some(addr));
        tracing::info!(%own, seen = %welcome.seen_at, "advertising this address to other nodes; override it with --advertise");
    }
    copy.write(&params.data.join("ledger"))?;
    let dir = params.data.path();
    let book = AddressBook::open(dir);
    book.update(welcome.contacts, |_| true);
    settings.write(dir)?;
    params.data.set_cluster(welcome.cluster)?;
    tracing::info!(cluster = %format!("{:016x}", welcome.cluster), seed, "joined");
    Ok(())
}

/// Serves one join request. The request must arrive promptly and takes a slot only once it has
/// arrived, so idle connections cannot block other nodes from joining.
pub(super) async fn serve(shared: &Shared, mut stream: Stream) {
    let peer = stream.peer();
    let first = tokio::time::timeout(HELLO_TIMEOUT, stream.recv()).await;
    let Ok(Ok(Some(frame))) = first else {
        return shared.counters.count_join();
    };
    if frame.kind() != HELLO {
        return shared.counters.count_join();
    }
    let response = match shared.join_slots.try_acquire() {
        Ok(_permit) => {
            let handled = handle_hello(shared, &stream, peer, frame.payload());
            let handled = tokio::time::timeout(ATTEMPT_TIMEOUT, handled).await;
            handled.unwrap_or_else(|_| Err(unavailable("the join request timed out")))
        }
        Err(_) => Err(unavailable("too many concurrent join requests")),
    };
    let response = response.unwrap_or_else(|why| {
        tracing::warn!(node = %peer.short(), %why, "rejected a join request");
        shared.counters.count_join();
        Answer::Rejected(why)
    });
    // Keep the connection open until the joining node has read the response or disconnected.
    let sent = tokio::time::timeout(ATTEMPT_TIMEOUT, send_response(&mut stream, &response)).await;
    match sent {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            tracing::warn!(node = %peer.short(), %error, "failed to send a join response");
        }
        Err(_) => {
            tracing::warn!(node = %peer.short(), "timed out sending a join response")
        }
    }
}

async fn send_response(
    stream: &mut Stream,
    response: &Answer,
) -> Result<(), hale_transport::TransportError> {
    let sent = stream.send(RESPONSE, &wire::encode(response)?).await;
    if let Err(hale_transport::TransportError::Frame(error)) = &sent {
        // Send a rejection instead, so that the joining node can report the cause.
        let why = Rejection::Unavailable(format!("cannot send the join response: {error}"));
        let bytes = wire::encode(&Answer::Rejected(why))?;
        stream.send(RESPONSE, &bytes).await?;
    }
    stream.finish();
    // The joining node closes its side after it has read the response.
    let _ = stream.recv().await;
    sent
}

async fn handle_hello(
    shared: &Shared,
    stream: &Stream,
    peer: NodeId,
    payload: &[u8],
) -> Result<Answer, Rejection> {
    let malformed = |_| Rejection::Refused("malformed join request".into());
    let proven: Proven = wire::decode(payload).map_err(malformed)?;
    let hello: Hello = wire::decode(&proven.said).map_err(malformed)?;
    hello.check(now().as_millis())?;
    let id = TokenId::new(hello.token.clone())
        .map_err(|_| Rejection::UnknownToken(hello.token.clone()))?;
    let exported = stream.link().export(EXPORT_LABEL).map_err(unavailable)?;
    let token = match shared.consensus.read_stale(|l| l.token(&id).cloned()) {
        Some(token) => Some(token),
        // The token may be too new for the local copy of the ledger.
        None => {
            let read = shared.consensus.read(|l| l.token(&id).cloned()).await;
            read.map_err(unavailable)?
        }
    };
    let token = token.ok_or_else(|| Rejection::UnknownToken(hello.token.clone()))?;
    if !proven.holds(&token.verifier, End::Joiner, &exported) {
        return Err(Rejection::WrongSecret(hello.token));
    }
    // A node that is already a member is retrying after a lost response.
    let enrolled = shared
        .consensus
        .read_stale(|l| l.roster().any(|(n, h)| *n == peer && *h == hello.host));
    if !enrolled {
        if !token.live || token.expires_at_ms <= now().as_millis() {
            return Err(Rejection::Expired(hello.token));
        }
        admit(shared, peer, &hello, id).await?;
    }
    let copy = shared.consensus.copy().await;
    let copy = copy.map_err(unavailable)?;
    let me = shared.key.node_id();
    let mut contacts = vec![(me, shared.advertised)];
    let others = shared.members.others(&me);
    contacts.extend(others.iter().take(MAX_CONTACTS).map(|c| (c.node, c.addr)));
    let welcome = Welcome {
        cluster: shared.cluster,
        clock_ms: now().as_millis(),
        seen_at: stream.link().remote_addr().ip(),
        contacts,
        copy: wire::encode(&copy).map_err(unavailable)?,
    };
    let proven =
        Proven::new(&welcome, &token.verifier, End::Member, &exported).map_err(unavailable)?;
    Ok(Answer::Welcome(proven))
}

fn unavailable(why: impl ToString) -> Rejection {
    Rejection::Unavailable(why.to_string())
}

async fn admit(
    shared: &Shared,
    node: NodeId,
    hello: &Hello,
    token: TokenId,
) -> Result<(), Rejection> {
    let enrolment = Enrolment {
        cluster: Some(format!("{:016x}", shared.cluster)),
        token: Some(token.as_str()),
        version: Some(&hello.release),
        at: Some(now()),
        ..Enrolment::of(node, &hello.host)
    };
    let entry = enrolment.sign(&shared.key);
    let command = Command::Admit {
        token: token.clone(),
        node,
        host: hello.host.clone(),
        entry,
    };
    match shared.consensus.propose(command).await {
        Ok(Applied::Refused(Refusal::TokenUsedUp(_))) => {
            Err(Rejection::UsedUp(hello.token.clone()))
        }
        Ok(Applied::Refused(Refusal::TokenExpired(_))) => {
            Err(Rejection::Expired(hello.token.clone()))
        }
        Ok(Applied::Refused(refusal)) => Err(Rejection::Refused(refusal.to_string())),
        Ok(_) => {
            tracing::info!(node = %node.short(), host = %hello.host, token = %token, "admitted a new member");
            Ok(())
        }
        Err(e) => Err(unavailable(e)),
    }
}
