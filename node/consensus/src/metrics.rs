//! Consensus metrics for `/metrics` and `hale status`.

use crate::context::Context;
use crate::latency::Latency;
use crate::store::log::SyncTimes;
use crate::types::Peer;
use hale_model::NodeId;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A snapshot of the consensus metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Metrics {
    /// Raft's term.
    pub term: u64,
    /// The leader, or `None` without recent leader contact.
    pub leader: Option<Peer>,
    /// Whether this node is the leader and has a quorum.
    pub leads: bool,
    /// The voters.
    pub voters: Vec<Peer>,
    /// The learners.
    pub learners: Vec<Peer>,
    /// Whether this node is in the Raft group.
    pub is_raft_member: bool,
    /// Each member's replicated log index. Set only on the leader.
    pub matched: BTreeMap<NodeId, u64>,
    /// The time since each replication target's last acknowledgement.
    pub silent: BTreeMap<NodeId, Duration>,
    /// The voter planner's next change. Set only on the leader.
    pub plan: Option<String>,
    /// The index of the last local log entry.
    pub last_log: u64,
    /// The index of the last applied entry. All entries up to it are committed.
    pub applied: u64,
    /// The last log entry in the newest snapshot.
    pub snapshot: u64,
    /// The last log entry that was purged.
    pub purged: u64,
    /// The number of audit log entries.
    pub entries: u64,
    /// The number of open grants.
    pub open_grants: u64,
    /// The number of queued commands.
    pub waiting: u64,
    /// The number of commands proposed since startup.
    pub commands: u64,
    /// The number of batches that those commands formed.
    pub packs: u64,
    /// The number of Raft restarts after a disk failure.
    pub restarts: u64,
    /// The number of peer messages rejected as unauthorized.
    pub refused: u64,
    /// The latency that the timeouts follow.
    pub latency: Latency,
    /// The Raft log's sync latency.
    pub log_syncs: SyncTimes,
    /// The reason why Raft is not running, if it is not.
    pub trouble: Option<String>,
}

pub(crate) fn of(ctx: &Context) -> Metrics {
    let count = |n: &std::sync::atomic::AtomicU64| n.load(Ordering::Relaxed);
    let mut out = Metrics {
        waiting: ctx.queue.len() as u64,
        commands: count(&ctx.counters.commands),
        packs: count(&ctx.counters.packs),
        restarts: count(&ctx.counters.restarts),
        refused: count(&ctx.counters.refused),
        plan: lock(&ctx.role.plan).clone(),
        ..Metrics::default()
    };
    {
        let ledger = ctx.view();
        out.entries = ledger.tip().entries;
        out.open_grants = ledger.leases().count() as u64;
    }
    let group = ctx.group();
    out.term = group.term;
    // After a start, or without a quorum, Raft still names the last leader that it knew of.
    let has_leader = ctx.has_leader();
    out.leader = group.leading().filter(|_| has_leader).cloned();
    out.leads = has_leader && ctx.leads();
    (out.voters, out.learners) = (group.voters, group.learners);
    out.is_raft_member = ctx.is_raft_member();
    out.applied = ctx.applied();
    out.latency = ctx.latency();
    let running = match ctx.running() {
        Ok(running) => running,
        Err(e) => {
            out.trouble = Some(e.to_string());
            return out;
        }
    };
    out.log_syncs = running.log.sync_times();
    let metrics = running.raft.metrics();
    let m = metrics.borrow();
    out.last_log = m.last_log_index.unwrap_or(0);
    out.snapshot = m.snapshot.map_or(0, |id| id.index);
    out.purged = m.purged.map_or(0, |id| id.index);
    let membership = m.membership_config.membership();
    for (id, matched) in m.replication.iter().flatten() {
        let node = membership.get_node(id).map(|p| p.node);
        let index = matched.map_or(0, |id| id.index);
        out.matched.extend(node.map(|n| (n, index)));
    }
    drop(m);
    let acks = lock(&ctx.client.acks);
    out.silent = acks.iter().map(|(n, at)| (*n, at.elapsed())).collect();
    out
}
