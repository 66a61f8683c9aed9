//! Expiry of tokens, queue positions and orphaned grants on the leader's clock.

use crate::support::*;
use hale_audit::{enrolment, removal};
use hale_consensus::{Consensus, LedgerEvent, ledger};
use hale_model::ledger::{Answer, Command, EntryKind};
use hale_model::{Digest, HostName, Timestamp, TokenId};
use std::time::{Duration, Instant};
use tempfile::tempdir;

fn host(n: u8) -> HostName {
    HostName::new(format!("host-{n}")).unwrap()
}

fn token(ttl_ms: u64) -> (TokenId, Command) {
    let id = TokenId::of([7; 5]);
    let command = Command::CreateToken {
        id: id.clone(),
        verifier: Digest::of(b"secret"),
        uses: 1,
        ttl_ms,
        by: "ada".into(),
        expires_at_ms: 0,
        entry: signed(EntryKind::Token, 0, "token"),
    };
    (id, command)
}

async fn admit_second_node(node: &Consensus) {
    let (id, create) = token(60_000);
    written(node, create).await;
    let second = key(1).node_id();
    let admit = Command::Admit {
        token: id,
        node: second,
        host: host(1),
        entry: enrolment::sign(second, &host(1), &key(0)),
    };
    written(node, admit).await;
}

#[tokio::test]
async fn a_leader_upgrades_the_rules() {
    let dir = tempdir().unwrap();
    let node = node(dir.path()).await;
    until_rules_are_current(&node).await;
    node.stop().await;
}

#[tokio::test]
async fn a_token_expires_after_its_ttl() {
    let dir = tempdir().unwrap();
    let node = node(dir.path()).await;
    let (id, create) = token(1_000);
    let created_at = Instant::now();
    written(&node, create).await;
    until("the token's end", || {
        node.read_stale(|l| l.token(&id).is_some_and(|t| !t.live))
    })
    .await;
    assert!(created_at.elapsed() >= Duration::from_secs(1));
    node.stop().await;
}

#[tokio::test]
async fn a_queue_position_expires_without_retries() {
    let dir = tempdir().unwrap();
    let node = node(dir.path()).await;
    until_rules_are_current(&node).await;
    let (mut events, queued_at) = (node.subscribe(), Instant::now());
    for run in ["exe_1", "exe_2"] {
        let mut request = acquire(0, "s", run);
        request.ttl_ms = 600_000;
        node.propose(Command::Acquire(request)).await.unwrap();
    }
    while !matches!(events.recv().await.unwrap(), LedgerEvent::WaitEnded(_)) {}
    assert_eq!(node.read_stale(|l| l.waiting().count()), 0);
    assert!(queued_at.elapsed() >= ledger::limits::WAIT_TTL);
    node.stop().await;
}

#[tokio::test]
async fn the_leader_closes_an_orphaned_grant_after_its_ttl() {
    let dir = tempdir().unwrap();
    let node = node(dir.path()).await;
    admit_second_node(&node).await;
    let second = key(1).node_id();
    let granted = request_lease(&node, 1, "exe_1").await;
    let Answer::Granted { fence, .. } = granted else {
        panic!("{granted:?}")
    };
    let mut events = node.subscribe();
    let at = Timestamp::from_millis(0);
    let removed = Instant::now();
    written(
        &node,
        Command::Remove {
            node: second,
            by: "ada".into(),
            reason: "retired".into(),
            entry: removal::sign(second, &host(1), "ada", "retired", at, &key(0)),
        },
    )
    .await;
    let next = Command::Acquire(acquire(0, "s", "exe_2"));
    node.propose(next).await.unwrap();
    let closed = loop {
        match events.recv().await.unwrap() {
            LedgerEvent::Granted(_) => panic!("the orphaned grant did not block its scope"),
            LedgerEvent::Closed { lease, .. } => break lease,
            _ => {}
        }
    };
    assert_eq!(closed.fence, fence);
    assert!(
        removed.elapsed() >= Duration::from_secs(1),
        "not before its ttl"
    );
    let entries = node.entries(0..u64::MAX).unwrap();
    let entry = entries.iter().rfind(|e| e.fence == fence).unwrap();
    let body: serde_json::Value = serde_json::from_slice(&entry.body).unwrap();
    assert_eq!((entry.kind, entry.fence), (EntryKind::Record, fence));
    assert_eq!(body["schema"], "hale.abandoned.v1");
    node.stop().await;
}
