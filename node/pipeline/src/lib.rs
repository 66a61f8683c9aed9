//! The pipeline: telemetry → baseline → decision → executor → audit. Only this module knows the
//! order of the actors. `wiring` gives each actor its ports, and `routing` passes each actor's
//! output to the next.

mod attention;
pub mod audit;
pub mod autonomy;
pub mod backtest;
pub mod cache;
mod deploys;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod history;
mod intervention;
pub(crate) mod known_good;
mod learning;
mod ledger_events;
pub mod library;
mod liveness;
mod maintenance;
pub mod map;
mod notes;
mod notify;
mod order;
mod outside;
mod paging;
mod peers;
mod reconfigure;
mod recorder;
mod recovery;
mod relapses;
pub mod relay;
mod reload;
mod resolving;
mod risks;
mod rollout;
mod routing;
mod safety;
mod schemas;
mod secrets;
mod senders;
mod services;
mod spacing;
pub mod step_helper;
mod supervisor;
mod terminals;
mod timeline;
mod upkeep;
pub mod watch;
pub mod windows;
mod wiring;

use crate::library::SharedLibrary;
use autonomy::promotion;
use autonomy::shadow::ShadowTracker;
use cache::Cache;
pub use deploys::Deploys;
use hale_api::Feed;
use hale_config::embeddings::EmbeddingsConfig;
use hale_config::{Config, SharedConfig};
use hale_consensus::Consensus;
use hale_executor::actor as executor;
#[cfg(test)]
use hale_library as _;
use hale_model::port::{Port, port};
use hale_model::{HostName, Keypair};
use hale_storage::store::HostStore;
pub use history::History;
pub use known_good::KnownGood;
pub use notify::Notifier;
use ractor::{Actor, ActorRef};
pub use services::Services;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use supervisor::{Slot, Supervisor};
use tokio::task::JoinSet;

/// Timeout for a query to an actor.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// What the pipeline needs from the rest of the node.
#[derive(Clone)]
pub struct Dependencies {
    /// The current configuration.
    pub config: SharedConfig,
    /// This node's host name.
    pub host: HostName,
    /// The key that signs its records.
    pub key: Keypair,
    /// The ledger and its Raft group.
    pub consensus: Arc<Consensus>,
    /// The other nodes, unless this one is standalone.
    pub cluster: Option<Arc<hale_cluster::Shared>>,
    /// The local store.
    pub store: HostStore,
    /// The summaries of past incidents.
    pub history: Arc<History>,
    /// When each part last responded.
    pub liveness: hale_support::liveness::Liveness,
    /// The maintenance windows.
    pub windows: Arc<windows::Windows>,
    /// The current playbooks.
    pub library: SharedLibrary,
    /// The latest samples and outcomes.
    pub cache: Arc<Cache>,
    /// The API's stream of events.
    pub feed: Feed,
    /// Where the read positions of logs are stored.
    pub log_positions: PathBuf,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The base URL of this node's API and console.
    pub api_url: String,
}

/// The current instance of each actor.
#[derive(Clone)]
pub struct Slots {
    /// Collects samples and events.
    pub telemetry: Slot<hale_telemetry::Message>,
    /// Finds anomalies.
    pub baseline: Slot<hale_baseline::actor::Message>,
    /// Opens incidents and chooses playbooks.
    pub decision: Slot<hale_decision::actor::Message>,
    /// Runs probes and playbooks.
    pub executor: Slot<executor::Message>,
    /// Signs records.
    pub audit: Slot<hale_audit::actor::Message>,
}

/// An error in configuring or starting the pipeline.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PipelineError(String);

/// The running pipeline.
pub struct Pipeline {
    context: Arc<Context>,
    /// The actors.
    pub slots: Slots,
    /// The services' snapshots.
    pub known_good: KnownGood,
    /// This host's part of the map of services.
    pub map: Arc<map::Map>,
    supervisor: ActorRef<supervisor::Restart>,
    /// Background tasks that run alongside the actors.
    background: JoinSet<()>,
    notifier: Notifier,
}

/// The state shared by all ports.
struct Context {
    deps: Dependencies,
    slots: Slots,
    notifier: Notifier,
    paging: paging::Paging,
    deploys: deploys::Book,
    announcements: std::sync::Mutex<terminals::Announcements>,
    shadow: ShadowTracker,
    learning: learning::Learning,
    relapses: relapses::Relapses,
    resolving: resolving::Resolving,
    known_good: KnownGood,
    map: Arc<map::Map>,
    senders: senders::Senders,
    rollouts: rollout::Rollouts,
    safety: safety::Safety,
    inbox: relay::Inbox,
    outside: outside::Outside,
    pending: promotion::PendingUpdates,
    /// When each playbook last changed since start-up. Locked while the library is replaced and
    /// while a decision is dispatched, so that a run uses the revision that was decided on.
    changed_at: tokio::sync::Mutex<reload::ChangedAt>,
    /// Locked while the library is rebuilt, so that an older one cannot replace a newer one.
    rebuilding: tokio::sync::Mutex<()>,
}

impl Context {
    fn read_stale<T>(&self, view: impl FnOnce(&hale_consensus::Ledger) -> T) -> T {
        self.deps.consensus.read_stale(view)
    }

    fn publish(&self, event: hale_model::TimelineEvent) {
        self.deps.feed.publish(event);
    }
}

impl Pipeline {
    /// Starts the actors in reverse order, so that each finds its successor.
    pub async fn start(deps: Dependencies) -> Result<Self, PipelineError> {
        let slots = Slots {
            telemetry: Slot::empty(),
            baseline: Slot::empty(),
            decision: Slot::empty(),
            executor: Slot::empty(),
            audit: Slot::empty(),
        };
        let config = deps.config.current();
        let notifier = Notifier::start(&deps).map_err(|e| PipelineError(e.to_string()))?;
        let endpoint = endpoint(&config)?;
        let known_good = KnownGood::open(&deps);
        let context = Arc::new(Context {
            known_good: known_good.clone(),
            map: map::Map::open(&deps),
            paging: paging::Paging::load(&deps.data_dir),
            deploys: deploys::Book::open(&deps, &known_good),
            announcements: std::sync::Mutex::default(),
            deps,
            slots: slots.clone(),
            notifier: notifier.clone(),
            shadow: ShadowTracker::default(),
            learning: learning::Learning::default(),
            relapses: relapses::Relapses::default(),
            resolving: resolving::Resolving::default(),
            senders: senders::Senders::default(),
            rollouts: rollout::Rollouts::default(),
            safety: safety::Safety::default(),
            inbox: relay::Inbox::default(),
            outside: outside::Outside::default(),
            pending: promotion::PendingUpdates::default(),
            changed_at: tokio::sync::Mutex::default(),
            rebuilding: tokio::sync::Mutex::default(),
        });
        let children = vec![
            context.audit(),
            context.executor(),
            context.decision(endpoint),
            context.baseline(),
            context.telemetry(),
        ];
        context
            .pending
            .add_digests(context.deps.library.snapshot().digests());
        context.connect_schemas();
        let mut background = JoinSet::new();
        background.spawn(Arc::clone(&context.deps.history).save_forever());
        background.spawn(Arc::clone(&context).watch_ledger());
        background.spawn(Arc::clone(&context).register_services());
        background.spawn(Arc::clone(&context).report_pending_forever());
        background.spawn(Arc::clone(&context).record_known_good());
        background.spawn(Arc::clone(&context).watch_disks());
        background.spawn(Arc::clone(&context).watch_memory());
        background.spawn(Arc::clone(&context).sample_connections());
        background.spawn(Arc::clone(&context.map).maintain());
        let (supervisor, _) = Supervisor::spawn(None, Supervisor, children)
            .await
            .map_err(|e| PipelineError(format!("cannot start the node: {e}")))?;
        background.spawn(Arc::clone(&context).probe_forever());
        context.resume_paging().await;
        context.serve_profiles();
        background.spawn(Arc::clone(&context).page_forever());
        background.spawn(Arc::clone(&context).observe_trials());
        background.spawn(Arc::clone(&context).link_forever());
        background.spawn(Arc::clone(&context).drive_deploys());
        // A freeze from before the start still applies.
        context.resync();
        background.spawn(Arc::clone(&context).watch_playbooks());
        Ok(Self {
            map: Arc::clone(&context.map),
            context,
            slots,
            known_good,
            supervisor,
            background,
            notifier,
        })
    }

    /// Returns this host's deploys.
    pub fn deploys(&self) -> Deploys {
        Deploys(Arc::downgrade(&self.context))
    }

    /// Returns the view of this host's services.
    pub fn services(&self) -> Services {
        Services(Arc::downgrade(&self.context))
    }

    /// Returns the sender of notifications.
    pub fn notifier(&self) -> Notifier {
        self.notifier.clone()
    }

    /// Stops the actors in data flow order, so that finished work is recorded before the audit
    /// actor stops.
    pub async fn stop(self) {
        self.slots.telemetry.stop(STOP_TIMEOUT).await;
        self.slots.baseline.stop(STOP_TIMEOUT).await;
        self.slots.decision.stop(STOP_TIMEOUT).await;
        self.slots.executor.stop(STOP_TIMEOUT).await;
        self.slots.audit.stop(STOP_TIMEOUT).await;
        self.context.paging.save().await;
        drop(self.background);
        self.context.deps.history.save().await;
        self.notifier.stop(Duration::from_secs(3)).await;
        if self
            .supervisor
            .stop_and_wait(None, Some(STOP_TIMEOUT))
            .await
            .is_err()
        {
            tracing::warn!("timed out stopping the supervisor");
        }
    }
}

/// Checks the settings that would keep the pipeline from starting.
pub fn check(config: &Config) -> Result<(), PipelineError> {
    hale_notify::check(&config.notify).map_err(|e| PipelineError(e.to_string()))?;
    endpoint(config).map(drop)
}

fn endpoint(config: &Config) -> Result<Option<hale_decision::actor::Endpoint>, PipelineError> {
    let embeddings = config.decision.embeddings.as_ref();
    let endpoint = embeddings.map(EmbeddingsConfig::endpoint).transpose();
    endpoint.map_err(|e| PipelineError(e.to_string()))
}

/// Returns a port that calls `f` with the context and the request.
fn context_port<Q, R, F, Fut>(context: &Arc<Context>, f: F) -> Port<Q, R>
where
    Q: Send + 'static,
    R: 'static,
    F: Fn(Arc<Context>, Q) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
{
    let context = Arc::clone(context);
    port(move |q| f(Arc::clone(&context), q))
}
