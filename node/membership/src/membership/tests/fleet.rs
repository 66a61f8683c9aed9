//! Tests clusters whose members are many, slow or short-lived. All times are virtual.

use super::*;
use crate::MAX_NEIGHBORS;
use hale_model::sync::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

const STEP: Duration = Duration::from_millis(10);

fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

struct Host {
    membership: Membership,
    /// The time for which a packet waits before this host reads it.
    lag: Duration,
    /// The host handles nothing before this time.
    resumes_at: Duration,
    inbox: Vec<(Duration, Event)>,
    /// The hosts to which it has sent anything.
    peers: BTreeSet<NodeId>,
}

#[derive(Default)]
struct Fleet {
    now: Duration,
    hosts: BTreeMap<NodeId, Host>,
    roster: Arc<Mutex<BTreeSet<NodeId>>>,
    /// The hosts that were reported as down.
    downs: BTreeSet<NodeId>,
}

fn member(key: Keypair, roster: &Arc<Mutex<BTreeSet<NodeId>>>) -> Membership {
    let roster = Arc::clone(roster);
    let settings = Settings {
        seed: key.node_id().raft_id(),
        key,
        addr: addr(1),
        started_ms: NOW_MS,
        admit: Arc::new(move |node| lock(&roster).contains(node)),
        tuning: Tuning::default(),
    };
    Membership::new(settings, &profile()).unwrap()
}

impl Fleet {
    fn formed(size: u8) -> Self {
        let mut fleet = Self::default();
        lock(&fleet.roster).extend((0..size).map(|n| key(n).node_id()));
        let mut all = Vec::from_iter((0..size).map(|n| member(key(n), &fleet.roster)));
        Membership::acquaint(&mut all);
        for mut membership in all {
            membership.on(Duration::ZERO, Event::Tick);
            let host = Host {
                membership,
                lag: Duration::ZERO,
                resumes_at: Duration::ZERO,
                inbox: vec![],
                peers: BTreeSet::new(),
            };
            fleet.hosts.insert(host.membership.contact().node, host);
        }
        fleet.run(secs(10));
        fleet
    }

    fn host(&mut self, n: u8) -> &mut Host {
        self.hosts.get_mut(&key(n).node_id()).unwrap()
    }

    fn give(&mut self, from: NodeId, event: Event) {
        let host = self.hosts.get_mut(&from).unwrap();
        for effect in host.membership.on(self.now, event) {
            let (to, event) = match effect {
                Effect::Send { to, bytes } => (to, Event::Packet { from, bytes }),
                Effect::Exchange { with } => {
                    let state = self.hosts[&from].membership.everything().unwrap();
                    (with, Event::Everything(state))
                }
                Effect::Down(contact) => {
                    self.downs.insert(contact.node);
                    continue;
                }
                _ => continue,
            };
            self.hosts.get_mut(&from).unwrap().peers.insert(to.node);
            if let Some(host) = self.hosts.get_mut(&to.node) {
                host.inbox.push((self.now + host.lag, event));
            }
        }
    }

    fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.now += STEP;
            let now = self.now;
            for node in Vec::from_iter(self.hosts.keys().copied()) {
                let host = self.hosts.get_mut(&node).unwrap();
                if host.resumes_at > now {
                    continue;
                }
                // The worst order: overdue timers first, then the packets that would satisfy them.
                let is_due = host.membership.next_deadline().is_some_and(|at| at <= now);
                let arrived = host.inbox.extract_if(.., |(at, _)| *at <= now);
                let tick = is_due.then_some(Event::Tick).into_iter();
                for event in Vec::from_iter(tick.chain(arrived.map(|(_, event)| event))) {
                    self.give(node, event);
                }
            }
        }
    }

    /// Kills hosts, and returns the time until all others know.
    fn kill(&mut self, victims: impl IntoIterator<Item = u8>) -> Duration {
        for n in victims {
            self.hosts.remove(&key(n).node_id());
        }
        let (killed_at, others) = (self.now, self.hosts.len() - 1);
        while (self.hosts.values()).any(|host| host.membership.foca.num_members() != others) {
            assert!(
                self.now < killed_at + secs(300),
                "the deaths went unnoticed"
            );
            self.run(STEP * 10);
        }
        self.now - killed_at
    }
}

#[test]
fn a_node_talks_to_a_bounded_number_of_peers_at_any_size() {
    for size in [12, 60] {
        let mut fleet = Fleet::formed(size);
        let profile = Profile {
            zone: "moved".into(),
            ..profile()
        };
        let mover = key(0).node_id();
        fleet.give(mover, Event::Profile(profile.clone()));
        fleet.run(secs(3));
        for host in fleet.hosts.values() {
            assert_eq!(
                host.membership.profiles.of(&mover),
                Some(profile.clone().into())
            );
        }
        fleet.run(secs(90));
        assert!(fleet.hosts.values().all(|h| h.peers.len() <= MAX_NEIGHBORS));
    }
}

#[test]
fn the_loss_of_most_members_is_detected_although_their_neighbors_died_too() {
    let mut fleet = Fleet::formed(40);
    assert!(fleet.kill(10..40) < secs(45));
    assert_eq!(fleet.downs, (10..40).map(|n| key(n).node_id()).collect());
}

#[test]
fn a_node_that_reads_its_packets_late_declares_no_other_down() {
    for lag in [secs(2), secs(5)] {
        let mut fleet = Fleet::formed(12);
        fleet.host(0).lag = lag;
        fleet.run(secs(60));
        fleet.downs.remove(&key(0).node_id());
        assert_eq!(fleet.downs, BTreeSet::new(), "{lag:?}");
        assert!(fleet.host(0).membership.timeout_factor() > 4.0);
    }
}

#[test]
fn overload_delays_the_detection_of_a_death_and_causes_no_false_one() {
    let normal = Fleet::formed(12).kill([0]);
    for lag in [STEP * 40, STEP * 150] {
        let mut fleet = Fleet::formed(12);
        fleet.hosts.values_mut().for_each(|host| host.lag = lag);
        fleet.run(secs(60));
        assert!(fleet.kill([0]) > normal * 2);
        assert_eq!(fleet.downs, [key(0).node_id()].into(), "{lag:?}");
        // The normal speed returns with the load.
        (fleet.hosts.values_mut()).for_each(|host| host.lag = Duration::ZERO);
        fleet.run(secs(90));
        let mut factors = fleet.hosts.values().map(|h| h.membership.timeout_factor());
        assert!(factors.all(|factor| factor < 1.2));
    }
}

#[test]
fn one_slow_member_does_not_hide_the_death_of_another() {
    let normal = Fleet::formed(5).kill([0]);
    let mut fleet = Fleet::formed(5);
    fleet.host(1).lag = secs(2);
    fleet.run(secs(60));
    assert!(fleet.kill([0]) < normal + secs(8));
    assert_eq!(fleet.downs, [key(0).node_id()].into());
}

#[test]
fn a_member_that_starts_slowly_in_a_large_cluster_is_not_suspected_until_its_grace_ends() {
    let mut fleet = Fleet::formed(60);
    let joiner = key(60).node_id();
    lock(&fleet.roster).insert(joiner);
    let everyone = Vec::from_iter(fleet.hosts.keys().copied());
    for node in everyone {
        fleet.give(node, full_state(&[id(60)]));
    }
    let grace = Tuning::default().start_grace(61);
    fleet.run(grace - secs(1));
    let suspicions = |host: &Host| host.membership.counts().suspicions;
    assert_eq!(fleet.hosts.values().map(suspicions).sum::<u64>(), 0);
    fleet.run(secs(20));
    assert_eq!(fleet.downs, [joiner].into());
}

#[test]
fn a_pause_of_the_whole_cluster_causes_no_death() {
    for (phase, pause) in [(1, 4), (35, 30), (70, 600)] {
        let mut fleet = Fleet::formed(5);
        fleet.run(STEP * phase);
        let resumes_at = fleet.now + secs(pause);
        (fleet.hosts.values_mut()).for_each(|host| host.resumes_at = resumes_at);
        // One host resumes well before the others.
        fleet.host(0).resumes_at -= secs(3);
        fleet.run(secs(pause + 30));
        assert_eq!(fleet.downs, BTreeSet::new(), "{pause} s");
    }
}

#[test]
fn gossip_that_overtakes_the_roster_is_not_lost() {
    let roster = Arc::new(Mutex::new([1, 2].map(|n| key(n).node_id()).into()));
    let mut node = member(key(1), &roster);
    node.on(Duration::ZERO, packet(Message::Gossip, &[id(3), id(4)]));
    lock(&roster).insert(key(3).node_id());
    assert_eq!(addr_of(&node, 3), None);
    node.on(ROSTER_LAG, Event::Tick);
    assert_eq!(
        (addr_of(&node, 3), addr_of(&node, 4)),
        (Some(addr(3)), None)
    );
    assert_eq!(node.replays, 0);
}

#[test]
fn removed_members_leave_nothing_behind() {
    let roster = Arc::new(Mutex::new([1, 2].map(|n| key(n).node_id()).into()));
    let mut node = member(key(1), &roster);
    node.on(Duration::ZERO, full_state(&[id(2)]));
    for n in 3..200 {
        let passing = key(n).node_id();
        lock(&roster).insert(passing);
        node.on(Duration::ZERO, full_state(&[id(n)]));
        let revision = node.revision();
        lock(&roster).remove(&passing);
        node.on(Duration::ZERO, Event::Evict(passing));
        assert_ne!(node.revision(), revision);
    }
    assert_eq!(node.members().len(), 2);
    let is_about_one = |alarm: &Alarm| {
        matches!(
            alarm,
            Alarm::Foca(foca::Timer::RemoveDown(_)) | Alarm::Announce(_)
        )
    };
    assert!(!node.timers.pending().any(is_about_one));
    assert_eq!(node.foca.updates_backlog(), 0);
}
