//! Delays a clean stop until the quorum no longer depends on this node.
//!
//! The ledger orders the announcements of stops, so the nodes that go at once are a minority. The
//! next one waits, which keeps a quorum alive while the leader moves the seats and the old voters
//! cosign that change.

use crate::Consensus;
use crate::context::Context;
use crate::ledger::RULES_WITH_USERS;
use crate::network::Request;
use crate::types::{self, Peer};
use hale_model::NodeId;
use hale_model::ledger::{Answer, Command};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The longest delay of a stop. The service manager allows 60 s for the whole stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// After this many election timeouts without a leader, the quorum is already lost.
const MAX_ELECTIONS: u32 = 8;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Consensus {
    /// Records that this node stops on purpose. If the quorum would be lost without the stopping
    /// nodes, waits up to 20 s for the leader to give their seats to others.
    pub async fn prepare_stop(&self) {
        let ctx = Arc::clone(&self.ctx);
        let prepared = async move { tokio::time::timeout(STOP_TIMEOUT, prepare(&ctx)).await };
        if let Some(Err(_)) = self.on_runtime(prepared).await {
            tracing::warn!(
                "timed out handing over this node's seat; the cluster may lose its quorum"
            );
        }
    }
}

async fn prepare(ctx: &Context) {
    if !can_announce(ctx) {
        return;
    }
    ctx.role.is_exiting.store(true, Ordering::Relaxed);
    let mut is_announced = announce(ctx).await;
    let (mut leader_seen_at, mut has_waited) = (Instant::now(), false);
    while has_successor(ctx) {
        if ctx.has_leader() {
            leader_seen_at = Instant::now();
        } else if leader_seen_at.elapsed() > ctx.timeouts().election_max * MAX_ELECTIONS {
            return;
        }
        // The leader may have been the first to stop.
        is_announced = is_announced || announce(ctx).await;
        // Once the local ledger has this announcement, it has all earlier ones.
        let is_current = ctx.view().is_stopped(&ctx.me.node);
        let sets = voter_sets(ctx);
        let is_involved = ctx.is_raft_member() || sets.iter().any(|s| s.contains(&ctx.me.node));
        if is_announced && !is_involved
            || is_current && keeps_majorities(&sets, &staying(ctx, &sets).await)
        {
            return;
        }
        if is_current && !std::mem::replace(&mut has_waited, true) {
            tracing::info!("the quorum depends on stopping nodes; waiting for their replacement");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn can_announce(ctx: &Context) -> bool {
    let ledger = ctx.view();
    let has_peers = ledger.is_enrolled(&ctx.me.node) && ledger.roster().nth(1).is_some();
    has_peers && ledger.rules() >= RULES_WITH_USERS
}

/// Returns whether the stop is recorded.
async fn announce(ctx: &Context) -> bool {
    if !ctx.has_leader() {
        return false;
    }
    let (node, is_stopped) = (ctx.me.node, true);
    let answer = ctx.propose(Command::PlannedStop { node, is_stopped }).await;
    matches!(answer, Ok(Answer::Done { .. }))
}

/// Returns whether any node could take a seat. None can when the whole cluster stops.
fn has_successor(ctx: &Context) -> bool {
    let alive = ctx.client.transport.alive().unwrap_or_default();
    let ledger = ctx.view();
    let needs_reserves = ledger.needs_reserves();
    alive.iter().map(|alive| &alive.peer.node).any(|node| {
        ledger.is_enrolled(node)
            && !ledger.is_stopped(node)
            && ledger.participation(node).may_vote()
            && (needs_reserves || !ledger.is_reserve(node))
    })
}

/// Returns each set that needs its majority: the cosigners, and the Raft voters with both
/// configurations during a change. A node that has left the group has outdated ones in its log.
fn voter_sets(ctx: &Context) -> Vec<BTreeSet<NodeId>> {
    let running = ctx.running().ok().filter(|_| ctx.is_raft_member());
    let mut sets = running.map_or(vec![], |r| types::voter_sets(&r.raft.metrics().borrow()));
    let ledger = ctx.view();
    let cosigners = ledger.cosigners();
    let placed = cosigners.active.iter().chain(&cosigners.proposed);
    sets.extend(placed.map(|placed| placed.set.voters.iter().map(|v| v.node).collect()));
    sets
}

/// Returns the voters that have not announced a stop and that respond now. Gossip would still list
/// one that crashed a moment ago.
async fn staying(ctx: &Context, sets: &[BTreeSet<NodeId>]) -> BTreeSet<NodeId> {
    let mut voters: BTreeSet<NodeId> = sets.iter().flatten().copied().collect();
    voters.retain(|node| !ctx.view().is_stopped(node));
    let (group, timeout) = (ctx.group(), ctx.timeouts().election_max);
    let probe = |node: NodeId| {
        let known = group.members().find(|peer| peer.node == node);
        let addr = known.map(|peer| peer.addr.clone()).unwrap_or_default();
        let (client, peer) = (ctx.client.clone(), Peer { node, addr });
        async move {
            let reply = client.ask(&peer, &Request::Group, timeout).await;
            reply.is_ok().then_some(node)
        }
    };
    let probes = JoinSet::from_iter(voters.into_iter().map(probe));
    probes.join_all().await.into_iter().flatten().collect()
}

fn keeps_majorities(sets: &[BTreeSet<NodeId>], staying: &BTreeSet<NodeId>) -> bool {
    sets.iter()
        .all(|set| set.intersection(staying).count() > set.len() / 2)
}
