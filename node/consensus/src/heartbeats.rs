//! The leader's heartbeat timer. It replaces openraft's, which also wakes nodes that do not lead
//! and cannot slow down while the group is [idle](crate::idle).

use crate::context::{Context, Running};
use crate::idle;
use crate::network::{Reply, Request};
use crate::types::LogId;
use hale_model::sync::lock;
use openraft::ServerState;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio::task::JoinSet;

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
        tokio::time::sleep(timeouts.heartbeat_interval()).await;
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
    }
}

/// Sends idle heartbeats until there is Raft traffic or a wake-up. Returns false if it ends because
/// the group cannot be idle.
async fn stay_idle(ctx: &Context, running: &Running, last: LogId) -> bool {
    let (idle, timeouts) = (&ctx.client.idle, &ctx.config.timeouts);
    // A member that rejects the first one must get a normal heartbeat before its lease ends.
    let mut timeout = timeouts.heartbeat;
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
        timeout = timeouts.election_max;
    }
    ctx.wake();
    false
}
