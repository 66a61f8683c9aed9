//! Slows the heartbeats of a group that has nothing to do.
//!
//! The leader then sends [`Request::Idle`] in place of Raft's heartbeats, and a member that accepts
//! it does not campaign. The group stays idle only while every member accepts, which an older
//! release never does. Any sign that the leader is needed and missing wakes it: an unanswered
//! request, a pre-vote, or a missed idle heartbeat. Woken voters give the leader as long to respond
//! as they wait for a late heartbeat, so a write meets no longer a failover than in a busy group.
//!
//! Safety does not depend on this module: no read or write relies on a leader's lease.

use crate::context::{Context, Running};
use crate::network::{Reply, Request, RpcFailure};
use crate::types::{LogId, Peer};
use hale_model::NodeId;
use hale_model::sync::lock;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The interval of idle heartbeats. It must stay below the 5 s for which a node outside the group
/// waits for a member's next update.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(4);
/// The longest time without contact between the leader and a member of a healthy, idle group.
pub const MAX_IDLE_SILENCE: Duration = Duration::from_secs(5);
/// How long a request to the leader may remain unanswered before the voters are woken.
const WAKE_DELAY: Duration = Duration::from_millis(50);
/// The minimum time between two wake-up calls for unanswered requests.
const CALL_INTERVAL: Duration = Duration::from_secs(1);

/// Whether this node considers the group idle. Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct Idle(Arc<State>);

#[derive(Default)]
struct State {
    is_idle: watch::Sender<bool>,
    heartbeat_at: Mutex<Option<Instant>>,
    woken_at: Mutex<Option<Instant>>,
    called_at: Mutex<Option<Instant>>,
}

impl Idle {
    pub(crate) fn is_idle(&self) -> bool {
        *self.0.is_idle.borrow()
    }

    /// Returns a receiver that also sees each idle heartbeat as a change, so that periodic tasks
    /// can share its wake-up.
    pub(crate) fn watch(&self) -> watch::Receiver<bool> {
        self.0.is_idle.subscribe()
    }

    /// Starts or continues an idle period.
    pub(crate) fn enter(&self) {
        (self.0.is_idle).send_if_modified(|is_idle| !std::mem::replace(is_idle, true));
    }

    /// Records an idle heartbeat that this node has accepted, or that all members have.
    pub(crate) fn record_heartbeat(&self) {
        *lock(&self.0.heartbeat_at) = Some(Instant::now());
        self.0.is_idle.send_if_modified(|is_idle| *is_idle);
    }

    /// Returns whether the last idle heartbeat still explains a silence, also just after a wake-up.
    pub(crate) fn excuses_silence(&self) -> bool {
        lock(&self.0.heartbeat_at).is_some_and(|at| at.elapsed() < MAX_IDLE_SILENCE)
    }

    /// Records Raft traffic. Returns whether the group was idle.
    pub(crate) fn leave(&self) -> bool {
        self.0.is_idle.send_if_modified(std::mem::take)
    }

    /// Returns when [`Context::wake`] last ended an idle period.
    pub(crate) fn woken_at(&self) -> Option<Instant> {
        *lock(&self.0.woken_at)
    }
}

impl Context {
    /// Ends an idle period on this node and on the other voters. Returns whether there was one.
    pub(crate) fn wake(&self) -> bool {
        let idle = &self.client.idle;
        if !idle.is_idle() {
            return false;
        }
        // Set first: the election timer reads it as soon as the flag changes.
        *lock(&idle.0.woken_at) = Some(Instant::now());
        idle.leave();
        for voter in self.other_voters() {
            let (client, timeout) = (self.client.clone(), self.timeouts().election_max);
            // A voter that misses this is woken by a heartbeat or a pre-vote.
            tokio::spawn(async move {
                let request = Request::Wake;
                client.ask(&voter, &request, timeout).await
            });
        }
        true
    }

    /// Returns when the leader's lease on a woken node began: one heartbeat before the wake-up.
    pub(crate) fn woken_lease_start(&self) -> Option<Instant> {
        let woken_at = self.client.idle.woken_at()?;
        woken_at.checked_sub(self.config.timeouts.heartbeat)
    }

    /// Returns whether the leader counts as present although no recent heartbeat shows it.
    pub(crate) fn has_idle_lease(&self) -> bool {
        let lease = self.timeouts().election_max;
        self.client.idle.is_idle()
            || (self.woken_lease_start()).is_some_and(|at| at.elapsed() < lease)
    }

    /// Accepts an idle heartbeat from the leader if this node has applied the same entries.
    pub(crate) fn serve_idle(&self, running: &Running, from: &NodeId, last: LogId) -> Reply {
        let (leader, applied) = {
            let metrics = running.raft.metrics();
            let m = metrics.borrow();
            (m.current_leader, m.last_applied)
        };
        if leader != Some(from.raft_id()) || applied != Some(last) {
            return Reply::Unable("this node is not in step with the sender".into());
        }
        self.role.record_leader_contact();
        self.client.idle.enter();
        self.client.idle.record_heartbeat();
        Reply::Taken
    }

    /// Sends a request to the leader, and wakes the voters if it fails or takes long. Returns
    /// `None` if the leader changes first, because the former one may never respond.
    pub(crate) async fn call_leader(
        &self,
        leader: &Peer,
        request: &Request,
        timeout: Duration,
    ) -> Option<Result<Reply, RpcFailure>> {
        let replaced = async {
            tokio::time::sleep(WAKE_DELAY).await;
            self.call_voters(&leader.node);
            self.leader_is_not(&leader.node).await;
        };
        let response = tokio::select! {
            response = self.client.ask(leader, request, timeout) => response,
            () = replaced => return None,
        };
        if response.is_err() {
            self.call_voters(&leader.node);
        }
        Some(response)
    }

    /// Wakes the voters. A node outside the Raft group does not know whether they are idle, so it
    /// calls them in turn until one responds, which wakes the others.
    fn call_voters(&self, leader: &NodeId) {
        if self.wake() || self.is_raft_member() {
            return;
        }
        let mut called_at = lock(&self.client.idle.0.called_at);
        if called_at.is_some_and(|at| at.elapsed() < CALL_INTERVAL) {
            return;
        }
        *called_at = Some(Instant::now());
        let voters: Vec<Peer> = self.other_voters().filter(|p| p.node != *leader).collect();
        let (client, timeout) = (self.client.clone(), self.timeouts().request);
        tokio::spawn(async move {
            for voter in &voters {
                let called = client.ask(voter, &Request::Wake, timeout);
                if called.await.is_ok() {
                    break;
                }
            }
        });
    }

    pub(crate) fn other_voters(&self) -> impl Iterator<Item = Peer> {
        let voters = self.group().voters.into_iter();
        voters.filter(|p| p.node != self.me.node)
    }
}
