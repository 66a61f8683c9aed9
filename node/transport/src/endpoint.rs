//! Dials and accepts connections, and limits how many stay open.

use crate::config::{Config, Lane, MAX_DATAGRAM_BYTES, Peer};
use crate::counters::{Counters, Counts, count};
use crate::error::TransportError;
use crate::identity::{Identity, UNKNOWN_NODE, identity_error, name_of, node_of};
use crate::limiter::HandshakeLimiter;
use crate::link::{Link, Reason};
use crate::pool::{Backoff, Pool, Quota};
use crate::reset::{PlainIds, ResetKey};
use crate::stream::Stream;
use crate::windows;
use hale_model::NodeId;
use quinn::crypto::rustls::{HandshakeData, QuicClientConfig, QuicServerConfig};
use quinn::{Connection, EndpointConfig, TokioRuntime, VarInt};
use rustls::pki_types::CertificateDer;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, mpsc};

type Key = (NodeId, Lane);
/// Serializes the dials to one address and holds their backoff.
type DialLock = Arc<tokio::sync::Mutex<Backoff>>;

/// The maximum number of addresses per peer for which a backoff is tracked.
const MAX_ADDRESSES: usize = 4;

/// A datagram received from a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Datagram {
    /// The sender, authenticated by the connection's handshake.
    pub from: NodeId,
    /// The sender's address.
    pub addr: SocketAddr,
    /// The message type, from the first byte.
    pub kind: u8,
    /// The remaining bytes.
    pub payload: Vec<u8>,
}

/// Incoming traffic. A full queue applies backpressure to streams and drops datagrams.
pub struct Arrivals {
    /// Streams that peers opened.
    pub streams: mpsc::Receiver<Stream>,
    /// Datagrams that peers sent.
    pub datagrams: mpsc::Receiver<Datagram>,
}

/// A QUIC endpoint on one UDP port. Clones share it until [`Endpoint::close`].
#[derive(Clone)]
pub struct Endpoint(Arc<Inner>);

struct Inner {
    quinn: quinn::Endpoint,
    /// Drives the connections. All callers share them, so a caller's own runtime must not.
    runtime: Handle,
    config: Config,
    clients: BTreeMap<Lane, quinn::ClientConfig>,
    counters: Arc<Counters>,
    pool: Mutex<Pool<Key, Link>>,
    dial_locks: Mutex<BTreeMap<Key, VecDeque<(SocketAddr, DialLock)>>>,
    /// Notified when a connection is established.
    opened: Notify,
    /// The number of connections established so far.
    links: AtomicUsize,
    started: Instant,
    streams: mpsc::Sender<Stream>,
    datagrams: mpsc::Sender<Datagram>,
}

impl Endpoint {
    /// Starts listening, and spawns the endpoint's tasks on the current Tokio runtime.
    ///
    /// # Errors
    /// Fails if the address cannot be bound or no certificate can be created from the key.
    pub fn bind(config: Config) -> Result<(Self, Arrivals), TransportError> {
        let addr = config.bind;
        let bind = |source| TransportError::Bind { addr, source };
        let identity = Identity::new(&config.key)?;
        let counters = Arc::new(Counters::default());
        let transport = Arc::new(windows::for_members(&config.limits));
        let tls = identity.server(&config, &counters)?;
        let tls = QuicServerConfig::try_from(tls).map_err(identity_error)?;
        let mut server = quinn::ServerConfig::with_crypto(Arc::new(tls));
        server
            .transport_config(Arc::new(windows::for_unauthenticated(&config.limits)))
            .max_incoming(config.limits.handshakes * 4);
        let mut clients = BTreeMap::new();
        for lane in Lane::ALL {
            let tls = identity.client(lane, &config, &counters)?;
            let tls = QuicClientConfig::try_from(tls).map_err(identity_error)?;
            let mut client = quinn::ClientConfig::new(Arc::new(tls));
            client.transport_config(transport.clone());
            clients.insert(lane, client);
        }
        let mut reset = EndpointConfig::new(Arc::new(ResetKey::of(&config.key)));
        reset.cid_generator(|| Box::new(PlainIds));
        let socket = crate::socket::bind(addr).map_err(bind)?;
        let quinn = quinn::Endpoint::new(reset, Some(server), socket, Arc::new(TokioRuntime))
            .map_err(bind)?;
        let (streams, streams_out) = mpsc::channel(config.limits.waiting);
        let (datagrams, datagrams_out) = mpsc::channel(config.limits.waiting);
        let inner = Arc::new(Inner {
            quinn,
            runtime: Handle::current(),
            clients,
            counters,
            pool: Mutex::new(Pool::new(config.limits.connections)),
            dial_locks: Mutex::default(),
            opened: Notify::new(),
            links: AtomicUsize::new(0),
            started: Instant::now(),
            streams,
            datagrams,
            config,
        });
        tokio::spawn(accept(inner.clone()));
        let arrivals = Arrivals {
            streams: streams_out,
            datagrams: datagrams_out,
        };
        Ok((Self(inner), arrivals))
    }

    /// Returns the bound address.
    ///
    /// # Errors
    /// Fails if the socket is closed.
    pub fn local_addr(&self) -> Result<SocketAddr, TransportError> {
        let addr = self.0.config.bind;
        self.0
            .quinn
            .local_addr()
            .map_err(|source| TransportError::Bind { addr, source })
    }

    /// Returns this node's ID.
    pub fn node(&self) -> NodeId {
        self.0.config.key.node_id()
    }

    /// Returns a connection to a member, dialing if none is open. A connection to any address of
    /// the peer that is established meanwhile also counts. Cancellation does not stop the dial.
    ///
    /// # Errors
    /// Fails if the peer is unreachable, presents another key, or is in backoff.
    pub async fn link(&self, peer: Peer, lane: Lane) -> Result<Link, TransportError> {
        if let Some(link) = self.0.find(peer, lane) {
            return Ok(link);
        }
        // Read before the task starts: the peer may connect while that waits for a thread.
        let before = self.0.newest(peer.node, lane).map(|l| l.number);
        let dial = self.0.clone().dial(peer, lane, before);
        let dialed = self.0.runtime.spawn(dial).await;
        dialed.unwrap_or_else(|e| Err(TransportError::Lost(e.to_string())))
    }

    /// Returns an open connection to a member, without dialing.
    pub fn linked(&self, peer: Peer, lane: Lane) -> Option<Link> {
        self.0.find(peer, lane)
    }

    /// Returns the remote address of the newest open connection to a node.
    pub fn linked_at(&self, node: NodeId) -> Option<SocketAddr> {
        let newest = self.0.newest(node, Lane::Main);
        newest.map(|l| l.remote_addr())
    }

    /// Returns the smoothed round trip of the newest open connection to a node (RFC 9002 §5.3).
    pub fn round_trip(&self, node: NodeId) -> Option<Duration> {
        let newest = self.0.newest(node, Lane::Main);
        newest.map(|l| l.connection.rtt())
    }

    /// Sends one frame on a new stream and waits for the response.
    ///
    /// # Errors
    /// [`TransportError::Unreachable`] and [`TransportError::Pausing`] mean that nothing was sent.
    /// Other errors mean that the response was missing, late or invalid.
    pub async fn ask(
        &self,
        peer: Peer,
        lane: Lane,
        frame: &[u8],
        timeout: Duration,
    ) -> Result<Vec<u8>, TransportError> {
        let deadline = tokio::time::Instant::now() + timeout;
        let link = tokio::time::timeout_at(deadline, self.link(peer, lane)).await;
        let link = link.unwrap_or_else(|_| {
            Err(TransportError::Unreachable {
                lane,
                addr: peer.addr,
                why: "timed out".into(),
            })
        })?;
        let pending = async {
            let mut stream = link.open().await?;
            stream.send_frame(frame).await?;
            stream.finish();
            let response = stream.recv().await?.ok_or(TransportError::NoAnswer)?;
            // Dropping a stream whose end is unread sends STOP_SENDING, which the peer must
            // acknowledge. The end usually arrives with the response.
            let _ = tokio::time::timeout(Duration::ZERO, stream.recv()).await;
            Ok(response.into_bytes())
        };
        tokio::time::timeout_at(deadline, pending)
            .await
            .unwrap_or(Err(TransportError::TimedOut(timeout)))
    }

    /// Sends an unreliable datagram with `kind` as its first byte.
    ///
    /// # Errors
    /// Fails if the datagram is too large or the peer is unreachable.
    pub async fn datagram(
        &self,
        peer: Peer,
        kind: u8,
        payload: &[u8],
    ) -> Result<(), TransportError> {
        self.link(peer, Lane::Main).await?.datagram(kind, payload)
    }

    /// Dials a node with an unknown key to join its cluster. The peer must not be trusted until it
    /// has proven a token bound to [`Link::export`].
    ///
    /// # Errors
    /// Fails if the address is unreachable or the peer does not accept joining nodes.
    pub async fn join(&self, addr: SocketAddr) -> Result<Link, TransportError> {
        let link = self.0.handshake(addr, UNKNOWN_NODE, Lane::Join).await?;
        self.0.adopt(link.clone());
        Ok(link)
    }

    /// Closes connections to nodes that have left the roster. Call this after each roster change.
    pub fn enforce_roster(&self) {
        let roster = &self.0.config.trust.roster;
        let removed = self
            .0
            .pool()
            .take_if(|(node, lane), _| *lane != Lane::Join && !roster(node));
        removed.iter().for_each(|l| l.close(Reason::NotOnRoster));
        self.0.dial_locks().retain(|(node, _), _| roster(node));
    }

    /// Probes the connections to a node that is reported down, closes those that do not respond,
    /// and resets its backoff. Returns whether none responded.
    pub async fn forget(&self, node: &NodeId, timeout: Duration) -> bool {
        self.0.dial_locks().retain(|(n, _), _| n != node);
        let of_node = self.0.pool().filtered(|(n, _)| n == node);
        // The peer's QUIC stack acknowledges the probe even though the application discards it.
        let probed: Vec<u64> = of_node.iter().map(Link::probe).collect();
        tokio::time::sleep(timeout).await;
        let mut is_responsive = false;
        for (link, received) in of_node.iter().zip(probed) {
            match link.received() > received {
                true => is_responsive = true,
                false => link.close(Reason::Stopping),
            }
        }
        self.0.pool().sweep();
        !is_responsive
    }

    /// Returns the number of open connections.
    pub fn open_connections(&self) -> usize {
        self.0.pool().len()
    }

    /// Returns the traffic counters.
    pub fn counts(&self) -> Counts {
        self.0.counters.counts()
    }

    /// Closes all connections and the port, waiting up to 1 s for peers to be notified.
    pub async fn close(&self) {
        self.0
            .quinn
            .close(VarInt::from_u32(Reason::Stopping as u32), b"stopping");
        let _ = tokio::time::timeout(Duration::from_secs(1), self.0.quinn.wait_idle()).await;
        // Closed connections hold the socket while they drain (RFC 9000 §10.2), so they move to
        // another port. They move twice, because quinn also keeps its previous socket.
        for _ in 0..2 {
            let spare = UdpSocket::bind((self.0.config.bind.ip(), 0));
            let _ = spare.and_then(|socket| self.0.quinn.rebind(socket));
        }
    }
}

impl Inner {
    fn pool(&self) -> MutexGuard<'_, Pool<Key, Link>> {
        hale_model::sync::lock(&self.pool)
    }

    fn dial_locks(&self) -> MutexGuard<'_, BTreeMap<Key, VecDeque<(SocketAddr, DialLock)>>> {
        hale_model::sync::lock(&self.dial_locks)
    }

    /// Returns the lock for one address, so that dialing a stale address never blocks a new one.
    fn dial_lock(&self, peer: Peer, lane: Lane) -> DialLock {
        let mut dial_locks = self.dial_locks();
        let known = dial_locks.entry((peer.node, lane)).or_default();
        if let Some((_, dial_lock)) = known.iter().find(|(addr, _)| *addr == peer.addr) {
            return dial_lock.clone();
        }
        if known.len() >= MAX_ADDRESSES {
            known.pop_front();
        }
        let dial_lock = DialLock::default();
        known.push_back((peer.addr, dial_lock.clone()));
        dial_lock
    }

    /// Returns an open connection to the peer's current address.
    fn find(&self, peer: Peer, lane: Lane) -> Option<Link> {
        self.pool()
            .find((peer.node, lane), |l| l.remote_addr() == peer.addr)
    }

    /// Dials the peer, or returns a connection that it opens after the one numbered `before`.
    async fn dial(
        self: Arc<Self>,
        peer: Peer,
        lane: Lane,
        before: Option<usize>,
    ) -> Result<Link, TransportError> {
        let dial_lock = self.dial_lock(peer, lane);
        let mut backoff = dial_lock.lock().await;
        if let Some(link) = self.find(peer, lane) {
            return Ok(link);
        }
        let is_newer = |l: &Link| Some(l.number) > before;
        if let Some(link) = self.newest(peer.node, lane).filter(is_newer) {
            return Ok(link);
        }
        if let Some(left) = backoff.left(self.started.elapsed()) {
            return Err(TransportError::Pausing {
                addr: peer.addr,
                left,
            });
        }
        let name = name_of(&peer.node);
        let dialed = tokio::select! {
            // Prefer a completed handshake, because the peer may already use that connection.
            biased;
            dialed = self.handshake(peer.addr, &name, lane) => dialed,
            link = self.opened_by(peer.node, lane, before) => {
                backoff.succeeded();
                return Ok(link);
            }
        };
        let link = dialed.inspect_err(|_| {
            let limits = &self.config.limits;
            let now = self.started.elapsed();
            backoff.failed(now, limits.initial_backoff, limits.max_backoff, jitter());
        })?;
        backoff.succeeded();
        self.adopt(link.clone());
        Ok(link)
    }

    fn newest(&self, node: NodeId, lane: Lane) -> Option<Link> {
        self.pool().newest((node, lane))
    }

    /// Waits for a connection newer than the one numbered `before`.
    async fn opened_by(&self, node: NodeId, lane: Lane, before: Option<usize>) -> Link {
        loop {
            let opened = self.opened.notified();
            match self.newest(node, lane) {
                Some(link) if Some(link.number) > before => return link,
                _ => opened.await,
            }
        }
    }

    async fn handshake(
        &self,
        addr: SocketAddr,
        name: &str,
        lane: Lane,
    ) -> Result<Link, TransportError> {
        let failed = |why: String| {
            count(&self.counters.dial_failures);
            TransportError::Unreachable { lane, addr, why }
        };
        let Some(client) = self.clients.get(&lane) else {
            return Err(failed("unknown lane".into()));
        };
        let connecting = self
            .quinn
            .connect_with(client.clone(), addr, name)
            .map_err(|e| failed(e.to_string()))?;
        let connection = tokio::time::timeout(self.config.limits.handshake, connecting)
            .await
            .map_err(|_| failed("handshake timed out".into()))?
            .map_err(|e| failed(e.to_string()))?;
        let peer = peer_of(&connection)
            .ok_or_else(|| failed("the peer presented no certificate".into()))?;
        count(&self.counters.dialed);
        Ok(self.new_link(connection, peer, lane, self.config.limits.frame_bytes))
    }

    fn new_link(
        &self,
        connection: Connection,
        peer: NodeId,
        lane: Lane,
        frame_limit: usize,
    ) -> Link {
        Link {
            connection,
            number: 0,
            peer,
            lane,
            // A joining node does not know the cluster ID yet.
            cluster: if lane == Lane::Join {
                0
            } else {
                self.config.cluster
            },
            frame_limit,
            send_limit: self.config.limits.frame_bytes,
            large: Arc::new(Semaphore::new(1)),
            counters: self.counters.clone(),
            streams: Arc::new(AtomicUsize::new(0)),
        }
    }

    /// Adds a connection to the pool and starts forwarding its streams and datagrams.
    fn adopt(self: &Arc<Self>, link: Link) {
        let limits = &self.config.limits;
        let key = (link.peer, link.lane);
        let own = |k: &Key| *k == key;
        let is_joining = |k: &Key| k.1 == Lane::Join;
        let mut quotas: Vec<Quota<'_, Key>> = vec![(&own, limits.per_peer)];
        if link.lane == Lane::Join {
            quotas.push((&is_joining, limits.joiners));
        }
        let (link, evicted) = {
            let mut pool = self.pool();
            let number = self.links.fetch_add(1, Ordering::Relaxed);
            let link = Link { number, ..link };
            let evicted = pool.insert(key, link.clone(), &quotas);
            (link, evicted)
        };
        for old in evicted {
            count(&self.counters.evicted);
            old.close(Reason::Evicted);
        }
        self.opened.notify_waiters();
        let (streams, datagrams) = (self.streams.clone(), self.datagrams.clone());
        tokio::spawn(forward_datagrams(link.clone(), datagrams));
        let inner = self.clone();
        tokio::spawn(async move {
            forward_streams(link, streams).await;
            inner.pool().sweep();
        });
    }

    /// Completes an incoming handshake, and keeps the connection if the peer is authorized.
    async fn accept_connection(self: Arc<Self>, incoming: quinn::Incoming) {
        let limit = self.config.limits.handshake;
        let result = tokio::time::timeout(limit, async { incoming.await }).await;
        let Ok(Ok(connection)) = result else {
            count(&self.counters.refused_handshakes);
            return;
        };
        let (peer, lane) = (peer_of(&connection), self.lane_of(&connection));
        let (Some(peer), Some(lane)) = (peer, lane) else {
            count(&self.counters.refused_handshakes);
            connection.close(VarInt::from_u32(Reason::NotOnRoster as u32), b"");
            return;
        };
        let limits = &self.config.limits;
        let frame_limit = match lane {
            Lane::Join => limits.joiner_frame_bytes,
            Lane::Main | Lane::Bulk => limits.frame_bytes,
        };
        let link = self.new_link(connection, peer, lane, frame_limit);
        // While joins are allowed, TLS accepts any key, so the roster must be checked here.
        if lane != Lane::Join && !(self.config.trust.roster)(&peer) {
            count(&self.counters.refused_keys);
            return link.close(Reason::NotOnRoster);
        }
        if lane != Lane::Join {
            windows::open(&link.connection, limits);
        }
        count(&self.counters.accepted);
        self.adopt(link);
    }

    fn lane_of(&self, connection: &Connection) -> Option<Lane> {
        let data = connection
            .handshake_data()?
            .downcast::<HandshakeData>()
            .ok()?;
        Lane::from_alpn(&data.protocol?, self.config.cluster)
    }
}

async fn accept(inner: Arc<Inner>) {
    let limiter = HandshakeLimiter::new(inner.config.limits.handshakes);
    while let Some(incoming) = inner.quinn.accept().await {
        let from = incoming.remote_address().ip();
        // Under load, validate the source address before spending resources on a handshake.
        if limiter.is_busy(from) && !incoming.remote_address_validated() && incoming.may_retry() {
            count(&inner.counters.retried);
            let _ = incoming.retry();
            continue;
        }
        let Some(permit) = limiter.try_acquire(from) else {
            count(&inner.counters.refused_full);
            incoming.refuse();
            continue;
        };
        let handshake = inner.clone().accept_connection(incoming);
        tokio::spawn(async move {
            handshake.await;
            drop(permit);
        });
    }
}

/// Forwards incoming streams. While the queue is full, the peer blocks at its stream limit.
async fn forward_streams(link: Link, to: mpsc::Sender<Stream>) {
    while let Ok((send, recv)) = link.connection.accept_bi().await {
        let stream = Stream::accepted(link.clone(), send, recv);
        if to.send(stream).await.is_err() {
            return;
        }
    }
}

async fn forward_datagrams(link: Link, to: mpsc::Sender<Datagram>) {
    while let Ok(bytes) = link.connection.read_datagram().await {
        let is_queued = match bytes.split_first() {
            Some((kind, payload))
                if link.lane == Lane::Main && bytes.len() <= MAX_DATAGRAM_BYTES =>
            {
                let (from, addr) = (link.peer, link.remote_addr());
                to.try_send(Datagram {
                    from,
                    addr,
                    kind: *kind,
                    payload: payload.to_vec(),
                })
                .is_ok()
            }
            _ => false,
        };
        count(if is_queued {
            &link.counters.datagrams_in
        } else {
            &link.counters.datagrams_dropped
        });
    }
}

fn peer_of(connection: &Connection) -> Option<NodeId> {
    let certificates = connection
        .peer_identity()?
        .downcast::<Vec<CertificateDer<'static>>>()
        .ok()?;
    node_of(certificates.first()?).ok()
}

/// A fresh `RandomState` is seeded from the system's randomness.
fn jitter() -> f64 {
    (RandomState::new().build_hasher().finish() % 1024) as f64 / 1024.0
}
