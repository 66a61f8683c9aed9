//! Drives [`crate::campaign`]: reports leader contact, sends pre-votes and triggers elections.

use crate::campaign::{Campaign, Effect, Event, Settings};
use crate::config::Timeouts;
use crate::context::{Context, Running};
use crate::network::{Reply, Request};
use crate::types::LogId;
use hale_model::NodeId;
use openraft::ServerState;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// The longest sleep of a voter that follows, and of any other node.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The capacity of the queue of pre-vote responses.
const MAX_QUEUED_RESPONSES: usize = 64;

/// The round, the responding voter, and whether it granted the pre-vote.
type PreVoted = (u64, NodeId, bool);

/// Runs until the node stops, across Raft restarts.
pub(crate) async fn run(ctx: Arc<Context>) {
    let mut runs = ctx.watch_running();
    loop {
        let running = runs.borrow_and_update().clone();
        if let Some(running) = running {
            tokio::select! {
                () = drive(&ctx, &running) => {}
                () = crate::heartbeats::send(&ctx, &running) => {}
            }
        }
        if runs.changed().await.is_err() {
            return;
        }
    }
}

/// Runs until this Raft instance stops.
async fn drive(ctx: &Arc<Context>, running: &Running) {
    let started = Instant::now();
    let seed = (crate::clock::jitter() * 1e9) as u64 ^ ctx.me.node.raft_id();
    let mut campaign = Campaign::new(settings(&ctx.timeouts()), seed);
    let mut server = running.raft.server_metrics();
    let mut take_over = ctx.role.take_over.subscribe();
    take_over.mark_unchanged();
    let (send, mut responses) = mpsc::channel::<PreVoted>(MAX_QUEUED_RESPONSES);
    let (mut known_contact, mut leads, mut eligible) = (None, None, None);
    let (mut configs, mut takes_over) = (Vec::<BTreeSet<NodeId>>::new(), false);
    let mut idle = ctx.client.idle.watch();
    loop {
        let timeouts = ctx.timeouts();
        campaign.adjust(settings(&timeouts));
        let idle_timeout = crate::idle::HEARTBEAT_INTERVAL + timeouts.election_max;
        if leads == Some(false) && ctx.role.silence() >= idle_timeout {
            ctx.wake();
        }
        let is_idle = *idle.borrow_and_update();
        let mut events = vec![];
        {
            let m = server.borrow_and_update();
            let now_leads = m.state == ServerState::Leader;
            if leads != Some(now_leads) {
                leads = Some(now_leads);
                events.push(if now_leads {
                    Event::Leading
                } else {
                    Event::Following
                });
            }
            let membership = m.membership_config.membership();
            let node = |id: &u64| membership.get_node(id).map(|peer| peer.node);
            let joint = membership.get_joint_config().iter();
            let now_configs: Vec<BTreeSet<NodeId>> = joint
                .map(|ids| ids.iter().filter_map(node).collect())
                .collect();
            if now_configs != configs {
                configs.clone_from(&now_configs);
                events.push(Event::Group {
                    configs: now_configs,
                    me: ctx.me.node,
                });
            }
        }
        let now_eligible = !is_idle && ctx.may_campaign();
        if eligible != Some(now_eligible) {
            eligible = Some(now_eligible);
            events.push(Event::Able(now_eligible));
        }
        if std::mem::take(&mut takes_over) {
            events.push(Event::TakeOver);
        }
        let mut effects = vec![];
        let last_contact = ctx.role.last_contact_at().max(ctx.woken_lease_start());
        let last_contact = last_contact.filter(|at| *at >= started);
        if last_contact != known_contact
            && let Some(at) = last_contact
        {
            known_contact = last_contact;
            effects.extend(campaign.on(at.duration_since(started), Event::LeaderContact));
        }
        for event in events {
            effects.extend(campaign.on(started.elapsed(), event));
        }
        effects.extend(campaign.on(started.elapsed(), Event::Tick));
        for effect in effects {
            perform(ctx, running, effect, &send).await;
        }
        let max_wait = match leads == Some(false) {
            true if is_idle => idle_timeout.saturating_sub(ctx.role.silence()),
            true if configs.iter().any(|voters| voters.contains(&ctx.me.node)) => POLL_INTERVAL,
            _ => IDLE_POLL_INTERVAL,
        };
        let wait = campaign.next_due().map_or(max_wait, |due| {
            due.saturating_sub(started.elapsed()).min(POLL_INTERVAL)
        });
        tokio::select! {
            changed = server.changed() => if changed.is_err() { return },
            Some((round, from, granted)) = responses.recv() => {
                let event = Event::PreVoted { round, from, granted };
                for effect in campaign.on(started.elapsed(), event) {
                    perform(ctx, running, effect, &send).await;
                }
            }
            Ok(()) = take_over.changed() => takes_over = true,
            Ok(()) = idle.changed() => {}
            () = tokio::time::sleep(wait) => {}
        }
    }
}

fn settings(timeouts: &Timeouts) -> Settings {
    Settings {
        lease: timeouts.election_max,
        spread: timeouts.spread,
        retry: timeouts.spread,
    }
}

async fn perform(
    ctx: &Arc<Context>,
    running: &Running,
    effect: Effect,
    responses: &mpsc::Sender<PreVoted>,
) {
    match effect {
        Effect::Elect => {
            tracing::info!("no contact with a leader and pre-vote succeeded; starting an election");
            if let Err(error) = running.raft.trigger().elect().await {
                tracing::warn!(%error, "failed to start an election");
            }
        }
        Effect::RequestPreVotes { round, of } => {
            let last = running.log.last();
            let group = running.group();
            for node in of {
                let Some(peer) = group.voters.iter().find(|p| p.node == node).cloned() else {
                    continue;
                };
                let (ctx, responses) = (Arc::clone(ctx), responses.clone());
                tokio::spawn(async move {
                    let timeout = ctx.timeouts().election_max;
                    let request = Request::PreVote(last);
                    let reply = ctx.client.ask(&peer, &request, timeout).await;
                    if let Ok(Reply::PreVoted(granted)) = reply {
                        // The receiver is gone once this Raft instance has stopped.
                        let _ = responses.try_send((round, node, granted));
                    }
                });
            }
        }
    }
}

impl Context {
    /// Returns whether to grant a pre-vote to a node whose log ends at `last`. This node must not
    /// lead, have leader contact within the lease, or have a newer log (Raft §5.4.1, §9.6).
    pub(crate) fn would_vote(&self, running: &Running, last: Option<LogId>) -> bool {
        let lease = self.timeouts().election_max;
        // A leader without a quorum does not count.
        let leads = self.leads() && self.age().is_some_and(|age| age < lease);
        // The successor needs no pre-votes, and no other voter should overtake it.
        let is_handing_over = self.role.is_in_handover(lease * 2);
        !leads && !is_handing_over && !self.has_leader_lease() && last >= running.log.last()
    }
}
