//! The session table.

use crate::frame_filter::Flow;
use crate::halves::Shutdown;
use crate::message::Request;
use hale_model::{Digest, NodeId};
use ractor::ActorRef;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore, watch};

/// The maximum number of sessions per peer. Besides the active one, there may be duplicates from a
/// simultaneous open and sessions whose end has not been detected.
const MAX_SESSIONS_PER_PEER: usize = 4;

/// The lifecycle of a session.
#[derive(Clone)]
pub(crate) enum State {
    Opening,
    /// The peer's actor accepts requests.
    Ready(ActorRef<Request>),
    Ended,
}

/// One session with one peer.
pub(crate) struct Session {
    pub(crate) serial: u64,
    /// The peer, authenticated by the transport.
    pub(crate) peer: NodeId,
    /// A secret of the two ends, which every request must carry.
    pub(crate) ticket: Digest,
    pub(crate) flow: Arc<Flow>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) state: watch::Sender<State>,
    /// Limits the peer's concurrent requests.
    pub(crate) permits: Arc<Semaphore>,
    /// The number of outgoing requests that await a response.
    waiting: AtomicUsize,
    used: Mutex<Instant>,
}

impl Session {
    pub(crate) fn ready(&self) -> Option<ActorRef<Request>> {
        match &*self.state.borrow() {
            State::Ready(actor) => Some(actor.clone()),
            State::Opening | State::Ended => None,
        }
    }

    fn is_opening(&self) -> bool {
        matches!(*self.state.borrow(), State::Opening)
    }

    /// Resets the idle timer.
    pub(crate) fn touch(&self) {
        *hale_model::sync::lock(&self.used) = Instant::now();
    }

    /// Returns the time since the last request.
    pub(crate) fn unused(&self) -> Duration {
        hale_model::sync::lock(&self.used).elapsed()
    }

    fn is_idle(&self) -> bool {
        self.ready().is_some()
            && self.waiting.load(Ordering::Relaxed) == 0
            && self.flow.outstanding() == 0
    }

    /// Counts an outgoing request as pending until the guard is dropped.
    pub(crate) fn wait(&self) -> Waiting<'_> {
        self.touch();
        self.waiting.fetch_add(1, Ordering::Relaxed);
        Waiting(self)
    }
}

/// The guard for a pending outgoing request.
pub(crate) struct Waiting<'a>(&'a Session);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
        self.0.touch();
    }
}

/// The state shared by all outgoing requests to one peer.
pub(crate) struct Peer {
    /// Ensures that only one session is opened at a time.
    pub(crate) open_lock: tokio::sync::Mutex<()>,
    /// Limits concurrent requests.
    pub(crate) permits: Semaphore,
}

/// The session limit is reached.
#[derive(Debug)]
pub(crate) struct Full;

/// The reason for closing a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stale {
    /// The idle timeout elapsed.
    Idle,
    /// The session did not become ready, or the peer does not read.
    Stuck,
}

/// All sessions of a node.
#[derive(Default)]
pub(crate) struct Table {
    next: u64,
    sessions: BTreeMap<u64, Arc<Session>>,
    peers: BTreeMap<NodeId, Arc<Peer>>,
    filled: Arc<Notify>,
}

impl Table {
    /// If the table is empty, returns a notifier that fires when a session or a peer is added.
    pub(crate) fn if_empty(&self) -> Option<Arc<Notify>> {
        (self.sessions.is_empty() && self.peers.is_empty()).then(|| Arc::clone(&self.filled))
    }

    pub(crate) fn len(&self) -> usize {
        self.sessions.len()
    }

    pub(crate) fn get(&self, serial: u64) -> Option<Arc<Session>> {
        self.sessions.get(&serial).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Session>> {
        self.sessions.values().cloned().collect()
    }

    /// Returns the newest ready session with a peer.
    pub(crate) fn ready(&self, peer: &NodeId) -> Option<Arc<Session>> {
        self.newest(peer, |s| s.ready().is_some())
    }

    /// Returns the newest session with a peer that may become ready.
    pub(crate) fn opening(&self, peer: &NodeId) -> Option<Arc<Session>> {
        self.newest(peer, Session::is_opening)
    }

    fn newest(&self, peer: &NodeId, predicate: impl Fn(&Session) -> bool) -> Option<Arc<Session>> {
        let mut newest_first = self.sessions.values().rev();
        newest_first
            .find(|s| s.peer == *peer && predicate(s))
            .cloned()
    }

    /// Returns the session with this ticket.
    pub(crate) fn by_ticket(&self, ticket: &[u8; 32]) -> Option<Arc<Session>> {
        let mut all = self.sessions.values();
        all.find(|s| s.ticket.as_bytes() == ticket).cloned()
    }

    /// Creates a session that allows `permits` concurrent incoming requests. At the limit, also
    /// evicts and returns the least recently used idle session, which the caller must close.
    pub(crate) fn insert(
        &mut self,
        peer: NodeId,
        ticket: Digest,
        (limit, permits): (usize, usize),
    ) -> Result<(Arc<Session>, Option<Arc<Session>>), Full> {
        let of_peer = self.sessions.values().filter(|s| s.peer == peer).count();
        if of_peer >= MAX_SESSIONS_PER_PEER {
            return Err(Full);
        }
        let evicted = if self.len() < limit {
            None
        } else {
            let idle = self.sessions.values().filter(|s| s.is_idle());
            Some(idle.max_by_key(|s| s.unused()).cloned().ok_or(Full)?)
        };
        if let Some(old) = &evicted {
            self.sessions.remove(&old.serial);
        }
        self.next += 1;
        self.filled.notify_one();
        let session = Arc::new(Session {
            serial: self.next,
            peer,
            ticket,
            flow: Arc::default(),
            shutdown: Arc::default(),
            state: watch::Sender::new(State::Opening),
            permits: Arc::new(Semaphore::new(permits)),
            waiting: AtomicUsize::new(0),
            used: Mutex::new(Instant::now()),
        });
        self.sessions.insert(session.serial, session.clone());
        Ok((session, evicted))
    }

    pub(crate) fn remove(&mut self, serial: u64) -> Option<Arc<Session>> {
        self.sessions.remove(&serial)
    }

    /// Returns a peer's state, creating it if needed.
    pub(crate) fn peer(&mut self, node: NodeId, permits: usize) -> Arc<Peer> {
        self.filled.notify_one();
        let fresh = || {
            Arc::new(Peer {
                open_lock: tokio::sync::Mutex::default(),
                permits: Semaphore::new(permits),
            })
        };
        self.peers.entry(node).or_insert_with(fresh).clone()
    }

    /// Removes peers without a request in progress.
    pub(crate) fn sweep_peers(&mut self) {
        self.peers.retain(|_, peer| Arc::strong_count(peer) > 1);
    }

    /// Returns the sessions that are idle, not ready in time, or stuck.
    pub(crate) fn stale(
        &self,
        idle: Duration,
        opening: Duration,
        unsent: u64,
    ) -> Vec<(Arc<Session>, Stale)> {
        let why = |s: &Session| {
            if s.is_opening() {
                (s.unused() >= opening).then_some(Stale::Stuck)
            } else if s.flow.unsent() > unsent {
                Some(Stale::Stuck)
            } else {
                // A peer cannot keep a session open by leaving its responses unread.
                let is_idle = s.is_idle() || s.flow.outstanding() > 0 && s.unused() >= 2 * idle;
                (is_idle && s.unused() >= idle).then_some(Stale::Idle)
            }
        };
        let all = self.sessions.values();
        all.filter_map(|s| why(s).map(|why| (s.clone(), why)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(n: u8) -> NodeId {
        NodeId::from_bytes([n; 32])
    }

    fn ticket(n: u8) -> Digest {
        Digest::of(&[n])
    }

    #[test]
    fn sessions_per_peer_are_limited() {
        let mut table = Table::default();
        for n in 0..MAX_SESSIONS_PER_PEER {
            assert!(table.insert(node(1), ticket(n as u8), (64, 1)).is_ok());
        }
        assert!(table.insert(node(1), ticket(99), (64, 1)).is_err());
        assert!(table.insert(node(2), ticket(100), (64, 1)).is_ok());
    }

    #[test]
    fn only_idle_sessions_are_evicted() {
        let mut table = Table::default();
        let (first, _) = table.insert(node(1), ticket(1), (1, 1)).unwrap();
        assert!(table.insert(node(2), ticket(2), (1, 1)).is_err());
        table.remove(first.serial);
        assert!(table.insert(node(2), ticket(2), (1, 1)).is_ok());
        assert_eq!(table.len(), 1);
    }

    #[test]
    fn a_ticket_identifies_its_session() {
        let mut table = Table::default();
        let (first, _) = table.insert(node(1), ticket(1), (64, 1)).unwrap();
        let (second, _) = table.insert(node(2), ticket(2), (64, 1)).unwrap();
        let found = |t: u8| table.by_ticket(ticket(t).as_bytes()).map(|s| s.serial);
        assert_eq!(
            (found(1), found(2), found(3)),
            (Some(first.serial), Some(second.serial), None)
        );
    }

    #[test]
    fn a_session_that_never_becomes_ready_is_stale() {
        let mut table = Table::default();
        table.insert(node(1), ticket(1), (64, 1)).unwrap();
        let (long, none) = (Duration::from_secs(3600), Duration::ZERO);
        assert!(table.stale(long, long, 128).is_empty());
        let stale = table.stale(long, none, 128);
        assert!(matches!(stale[..], [(_, Stale::Stuck)]));
    }
}
