//! The replicated ledger: leases, approvals, cluster membership and the order of the audit log.
//! openraft replicates it among 1 to 5 voters. This crate provides the log, state machine, network
//! and timers behind one facade, [`Consensus`].
//!
//! A command flows from [`Consensus::propose`] through `proposer` (batching), openraft,
//! `store::log` (on a quorum's disks), `store::machine` and [`ledger::Ledger::apply`] to the audit
//! log. No command is acknowledged before it is durable in the Raft log.
//!
//! - Pre-vote keeps a node that returns from a partition from disrupting the leader.
//! - The write-ahead log preallocates space and writes a frame only after the previous one is synced,
//!   so that start-up can distinguish a torn tail from corruption.
//! - The leader verifies signatures in batches while the disks sync, and a node skips those that it has
//!   just made. A commit notice travels with the next entry if there is one within 2 ms.
//! - `recovery/` works on a stopped node's files. It raises the term by a large step, which lets
//!   followers distinguish a recovery from an election, and logs it before any other node gets a vote.

mod absences;
mod bulk_reads;
pub mod campaign;
pub mod chain_store;
pub mod checkpoints;
mod clock;
mod config;
mod context;
mod elections;
pub mod expiry;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod handover;
mod heartbeats;
mod idle;
mod latency;
pub mod ledger;
mod membership_hints;
mod metrics;
mod mirror;
mod network;
mod proposer;
mod recent;
pub mod recovery;
mod removals;
mod role;
mod runtime;
mod segments;
mod serve;
mod store;
mod strict_signatures;
mod types;
mod voter_filter;
pub mod voters;

pub use chain_store::ChainStore;
pub use config::{Config, Timeouts};
pub use handover::HandoverError;
pub use idle::MAX_IDLE_SILENCE;
pub use latency::{Latency, MAX_LATENCY};
pub use ledger::{Ledger, LedgerEvent, StateError, Tip, may_forward};
pub use metrics::Metrics;
pub use mirror::Copy;
pub use network::{Alive, Lane, MAX_FRAME_BYTES, NoPeers, PeerTransport, REQUEST, TransportError};
pub use segments::SegmentChain;
pub use store::StoreError;
pub use store::log::SyncTimes;
pub use store::sled_dir::SledDir;
pub use types::{Group, Peer};

use crate::context::Context;
use crate::mirror::Mirror;
use crate::network::{Acks, Reply, Request, RpcClient};
use hale_audit::enrolment::Enrolment;
use hale_model::NodeId;
use hale_model::chain::Entry;
use hale_model::ledger::{Answer, Command, LedgerError, Refusal};
use openraft::error::{CheckIsLeaderError, InitializeError, RaftError};
use std::collections::BTreeMap;
use std::future::Future;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::broadcast;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Returns the number of threads for the transport and Raft: 2, or 1 with fewer than 4 processors.
/// A write is a sequence of short steps, so a thread without its own processor only adds wake-ups.
#[must_use]
pub fn threads() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    (processors / 2).clamp(1, 2)
}

/// An error in starting the ledger or founding a cluster.
#[derive(Debug, thiserror::Error)]
pub enum ConsensusError {
    /// The stored state is unusable.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The runtime's threads cannot be created.
    #[error("cannot start the Raft threads")]
    Runtime(#[source] std::io::Error),
    /// Raft failed to start.
    #[error("cannot start Raft: {0}")]
    Raft(String),
    /// This node already belongs to a cluster.
    #[error("this node already belongs to a cluster; see `hale status`")]
    Founded,
    /// There is no cluster yet.
    #[error("this node does not belong to a cluster; create one with `hale init --admin NAME`")]
    NotFounded,
    /// The ledger was recovered, but the recovery could not be logged.
    #[error("the ledger was recovered, but writing the recovery entry failed: {0}")]
    Recovery(String),
    /// The founding entry was refused.
    #[error("the ledger rejected the cluster's first entry")]
    Refused(#[source] Refusal),
    /// The founding entry could not be written.
    #[error("cannot write the cluster's first entry")]
    Ledger(#[source] LedgerError),
}

impl ConsensusError {
    fn raft(cause: impl ToString) -> Self {
        Self::Raft(cause.to_string())
    }
}

/// A node's handle to the replicated ledger. It runs on a dedicated runtime or the transport's
/// ([`Config::threads`]), so that a busy node still responds to heartbeats. Dropping it without
/// [`Consensus::stop`] is equivalent to a crash: no acknowledged write is lost.
pub struct Consensus {
    ctx: Arc<Context>,
    threads: Handle,
    /// Background tasks, aborted on drop.
    tasks: JoinSet<()>,
    /// The dedicated runtime, if there is one.
    runtime: Option<Runtime>,
}

impl Consensus {
    /// Opens or initializes the data directory and starts Raft. A sole voter is ready when this
    /// returns; any other node finds its leader in the background.
    ///
    /// # Errors
    /// Fails if the directory belongs to another node, is in use, is damaged, or does not match the
    /// audit log.
    pub async fn start(
        config: Config,
        chain: Arc<dyn ChainStore>,
        transport: Arc<dyn PeerTransport>,
    ) -> Result<Self, ConsensusError> {
        let (threads, runtime) = match &config.threads {
            Some(threads) => (threads.clone(), None),
            None => {
                let runtime = Builder::new_multi_thread()
                    .worker_threads(threads())
                    .thread_name("hale-raft")
                    .enable_all()
                    .build()
                    .map_err(ConsensusError::Runtime)?;
                (runtime.handle().clone(), Some(runtime))
            }
        };
        let (queue, waiting) = proposer::Queue::new();
        let client = RpcClient {
            cluster: config.cluster,
            transport,
            acks: Acks::default(),
            appends: heartbeats::Appends::default(),
            idle: idle::Idle::default(),
        };
        let mirror = Mirror::open(&config.dir)?;
        let ctx = Arc::new(Context::new(config, chain, client, queue, mirror));
        let events = ctx.event_bus.subscribe_own();
        let mut this = Self {
            ctx: Arc::clone(&ctx),
            threads,
            tasks: JoinSet::new(),
            runtime,
        };
        let opened = this.on_runtime(async move {
            let running = ctx.open().await?;
            ctx.set_running(running);
            let mut tasks = JoinSet::new();
            tasks.spawn(proposer::run(Arc::clone(&ctx), waiting));
            tasks.spawn(expiry::driver::run(Arc::clone(&ctx), events));
            tasks.spawn(mirror::run(Arc::clone(&ctx)));
            tasks.spawn(elections::run(Arc::clone(&ctx)));
            // Log a recovery before planning voters, so that no lost node is added again.
            if let Err(e) = recovery::log_pending(&ctx).await {
                ctx.stop().await;
                return Err(e);
            }
            tasks.spawn(voters::driver::run(Arc::clone(&ctx)));
            tasks.spawn(absences::run(Arc::clone(&ctx)));
            tasks.spawn(handover::monitor_disk(Arc::clone(&ctx)));
            tasks.spawn(ctx.supervise());
            Ok::<_, ConsensusError>(tasks)
        });
        this.tasks = opened
            .await
            .unwrap_or_else(|| Err(ConsensusError::Raft("its threads stopped".into())))?;
        Ok(this)
    }

    /// Founds a cluster with this node as its only member.
    ///
    /// # Errors
    /// Fails if the node already belongs to a cluster or the entry cannot be written.
    pub async fn found(&self) -> Result<(), ConsensusError> {
        let running = self.ctx.running().map_err(ConsensusError::Ledger)?;
        let me = self.ctx.me.clone();
        let founding = running
            .raft
            .initialize(BTreeMap::from([(me.node.raft_id(), me)]))
            .await;
        match founding {
            Ok(()) => {}
            // Complete an interrupted founding.
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) if !self.ctx.is_founded() => {}
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                return Err(ConsensusError::Founded);
            }
            Err(e) => return Err(ConsensusError::Raft(e.to_string())),
        }
        match self.propose(self.enrolment()).await {
            Ok(Answer::Refused(refusal)) => Err(ConsensusError::Refused(refusal)),
            Ok(_) => Ok(()),
            Err(e) => Err(ConsensusError::Ledger(e)),
        }
    }

    fn enrolment(&self) -> Command {
        let Config {
            key, host, cluster, ..
        } = &self.ctx.config;
        let entry = Enrolment {
            cluster: Some(format!("{cluster:016x}")),
            at: Some(context::wall_clock()),
            ..Enrolment::of(key.node_id(), host)
        };
        Command::Enrol {
            node: key.node_id(),
            host: host.clone(),
            entry: entry.sign(key),
        }
    }

    /// Returns whether this node belongs to a cluster.
    pub fn is_founded(&self) -> bool {
        self.ctx.is_founded()
    }

    /// Proposes a command through the current leader. It may be retried after an error, because the
    /// ledger detects duplicates.
    ///
    /// # Errors
    /// Fails if no leader responds in time, the queue is full, or the disk fails. A refusal is
    /// returned as a response.
    pub async fn propose(&self, command: Command) -> Result<Answer, LedgerError> {
        if ledger::rules_for(&command) > self.read_stale(ledger::Ledger::rules) {
            return Ok(Answer::Refused(ledger::upgrade_required()));
        }
        self.ctx.propose(command).await
    }

    /// Performs a linearizable read, which sees every write acknowledged before the call.
    ///
    /// # Errors
    /// Fails if no leader confirms the read in time.
    pub async fn read<T>(&self, view: impl FnOnce(&Ledger) -> T) -> Result<T, LedgerError> {
        let ctx = &self.ctx;
        let confirmed = timeout(ctx.config.timeouts.write, ctx.hedged(self.confirm())).await;
        confirmed.map_err(|_| ctx.no_leader())??;
        Ok(view(&ctx.view()))
    }

    /// Reads the local state, which may be stale on a node without a leader.
    pub fn read_stale<T>(&self, view: impl FnOnce(&Ledger) -> T) -> T {
        view(&self.ctx.view())
    }

    /// Returns a future that completes once the local ledger has changed since this call.
    pub fn next_change(&self) -> impl Future<Output = ()> + '_ {
        self.ctx.wait_for_applied(self.ctx.applied() + 1)
    }

    /// Returns how stale [`Consensus::read_stale`] may be: the time since the last quorum
    /// acknowledgement, leader contact or update from a member. Returns `None` before the first
    /// one.
    pub fn age(&self) -> Option<Duration> {
        self.ctx.age()
    }

    /// Returns whether this node is in a Raft group that sends only idle heartbeats.
    pub fn is_idle(&self) -> bool {
        self.ctx.client.idle.is_idle()
    }

    /// Checks the leader if it may be idle, so that a lost one is replaced now and not only when its
    /// next heartbeat is missed. Waits for at most one election.
    pub async fn check_idle_leader(&self) {
        if self.is_idle() || !self.is_raft_member() && self.ctx.has_leader() {
            let election = self.ctx.timeouts().election_max * 2;
            let _ = timeout(election, self.ctx.hedged(self.confirm())).await;
        }
    }

    /// Returns the best known Raft membership.
    pub fn group(&self) -> Group {
        self.ctx.group()
    }

    /// Returns whether this node is in the Raft group, and so stores the Raft and audit logs.
    pub fn is_raft_member(&self) -> bool {
        self.ctx.is_raft_member()
    }

    /// Returns an up-to-date copy of the ledger for a joining node.
    ///
    /// # Errors
    /// Fails if no leader confirms the read in time or the state is too large.
    pub async fn copy(&self) -> Result<Copy, LedgerError> {
        self.read(|_| ()).await?;
        self.ctx
            .copy()
            .map_err(|e| LedgerError::Storage(e.to_string()))
    }

    /// Subscribes to future events. A receiver that falls 4,096 events behind gets a lag error.
    /// After a Raft restart, events since the last checkpoint may be repeated.
    pub fn subscribe(&self) -> broadcast::Receiver<LedgerEvent> {
        self.ctx.event_bus.subscribe()
    }

    /// Returns the audit log entries that exist in a range of indexes.
    ///
    /// # Errors
    /// Fails if they cannot be read.
    pub fn entries(&self, range: Range<u64>) -> std::io::Result<Vec<Entry>> {
        self.ctx.chain.read(range)
    }

    /// Handles a frame from a peer that the transport has authenticated as `from`.
    pub async fn serve(&self, from: NodeId, frame: &[u8]) -> Vec<u8> {
        self.ctx.serve(from, frame).await
    }

    /// Returns the current metrics.
    pub fn metrics(&self) -> Metrics {
        metrics::of(&self.ctx)
    }

    /// Returns the cluster's ID.
    pub fn cluster_id(&self) -> u64 {
        self.ctx.config.cluster
    }

    /// Returns the other nodes that gossip reports as alive.
    pub fn alive(&self) -> impl Iterator<Item = NodeId> {
        let alive = self.ctx.client.transport.alive().unwrap_or_default();
        alive.into_iter().map(|alive| alive.peer.node)
    }

    /// Returns this node's ID.
    pub fn node(&self) -> NodeId {
        self.ctx.me.node
    }

    /// Adds a learner and waits until it has caught up, bypassing the voter planner.
    ///
    /// # Errors
    /// Fails if this node is not the leader or the change is refused.
    pub async fn add_learner(&self, peer: Peer) -> Result<(), ConsensusError> {
        let running = self.ctx.running().map_err(ConsensusError::Ledger)?;
        let added = running
            .raft
            .add_learner(peer.node.raft_id(), peer, true)
            .await;
        added.map(drop).map_err(ConsensusError::raft)
    }

    /// Replaces the voter set. Each node must already be a learner or a voter.
    ///
    /// # Errors
    /// Fails if this node is not the leader or the change is refused.
    pub async fn set_voters(&self, voters: &[NodeId]) -> Result<(), ConsensusError> {
        let running = self.ctx.running().map_err(ConsensusError::Ledger)?;
        let ids: std::collections::BTreeSet<_> = voters.iter().map(NodeId::raft_id).collect();
        let changed = running.raft.change_membership(ids, false).await;
        changed.map(drop).map_err(ConsensusError::raft)
    }

    /// Transfers leadership to the given voter, or to the most up-to-date one. Writes are delayed
    /// by about one election.
    ///
    /// # Errors
    /// Fails if this node is not the leader, or if no node can take over, in which case it stays
    /// leader.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<NodeId, HandoverError> {
        let ctx = Arc::clone(&self.ctx);
        let result = self.on_runtime(async move { handover::transfer(&ctx, to).await });
        result.await.unwrap_or(Err(HandoverError::NotLeading))
    }

    /// Stops this node from campaigning, because it is about to leave.
    pub fn stand_down(&self) {
        self.ctx.role.unable.store(true, Ordering::Relaxed);
    }

    /// Reverts [`Consensus::stand_down`].
    pub fn stand_again(&self) {
        self.ctx.role.unable.store(false, Ordering::Relaxed);
    }

    /// Persists the state and stops.
    pub async fn stop(mut self) {
        let ctx = Arc::clone(&self.ctx);
        self.on_runtime(async move { ctx.stop().await }).await;
        self.tasks.abort_all();
    }

    /// Waits until a read index is confirmed and applied here.
    async fn confirm(&self) -> Result<(), LedgerError> {
        let ctx = &self.ctx;
        loop {
            match ctx.running() {
                Ok(running) => match running.raft.ensure_linearizable().await {
                    Ok(_) => return Ok(()),
                    Err(RaftError::Fatal(e)) => return Err(ctx.fatal(&e)),
                    Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(_))) => {
                        if let Some(index) = self.request_read_index().await {
                            return ctx.reached(index).await;
                        }
                    }
                    Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {}
                },
                Err(e) => match self.request_read_index().await {
                    Some(index) => return ctx.reached(index).await,
                    None if ctx.is_stopping() => return Err(e),
                    None => {}
                },
            }
            let delay = ctx.config.timeouts.request / 4;
            tokio::time::sleep(delay + delay.mul_f64(clock::jitter())).await;
        }
    }

    async fn request_read_index(&self) -> Option<u64> {
        let ctx = &self.ctx;
        let leader = ctx.leader().filter(|l| l.node != ctx.me.node)?;
        let timeout = ctx.timeouts().forward;
        let reply = ctx.call_leader(&leader, &Request::ReadIndex, timeout);
        match reply.await? {
            Ok(Reply::ReadIndex(index)) => Some(index.unwrap_or(0)),
            _ => None,
        }
    }

    /// Runs a future on the Raft runtime. Returns `None` if it panics or is cancelled.
    async fn on_runtime<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        self.threads.spawn(work).await.ok()
    }
}

impl Drop for Consensus {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
