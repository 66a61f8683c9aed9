//! Fuzz targets that open corrupt files.

use super::{CLUSTER, entries, id};
use crate::ledger::Ledger;
use crate::store::log::LogStore;
use crate::store::state::{Progress, StateStore};
use hale_hostile::Parser;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

/// The Raft log's file.
pub(super) const RAFT_LOG: Parser = Parser {
    name: "raft_log",
    seeds: || vec![LOG.1.clone()],
    feed: raft_log,
};

/// The applied state's files. The input describes the damage; see [`corrupt`].
pub(super) const STATE_STORE: Parser = Parser {
    name: "state_store",
    seeds: || vec![vec![], vec![1, 0, 0, 0, 9, 0xff], vec![0, 0, 9, 9]],
    feed: state_store,
};

/// The file name and contents of a small Raft log.
static LOG: LazyLock<(String, Vec<u8>)> = LazyLock::new(|| {
    let dir = tempfile::tempdir().unwrap();
    let log = LogStore::open(dir.path(), CLUSTER).unwrap();
    for entry in entries() {
        log.continue_with(crate::types::Vote::new(2, 3), &entry)
            .unwrap();
    }
    log.close();
    let mut files = files(dir.path());
    files.retain(|name, _| name.ends_with(".wal"));
    files.pop_last().unwrap()
});

/// The files of a small state.
static STATE: LazyLock<BTreeMap<String, Vec<u8>>> = LazyLock::new(|| {
    let dir = tempfile::tempdir().unwrap();
    let (store, ..) = StateStore::open(dir.path()).unwrap();
    let mut ledger = Ledger::decode(&super::unhex(super::STATE)).unwrap();
    let progress = |n| Progress {
        last: Some(id(n)),
        membership: openraft::StoredMembership::default(),
    };
    store
        .replace(ledger.take_all().unwrap(), &progress(16))
        .unwrap();
    for (command, n) in super::commands().into_iter().zip(1_000..) {
        ledger.apply(n, command);
        store
            .write(ledger.take_touched().unwrap(), &progress(n))
            .unwrap();
    }
    drop(store);
    files(dir.path())
});

/// Reads the files of a directory, by name.
fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap().flatten() {
        let (path, name) = (entry.path(), entry.file_name().into_string().unwrap());
        if path.is_file() {
            found.insert(name, fs::read(&path).unwrap());
        }
    }
    found
}

fn raft_log(bytes: &[u8]) {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(&LOG.0), bytes).unwrap();
    let Ok(log) = LogStore::open(dir.path(), CLUSTER) else {
        return;
    };
    let Ok(ends) = log.ends() else {
        return;
    };
    let from = ends.purged.map_or(0, |p| p.index);
    let _ = log.read_from(from);
    log.close();
}

fn state_store(mutations: &[u8]) {
    let dir = tempfile::tempdir().unwrap();
    for (name, bytes) in corrupt(&STATE, mutations) {
        fs::write(dir.path().join(name), bytes).unwrap();
    }
    drop(StateStore::open(dir.path()));
}

/// Applies mutations of 6 bytes each: a file selector, an index into the file's non-zero bytes, and
/// a mask. An even selector flips bits at that position; an odd one truncates the file there.
fn corrupt(files: &BTreeMap<String, Vec<u8>>, mutations: &[u8]) -> BTreeMap<String, Vec<u8>> {
    let mut files = files.clone();
    for change in mutations.chunks_exact(6) {
        let (file, position) = (usize::from(change[0]), &change[1..5]);
        let position = position.iter().fold(0, |n, b| n << 8 | usize::from(*b));
        let count = files.len();
        let Some(bytes) = files.values_mut().nth(file / 2 % count) else {
            continue;
        };
        let used: Vec<_> = (0..bytes.len()).filter(|n| bytes[*n] != 0).collect();
        let Some(at) = used.get(position % used.len().max(1)) else {
            continue;
        };
        if file.is_multiple_of(2) {
            bytes[*at] ^= change[5];
        } else {
            bytes.truncate(*at);
        }
    }
    files
}
