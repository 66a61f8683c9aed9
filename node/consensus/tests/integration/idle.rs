//! A group without writes slows its heartbeats, and still replaces a lost leader.

use crate::support::cluster::{Cluster, test_timeouts};
use crate::support::*;
use hale_consensus::Timeouts;
use std::sync::atomic::Ordering;
use std::time::Duration;

async fn idle_cluster() -> (Cluster, usize) {
    let timeouts = Timeouts {
        idle_after: Duration::from_millis(500),
        ..test_timeouts()
    };
    let cluster = Cluster::with_timeouts(3, timeouts).await;
    until_idle(&cluster).await;
    let leader = cluster.leader().await;
    (cluster, leader)
}

/// Stops the leader just after a heartbeat, so that no voter misses the next one for 4 s.
async fn idle_cluster_without_its_leader() -> (Cluster, usize) {
    let (mut cluster, leader) = idle_cluster().await;
    let voter = cluster.node((leader + 1) % 3);
    let is_fresh = || voter.is_idle() && voter.age().unwrap() < Duration::from_millis(100);
    until("an idle heartbeat arrives", is_fresh).await;
    cluster.isolate(leader);
    cluster.kill(leader).await;
    (cluster, leader)
}

async fn until_idle(cluster: &Cluster) {
    let nodes = || cluster.nodes.iter().flatten();
    until("the group is idle", || nodes().all(|n| n.is_idle())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_group_keeps_its_leader_with_few_messages() {
    let (cluster, leader) = idle_cluster().await;
    let (term, requests) = (cluster.node(leader).metrics().term, &cluster.net.requests);
    let before = requests.load(Ordering::Relaxed);
    for _ in 0..60 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let mut nodes = cluster.nodes.iter().flatten();
        assert!(nodes.all(|n| n.is_raft_member() && n.metrics().leader.is_some()));
    }
    // At the normal pace, the leader would send 80.
    let sent = requests.load(Ordering::Relaxed) - before;
    assert!((2..40).contains(&sent), "{sent} requests");
    for n in 0..3 {
        let node = cluster.node(n);
        let record = written(&node, append(n as u8, "after a pause")).await;
        until_idle(&cluster).await;
        let reader = cluster.node((n + 1) % 3);
        assert!(reader.read(|l| l.tip().entries).await.unwrap() > record.index);
    }
    assert_eq!(cluster.node(leader).metrics().term, term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_wakes_the_voters_when_the_leader_is_lost() {
    let (cluster, leader) = idle_cluster().await;
    // The leader's idle heartbeats continue, so no voter is woken by its own timer.
    let unreachable = cluster.node(leader).node();
    cluster
        .net
        .drops_requests
        .lock()
        .unwrap()
        .insert(unreachable);
    let writer = (leader + 1) % 3;
    let command = append(writer as u8, "needs a leader");
    written(&cluster.node(writer), command).await;
    assert_ne!(cluster.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checking_a_lost_leader_wakes_the_voters() {
    let (cluster, leader) = idle_cluster_without_its_leader().await;
    let voter = cluster.node((leader + 1) % 3);
    voter.check_idle_leader().await;
    assert!(!voter.is_idle());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_leader_is_replaced_without_a_request() {
    let (mut cluster, leader) = idle_cluster().await;
    cluster.isolate(leader);
    cluster.kill(leader).await;
    assert_ne!(cluster.leader().await, leader);
    // The group is idle again only when every member responds.
    cluster.net.cut.lock().unwrap().clear();
    cluster.start(leader).await;
    until_idle(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_was_cut_off_does_not_depose_an_idle_leader() {
    let (cluster, leader) = idle_cluster().await;
    let (term, voter) = (
        cluster.node(leader).metrics().term,
        cluster.node((leader + 1) % 3),
    );
    cluster.net.cut.lock().unwrap().insert(voter.node());
    until("the voter misses its leader", || !voter.is_raft_member()).await;
    cluster.net.cut.lock().unwrap().clear();
    until_idle(&cluster).await;
    assert_eq!(voter.metrics().term, term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_leader_transfers_its_leadership() {
    let (cluster, leader) = idle_cluster().await;
    let (old, new) = (cluster.node(leader), cluster.node((leader + 1) % 3));
    let is_old = || old.age().unwrap() > Duration::from_millis(1200);
    until("the acknowledgements are old", is_old).await;
    let successor = old.transfer_leadership(Some(new.node())).await;
    assert_eq!(successor, Ok(new.node()));
}
