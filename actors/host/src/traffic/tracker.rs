//! Follows a service's inbound connections from sample to sample, without any I/O.

use super::{HANG_TIMEOUT, Traffic};
use crate::proc::closed::Closed;
use crate::sockets::Connection;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// A keep-alive message or a TLS alert is shorter than this.
const MIN_RESPONSE_BYTES: u64 = 33;
/// A client waits once its request is this many milliseconds old.
const MIN_WAIT_MS: u64 = 200;
/// The order of a read and a write within this many milliseconds is unknown.
const TIMING_ERROR_MS: u64 = 20;
/// A proxy forwards a request within this many milliseconds.
const FORWARD_DELAY_MS: u64 = 100;
/// A server that notices that a client has left reacts within this time.
const REACTION_DELAY: Duration = Duration::from_secs(1);
/// The kernel reports a closed connection within this time, unless it drops the event.
const EVENT_DELAY: Duration = Duration::from_secs(2);
/// The period in which waiting clients and prompt responses are counted.
const RECENT: Duration = Duration::from_secs(5);

/// The local TCP port and the peer's address, or the inode of a Unix socket.
type Key = (Option<u16>, String);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The connection is this node's, directly or through a proxy.
    Own,
    Idle,
    /// A request and a response crossed at once. The client waits if the request came second, as it
    /// does after a TLS handshake or on a busy persistent connection.
    MayWait,
    Waits,
    /// The client gave up at this time.
    Abandoned(Duration),
    /// A waiting client's connection is no longer listed, but its socket still exists. This follows a
    /// reset, with which HAProxy ends a check, for as long as the server keeps the request.
    Unlisted,
}

struct Client {
    state: State,
    connection: Connection,
    seen_at: Duration,
}

/// What one sample has shown.
#[derive(Default)]
struct Round {
    at: Duration,
    waiting: u64,
    completed: u64,
    /// The connections that had a response after [`State::MayWait`].
    reused: BTreeSet<Key>,
    prompt: BTreeMap<u16, u64>,
}

pub(super) struct Tracker {
    pids: BTreeSet<i32>,
    node: BTreeSet<i32>,
    /// The local addresses of its listeners. They outlive its workers.
    addresses: BTreeSet<String>,
    clients: BTreeMap<Key, Client>,
    rounds: VecDeque<Round>,
    waited_since: Option<Duration>,
    events_lost_at: Option<Duration>,
}

impl Tracker {
    pub(super) fn new(pids: BTreeSet<i32>, node: i32) -> Self {
        Self {
            pids,
            node: [node].into(),
            addresses: BTreeSet::new(),
            clients: BTreeMap::new(),
            rounds: VecDeque::new(),
            waited_since: None,
            events_lost_at: None,
        }
    }

    /// Forgets the clients of a server that has died. Their connections end without a response.
    pub(super) fn forget_clients(&mut self) {
        self.clients.clear();
        self.rounds.clear();
    }

    /// Records that the sample at this time lacks some of the connections that have closed.
    pub(super) fn record_lost_events(&mut self, at: Duration) {
        self.events_lost_at = Some(at);
    }

    /// Takes the host's sockets, and the connections that have closed since the previous sample.
    pub(super) fn update(
        &mut self,
        at: Duration,
        all: &[Connection],
        closed: &[Closed],
    ) -> Traffic {
        let listeners = self.listeners(all);
        if listeners.is_empty() {
            self.forget_clients();
        }
        let mut round = Round {
            at,
            ..Round::default()
        };
        // The kernel lists no Unix connection that has not been accepted.
        let queues = listeners.iter().filter(|l| l.port().is_none());
        round.waiting = queues.map(|l| l.unread).sum();
        let own = self.own_ends(all);
        let running: BTreeSet<i32> = all.iter().flat_map(Connection::pids).collect();
        for connection in all
            .iter()
            .filter(|c| listeners.iter().any(|l| c.came_through(l)))
        {
            self.follow(
                connection,
                own.contains(connection.peer.as_str()),
                &mut round,
            );
        }
        for end in closed
            .iter()
            .filter(|c| listeners.iter().any(|l| l.port() == Some(c.port)))
        {
            let key = (Some(end.port), end.peer.clone());
            match self.clients.remove(&key) {
                Some(client) if client.was_killed(&running) => {}
                Some(client)
                    if client.state == State::Unlisted && client.connection.is_of(&running) =>
                {
                    round.completed += 1
                }
                Some(client) => client.count(key, end.bytes_sent, end.bytes_acked, &mut round),
                None if end.bytes_acked >= MIN_RESPONSE_BYTES && end.bytes_received > 1 => {
                    *round.prompt.entry(end.port).or_default() += 1;
                }
                None => {}
            }
        }
        self.expire(&running, &mut round);
        self.rounds.push_back(round);
        self.summary(at)
    }

    /// Handles the connections that have left the list without an event.
    fn expire(&mut self, running: &BTreeSet<i32>, round: &mut Round) {
        let lost_at = self.events_lost_at;
        self.clients.retain(|(port, _), client| {
            if round.at <= client.seen_at + port.map_or(Duration::ZERO, |_| EVENT_DELAY) {
                return true;
            }
            let has_waited = matches!(client.state, State::Waits | State::Unlisted);
            if has_waited && port.is_some() && lost_at.is_none_or(|at| at < client.seen_at) {
                client.state = State::Unlisted;
                return round.at <= client.seen_at + HANG_TIMEOUT;
            }
            let was_served = has_waited || port.is_none() && client.has_lingered();
            round.completed += u64::from(was_served && !client.was_killed(running));
            false
        });
    }

    /// Beside a TCP port, a Unix socket without a queue is taken for a control socket.
    fn listeners<'a>(&mut self, all: &'a [Connection]) -> Vec<&'a Connection> {
        let listening = || all.iter().filter(|c| c.is_listening);
        let own: Vec<_> = listening().filter(|c| c.is_of(&self.pids)).collect();
        let has_port = own.iter().any(|c| c.port().is_some());
        let serving = own
            .iter()
            .filter(|c| c.port().is_some() || !has_port || c.unread > 0);
        self.addresses.extend(serving.map(|c| c.local.clone()));
        listening()
            .filter(|c| self.addresses.contains(&c.local))
            .collect()
    }

    /// Returns the local addresses of the node's connections, and of those that a proxy opened for them.
    fn own_ends<'a>(&self, all: &'a [Connection]) -> BTreeSet<&'a str> {
        let direct = all.iter().filter(|c| c.is_of(&self.node));
        let mut ends: BTreeSet<&str> = direct.map(|c| c.local.as_str()).collect();
        let is_pending = |c: &&Connection| ends.contains(c.peer.as_str()) && c.bytes_received > 0;
        let pending: Vec<&Connection> = all.iter().filter(is_pending).collect();
        for request in pending {
            let proxy: BTreeSet<i32> = request.proxy_pids().collect();
            let delay = |c: &&Connection| c.sent_ago.abs_diff(request.received_ago);
            let sent = all
                .iter()
                .filter(|c| c.is_of(&proxy) && c.bytes_sent > 0 && c.local != request.local);
            let forwarded = sent
                .min_by_key(delay)
                .filter(|c| delay(c) <= FORWARD_DELAY_MS);
            ends.extend(forwarded.map(|c| c.local.as_str()));
        }
        ends
    }

    fn follow(&mut self, now: &Connection, is_own: bool, round: &mut Round) {
        let key = match now.port() {
            Some(port) => (Some(port), now.peer.clone()),
            None => (None, now.local.clone()),
        };
        let before = self.clients.remove(&key);
        let mut state = match before.as_ref().map(|client| client.state) {
            _ if is_own => State::Own,
            Some(state @ (State::Own | State::Abandoned(_))) if now.is_half_closed => state,
            _ => state_of(now, round.at),
        };
        if let Some(before) = before {
            before.count(key.clone(), now.bytes_sent, now.bytes_acked, round);
            // A response that is still in transit counts once it is acknowledged.
            let is_in_transit = now.unacked > 0 && now.bytes_acked == before.connection.bytes_acked;
            if is_in_transit && state == State::Idle {
                state = before.state;
            }
        }
        round.waiting += u64::from(matches!(state, State::Waits | State::MayWait));
        let (connection, seen_at) = (now.clone(), round.at);
        self.clients.insert(
            key,
            Client {
                state,
                connection,
                seen_at,
            },
        );
    }

    fn summary(&mut self, at: Duration) -> Traffic {
        let mut traffic = Traffic::default();
        for round in self.rounds.iter().filter(|round| at < round.at + RECENT) {
            traffic.waiting = traffic.waiting.max(round.waiting);
            for (port, count) in &round.prompt {
                *traffic.prompt.entry(*port).or_default() += count;
            }
        }
        // Once no client waits, earlier responses say nothing about the next fault.
        self.waited_since = (traffic.waiting > 0).then(|| self.waited_since.unwrap_or(at));
        self.rounds.retain(|round| at <= round.at + HANG_TIMEOUT);
        let Some(since) = self.waited_since else {
            traffic.period = at.min(RECENT);
            return traffic;
        };
        let rounds = || self.rounds.iter().filter(|round| round.at >= since);
        // A single persistent connection may be a monitor's.
        let reused: BTreeSet<&Key> = rounds().flat_map(|round| &round.reused).collect();
        let reused = if reused.len() > 1 { reused.len() } else { 0 };
        traffic.completed = rounds().map(|round| round.completed).sum::<u64>() + reused as u64;
        traffic.period = at.saturating_sub(since).min(HANG_TIMEOUT);
        traffic
    }
}

fn state_of(c: &Connection, at: Duration) -> State {
    if c.is_half_closed {
        State::Abandoned(at)
    } else if c.port().is_none() {
        // A Unix socket has no counters.
        State::Waits
    } else if c.bytes_received == 0 || c.received_ago < MIN_WAIT_MS {
        State::Idle
    } else if c.bytes_sent == 0 || c.unread > 0 || c.sent_ago > c.received_ago + TIMING_ERROR_MS {
        State::Waits
    } else if c.sent_ago.abs_diff(c.received_ago) <= TIMING_ERROR_MS
        && Duration::from_millis(c.received_ago) < HANG_TIMEOUT
    {
        State::MayWait
    } else {
        State::Idle
    }
}

impl Client {
    /// Counts a response if the connection's newer counters show one. A client that has left
    /// acknowledges nothing.
    fn count(&self, key: Key, sent: u64, acked: u64, round: &mut Round) {
        let is_delivered = acked >= self.connection.bytes_acked + MIN_RESPONSE_BYTES;
        let is_sent = sent >= self.connection.bytes_sent + MIN_RESPONSE_BYTES;
        match self.state {
            State::Waits | State::Unlisted if is_delivered => round.completed += 1,
            State::MayWait if is_delivered => round.reused.extend([key]),
            _ if is_sent && self.has_lingered() => round.completed += 1,
            _ => {}
        }
    }

    /// Returns whether the server kept the request although its client had left, so that a response
    /// is finished work and no reaction to that.
    fn has_lingered(&self) -> bool {
        matches!(self.state, State::Abandoned(at) if self.seen_at >= at + REACTION_DELAY)
    }

    /// Returns whether its worker exited in a request that was overdue. A master ends such workers.
    fn was_killed(&self, running: &BTreeSet<i32>) -> bool {
        let c = &self.connection;
        let is_overdue =
            c.port().is_none() || Duration::from_millis(c.received_ago) >= HANG_TIMEOUT;
        is_overdue && !c.processes.is_empty() && !c.is_of(running)
    }
}
