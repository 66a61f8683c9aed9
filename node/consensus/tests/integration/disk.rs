//! Recovery from a full disk. These tests need root to mount a small tmpfs.

use crate::support::*;
use hale_consensus::Consensus;
use hale_model::ledger::LedgerError;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// A disk of 24 MiB.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn mount() -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
        let mount = ["-t", "tmpfs", "-o", "size=24m", "tmpfs"];
        let mounted = Command::new("mount").args(mount).arg(dir.path()).output();
        if mounted.is_ok_and(|m| m.status.success()) {
            return Some(Self(dir));
        }
        hale_hostile::skipped("a tmpfs can't be mounted here; run as root to test a full disk");
        None
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn fill(&self) {
        let mut file = std::fs::File::create(self.path().join("filler")).unwrap();
        while file.write_all(&[1; 4096]).is_ok() {}
    }

    fn free_space(&self) {
        std::fs::remove_file(self.path().join("filler")).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.path()).status();
    }
}

async fn start(disk: &SmallDisk, reserve_bytes: u64) -> Consensus {
    let mut config = config(disk.path(), 0);
    config.reserve_bytes = reserve_bytes;
    start_alone(disk.path(), config).await.unwrap()
}

/// Retries a write until it succeeds, for about 20 s.
async fn write_with_retries(node: &Consensus, what: &str) {
    for _ in 0..400 {
        if node.propose(append(0, what)).await.is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("it never recovered: {:?}", node.metrics());
}

async fn fills_and_recovers(reserve_bytes: u64) {
    let Some(disk) = SmallDisk::mount() else {
        return;
    };
    let node = start(&disk, reserve_bytes).await;
    node.found().await.unwrap();
    let mut acknowledged = vec![];
    for n in 0..20 {
        acknowledged.push(written(&node, append(0, &format!("record {n}"))).await);
    }
    disk.fill();
    let mut refused = None;
    for n in 0..2_000 {
        let filler = "x".repeat(2_000);
        match node.propose(append(0, &format!("full {n} {filler}"))).await {
            Ok(hale_model::ledger::Answer::Done { entry: Some(entry) }) => acknowledged.push(entry),
            Ok(other) => panic!("{other:?}"),
            Err(e) => {
                refused = Some(e);
                break;
            }
        }
    }
    let refused = refused.expect("a full disk rejects writes");
    assert!(matches!(refused, LedgerError::Storage(_)), "{refused}");
    disk.free_space();
    write_with_retries(&node, "room again").await;
    let entries = node.entries(0..u64::MAX).unwrap();
    for entry in &acknowledged {
        assert_eq!(
            entries[entry.index as usize].hash(),
            entry.hash,
            "an acknowledged entry is intact"
        );
    }
    node.stop().await;
    let node = start(&disk, reserve_bytes).await;
    write_with_retries(&node, "after a restart").await;
    node.stop().await;
    assert!(verified(&chain(disk.path())).len() >= acknowledged.len() + 3);
}

#[tokio::test]
async fn writes_stop_at_the_reserve_and_resume_when_space_is_freed() {
    fills_and_recovers(4 << 20).await;
}

#[tokio::test]
async fn raft_restarts_when_a_full_disk_has_space_again() {
    fills_and_recovers(0).await;
}
