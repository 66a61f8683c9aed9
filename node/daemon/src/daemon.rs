//! `hale node` and `hale init`: open the data directory, create or join a cluster, and run the node
//! until it is stopped.

mod check;
mod discovery;
mod enroll;
mod existing;
mod first_admin;
mod memory;
mod node;
mod permanent;
mod playbooks;
mod reload;
mod setup;
mod standalone;

pub use check::check;
pub use discovery::{Discovery, VARIABLE as DISCOVER_VARIABLE};
pub use enroll::enroll;
pub use existing::existing_cluster;
pub use permanent::permanent_failure_code;
pub use setup::{ConfigSource, Overrides, advertised, machine_name};

use hale_api::identity::NewUser;
use hale_api::{Problem, ServerError};
use hale_audit::log::Options;
use hale_cluster::ClusterError;
use hale_cluster::join::{self, Dismissal, JoinError};
use hale_config::{Config, ConfigError};
use hale_consensus::{Consensus, ConsensusError, NoPeers, SegmentChain};
use hale_membership::join::JoinToken;
use hale_pipeline::PipelineError;
use hale_storage::data_dir::{DataDir, DataDirError};
use hale_storage::store::StoreError;
use hale_support::{logging, service_manager};
use node::Node;
use setup::{ledger_config, open_data_dir, settings};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::signal::unix::{SignalKind, signal};

/// An error in starting the node.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum NodeError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("cannot open the audit log")]
    Chain(#[source] std::io::Error),
    #[error("cannot start the ledger (Raft state)")]
    Consensus(#[from] ConsensusError),
    #[error("cannot set up the audit archive")]
    Archive(#[from] hale_audit::archive::ArchiveError),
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
    #[error(
        "cannot join: {0} holds a standalone node with its own audit log; stop that node, move \
         the directory away and join again"
    )]
    Standalone(PathBuf),
    #[error("cannot open the ledger in {0}, because its standalone node is running")]
    StandaloneRunning(PathBuf),
    #[error(
        "cannot set up the admin: {}; on the running node, use `hale user add NAME --role admin` \
         and `hale policy local-token own-host`",
        .0.message
    )]
    FirstAdmin(Problem),
    /// The node joined a cluster, but its copy of the ledger is missing.
    #[error(
        "{0} belongs to a cluster that this node joined, but holds no ledger; restore the \
         directory, or move it away and join as a new node with `hale join`"
    )]
    LedgerMissing(PathBuf),
    #[error(
        "this node left its cluster or was removed or replaced, and cannot rejoin with the same \
         key; move {0} away (keep it for `hale audit verify`) and join as a new node with `hale \
         join`"
    )]
    Removed(PathBuf),
    #[error(
        "node {} has taken this host's name while it was down, and this node cannot rejoin; move \
         {dir} away (keep it for `hale audit verify`) and join under another name with `hale join \
         --host NAME`", by.short()
    )]
    Replaced {
        by: hale_model::NodeId,
        dir: PathBuf,
    },
    #[error(
        "this ephemeral host had expired and has joined again; the node must restart, which systemd \
         and Kubernetes do by themselves"
    )]
    Readmitted,
    #[error("cannot install signal handlers")]
    Signals(#[source] std::io::Error),
}

/// How long a stopping node waits for its sessions with monitored servers to end.
const SESSION_CLOSE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Runs the node until it receives SIGTERM or SIGINT or leaves its cluster. A node without a cluster joins
/// one if it has seeds, and otherwise creates its own.
///
/// # Errors
/// Fails if any component cannot start, or if the cluster has dismissed the node. Nothing is left
/// running.
pub async fn run(mut source: ConfigSource, token: Option<JoinToken>) -> Result<(), NodeError> {
    // First, because SIGHUP ends a process that does not handle it.
    let hangup = signal(SignalKind::hangup()).map_err(NodeError::Signals)?;
    memory::tune_allocator();
    let config = source.load_and_discover()?;
    logging::start(&config.node.log_level, config.node.log_format);
    standalone::check_seeds(&config, &source.overrides)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(NodeError::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(NodeError::Signals)?;
    let starting = Box::pin(Node::start(
        config,
        source.overrides.config.as_deref(),
        token,
    ));
    let started = tokio::select! {
        node = starting => Some(node?),
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
    };
    let Some(node) = started else {
        service_manager::stopping();
        return Ok(());
    };
    // This does not wait for a quorum, or a cluster whose hosts start one at a time never gets one.
    service_manager::ready();
    let (mut result, mut has_left) = (Ok(()), false);
    tokio::select! {
        _ = terminate.recv() => tracing::info!("stopping"),
        _ = interrupt.recv() => tracing::info!("stopping"),
        () = Box::pin(node.reload_on(hangup, source)) => {}
        () = service_manager::feed_watchdog(&node.liveness) => {}
        () = memory::release_when_idle() => {}
        () = node.left() => {
            tracing::info!("this node has left its cluster; stopping");
            has_left = true;
        }
        () = Box::pin(node.readmitted()) => result = Err(NodeError::Readmitted),
        error = Box::pin(dismissed(&node)) => {
            tracing::error!("this node is no longer a cluster member; stopping");
            (result, has_left) = (Err(error), true);
        }
    }
    service_manager::stopping();
    if has_left && let Err(error) = node.data.mark_left() {
        tracing::warn!(%error, "failed to record that this node left its cluster");
    }
    node.stop().await;
    hale_host::linger::settle(SESSION_CLOSE_TIMEOUT).await;
    tracing::info!("stopped");
    result
}

/// Returns once the node has learned that it was removed or replaced in its absence.
async fn dismissed(node: &Node) -> NodeError {
    let Some(cluster) = &node.cluster else {
        return std::future::pending().await;
    };
    let dir = node.data.path().to_owned();
    match join::dismissed(&cluster.shared).await {
        Dismissal::Removed => NodeError::Removed(dir),
        Dismissal::ReplacedBy(by) => NodeError::Replaced { by, dir },
    }
}

/// The result of `hale init`.
#[derive(Clone, serde::Serialize)]
pub struct InitResult {
    /// False if the cluster already existed and nothing was changed.
    pub created: bool,
    /// The cluster's ID.
    pub cluster: String,
    /// The founding node's ID.
    pub node: hale_model::NodeId,
    /// The founding node's host name.
    pub host: hale_model::HostName,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The cluster port's local address.
    pub bind: SocketAddr,
    /// The address that other nodes connect to.
    pub advertise: SocketAddr,
    /// Whether the directory held a standalone node, which opens its port at its next start.
    pub was_standalone: bool,
    /// The first admin and their token, if one was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin: Option<NewUser>,
}

/// Creates a single-node cluster, which `hale node` then runs. A standalone node becomes its first
/// member and keeps its data. With `admin`, it adds that user and confines the local tokens.
///
/// # Errors
/// Fails if the data directory already belongs to a cluster or cannot be used.
pub async fn init(config: &Config, admin: Option<&str>) -> Result<InitResult, NodeError> {
    if let Some(opened) = standalone::open_to_peers(config, admin).await? {
        return Ok(opened);
    }
    let (data, dir, key, host) = open_data_dir(config)?;
    let mut settings = settings(config, &data)?;
    let bind = *settings
        .bind
        .get_or_insert_with(|| hale_cluster::address_book::default_bind(&[]));
    let advertise = advertised(&settings, bind)?;
    let id = data.cluster_or_create()?;
    let mut ledger = ledger_config(config, &data, &key, &host, id);
    ledger.addr = advertise.to_string();
    let admin = with_ledger(&data, ledger, async |consensus| {
        if consensus.is_founded() {
            return Err(NodeError::AlreadyInCluster(dir.clone()));
        }
        consensus.found().await?;
        settings.write(data.path())?;
        let Some(name) = admin else { return Ok(None) };
        let added = first_admin::add(consensus, &key, name).await;
        added.map(Some).map_err(NodeError::FirstAdmin)
    })
    .await?;
    data.token()?;
    Ok(InitResult {
        created: true,
        cluster: format!("{id:016x}"),
        node: key.node_id(),
        host,
        data_dir: dir,
        bind,
        advertise,
        was_standalone: false,
        admin,
    })
}

/// Runs the ledger of a stopped node, without a network, for the duration of `work`.
async fn with_ledger<T>(
    data: &DataDir,
    ledger: hale_consensus::Config,
    work: impl AsyncFnOnce(&Consensus) -> Result<T, NodeError>,
) -> Result<T, NodeError> {
    let chain = SegmentChain::open(&data.join("chain"), Options::default());
    let chain = Arc::new(chain.map_err(NodeError::Chain)?);
    let consensus = Consensus::start(ledger, chain, Arc::new(NoPeers)).await?;
    let result = work(&consensus).await;
    consensus.stop().await;
    result
}
