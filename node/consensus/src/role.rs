//! This node's Raft role, the current leader, and the freshness of the local ledger.

use crate::context::{Context, Running};
use crate::idle::MAX_IDLE_SILENCE;
use crate::network::LedgerUpdate;
use crate::types::{Group, Peer};
use crate::{Copy, StateError};
use hale_model::NodeId;
use hale_model::ledger::LedgerError;
use hale_model::sync::lock;
use openraft::ServerState;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A member without leader contact for this long queries other nodes: it may have been removed from
/// the group without notice.
const LEADER_CONTACT_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between checks for a leader change.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Leader contact and leadership flags.
pub(crate) struct RoleState {
    started: Instant,
    last_contact: Mutex<Option<Instant>>,
    /// When this node last began to hand over or to take over the leadership.
    handover_at: Mutex<Option<Instant>>,
    /// Incremented when a leader transfers leadership to this node.
    pub(crate) take_over: watch::Sender<u64>,
    /// This node is stepping down: it accepts no writes.
    pub(crate) stepping_down: AtomicBool,
    /// This node sends no heartbeats, so that another is elected.
    pub(crate) is_silent: AtomicBool,
    /// This node must not campaign: it is leaving, or its disk rejects writes.
    pub(crate) unable: AtomicBool,
    /// This node has announced its stop.
    pub(crate) is_exiting: AtomicBool,
    /// An unknown voter acted as leader or candidate, so the membership must be queried.
    pub(crate) needs_membership_query: AtomicBool,
    /// The voter planner's next change, for display.
    pub(crate) plan: Mutex<Option<String>>,
}

impl Default for RoleState {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            last_contact: Mutex::default(),
            handover_at: Mutex::default(),
            take_over: watch::Sender::new(0),
            stepping_down: AtomicBool::new(false),
            is_silent: AtomicBool::new(false),
            unable: AtomicBool::new(false),
            is_exiting: AtomicBool::new(false),
            needs_membership_query: AtomicBool::new(false),
            plan: Mutex::default(),
        }
    }
}

impl RoleState {
    /// Records contact with a valid leader.
    pub(crate) fn record_leader_contact(&self) {
        *lock(&self.last_contact) = Some(Instant::now());
    }

    /// Records that this node is the leader or the successor in a leadership transfer.
    pub(crate) fn begin_handover(&self) {
        *lock(&self.handover_at) = Some(Instant::now());
    }

    /// Returns whether such a transfer began less than `period` ago.
    pub(crate) fn is_in_handover(&self, period: Duration) -> bool {
        lock(&self.handover_at).is_some_and(|at| at.elapsed() < period)
    }

    /// Returns the time of the last leader contact.
    pub(crate) fn last_contact_at(&self) -> Option<Instant> {
        *lock(&self.last_contact)
    }

    /// Returns the time since the last leader contact, or since startup.
    pub(crate) fn silence(&self) -> Duration {
        self.last_contact_at().unwrap_or(self.started).elapsed()
    }
}

impl Running {
    /// Returns the Raft term.
    pub(crate) fn term(&self) -> u64 {
        self.raft.metrics().borrow().current_term
    }

    /// Returns the leader according to the local log.
    pub(crate) fn leader(&self) -> Option<Peer> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow();
        let membership = m.membership_config.membership();
        membership.get_node(&m.current_leader?).cloned()
    }

    /// Returns whether this node is the leader. One that has left the group and resigned hears of no
    /// later term, so openraft would name it as the leader for ever.
    pub(crate) fn leads(&self) -> bool {
        let metrics = self.raft.metrics();
        let m = metrics.borrow();
        let is_member = m.membership_config.membership().get_node(&m.id).is_some();
        m.current_leader == Some(m.id) && (is_member || m.state == ServerState::Leader)
    }

    /// Returns whether `node` is a voter according to the local log; `None` if it is not a member.
    pub(crate) fn is_voter(&self, node: &NodeId) -> Option<bool> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow();
        let (id, membership) = (node.raft_id(), m.membership_config.membership());
        let peer = membership.get_node(&id)?;
        (peer.node == *node).then(|| membership.voter_ids().any(|v| v == id))
    }

    /// Returns the voters, or `None` while a change of them is not complete and applied.
    pub(crate) fn settled_voters(&self) -> Option<Vec<NodeId>> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow();
        let membership = m.membership_config.membership();
        let is_applied = *m.membership_config.log_id() <= m.last_applied;
        let voters = membership
            .voter_ids()
            .map(|id| Some(membership.get_node(&id)?.node));
        voters
            .collect::<Option<_>>()
            .filter(|_| is_applied && membership.get_joint_config().len() == 1)
    }

    /// Returns the group according to the local log.
    pub(crate) fn group(&self) -> Group {
        let metrics = self.raft.metrics();
        let m = metrics.borrow();
        let membership = m.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let mut group = Group {
            term: m.current_term,
            ..Group::default()
        };
        for (id, peer) in membership.nodes() {
            if m.current_leader == Some(*id) {
                group.leader = Some(peer.node);
            }
            let members = if voters.contains(id) {
                &mut group.voters
            } else {
                &mut group.learners
            };
            members.push(peer.clone());
        }
        group
    }
}

/// Reads the changes after an index, as a delta if it has a recipient. All but small ones are read
/// off the heartbeat threads, because they may be the whole state.
async fn since(
    running: &Running,
    after: u64,
    delta_for: Option<NodeId>,
) -> std::io::Result<LedgerUpdate> {
    let machine = running.machine.clone();
    if let Some(small) = delta_for.and_then(|node| machine.delta_since(after, &node, false)) {
        return Ok(small);
    }

    let reported = tokio::task::spawn_blocking(move || {
        let delta = delta_for.and_then(|node| machine.delta_since(after, &node, true));
        delta.map_or_else(|| machine.since(after), Ok)
    })
    .await;
    reported.map_err(std::io::Error::other)?
}

impl Context {
    /// Returns whether this node is a member in contact with the group, so its log is
    /// authoritative.
    pub(crate) fn is_raft_member(&self) -> bool {
        let Ok(running) = self.running() else {
            return false;
        };
        let Some(votes) = running.is_voter(&self.me.node) else {
            return false;
        };
        running.leads()
            || self.role.silence() < self.contact_timeout()
            || votes && running.group().voters.len() == 1
    }

    /// Returns the time without contact after which the leader, or its quorum, counts as lost.
    fn contact_timeout(&self) -> Duration {
        match self.client.idle.excuses_silence() {
            true => MAX_IDLE_SILENCE,
            false => LEADER_CONTACT_TIMEOUT,
        }
    }

    /// Returns whether a leader's lease holds on this node.
    pub(crate) fn has_leader_lease(&self) -> bool {
        self.has_idle_lease() || self.role.silence() < self.timeouts().election_max
    }

    /// Returns the best known membership.
    pub(crate) fn group(&self) -> Group {
        let reported = self.mirror.group();
        match self.running().map(|r| r.group()) {
            Ok(own)
                if self.is_raft_member() || own.term >= reported.term && !own.voters.is_empty() =>
            {
                own
            }
            _ => reported,
        }
    }

    /// Returns the best known leader.
    pub(crate) fn leader(&self) -> Option<Peer> {
        match self.running() {
            Ok(running) if self.is_raft_member() => running.leader(),
            _ => self.group().leading().cloned(),
        }
    }

    /// Waits until `node` is no longer the known leader.
    pub(crate) async fn leader_is_not(&self, node: &NodeId) {
        while self.leader().is_some_and(|l| l.node == *node) {
            tokio::time::sleep(LEADER_POLL_INTERVAL).await;
        }
    }

    /// Returns whether this node is the leader.
    pub(crate) fn leads(&self) -> bool {
        self.running().is_ok_and(|r| r.leads())
    }

    /// Returns whether this node leads a group that has other members.
    pub(crate) fn leads_others(&self) -> bool {
        let has_others = |r: &Running| r.group().members().nth(1).is_some();
        self.leads() && self.running().is_ok_and(|r| has_others(&r))
    }

    /// Sleeps for `interval`, and then for as long as `is_needed` is false. Raft's metrics must
    /// change whenever its result does. In an idle group, sleeps until its next heartbeat instead.
    pub(crate) async fn pause(&self, interval: Duration, is_needed: impl Fn(&Self) -> bool) {
        loop {
            let mut idle = self.client.idle.watch();
            if *idle.borrow_and_update() {
                // A missed heartbeat ends the idle period.
                let _ = tokio::time::timeout(MAX_IDLE_SILENCE * 2, idle.changed()).await;
            } else {
                tokio::time::sleep(interval).await;
            }
            let Ok(mut metrics) = self.running().map(|running| running.raft.metrics()) else {
                return;
            };
            metrics.mark_unchanged();
            if is_needed(self) || metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns whether a leader was recently confirmed by a quorum, in contact, or reported.
    pub(crate) fn has_leader(&self) -> bool {
        let alone = self.running().is_ok_and(|r| r.group().voters.len() == 1) && self.leads();
        let is_in_contact = self.age().is_some_and(|age| age < self.contact_timeout());
        alone || is_in_contact || !self.is_raft_member() && self.mirror.is_following(&self.me.node)
    }

    /// See [`crate::Consensus::age`].
    pub(crate) fn age(&self) -> Option<Duration> {
        let own = match self.running() {
            Ok(running) if self.leads() => self.since_quorum(&running),
            Ok(_) if self.is_raft_member() => self.role.last_contact_at().map(|at| at.elapsed()),
            _ => None,
        };
        own.into_iter().chain(self.mirror.age()).min()
    }

    /// Returns the time since a quorum acknowledged this leader. openraft's own metric stops
    /// advancing while nothing changes, as on a partitioned leader.
    fn since_quorum(&self, running: &Running) -> Option<Duration> {
        let voters = running.group().voters;
        let acks = lock(&self.client.acks);
        let others = voters.iter().filter(|p| p.node != self.me.node);
        let mut ago: Vec<Duration> = others
            .filter_map(|p| acks.get(&p.node).map(Instant::elapsed))
            .collect();
        ago.sort_unstable();
        // The number of other voters needed for a majority.
        match voters.len() / 2 {
            0 => Some(Duration::ZERO),
            more => ago.get(more - 1).copied(),
        }
    }

    /// Waits until a log index is applied locally, through Raft or the mirror.
    pub(crate) async fn wait_for_applied(&self, index: u64) {
        let (mut own, mut reported) = (
            self.ledger.watch_applied(),
            self.mirror.ledger.watch_applied(),
        );
        tokio::select! {
            _ = own.wait_for(|i| *i >= index) => {}
            _ = reported.wait_for(|i| *i >= index) => {}
        }
    }

    /// Like [`Self::wait_for_applied`], within the timeout of a write.
    pub(crate) async fn reached(&self, index: u64) -> Result<(), LedgerError> {
        self.mirror.hurry(index);
        let timeout = self.config.timeouts.write;
        let reached = tokio::time::timeout(timeout, self.wait_for_applied(index)).await;
        reached.map_err(|_| self.no_leader())
    }

    /// Returns the newest local ledger state, encoded.
    pub(crate) fn copy(&self) -> Result<Copy, StateError> {
        if self.mirror.ledger.applied() > self.ledger.applied() {
            return self.mirror.copy();
        }
        let running = self.running().ok();
        let group = self.group();
        let (applied, state) = match running {
            Some(running) => running.machine.state_now()?,
            None => (self.ledger.applied(), self.ledger.read().encode()?),
        };
        Ok(Copy {
            applied,
            state,
            group,
        })
    }

    /// Returns the update for a node outside the group, once the ledger changes or `wait` elapses.
    /// An idle group responds after each heartbeat instead, because that node distrusts an update
    /// that is 3 s old. Returns `None` if this node is not a member.
    pub(crate) async fn follower_update(
        &self,
        after: u64,
        wait: Duration,
        delta_for: Option<NodeId>,
    ) -> std::io::Result<Option<LedgerUpdate>> {
        let mut deadline = tokio::time::Instant::now() + wait;
        let mut idle = self.client.idle.watch();
        let mut applied = self.ledger.watch_applied();
        loop {
            let running = self.running().map_err(std::io::Error::other)?;
            let mut server = running.raft.server_metrics();
            server.mark_unchanged();
            let group = running.group();
            if !group.members().any(|p| p.node == self.me.node) {
                return Ok(None);
            }
            let age = self.age().unwrap_or(Duration::from_secs(3600));
            let now = *applied.borrow_and_update();
            let is_over = tokio::time::Instant::now() >= deadline || self.is_stopping();
            let max_age = self.contact_timeout();
            if now != after || is_over || age > max_age {
                let mut reported = since(&running, after, delta_for).await?;
                // An election may have ended meanwhile, and the next poll would not report it.
                reported.group = running.group();
                reported.age_ms = age.as_millis() as u64;
                return Ok(Some(reported));
            }
            let stale_at = tokio::time::Instant::now() + (max_age - age);
            tokio::select! {
                _ = applied.changed() => {}
                Ok(()) = idle.changed() => if *idle.borrow() {
                    deadline = tokio::time::Instant::now();
                },
                // A change of the leader or the members is also an update.
                changed = server.changed() => changed.map_err(std::io::Error::other)?,
                () = tokio::time::sleep_until(deadline.min(stale_at)) => {}
            }
            if running.group() != group {
                let mut reported = since(&running, after, delta_for).await?;
                reported.group = running.group();
                reported.age_ms = self.age().unwrap_or_default().as_millis() as u64;
                return Ok(Some(reported));
            }
        }
    }

    /// Returns whether this node may campaign.
    pub(crate) fn may_campaign(&self) -> bool {
        !self.role.unable.load(Ordering::Relaxed)
            && !self.role.stepping_down.load(Ordering::Relaxed)
            && self.check_free_space().is_ok()
    }
}
