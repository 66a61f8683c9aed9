//! A process that is killed while it compacts a database loses no synced row.

use hale_consensus::SledDir;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;

/// Makes the test program compact this database and exit.
const DATABASE: &str = "HALE_TEST_COMPACT";
const TEST: &str = "compaction::a_kill_at_any_step_of_a_compaction_loses_nothing";

/// Returns rows of which the last are large enough to be stored as blobs.
fn rows() -> impl Iterator<Item = (sled::IVec, sled::IVec)> {
    (0..4_u8).map(|n| (vec![n].into(), vec![n; usize::from(n) * 70_000].into()))
}

fn create(path: &Path) {
    let dir = SledDir::open(path).unwrap();
    for (key, value) in rows() {
        dir.db().insert(key, value).unwrap();
    }
    dir.db().flush().unwrap();
    std::fs::write(path.join("FORMAT"), "1").unwrap();
}

/// Compacts in a child process, and returns whether it was killed at its `nth` such system call.
fn is_killed_at(path: &Path, call: &str, nth: u32) -> bool {
    let output = Command::new("strace")
        .args(["-f", "-qq", "-o", "/dev/null", "-e"])
        .arg(format!("inject={call}:signal=KILL:when={nth}"))
        .arg(std::env::current_exe().unwrap())
        .args([TEST, "--exact"])
        .env(DATABASE, path)
        .output()
        .expect("this test needs strace");
    let is_killed = output.status.signal() == Some(9);
    assert!(is_killed || output.status.success(), "{output:?}");
    is_killed
}

#[test]
fn a_kill_at_any_step_of_a_compaction_loses_nothing() {
    if let Some(path) = std::env::var_os(DATABASE) {
        let dir = SledDir::open(Path::new(&path)).unwrap();
        dir.compact(&["FORMAT"]).unwrap();
        return;
    }
    for call in ["linkat", "fsync", "renameat2", "unlinkat"] {
        for nth in 1.. {
            let top = tempfile::tempdir().unwrap();
            let path = top.path().join("state");
            create(&path);
            let is_killed = is_killed_at(&path, call, nth);
            let dir = SledDir::open(&path).unwrap();
            let found = dir.db().iter().map(Result::unwrap);
            assert!(found.eq(rows()), "rows differ after {call} {nth}");
            assert_eq!(std::fs::read(path.join("FORMAT")).unwrap(), b"1");
            assert_eq!(top.path().read_dir().unwrap().count(), 1, "a copy is left");
            if !is_killed {
                assert!(nth > 1, "a compaction never calls {call}");
                break;
            }
        }
    }
}
