//! The state shared by all consensus tasks. Starts Raft, and restarts it after a disk failure.

use crate::bulk_reads::PeerLimits;
use crate::chain_store::ChainStore;
use crate::checkpoints::Checkpoints;
use crate::ledger::Ledger;
use crate::mirror::Mirror;
use crate::network::{Network, RpcClient};
use crate::proposer::Queue;
use crate::removals::PendingRemovals;
use crate::role::RoleState;
use crate::serve::Inbound;
use crate::store::event_bus::EventBus;
use crate::store::live_ledger::LiveLedger;
use crate::store::log::LogStore;
use crate::store::machine::Machine;
use crate::store::{StoreError, blocking, claim};
use crate::types::{Peer, Raft, RaftMetrics};
use crate::{Config, ConsensusError};
use hale_model::Timestamp;
use hale_model::ledger::{Answer, Command, LedgerError};
use hale_model::sync::lock;
use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLockReadGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// The delay between restart attempts after a disk failure.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The timeout for applying the log's tail after a restart.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of events by which a subscriber may fall behind before it gets a lag error.
const EVENT_CAPACITY: usize = 4096;
/// How long a measurement of free space is cached.
const FREE_SPACE_TTL: Duration = Duration::from_millis(500);

/// A Raft node and its stores.
#[derive(Clone)]
pub(crate) struct Running {
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) machine: Machine,
}

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) packs: AtomicU64,
    pub(crate) commands: AtomicU64,
    pub(crate) restarts: AtomicU64,
    /// Peer messages rejected as unauthorized.
    pub(crate) refused: AtomicU64,
}

pub(crate) struct Context {
    pub(crate) config: Config,
    pub(crate) me: Peer,
    pub(crate) chain: Arc<dyn ChainStore>,
    pub(crate) client: RpcClient,
    /// The state applied from the local Raft log.
    pub(crate) ledger: LiveLedger,
    /// The replica used while this node is outside the Raft group.
    pub(crate) mirror: Mirror,
    pub(crate) event_bus: Arc<EventBus>,
    pub(crate) queue: Queue,
    pub(crate) removals: PendingRemovals,
    pub(crate) inbound: Inbound,
    pub(crate) peer_limits: PeerLimits,
    pub(crate) counters: Counters,
    pub(crate) role: RoleState,
    pub(crate) checkpoints: Checkpoints,
    running: watch::Sender<Option<Running>>,
    last_error: Mutex<String>,
    /// The exclusive lock on the data directory.
    lock: Mutex<Option<File>>,
    space: Mutex<Option<(Instant, u64)>>,
    stopping: AtomicBool,
}

impl Context {
    pub(crate) fn new(
        config: Config,
        chain: Arc<dyn ChainStore>,
        client: RpcClient,
        queue: Queue,
        mirror: Mirror,
    ) -> Self {
        let me = Peer {
            node: config.key.node_id(),
            addr: config.addr.clone(),
        };
        Self {
            config,
            me,
            chain,
            client,
            ledger: LiveLedger::default(),
            mirror,
            event_bus: Arc::new(EventBus::new(EVENT_CAPACITY)),
            role: RoleState::default(),
            checkpoints: Checkpoints::default(),
            queue,
            removals: PendingRemovals::default(),
            inbound: Inbound::default(),
            peer_limits: PeerLimits::default(),
            counters: Counters::default(),
            running: watch::Sender::new(None),
            last_error: Mutex::default(),
            lock: Mutex::default(),
            space: Mutex::default(),
            stopping: AtomicBool::new(false),
        }
    }

    /// Returns the Raft instance, or the reason why it is not running.
    pub(crate) fn running(&self) -> Result<Running, LedgerError> {
        if self.stopping.load(Ordering::Relaxed) {
            return Err(LedgerError::Stopping);
        }
        match self.running.borrow().clone() {
            Some(running) => Ok(running),
            None => Err(LedgerError::Storage(lock(&self.last_error).clone())),
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Returns the newer of the locally applied state and the replica.
    pub(crate) fn view(&self) -> RwLockReadGuard<'_, Ledger> {
        if self.mirror.ledger.applied() > self.ledger.applied() {
            self.mirror.ledger.read()
        } else {
            self.ledger.read()
        }
    }

    /// Returns the log index that [`Context::view`] shows.
    pub(crate) fn applied(&self) -> u64 {
        self.mirror.ledger.applied().max(self.ledger.applied())
    }

    /// Returns whether this node belongs to a cluster.
    pub(crate) fn is_founded(&self) -> bool {
        self.view().roster().next().is_some()
    }

    /// Queues a command, and waits for its response within the timeout of a write.
    pub(crate) async fn propose(&self, command: Command) -> Result<Answer, LedgerError> {
        let timeout = self.config.timeouts.write;
        self.queue.propose(command, timeout).await
    }

    pub(crate) fn watch_running(&self) -> watch::Receiver<Option<Running>> {
        self.running.subscribe()
    }

    /// Checks that the disk's reserve is free. Refusing a write before it reaches Raft avoids a
    /// storage failure and the restart that follows.
    pub(crate) fn check_free_space(&self) -> Result<(), LedgerError> {
        let reserve = self.config.reserve_bytes;
        let mut space = lock(&self.space);
        let free = match *space {
            Some((at, free)) if at.elapsed() < FREE_SPACE_TTL => free,
            _ => {
                let free = free_bytes(&self.config.dir).unwrap_or(u64::MAX);
                *space = Some((Instant::now(), free));
                free
            }
        };
        if free >= reserve {
            return Ok(());
        }
        let dir = self.config.dir.display();
        Err(LedgerError::Storage(format!(
            "the disk of {dir} has {free} bytes free, below the reserve of {reserve}; free \
             some space and the node resumes automatically"
        )))
    }

    /// Opens the stores and starts Raft on them.
    pub(crate) async fn open(&self) -> Result<Running, ConsensusError> {
        let dir = &self.config.dir;
        let held = lock(&self.lock).is_some();
        if !held {
            let file = claim(dir, self.me.node, self.config.cluster)?;
            *lock(&self.lock) = Some(file);
        }
        let log = blocking(|| LogStore::open(&dir.join("log"), self.me.node.raft_id()))?;
        let opened = self.open_with(&log).await;
        if opened.is_err() {
            blocking(|| log.close());
        }
        opened
    }

    async fn open_with(&self, log: &LogStore) -> Result<Running, ConsensusError> {
        let (ledger, chain) = (self.ledger.clone(), Arc::clone(&self.chain));
        let event_bus = Arc::clone(&self.event_bus);
        let machine = blocking(|| Machine::open(&self.config.dir, ledger, chain, event_bus))?;
        let ready = async {
            machine.check_log(log)?;
            let ends_at = log.last().map(|id| id.index);
            let config = Arc::new(self.config.raft()?);
            let network = Network {
                client: self.client.clone(),
                syncs: log.syncs().clone(),
                timeouts: self.config.timeouts,
            };
            let me = self.me.node.raft_id();
            let raft = Raft::new(me, config, network, log.clone(), machine.clone())
                .await
                .map_err(ConsensusError::raft)?;
            let running = Running {
                raft,
                log: log.clone(),
                machine: machine.clone(),
            };
            let caught_up = self.catch_up(&running, ends_at).await;
            if caught_up.is_err() {
                let _ = running.raft.shutdown().await;
            }
            caught_up.map(|()| running)
        };
        let ready = ready.await;
        if ready.is_err() {
            let _ = blocking(|| machine.close());
        }
        ready
    }

    /// Applies a sole voter's whole log, all of which is committed, before requests are served. The
    /// result must match the stored audit log.
    async fn catch_up(
        &self,
        running: &Running,
        ends_at: Option<u64>,
    ) -> Result<(), ConsensusError> {
        let me = self.me.node.raft_id();
        let is_sole_voter = running.raft.with_raft_state(move |state| {
            let group = state.membership_state.effective();
            group.voter_ids().eq([me])
        });
        let is_sole_voter = is_sole_voter.await.map_err(ConsensusError::raft)?;
        let mut metrics = running.raft.metrics();
        if !is_sole_voter {
            return Ok(());
        }
        // A sole voter wins its election immediately.
        if running.raft.metrics().borrow().current_leader.is_none() {
            let elected = running.raft.trigger().elect().await;
            elected.map_err(ConsensusError::raft)?;
        }
        let applied = async {
            loop {
                let m: RaftMetrics = metrics.borrow_and_update().clone();
                if let Err(e) = m.running_state {
                    return Err(ConsensusError::Raft(e.to_string()));
                }
                if m.last_applied.map(|id| id.index) >= ends_at && m.current_leader.is_some() {
                    return Ok(());
                }
                if metrics.changed().await.is_err() {
                    return Err(ConsensusError::Raft("it stopped during startup".into()));
                }
            }
        };
        timeout(CATCH_UP_TIMEOUT, applied).await.map_err(|_| {
            ConsensusError::Raft(format!(
                "the log was not applied within {CATCH_UP_TIMEOUT:?}"
            ))
        })??;
        Ok(running.machine.check_chain_head()?)
    }

    pub(crate) fn set_running(&self, running: Running) {
        self.running.send_replace(Some(running));
    }

    async fn close(&self, running: &Running) {
        let _ = running.raft.shutdown().await;
        // A stalled disk must not block the transport's thread.
        if let Err(error) = blocking(|| running.machine.close()) {
            tracing::warn!(%error, "failed to store the applied state; it will be rebuilt from the Raft log");
        }
        blocking(|| running.log.close());
    }

    pub(crate) async fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
        self.mirror.save(true);
        let running = self.running.send_replace(None);
        if let Some(running) = running {
            self.close(&running).await;
        }
        *lock(&self.lock) = None;
    }

    /// Waits for Raft to fail, and retries its start until the disk works again.
    pub(crate) async fn supervise(self: Arc<Self>) {
        loop {
            let Some(running) = self.running.borrow().clone() else {
                return;
            };
            let Some(why) = failure(&running).await else {
                return;
            };
            if self.stopping.load(Ordering::Relaxed) {
                return;
            }
            tracing::error!(why, "Raft stopped after a disk failure; retrying");
            *lock(&self.last_error) = why;
            self.running.send_replace(None);
            self.close(&running).await;
            drop(running);
            if !self.reopen().await {
                return;
            }
        }
    }

    async fn reopen(&self) -> bool {
        loop {
            tokio::time::sleep(RESTART_DELAY).await;
            if self.stopping.load(Ordering::Relaxed) {
                return false;
            }
            if self.check_free_space().is_err() {
                continue;
            }
            match self.open().await {
                Ok(running) => {
                    tracing::info!("the ledger's disk accepts writes again");
                    self.counters.restarts.fetch_add(1, Ordering::Relaxed);
                    self.set_running(running);
                    return true;
                }
                Err(error) => {
                    tracing::error!(%error, "failed to restart Raft; will retry");
                    *lock(&self.last_error) = error.to_string();
                }
            }
        }
    }
}

/// Waits for Raft to stop, and returns the cause unless it was a regular shutdown.
async fn failure(running: &Running) -> Option<String> {
    // Unlike the full metrics, these do not change with every heartbeat. Raft closes them when it ends.
    let mut server = running.raft.server_metrics();
    tokio::select! {
        _ = server.wait_for(|_| false) => {}
        // Raft notices a disk failure only on its next write.
        why = running.log.syncs().failed() => return Some(why),
    }
    let state = running.raft.metrics().borrow().running_state.clone();
    match state {
        Ok(()) | Err(openraft::error::Fatal::Stopped) => None,
        Err(e) => Some(e.to_string()),
    }
}

fn free_bytes(dir: &Path) -> Result<u64, StoreError> {
    let found = rustix::fs::statvfs(dir).map_err(|e| StoreError::io(dir)(e.into()))?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Returns the wall-clock time, for display and for the expiry of tokens.
pub(crate) fn wall_clock() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp::from_millis(since.as_millis() as i64)
}
