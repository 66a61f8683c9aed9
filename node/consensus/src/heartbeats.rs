//! The leader's heartbeat timer. It replaces openraft's, which also wakes nodes that do not lead
//! and cannot slow down while the group is [idle](crate::idle).
//!
//! openraft has one request in flight per member, so its heartbeats queue behind a slow append. Such
//! a member gets separate heartbeats, which keeps distance and slow disks from causing elections.

use crate::context::{Context, Running};
use crate::idle;
use crate::network::{Reply, Request};
use crate::types::{LogId, Vote};
use hale_model::NodeId;
use hale_model::sync::lock;
use openraft::ServerState;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The appends in progress, by member and start, with the vote that each carries. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Appends(Arc<Mutex<BTreeMap<(NodeId, Instant), Vote>>>);

/// Lists an append as in progress until it is dropped.
pub(crate) struct AppendGuard(Appends, (NodeId, Instant));

impl Appends {
    pub(crate) fn begin(&self, member: NodeId, vote: Vote) -> AppendGuard {
        let key = (member, Instant::now());
        lock(&self.0).insert(key, vote);
        AppendGuard(self.clone(), key)
    }

    /// Returns the members with an append that is older than `age`.
    fn overdue(&self, age: Duration) -> BTreeMap<NodeId, Vote> {
        let appends = lock(&self.0);
        let overdue = appends.iter().filter(|((_, at), _)| at.elapsed() >= age);
        overdue.map(|((node, _), vote)| (*node, *vote)).collect()
    }
}

impl Drop for AppendGuard {
    fn drop(&mut self) {
        lock(&self.0.0).remove(&self.1);
    }
}

/// Sends heartbeats whenever this node leads other members. Returns when this Raft instance stops.
pub(crate) async fn send(ctx: &Context, running: &Running) {
    let timeouts = &ctx.config.timeouts;
    let mut server = running.raft.server_metrics();
    let (mut written, mut active_at) = (None, Instant::now());
    loop {
        let leads_others = {
            let m = server.borrow_and_update();
            let mut members = m.membership_config.membership().nodes();
            m.state == ServerState::Leader && members.any(|(id, _)| *id != m.id)
        };
        // A removed leader resigns on openraft's next tick.
        running.raft.runtime_config().tick(leads_others);
        if !leads_others {
            if server.changed().await.is_err() {
                return;
            }
            continue;
        }
        tokio::time::sleep(timeouts.heartbeat).await;
        let last = running.log.last();
        if std::mem::replace(&mut written, last) != last {
            active_at = Instant::now();
        }
        active_at = active_at.max(ctx.client.idle.woken_at().unwrap_or(active_at));
        if let Some(last) = last.filter(|_| active_at.elapsed() >= timeouts.idle_after)
            && !stay_idle(ctx, running, last).await
        {
            active_at = Instant::now();
        }
        let is_silent = ctx.role.is_silent.load(Ordering::Relaxed);
        if server.has_changed().is_err()
            || !is_silent && running.raft.trigger().heartbeat().await.is_err()
        {
            return;
        }
        if !is_silent {
            overtake_slow_appends(ctx, running);
        }
    }
}

/// Sends an append without entries or a commit index to each member whose append is overdue. It
/// changes nothing in the member's log.
fn overtake_slow_appends(ctx: &Context, running: &Running) {
    let overdue = ctx.client.appends.overdue(ctx.config.timeouts.request);
    if overdue.is_empty() {
        return;
    }
    let (group, timeout) = (running.group(), ctx.timeouts().election_max);
    for member in group.members() {
        let Some(vote) = overdue.get(&member.node).copied() else {
            continue;
        };
        let (client, member) = (ctx.client.clone(), member.clone());
        tokio::spawn(async move {
            let request = Request::Append(AppendEntriesRequest {
                vote,
                prev_log_id: None,
                entries: vec![],
                leader_commit: None,
            });
            let reply = client.ask(&member, &request, timeout).await;
            if matches!(reply, Ok(Reply::Append(AppendEntriesResponse::Success))) {
                lock(&client.acks).insert(member.node, Instant::now());
            }
        });
    }
}

/// Sends idle heartbeats until there is Raft traffic or a wake-up. Returns false if it ends because
/// the group cannot be idle.
async fn stay_idle(ctx: &Context, running: &Running, last: LogId) -> bool {
    let idle = &ctx.client.idle;
    // A member that rejects the first one must get a normal heartbeat before its lease ends.
    let mut timeout = ctx.timeouts().request;
    let mut state = idle.watch();
    while ctx.leads() && !ctx.role.stepping_down.load(Ordering::Relaxed) {
        let next = tokio::time::Instant::now() + idle::HEARTBEAT_INTERVAL;
        idle.enter();
        let mut sent = JoinSet::new();
        let group = running.group();
        for member in group.members().filter(|p| p.node != ctx.me.node) {
            let (client, member) = (ctx.client.clone(), member.clone());
            sent.spawn(async move {
                let request = Request::Idle(last);
                let reply = client.ask(&member, &request, timeout).await;
                let is_accepted = matches!(reply, Ok(Reply::Taken));
                if is_accepted {
                    lock(&client.acks).insert(member.node, Instant::now());
                }
                is_accepted
            });
        }
        let round = async {
            let is_accepted = sent.join_all().await.into_iter().all(|accepted| accepted);
            if is_accepted {
                idle.record_heartbeat();
                tokio::time::sleep_until(next).await;
            }
            is_accepted
        };
        tokio::select! {
            biased;
            _ = state.wait_for(|is_idle| !is_idle) => return true,
            is_accepted = round => if !is_accepted { break },
        }
        timeout = ctx.timeouts().election_max;
    }
    ctx.wake();
    false
}
