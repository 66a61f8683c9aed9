//! Leadership transfer, which openraft 0.9 lacks. The leader stops accepting writes, waits for its
//! successor to catch up, and stops its heartbeats. The successor starts an election once the lease
//! has expired.

use crate::context::{Context, Running};
use crate::network::{Reply, Request};
use crate::types::{LogId, Peer, RaftMetrics};
use hale_model::NodeId;
use hale_model::sync::lock;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How long the successor may take to replicate the whole log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the successor may take to be elected.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(4);
/// A successor must have sent an acknowledgement within this time.
const MAX_ACK_AGE: Duration = Duration::from_secs(1);
/// The disk counts as stalled if a log sync takes longer than this.
pub(crate) const DISK_STALL_TIMEOUT: Duration = Duration::from_secs(2);
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The reason why a leadership transfer failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HandoverError {
    /// This node is not the leader.
    #[error("this node is not the leader; run `hale leader` to find it")]
    NotLeading,
    /// No successor is reachable.
    #[error("no other member of the Raft group is reachable; see `hale voters`")]
    NoSuccessor,
    /// The requested successor is not a reachable voter.
    #[error("node {} is not a reachable voter; see `hale voters`", .0.short())]
    Unfit(NodeId),
    /// Another transfer is in progress.
    #[error("a leadership transfer is already in progress")]
    InProgress,
    /// The successor was not elected in time. This node or a third one is the leader.
    #[error("node {} was not elected; check `hale leader` and retry", .0.short())]
    NotElected(NodeId),
}

/// Transfers leadership to the given voter, or to the most up-to-date one.
pub(crate) async fn transfer(
    ctx: &Arc<Context>,
    to: Option<NodeId>,
) -> Result<NodeId, HandoverError> {
    let running = ctx.running().map_err(|_| HandoverError::NotLeading)?;
    if !ctx.leads() {
        return Err(HandoverError::NotLeading);
    }
    refresh_acks(ctx, &running).await;
    if running.group().voters.len() == 1 {
        return replace_sole_voter(ctx, &running, to).await;
    }
    let successor = successor(ctx, &running, to)?;
    if ctx.role.stepping_down.swap(true, Ordering::Relaxed) {
        return Err(HandoverError::InProgress);
    }
    let result = hand_over(ctx, &running, &successor).await;
    ctx.role.is_silent.store(false, Ordering::Relaxed);
    ctx.role.stepping_down.store(false, Ordering::Relaxed);
    match result? {
        // Without a named successor, any other leader will do.
        leader if to.is_none_or(|to| to == leader) => Ok(leader),
        _ => Err(HandoverError::NotElected(successor.node)),
    }
}

/// Wakes an idle group, whose acknowledgements are too old to choose a successor by, and waits
/// briefly for new ones.
async fn refresh_acks(ctx: &Context, running: &Running) {
    let started = Instant::now();
    let is_refreshed = || {
        let (group, acks) = (running.group(), lock(&ctx.client.acks));
        let mut others = group.members().filter(|p| p.node != ctx.me.node);
        others.all(|p| acks.get(&p.node).is_some_and(|at| *at > started))
    };
    let was_idle = ctx.wake();
    while was_idle && !is_refreshed() && started.elapsed() < MAX_ACK_AGE {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Makes a learner the only voter, because a sole voter cannot be replaced by an election.
async fn replace_sole_voter(
    ctx: &Context,
    running: &Running,
    to: Option<NodeId>,
) -> Result<NodeId, HandoverError> {
    let learners = reachable(ctx, running.group().learners, to);
    let next = learners.first().ok_or_else(|| no_successor(to))?;
    let not_elected = HandoverError::NotElected(next.node);
    let voters = BTreeSet::from([next.node.raft_id()]);
    let changed = running.raft.change_membership(voters, false);
    let changed = tokio::time::timeout(ELECTION_TIMEOUT, changed).await;
    if !matches!(changed, Ok(Ok(_))) {
        return Err(not_elected);
    }
    let started = Instant::now();
    while ctx.group().leader != Some(next.node) {
        if started.elapsed() > ELECTION_TIMEOUT {
            return Err(not_elected);
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(next.node)
}

fn successor(ctx: &Context, running: &Running, to: Option<NodeId>) -> Result<Peer, HandoverError> {
    let voters = reachable(ctx, running.group().voters, to);
    let metrics = running.raft.metrics().borrow().clone();
    let others = voters.into_iter().filter(|p| p.node != ctx.me.node);
    let best = others.max_by_key(|p| matched(&metrics, p));
    best.ok_or_else(|| no_successor(to))
}

/// Returns the peers with a recent acknowledgement, and only the `named` one if there is one.
fn reachable(ctx: &Context, mut peers: Vec<Peer>, named: Option<NodeId>) -> Vec<Peer> {
    let acks = lock(&ctx.client.acks);
    let is_recent = |at: &Instant| at.elapsed() < MAX_ACK_AGE;
    peers.retain(|p| named.is_none_or(|n| n == p.node) && acks.get(&p.node).is_some_and(is_recent));
    peers
}

fn no_successor(named: Option<NodeId>) -> HandoverError {
    named.map_or(HandoverError::NoSuccessor, HandoverError::Unfit)
}

fn matched(metrics: &RaftMetrics, peer: &Peer) -> Option<LogId> {
    *metrics.replication.as_ref()?.get(&peer.node.raft_id())?
}

/// Returns the new leader. That is the successor, unless another voter won the election.
async fn hand_over(
    ctx: &Context,
    running: &Running,
    successor: &Peer,
) -> Result<NodeId, HandoverError> {
    let started = Instant::now();
    let caught_up = || {
        let metrics = running.raft.metrics();
        let m = metrics.borrow();
        matched(&m, successor).map(|l| l.index) >= m.last_log_index
    };
    while !caught_up() && started.elapsed() < CATCH_UP_TIMEOUT {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    ctx.role.begin_handover();
    ctx.role.is_silent.store(true, Ordering::Relaxed);
    let timeout = ctx.timeouts().forward;
    let reply = ctx.client.ask(successor, &Request::TakeOver, timeout).await;
    if !matches!(reply, Ok(Reply::Taken)) {
        return Err(HandoverError::NotElected(successor.node));
    }
    let started = Instant::now();
    while started.elapsed() < ELECTION_TIMEOUT {
        match running.group().leader {
            Some(node) if node != ctx.me.node => return Ok(node),
            Some(_) | None => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    }
    Err(HandoverError::NotElected(successor.node))
}

/// Stops the leader's heartbeats while its disk is full or stalled, so that another node is
/// elected.
pub(crate) async fn monitor_disk(ctx: Arc<Context>) {
    let mut silent = false;
    while !ctx.is_stopping() {
        let is_needed = |ctx: &Context| silent || ctx.leads_others();
        ctx.pause(DISK_CHECK_INTERVAL, is_needed).await;
        let Ok(running) = ctx.running() else {
            continue;
        };
        let stuck = running
            .log
            .syncs()
            .oldest()
            .filter(|t| *t > DISK_STALL_TIMEOUT);
        let fault = match (stuck, ctx.check_free_space()) {
            (Some(t), _) => Some(format!("the Raft log's disk has not responded for {t:?}")),
            (None, Err(e)) => Some(e.to_string()),
            (None, Ok(())) => None,
        };
        let others = running.group().voters.len() > 1;
        match fault {
            Some(why) if others && !silent && ctx.leads() => {
                tracing::error!(why, "stepping down as leader");
                silent = true;
                ctx.role.stepping_down.store(true, Ordering::Relaxed);
                ctx.role.is_silent.store(true, Ordering::Relaxed);
                ctx.wake();
            }
            None if silent => {
                tracing::info!("the Raft log's disk accepts writes again");
                silent = false;
                ctx.role.stepping_down.store(false, Ordering::Relaxed);
                ctx.role.is_silent.store(false, Ordering::Relaxed);
            }
            _ => {}
        }
    }
}
