//! Keeps the replica up to date: chooses a member to poll, and finds the group when none responds.

use super::{
    INITIAL_BACKOFF, MAX_BACKOFF, MAX_DOUBLINGS, MAX_SOURCE_AGE, POLL_TIMEOUT, QUERY_DELAY,
    QUERY_TIMEOUT, RESPONSE_TIMEOUT, ROLE_CHECK_INTERVAL, hedge,
};
use crate::context::Context;
use crate::network::{Reply, Request, RpcFailure, TransportError};
use crate::types::Peer;
use hale_model::sync::lock;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;

/// How often a stale source is polled before another replaces it, and the delay after each poll.
const ELECTION_POLLS: u32 = 4;
const ELECTION_POLL_DELAY: Duration = Duration::from_millis(300);

/// Follows the Raft group whenever this node is outside it.
pub(crate) async fn run(ctx: Arc<Context>) {
    let mut backoff = INITIAL_BACKOFF;
    while !ctx.is_stopping() {
        if ctx.is_raft_member() || !ctx.is_founded() {
            track_membership(&ctx).await;
            let has_peers = |ctx: &Context| !ctx.leads() || ctx.leads_others();
            ctx.pause(ROLE_CHECK_INTERVAL, has_peers).await;
            continue;
        }
        let applied = ctx.mirror.ledger.applied();
        let is_fresh = poll_with_hedge(&ctx).await;
        ctx.mirror.save(false);
        if is_fresh {
            backoff = INITIAL_BACKOFF;
            if ctx.mirror.ledger.applied() > applied {
                ctx.mirror.pause().await;
            }
        } else {
            tokio::time::sleep(backoff + backoff.mul_f64(crate::clock::jitter())).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }
    ctx.mirror.save(true);
}

/// Both run in one task, so updates are applied one at a time.
pub(super) async fn poll_with_hedge(ctx: &Context) -> bool {
    tokio::select! {
        is_fresh = poll_members(ctx) => is_fresh,
        () = hedge::run(ctx) => true,
    }
}

/// Polls the known members in turn. Returns whether one sent a fresh update.
pub(super) async fn poll_members(ctx: &Context) -> bool {
    let is_log_newer = ctx.mirror.catch_up_with(&ctx.ledger);
    if let Ok(running) = ctx.running() {
        // The last report predates the change that took this node out of the group, and would
        // make it reject the new leader.
        if is_log_newer {
            ctx.mirror.learn(running.group());
        }
        ctx.mirror.set_own_group(running.group());
    }
    // The list of live nodes is long, and needed only to find another source.
    let source = ctx.mirror.source();
    if let Some(source) = &source
        && follow_through_election(ctx, source).await
    {
        return true;
    }
    let alive = ctx.client.transport.alive().unwrap_or_default();
    let alive: Vec<Peer> = alive.into_iter().map(|a| a.peer).collect();
    let (mut preferred, fallback) = ctx.mirror.sources(&alive, &ctx.me.node);
    preferred.retain(|peer| source.as_ref().is_none_or(|tried| tried.node != peer.node));
    if follow_any(ctx, &preferred).await {
        return true;
    }
    if preferred.is_empty() || ctx.mirror.silence() >= QUERY_DELAY {
        query_membership(ctx, &alive).await;
    }
    follow_any(ctx, &fallback).await
}

/// Polls the usual source, and again for a moment if it is stale. When an idle group loses its leader,
/// the last heartbeat can be too old although a successor is about to be elected. Every node would
/// then connect to one member after another, and delay the first write.
async fn follow_through_election(ctx: &Context, source: &Peer) -> bool {
    for _ in 0..ELECTION_POLLS {
        match try_source(ctx, source).await {
            Some(false) if ctx.mirror.group().members().any(|p| p.node == source.node) => {
                tokio::time::sleep(ELECTION_POLL_DELAY).await;
            }
            is_fresh => return is_fresh == Some(true),
        }
    }
    false
}

async fn follow_any(ctx: &Context, sources: &[Peer]) -> bool {
    for source in sources {
        if try_source(ctx, source).await == Some(true) {
            return true;
        }
    }
    false
}

/// Polls one source. Returns whether its update was fresh, or `None` without a response.
async fn try_source(ctx: &Context, source: &Peer) -> Option<bool> {
    if ctx.is_raft_member() || ctx.is_stopping() {
        return None;
    }
    let is_fresh = follow(ctx, source).await.inspect_err(|error| {
        tracing::debug!(from = %source.node.short(), %error, "failed to fetch ledger updates");
        ctx.mirror.drop_source(&source.node);
    });
    if matches!(is_fresh, Ok(true)) {
        let refused = ctx.mirror.clear_hints();
        ctx.counters.refused.fetch_add(refused, Ordering::Relaxed);
    }
    is_fresh.ok()
}

/// Queries nodes outside the known group for the membership.
async fn query_membership(ctx: &Context, alive: &[Peer]) {
    let mut query = JoinSet::new();
    for peer in ctx.mirror.non_members(alive, &ctx.me.node) {
        let client = ctx.client.clone();
        query.spawn(async move {
            let reply = client.ask(&peer, &Request::Group, QUERY_TIMEOUT);
            match reply.await {
                Ok(Reply::Group(group)) => Some((peer.node, group)),
                _ => None,
            }
        });
    }
    let reports = query.join_all().await.into_iter().flatten().collect();
    let refused = ctx.mirror.record_hints(reports);
    ctx.counters.refused.fetch_add(refused, Ordering::Relaxed);
}

/// Records the membership while this node is a member, for use after it leaves. Also queries the
/// other members after an unknown node has acted as leader or candidate.
async fn track_membership(ctx: &Context) {
    let Ok(running) = ctx.running() else {
        return;
    };
    let own = running.group();
    let has_leader = ctx.has_leader_lease();
    if has_leader || own.leader == Some(ctx.me.node) {
        ctx.mirror.learn(own.clone());
    }
    if !ctx
        .role
        .needs_membership_query
        .swap(false, Ordering::Relaxed)
        || has_leader
    {
        return;
    }
    let others = own.members().filter(|p| p.node != ctx.me.node);
    for member in others {
        let timeout = ctx.timeouts().election_max;
        let query = ctx.client.ask(member, &Request::Group, timeout);
        if let Ok(Reply::Group(group)) = query.await {
            ctx.mirror.learn(group);
        }
    }
}

/// Polls one source and returns whether its update was fresh. A source that has left the group
/// responds with the membership only.
async fn follow(ctx: &Context, source: &Peer) -> Result<bool, RpcFailure> {
    let after = ctx.mirror.next_poll_index();
    let wait_ms = POLL_TIMEOUT.as_millis() as u32;
    let request = ctx.mirror.request(after, wait_ms);
    let doublings = lock(&ctx.mirror.known).doublings;
    let timeout = POLL_TIMEOUT + RESPONSE_TIMEOUT * (1 << doublings);
    let reply = ctx.client.ask(source, &request, timeout).await;
    lock(&ctx.mirror.known).doublings = match reply {
        Err(RpcFailure::Transport(TransportError::TimedOut)) => MAX_DOUBLINGS.min(doublings + 1),
        _ => doublings.saturating_sub(1),
    };

    let update = match reply? {
        Reply::Group(group) => {
            ctx.mirror.learn(group);
            return Ok(false);
        }
        reply => reply.into_update()?,
    };
    let is_fresh = update.age_ms <= MAX_SOURCE_AGE.as_millis() as u64;
    let applied = ctx
        .mirror
        .apply_update(update, after, source.node, &ctx.event_bus);
    let is_accepted = applied.map_err(|e| RpcFailure::Unable(e.to_string()))?;
    Ok(is_fresh && is_accepted)
}
