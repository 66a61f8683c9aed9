//! The API's backend: serves requests from the node's actors and its ledger.

mod access_log;
mod alertmanager;
mod alerts;
mod audit;
pub(crate) mod backend;
mod baselines;
mod budgets;
mod changes;
mod cluster;
mod cluster_metrics;
mod deploys;
pub(crate) mod digest;
mod facts;
mod fan_out;
mod fleet;
mod fleet_cache;
mod forward;
mod freeze;
mod heartbeats;
mod hosts;
mod identities;
mod incidents;
mod maintenance;
mod manual_run;
mod map;
mod node_metrics;
mod notes;
mod notifications;
pub(crate) mod oidc;
mod operator_metrics;
pub(crate) mod peer_baselines;
mod playbooks;
mod publish;
mod risks;
mod run_permission;
mod services;
mod sources;
mod standing;
mod status;
mod tokens;
mod views;

pub(crate) use status::INHERITED_MODE;

use hale_api::{Consistency, Feed, Problem, Reply};
use hale_cluster::{Shared, acting};
use hale_config::SharedConfig;
use hale_consensus::{Consensus, Ledger, SegmentChain};
use hale_model::access::Caller;
use hale_model::ledger::{Answer, Command, EntryKind, Signed};
use hale_model::{HostName, Keypair, Timestamp};
use hale_pipeline::audit::{AuditLog, Witnesses};
use hale_pipeline::cache::Cache;
use hale_pipeline::library::SharedLibrary;
use hale_pipeline::{CALL_TIMEOUT, Slots};
use ractor::RpcReplyPort;
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

/// The state from which requests are served.
pub(crate) struct NodeState {
    pub(crate) config: SharedConfig,
    pub(crate) host: HostName,
    pub(crate) key: Keypair,
    pub(crate) consensus: Arc<Consensus>,
    /// The cluster ID.
    pub(crate) cluster_id: u64,
    /// `None` on a standalone node.
    pub(crate) cluster: Option<Arc<Shared>>,
    /// The address of the HTTP API.
    pub(crate) http: Option<SocketAddr>,
    pub(crate) chain: Arc<SegmentChain>,
    pub(crate) audit: Arc<AuditLog>,
    pub(crate) witnesses: Witnesses,
    pub(crate) fleet_watch: Arc<hale_pipeline::watch::FleetWatch>,
    pub(crate) fleet_cache: fleet_cache::FleetCache,
    pub(crate) slots: Slots,
    pub(crate) notifier: hale_pipeline::Notifier,
    pub(crate) deploys: hale_pipeline::Deploys,
    pub(crate) services: hale_pipeline::Services,
    pub(crate) known_good: hale_pipeline::KnownGood,
    pub(crate) history: Arc<hale_pipeline::History>,
    pub(crate) map: Arc<hale_pipeline::map::Map>,
    pub(crate) map_cache: map::MapCache,
    pub(crate) library: SharedLibrary,
    pub(crate) cache: Arc<Cache>,
    pub(crate) liveness: hale_support::liveness::Liveness,
    pub(crate) windows: Arc<hale_pipeline::windows::Windows>,
    /// The host's present name, if the node is registered under another.
    pub(crate) unregistered_name: Option<HostName>,
    pub(crate) feed: Feed,
    pub(crate) oidc: oidc::Discovery,
    pub(crate) access_log: access_log::Limits,
    pub(crate) started_at: Timestamp,
    pub(crate) started: Instant,
    pub(crate) store_bytes: Box<dyn Fn() -> u64 + Send + Sync>,
}

pub(crate) fn timed_out(component: &str) -> Problem {
    Problem::unavailable(
        format!("the {component} did not respond in time"),
        "retry, or check `hale status`",
    )
}

impl NodeState {
    /// Reads the ledger with the requested consistency.
    pub(crate) async fn ledger<T>(
        &self,
        consistency: Consistency,
        view: impl FnOnce(&Ledger) -> T,
    ) -> Reply<T> {
        match consistency {
            Consistency::Stale => Ok(self.consensus.read_stale(view)),
            Consistency::Linearizable => self.consensus.read(view).await.map_err(Problem::from),
        }
    }

    /// Calls the baseline actor.
    async fn call_baseline<T: Send + 'static>(
        &self,
        message: impl FnOnce(RpcReplyPort<T>) -> hale_baseline::actor::Message,
    ) -> Reply<T> {
        let response = self.slots.baseline.call(CALL_TIMEOUT, message).await;
        response.ok_or_else(|| timed_out("baseline actor"))
    }

    /// Signs an entry that names its actor.
    pub(crate) fn signed_as(&self, caller: &Caller, kind: EntryKind, body: Value) -> Reply<Signed> {
        acting::sign(&self.consensus, &self.key, caller, kind, body)
    }

    /// Proposes a command on behalf of a caller.
    pub(crate) async fn propose_as(&self, caller: &Caller, command: Command) -> Reply<Answer> {
        acting::write(&self.consensus, caller, command).await
    }
}
