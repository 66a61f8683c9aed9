//! Writes, restarts and damaged files on a single-node cluster.

use crate::support::*;
use hale_consensus::{ChainStore, Consensus, ConsensusError, LedgerEvent, NoPeers, StoreError};
use hale_model::ledger::{Answer, Approval, ApprovalState, Command, EntryKind, Refusal};
use hale_model::{ApprovalId, Digest, HostName, IncidentId, PlaybookName};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::tempdir;

async fn start(dir: &Path, n: u8) -> Result<Consensus, ConsensusError> {
    start_alone(dir, config(dir, n)).await
}

async fn start_error(dir: &Path) -> String {
    match start(dir, 0).await {
        Ok(_) => panic!("it started"),
        Err(e) => e.to_string(),
    }
}

#[track_caller]
fn assert_mentions(error: &str, parts: [&str; 2]) {
    assert!(parts.into_iter().all(|p| error.contains(p)), "{error}");
}

#[tokio::test]
async fn acknowledged_writes_survive_a_restart() {
    let dir = tempdir().unwrap();
    let first = node(dir.path()).await;
    let granted = request_lease(&first, 0, "exe_1").await;
    let Answer::Granted { fence, .. } = granted else {
        panic!("{granted:?}")
    };
    written(&first, close(0, fence, "done")).await;
    let tip = first.read(|l| l.tip()).await.unwrap();
    first.stop().await;

    let second = node(dir.path()).await;
    assert_eq!(second.read(|l| l.tip()).await.unwrap(), tip);
    assert!(matches!(second.found().await, Err(ConsensusError::Founded)));
    let again = second.propose(close(0, fence, "otherwise")).await.unwrap();
    assert_eq!(again, Answer::Refused(Refusal::AlreadyClosed(fence)));
    let next = request_lease(&second, 0, "exe_2").await;
    assert!(matches!(next, Answer::Granted { fence: f, .. } if f > fence));
    second.stop().await;
    let bodies = verified(&chain(dir.path()));
    assert_eq!(
        bodies.len(),
        4,
        "enrolment, intent, record, intent: {bodies:?}"
    );
}

#[tokio::test]
async fn snapshots_purge_the_log_and_lose_nothing() {
    let dir = tempdir().unwrap();
    // A node that is dropped without `stop` releases its files asynchronously.
    let start = || async {
        for _ in 0..3_000 {
            let chain = Arc::new(chain(dir.path()));
            let mut config = config(dir.path(), 0);
            config.snapshot_every = 20;
            match Consensus::start(config, chain, Arc::new(NoPeers)).await {
                Ok(node) => return node,
                Err(ConsensusError::Store(StoreError::InUse { .. })) => {}
                Err(e) => panic!("{e}"),
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        panic!("its files are still in use")
    };
    let first = start().await;
    first.found().await.unwrap();
    for n in 0..100 {
        written(&first, append(0, &format!("record {n}"))).await;
    }
    until("the log is purged", || first.metrics().purged > 50).await;
    let tip = first.read_stale(|l| l.tip());
    drop(first);
    let second = start().await;
    assert_eq!(second.read(|l| l.tip()).await.unwrap(), tip);
    written(&second, append(0, "after")).await;
    second.stop().await;
    assert_eq!(verified(&chain(dir.path())).len(), 102);
}

#[tokio::test]
async fn an_expired_lease_stays_open_until_it_is_closed() {
    let dir = tempdir().unwrap();
    let node = node(dir.path()).await;
    let mut events = node.subscribe();
    let requested_at = std::time::Instant::now();
    let granted = request_lease(&node, 0, "exe_1").await;
    let Answer::Granted { fence, ttl_ms } = granted else {
        panic!("{granted:?}")
    };
    loop {
        if let LedgerEvent::Expired(lease) = events.recv().await.unwrap() {
            assert_eq!(lease.fence, fence);
            break;
        }
    }
    assert!(
        requested_at.elapsed().as_millis() as u64 >= ttl_ms,
        "not before its ttl"
    );
    let live = node.read(|l| l.lease(fence).map(|l| l.live)).await.unwrap();
    assert_eq!(live, Some(false));
    written(&node, close(0, fence, "late")).await;
    node.stop().await;
}

#[tokio::test]
async fn an_undecided_approval_expires_and_is_logged() {
    let dir = tempdir().unwrap();
    let node = node(dir.path()).await;
    let mut events = node.subscribe();
    let id = ApprovalId::new("apr_1").unwrap();
    let approval_request = Approval {
        id: id.clone(),
        incident: IncidentId::new("inc_1").unwrap(),
        host: HostName::new("host-0").unwrap(),
        node: key(0).node_id(),
        playbook: PlaybookName::new("restart").unwrap(),
        version: "1.0.0".into(),
        plan_digest: Digest::of(b"plan"),
        plan: b"{}".to_vec(),
        rationale: String::new(),
        confidence_ppm: 800_000,
        ttl_ms: 1_000,
        asked_at_ms: 0,
        state: ApprovalState::Waiting,
        answered_by: None,
        entry: signed(EntryKind::Approval, 0, "ask"),
    };
    written(&node, Command::AskApproval(approval_request)).await;
    loop {
        if let LedgerEvent::Approval {
            state: ApprovalState::Expired,
            ..
        } = events.recv().await.unwrap()
        {
            break;
        }
    }
    let last = node.entries(2..3).unwrap().remove(0);
    let body: serde_json::Value = serde_json::from_slice(&last.body).unwrap();
    assert_eq!(
        (&body["state"], &body["incident"]),
        (&"expired".into(), &"inc_1".into())
    );
    node.stop().await;
}

#[tokio::test]
async fn a_node_without_a_cluster_reports_no_leader() {
    let dir = tempdir().unwrap();
    let mut config = config(dir.path(), 0);
    config.timeouts.write = std::time::Duration::from_millis(200);
    let node = start_alone(dir.path(), config).await.unwrap();
    assert!(!node.is_founded());
    let error = node.propose(append(0, "x")).await.unwrap_err();
    assert!(error.to_string().contains("no leader"), "{error}");
    assert!(node.read(|_| ()).await.is_err());
    node.read_stale(|l| assert_eq!(l.tip().entries, 0));
    node.stop().await;
}

#[tokio::test]
async fn a_directory_in_use_or_of_another_node_is_refused() {
    let dir = tempdir().unwrap();
    let first = node(dir.path()).await;
    let elsewhere = tempdir().unwrap();
    let second = Arc::new(chain(elsewhere.path()));
    let in_use = Consensus::start(config(dir.path(), 0), second, Arc::new(NoPeers)).await;
    let in_use = in_use.err().unwrap();
    assert!(
        matches!(in_use, ConsensusError::Store(StoreError::InUse { .. })),
        "{in_use}"
    );
    first.stop().await;
    let foreign = start(dir.path(), 1).await.err().unwrap();
    assert!(
        matches!(foreign, ConsensusError::Store(StoreError::Foreign { .. })),
        "{foreign}"
    );
    std::fs::write(dir.path().join("ledger/FORMAT"), "hale consensus 9\nx\n").unwrap();
    let newer = start(dir.path(), 0).await.err().unwrap();
    assert!(
        matches!(newer, ConsensusError::Store(StoreError::Newer { .. })),
        "{newer}"
    );
}

/// Returns the directory of a stopped node with 30 records.
async fn with_history() -> tempfile::TempDir {
    let dir = tempdir().unwrap();
    let node = node(dir.path()).await;
    for n in 0..30 {
        written(&node, append(0, &format!("record {n}"))).await;
    }
    node.stop().await;
    dir
}

fn wal(dir: &Path) -> PathBuf {
    let log = dir.join("ledger/log");
    let files = std::fs::read_dir(log).unwrap().map(|f| f.unwrap().path());
    files
        .filter(|f| f.extension().is_some_and(|e| e == "wal"))
        .max()
        .unwrap()
}

/// Damages `count` bytes at a fraction of the file's length.
fn flip(path: &Path, at: f64, count: usize) {
    let mut bytes = std::fs::read(path).unwrap();
    let at = (bytes.len() as f64 * at) as usize;
    bytes[at..at + count].iter_mut().for_each(|b| *b ^= 0x55);
    std::fs::write(path, bytes).unwrap();
}

#[tokio::test]
async fn a_damaged_log_is_refused_wherever_the_damage_is() {
    let whole = with_history().await;
    for part in [0.1, 0.3, 0.5, 0.7, 0.9] {
        let dir = tempdir().unwrap();
        copy(whole.path(), dir.path());
        // Up to 7 bytes after a frame are padding, which holds no data and has no checksum.
        flip(&wal(dir.path()), part, 8);
        let error = start_error(dir.path()).await;
        assert!(
            error.contains("ledger/log") && error.contains("backup"),
            "{part}: {error}"
        );
    }
}

#[tokio::test]
async fn a_truncated_raft_log_is_refused() {
    let dir = with_history().await;
    let path = wal(dir.path());
    let bytes = std::fs::read(&path).unwrap();
    std::fs::write(&path, &bytes[..bytes.len() / 2]).unwrap();
    let error = start_error(dir.path()).await;
    assert_mentions(&error, ["ledger/log", "backup"]);
    // The audit log reveals the truncation even without the applied state.
    std::fs::remove_dir_all(dir.path().join("ledger/state")).unwrap();
    let error = start_error(dir.path()).await;
    assert_mentions(&error, ["ledger/log", "backup"]);
}

#[tokio::test]
async fn a_lost_log_is_refused() {
    let dir = with_history().await;
    std::fs::remove_dir_all(dir.path().join("ledger/log")).unwrap();
    let error = start_error(dir.path()).await;
    assert_mentions(&error, ["ledger/log", "vote"]);
}

#[tokio::test]
async fn a_damaged_state_is_refused_or_rebuilt() {
    let dir = with_history().await;
    let db = dir.path().join("ledger/state/db");
    let whole = std::fs::read(&db).unwrap();
    for n in 1..20 {
        std::fs::write(&db, &whole).unwrap();
        flip(&db, f64::from(n) / 20.0, 1);
        match start(dir.path(), 0).await {
            // The damage hit free space, or sled fell back to an older state and the log was
            // replayed.
            Ok(node) => {
                assert_eq!(
                    node.read(|l| l.tip().entries).await.unwrap(),
                    31,
                    "part {n}"
                );
                node.stop().await;
            }
            Err(e) => {
                let error = e.to_string();
                assert_mentions(&error, ["ledger/state", "backup"]);
            }
        }
    }
}

#[tokio::test]
async fn a_truncated_audit_log_is_refused() {
    let dir = with_history().await;
    let first_ten = chain(dir.path()).read(0..10).unwrap();
    std::fs::remove_dir_all(dir.path().join("chain")).unwrap();
    chain(dir.path()).append(&first_ten).unwrap();
    let error = start_error(dir.path()).await;
    assert_mentions(&error, ["10 entries", "backup"]);
}

fn copy(from: &Path, to: &Path) {
    for file in std::fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        let to = to.join(file.file_name());
        if file.path().is_dir() {
            std::fs::create_dir_all(&to).unwrap();
            copy(&file.path(), &to);
        } else {
            std::fs::copy(file.path(), to).unwrap();
        }
    }
}
