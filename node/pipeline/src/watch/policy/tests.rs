//! Scenarios of 3 voters on a virtual clock. `a raises down:c@16` is a notification that node
//! `a` queues at second 16.

use super::*;
use crate::watch::{alert, expand};
use hale_consensus::ledger::outbox::Outbox;
use hale_model::ledger::FleetIncidents;
use hale_model::notify::{Delivered, Notice, NoticeKind, Receiver};

struct Node {
    policy: Policy,
    own: FleetIncidents,
    view: View,
}

struct Cluster {
    nodes: Vec<Node>,
    members: Vec<Member>,
    leader: Option<usize>,
    ledger: FleetIncidents,
    origin: Instant,
    second: u64,
    log: Vec<String>,
    notices: Vec<Notice>,
}

impl Cluster {
    /// Returns a cluster of the voters `a`, `b` and `c`, followed by non-voters, at second 0 after a
    /// long healthy time.
    fn of(count: usize) -> Self {
        let origin = Instant::now();
        let member = |n: usize| Member {
            host: match ('a'..='z').nth(n) {
                Some(name) => name.to_string().parse().unwrap(),
                None => format!("web-{n}").parse().unwrap(),
            },
            is_alive: true,
            is_voter: n < 3,
            is_excused: false,
            is_away: false,
            is_ephemeral: false,
        };
        let members: Vec<Member> = (0..count).map(member).collect();
        let node = |member: &Member| Node {
            policy: Policy::new(origin),
            own: FleetIncidents::default(),
            view: View {
                host: member.host.clone(),
                has_quorum: true,
                may_store_shared: false,
                is_ledger_stopped: false,
                is_in_maintenance: false,
                members: vec![],
                stalled: BTreeSet::new(),
                free_bytes: Some(1 << 30),
                growing_files: vec![],
                clock_offsets: vec![Some(0); 3],
                archives: vec![],
                undelivered: vec![],
                incidents: vec![],
            },
        };
        let mut cluster = Self {
            nodes: members.iter().take(MAX_SIMULATED).map(node).collect(),
            members,
            leader: Some(0),
            ledger: FleetIncidents::default(),
            origin,
            second: 0,
            log: vec![],
            notices: vec![],
        };
        assert_eq!(cluster.run(WARM_UP), "");
        cluster
    }

    fn now(&self) -> Instant {
        self.origin + Duration::from_secs(self.second)
    }

    /// Runs for some seconds, and returns the notifications.
    fn run(&mut self, seconds: u64) -> String {
        for _ in 0..seconds {
            (0..self.nodes.len()).for_each(|n| self.tick(n));
            self.second += 1;
        }
        std::mem::take(&mut self.log).join(", ")
    }

    fn tick(&mut self, n: usize) {
        if !self.members[n].is_alive {
            return;
        }
        let (now, at) = (self.now(), Timestamp::from_secs(self.second as i64));
        let node = &mut self.nodes[n];
        node.view.has_quorum = self.leader.is_some();
        node.view.may_store_shared = self.leader == Some(n);
        node.view.members.clone_from(&self.members);
        node.view.incidents = self.ledger.iter().chain(node.own.iter()).cloned().collect();
        for effect in node.policy.on(now, at, &node.view) {
            match effect {
                Effect::Store(i) if i.fault.is_shared() => drop(self.ledger.record(i)),
                Effect::Store(i) => drop(node.own.record(i)),
                Effect::Notify(i) => {
                    let (verb, kind) = match i.is_open() {
                        true => ("raises", NoticeKind::Raised),
                        false => ("resolves", NoticeKind::Recovered),
                    };
                    let alert = alert(&i, &expand(&i, "test", [].into(), None), &node.view);
                    self.notices.push(alert.into_notice(kind, "test", at));
                    let fault = match i.fault {
                        FleetFault::HostDown(host) => format!("down:{host}"),
                        fault => format!("{fault:?}"),
                    };
                    let (host, second) = (&node.view.host, self.second - WARM_UP);
                    self.log.push(format!("{host} {verb} {fault}@{second}"));
                }
            }
        }
    }

    fn restart(&mut self, n: usize) {
        self.nodes[n].policy = Policy::new(self.now());
    }
}

const WARM_UP: u64 = 200;
/// Further members run no policy of their own.
const MAX_SIMULATED: usize = 5;

#[test]
fn a_dead_host_is_reported_once_across_leaders_and_resolved_when_it_returns() {
    let mut cluster = Cluster::of(3);
    cluster.members[2].is_alive = false;
    assert_eq!(cluster.run(100), "a raises down:c@16");
    cluster.leader = Some(1);
    cluster.restart(1);
    assert_eq!(cluster.run(100), "");
    cluster.members[2].is_alive = true;
    assert_eq!(cluster.run(100), "b resolves down:c@206");
    cluster.members[2].is_alive = false;
    assert_eq!(cluster.run(100), "b raises down:c@316");
}

#[test]
fn the_next_leader_finishes_a_report() {
    let mut cluster = Cluster::of(4);
    cluster.members[3].is_alive = false;
    assert_eq!(cluster.run(16), "");
    (cluster.members[0].is_alive, cluster.leader) = (false, Some(1));
    assert_eq!(cluster.run(100), "b raises down:d@16, b raises down:a@32");
}

#[test]
fn a_short_outage_and_an_excused_host_are_quiet() {
    let mut cluster = Cluster::of(3);
    for is_alive in [false, true, false, true] {
        cluster.members[2].is_alive = is_alive;
        assert_eq!(cluster.run(14), "");
    }
    (cluster.members[2].is_alive, cluster.members[2].is_excused) = (false, true);
    assert_eq!(cluster.run(44), "");
    cluster.members[2].is_excused = false;
    assert_eq!(cluster.run(100), "a raises down:c@116");
    cluster.members[2].is_excused = true;
    assert_eq!(cluster.run(100), "", "a window is not a recovery");
}

#[test]
fn one_survivor_reports_a_lost_quorum() {
    let mut cluster = Cluster::of(5);
    cluster.members[0].is_alive = false;
    cluster.members[1].is_alive = false;
    cluster.leader = None;
    assert_eq!(cluster.run(100), "c raises QuorumLost@16");
    cluster.restart(2);
    assert_eq!(cluster.run(100), "");
    (cluster.members[0].is_alive, cluster.leader) = (true, Some(0));
    assert_eq!(
        cluster.run(100),
        "c resolves QuorumLost@206, a raises down:b@216"
    );
}

#[test]
fn a_non_voter_reports_the_loss_of_all_voters_unless_it_seems_cut_off() {
    let page = "d raises QuorumLost@16";
    for (count, lost, expected) in [(5, 3, page), (4, 3, page), (5, 4, "")] {
        let mut cluster = Cluster::of(count);
        (0..lost).for_each(|n| cluster.members[n].is_alive = false);
        cluster.leader = None;
        assert_eq!(cluster.run(100), expected);
    }
}

#[test]
fn a_lost_quorum_pages_after_planned_stops_and_in_maintenance() {
    for (count, stopped, expected) in [
        (3, 2, "c raises QuorumLost@16"),
        (4, 3, "d raises QuorumLost@16"),
    ] {
        let mut cluster = Cluster::of(count);
        for member in &mut cluster.members[..stopped] {
            (member.is_alive, member.is_excused) = (false, true);
        }
        cluster.nodes[stopped].view.is_in_maintenance = true;
        cluster.leader = None;
        assert_eq!(cluster.run(100), expected);
    }
}

#[test]
fn a_new_host_has_longer_to_start() {
    let mut cluster = Cluster::of(3);
    for host in ["slow", "broken"] {
        cluster.members.push(Member {
            host: host.parse().unwrap(),
            is_alive: false,
            is_voter: false,
            is_excused: false,
            is_away: false,
            is_ephemeral: false,
        });
    }
    assert_eq!(cluster.run(60), "");
    cluster.members[3].is_alive = true;
    assert!(cluster.run(60).starts_with("a raises down:broken@"));
    cluster.members[3].is_alive = false;
    assert!(cluster.run(20).starts_with("a raises down:slow@"));
}

#[test]
fn an_ephemeral_host_disappears_quietly() {
    let mut cluster = Cluster::of(4);
    (cluster.members[3].is_alive, cluster.members[3].is_ephemeral) = (false, true);
    assert_eq!(cluster.run(100), "");
}

#[test]
fn a_hundred_deaths_are_one_short_page_that_counts_them() {
    let mut cluster = Cluster::of(103);
    // Gossip reports them over several seconds.
    for wave in 0..10 {
        for member in &mut cluster.members[3 + wave * 10..][..10] {
            member.is_alive = false;
        }
        cluster.run(1);
    }
    cluster.run(60);
    assert_eq!(cluster.notices.len(), 100);
    for receiver in [
        Receiver("pagerduty.oncall".into()),
        Receiver::text_webhook("https://example.com"),
    ] {
        let (mut outbox, mut pages) = (Outbox::default(), vec![]);
        // At worst, each message is delivered before the next notice arrives.
        for mut notice in cluster.notices.clone() {
            notice.receivers = vec![receiver.clone()];
            outbox.submit(notice, &[]);
            for message in Vec::from_iter(outbox.messages().cloned()) {
                outbox.finish(message.seq, Delivered::Accepted(None));
                pages.push(message.notice.text);
            }
        }
        assert_eq!((pages.len(), outbox.alerts().count()), (1, 1), "{pages:?}");
        let count = "100 of 103 hosts are down: d, e, f, g, h and 95 more";
        assert!(
            pages[0].contains(count) && pages[0].len() < 500,
            "{pages:?}"
        );
    }
}

#[test]
fn a_full_disk_resolves_only_with_room_to_spare_and_is_quiet_in_maintenance() {
    let mut cluster = Cluster::of(3);
    let mut with = |mib: u64, is_in_maintenance| {
        let view = &mut cluster.nodes[1].view;
        (view.free_bytes, view.is_in_maintenance) = (Some(mib << 20), is_in_maintenance);
        cluster.run(100)
    };
    assert_eq!(with(50, true), "");
    assert_eq!(with(50, false), "b raises DiskFull@131");
    assert_eq!(with(105, false), "");

    // The node takes one file of ballast from 161 MiB.
    assert_eq!(with(161 - 48, false), "b resolves DiskFull@306");
}

#[test]
fn only_the_node_whose_clock_is_wrong_reports_skew() {
    let mut cluster = Cluster::of(4);
    let mut with = |clocks: [i64; 4]| {
        for (node, own) in cluster.nodes.iter_mut().zip(clocks) {
            node.view.clock_offsets = clocks[..3].iter().map(|v| Some(own - v)).collect();
        }
        cluster.run(100)
    };
    assert_eq!(with([60_000, 0, 0, 0]), "a raises ClockSkew@31");
    assert_eq!(with([4_000, 0, 0, 0]), "");
    assert_eq!(
        with([0, 0, 0, -9_000]),
        "a resolves ClockSkew@206, d raises ClockSkew@231"
    );
    assert_eq!(
        clock(&[Some(0), Some(i64::MIN), None]),
        Some(Finding::Undecided)
    );
}

#[test]
fn a_stalled_archive_is_not_resolved_by_a_restart() {
    let mut cluster = Cluster::of(3);
    let with = |cluster: &mut Cluster, lag: Option<u64>| {
        for node in &mut cluster.nodes {
            node.view.archives = vec![Archive {
                fault: FleetFault::BucketStalled("b".into()),
                lag: lag.map(Duration::from_secs),
                error: None,
            }];
        }
        cluster.run(50)
    };
    assert_eq!(with(&mut cluster, Some(10)), "");
    assert_eq!(
        with(&mut cluster, Some(61)),
        r#"a raises BucketStalled("b")@81"#
    );
    cluster.restart(0);
    assert_eq!(with(&mut cluster, Some(10)), "");
    assert_eq!(
        with(&mut cluster, None),
        r#"a resolves BucketStalled("b")@156"#
    );
}

#[test]
fn a_clean_stop_excuses_a_lasting_host_for_ten_minutes() {
    for (is_ephemeral, expected) in [(false, "a raises down:c@601"), (true, "")] {
        let mut cluster = Cluster::of(3);
        let host = &mut cluster.members[2];
        (
            host.is_alive,
            host.is_excused,
            host.is_away,
            host.is_ephemeral,
        ) = (false, true, true, is_ephemeral);
        assert_eq!(cluster.run(700), expected);
    }
}

#[test]
fn a_host_that_is_cut_off_does_not_suggest_a_recovery() {
    let mut cluster = Cluster::of(3);
    (
        cluster.leader,
        cluster.members[0].is_alive,
        cluster.members[1].is_alive,
    ) = (None, false, false);
    cluster.run(30);
    let notice = &cluster.notices[0];
    assert!(
        notice.title.contains("cannot reach the others"),
        "{notice:?}"
    );
    assert!(
        !format!("{notice:?}").contains("hale recover"),
        "{notice:?}"
    );
}
