//! The ledger replica of a node outside the Raft group. It follows a member by long polling and
//! tracks its own staleness. It is persisted, so that a restarted node has a roster before it
//! reaches any peer.
//!
//! Updates are accepted only from known members, according to the last update or this node's own
//! log. A new membership is learned from them, or as `membership_hints` describes.

mod copy;
mod hedge;
#[cfg(test)]
mod tests;

pub use copy::Copy;

use crate::context::Context;
use crate::ledger::{Ledger, LedgerEvent};
use crate::membership_hints::MembershipHints;
use crate::network::{LedgerUpdate, Reply, Request, RpcFailure, TransportError};
use crate::recovery;
use crate::store::event_bus::EventBus;
use crate::store::live_ledger::LiveLedger;
use crate::store::{StoreError, blocking, machine};
use crate::types::{Group, Peer};
use hale_model::NodeId;
use hale_model::sync::lock;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

/// How long a member holds a poll open while there are no changes.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// The additional time allowed for the response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// That time doubles with each timeout, at most this often. On a distant, lossy link a large update
/// would otherwise never arrive.
const MAX_DOUBLINGS: u32 = 6;
/// A source without leader contact for this long is replaced.
const MAX_SOURCE_AGE: Duration = Duration::from_secs(3);
/// Other nodes are queried for the membership after this long without a fresh update, or if no
/// known member is alive.
const QUERY_DELAY: Duration = Duration::from_secs(5);
/// The interval at which a node that follows the leader tries the other members again.
const OTHER_SOURCE_INTERVAL: Duration = Duration::from_secs(60);
const MAX_QUERIED_NODES: usize = 8;
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum interval between warnings about an unconfirmed group.
const WARN_INTERVAL: Duration = Duration::from_secs(60);
/// The initial retry delay. It doubles with each failure, and jitter adds up to 100 %.
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// The interval at which a member checks that it is still in the group.
const ROLE_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum interval between saves while the replica changes.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum interval between saves of a changed roster, per member. A save writes all members.
const SAVE_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(200);
/// The pause after an update, per member. Every node fetches every write, so a large fleet would
/// otherwise spend more on fetching a burst of writes than the voters spend on committing it.
const PAUSE_PER_MEMBER: Duration = Duration::from_millis(4);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Up to this many members, neither polls nor saves are delayed.
const SMALL_ROSTER: usize = 20;

#[derive(Default)]
struct GroupView {
    group: Group,
    /// The membership according to this node's own log.
    own: Group,
    hints: MembershipHints,
    /// The time of the last warning about an unconfirmed group.
    warned_at: Option<Instant>,
    /// The arrival time of the last update, and its age at that time.
    last_update: Option<(Instant, Duration)>,
    source: Option<NodeId>,
    /// When this node last looked for another source than the leader, with the term and the group's size.
    left_leader: Option<(Instant, (u64, usize))>,
    saved: Option<(Instant, u64)>,
    roster: usize,
    /// How often the time for a response is doubled.
    doublings: u32,
    /// The term of a detected recovery. The replica may have diverged and must be replaced.
    resync_term: Option<u64>,
}

impl GroupView {
    /// Returns the nodes from which updates are accepted.
    fn trusted(&self) -> impl Iterator<Item = &Peer> {
        let own_counts = self.own.term >= self.group.term || self.group.voters.is_empty();
        let own = self.own.members().filter(move |_| own_counts);
        self.group.members().chain(own)
    }

    fn trusts(&self, node: &NodeId) -> bool {
        self.trusted().any(|p| p.node == *node)
    }

    /// Replaces the known group, and schedules a resync if the ledger was recovered.
    fn set_group(&mut self, group: Group) {
        let is_known = !self.group.voters.is_empty();
        if is_known && recovery::spans_recovery(self.group.term, group.term) {
            self.resync_term = Some(group.term);
        }
        self.group = group;
    }
}

/// Scales a delay by the number of members beyond a small roster.
pub(crate) fn per_member(delay: Duration, roster: usize) -> Duration {
    delay.saturating_mul(u32::try_from(roster.saturating_sub(SMALL_ROSTER)).unwrap_or(u32::MAX))
}

/// The local replica and its view of the Raft group.
pub(crate) struct Mirror {
    pub(crate) ledger: LiveLedger,
    known: Mutex<GroupView>,
    /// The highest log index for which a read or write of this node has waited.
    awaited: watch::Sender<u64>,
    /// Notified repeatedly while a read or write of this node is overdue.
    overdue: Notify,
    opened: Instant,
    dir: PathBuf,
}

impl Mirror {
    /// Loads the stored copy, if there is one.
    pub(crate) fn open(dir: &Path) -> Result<Self, StoreError> {
        let this = Self {
            ledger: LiveLedger::default(),
            known: Mutex::default(),
            awaited: watch::Sender::new(0),
            overdue: Notify::new(),
            opened: Instant::now(),
            dir: dir.to_owned(),
        };
        if let Some(copy) = Copy::read(dir)? {
            let damaged = |e: crate::StateError| StoreError::damaged(&dir.join("copy"), e);
            *this.ledger.write() = copy.ledger().map_err(damaged)?;
            this.ledger.set_applied(copy.applied);
            let mut known = lock(&this.known);
            known.saved = Some((Instant::now(), copy.applied));
            known.roster = this.ledger.read().roster().count();
            known.group = copy.group;
        }
        Ok(this)
    }

    /// Returns the last reported membership.
    pub(crate) fn group(&self) -> Group {
        lock(&self.known).group.clone()
    }

    /// Returns the replica's staleness, or `None` before the first update.
    pub(crate) fn age(&self) -> Option<Duration> {
        let last_update = lock(&self.known).last_update;
        last_update.map(|(at, age)| at.elapsed() + age)
    }

    /// Returns whether a member with leader contact sent an update recently.
    pub(crate) fn is_fresh(&self) -> bool {
        self.age()
            .is_some_and(|age| age < POLL_TIMEOUT + MAX_SOURCE_AGE)
    }

    /// Returns whether `me` is outside the group, with a long poll waiting at a member that had a
    /// leader. An idle member responds only after a heartbeat, but at once when it loses its leader.
    pub(crate) fn is_following(&self, me: &NodeId) -> bool {
        let is_fresh = self.is_fresh();
        let known = lock(&self.known);
        is_fresh && known.source.is_some() && known.group.members().all(|p| p.node != *me)
    }

    /// Ends any pause between polls until this log index has arrived.
    pub(crate) fn hurry(&self, index: u64) {
        self.awaited
            .send_modify(|awaited| *awaited = index.max(*awaited));
    }

    /// Lets further writes accumulate after an update, unless this node waits for one.
    async fn pause(&self) {
        let roster = self.ledger.read().roster().count();
        let pause = per_member(PAUSE_PER_MEMBER, roster).min(MAX_PAUSE);
        if !pause.is_zero() {
            let mut awaited = self.awaited.subscribe();
            let is_awaited = awaited.wait_for(|index| *index > self.ledger.applied());
            drop(tokio::time::timeout(pause, is_awaited).await);
        }
    }

    /// Returns the member that sent the last fresh update, if it is still known. At times it
    /// passes over the leader: a poll that waits at a dead leader would not learn of its successor.
    fn source(&self) -> Option<Peer> {
        let mut known = lock(&self.known);
        let group = (known.group.term, known.group.members().count());
        let is_leader = known.group.leader == Some(known.source?);
        let has_looked =
            |(at, then): (Instant, _)| then == group && at.elapsed() < OTHER_SOURCE_INTERVAL;
        if is_leader && !known.left_leader.is_some_and(has_looked) {
            known.left_leader = Some((Instant::now(), group));
            return None;
        }
        let mut trusted = known.trusted();
        trusted.find(|p| known.source == Some(p.node)).cloned()
    }

    /// Returns the encoded replica.
    pub(crate) fn copy(&self) -> Result<Copy, crate::StateError> {
        let ledger = self.ledger.read();
        Ok(Copy {
            applied: self.ledger.applied(),
            state: ledger.encode()?,
            group: self.group(),
        })
    }

    /// Adopts the state that this node applied as a Raft member, if that is newer. Returns
    /// whether it was.
    fn catch_up_with(&self, own: &LiveLedger) -> bool {
        let is_newer = own.applied() > self.ledger.applied();
        if is_newer {
            let state = own.read().clone();
            let applied = own.applied();
            *self.ledger.write() = state;
            self.ledger.set_applied(applied);
        }
        is_newer
    }

    /// Applies a member's update for the log indexes after `after`. Returns whether it was
    /// accepted.
    fn apply_update(
        &self,
        mut update: LedgerUpdate,
        after: u64,
        from: NodeId,
        event_bus: &EventBus,
    ) -> Result<bool, crate::StateError> {
        let (known, resync_term) = {
            let known = lock(&self.known);
            if !known.trusts(&from) {
                return Ok(false);
            }
            (known.group.term, known.resync_term)
        };
        let term = update.group.term;
        // The sender still has the ledger from before a recovery.
        if recovery::spans_recovery(term, known.max(resync_term.unwrap_or(0))) {
            return Ok(false);
        }
        if resync_term.is_some() || recovery::spans_recovery(known, term) {
            if update.state.is_none() && after > 0 {
                lock(&self.known).resync_term = Some(term);
                return Ok(false);
            }
            let (ledger, applied) = match update.state.take() {
                Some(state) => (Ledger::decode(&state)?, update.applied),
                None => (Ledger::default(), 0),
            };
            *self.ledger.write() = ledger;
            self.ledger.set_applied(applied);
            lock(&self.known).resync_term = None;
            event_bus.replaced(applied);
        }
        if let Some(state) = update.state {
            if update.applied >= self.ledger.applied() {
                *self.ledger.write() = Ledger::decode(&state)?;
                self.ledger.set_applied(update.applied);
                event_bus.publish(update.applied, vec![LedgerEvent::Replaced]);
            }
        } else {
            for (index, batch) in update.packs {
                if index <= self.ledger.applied() {
                    continue;
                }
                let mut events = vec![];
                for command in batch.0 {
                    machine::check_supported(&command)?;
                    events.append(&mut self.ledger.write().apply(index, command).news);
                }
                self.ledger.set_applied(index);
                event_bus.publish(index, events);
            }
            if update.applied > self.ledger.applied() {
                self.ledger.set_applied(update.applied);
            }
        }
        let mut known = lock(&self.known);
        if update.group.term >= known.group.term {
            known.group = update.group;
        }
        known.last_update = Some((Instant::now(), Duration::from_millis(update.age_ms)));
        known.source = (update.age_ms <= MAX_SOURCE_AGE.as_millis() as u64).then_some(from);
        Ok(true)
    }

    /// Returns the log index after which to request changes.
    fn next_poll_index(&self) -> u64 {
        match lock(&self.known).resync_term {
            Some(_) => 0,
            None => self.ledger.applied(),
        }
    }

    /// Returns the preferred sources (the last one used and members that gossip reports alive) and
    /// the remaining members. The leader comes last.
    fn sources(&self, alive: &[Peer], me: &NodeId) -> (Vec<Peer>, Vec<Peer>) {
        let known = lock(&self.known);
        let mut all: Vec<Peer> = known.trusted().cloned().collect();
        let mut seen = std::collections::BTreeSet::from([*me]);
        all.retain(|p| seen.insert(p.node));
        shuffle(&mut all);
        all.sort_by_key(|p| known.group.leader == Some(p.node));
        let is_preferred =
            |p: &Peer| known.source == Some(p.node) || alive.iter().any(|a| a.node == p.node);
        all.into_iter().partition(is_preferred)
    }

    /// Returns the time since the last fresh update.
    fn silence(&self) -> Duration {
        self.age().unwrap_or_else(|| self.opened.elapsed())
    }

    /// Returns a random sample of the live nodes outside the known group.
    fn non_members(&self, alive: &[Peer], me: &NodeId) -> Vec<Peer> {
        let known = lock(&self.known);
        let is_outside = |p: &&Peer| p.node != *me && !known.trusts(&p.node);
        let mut out: Vec<Peer> = alive.iter().filter(is_outside).cloned().collect();
        shuffle(&mut out);
        out.truncate(MAX_QUERIED_NODES);
        out
    }

    /// Saves a changed replica if forced, if the roster's size changed, or after the save interval.
    pub(crate) fn save(&self, force: bool) {
        let (applied, roster) = {
            let ledger = self.ledger.read();
            (self.ledger.applied(), ledger.roster().count())
        };
        {
            let mut known = lock(&self.known);
            let due = match known.saved {
                None => true,
                Some((_, saved)) if saved == applied => false,
                Some((at, _)) => {
                    let is_roster_due = known.roster != roster
                        && at.elapsed() >= per_member(SAVE_INTERVAL_PER_MEMBER, roster);
                    force || is_roster_due || at.elapsed() >= SAVE_INTERVAL
                }
            };
            if !due || applied == 0 {
                return;
            }
            known.saved = Some((Instant::now(), applied));
            known.roster = roster;
        }
        let written = blocking(|| {
            let copy = self.copy().map_err(|e| e.to_string());
            copy.and_then(|c| c.write(&self.dir).map_err(|e| e.to_string()))
        });
        if let Err(error) = written {
            tracing::warn!(%error, "failed to store the ledger copy");
            // Retry after the normal interval.
            lock(&self.known).saved = Some((Instant::now(), 0));
        }
    }

    fn drop_source(&self, source: &NodeId) {
        let mut known = lock(&self.known);
        if known.source == Some(*source) {
            known.source = None;
        }
    }

    /// Records a membership reported by a member or by this node's own log.
    fn learn(&self, group: Group) {
        let mut known = lock(&self.known);
        if group.term >= known.group.term && !group.voters.is_empty() {
            known.set_group(group);
        }
    }

    /// Records the membership in this node's own log, which may be stale.
    fn set_own_group(&self, group: Group) {
        lock(&self.known).own = group;
    }

    /// Discards the hints after a fresh update. Returns how many of them named a later group.
    fn clear_hints(&self) -> u64 {
        let mut known = lock(&self.known);
        let group = known.group.clone();
        known.hints.clear(&group)
    }

    /// Records membership reports from outside the known group, and adopts a group on which they
    /// agree. Returns the number of rejected reports.
    fn record_hints(&self, reports: Vec<(NodeId, Group)>) -> u64 {
        let (mut known, now, mut refused) = (lock(&self.known), Instant::now(), 0);
        for (from, group) in reports {
            refused += u64::from(!known.hints.record(now, from, group));
        }
        let Some(group) = known.hints.agreed(now, &known.group) else {
            let is_due = known
                .warned_at
                .is_none_or(|at| at.elapsed() > WARN_INTERVAL);
            if is_due && known.hints.has_later_group(&known.group) {
                known.warned_at = Some(now);
                tracing::warn!(
                    "no known Raft member is reachable; ignoring a different group that only \
                     one node reports. If that group is now the cluster (for example after \
                     `hale restore`), stop this node, move its data directory away and run \
                     `hale join` with a new token"
                );
            }
            return refused;
        };
        tracing::warn!(
            term = group.term,
            voters = group.voters.len(),
            "no known Raft member is reachable; using the membership that other nodes agree on"
        );
        known.hints = MembershipHints::default();
        known.source = None;
        known.set_group(group);
        refused
    }
}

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
async fn poll_with_hedge(ctx: &Context) -> bool {
    tokio::select! {
        is_fresh = poll_members(ctx) => is_fresh,
        () = hedge::run(ctx) => true,
    }
}

/// Polls the known members in turn. Returns whether one sent a fresh update.
async fn poll_members(ctx: &Context) -> bool {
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
    if follow_any(ctx, source.as_slice()).await {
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

async fn follow_any(ctx: &Context, sources: &[Peer]) -> bool {
    for source in sources {
        if ctx.is_raft_member() || ctx.is_stopping() {
            break;
        }
        match follow(ctx, source).await {
            Ok(true) => {
                let refused = ctx.mirror.clear_hints();
                ctx.counters.refused.fetch_add(refused, Ordering::Relaxed);
                return true;
            }
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(from = %source.node.short(), %error, "failed to fetch ledger updates");
                ctx.mirror.drop_source(&source.node);
            }
        }
    }
    false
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
    let request = Request::Follow { after, wait_ms };
    let doublings = lock(&ctx.mirror.known).doublings;
    let timeout = POLL_TIMEOUT + RESPONSE_TIMEOUT * (1 << doublings);
    let reply = ctx.client.ask(source, &request, timeout).await;
    lock(&ctx.mirror.known).doublings = match reply {
        Err(RpcFailure::Transport(TransportError::TimedOut)) => MAX_DOUBLINGS.min(doublings + 1),
        _ => doublings.saturating_sub(1),
    };
    match reply? {
        Reply::Followed(update) => {
            let fresh = update.age_ms <= MAX_SOURCE_AGE.as_millis() as u64;
            let result = ctx
                .mirror
                .apply_update(*update, after, source.node, &ctx.event_bus);
            result
                .map(|is_accepted| fresh && is_accepted)
                .map_err(|e| RpcFailure::Unable(e.to_string()))
        }
        Reply::Group(group) => {
            ctx.mirror.learn(group);
            Ok(false)
        }
        _ => Err(RpcFailure::Unexpected),
    }
}

fn shuffle(peers: &mut [Peer]) {
    for i in (1..peers.len()).rev() {
        let j = (crate::clock::jitter() * (i + 1) as f64) as usize;
        peers.swap(i, j.min(i));
    }
}
