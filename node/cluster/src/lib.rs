//! Cluster networking: one QUIC port that carries gossip, joins and Raft. It runs on dedicated
//! threads together with Raft, so that a busy node still responds to heartbeats.

pub mod acting;
pub mod address_book;
pub mod backup;
mod clocks;
pub(crate) mod delegation;
mod failures;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod gossip;
pub mod join;
mod leaving;
mod maintenance;
pub(crate) mod members;
mod profiles;
mod raft_transport;
pub mod remote;
mod serving;

use address_book::{AddressBook, Settings};
use gossip::Gossip;
use hale_api::Internal;
use hale_config::SharedConfig;
use hale_consensus::Consensus;
use hale_gateway::{Gateway, GatewayError, Limits as GatewayLimits, PeerRequest};
use hale_membership::{Membership, MembershipError, Profile, Tuning};
use hale_model::port::port;
use hale_model::{Digest, HostName, Keypair, NodeId};
use hale_storage::data_dir::{DataDir, DataDirError};
use hale_transport::{Arrivals, Config, Endpoint, Limits, TransportError, Trust};
use members::Members;
use raft_transport::PeerNetwork;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{Semaphore, mpsc, watch};

/// The default address for cluster traffic.
pub const DEFAULT_BIND: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 7118);
/// How long a node that gossip reports as down has to respond on its open connections.
const DOWN_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// An error in starting cluster networking.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ClusterError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Membership(#[from] MembershipError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Gateway(#[from] GatewayError),
    #[error("cannot start the cluster's network threads")]
    Runtime(#[source] std::io::Error),
}

/// Counters of rejected requests, for metrics.
#[derive(Default)]
pub struct Rejections {
    joins: AtomicU64,
    streams: AtomicU64,
}

impl Rejections {
    fn count_join(&self) {
        self.joins.fetch_add(1, Ordering::Relaxed);
    }

    fn count_stream(&self) {
        self.streams.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the numbers of rejected joins and of rejected streams.
    pub fn counts(&self) -> (u64, u64) {
        let get = |n: &AtomicU64| n.load(Ordering::Relaxed);
        (get(&self.joins), get(&self.streams))
    }
}

/// State shared by the cluster's tasks.
pub struct Shared {
    /// This node's key pair.
    pub key: Keypair,
    /// This node's host name.
    pub host: HostName,
    /// The cluster ID.
    pub cluster: u64,
    /// The address at which other nodes reach this one.
    pub advertised: SocketAddr,
    /// The network settings.
    pub settings: Settings,
    /// The ledger and its Raft group.
    pub consensus: Arc<Consensus>,
    /// The connections to other nodes.
    pub network: PeerNetwork,
    /// The members as gossip sees them.
    pub members: Arc<Members>,
    pub(crate) gossip: Gossip,
    /// The counts of rejected traffic.
    pub counters: Rejections,
    admissions: join::Admissions,
    /// The runtime that serves API requests from other nodes.
    pub(crate) api_runtime: Handle,
    /// Serves forwarded requests. Set once the API has started.
    pub(crate) internal: OnceLock<Internal>,
    /// Reports failures to dependents. Set once the pipeline has started.
    pub failures: OnceLock<failures::Responder>,
    /// Node-to-node RPCs, carried as actor calls.
    pub gateway: OnceLock<Gateway>,
    /// Describes healthy services to their peers. Set once the pipeline has started.
    pub profiles: OnceLock<profiles::Responder>,
    /// Set when this node has left the cluster and must stop.
    pub left: watch::Sender<bool>,
}

/// Lets heartbeats go before diagnosis when the node gets little processor time.
const NETWORK_NICENESS: i32 = -10;

/// The runtime for the port, gossip and Raft. Long computations and the API run elsewhere. Dropping
/// it does not wait for its threads, because a runtime must not block in an async context.
pub struct NetworkRuntime {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl NetworkRuntime {
    fn start() -> Result<Self, ClusterError> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(hale_consensus::threads())
            .thread_name("hale-net")
            // On Linux this sets the priority of one thread. Without privileges it stays as it is.
            .on_thread_start(|| _ = rustix::process::setpriority_process(None, NETWORK_NICENESS))
            .enable_all()
            .build()
            .map_err(ClusterError::Runtime)?;
        Ok(Self {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }
}

impl Drop for NetworkRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// A bound cluster port that does not serve requests yet.
pub struct BoundPort {
    threads: NetworkRuntime,
    arrivals: Arrivals,
    network: PeerNetwork,
    advertised: SocketAddr,
    cluster: u64,
    /// The ledger, which decides which peers are trusted. Set once it has started.
    consensus: Arc<OnceLock<Weak<Consensus>>>,
}

/// The inputs of the profile that a node gossips.
#[derive(Clone)]
pub struct NodeInfo {
    /// When each of its parts last responded.
    pub liveness: hale_support::liveness::Liveness,
    /// This node's host name.
    pub host: HostName,
    /// This node's zone.
    pub zone: String,
    /// The address of its API.
    pub http: Option<SocketAddr>,
    /// The source of its tags.
    pub config: SharedConfig,
}

/// A running cluster member. Dropping it is equivalent to a crash.
pub struct Cluster {
    /// The state that the cluster's tasks share.
    pub shared: Arc<Shared>,
    /// Keeps the network threads alive.
    threads: NetworkRuntime,
}

impl BoundPort {
    /// Binds the port. No peer is trusted until the ledger has started.
    pub fn open(
        data: &DataDir,
        key: &Keypair,
        cluster: u64,
        settings: &Settings,
    ) -> Result<Self, ClusterError> {
        let threads = NetworkRuntime::start()?;
        let consensus: Arc<OnceLock<Weak<Consensus>>> = Arc::default();
        let ledger = Arc::clone(&consensus);
        let joins = Arc::clone(&consensus);
        let bind = settings.bind.unwrap_or(DEFAULT_BIND);
        let config = Config {
            key: key.clone(),
            cluster,
            bind,
            trust: Trust {
                roster: Arc::new(move |node| is_enrolled(&ledger, node)),
                // Accept joins even if all tokens have expired, so that the joining node gets a
                // clear error.
                joins: Arc::new(move || {
                    let consensus = joins.get().and_then(Weak::upgrade);
                    consensus.is_some_and(|c| c.read_stale(|l| l.tokens().next().is_some()))
                }),
            },
            limits: Limits::default(),
        };
        let (endpoint, arrivals) = {
            let _guard = threads.handle.enter();
            Endpoint::bind(config)?
        };
        let book = Arc::new(AddressBook::open(data.path()));
        let bound = endpoint.local_addr()?;
        let advertised = match settings.advertise {
            Some(addr) if addr.port() == 0 => SocketAddr::new(addr.ip(), bound.port()),
            Some(addr) => addr,
            None if bound.ip().is_unspecified() => {
                SocketAddr::new(book.own_ip(&key.node_id(), bound), bound.port())
            }
            None => bound,
        };
        let network = PeerNetwork {
            endpoint,
            members: Arc::default(),
            book,
        };
        Ok(Self {
            threads,
            arrivals,
            network,
            advertised,
            cluster,
            consensus,
        })
    }

    /// Returns the transport for Raft.
    pub fn network(&self) -> Arc<PeerNetwork> {
        Arc::new(self.network.clone())
    }

    /// Returns the runtime for Raft.
    pub fn threads(&self) -> Handle {
        self.threads.handle.clone()
    }

    /// Returns the address at which other nodes reach this one.
    pub fn advertised(&self) -> SocketAddr {
        self.advertised
    }

    /// Starts gossip and serves peers. Forwarded API requests run on the caller's runtime.
    pub fn run(
        self,
        key: &Keypair,
        settings: Settings,
        info: &NodeInfo,
        consensus: &Arc<Consensus>,
        generation: u64,
    ) -> Result<Cluster, ClusterError> {
        // Set only here. No peer is trusted before this point.
        let _ = self.consensus.set(Arc::downgrade(consensus));
        let ledger = Arc::clone(&self.consensus);
        let membership_settings = hale_membership::Settings {
            key: key.clone(),
            addr: self.advertised,
            started_ms: generation,
            seed: generation ^ key.node_id().raft_id(),
            admit: Arc::new(move |node| is_enrolled(&ledger, node)),
            tuning: Tuning::default(),
        };
        let membership = membership(membership_settings, info, consensus)?;
        let (gossip, messages) = Gossip::channel();
        let members = Arc::clone(&self.network.members);
        let shared = Arc::new(Shared {
            key: key.clone(),
            host: info.host.clone(),
            cluster: self.cluster,
            advertised: self.advertised,
            settings,
            consensus: Arc::clone(consensus),
            network: self.network.clone(),
            members: Arc::clone(&members),
            gossip: gossip.clone(),
            counters: Rejections::default(),
            admissions: join::Admissions::default(),
            api_runtime: Handle::current(),
            internal: OnceLock::new(),
            failures: OnceLock::new(),
            gateway: OnceLock::new(),
            profiles: OnceLock::new(),
            left: watch::Sender::new(false),
        });
        let (endpoint, weak) = (self.network.endpoint.clone(), Arc::downgrade(&shared));
        let driver = gossip::Driver {
            network: self.network,
            members,
            cluster: self.cluster,
            gossip,
            dials: Arc::new(Semaphore::new(gossip::MAX_DIALS)),
            forget: Arc::new(move |node| {
                let (endpoint, weak, node) = (endpoint.clone(), weak.clone(), *node);
                // Gossip can be wrong and a member can lie, so it must not cut a working Raft
                // connection.
                tokio::spawn(async move {
                    let is_gone = endpoint.forget(&node, DOWN_GRACE_PERIOD).await;
                    let shared = weak.upgrade().filter(|_| is_gone);
                    if let Some(gateway) = shared.as_ref().and_then(|s| s.gateway.get()) {
                        gateway.forget(&node);
                    }
                });
            }),
        };
        let runtime = &self.threads.handle;
        runtime.spawn(gossip::run(membership, messages, driver));
        let Arrivals { streams, datagrams } = self.arrivals;
        runtime.spawn(receive_packets(datagrams, shared.gossip.clone()));
        runtime.spawn(serving::run(streams, Arc::downgrade(&shared)));
        maintenance::spawn(runtime, &shared, info);
        Ok(Cluster {
            shared,
            threads: self.threads,
        })
    }
}

fn is_enrolled(consensus: &OnceLock<Weak<Consensus>>, node: &NodeId) -> bool {
    let consensus = consensus.get().and_then(Weak::upgrade);
    consensus.is_some_and(|c| c.read_stale(|l| l.is_enrolled(node)))
}

/// Creates the membership state machine. Omits the tags if the profile does not fit in a packet.
fn membership(
    settings: hale_membership::Settings,
    info: &NodeInfo,
    consensus: &Consensus,
) -> Result<Membership, MembershipError> {
    let mut profile = info.profile(consensus);
    match Membership::new(settings.clone(), &profile) {
        Err(MembershipError::ProfileTooLarge { bytes }) => {
            tracing::warn!(
                bytes,
                "the host's tags are too large for gossip; advertising none of them"
            );
            profile.tags.clear();
            Membership::new(settings, &profile)
        }
        result => result,
    }
}

impl NodeInfo {
    pub(crate) fn profile(&self, consensus: &Consensus) -> Profile {
        let tip = consensus.read_stale(hale_consensus::Ledger::tip);
        let mut tags = self.config.current().telemetry.tags.clone();
        if let Some(part) = self.liveness.stalled() {
            // A profile that is too large is not sent.
            if tags
                .iter()
                .map(|(name, value)| name.len() + value.len())
                .sum::<usize>()
                > hale_membership::MAX_PROFILE_BYTES / 3
            {
                tags.clear();
            }
            tags.insert(members::STALLED_TAG.into(), part.into());
        }
        Profile {
            host: self.host.clone(),
            zone: self.zone.clone(),
            version: env!("CARGO_PKG_VERSION").into(),
            http: self
                .http
                .filter(|a| !a.ip().is_loopback())
                .map(|a| a.to_string()),
            tags,
            chain: consensus.is_raft_member().then_some(hale_membership::Tip {
                size: tip.entries,
                hash: tip.hash,
            }),
        }
    }
}

async fn receive_packets(mut datagrams: mpsc::Receiver<hale_transport::Datagram>, gossip: Gossip) {
    while let Some(datagram) = datagrams.recv().await {
        if datagram.kind == gossip::PACKET {
            gossip.packet(datagram.from, datagram.payload);
        }
    }
}

impl Cluster {
    /// Starts serving API requests from other nodes, over streams and through the gateway.
    pub async fn serve_api(&self, internal: Internal) -> Result<(), ClusterError> {
        // `internal` and `gateway` are set only here.
        let _ = self.shared.internal.set(internal.clone());
        let cookie = Digest::of_parts(&[b"hale-gateway-v1\0", &self.shared.cluster.to_be_bytes()]);
        let handler = port(move |question: PeerRequest| {
            let internal = internal.clone();
            async move { remote::serve_rpc(&internal, &question.bytes).await }
        });
        let me = self.shared.key.node_id();
        let gateway = Gateway::start(me, *cookie.as_bytes(), handler, GatewayLimits::default());
        let _ = self.shared.gateway.set(gateway.await?);
        Ok(())
    }

    /// Flushes and closes all connections. The caller must keep the returned threads until the
    /// ledger has stopped.
    pub async fn stop(self) -> NetworkRuntime {
        if let Some(gateway) = self.shared.gateway.get() {
            gateway.stop().await;
        }
        let endpoint = self.shared.network.endpoint.clone();
        self.shared.network.book.update(
            self.shared
                .members
                .all()
                .into_iter()
                .map(|m| (m.contact.node, m.contact.addr)),
            |node| self.shared.consensus.read_stale(|l| l.is_enrolled(node)),
        );
        endpoint.close().await;
        self.threads
    }
}
