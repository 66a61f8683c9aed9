//! Drives [`crate::voters::planner`] on the leader: collects liveness and replication progress, and
//! applies the planned membership changes through openraft, one at a time.

use crate::checkpoints::plan;
use crate::context::{Context, Running};
use crate::ledger::participation::MIN_VOTERS;
use crate::network::Alive;
use crate::types::{Peer, voter_sets};
use crate::voters::planner::{self, Candidate, Change};
use hale_model::NodeId;
use hale_model::sync::lock;
use openraft::ChangeMembers;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Interval between planner runs.
const PLAN_INTERVAL: Duration = Duration::from_millis(500);
/// A change that takes longer is retried.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a change of voters waits for the cosigners to follow the previous one.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// A node at most this many entries behind the leader is caught up.
const MAX_LAG_ENTRIES: u64 = 200;

/// Runs until the node stops.
pub(crate) async fn run(ctx: Arc<Context>) {
    let (mut leads_since, mut behind_since) = (None, None);
    while !ctx.is_stopping() {
        // One more pass after losing the lead resets the state.
        let is_needed = |ctx: &Context| match ctx.leads() {
            true => ctx.leads_others() || ctx.ledger.read().roster().nth(1).is_some(),
            false => leads_since.is_some(),
        };
        ctx.pause(PLAN_INTERVAL, is_needed).await;
        let Ok(running) = ctx.running() else {
            leads_since = None;
            continue;
        };
        if !ctx.leads() {
            leads_since = None;
            *lock(&ctx.role.plan) = None;
            continue;
        }
        let since: Instant = *leads_since.get_or_insert_with(Instant::now);
        let Some(alive) = ctx.client.transport.alive() else {
            return;
        };
        let alive: BTreeMap<NodeId, Alive> = alive.into_iter().map(|a| (a.peer.node, a)).collect();
        let next = next(&ctx, &running, &alive, since.elapsed());
        *lock(&ctx.role.plan) = next.as_ref().map(ToString::to_string);
        let voters = running.settled_voters();
        let is_behind = voters.is_some_and(|voters| plan::is_behind(&ctx.ledger.read(), &voters));
        behind_since = is_behind.then(|| behind_since.unwrap_or_else(Instant::now));
        let Some(change) = next else { continue };
        if matches!(change, Change::SetVoters(_))
            && behind_since.is_some_and(|at: Instant| at.elapsed() < HANDOVER_TIMEOUT)
        {
            continue;
        }
        tracing::info!(%change, "changing Raft membership");
        match tokio::time::timeout(CHANGE_TIMEOUT, apply(&running, &change, &alive)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%change, error, "failed to change Raft membership; will retry")
            }
            Err(_) => {
                tracing::warn!(%change, "Raft membership change timed out after {CHANGE_TIMEOUT:?}")
            }
        }
    }
}

fn next(
    ctx: &Context,
    running: &Running,
    alive: &BTreeMap<NodeId, Alive>,
    leading_for: Duration,
) -> Option<Change> {
    let group = running.group();
    let metrics = running.raft.metrics().borrow().clone();
    let membership = metrics.membership_config.membership();
    let node_of = |id: &u64| membership.get_node(id).map(|p| p.node);
    let mut sets = voter_sets(&metrics);
    let members: BTreeSet<NodeId> = group.members().map(|p| p.node).collect();
    let acks = {
        let mut acks = lock(&ctx.client.acks);
        acks.retain(|node, _| members.contains(node));
        acks.clone()
    };
    // A leader that gave up its seat only waits to resign.
    if !members.contains(&ctx.me.node) {
        return None;
    }
    // Wait until the previous change is committed.
    if metrics.membership_config.log_id().map(|id| id.index)
        > metrics.last_applied.map(|id| id.index)
    {
        return None;
    }
    let matched: BTreeMap<NodeId, u64> = metrics
        .replication
        .iter()
        .flatten()
        .filter_map(|(id, log)| Some((node_of(id)?, log.map_or(0, |l| l.index))))
        .collect();
    let last = metrics.last_log_index.unwrap_or(0);
    let ledger = ctx.ledger.read();
    let (mut policy, needs_reserves) = (ctx.config.seats, ledger.needs_reserves());
    if needs_reserves && group.voters.len() <= MIN_VOTERS {
        policy.max_voters = MIN_VOTERS;
    }
    let candidate = |node: NodeId| {
        let participation = ledger.participation(&node);
        let priority = match ledger.is_reserve(&node) && participation.may_vote() {
            false => participation.into(),
            true if !needs_reserves && group.voters.iter().all(|v| v.node != node) => {
                planner::Priority::Never
            }
            true if participation.is_ephemeral() => planner::Priority::EphemeralReserve,
            true => planner::Priority::Reserve,
        };
        if node == ctx.me.node {
            return Candidate {
                node,
                zone: ctx.config.zone.clone(),
                alive_for: Some(Duration::MAX),
                silent_for: Some(Duration::ZERO),
                caught_up: true,
                fit: true,
                priority,
                // The ledger still has the last stop of a leader that has just started.
                is_stopping: ctx.role.is_exiting.load(Ordering::Relaxed),
            };
        }
        let known = alive.get(&node);
        let acknowledged = acks.get(&node).map(Instant::elapsed);
        let silent_for = members
            .contains(&node)
            .then(|| acknowledged.unwrap_or(leading_for).min(leading_for));
        Candidate {
            node,
            zone: known.map(|a| a.zone.clone()).unwrap_or_default(),
            alive_for: known.map(|a| a.since),
            silent_for,
            caught_up: matched
                .get(&node)
                .is_some_and(|m| m + MAX_LAG_ENTRIES >= last),
            fit: true,
            priority,
            is_stopping: ledger.is_stopped(&node),
        }
    };
    let roster: Vec<Candidate> = ledger.roster().map(|(node, _)| candidate(*node)).collect();
    let active = ledger.cosigners().active.iter();
    let cosigners = active.flat_map(|a| &a.set.voters).map(|v| v.node).collect();
    drop(ledger);
    let group = planner::Group {
        voters: group.voters.iter().map(|p| p.node).collect(),
        learners: group.learners.iter().map(|p| p.node).collect(),
        leader: ctx.me.node,
        is_joint: sets.len() > 1,
        joint_target: sets.pop().unwrap_or_default(),
        cosigners,
    };
    planner::plan(&group, &roster, &policy)
}

async fn apply(
    running: &Running,
    change: &Change,
    alive: &BTreeMap<NodeId, Alive>,
) -> Result<(), String> {
    let changed = match change {
        Change::AddLearner(node) => {
            let peer = alive.get(node).map(|a| a.peer.clone());
            let peer: Peer = peer.ok_or("the node is no longer alive")?;
            running.raft.add_learner(node.raft_id(), peer, false).await
        }
        Change::RemoveLearner(node) => {
            let gone = ChangeMembers::RemoveNodes(BTreeSet::from([node.raft_id()]));
            running.raft.change_membership(gone, false).await
        }
        Change::SetVoters(voters) | Change::FinishJoint(voters) => {
            let ids: BTreeSet<u64> = voters.iter().map(NodeId::raft_id).collect();
            running.raft.change_membership(ids, false).await
        }
    };
    changed.map(drop).map_err(|e| e.to_string())
}
