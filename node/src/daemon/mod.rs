//! `hale node` and `hale init`: open the data directory, create or join a cluster, and run the node
//! until it is stopped.

use crate::cluster::address_book::Settings;
use crate::cluster::join::{self, JoinError, JoinParams};
use crate::cluster::{self, BoundPort, Cluster, ClusterError, NodeInfo};
use crate::config::{Config, ConfigError};
use crate::library::{Library, SharedLibrary};
use crate::pipeline::cache::Cache;
use crate::pipeline::{self, Pipeline, PipelineError};
use crate::service::NodeState;
use crate::service::backend::NodeBackend;
use crate::storage::ballast::Ballast;
use crate::storage::data_dir::{self, DataDir, DataDirError};
use crate::storage::store::{HostStore, StoreError};
use crate::support::now;
use hale_api::{ApiConfig, Feed, Internal, ServerError, Token};
use hale_audit::archive::Options;
use hale_consensus::{Consensus, ConsensusError, NoPeers, PeerTransport, SegmentChain};
use hale_membership::join::{JoinToken, NotAToken};
use hale_telemetry::sensors::running;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

pub(crate) const INHERITED_MODE: &str = "the data directory was written by 0.5.0, so the mode stays \
    `auto` until `[decision] mode` or `--mode` sets one";

/// Command-line options that override the configuration.
#[derive(Debug, Default, Clone)]
pub(crate) struct Overrides {
    pub(crate) config: Option<PathBuf>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) interval: Option<hale_model::ConfigDuration>,
    pub(crate) host: Option<String>,
    pub(crate) mode: Option<hale_model::NodeMode>,
    pub(crate) bind: Option<SocketAddr>,
    pub(crate) advertise: Option<SocketAddr>,
    pub(crate) zone: Option<String>,
    pub(crate) seeds: Vec<String>,
}

/// An error in starting the node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("cannot open the audit log")]
    Chain(#[source] std::io::Error),
    #[error("cannot start the ledger")]
    Consensus(#[from] ConsensusError),
    #[error(transparent)]
    Pipeline(#[from] PipelineError),
    #[error(transparent)]
    Api(#[from] ServerError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Join(#[from] JoinError),
    #[error("cannot read the join token in {path}")]
    Token {
        path: PathBuf,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error(
        "{0} already belongs to a cluster; start it with `hale node` and add hosts with `hale \
         join`, or choose another --data-dir for a new cluster"
    )]
    AlreadyInCluster(PathBuf),
    /// The node joined a cluster, but its copy of the ledger is missing.
    #[error(
        "{0} belongs to a cluster that this node joined, but holds no ledger; restore the \
         directory, or move it away and join as a new node with `hale join`"
    )]
    LedgerMissing(PathBuf),
    #[error(
        "this node left its cluster or was removed, and cannot rejoin with the same key; move \
         {0} away (keep it for `hale audit verify`) and join as a new node with `hale join`"
    )]
    Removed(PathBuf),
    #[error("cannot install signal handlers")]
    Signals(#[source] std::io::Error),
}

pub(crate) fn machine_name() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned()
}

/// Reads the configuration, applies the overrides and fills in what is discovered on the host.
pub(crate) fn configured(overrides: Overrides) -> Result<Config, NodeError> {
    let mut config = match &overrides.config {
        Some(path) => Config::read(path)?,
        None => Config::default(),
    };
    config.node.data_dir = overrides.data_dir.or(config.node.data_dir);
    if let Some(listen) = overrides.listen {
        config.node.listen = listen;
    }
    if let Some(interval) = overrides.interval {
        config.telemetry.interval = interval;
    }
    config.decision.mode = overrides.mode.or(config.decision.mode);
    let cluster = &mut config.cluster;
    cluster.bind = overrides.bind.or(cluster.bind);
    cluster.advertise = overrides.advertise.or(cluster.advertise);
    cluster.zone = overrides.zone.or(cluster.zone.take());
    if !overrides.seeds.is_empty() {
        cluster.seeds = overrides.seeds;
    }
    let machine = match overrides.host {
        Some(name) => {
            config.node.host = None;
            config.telemetry.host = None;
            name
        }
        None => machine_name(),
    };
    let mut config = config.settled(&machine)?;
    if !config.services_here().is_empty() {
        config.name_units(running::behind_alias);
        let (units, is_a_unit) = (running::running_units(), running::is_a_unit());
        config.complete(&units, is_a_unit);
        config.know_upstreams(&units);
    }
    Ok(config)
}

/// Runs the node until it receives a signal or leaves its cluster. A node without a cluster joins
/// one if it has seeds, and otherwise creates its own.
///
/// # Errors
/// Fails if any component cannot start. Nothing is left running.
pub(crate) async fn run(config: Config, token: Option<JoinToken>) -> Result<(), NodeError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(NodeError::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(NodeError::Signals)?;
    let starting = Node::start(config, token);
    let node = tokio::select! {
        node = starting => node?,
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };
    tokio::select! {
        _ = terminate.recv() => tracing::info!("stopping"),
        _ = interrupt.recv() => tracing::info!("stopping"),
        () = node.left() => {
            tracing::info!("this node has left its cluster; stopping");
            if let Err(error) = node.data.mark_left() {
                tracing::warn!(%error, "failed to record that this node left its cluster");
            }
        }
    }
    node.stop().await;
    tracing::info!("stopped");
    Ok(())
}

/// The result of `hale init`.
#[derive(Debug, Clone, serde::Serialize)]
pub(crate) struct Founding {
    pub(crate) cluster: String,
    pub(crate) node: hale_model::NodeId,
    pub(crate) host: hale_model::HostName,
    pub(crate) data_dir: PathBuf,
    pub(crate) bind: SocketAddr,
    pub(crate) advertise: SocketAddr,
}

/// Creates a single-node cluster, which `hale node` then runs.
///
/// # Errors
/// Fails if the data directory already belongs to a cluster or cannot be used.
pub(crate) async fn init(config: Config) -> Result<Founding, NodeError> {
    let (data, dir, key, host) = open_data_dir(&config)?;
    let mut settings = settings(&config, &data)?;
    let bind = *settings.bind.get_or_insert(cluster::DEFAULT_BIND);
    let advertise = advertised(&settings, bind)?;
    let chain = SegmentChain::open(&data.join("chain"), Options::default());
    let chain = Arc::new(chain.map_err(NodeError::Chain)?);
    let id = data.cluster_or_create()?;
    let mut ledger = ledger_config(&config, &data, &key, &host, id);
    ledger.addr = advertise.to_string();
    let consensus = Consensus::start(ledger, chain, Arc::new(NoPeers)).await?;
    let founded = match consensus.is_founded() {
        true => Err(NodeError::AlreadyInCluster(dir.clone())),
        false => consensus.found().await.map_err(NodeError::from),
    };
    consensus.stop().await;
    founded?;
    settings.write(data.path())?;
    data.token()?;
    Ok(Founding {
        cluster: format!("{id:016x}"),
        node: key.node_id(),
        host,
        data_dir: dir,
        bind,
        advertise,
    })
}

/// Returns the address to advertise to other nodes. Fails if the port is in use.
pub(crate) fn advertised(settings: &Settings, bind: SocketAddr) -> Result<SocketAddr, NodeError> {
    let bind_error = |source| {
        let source = hale_transport::TransportError::Bind { addr: bind, source };
        NodeError::Cluster(source.into())
    };
    let socket = std::net::UdpSocket::bind(bind).map_err(bind_error)?;
    let bound = socket.local_addr().map_err(bind_error)?;
    Ok(match settings.advertise {
        Some(addr) => addr,
        None if bound.ip().is_unspecified() => {
            SocketAddr::new(cluster::address_book::own_ip(None), bound.port())
        }
        None => bound,
    })
}

/// Locks the data directory and returns it with its path, the node's key and the host name.
fn open_data_dir(
    config: &Config,
) -> Result<(DataDir, PathBuf, hale_model::Keypair, hale_model::HostName), NodeError> {
    let dir = config
        .node
        .data_dir
        .clone()
        .unwrap_or_else(data_dir::default_data_dir);
    let data = DataDir::open(&dir)?;
    let key = data.key()?;
    let host = config
        .telemetry
        .host
        .clone()
        .ok_or_else(|| ConfigError::Field {
            field: "node.host".into(),
            why: "it is not set".into(),
        })?;
    Ok((data, dir, key, host))
}

/// Returns the cluster settings. The configuration overrides those stored in the data directory.
fn settings(config: &Config, data: &DataDir) -> Result<Settings, NodeError> {
    let stored = Settings::read(data.path())?;
    let configured = &config.cluster;
    Ok(Settings {
        bind: configured.bind.or(stored.bind),
        advertise: configured.advertise.or(stored.advertise),
        seeds: if configured.seeds.is_empty() {
            stored.seeds
        } else {
            configured.seeds.clone()
        },
        zone: configured.zone.clone().or(stored.zone),
    })
}

fn ledger_config(
    config: &Config,
    data: &DataDir,
    key: &hale_model::Keypair,
    host: &hale_model::HostName,
    cluster: u64,
) -> hale_consensus::Config {
    let mut ledger =
        hale_consensus::Config::new(data.join("ledger"), key.clone(), cluster, host.clone());
    ledger.seats.max_voters = config.cluster.voters;
    ledger
}

fn join_token(config: &Config, given: Option<JoinToken>) -> Result<JoinToken, NodeError> {
    if let Some(token) = given {
        return Ok(token);
    }
    let Some(path) = &config.cluster.token_file else {
        return Err(JoinError::NoToken.into());
    };
    let invalid = |source: Box<dyn std::error::Error + Send + Sync>| NodeError::Token {
        path: path.clone(),
        source,
    };
    let text = std::fs::read_to_string(path).map_err(|e| invalid(e.into()))?;
    text.parse().map_err(|e: NotAToken| invalid(e.into()))
}

/// A running node.
struct Node {
    pipeline: Pipeline,
    consensus: Arc<Consensus>,
    cluster: Option<Cluster>,
    stop_api: watch::Sender<bool>,
    api: tokio::task::JoinHandle<()>,
    _ballast: Ballast,
    data: DataDir,
}

impl Node {
    async fn start(mut config: Config, token: Option<JoinToken>) -> Result<Self, NodeError> {
        let (data, data_dir, key, host) = open_data_dir(&config)?;
        if data.has_left() {
            return Err(NodeError::Removed(data_dir));
        }
        config.redaction.compile()?.install();
        config.decision.predates_modes = data.predates_modes() && config.decision.mode.is_none();
        if config.decision.predates_modes {
            tracing::warn!("{INHERITED_MODE}");
        } else if let Err(error) = data.adopt_modes() {
            tracing::warn!(%error, "failed to store the default mode; removing the mode setting will revert to `auto`");
        }
        let ballast = Ballast::start(&data_dir);
        let api_token = data.token()?;
        let (library, report) = Library::load(&config.playbooks);
        if let Some(m) = report.config_errors.first() {
            let why = format!("{}; {}", m.message, m.instead);
            return Err(ConfigError::Field {
                field: m.file.clone(),
                why,
            }
            .into());
        }
        for finding in &report.findings {
            tracing::error!("playbook: {finding}");
        }
        // Bind first, so that an address conflict fails before anything else is opened.
        let token_path = data.join("api.token").to_string_lossy().into_owned();
        let api = ApiConfig {
            listen: config.node.listen,
            token: Token::new(&api_token, token_path),
        };
        let server = hale_api::bind(api).await?;

        let mut settings = settings(&config, &data)?;
        let cluster_id = match data.cluster()? {
            Some(cluster_id) => cluster_id,
            None if settings.seeds.is_empty() => data.cluster_or_create()?,
            None => {
                let token = join_token(&config, token)?;
                let params = JoinParams {
                    data: &data,
                    key: &key,
                    host: &host,
                    settings: settings.clone(),
                    token: &token,
                    timeout: config.cluster.join_timeout.0,
                };
                join::join(params).await?;
                settings = self::settings(&config, &data)?;
                data.cluster_or_create()?
            }
        };
        let port = match settings.bind {
            Some(_) => Some(BoundPort::open(&data, &key, cluster_id, &settings)?),
            None => None,
        };
        let store = HostStore::open(&data.join("state"))?;
        let chain = SegmentChain::open(&data.join("chain"), Options::default());
        let chain = Arc::new(chain.map_err(NodeError::Chain)?);
        let torn = chain.segments().map_err(NodeError::Chain)?.torn().cloned();
        if let Some(torn) = torn {
            tracing::warn!(
                bytes = torn.bytes,
                "truncated an incomplete entry at the end of {} and saved a copy in {}; this \
                 is expected after a crash, otherwise the file was modified",
                torn.path.display(),
                torn.kept.display()
            );
        }
        let mut ledger = ledger_config(&config, &data, &key, &host, cluster_id);
        ledger.zone = settings.zone.clone().unwrap_or_default();
        let network: Arc<dyn PeerTransport> = match &port {
            Some(port) => {
                ledger.addr = port.advertised().to_string();
                ledger.threads = Some(port.threads());
                port.network()
            }
            None => Arc::new(NoPeers),
        };
        let consensus = Arc::new(Consensus::start(ledger, chain.clone(), network).await?);
        if !consensus.is_founded() {
            // A node that joined must not create a second cluster with the same ID.
            if !settings.seeds.is_empty() {
                return Err(NodeError::LedgerMissing(data_dir));
            }
            consensus.found().await?;
            tracing::info!(node = %key.node_id().short(), "created a single-node cluster");
        } else if consensus.read_stale(|l| !l.is_enrolled(&key.node_id())) {
            return Err(NodeError::Removed(data_dir));
        }
        let info = NodeInfo {
            host: host.clone(),
            zone: settings.zone.clone().unwrap_or_default(),
            http: Some(server.addr()),
            tags: config.telemetry.tags.clone(),
        };
        let cluster = match port {
            None => None,
            Some(port) => {
                let now_ms = u64::try_from(now().as_millis()).unwrap_or(0);
                let generation = data.next_generation(now_ms)?;
                Some(port.run(&key, settings, &info, &consensus, generation)?)
            }
        };

        let library = SharedLibrary::new(library);
        let segments = chain.segments().map_err(NodeError::Chain)?;
        let cache = Arc::new(Cache::from_audit_log(&segments));
        drop(segments);
        let feed = Feed::new();
        let deps = pipeline::Dependencies {
            config: config.clone(),
            host: host.clone(),
            key: key.clone(),
            consensus: Arc::clone(&consensus),
            store: store.clone(),
            library: library.clone(),
            cache: Arc::clone(&cache),
            feed: feed.clone(),
            log_positions: data.join("log-positions.json"),
            data_dir: data_dir.clone(),
        };
        let pipeline = Pipeline::start(deps).await?;
        let (stop_api, stopping) = watch::channel(false);
        let state = Arc::new(NodeState {
            config,
            host: host.clone(),
            key,
            consensus: Arc::clone(&consensus),
            cluster_id,
            cluster: cluster.as_ref().map(|c| Arc::clone(&c.shared)),
            http: Some(server.addr()),
            chain,
            slots: pipeline.slots(),
            library,
            cache,
            feed,
            started_at: now(),
            started: Instant::now(),
            store_bytes: Box::new(move || store.size()),
        });
        let addr = server.addr();
        if let Some(cluster) = &cluster {
            let backend = Arc::new(NodeBackend::local(&state));
            let internal = Internal::new(backend, stopping.clone());
            cluster.serve_api(internal).await?;
            tokio::spawn(crate::service::peer_baselines::learn(Arc::downgrade(
                &state,
            )));
        }
        data.write_api_file(addr, &api_token)?;
        let backend = Arc::new(NodeBackend::forwarding(&state));
        let api = tokio::spawn(server.serve(backend, stopping));
        tracing::info!(%host, %addr, data = %data_dir.display(), "node started; check it with `hale status`");
        Ok(Self {
            pipeline,
            consensus,
            cluster,
            stop_api,
            api,
            _ballast: ballast,
            data,
        })
    }

    /// Returns once this node has left its cluster.
    async fn left(&self) {
        let Some(cluster) = &self.cluster else {
            return std::future::pending().await;
        };
        let mut left = cluster.shared.left.subscribe();
        if left.wait_for(|left| *left).await.is_err() {
            std::future::pending().await
        }
    }

    /// Stops accepting API requests, then stops the actors, the cluster port and finally the
    /// ledger.
    async fn stop(self) {
        self.stop_api.send_replace(true);
        self.pipeline.stop().await;
        if tokio::time::timeout(Duration::from_secs(7), self.api)
            .await
            .is_err()
        {
            tracing::warn!("timed out stopping the API");
        }
        let _threads = match self.cluster {
            Some(cluster) => Some(cluster.stop().await),
            None => None,
        };
        match Arc::try_unwrap(self.consensus) {
            Ok(consensus) => consensus.stop().await,
            // Another task still holds the ledger. Acknowledged writes are already on disk.
            Err(shared) => drop(shared),
        }
    }
}
