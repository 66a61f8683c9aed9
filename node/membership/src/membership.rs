//! The membership state machine, which owns foca and its timers.

mod claims;
mod exchange;
mod outgoing;
mod preformed;
mod probes;
#[cfg(test)]
mod tests;

use crate::MembershipError;
use crate::codec::{self, WireCodec};
use crate::health::Health;
use crate::identity::{Contact, Id};
use crate::neighbors::Neighbors;
use crate::profile::{Announcement, Profile, Profiles};
use crate::rng::SplitMix;
use crate::timers::{Alarm, Timers};
use crate::tuning::Tuning;
use foca::{AccumulatingRuntime, Foca, OwnedNotification};
use hale_model::{Keypair, NodeId};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The largest packet, in bytes; with the transport's first byte it fits one QUIC datagram.
pub const MAX_PACKET_BYTES: usize = 1149;
/// The initial and maximum delay between announcements to the seeds while no member is known.
const SEED_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));
/// The approximate number of members that contact a node after it is declared down.
const DOWN_CHECK_FANOUT: usize = 8;
/// The interval and fan-out of announcements while a rejoin has had no response.
const REJOIN: (Duration, usize) = (Duration::from_secs(1), 3);
const MAX_SEEDS: usize = 64;
/// The time within which a new member normally reaches every node's roster. Gossip can be faster.
const ROSTER_LAG: Duration = Duration::from_secs(3);
/// The maximum number of packets that wait for the roster.
const MAX_REPLAYS: usize = 64;

/// Returns whether a node is on the roster and may therefore appear in gossip.
pub type Admit = Arc<dyn Fn(&NodeId) -> bool + Send + Sync>;

/// The configuration of a [`Membership`].
#[derive(Clone)]
pub struct Settings {
    /// The node's key: it signs the profile.
    pub key: Keypair,
    /// This node's advertised address.
    pub addr: SocketAddr,
    /// This node's start time in Unix milliseconds, which supersedes gossip about earlier starts.
    /// Peers reject a value beyond their [`latest_life`].
    pub started_ms: u64,
    /// The random seed for choosing probe targets.
    pub seed: u64,
    /// The roster check.
    pub admit: Admit,
    /// The timing parameters.
    pub tuning: Tuning,
}

/// An input to the state machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// Time has passed.
    Tick,
    /// A packet arrived from a peer that the transport has authenticated.
    Packet {
        /// The sender.
        from: NodeId,
        /// The packet.
        bytes: Vec<u8>,
    },
    /// Joins through these seeds, retrying until a live member is known.
    Join(Vec<Contact>),
    /// A peer's full state ([`Membership::everything`]), after an [`Effect::Exchange`].
    Everything(Vec<u8>),
    /// This node's profile changed.
    Profile(Profile),
    /// A node was removed from the roster and counts as down even if it responds.
    Evict(NodeId),
    /// This node announces that it is leaving.
    Leave,
}

/// An action or notification for the caller.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Send a packet; it may get lost.
    Send {
        /// The destination.
        to: Contact,
        /// At most [`MAX_PACKET_BYTES`].
        bytes: Vec<u8>,
    },
    /// Exchange [`Membership::everything`] with a peer over a stream, both ways.
    Exchange {
        /// The peer.
        with: Contact,
    },
    /// A member came up, or has a new address or incarnation.
    Up(Contact),
    /// A member is down.
    Down(Contact),
    /// This node was declared down and has started a new incarnation.
    Rejoined {
        /// The incarnation.
        incarnation: u64,
    },
}

/// A member's liveness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The member responds.
    Alive,
    /// The member missed a probe and can still refute the suspicion.
    Suspect,
    /// The member did not refute a suspicion in time, or has left.
    Down,
}

/// A member as gossip sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its ID and address.
    pub contact: Contact,
    /// Its current incarnation.
    pub incarnation: u64,
    /// Its liveness.
    pub state: State,
    /// Its profile, if one has been received.
    pub profile: Option<Arc<Profile>>,
}

/// Counts since the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Packets received.
    pub packets_in: u64,
    /// Packets to send.
    pub packets_out: u64,
    /// Bytes to send.
    pub bytes_out: u64,
    /// Packets rejected for a wrong source or destination, or as malformed or too large.
    pub refused_packets: u64,
    /// Members dropped from packets because they are not on the roster or exceed the limit.
    pub refused_members: u64,
    /// Identities with an invalid signature or an incarnation too far in the future. An invalid
    /// signature also rejects the rest of its message.
    pub refused_identities: u64,
    /// Profiles rejected for an unknown node or an invalid signature.
    pub refused_profiles: u64,
    /// Suspicions that this node raised after a failed probe.
    pub suspicions: u64,
}

type Swim = Foca<Id, WireCodec, SplitMix, Profiles>;
type Runtime = AccumulatingRuntime<Id>;

/// Tracks the liveness of members through gossip.
pub struct Membership {
    settings: Settings,
    foca: Swim,
    runtime: Runtime,
    timers: Timers,
    rng: SplitMix,
    now: Duration,
    seeds: Vec<Contact>,
    seed_delay: Duration,
    /// The time of the next announcement to the seeds.
    seeds_at: Duration,
    /// The time of the next full state exchange.
    exchange_at: Duration,
    profiles: Profiles,
    /// This node's profile.
    profile: Profile,
    /// A signed profile that has not been broadcast yet.
    pending_profile: Option<Vec<u8>>,
    /// The earliest time of the next profile broadcast.
    next_broadcast_at: Duration,
    profile_version: u64,
    /// The size that foca is tuned for.
    tuned_for: usize,
    has_left: bool,
    /// Whether any peer has responded since this incarnation began.
    has_contact: bool,
    /// Whether peers have declared this incarnation down.
    is_declared_down: bool,
    /// The highest incarnation of this node that peers have reported.
    reported_incarnation: u64,
    counts: Counts,
    /// foca's count of the suspicions that this incarnation has refuted.
    refutations: foca::Incarnation,
    /// The number of packets that wait for the roster.
    replays: usize,
    /// Rises with each change of foca's members.
    changes: u64,
    neighbors: Neighbors,
    probes: probes::Probes,
    health: Health,
}

impl Membership {
    /// Creates a node that knows no other members.
    ///
    /// # Errors
    /// Fails if the profile is too large.
    pub fn new(settings: Settings, profile: &Profile) -> Result<Self, MembershipError> {
        let id = Id::sign(settings.addr, settings.started_ms, &settings.key);
        let mut rng = SplitMix::new(settings.seed);
        let profiles = Profiles::new(settings.admit.clone(), settings.tuning.max_members);
        let foca = Foca::with_custom_broadcast(
            id,
            settings.tuning.config(1),
            SplitMix::new(rng.next()),
            WireCodec,
            profiles.clone(),
        );
        let mut new = Self {
            foca,
            runtime: Runtime::new(),
            timers: Timers::default(),
            rng,
            now: Duration::ZERO,
            seeds: vec![],
            seed_delay: SEED_BACKOFF.0,
            seeds_at: Duration::ZERO,
            exchange_at: settings.tuning.exchange_period,
            profiles,
            profile: profile.clone(),
            pending_profile: None,
            next_broadcast_at: Duration::ZERO,
            profile_version: 0,
            tuned_for: 1,
            has_left: false,
            has_contact: false,
            is_declared_down: false,
            reported_incarnation: 0,
            counts: Counts::default(),
            refutations: 0,
            replays: 0,
            changes: 0,
            neighbors: Neighbors::default(),
            probes: probes::Probes::default(),
            health: Health::new(settings.tuning.probe_rtt),
            settings,
        };
        new.sign(profile)?;
        new.broadcast_profile();
        new.timers
            .set(new.settings.tuning.exchange_period, Alarm::Exchange);
        Ok(new)
    }

    /// Returns when the next [`Event::Tick`] is due, on the clock passed to [`Membership::on`].
    pub fn next_deadline(&self) -> Option<Duration> {
        let updates = self.foca.updates_backlog() + self.foca.custom_broadcast_backlog();
        let timer = self.timers.next(updates > 0);
        timer.into_iter().chain(self.probes.due_at).min()
    }

    /// Handles an event at `now`, the time since the node started, and returns its effects.
    pub fn on(&mut self, now: Duration, event: Event) -> Vec<Effect> {
        self.now = self.now.max(now);
        self.profiles.set_max_incarnation(self.max_incarnation());
        if let (Some(due_at), Some(_)) = (self.next_deadline(), self.probes.due_at) {
            self.health
                .observe_timer(self.now, self.now.saturating_sub(due_at));
        }
        let mut out = vec![];
        for alarm in self.timers.due(self.now) {
            self.handle_alarm(alarm, &mut out);
        }
        match event {
            Event::Tick => {}
            _ if self.has_left => {}
            Event::Packet { from, bytes } => self.receive(from, bytes, &mut out),
            Event::Join(seeds) => self.join(seeds, &mut out),
            Event::Everything(bytes) => self.merge_state(&bytes, &mut out),
            Event::Profile(profile) if profile == self.profile => {}
            Event::Profile(profile) => self.renew_profile(&profile),
            Event::Evict(node) => self.evict(&node, &mut out),
            Event::Leave => self.leave(&mut out),
        }
        let is_behind = self.reported_incarnation > self.foca.identity().incarnation;
        if (self.is_declared_down || is_behind) && !self.has_left {
            self.start_incarnation(&mut out);
        }
        self.run_probes(&mut out);
        out
    }

    /// Returns this node's contact.
    pub fn contact(&self) -> Contact {
        self.foca.identity().contact
    }

    /// Returns all known members sorted by ID, including this node and those that are down.
    pub fn members(&self) -> Vec<Member> {
        let me = foca::Member::alive(*self.foca.identity());
        let mut all: Vec<_> = self
            .known()
            // Skip this node's earlier incarnations.
            .filter(|m| m.id().contact.node != me.id().contact.node)
            .chain([&me])
            .map(|m| Member {
                contact: m.id().contact,
                incarnation: m.id().incarnation,
                state: match m.state() {
                    foca::State::Alive => State::Alive,
                    foca::State::Suspect => State::Suspect,
                    foca::State::Down => State::Down,
                },
                profile: self.profiles.of(&m.id().contact.node),
            })
            .collect();
        all.sort_by_key(|m| m.contact);
        all
    }

    /// Returns a number that changes whenever [`Membership::members`] does.
    pub fn revision(&self) -> u64 {
        self.changes + self.profiles.accepted()
    }

    /// Returns the factor by which this node's own slowness lengthens its timeouts, from 1 to 8.
    pub fn timeout_factor(&self) -> f64 {
        self.health.factor(self.now, None)
    }

    /// Returns the counters.
    pub fn counts(&self) -> Counts {
        Counts {
            refused_profiles: self.profiles.refused(),
            ..self.counts
        }
    }

    /// Returns the members that foca remembers, including those that are down.
    fn known(&self) -> impl Iterator<Item = &foca::Member<Id>> {
        self.foca.iter_membership_state()
    }

    fn find(&self, node: &NodeId) -> Option<&foca::Member<Id>> {
        self.known().find(|m| m.id().contact.node == *node)
    }

    fn handle_alarm(&mut self, alarm: Alarm, out: &mut Vec<Effect>) {
        match alarm {
            Alarm::Foca(timer) => {
                self.changes += u64::from(matches!(timer, foca::Timer::RemoveDown(_)));
                self.drive(out, |f, r| f.handle_timer(timer, r));
            }
            _ if self.has_left => {}
            // Ignore superseded timers, so that each kind repeats on a single schedule.
            Alarm::Seeds if self.now >= self.seeds_at => self.announce_to_seeds(out),
            Alarm::Exchange if self.now >= self.exchange_at => self.exchange(out),
            Alarm::Announce(contact) => self.announce(contact, out),
            Alarm::Rejoin if !self.has_contact => self.rejoin(out),
            Alarm::Seeds | Alarm::Exchange | Alarm::Rejoin => {}
            Alarm::Profile => self.broadcast_profile(),
            Alarm::RepeatProfile => self.repeat_profile(),
            Alarm::Replay { from, packet } => {
                self.replays -= 1;
                self.packet(from, &packet, out);
            }
            Alarm::Suspicion { member, left } => self.count_down(member, left, out),
        }
    }

    /// Runs a foca operation and collects its packets, timers and notifications.
    fn drive(
        &mut self,
        out: &mut Vec<Effect>,
        act: impl FnOnce(&mut Swim, &mut Runtime) -> Result<(), foca::Error>,
    ) {
        if let Err(error) = act(&mut self.foca, &mut self.runtime) {
            tracing::debug!(%error, "gossip: rejected a packet or timer");
            self.counts.refused_packets += 1;
        }
        let notifications = Vec::from_iter(std::iter::from_fn(|| self.runtime.to_notify()));
        if !notifications.is_empty() {
            self.select_neighbors();
        }
        if !notifications.is_empty() || self.foca.updates_backlog() > 0 {
            self.note_change();
        }
        while let Some((to, packet)) = self.runtime.to_send() {
            self.forward(to, &packet, out);
        }
        while let Some((after, timer)) = self.runtime.to_schedule() {
            let after = match timer {
                // `probes` runs the probe cycle.
                foca::Timer::ProbeRandomMember(_) => continue,
                // A slow node sends fewer and fuller packets, instead of adding to the overload.
                foca::Timer::PeriodicGossip(_) => after.mul_f64(self.timeout_factor()),
                _ => after,
            };
            self.timers.set(self.now + after, Alarm::Foca(timer));
        }
        for notification in notifications {
            self.handle_notification(notification, out);
        }
        self.retune();
    }

    /// Applies this node's own finding about a member, and spreads it.
    fn apply(&mut self, member: foca::Member<Id>, out: &mut Vec<Effect>) {
        self.drive(out, |f, r| f.apply_many([member].into_iter(), true, r));
    }

    fn handle_notification(&mut self, notification: OwnedNotification<Id>, out: &mut Vec<Effect>) {
        match notification {
            OwnedNotification::MemberUp(id) => {
                self.note_arrival(id.contact.node);
                out.push(Effect::Up(id.contact));
            }
            OwnedNotification::MemberDown(id) => {
                out.push(Effect::Down(id.contact));
                // The report may be false, and two nodes that consider each other down stop
                // talking. A live node responds to this announcement and learns of the report.
                if self.rng.below(self.foca.num_members() + 1) < DOWN_CHECK_FANOUT {
                    self.timers.set(self.now, Alarm::Announce(id.contact));
                }
            }
            OwnedNotification::Rename(before, after) => {
                self.note_arrival(after.contact.node);
                if before.contact != after.contact {
                    out.push(Effect::Up(after.contact));
                }
            }
            // Fetch the first peer's full state now. SWIM alone gives a new node only as many
            // members as fit in a few packets.
            OwnedNotification::Active => {
                self.has_contact = true;
                self.timers.set(self.now + ROSTER_LAG, Alarm::RepeatProfile);
                self.exchange(out);
            }
            OwnedNotification::Defunct => self.is_declared_down = true,
            OwnedNotification::Idle => {
                self.seeds_at = self.now + SEED_BACKOFF.0;
                self.timers.set(self.seeds_at, Alarm::Seeds);
            }
            _ => {}
        }
    }

    /// Adapts suspicion and dissemination to the cluster's size.
    fn retune(&mut self) {
        let size = self.foca.num_members() + 1;
        if size != self.tuned_for {
            self.tuned_for = size;
            // This fails only if the probe periods change, which they never do.
            let _ = self.foca.set_config(self.settings.tuning.config(size));
        }
    }

    /// Handles a packet. Gossip about an unknown node is handled once more when the roster has had
    /// time to catch up, because it is not sent again.
    fn receive(&mut self, from: NodeId, packet: Vec<u8>, out: &mut Vec<Effect>) {
        self.counts.packets_in += 1;
        let refused = |this: &Self| (this.counts.refused_members, this.profiles.refused());
        let before = refused(self);
        self.packet(from, &packet, out);
        if refused(self) != before
            && self.replays < MAX_REPLAYS
            && codec::header(&packet).is_ok_and(|header| header.message == foca::Message::Gossip)
        {
            self.replays += 1;
            let alarm = Alarm::Replay { from, packet };
            self.timers.set(self.now + ROSTER_LAG, alarm);
        }
    }

    fn packet(&mut self, from: NodeId, bytes: &[u8], out: &mut Vec<Effect>) {
        match self.validate_packet(from, bytes) {
            Some(bytes) => {
                self.drive(out, |f, r| f.handle_data(&bytes, r));
                if let Ok(header) = codec::header(&bytes) {
                    self.note_received(from, &header.message);
                }
            }
            None => self.counts.refused_packets += 1,
        }
    }

    fn join(&mut self, mut seeds: Vec<Contact>, out: &mut Vec<Effect>) {
        let me = self.contact().node;
        seeds.retain(|s| s.node != me);
        seeds.truncate(MAX_SEEDS);
        self.seeds = seeds;
        self.seed_delay = SEED_BACKOFF.0;
        self.announce_to_seeds(out);
    }

    /// Announces this node to all seeds, and retries until a member is known.
    fn announce_to_seeds(&mut self, out: &mut Vec<Effect>) {
        if self.seeds.is_empty() || self.foca.num_members() > 0 {
            self.seed_delay = SEED_BACKOFF.0;
            return;
        }
        for contact in self.seeds.clone() {
            self.announce(contact, out);
        }
        self.seeds_at = self.now + self.jittered(self.seed_delay);
        self.timers.set(self.seeds_at, Alarm::Seeds);
        self.seed_delay = (self.seed_delay * 2).min(SEED_BACKOFF.1);
    }

    /// Announces this node to a peer, which accepts the packet in any incarnation.
    fn announce(&mut self, contact: Contact, out: &mut Vec<Effect>) {
        let to = Id::unknown_incarnation(contact);
        self.drive(out, |f, r| f.announce(to, r));
    }

    fn rejoin(&mut self, out: &mut Vec<Effect>) {
        let known = self.known();
        let mut known: Vec<_> = known.map(|m| m.id().contact).collect();
        for _ in 0..REJOIN.1.min(known.len()) {
            let contact = known.swap_remove(self.rng.below(known.len()));
            self.announce(contact, out);
        }
        self.timers.set(self.now + REJOIN.0, Alarm::Rejoin);
    }

    /// Forgets the members that are down and no longer on the roster. Gossip cannot bring them
    /// back, and in a fleet that scales they would soon outnumber the live ones.
    fn forget_removed(&mut self, out: &mut Vec<Effect>) {
        let down = self.known().filter(|m| m.state() == foca::State::Down);
        let removed = down.filter(|m| !(self.settings.admit)(&m.id().contact.node));
        for id in Vec::from_iter(removed.map(|m| *m.id())) {
            let timer = foca::Timer::RemoveDown(id);
            self.timers.cancel(|alarm| match alarm {
                Alarm::Foca(other) => *other == timer,
                Alarm::Announce(contact) => *contact == id.contact,
                _ => false,
            });
            self.changes += 1;
            self.drive(out, |f, r| f.handle_timer(timer, r));
        }
    }

    /// Returns 75 to 125 % of a delay, so that nodes do not synchronize.
    fn jittered(&mut self, delay: Duration) -> Duration {
        delay.mul_f64(0.75 + self.rng.below(1000) as f64 / 2000.0)
    }

    fn sign(&mut self, profile: &Profile) -> Result<(), MembershipError> {
        let number = (self.foca.identity().incarnation, self.profile_version + 1);
        let bytes = Announcement::sign(profile, number, &self.settings.key)?;
        self.profile_version += 1;
        self.profile = profile.clone();
        self.pending_profile = Some(bytes);
        Ok(())
    }

    fn renew_profile(&mut self, profile: &Profile) {
        let is_waiting = self.pending_profile.is_some();
        match self.sign(profile) {
            Err(error) => {
                tracing::warn!(%error, "gossip: failed to update the profile; keeping the previous one")
            }
            Ok(()) if self.now >= self.next_broadcast_at => self.broadcast_profile(),
            Ok(()) if !is_waiting => self.timers.set(self.next_broadcast_at, Alarm::Profile),
            Ok(()) => {}
        }
    }

    fn broadcast_profile(&mut self) {
        if let Some(bytes) = self.pending_profile.take() {
            self.next_broadcast_at = self.now + self.settings.tuning.profile_period;
            if let Err(error) = self.foca.add_broadcast(&bytes) {
                tracing::warn!(%error, "gossip: failed to broadcast this node's profile");
            }
        }
    }

    /// Sends the profile again, because the first recipients may not have known this node yet.
    fn repeat_profile(&mut self) {
        // foca broadcasts only a profile that is new to this node.
        if let Some(bytes) = self.profiles.remove(&self.contact().node) {
            self.pending_profile.get_or_insert(bytes);
            self.broadcast_profile();
        }
    }

    /// Starts a new incarnation after the current one was declared down or superseded.
    fn start_incarnation(&mut self, out: &mut Vec<Effect>) {
        self.is_declared_down = false;
        let before = self.foca.identity().incarnation;
        let incarnation = before.max(self.reported_incarnation).saturating_add(1);
        let id = Id::sign(self.settings.addr, incarnation, &self.settings.key);
        // Keep announcing: peers that consider this node down would never contact it.
        self.has_contact = false;
        self.refutations = 0;
        self.forget_probes();
        self.timers.set(self.now + REJOIN.0, Alarm::Rejoin);
        self.drive(out, |f, r| {
            f.change_identity(id, &mut *r)?;
            // An empty update makes foca resume with the members that it knows to be alive.
            f.apply_many(std::iter::empty(), false, r)
        });
        out.push(Effect::Rejoined { incarnation });
        if self.reported_incarnation > before {
            // Peers also hold a profile with a higher version, which must be superseded.
            let profile = self.profile.clone();
            self.renew_profile(&profile);
        }
    }

    fn evict(&mut self, node: &NodeId, out: &mut Vec<Effect>) {
        let evicted = self.find(node);
        if let Some(evicted) = evicted.cloned() {
            let down = foca::Member::new(*evicted.id(), evicted.incarnation(), foca::State::Down);
            // Every node learns of a removal from the ledger, and then rejects gossip about it.
            let is_news = (self.settings.admit)(node);
            self.drive(out, |f, r| f.apply_many([down].into_iter(), is_news, r));
            self.forget_removed(out);
        }
        self.changes += u64::from(self.profiles.remove(node).is_some());
    }

    fn leave(&mut self, out: &mut Vec<Effect>) {
        self.has_left = true;
        self.drive(out, |f, r| f.leave_cluster(r));
    }
}
