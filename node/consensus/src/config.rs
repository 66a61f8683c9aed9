//! Consensus configuration.

use crate::ConsensusError;
use crate::voters::planner::Policy;
use hale_model::{HostName, Keypair};
use openraft::SnapshotPolicy;
use std::path::PathBuf;
use std::time::Duration;
use tokio::runtime::Handle;

/// openraft's `heartbeat_interval`, in milliseconds. Its timer wakes every node at 1.5 times this,
/// even while disabled, and only serves to make a removed leader resign. `heartbeats` sends the
/// heartbeats, and `network` limits the time of a replication request.
const OPENRAFT_TICK_MS: u64 = 1200;

/// Raft and client timeouts, for a LAN. A node stretches them by the measured latency.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// The interval of a leader's heartbeats.
    pub heartbeat: Duration,
    /// The time within which a healthy member responds to a request.
    pub request: Duration,
    /// The leader's lease: no vote is granted for this long after leader contact.
    pub election_max: Duration,
    /// The maximum random delay between the lease's end and a pre-vote.
    pub spread: Duration,
    /// How long a write or a linearizable read waits for a leader.
    pub write: Duration,
    /// The timeout of one attempt to forward a write to the leader.
    pub forward: Duration,
    /// A group slows its heartbeats after this long without a write.
    pub idle_after: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        let ms = Duration::from_millis;
        Self {
            heartbeat: ms(150),
            request: ms(100),
            election_max: ms(400),
            spread: ms(150),
            write: ms(5_000),
            forward: ms(2_000),
            idle_after: ms(10_000),
        }
    }
}

/// The configuration of a [`crate::Consensus`].
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory of the Raft log, state and snapshot. The audit log has its own store.
    pub dir: PathBuf,
    /// The key that identifies this node.
    pub key: Keypair,
    /// The cluster ID. Frames from other clusters are rejected.
    pub cluster: u64,
    /// This node's host name.
    pub host: HostName,
    /// The advertised address, as `host:port`.
    pub addr: String,
    /// Raft and client timeouts.
    pub timeouts: Timeouts,
    /// Writes are rejected while the disk has fewer free bytes than this.
    pub reserve_bytes: u64,
    /// The number of log entries between snapshots. Each snapshot lets earlier entries be purged.
    pub snapshot_every: u64,
    /// The host's failure domain.
    pub zone: String,
    /// The policy for choosing voters and learners.
    pub seats: Policy,
    /// A runtime shared only with the transport, so that messages need not change threads. `None`
    /// creates a dedicated runtime.
    pub threads: Option<Handle>,
    /// The node has no cluster port, so it never sends a heartbeat.
    pub is_standalone: bool,
}

impl Config {
    /// Creates a configuration that reserves 32 MiB and takes a snapshot every 5,000 entries.
    pub fn new(dir: PathBuf, key: Keypair, cluster: u64, host: HostName) -> Self {
        Self {
            dir,
            key,
            cluster,
            host,
            addr: String::new(),
            timeouts: Timeouts::default(),
            reserve_bytes: 32 << 20,
            snapshot_every: 5_000,
            zone: String::new(),
            seats: Policy::default(),
            threads: None,
            is_standalone: false,
        }
    }

    pub(crate) fn raft(&self) -> Result<openraft::Config, ConsensusError> {
        let ms = |d: Duration| d.as_millis() as u64;
        let t = &self.timeouts;
        let config = openraft::Config {
            cluster_name: format!("{:016x}", self.cluster),
            // Only the last of these three takes effect, as the lease. Validation orders them.
            heartbeat_interval: ms(t.election_max) / 4,
            election_timeout_min: ms(t.election_max) / 2,
            election_timeout_max: ms(t.election_max),
            // `campaign` starts elections instead, after a pre-vote.
            enable_elect: false,
            enable_heartbeat: false,
            install_snapshot_timeout: 10_000,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            max_in_snapshot_log_to_keep: self.snapshot_every / 5,
            replication_lag_threshold: self.snapshot_every.saturating_mul(2),
            // A chunk must cross a distant, lossy link within the timeout.
            snapshot_max_chunk_size: 1 << 17,
            ..openraft::Config::default()
        };
        let config = config.validate();
        let config = config.map_err(ConsensusError::raft)?;
        // Validation would reject an interval above the election timeout.
        let scale = if self.is_standalone { 100 } else { 1 };
        Ok(openraft::Config {
            heartbeat_interval: OPENRAFT_TICK_MS * scale,
            ..config
        })
    }
}
