//! Joins a cluster. [`hale_membership::join`] has the checks; this module handles the connections,
//! the retries and the files. [`admission`] is the member's side.

mod admission;
mod names;
mod standing;

pub(super) use admission::{Admissions, serve};
pub use standing::{Dismissal, dismissed};

use super::address_book::{AddressBook, Settings, default_bind, own_ip};
use super::maintenance::jitter;
use hale_consensus::Copy;
use hale_membership::join::{
    Answer, EXPORT_LABEL, End, Hello, JoinToken, Proven, Rejection, Welcome, check_clocks,
};
use hale_model::{HostName, Keypair, wire};
use hale_storage::data_dir::{DataDir, DataDirError};
use hale_support::{now, service_manager};
use hale_transport::{Config, Endpoint, Limits, Trust};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Frame kinds of the join request and its response.
const HELLO: u8 = 0x40;
const RESPONSE: u8 = 0x41;
/// The time for one attempt. It outlasts the member's queue and work, which is otherwise wasted.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(40);
/// The time for an attempt near the end of `join_timeout`, in which a handshake can still fail.
const MIN_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// The first and the longest delay between passes over all seeds.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
/// How long to wait for the port to be free again.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(20);

/// An error in joining a cluster.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum JoinError {
    #[error(
        "cannot join: no seed address was given; run `hale join HOST:PORT --token TOKEN` with \
         one or more cluster members"
    )]
    NoSeeds,
    #[error("cannot join: no seed has a port: {0}; write HOST:PORT, such as db-1:7118")]
    NoPort(String),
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
        "cannot join: no seed could be reached or admit this node within {} s (join_timeout): {}; \
         check the addresses with `hale members` on a member, and that UDP is not blocked",
        .waited.as_secs(), .why.join("; ")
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

/// What a node needs to join a cluster.
pub struct JoinParams<'a> {
    /// Its data directory.
    pub data: &'a DataDir,
    /// Its key pair.
    pub key: &'a Keypair,
    /// The name under which it joins.
    pub host: &'a HostName,
    /// Its network settings.
    pub settings: Settings,
    /// The token that admits it.
    pub token: &'a JoinToken,
    /// The time after which it gives up. Without one, it retries until it is rejected.
    pub timeout: Option<Duration>,
}

/// Joins through any of the seeds and stores the result in the data directory.
///
/// # Errors
/// Fails if a member rejects the request or none responds in time. The directory is then unchanged.
pub async fn join(params: JoinParams<'_>) -> Result<(), JoinError> {
    if params.settings.seeds.is_empty() {
        return Err(JoinError::NoSeeds);
    }
    let has_port = |seed: &str| {
        seed.rsplit_once(':')
            .is_some_and(|(_, p)| p.parse::<u16>().is_ok())
    };
    if !params.settings.seeds.iter().any(|seed| has_port(seed)) {
        return Err(JoinError::NoPort(params.settings.seeds.join(", ")));
    }
    let mut retries = Retries {
        started: Instant::now(),
        timeout: params.timeout,
        failures: 0,
    };
    // The seeds' address family decides the default address of the port.
    let seeds = loop {
        let (mut found, mut why) = (vec![], vec![]);
        for seed in &params.settings.seeds {
            match resolve(seed).await {
                Ok(addrs) => found.extend(addrs),
                Err(text) => why.push(format!("{seed}: {text}")),
            }
        }
        if !found.is_empty() {
            break found;
        }
        retries.wait(why).await?;
    };
    let bind = params.settings.bind.unwrap_or_else(|| default_bind(&seeds));
    if bind.is_ipv4() && seeds.iter().all(SocketAddr::is_ipv6) {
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
    let joined = try_seeds(&params, &endpoint, retries).await;
    let bound = endpoint.local_addr();
    endpoint.close().await;
    drop((endpoint, arrivals));
    if let Ok(bound) = bound {
        wait_for_port(bound).await;
    }
    joined
}

/// Waits for the port. The transport's tasks release it shortly after it is closed.
async fn wait_for_port(port: SocketAddr) {
    let started = Instant::now();
    while std::net::UdpSocket::bind(port).is_err() && started.elapsed() < PORT_RELEASE_TIMEOUT {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// The progress of a join that has not succeeded yet.
struct Retries {
    started: Instant,
    timeout: Option<Duration>,
    failures: u32,
}

impl Retries {
    fn time_left(&self) -> Duration {
        let timeout = self.timeout.unwrap_or(Duration::MAX);
        timeout.saturating_sub(self.started.elapsed())
    }

    /// Reports why each seed failed and waits for the next pass, unless the time is up.
    async fn wait(&mut self, why: Vec<String>) -> Result<(), JoinError> {
        let delay = retry_delay(self.failures, jitter()).min(self.time_left());
        if delay.is_zero() {
            let waited = self.started.elapsed();
            return Err(JoinError::Unreachable { waited, why });
        }
        self.failures = self.failures.saturating_add(1);
        let why = why.join("; ");
        tracing::warn!(why, "cannot join yet; retrying in {delay:.1?}");
        service_manager::status(&format!("waiting to join: {why}"));
        tokio::time::sleep(delay).await;
        Ok(())
    }
}

/// Returns the delay after earlier failures. A jitter from 0 to 1 spreads hosts that boot together.
fn retry_delay(failures: u32, jitter: f64) -> Duration {
    let delay = FIRST_RETRY_DELAY.saturating_mul(2u32.saturating_pow(failures));
    delay.min(MAX_RETRY_DELAY).mul_f64(0.5 + jitter / 2.0)
}

async fn resolve(seed: &str) -> Result<Vec<SocketAddr>, String> {
    let found = tokio::net::lookup_host(seed).await;
    let found = found.map_err(|e| format!("cannot resolve the name: {e}"))?;
    Ok(found.collect())
}

async fn try_seeds(
    params: &JoinParams<'_>,
    endpoint: &Endpoint,
    mut retries: Retries,
) -> Result<(), JoinError> {
    loop {
        let mut why = vec![];
        for seed in &params.settings.seeds {
            // Every seed gets one attempt, however short the timeout is.
            if retries.failures > 0 && !why.is_empty() && retries.time_left().is_zero() {
                break;
            }
            let timeout = (retries.time_left()).clamp(MIN_ATTEMPT_TIMEOUT, ATTEMPT_TIMEOUT);
            match try_seed(params, endpoint, seed, timeout).await {
                Ok((addr, welcome)) => {
                    return store_membership(params, endpoint, seed, addr, welcome);
                }
                Err(AttemptError::Fatal(error)) => return Err(error),
                Err(AttemptError::Retry(text)) => why.push(format!("{seed}: {text}")),
            }
        }
        retries.wait(why).await?;
    }
}

enum AttemptError {
    Fatal(JoinError),
    Retry(String),
}

/// Tries each address of a seed, because one name can stand for several members.
async fn try_seed(
    params: &JoinParams<'_>,
    endpoint: &Endpoint,
    seed: &str,
    timeout: Duration,
) -> Result<(SocketAddr, Welcome), AttemptError> {
    let mut last = "the name resolves to no address".to_owned();
    for addr in resolve(seed).await.map_err(AttemptError::Retry)? {
        last = match tokio::time::timeout(timeout, send_hello(params, endpoint, addr)).await {
            Err(_) => format!("timed out after {timeout:.0?}"),
            Ok(Err(why)) => why,
            Ok(Ok((response, exported))) => {
                match verify_response(params, seed, response, &exported) {
                    Err(AttemptError::Retry(why)) => why,
                    verdict => return verdict.map(|welcome| (addr, welcome)),
                }
            }
        };
    }
    Err(AttemptError::Retry(last))
}

/// Sends the join request. Returns the response and the TLS exporter value that binds both proofs.
async fn send_hello(
    params: &JoinParams<'_>,
    endpoint: &Endpoint,
    addr: SocketAddr,
) -> Result<(Answer, [u8; 32]), String> {
    let text = |e: hale_transport::TransportError| {
        let message = e.to_string();
        // A member that is starting or has no join token aborts the handshake of every unknown node.
        if message.contains("crypto") || message.contains("not on the roster") {
            return "it accepts no new nodes because it is starting or its cluster has no join \
                    token; run `hale token create`"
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_between_attempts_doubles_up_to_a_limit_with_jitter() {
        let millis = |failures, jitter| retry_delay(failures, jitter).as_millis();
        assert_eq!([0, 1, 2].map(|n| millis(n, 1.0)), [500, 1000, 2000]);
        assert_eq!([0.0, 1.0].map(|j| millis(u32::MAX, j)), [5000, 10_000]);
    }
}
