//! Elections, failures, partitions and catch-up in an in-process cluster.

use crate::support::cluster::{Cluster, test_timeouts};
use crate::support::*;
use hale_consensus::{Consensus, Peer};
use hale_model::NodeId;
use hale_model::ledger::{Acquire, Answer, Budget, BudgetLimit, Command, EntryKind, LedgerError};
use std::sync::Arc;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_loses_no_acknowledged_write() {
    let mut cluster = Cluster::of(3, 5_000).await;
    let mut records = vec![];
    for round in 0..3 {
        let leader = cluster.leader().await;
        // Every node accepts writes and serves reads.
        for n in 0..3 {
            let what = format!("record {round} {n}");
            records.push(append_on(&cluster, n, &what).await);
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
        let survivor = cluster.leader().await;
        assert_ne!(survivor, leader);
        let what = format!("after {round}");
        records.push(append_on(&cluster, survivor, &what).await);
        cluster.start(leader).await;
    }
    cluster.converge().await;
    let chain = cluster.node(0).entries(0..u64::MAX).unwrap();
    for record in &records {
        assert_eq!(
            chain[record.index as usize].hash(),
            record.hash,
            "an acknowledged entry is intact"
        );
    }
    for n in 0..3 {
        cluster.kill(n).await;
        assert_eq!(verified(&cluster.chain(n)).len(), chain.len());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_node_receives_a_snapshot_and_the_audit_log() {
    let mut cluster = Cluster::of(3, 20).await;
    let behind = (cluster.leader().await + 1) % 3;
    cluster.kill(behind).await;
    let leader = cluster.leader().await;
    for n in 0..150 {
        append_on(&cluster, leader, &format!("record {n}")).await;
    }
    let leader_node = cluster.node(cluster.leader().await);
    until("the log is purged", || leader_node.metrics().purged > 60).await;
    drop(leader_node);
    cluster.start(behind).await;
    cluster.converge().await;
    let restarted = cluster.node(behind);
    until("it came by snapshot", || restarted.metrics().snapshot > 60).await;
    drop(restarted);
    append_on(&cluster, behind, "after").await;
    cluster.converge().await;
    cluster.kill(behind).await;
    assert_eq!(verified(&cluster.chain(behind)).len(), 3 + 150 + 1);
}

fn long_lease(by: u8, run: &str) -> Acquire {
    Acquire {
        ttl_ms: 600_000,
        ..acquire(by, "s", run)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partitioned_leader_grants_no_lease() {
    let cluster = Cluster::of(3, 5_000).await;
    let old = cluster.leader().await;
    let cut = cluster.node(old);
    cluster.net.cut.lock().unwrap().insert(cut.node());
    let holder = old as u8;
    let pending = tokio::spawn({
        let cut = Arc::clone(&cut);
        async move {
            cut.propose(Command::Acquire(long_lease(holder, "exe_old")))
                .await
        }
    });
    let new = cluster.leader().await;
    assert_ne!(new, old);
    let request = Command::Acquire(long_lease(new as u8, "exe_new"));
    let granted = cluster.node(new).propose(request).await.unwrap();
    assert!(matches!(granted, Answer::Granted { .. }), "{granted:?}");
    let read = tokio::time::timeout(Duration::from_secs(1), cut.read(|l| l.tip())).await;
    assert!(
        !matches!(read, Ok(Ok(_))),
        "no linearizable read on the minority side"
    );
    cluster.net.cut.lock().unwrap().clear();
    let refused = pending.await.unwrap();
    // The request may reach the new leader after the partition heals, but is never granted.
    let held = matches!(
        refused,
        Ok(Answer::Refused(_)) | Err(LedgerError::NoLeader(_))
    );
    assert!(held, "{refused:?}");
    cluster.converge().await;
}

/// Returns a command that sets a budget.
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
async fn only_idempotent_commands_are_retried_after_a_lost_response() {
    let cluster = Cluster::of(3, 5_000).await;
    let leader = cluster.leader().await;
    let (leader_node, follower) = (cluster.node(leader), cluster.node((leader + 1) % 3));
    let muted = || cluster.net.drops_responses.lock().unwrap();
    muted().insert(leader_node.node());
    let pending = tokio::spawn({
        let (follower, by) = (Arc::clone(&follower), ((leader + 1) % 3) as u8);
        async move { follower.propose(budget(by, 1)).await }
    });
    let has_limit = |node: &Consensus, at_most| {
        let limit = Some(BudgetLimit::AtMost(at_most));
        node.read_stale(|l| l.budget("all").map(|b| b.limit) == limit)
    };
    until("the first value is set", || has_limit(&leader_node, 1)).await;
    leader_node.propose(budget(leader as u8, 2)).await.unwrap();
    muted().clear();
    let result = pending.await.unwrap();
    assert_eq!(result, Err(LedgerError::Interrupted));
    cluster.converge().await;
    assert!(has_limit(&leader_node, 2) && has_limit(&follower, 2));
    // An idempotent command is still retried.
    let entries = leader_node.read_stale(|l| l.tip().entries);
    muted().insert(leader_node.node());
    let pending = tokio::spawn({
        let (follower, by) = (Arc::clone(&follower), ((leader + 1) % 3) as u8);
        async move { follower.propose(append(by, "sent twice")).await }
    });
    until("it is written", || {
        leader_node.read_stale(|l| l.tip().entries) > entries
    })
    .await;
    muted().clear();
    let result = pending.await.unwrap();
    assert!(matches!(result, Ok(Answer::Done { .. })), "{result:?}");
    assert_eq!(leader_node.read_stale(|l| l.tip().entries), entries + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_frames_get_a_response_and_change_nothing() {
    let cluster = Cluster::of(1, 5_000).await;
    let node = cluster.node(0);
    let before = node.metrics().term;
    let outsider = key(9).node_id();
    let mut frame = hale_model::wire::frame(0x10, 7, &[0xff; 40]).unwrap();
    for cut in [0, 3, 17, 18, 30, frame.len()] {
        assert!(!node.serve(outsider, &frame[..cut]).await.is_empty());
    }
    for at in 0..frame.len() {
        frame[at] ^= 0x41;
        assert!(!node.serve(outsider, &frame).await.is_empty());
    }
    assert_eq!(node.metrics().term, before);
    written(&node, append(0, "still here")).await;
    assert_eq!(node.metrics().entries, 2);
}

fn raft_id(n: u8) -> u64 {
    key(n).node_id().raft_id()
}

type Vote = ((u64, u64), bool);
type LogId = ((u64, u64), u64);

/// Mirrors the wire format of the private request type, for forging requests.
#[derive(serde::Serialize)]
#[allow(dead_code, reason = "unused variants preserve the wire indexes")]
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

/// Returns requests with which a non-voter could try to take over or depose the leader.
fn takeover_attempts(by: u8, term: u64) -> Vec<Forged> {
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
async fn a_non_voter_can_neither_lead_nor_depose_the_leader() {
    let cluster = Cluster::of(3, 5_000).await;
    let leader = cluster.leader().await;
    cluster.converge().await;
    // A node that knows no group accepts any sender.
    until("all nodes know the voters", || {
        (0..3).all(|n| cluster.node(n).group().voters.len() == 3)
    })
    .await;
    let (before, member) = (cluster.node(leader).metrics(), key(9).node_id());
    // Round 0 has a leader, and round 1 has lost it.
    for round in 0..2 {
        let refused = |n: usize| cluster.node(n).metrics().refused;
        let counted: Vec<u64> = (0..3).map(refused).collect();
        for term in [before.term + 1, before.term + 1000, u64::MAX] {
            for forged in takeover_attempts(9, term) {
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
            let voter = cluster.node((leader + 1) % 3);
            until("the leader's lease ends", || {
                voter.age() >= Some(test_timeouts().election_max)
                    || voter.metrics().term > before.term
            })
            .await;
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
    append_on(&cluster, next, "after all this").await;
    cluster.converge().await;
    assert_eq!(cluster.node(0).metrics().entries, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_implausible_term_is_ignored() {
    let cluster = Cluster::of(3, 5_000).await;
    let leader = cluster.leader().await;
    let liar = (leader + 1) % 3;
    let (before, from) = (cluster.node(leader).metrics(), cluster.node(liar).node());
    for forged in takeover_attempts(liar as u8, u64::MAX) {
        for n in (0..3).filter(|n| *n != liar) {
            cluster.node(n).serve(from, &frame(&forged)).await;
        }
    }
    append_on(&cluster, leader, "still here").await;
    assert!(cluster.node(leader).metrics().term < before.term + 100);
    cluster.converge().await;
}

/// Covers the only case in which a voter does not know the legitimate leader as a voter.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_missed_a_membership_change_follows_the_new_leader() {
    let mut cluster = Cluster::of(4, 5_000).await;
    let peer = |n: u8| Peer {
        node: key(n).node_id(),
        addr: String::new(),
    };
    let id = |n: u8| key(n).node_id();
    let first = cluster.node(cluster.leader().await);
    first.set_voters(&[id(0), id(1), id(2)]).await.unwrap();
    cluster.converge().await;
    until("node 2 knows the voters", || {
        cluster.node(2).group().voters.len() == 3
    })
    .await;
    cluster.net.cut.lock().unwrap().insert(id(2));
    let leader_node = cluster.leader().await;
    assert!(leader_node < 2);
    let leader_node = cluster.node(leader_node);
    leader_node.add_learner(peer(3)).await.unwrap();
    leader_node
        .set_voters(&[id(0), id(2), id(3)])
        .await
        .unwrap();
    until("node 3 leads", || {
        let leading = [&first, &leader_node]
            .into_iter()
            .find(|n| n.metrics().leads);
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
    drop((first, leader_node));
    assert!(
        !cluster.node(2).group().votes(&id(3)),
        "it missed the change"
    );
    // Without node 0, the quorum needs node 2.
    cluster.kill(0).await;
    cluster.net.cut.lock().unwrap().clear();
    written(&cluster.node(3), append(3, "with the two of them")).await;
    until("node 2 knows the change", || {
        cluster.node(2).group().votes(&id(3))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_polls_are_limited_per_peer() {
    let cluster = Cluster::of(1, 5_000).await;
    let node = cluster.node(0);
    // A new leader upgrades the rules, and that change would end the polls early.
    until_rules_are_current(&node).await;
    let (member, after) = (key(9).node_id(), node.metrics().applied);
    let request = |from: NodeId, wait_ms| {
        let (node, frame) = (cluster.node(0), frame(&Forged::Follow(after, wait_ms)));
        tokio::spawn(async move { node.serve(from, &frame).await.len() })
    };
    let pending: Vec<_> = (0..10).map(|_| request(member, 30_000)).collect();
    until("some are refused", || node.metrics().refused == 6).await;
    // The limit is per peer, and completed polls release it.
    assert!(request(key(8).node_id(), 0).await.unwrap() > 0);
    written(&node, append(0, "ends the polls")).await;
    for one in pending {
        assert!(one.await.unwrap() > 0);
    }
    assert!(request(member, 0).await.unwrap() > 0);
    assert_eq!(node.metrics().refused, 6);
}
