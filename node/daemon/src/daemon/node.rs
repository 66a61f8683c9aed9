//! Starts and stops the components of a node in order.

mod readmission;

use super::NodeError;
use super::check::check_playbook_settings;
use super::playbooks::add_published;
use super::setup::{join_token, ledger_config, open_data_dir, resolve_mode, settings};
use crate::service::backend::NodeBackend;
use crate::service::{NodeState, digest, peer_baselines};
use hale_api::{ApiConfig, Feed, Internal, Server, Token};
use hale_audit::log::Options;
use hale_cluster::address_book::Settings;
use hale_cluster::join::{self, JoinParams};
use hale_cluster::{BoundPort, Cluster, NodeInfo};
use hale_config::{Config, SharedConfig};
use hale_consensus::{Consensus, Ledger, NoPeers, PeerTransport, SegmentChain};
use hale_membership::join::JoinToken;
use hale_model::{HostName, Keypair};
use hale_pipeline::Pipeline;
use hale_pipeline::audit::{AuditLog, Witnesses};
use hale_pipeline::cache::Cache;
use hale_pipeline::library::{Library, SharedLibrary};
use hale_pipeline::watch::FleetWatch;
use hale_pipeline::windows::Windows;
use hale_storage::ballast::Ballast;
use hale_storage::data_dir::DataDir;
use hale_storage::store::HostStore;
use hale_support::liveness::Liveness;
use hale_support::now;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A running node.
pub(super) struct Node {
    pub(super) config: SharedConfig,
    pub(super) library: SharedLibrary,
    pub(super) pipeline: Pipeline,
    pub(super) liveness: Liveness,
    audit_tasks: tokio::task::JoinSet<()>,
    watch_tasks: tokio::task::JoinSet<()>,
    consensus: Arc<Consensus>,
    pub(super) cluster: Option<Cluster>,
    stop_api: watch::Sender<bool>,
    api: tokio::task::JoinHandle<()>,
    /// The join token from the command line or the environment.
    token: Option<JoinToken>,
    _ballast: Ballast,
    pub(super) data: DataDir,
}

impl Node {
    pub(super) async fn start(
        mut config: Config,
        config_file: Option<&Path>,
        token: Option<JoinToken>,
    ) -> Result<Self, NodeError> {
        let (data, data_dir, key, host) = open_data_dir(&config)?;
        if data.has_left() {
            return Err(NodeError::Removed(data_dir));
        }
        config.redaction.compile()?.install();
        config.heartbeat.url()?;
        resolve_mode(&mut config, &data);
        let ballast = Ballast::start(&data_dir);
        let api_token = data.token()?;
        let playbooks = Library::load(&config.playbooks);
        if data.cluster()?.is_none() && settings(&config, &data)?.seeds.is_empty() {
            // A new cluster has no published playbooks that the configuration could refer to.
            check_playbook_settings(&playbooks.1)?;
        }
        // Bind first, so that an address conflict fails before anything else is opened.
        let (server, has_tls) = bind_api(&config, &data, &api_token).await?;

        let cluster_id = join_or_create(&config, &data, &key, &host, token.clone()).await?;
        readmission::adopt(&data)?;
        // The configuration was loaded before it was known whether this node creates its cluster.
        let settings = settings(&config, &data)?;
        let port = match settings.bind {
            Some(_) => Some(BoundPort::open(&data, &key, cluster_id, &settings)?),
            None => None,
        };
        let store = HostStore::open(&data.join("state"))?;
        let chain = open_audit_log(&data)?;
        let mut ledger = ledger_config(&config, &data, &key, &host, cluster_id);
        ledger.is_standalone = port.is_none();
        ledger.zone = settings.zone.clone().unwrap_or_default();
        let network: Arc<dyn PeerTransport> = match &port {
            Some(port) => {
                ledger.addr = port.advertised().to_string();
                ledger.threads = Some(port.threads());
                port.network()
            }
            None => Arc::new(NoPeers),
        };
        let audit = Arc::new(AuditLog::new(&config.audit, Arc::clone(&chain))?);
        let witnesses = Witnesses::new(&config.audit, &chain)?;
        let mut consensus = Consensus::start(ledger, chain.clone(), network).await?;
        consensus.start_checkpoints(witnesses.port());
        let consensus = Arc::new(consensus);
        found_or_resume(&consensus, &config, &settings, &data_dir).await?;
        let (host, unregistered_name) = keep_registered_name(&consensus, &mut config, host);
        let shared_config = SharedConfig::new(config.clone(), config_file);
        let info = NodeInfo {
            liveness: Liveness::default(),
            host: host.clone(),
            zone: settings.zone.clone().unwrap_or_default(),
            http: Some(server.addr()),
            config: shared_config.clone(),
        };
        let address = port.as_ref().map(|port| port.advertised().ip());
        let cluster = match port {
            None => None,
            Some(port) => {
                let now_ms = u64::try_from(now().as_millis()).unwrap_or(0);
                let generation = data.next_generation(now_ms)?;
                Some(port.run(&key, settings, &info, &consensus, generation)?)
            }
        };

        let library = add_published(playbooks, &config.playbooks, &consensus, &data_dir).await?;
        let library = SharedLibrary::new(library);
        let segments = chain.segments().map_err(NodeError::Chain)?;
        let cache = Arc::new(Cache::from_audit_log(&segments));
        drop(segments);
        let feed = Feed::new();
        let deps = hale_pipeline::Dependencies {
            config: shared_config.clone(),
            host: host.clone(),
            key: key.clone(),
            consensus: Arc::clone(&consensus),
            cluster: cluster.as_ref().map(|c| Arc::clone(&c.shared)),
            store: store.clone(),
            liveness: info.liveness.clone(),
            windows: Arc::new(Windows::open(&data_dir)),
            history: hale_pipeline::History::open(host.clone(), store.clone()),
            library: library.clone(),
            cache: Arc::clone(&cache),
            feed: feed.clone(),
            log_positions: data.join("log-positions.json"),
            data_dir: data_dir.clone(),
            api_url: api_url(server.addr(), has_tls, &host, address),
        };
        let pipeline = Pipeline::start(deps.clone()).await?;
        let audit_tasks = audit.start(&consensus);
        let peers = cluster.as_ref().map(|c| Arc::clone(&c.shared));
        let (fleet_watch, mut watch_tasks) =
            FleetWatch::start(deps.clone(), peers, Arc::clone(&audit), &pipeline);
        hale_pipeline::relay::start(&deps, address, &mut watch_tasks);
        let (stop_api, stopping) = watch::channel(false);
        let state = Arc::new(NodeState {
            config: shared_config.clone(),
            host: host.clone(),
            key,
            consensus: Arc::clone(&consensus),
            cluster_id,
            cluster: cluster.as_ref().map(|c| Arc::clone(&c.shared)),
            http: Some(server.addr()),
            chain,
            audit,
            witnesses,
            fleet_watch,
            liveness: info.liveness.clone(),
            windows: Arc::clone(&deps.windows),
            unregistered_name,
            fleet_cache: Default::default(),
            slots: pipeline.slots.clone(),
            notifier: pipeline.notifier(),
            history: Arc::clone(&deps.history),
            map: Arc::clone(&pipeline.map),
            map_cache: Default::default(),
            known_good: pipeline.known_good.clone(),
            deploys: pipeline.deploys(),
            services: pipeline.services(),
            library: library.clone(),
            cache,
            feed,
            oidc: Default::default(),
            access_log: Default::default(),
            started_at: now(),
            started: Instant::now(),
            store_bytes: Box::new(move || store.size()),
        });
        state.connect_map();
        watch_tasks.spawn(digest::send_daily(Arc::clone(&state)));
        let addr = server.addr();
        if let Some(cluster) = &cluster {
            let backend = NodeBackend::new(&state, false);
            let internal = Internal::new(backend, stopping.clone());
            cluster.serve_api(internal).await?;
            tokio::spawn(peer_baselines::learn(Arc::downgrade(&state)));
        }
        data.write_api_file(addr, &api_token)?;
        let backend = NodeBackend::new(&state, true);
        let api = tokio::spawn(server.serve(backend, stopping));
        for problem in hale_http::ProxyRule::from_environment().problems() {
            tracing::warn!("{problem}");
        }
        tracing::info!(%host, %addr, data = %data_dir.display(), "node started; check it with `hale status`");
        Ok(Self {
            config: shared_config,
            library,
            pipeline,
            liveness: info.liveness,
            audit_tasks,
            watch_tasks,
            consensus,
            cluster,
            stop_api,
            api,
            token,
            _ballast: ballast,
            data,
        })
    }

    /// Returns once this node has left its cluster.
    pub(super) async fn left(&self) {
        let Some(cluster) = &self.cluster else {
            return std::future::pending().await;
        };
        let mut left = cluster.shared.left.subscribe();
        if left.wait_for(|left| *left).await.is_err() {
            std::future::pending().await
        }
    }

    /// Stops accepting API requests, hands over this node's vote if the quorum needs it, then stops
    /// the actors, the cluster port and finally the ledger.
    pub(super) async fn stop(mut self) {
        self.stop_api.send_replace(true);
        self.watch_tasks.shutdown().await;
        self.consensus.prepare_stop().await;
        self.pipeline.stop().await;
        self.audit_tasks.shutdown().await;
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

/// Returns the name under which the ledger knows this node, and the configured one if that differs.
/// Windows, scopes and records all refer to the registered name.
fn keep_registered_name(
    consensus: &Consensus,
    config: &mut Config,
    configured: HostName,
) -> (HostName, Option<HostName>) {
    let registered = consensus.read_stale(|ledger| ledger.host_of(&consensus.node()).cloned());
    let Some(registered) = registered.filter(|name| *name != configured) else {
        return (configured, None);
    };
    tracing::warn!(%registered, %configured, "the host's name has changed; keeping the registered one");
    config.node.host = Some(registered.clone());
    config.telemetry.host = Some(registered.clone());
    (registered, Some(configured))
}

/// Binds the API's address, and returns whether it serves HTTPS.
async fn bind_api(
    config: &Config,
    data: &DataDir,
    token: &str,
) -> Result<(Server, bool), NodeError> {
    let token_path = data.join("api.token").to_string_lossy().into_owned();
    config.check_credentials()?;
    let api = ApiConfig {
        certificate: config.api.certificate()?.map(Arc::new),
        listen: config.node.listen,
        token: Token::new(token, token_path),
    };
    let has_tls = api.certificate.is_some();
    let server = hale_api::bind(api).await?;
    Ok((server.with_console(hale_console::routes), has_tls))
}

/// Returns the cluster ID. A new node that has seeds first joins their cluster.
pub(super) async fn join_or_create(
    config: &Config,
    data: &DataDir,
    key: &Keypair,
    host: &HostName,
    token: Option<JoinToken>,
) -> Result<u64, NodeError> {
    let settings = settings(config, data)?;
    if data.cluster()?.is_none() && !settings.seeds.is_empty() {
        let token = join_token(config, token)?;
        let params = JoinParams {
            data,
            key,
            host,
            settings,
            token: &token,
            timeout: config.cluster.join_timeout.map(|timeout| timeout.0),
        };
        join::join(params).await?;
    }
    Ok(data.cluster_or_create()?)
}

fn open_audit_log(data: &DataDir) -> Result<Arc<SegmentChain>, NodeError> {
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
    Ok(chain)
}

/// Founds a new ledger, or checks that this node is still a member of the existing one.
async fn found_or_resume(
    consensus: &Consensus,
    config: &Config,
    settings: &Settings,
    data_dir: &Path,
) -> Result<(), NodeError> {
    if !consensus.is_founded() {
        // A node that joined must not create a second cluster with the same ID.
        if !settings.seeds.is_empty() {
            return Err(NodeError::LedgerMissing(data_dir.to_owned()));
        }
        consensus.found().await?;
        tracing::info!(node = %consensus.node().short(), "created a single-node cluster");
        return Ok(());
    }
    let node = consensus.node();
    // An ephemeral host that has expired can join again.
    let may_return = |l: &Ledger| config.cluster.ephemeral && !l.was_removed(&node);
    if consensus.read_stale(|l| !l.is_enrolled(&node) && !may_return(l)) {
        return Err(NodeError::Removed(data_dir.to_owned()));
    }
    Ok(())
}

/// Returns the URL at which other machines most likely reach the API. A certificate names the host,
/// not its address.
fn api_url(listen: SocketAddr, has_tls: bool, host: &HostName, cluster: Option<IpAddr>) -> String {
    let (port, own) = (listen.port(), listen.ip());
    let address = Some(own).filter(|ip| !ip.is_unspecified()).or(cluster);
    match address {
        _ if own.is_loopback() => format!("http://{listen}"),
        _ if has_tls => format!("https://{host}:{port}"),
        Some(ip) => format!("http://{}", SocketAddr::new(ip, port)),
        None => format!("http://{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_url_is_never_an_unspecified_address() {
        for (listen, has_tls, cluster, url) in [
            ("127.0.0.1:1", true, None, "http://127.0.0.1:1"),
            ("10.0.0.5:1", false, Some("10.9.9.9"), "http://10.0.0.5:1"),
            ("[::]:1", false, Some("fd00::5"), "http://[fd00::5]:1"),
            ("0.0.0.0:1", false, None, "http://db-1:1"),
            ("0.0.0.0:1", true, Some("10.0.0.5"), "https://db-1:1"),
        ] {
            let (host, cluster) = ("db-1".parse().unwrap(), cluster.map(|c| c.parse().unwrap()));
            assert_eq!(
                api_url(listen.parse().unwrap(), has_tls, &host, cluster),
                url
            );
        }
    }
}
