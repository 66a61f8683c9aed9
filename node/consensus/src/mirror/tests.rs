//! Tests the replica's persistence and its choice of trusted sources.

use super::polling::*;
use super::*;
use crate::config::Config;
use crate::context::Context;
use crate::network::Reply;
use crate::network::{self, Acks, Alive, Lane, PeerTransport, RpcClient, TransportError};
use crate::proposer::Queue;
use crate::types::Batch;
use crate::{ChainStore, recovery};
use hale_model::chain::Entry;
use hale_model::ledger::{Command, EntryKind, Signed};
use hale_model::port::Later;
use hale_model::{Digest, HostName, Keypair, canonical};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

#[test]
fn a_copy_round_trips_and_damage_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    assert!(Copy::read(dir.path()).unwrap().is_none());
    let copy = Copy {
        applied: 7,
        state: Ledger::default().encode().unwrap(),
        group: Group::default(),
    };
    copy.write(dir.path()).unwrap();
    assert_eq!(Copy::read(dir.path()).unwrap().unwrap(), copy);
    let path = dir.path().join("copy");
    let whole = std::fs::read(&path).unwrap();
    for at in [0, 4, 20, whole.len() - 1] {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(Copy::read(dir.path()).is_err(), "byte {at}");
    }
    std::fs::write(&path, &whole[..20]).unwrap();
    assert!(Copy::read(dir.path()).is_err());
}

fn update(applied: u64, term: u64, state: Option<Vec<u8>>) -> LedgerUpdate {
    LedgerUpdate {
        state,
        applied,
        group: group(term, &[1]),
        ..LedgerUpdate::default()
    }
}

#[test]
fn a_recovery_forces_a_resync_and_invalidates_the_old_ledger() {
    let dir = tempfile::tempdir().unwrap();
    let mirror = Mirror::open(dir.path()).unwrap();
    let (from, event_bus) = (node(1), EventBus::new(8));
    let from_one = group(4, &[1]);
    mirror.learn(from_one);
    let empty = || Some(Ledger::default().encode().unwrap());
    let apply = |t: LedgerUpdate, after| mirror.apply_update(t, after, from, &event_bus).unwrap();
    assert!(apply(update(300, 4, empty()), 0));
    assert!(apply(update(310, 5, None), 300));
    // A recovered ledger may be shorter, so its incremental updates do not apply.
    let term = 5 + recovery::RECOVERY_GAP;
    assert!(!apply(update(305, term, None), 310));
    assert_eq!(mirror.next_poll_index(), 0);
    assert!(!apply(update(320, 6, empty()), 0), "the old ledger");
    assert!(apply(update(305, term, empty()), 0));
    assert_eq!(
        (mirror.ledger.applied(), mirror.next_poll_index()),
        (305, 305)
    );
    assert!(!apply(update(330, 7, None), 305), "the old ledger");
    // A source that retains its whole log replays it from the start.
    let term = 2 * term;
    assert!(!apply(update(200, term, None), 305));
    assert!(apply(update(200, term, None), 0));
    assert_eq!(mirror.ledger.applied(), 200);
}

const CLUSTER: u64 = 7;

fn key(n: u8) -> Keypair {
    Keypair::from_seed(&[n; 32])
}

fn node(n: u8) -> NodeId {
    key(n).node_id()
}

fn group(term: u64, voters: &[u8]) -> Group {
    let peer = |n: &u8| Peer {
        node: node(*n),
        addr: String::new(),
    };
    Group {
        term,
        leader: voters.first().map(|n| node(*n)),
        voters: voters.iter().map(peer).collect(),
        learners: vec![],
    }
}

fn voters(group: &Group) -> Vec<NodeId> {
    group.voters.iter().map(|p| p.node).collect()
}

fn enrol(n: u8) -> Command {
    let body = canonical::to_bytes(&serde_json::json!({ "enrol": n })).unwrap();
    Command::Enrol {
        node: node(n),
        host: HostName::new(format!("host-{n}")).unwrap(),
        entry: Signed::new(EntryKind::Enrolment, body, &key(1)),
    }
}

/// Returns a ledger with nodes 1 to `nodes` on the roster, and its log index.
fn ledger(nodes: u8) -> (Ledger, u64) {
    let mut ledger = Ledger::default();
    for n in 1..=nodes {
        ledger.apply(u64::from(n), enrol(n));
    }
    assert_eq!(ledger.roster().count(), usize::from(nodes));
    (ledger, u64::from(nodes))
}

/// The behavior of a mock node.
#[derive(Clone)]
enum Behavior {
    /// A Raft member, which responds with the full state.
    Member(Group, Vec<u8>, u64),
    /// A node outside the group, which responds with the membership only.
    Outsider(Group),
    /// A member whose first responses, as many as are left here, are from before an election.
    Electing(Arc<AtomicI32>),
    /// A node that never responds.
    Silent,
}

/// A mock transport in which only the listed nodes are alive.
struct MockTransport(BTreeMap<NodeId, Behavior>);

impl PeerTransport for MockTransport {
    fn ask(
        &self,
        to: Peer,
        _: Lane,
        frame: Vec<u8>,
        _: Duration,
    ) -> Later<Result<Vec<u8>, TransportError>> {
        let behavior = self.0.get(&to.node).cloned();
        Box::pin(async move {
            let unreachable = || TransportError::Unreachable {
                peer: to.node.short(),
                why: "it is down".into(),
            };
            let request = network::parse_request(CLUSTER, &frame).map_err(|_| unreachable())?;
            let reply = match (behavior.ok_or_else(unreachable)?, request) {
                (Behavior::Member(group, state, applied), Request::Follow { .. }) => {
                    Reply::Followed(Box::new(LedgerUpdate {
                        state: Some(state),
                        applied,
                        group,
                        ..LedgerUpdate::default()
                    }))
                }
                (Behavior::Electing(left), _) => {
                    let is_stale = left.fetch_sub(1, Ordering::Relaxed) > 0;
                    Reply::Followed(Box::new(LedgerUpdate {
                        group: group(6, &[3, 1, 2]),
                        age_ms: if is_stale { 4400 } else { 0 },
                        ..LedgerUpdate::default()
                    }))
                }
                (Behavior::Silent, _) => std::future::pending().await,
                (Behavior::Member(group, ..) | Behavior::Outsider(group), _) => Reply::Group(group),
            };
            network::frame_reply(CLUSTER, &reply).map_err(|_| unreachable())
        })
    }

    fn alive(&self) -> Option<Vec<Alive>> {
        let alive = self.0.keys().map(|node| Alive {
            peer: Peer {
                node: *node,
                addr: String::new(),
            },
            zone: String::new(),
            since: Duration::from_secs(60),
            release: String::new(),
        });
        Some(alive.collect())
    }
}

struct NoChain;

impl ChainStore for NoChain {
    fn len(&self) -> u64 {
        0
    }

    fn append(&self, _: &[Entry]) -> std::io::Result<()> {
        Ok(())
    }

    fn tip(&self) -> Digest {
        Digest::ZERO
    }

    fn sync(&self) -> std::io::Result<()> {
        Ok(())
    }

    fn read(&self, _: Range<u64>) -> std::io::Result<Vec<Entry>> {
        Ok(vec![])
    }
}

/// Creates node 10, outside the group. It knows voters 1 to 3 in term 5, and a roster of 3.
fn outside(dir: &Path, others: &[(u8, Behavior)]) -> Context {
    let (known, applied) = ledger(3);
    let copy = Copy {
        applied,
        state: known.encode().unwrap(),
        group: group(5, &[1, 2, 3]),
    };
    copy.write(dir).unwrap();
    let others = others
        .iter()
        .map(|(n, behavior)| (node(*n), behavior.clone()));
    let client = RpcClient {
        cluster: CLUSTER,
        transport: Arc::new(MockTransport(others.collect())),
        acks: Acks::default(),
        appends: Default::default(),
        idle: crate::idle::Idle::default(),
    };
    let host = HostName::new("host-10").unwrap();
    let config = Config::new(dir.to_owned(), key(10), CLUSTER, host);
    let mirror = Mirror::open(dir).unwrap();
    Context::new(config, Arc::new(NoChain), client, Queue::new().0, mirror)
}

/// Polls 5 times and returns whether any update was fresh.
async fn poll(ctx: &Context) -> bool {
    let mut is_fresh = false;
    for _ in 0..5 {
        is_fresh |= poll_members(ctx).await;
    }
    is_fresh
}

fn member(term: u64, voters: &[u8], roster: u8) -> Behavior {
    let (ledger, applied) = ledger(roster);
    Behavior::Member(group(term, voters), ledger.encode().unwrap(), applied)
}

#[tokio::test]
async fn a_single_false_report_is_never_trusted() {
    let dir = tempfile::tempdir().unwrap();
    let old = || Behavior::Outsider(group(5, &[1, 2, 3]));
    for term in [5, 6, 5 + recovery::RECOVERY_GAP, u64::MAX] {
        for others in [vec![], vec![(7, old()), (8, old())]] {
            let liar = (9, member(term, &[9], 9));
            let ctx = outside(dir.path(), &[others, vec![liar]].concat());
            assert!(!poll(&ctx).await);
            assert_eq!(ctx.group(), group(5, &[1, 2, 3]));
            let applied = (ctx.applied(), ctx.view().roster().count());
            assert_eq!(applied, (3, 3), "term {term}");
        }
    }
}

#[tokio::test]
async fn a_false_report_is_counted_when_the_group_responds() {
    let dir = tempfile::tempdir().unwrap();
    let others = [(9, member(6, &[9], 9)), (2, member(5, &[1, 2, 3], 4))];
    let ctx = outside(dir.path(), &others);
    let lie = group(6, &[9]);
    ctx.mirror.record_hints(vec![(node(9), lie)]);
    assert!(poll(&ctx).await);
    assert_eq!(ctx.view().roster().count(), 4);
    assert_eq!(voters(&ctx.group()), [node(1), node(2), node(3)]);
    assert_eq!(ctx.counters.refused.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_node_that_was_down_while_all_voters_were_replaced_finds_the_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let liar = (9, member(u64::MAX, &[4, 5, 6], 9));
    let new_voter = |n| (n, member(9, &[4, 5, 6], 6));
    let outsider = |n| (n, Behavior::Outsider(group(9, &[4, 5, 6])));
    for others in [
        vec![new_voter(4), new_voter(5), new_voter(6)],
        vec![new_voter(5), outsider(8)],
        vec![outsider(7), outsider(8), new_voter(4), liar],
    ] {
        let ctx = outside(dir.path(), &others);
        assert!(poll(&ctx).await);
        assert_eq!(ctx.group(), group(9, &[4, 5, 6]));
        assert_eq!(ctx.view().roster().count(), 6);
    }
}

#[tokio::test]
async fn a_former_member_can_report_the_new_group() {
    let dir = tempfile::tempdir().unwrap();
    let others = [
        (2, Behavior::Outsider(group(9, &[4]))),
        (4, member(9, &[4], 4)),
        (9, member(12, &[9], 9)),
    ];
    let ctx = outside(dir.path(), &others);
    assert!(poll(&ctx).await);
    assert_eq!(ctx.group(), group(9, &[4]));
    assert_eq!(ctx.view().roster().count(), 4);
}

#[tokio::test]
async fn a_recovery_is_detected_from_any_membership_source() {
    let (dir, term) = (tempfile::tempdir().unwrap(), 5 + recovery::RECOVERY_GAP);
    // The recovered ledger is shorter than the replica.
    let of_known = vec![(3, member(term, &[3], 2))];
    let by_known = vec![
        (2, Behavior::Outsider(group(term, &[4, 5]))),
        (4, member(term, &[4, 5], 2)),
    ];
    let by_others = vec![(4, member(term, &[4, 5], 2)), (5, member(term, &[4, 5], 2))];
    for others in [of_known, by_known, by_others] {
        let ctx = outside(dir.path(), &others);
        assert!(poll(&ctx).await);
        assert_eq!(ctx.group().term, term);
        assert_eq!((ctx.applied(), ctx.view().roster().count()), (2, 2));
    }
}

#[test]
fn a_node_without_a_copy_uses_its_own_log() {
    let dir = tempfile::tempdir().unwrap();
    let mirror = Mirror::open(dir.path()).unwrap();
    let sources = |alive: &[u8]| {
        let alive = group(0, alive).voters;
        let (preferred, fallback) = mirror.sources(&alive, &node(10));
        (preferred.len(), fallback.len())
    };
    assert_eq!(sources(&[1, 9]), (0, 0));
    mirror.set_own_group(group(5, &[1, 2, 10]));
    assert_eq!(sources(&[1, 9]), (1, 1));
    // A later report takes precedence.
    mirror.learn(group(6, &[4]));
    assert_eq!(sources(&[1, 9]), (0, 1));
    let update = |from| {
        let update = LedgerUpdate {
            packs: vec![(1, Batch(vec![enrol(1)]))],
            applied: 1,
            group: group(6, &[4]),
            ..LedgerUpdate::default()
        };
        mirror
            .apply_update(update, 0, node(from), &EventBus::new(8))
            .unwrap()
    };
    assert!(!update(1) && !update(9) && mirror.ledger.applied() == 0);
    assert!(update(4) && mirror.ledger.applied() == 1);
}

#[test]
fn a_node_that_knew_only_the_leader_leaves_it_when_the_group_grows() {
    let dir = tempfile::tempdir().unwrap();
    let mirror = Mirror::open(dir.path()).unwrap();
    lock(&mirror.known).source = Some(node(1));
    for voters in [&[1][..], &[1, 2, 3]] {
        mirror.learn(group(4, voters));
        assert_eq!(mirror.source(), None, "{voters:?}");
        assert_eq!(mirror.source().map(|peer| peer.node), Some(node(1)));
    }
}

#[tokio::test]
async fn an_overdue_request_learns_of_a_new_leader_while_the_poll_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let successor = (2, member(6, &[2, 1, 3], 4));
    let others = [(1, Behavior::Silent), successor];
    let ctx = outside(dir.path(), &others);
    lock(&ctx.mirror.known).source = Some(node(1));
    lock(&ctx.mirror.known).left_leader = Some((Instant::now(), (5, 3)));
    let (lost, mut following) = (node(1), Box::pin(poll_with_hedge(&ctx)));
    let unprompted = tokio::time::timeout(Duration::from_secs(1), &mut following);
    assert!(unprompted.await.is_err());
    let (is_fresh, ()) = tokio::join!(following, ctx.hedged(ctx.leader_is_not(&lost)));
    assert!(is_fresh);
    assert_eq!((ctx.group().leader, ctx.applied()), (Some(node(2)), 4));
    assert_eq!(lock(&ctx.mirror.known).doublings, 0, "the poll timed out");
}

#[tokio::test]
async fn a_hedge_that_brings_nothing_new_leaves_the_poll_alone() {
    let dir = tempfile::tempdir().unwrap();
    let others = [(2, member(5, &[1, 2, 3], 3)), (3, member(4, &[3, 1, 2], 2))];
    let ctx = outside(dir.path(), &others);
    tokio::select! {
        () = hedge::run(&ctx) => panic!("the hedge replaced the poll"),
        () = ctx.hedged(tokio::time::sleep(Duration::from_secs(1))) => {}
    }
    assert_eq!(ctx.mirror.age(), None);
}

#[tokio::test]
async fn a_source_is_kept_through_an_election_but_not_if_it_stays_without_a_leader() {
    for (stale_responses, source) in [(2, 2), (1000, 3)] {
        let dir = tempfile::tempdir().unwrap();
        let electing = Behavior::Electing(Arc::new(stale_responses.into()));
        let ctx = outside(dir.path(), &[(2, electing), (3, member(6, &[3, 1, 2], 4))]);
        lock(&ctx.mirror.known).source = Some(node(2));

        assert!(poll_members(&ctx).await);
        assert_eq!(lock(&ctx.mirror.known).source, Some(node(source)));
    }
}
