//! Simulates gossip deterministically, using the real membership state machines in virtual time.
//!
//! The network delays and drops packets. Full state exchanges use streams and are not dropped.

use crate::queue::Queue;
use crate::rng::Rng;
use hale_membership::{
    Contact, Effect, Event, Member, Membership, MembershipError, Profile, Settings, State, Tuning,
};
use hale_model::{HostName, Keypair, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// The minimum and maximum packet latency.
const DELAY_MS: (u64, u64) = (1, 21);
/// The maximum initial uptime in a formed cluster. Random uptimes stagger the nodes' timers.
const MAX_UPTIME_MS: u64 = 30_000;
/// The interval at which `run_until` evaluates its condition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// An input to a node.
enum Input {
    Packet {
        from: usize,
        to: usize,
        bytes: Vec<u8>,
    },
    /// One direction of a full state exchange.
    Everything { to: usize, bytes: Vec<u8> },
    /// The node's timer.
    Wake(usize),
}

/// A membership change that a node observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Heard {
    /// The virtual time.
    pub at: Duration,
    /// The observer.
    pub by: usize,
    /// The node whose state changed.
    pub of: usize,
    /// Whether that node is now considered alive.
    pub up: bool,
}

/// Cumulative traffic counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Traffic {
    /// The number of datagrams, including lost ones.
    pub packets: u64,
    /// Their bytes, without the headers of QUIC, UDP and IP.
    pub bytes: u64,
    /// The number of bidirectional full state exchanges.
    pub exchanges: u64,
}

/// The simulated nodes, network and clock.
pub struct Cluster {
    now: Duration,
    nodes: Vec<Option<Membership>>,
    /// When each node was started.
    started: Vec<Duration>,
    /// The next timer of each node.
    wakes: Vec<Option<Duration>>,
    contacts: Vec<Contact>,
    keys: Vec<Keypair>,
    indices: BTreeMap<NodeId, usize>,
    roster: Arc<BTreeSet<NodeId>>,
    queue: Queue<Duration, Input>,
    rng: Rng,
    /// The wall clock at virtual time 0, in milliseconds since the epoch. It applies to nodes that
    /// start afterwards.
    pub clock_ms: u64,
    /// The packet loss rate.
    pub loss_percent: u64,
    /// The blocked links, as pairs of sender and receiver.
    pub cut: BTreeSet<(usize, usize)>,
    /// The membership changes observed so far.
    pub heard: Vec<Heard>,
    traffic: Traffic,
    trace: u64,
}

impl Cluster {
    /// Creates a roster of `size` nodes, none of which is running.
    pub fn new(size: usize, seed: u64, loss_percent: u64) -> Self {
        let key = |n: usize| {
            let mut seed = [1; 32];
            seed[..8].copy_from_slice(&(n as u64).to_le_bytes());
            Keypair::from_seed(&seed)
        };
        let keys: Vec<_> = (0..size).map(key).collect();
        let contact = |(n, key): (usize, &Keypair)| Contact {
            node: key.node_id(),
            addr: SocketAddr::from((Ipv4Addr::from_bits(0x0a00_0000 + n as u32), 7701)),
        };
        let contacts: Vec<_> = keys.iter().enumerate().map(contact).collect();
        let nodes = contacts.iter().map(|c| c.node);
        Self {
            now: Duration::ZERO,
            nodes: (0..size).map(|_| None).collect(),
            started: vec![Duration::ZERO; size],
            wakes: vec![None; size],
            indices: nodes.clone().zip(0..).collect(),
            roster: Arc::new(nodes.collect()),
            contacts,
            keys,
            queue: Queue::new(),
            rng: Rng::new(seed),
            clock_ms: 1_780_000_000_000,
            loss_percent,
            cut: BTreeSet::new(),
            heard: vec![],
            traffic: Traffic::default(),
            trace: 0,
        }
    }

    /// Creates a cluster whose first `alive` nodes are running and already know each other.
    ///
    /// # Errors
    /// Fails if a node cannot be created.
    pub fn formed(size: usize, alive: usize, seed: u64) -> Result<Self, MembershipError> {
        let mut cluster = Self::new(size, seed, 0);
        cluster.now = Duration::from_millis(MAX_UPTIME_MS);
        let mut nodes = vec![];
        for n in 0..alive.min(size) {
            cluster.started[n] = Duration::from_millis(cluster.rng.within(0, MAX_UPTIME_MS));
            nodes.push(cluster.create_node(n)?);
        }
        Membership::acquaint(&mut nodes);
        for (n, node) in nodes.into_iter().enumerate() {
            cluster.nodes[n] = Some(node);
            let wake = cluster.now + Duration::from_millis(cluster.rng.within(0, 1_000));
            cluster.wake(n, wake);
        }
        Ok(cluster)
    }

    /// Returns a node's key.
    pub fn key(&self, n: usize) -> &Keypair {
        &self.keys[n]
    }

    /// Returns a node's ID and address.
    pub fn contact(&self, n: usize) -> Contact {
        self.contacts[n]
    }

    /// Returns the profile that a node advertises.
    pub fn profile(n: usize) -> Option<Profile> {
        Some(Profile {
            host: HostName::new(format!("host-{n}")).ok()?,
            zone: format!("zone-{}", n % 3),
            version: "1.0.0".into(),
            http: Some(format!("10.0.0.{n}:7700")),
            tags: [("service".to_owned(), "postgresql".to_owned())].into(),
            chain: None,
        })
    }

    /// Returns the virtual time.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Returns the traffic so far.
    pub fn traffic(&self) -> Traffic {
        self.traffic
    }

    /// Returns a hash of the packet trace, for checking determinism.
    pub fn trace(&self) -> u64 {
        self.trace
    }

    /// Returns a seeded random number below `n`.
    pub fn random(&mut self, n: u64) -> u64 {
        self.rng.within(0, n)
    }

    /// Returns the state machine of a running node.
    pub fn node(&self, n: usize) -> Option<&Membership> {
        self.nodes.get(n)?.as_ref()
    }

    /// Returns the indices of the running nodes.
    pub fn running(&self) -> impl Iterator<Item = usize> {
        let nodes = self.nodes.iter().enumerate();
        nodes.filter(|(_, node)| node.is_some()).map(|(n, _)| n)
    }

    fn create_node(&mut self, n: usize) -> Result<Membership, MembershipError> {
        let roster = Arc::clone(&self.roster);
        let settings = Settings {
            key: self.keys[n].clone(),
            addr: self.contacts[n].addr,
            started_ms: self.clock_ms + self.started[n].as_millis() as u64,
            seed: self.rng.bits(),
            admit: Arc::new(move |node| roster.contains(node)),
            tuning: Tuning::default(),
        };
        let profile = Self::profile(n).ok_or(MembershipError::ProfileTooLarge { bytes: 0 })?;
        Membership::new(settings, &profile)
    }

    /// Starts a node, which joins through the seeds.
    ///
    /// # Errors
    /// Fails if the node cannot be created.
    pub fn start(&mut self, n: usize, seeds: &[usize]) -> Result<(), MembershipError> {
        self.started[n] = self.now;
        self.nodes[n] = Some(self.create_node(n)?);
        let seeds = seeds.iter().map(|s| self.contacts[*s]).collect();
        self.give(n, Event::Join(seeds));
        Ok(())
    }

    /// Stops a node without notice.
    pub fn kill(&mut self, n: usize) {
        self.nodes[n] = None;
    }

    /// Delivers an event to a node.
    pub fn give(&mut self, n: usize, event: Event) {
        let local = self.now.saturating_sub(self.started[n]);
        let Some(node) = &mut self.nodes[n] else {
            return;
        };
        let effects = node.on(local, event);
        let next = node.next_deadline().map(|at| at + self.started[n]);
        for effect in effects {
            self.perform(n, effect);
        }
        if let Some(next) = next {
            self.wake(n, next);
        }
    }

    /// Sets a node's timer, unless an earlier one is set.
    fn wake(&mut self, n: usize, at: Duration) {
        let at = at.max(self.now);
        if self.wakes[n].is_none_or(|sooner| at < sooner) {
            self.wakes[n] = Some(at);
            self.queue.push(at, Input::Wake(n));
        }
    }

    fn index_of(&self, contact: Contact) -> Option<usize> {
        self.indices.get(&contact.node).copied()
    }

    fn record_change(&mut self, by: usize, of: Contact, up: bool) {
        if let Some(of) = self.index_of(of) {
            let at = self.now;
            self.heard.push(Heard { at, by, of, up });
        }
    }

    fn perform(&mut self, n: usize, effect: Effect) {
        let delay = Duration::from_millis(self.rng.within(DELAY_MS.0, DELAY_MS.1));
        match effect {
            Effect::Send { to, bytes } => {
                self.traffic.packets += 1;
                self.traffic.bytes += bytes.len() as u64;
                let is_lost = self.rng.within(0, 100) < self.loss_percent;
                let Some(to) = self.index_of(to) else { return };
                self.hash([self.now.as_nanos() as u64, n as u64, to as u64]);
                self.hash([bytes.len() as u64, u64::from(is_lost), 0]);
                if !is_lost && !self.cut.contains(&(n, to)) {
                    let from = n;
                    self.queue
                        .push(self.now + delay, Input::Packet { from, to, bytes });
                }
            }
            Effect::Exchange { with } => {
                let Some(with) = self.index_of(with) else {
                    return;
                };
                let of = |n: usize| self.nodes[n].as_ref().and_then(|n| n.everything().ok());
                let (Some(mine), Some(theirs)) = (of(n), of(with)) else {
                    return;
                };
                if self.cut.contains(&(n, with)) || self.cut.contains(&(with, n)) {
                    return;
                }
                self.traffic.exchanges += 1;
                for (to, bytes) in [(with, mine), (n, theirs)] {
                    self.queue
                        .push(self.now + delay, Input::Everything { to, bytes });
                }
            }
            Effect::Up(contact) => self.record_change(n, contact, true),
            Effect::Down(contact) => self.record_change(n, contact, false),
            Effect::Rejoined { .. } => {}
        }
    }

    /// Adds words to the trace hash, using FNV-1a (Fowler, Noll, Vo).
    fn hash(&mut self, words: [u64; 3]) {
        for word in words {
            self.trace = (self.trace ^ word).wrapping_mul(0x0100_0000_01b3);
        }
    }

    /// Advances the simulation by `duration`.
    pub fn run(&mut self, duration: Duration) {
        self.run_until(duration, |_| false);
    }

    /// Advances the simulation until a condition holds or `duration` has passed. Returns whether
    /// the condition holds.
    pub fn run_until(&mut self, duration: Duration, until: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + duration;
        let mut polled_at = None;
        loop {
            // Thousands of events can share an instant, so do not evaluate the condition for each.
            if polled_at.is_none_or(|before| self.now >= before + POLL_INTERVAL) {
                polled_at = Some(self.now);
                if until(self) {
                    return true;
                }
            }
            let Some((at, input)) = self.queue.pop_until(end) else {
                self.now = end;
                return until(self);
            };
            self.now = at;
            match input {
                Input::Packet { from, to, bytes } => {
                    let from = self.contacts[from].node;
                    self.give(to, Event::Packet { from, bytes });
                }
                Input::Everything { to, bytes } => self.give(to, Event::Everything(bytes)),
                Input::Wake(n) if self.wakes[n] == Some(at) => {
                    self.wakes[n] = None;
                    self.give(n, Event::Tick);
                }
                Input::Wake(_) => {}
            }
        }
    }

    /// Returns the recipient and payload of a packet in flight from node `n`.
    pub fn packet_from(&self, n: usize) -> Option<(usize, Vec<u8>)> {
        self.queue.iter().find_map(|input| match input {
            Input::Packet { from, to, bytes } if *from == n => Some((*to, bytes.clone())),
            _ => None,
        })
    }

    /// Returns a node's member list, which includes the node itself.
    pub fn view(&self, n: usize) -> Vec<Member> {
        self.node(n).map(Membership::members).unwrap_or_default()
    }

    /// Returns the number of members that a node considers alive.
    pub fn alive(&self, n: usize) -> usize {
        let view = self.view(n);
        view.iter().filter(|m| m.state != State::Down).count()
    }

    /// Returns whether every running node considers exactly `alive` members alive.
    pub fn all_see(&self, alive: usize) -> bool {
        self.running().all(|n| self.alive(n) == alive)
    }
}
