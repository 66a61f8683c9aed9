//! Repeatedly kills a writing node with SIGKILL. Every acknowledged write must survive, and the
//! audit log must verify.

use crate::support::*;
use hale_model::Fence;
use hale_model::chain::Entry;
use hale_model::ledger::{Answer, Command};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Stdio};

const CHILD: &str = "HALE_KILL_TEST_DIR";
const KILLS: usize = 12;

/// The child process's entry point. It does nothing unless the parent passes a directory.
#[tokio::test]
async fn child_writes_until_it_is_killed() {
    let Ok(dir) = std::env::var(CHILD) else {
        return;
    };
    let node = node(Path::new(&dir)).await;
    let mut out = std::io::stdout().lock();
    for n in node.read_stale(|l| l.tip().entries).. {
        let run = format!("exe_{n}");
        let granted = node
            .propose(Command::Acquire(acquire(0, &run, &run)))
            .await
            .unwrap();
        let Answer::Granted { fence, .. } = granted else {
            panic!("{granted:?}")
        };
        writeln!(out, "\ngranted {fence} {run}").unwrap();
        let record = written(&node, close(0, fence, &run)).await;
        writeln!(out, "\nclosed {fence} {}", record.hash).unwrap();
        out.flush().unwrap();
    }
}

fn spawn(dir: &Path) -> Child {
    std::process::Command::new(std::env::current_exe().unwrap())
        .args([
            "kill::child_writes_until_it_is_killed",
            "--exact",
            "--nocapture",
        ])
        .env(CHILD, dir)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Kills the child after `lines` acknowledgements, and collects all that it printed.
fn kill_after(child: &mut Child, lines: usize, acknowledged: &mut Vec<String>) {
    let out = BufReader::new(child.stdout.take().unwrap());
    let mut count = 0;
    for line in out.lines().map_while(Result::ok) {
        if line.starts_with("granted") || line.starts_with("closed") {
            acknowledged.push(line);
            count += 1;
            if count == lines {
                child.kill().unwrap();
            }
        }
    }
    child.wait().unwrap();
    assert!(count >= lines, "the child exited after {count} lines");
}

/// Checks that every acknowledged write is in the audit log, and returns the number of grants.
fn assert_durable(acknowledged: &[String], chain: &[Entry]) -> usize {
    let logged: BTreeMap<(u64, &str), _> = chain
        .iter()
        .map(|e| ((e.fence.0, e.kind.as_str()), e.hash()))
        .collect();
    let (mut last, mut granted) = (Fence(0), 0);
    for line in acknowledged {
        let fields: Vec<_> = line.split(' ').collect();
        let fence: u64 = fields[1].parse().unwrap();
        if fields[0] == "granted" {
            assert!(Fence(fence) > last, "fences rise: {line}");
            assert!(logged.contains_key(&(fence, "intent")), "lost: {line}");
            (last, granted) = (Fence(fence), granted + 1);
        } else {
            let hash = logged[&(fence, "record")].to_string();
            assert_eq!(hash, fields[2], "lost: {line}");
        }
    }
    granted
}

#[tokio::test]
async fn nothing_is_acknowledged_when_the_disk_fails_to_sync() {
    for nth in [30, 61, 100] {
        let dir = tempfile::tempdir().unwrap();
        let inject = format!("inject=fdatasync:error=EIO:when={nth}");
        let child = std::process::Command::new("strace")
            .args([
                "-f",
                "-qq",
                "-o",
                "/dev/null",
                "-e",
                "trace=fdatasync",
                "-e",
                &inject,
            ])
            .arg(std::env::current_exe().unwrap())
            .args([
                "kill::child_writes_until_it_is_killed",
                "--exact",
                "--nocapture",
            ])
            .env(CHILD, dir.path())
            .stderr(Stdio::null())
            .output();
        let Ok(child) = child else {
            hale_hostile::skipped("strace is not installed; it makes the disk fail");
            return;
        };
        assert!(!child.status.success(), "the failed write is reported");
        let out = String::from_utf8(child.stdout).unwrap();
        let is_line = |l: &&str| l.starts_with("granted") || l.starts_with("closed");
        let acknowledged: Vec<_> = out.lines().filter(is_line).map(str::to_owned).collect();
        let node = node(dir.path()).await;
        let granted = assert_durable(&acknowledged, &node.entries(0..u64::MAX).unwrap());
        assert!(granted > 5, "{granted}");
        node.stop().await;
    }
}

#[tokio::test]
async fn nothing_acknowledged_is_lost_by_sigkill() {
    let dir = tempfile::tempdir().unwrap();
    let mut acknowledged = vec![];
    for round in 0..KILLS {
        // Odd numbers end between a grant and its close, large ones cross a checkpoint.
        kill_after(&mut spawn(dir.path()), 1 + round * 13, &mut acknowledged);
    }
    let node = node(dir.path()).await;
    let entries = node.entries(0..u64::MAX).unwrap();
    let granted = assert_durable(&acknowledged, &entries);
    let open = node.read(|l| l.leases().count()).await.unwrap();
    assert!(
        open <= KILLS && granted > 300,
        "{open} open, {granted} granted"
    );
    node.stop().await;
    let bodies = verified(&chain(dir.path()));
    assert_eq!(bodies.len(), entries.len());
}
