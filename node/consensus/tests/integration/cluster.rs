//! Three nodes in one process, over a transport of channels: elected, killed, cut off, caught up.

use crate::support::cluster::Cluster;
use crate::support::*;
use hale_consensus::{Consensus, Peer, Timeouts};
use hale_model::NodeId;
use hale_model::ledger::{Acquire, Answer, Budget, BudgetLimit, Command, EntryKind, LedgerError};
use std::sync::Arc;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killing_the_leader_loses_nothing_and_another_leads() {
    let mut cluster = Cluster::of(3, 5_000).await;
    let mut records = vec![];
    for round in 0..3 {
        let leader = cluster.leader().await;
        // Any node takes a command, and any node reads it.
        for n in 0..3 {
            let what = format!("record {round} {n}");
            records.push(written(&cluster.node(n), append(n as u8, &what)).await);
        }
        let reader = (leader + 1) % 3;
        let seen = cluster
            .node(reader)
            .read(|l| l.tip().entries)
            .await
            .unwrap();
        assert!(
            seen > records.last().unwrap().index,
            "a read sees what was acknowledged"
        );
        cluster.kill(leader).await;
        let killed = std::time::Instant::now();
        let survivor = cluster.leader().await;
        assert_ne!(survivor, leader);
        let what = format!("after {round}");
        records.push(written(&cluster.node(survivor), append(survivor as u8, &what)).await);
        eprintln!(
            "written again {:?} after the leader was killed",
            killed.elapsed()
        );
        cluster.start(leader).await;
    }
    cluster.level().await;
    let chain = cluster.node(0).entries(0..u64::MAX).unwrap();
    for record in &records {
        assert_eq!(
            chain[record.index as usize].hash(),
            record.hash,
            "acknowledged and there"
        );
    }
    for n in 0..3 {
        cluster.kill(n).await;
        assert_eq!(verified(&cluster.chain(n)).len(), chain.len());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_far_behind_gets_a_snapshot_and_the_chain() {
    let mut cluster = Cluster::of(3, 20).await;
    let behind = (cluster.leader().await + 1) % 3;
    cluster.kill(behind).await;
    let leader = cluster.leader().await;
    for n in 0..150 {
        written(
            &cluster.node(leader),
            append(leader as u8, &format!("record {n}")),
        )
        .await;
    }
    let leads = cluster.node(cluster.leader().await);
    until("the log is purged", || leads.metrics().purged > 60).await;
    drop(leads);
    cluster.start(behind).await;
    cluster.level().await;
    let there = cluster.node(behind);
    until("it came by snapshot", || there.metrics().snapshot > 60).await;
    drop(there);
    written(&cluster.node(behind), append(behind as u8, "after")).await;
    cluster.level().await;
    cluster.kill(behind).await;
    assert_eq!(verified(&cluster.chain(behind)).len(), 3 + 150 + 1);
}

fn long(by: u8, run: &str) -> Acquire {
    Acquire {
        ttl_ms: 600_000,
        ..acquire(by, "s", run)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_grants_nothing_and_is_overruled() {
    let cluster = Cluster::of(3, 5_000).await;
    let old = cluster.leader().await;
    let cut = cluster.node(old);
    cluster.net.cut.lock().unwrap().insert(cut.node());
    let holder = old as u8;
    let alone = tokio::spawn({
        let cut = Arc::clone(&cut);
        async move { cut.propose(Command::Acquire(long(holder, "exe_old"))).await }
    });
    let new = cluster.leader().await;
    assert_ne!(new, old);
    let ask = Command::Acquire(long(new as u8, "exe_new"));
    let granted = cluster.node(new).propose(ask).await.unwrap();
    assert!(matches!(granted, Answer::Granted { .. }), "{granted:?}");
    let read = tokio::time::timeout(Duration::from_secs(1), cut.read(|l| l.tip())).await;
    assert!(
        !matches!(read, Ok(Ok(_))),
        "no linearizable read on the minority side"
    );
    cluster.net.cut.lock().unwrap().clear();
    let refused = alone.await.unwrap();
    // It may have been sent on to the new leader after the cut healed; it was never granted
    // beside the other.
    let held = matches!(
        refused,
        Ok(Answer::Refused(_)) | Err(LedgerError::NoLeader(_))
    );
    assert!(held, "{refused:?}");
    cluster.level().await;
}

/// A budget that a node sets.
fn budget(by: u8, at_most: u32) -> Command {
    let budget = Budget {
        name: "all".into(),
        service: None,
        limit: BudgetLimit::AtMost(at_most),
    };
    let entry = signed(EntryKind::Budget, by, &format!("at most {at_most}"));
    let by = "operator".to_owned();
    Command::SetBudget { budget, by, entry }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_whose_answer_is_lost_is_not_set_again_over_a_later_one() {
    let cluster = Cluster::of(3, 5_000).await;
    let leader = cluster.leader().await;
    let (leads, follows) = (cluster.node(leader), cluster.node((leader + 1) % 3));
    cluster.net.unheard.lock().unwrap().insert(leads.node());
    let asked = tokio::spawn({
        let (follows, by) = (Arc::clone(&follows), ((leader + 1) % 3) as u8);
        async move { follows.propose(budget(by, 1)).await }
    });
    let is = |node: &Consensus, at_most| {
        let limit = Some(BudgetLimit::AtMost(at_most));
        node.read_stale(|l| l.budget("all").map(|b| b.limit) == limit)
    };
    until("the first value is set", || is(&leads, 1)).await;
    leads.propose(budget(leader as u8, 2)).await.unwrap();
    cluster.net.unheard.lock().unwrap().clear();
    let told = asked.await.unwrap();
    assert!(matches!(told, Err(LedgerError::NoLeader(_))), "{told:?}");
    cluster.level().await;
    assert!(is(&leads, 2) && is(&follows, 2));
    // What may be asked for again still is.
    let entries = leads.read_stale(|l| l.tip().entries);
    cluster.net.unheard.lock().unwrap().insert(leads.node());
    let asked = tokio::spawn({
        let (follows, by) = (Arc::clone(&follows), ((leader + 1) % 3) as u8);
        async move { follows.propose(append(by, "told twice")).await }
    });
    until("it is written", || {
        leads.read_stale(|l| l.tip().entries) > entries
    })
    .await;
    cluster.net.unheard.lock().unwrap().clear();
    let told = asked.await.unwrap();
    assert!(matches!(told, Ok(Answer::Done { .. })), "{told:?}");
    assert_eq!(leads.read_stale(|l| l.tip().entries), entries + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bytes_from_anywhere_are_answered_and_change_nothing() {
    let cluster = Cluster::of(1, 5_000).await;
    let node = cluster.node(0);
    let before = node.metrics().term;
    let stranger = key(9).node_id();
    let mut frame = hale_model::wire::frame(0x10, 7, &[0xff; 40]).unwrap();
    for cut in [0, 3, 17, 18, 30, frame.len()] {
        assert!(!node.serve(stranger, &frame[..cut]).await.is_empty());
    }
    for at in 0..frame.len() {
        frame[at] ^= 0x41;
        assert!(!node.serve(stranger, &frame).await.is_empty());
    }
    assert_eq!(node.metrics().term, before);
    written(&node, append(0, "still here")).await;
    assert_eq!(node.metrics().entries, 2);
}

/// A node's number in the group.
fn raft_id(n: u8) -> u64 {
    key(n).node_id().raft_id()
}

type Vote = ((u64, u64), bool);
type LogId = ((u64, u64), u64);

/// Requests of Raft's, as bytes that anybody could write: the shapes of the first four kinds.
#[derive(serde::Serialize)]
#[allow(dead_code, reason = "the kinds in between hold the others' places")]
enum Forged {
    Append(Vote, Option<LogId>, Vec<(LogId, Blank)>, Option<LogId>),
    Vote(Vote, Option<LogId>),
    Snapshot,
    Entries(u64, u64),
    Propose,
    ReadIndex,
    Follow(u64, u32),
    Group,
    PreVote(Option<LogId>),
    TakeOver,
}

#[derive(serde::Serialize)]
enum Blank {
    Blank,
}

fn frame(forged: &Forged) -> Vec<u8> {
    let bytes = hale_model::wire::encode(forged).unwrap();
    hale_model::wire::frame(hale_consensus::REQUEST, 7, &bytes).unwrap()
}

/// What a member without a vote might say to lead, or to have no other lead.
fn usurpations(by: u8, term: u64) -> Vec<Forged> {
    let (me, end) = ((term, raft_id(by)), Some(((term, raft_id(by)), 1 << 40)));
    let entry = ((me, 0), Blank::Blank);
    vec![
        Forged::Vote((me, false), end),
        Forged::Vote((me, false), None),
        Forged::Append((me, true), None, vec![], None),
        Forged::Append((me, true), None, vec![entry], end),
        Forged::TakeOver,
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_a_vote_deposes_nobody_and_leads_nobody() {
    let cluster = Cluster::of(3, 5_000).await;
    let leader = cluster.leader().await;
    cluster.level().await;
    // Who does not know the group yet hears everyone.
    until("all know who votes", || {
        (0..3).all(|n| cluster.node(n).group().voters.len() == 3)
    })
    .await;
    let (before, member) = (cluster.node(leader).metrics(), key(9).node_id());
    // With a leader and without: its silence is the moment to usurp its place.
    for round in 0..2 {
        let refused = |n: usize| cluster.node(n).metrics().refused;
        let counted: Vec<u64> = (0..3).map(refused).collect();
        for term in [before.term + 1, before.term + 1000, u64::MAX] {
            for forged in usurpations(9, term) {
                for n in 0..3 {
                    cluster.node(n).serve(member, &frame(&forged)).await;
                }
            }
        }
        for (n, counted) in counted.iter().enumerate() {
            assert_eq!(refused(n), counted + 15, "node {n} in round {round}");
        }
        if round == 0 {
            let now = cluster.node(leader).metrics();
            assert_eq!((now.term, now.leads), (before.term, true));
            cluster.isolate(leader);
            tokio::time::sleep(Timeouts::default().election_max).await;
        }
    }
    let next = cluster.leader().await;
    let now = cluster.node(next).metrics();
    assert!(
        now.term < before.term + 100,
        "{} after {}",
        now.term,
        before.term
    );
    cluster.net.cut.lock().unwrap().clear();
    written(&cluster.node(next), append(next as u8, "after all this")).await;
    cluster.level().await;
    assert_eq!(cluster.node(0).metrics().entries, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_claims_a_term_no_election_reaches_stops_nobody() {
    let cluster = Cluster::of(3, 5_000).await;
    let leader = cluster.leader().await;
    let liar = (leader + 1) % 3;
    let (before, from) = (cluster.node(leader).metrics(), cluster.node(liar).node());
    for forged in usurpations(liar as u8, u64::MAX) {
        for n in (0..3).filter(|n| *n != liar) {
            cluster.node(n).serve(from, &frame(&forged)).await;
        }
    }
    written(&cluster.node(leader), append(leader as u8, "still here")).await;
    assert!(cluster.node(leader).metrics().term < before.term + 100);
    cluster.level().await;
}

/// The one case in which a legitimate leader is no voter as far as a voter knows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_missed_a_change_of_voters_follows_the_leader_it_brought() {
    let mut cluster = Cluster::of(4, 5_000).await;
    let peer = |n: u8| Peer {
        node: key(n).node_id(),
        addr: String::new(),
    };
    let id = |n: u8| key(n).node_id();
    let first = cluster.node(cluster.leader().await);
    first.set_voters(&[id(0), id(1), id(2)]).await.unwrap();
    cluster.level().await;
    until("node 2 knows who votes", || {
        cluster.node(2).group().voters.len() == 3
    })
    .await;
    cluster.net.cut.lock().unwrap().insert(id(2));
    let leads = cluster.leader().await;
    assert!(leads < 2);
    let leads = cluster.node(leads);
    leads.add_learner(peer(3)).await.unwrap();
    leads.set_voters(&[id(0), id(2), id(3)]).await.unwrap();
    until("node 3 leads", || {
        let leading = [&first, &leads].into_iter().find(|n| n.metrics().leads);
        let Some(leading) = leading.cloned() else {
            return cluster.node(3).metrics().leads;
        };
        tokio::task::block_in_place(|| {
            let to = leading.transfer_leadership(Some(id(3)));
            let _ = tokio::runtime::Handle::current().block_on(to);
        });
        cluster.node(3).metrics().leads
    })
    .await;
    drop((first, leads));
    assert!(!cluster.node(2).group().votes(&id(3)), "it has not heard");
    // With node 0 gone nothing is written without node 2.
    cluster.kill(0).await;
    cluster.net.cut.lock().unwrap().clear();
    let began = std::time::Instant::now();
    written(&cluster.node(3), append(3, "with the two of them")).await;
    eprintln!("followed after {:?}", began.elapsed());
    until("node 2 knows the change", || {
        cluster.node(2).group().votes(&id(3))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_has_few_questions_for_news_waiting_at_a_time() {
    let cluster = Cluster::of(1, 5_000).await;
    let node = cluster.node(0);
    // A new leader writes them by itself; what is news ends the wait for news.
    until("the rules", || {
        node.read_stale(|l| l.rules() == hale_consensus::ledger::RULES)
    })
    .await;
    let (member, after) = (key(9).node_id(), node.metrics().applied);
    let ask = |of: NodeId| {
        let (node, frame) = (cluster.node(0), frame(&Forged::Follow(after, 2_000)));
        tokio::spawn(async move { node.serve(of, &frame).await.len() })
    };
    let asked: Vec<_> = (0..10).map(|_| ask(member)).collect();
    until("some are refused", || node.metrics().refused == 6).await;
    // Others are not in its way, and it may ask again once it was answered.
    assert!(ask(key(8).node_id()).await.unwrap() > 0);
    for one in asked {
        assert!(one.await.unwrap() > 0);
    }
    assert!(ask(member).await.unwrap() > 0);
    assert_eq!(node.metrics().refused, 6);
}
