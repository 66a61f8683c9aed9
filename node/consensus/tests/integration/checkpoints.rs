//! Cosigning and pruning in a real Raft group.

use crate::support::cluster::Cluster;
use crate::support::*;
use hale_audit::note::Note;
use hale_consensus::{ChainStore, Consensus, Peer};
use hale_model::HostName;
use hale_model::ledger::{Command, EntryKind};

/// Waits for the published checkpoint of the whole log by `voters` voters.
async fn covered(node: &Consensus, voters: usize) -> Note {
    until("a checkpoint of every entry", || {
        node.read_stale(|l| {
            let active = l.cosigners().active.as_ref().map(|a| a.set.voters.len());
            active == Some(voters)
                && l.checkpoint()
                    .is_some_and(|note| note.tree.size == l.tip().entries)
        })
    })
    .await;
    node.read_stale(|l| l.checkpoint().unwrap())
}

async fn add_learner(cluster: &mut Cluster, leader: usize) -> usize {
    let n = cluster.add().await;
    let (node, host) = (
        key(n as u8).node_id(),
        HostName::new(format!("host-{n}")).unwrap(),
    );
    let entry = signed(EntryKind::Enrolment, leader as u8, &format!("enrol {n}"));
    written(&cluster.node(leader), Command::Enrol { node, host, entry }).await;
    let addr = String::new();
    cluster
        .node(leader)
        .add_learner(Peer { node, addr })
        .await
        .unwrap();
    n
}

#[tokio::test(flavor = "multi_thread")]
async fn one_origin_outlives_its_founder_and_a_change_of_voters() {
    let mut cluster = Cluster::cosigning(3, 5_000).await;
    let first = covered(&cluster.node(0), 3).await;
    cluster.kill(0).await;
    let leader = cluster.leader().await;
    let new = add_learner(&mut cluster, leader).await;
    let voters = [1, 2, new].map(|n| key(n as u8).node_id());
    cluster.node(leader).set_voters(&voters).await.unwrap();
    let is_active = |l: &hale_consensus::Ledger| {
        let active = l.cosigners().active.as_ref();
        active.is_some_and(|a| a.set.voter(&voters[2]).is_some())
    };
    until("the handover", || cluster.node(new).read_stale(is_active)).await;
    cluster.kill(leader).await;
    cluster.leader().await;
    let entry = append_on(&cluster, new, "after").await;
    let last = cluster.node(new).fresh_checkpoint().await.unwrap();
    assert_eq!(
        (last.origin, last.tree.size),
        (first.origin, entry.index + 1)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_signed_another_history_refuses_and_keeps_the_evidence() {
    let mut cluster = Cluster::cosigning(3, 5_000).await;
    let note = covered(&cluster.node(0), 3).await;
    cluster.kill(2).await;
    let other = serde_json::json!([[note.origin, { "size": 2, "root": note.tree.root }]]);
    std::fs::write(
        cluster.dirs[2].path().join("ledger/cosigned.json"),
        other.to_string(),
    )
    .unwrap();
    cluster.start(2).await;
    written(&cluster.node(0), append(0, "next")).await;
    let leader = cluster.node(cluster.leader().await);
    for _ in 0..50 {
        if cluster.node(2).checkpoint_conflict().is_some() {
            break;
        }
        let note = leader.fresh_checkpoint().await.unwrap();
        assert_eq!(
            note.signatures.len(),
            3,
            "the log key and the 2 other voters"
        );
    }
    let conflict = cluster.node(2).checkpoint_conflict().unwrap();
    assert!(
        conflict.what.contains("does not extend the 2 entries"),
        "{}",
        conflict.what
    );
    assert!(
        std::fs::read_to_string(conflict.file)
            .unwrap()
            .contains(&note.origin)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_voter_starts_from_a_pruned_log_and_cosigns_it() {
    let mut cluster = Cluster::cosigning(1, 20).await;
    for n in 0..120 {
        written(&cluster.node(0), append(0, &format!("entry {n}"))).await;
    }
    cluster.kill(0).await;
    let log = cluster.chain(0).segments().unwrap();
    log.seal().unwrap();
    log.prune(0).unwrap();
    let pruned = log.pruned();
    drop(log);
    cluster.start(0).await;
    let new = add_learner(&mut cluster, 0).await;
    cluster
        .node(0)
        .set_voters(&[key(0).node_id(), key(1).node_id()])
        .await
        .unwrap();
    let note = covered(&cluster.node(new), 2).await;
    cluster.kill(new).await;
    let chain = cluster.chain(new);
    assert!(pruned > 120 && chain.pruned() == pruned);
    assert_eq!(chain.root_at(note.tree.size).unwrap(), note.tree.root);
}
