//! The ledger replica of a node outside the Raft group. It follows a member by long polling and
//! tracks its own staleness. It is persisted, so that a restarted node has a roster before it
//! reaches any peer.
//!
//! Updates are accepted only from known members, according to the last update or this node's own
//! log. A new membership is learned from them, or as `membership_hints` describes.

mod copy;
mod hedge;
mod polling;
#[cfg(test)]
mod tests;

pub use copy::Copy;
pub(crate) use polling::run;

use crate::ledger::{Ledger, LedgerEvent, RULES_WITH_DELTAS};
use crate::membership_hints::MembershipHints;
use crate::network::{LedgerUpdate, Request};
use crate::recovery;
use crate::store::event_bus::EventBus;
use crate::store::live_ledger::LiveLedger;
use crate::store::{StoreError, blocking, machine};
use crate::types::{Group, Peer};
use hale_model::NodeId;
use hale_model::sync::lock;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};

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
/// The pause after an update, per member. It batches a burst of writes, which a large fleet would
/// otherwise spend more on fetching than the voters spend on committing it.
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
            tokio::select! {
                _ = tokio::time::timeout(pause, is_awaited) => {}
                () = self.overdue.notified() => {}
            }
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
        } else if let Some(delta) = update.delta {
            let known = self.ledger.applied();
            if (after..update.applied).contains(&known) {
                self.ledger.write().patch(delta.rows)?;
                self.ledger.set_applied(update.applied);
                for (index, events) in delta.events.into_iter().filter(|(i, _)| *i > known) {
                    event_bus.publish(index, events);
                }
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

    /// Returns a poll. It asks for a delta if the replica is valid, and every member can send one.
    fn request(&self, after: u64, wait_ms: u32) -> Request {
        match after > 0 && self.ledger.read().rules() >= RULES_WITH_DELTAS {
            true => Request::FollowRows { after, wait_ms },
            false => Request::Follow { after, wait_ms },
        }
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

fn shuffle(peers: &mut [Peer]) {
    for i in (1..peers.len()).rev() {
        let j = (crate::clock::jitter() * (i + 1) as f64) as usize;
        peers.swap(i, j.min(i));
    }
}
