//! The kinds of real faults.

use serde::Serialize;
use std::time::Duration;

/// The target of a fault. The leader is determined when the fault starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Whom {
    /// The current leader.
    Leader,
    /// This host, or the next one if this host is the leader.
    Follower(usize),
}

/// A fault to inject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RealFault {
    /// Kills a host with SIGKILL and restarts it.
    Kill(Whom),
    /// Kills a host that holds a lease.
    KillHolder,
    /// Kills the leader and one other host.
    KillTwo(usize),
    /// Kills all hosts.
    KillAll,
    /// Suspends a host with SIGSTOP and resumes it.
    Stop(Whom),
    /// Drops all traffic between a host and its peers.
    CutOff(Whom),
    /// Drops the leader's outgoing traffic only.
    MuteLeader,
    /// Partitions half of the hosts, starting with this one, from the rest.
    Partition(usize),
    /// Delays, reorders and drops a host's packets.
    BadLine(Whom),
    /// Fills a host's disk.
    DiskFull(Whom),
    /// Makes a host's disk hang.
    DiskStuck(Whom),
    /// Makes every disk access fail until the disk is remounted.
    DiskFails(Whom),
    /// Restarts a host on a read-only disk.
    DiskReadOnly(usize),
    /// Kills a host and discards its unsynced writes.
    PowerLoss(Whom),
    /// Delays every sync.
    SlowSync(Whom),
    /// Makes every sync fail.
    FailingSync(Whom),
    /// Shifts a host's wall clock by this many seconds.
    ClockJump(Whom, i64),
    /// Limits a host to 5% of a core.
    LittleCpu(Whom),
    /// Limits a host to slightly more memory than it already uses.
    LittleMemory(Whom),
    /// Restarts the hosts gracefully in turn, upgrading them if they run the older binary.
    RollingRestart,
    /// Kills a host, erases its data, removes it from the cluster and joins a replacement.
    Replace(usize),
    /// Stops 2 of the 3 voters cleanly and for good, and then joins new nodes. The leader is one of
    /// them, and the number selects the other.
    ScaleIn(usize),
    /// Terminates a permanent voter, and joins a new node under its name without a removal.
    TakeName,
    /// Terminates an ephemeral voter, waits until it has expired, and joins a host with a new name.
    Expire,
}

/// A step of the schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// The pause after the previous step.
    pub after: Duration,
    /// The fault's duration.
    pub lasts: Duration,
    /// The fault.
    pub fault: RealFault,
}

impl RealFault {
    /// Returns whether the fault kills the leader.
    pub fn kills_leader(&self) -> bool {
        matches!(
            self,
            Self::Kill(Whom::Leader)
                | Self::KillTwo(_)
                | Self::KillAll
                | Self::PowerLoss(Whom::Leader)
        )
    }
}
