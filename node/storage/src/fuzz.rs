//! The fuzz target for the local store.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::store::{HostStore, Part};
use hale_hostile::Parser;
use std::collections::BTreeMap;
use std::fs;
use std::sync::LazyLock;

/// All fuzz targets of this crate.
pub const PARSERS: &[Parser] = &[Parser {
    name: "host_store",
    seeds: || vec![vec![], vec![0, 0, 0, 9, 9, 0x5a], vec![1, 0, 0, 1, 0, 0]],
    feed: host_store,
}];

/// The files of a store by name, and the rows of its journal.
type State = (BTreeMap<String, Vec<u8>>, Vec<crate::store::Row>);

static STORE: LazyLock<State> = LazyLock::new(|| {
    let dir = tempfile::tempdir().unwrap();
    let store = HostStore::open(dir.path()).unwrap();
    for n in 0..12u8 {
        let part = [Part::Journal, Part::Baselines, Part::Outbox][usize::from(n % 3)];
        let row = (vec![b'k', n], Some(vec![n; 700]));
        store.write(part, [row]).unwrap();
    }
    let rows = store.scan(Part::Journal).unwrap();
    drop(store);
    let files = fs::read_dir(dir.path()).unwrap().flatten();
    let files = files.filter(|f| f.path().is_file()).map(|f| {
        let name = f.file_name().into_string().unwrap();
        (name, fs::read(f.path()).unwrap())
    });
    (files.collect(), rows)
});

/// Corrupts a store and opens it. Each change takes 6 bytes: the file and whether to truncate it
/// (1), the position among its non-zero bytes (4), and the bits to flip (1).
fn host_store(changes: &[u8]) {
    let mut files = STORE.0.clone();
    for change in changes.chunks_exact(6) {
        let place = change[1..5].iter().fold(0, |n, b| n << 8 | usize::from(*b));
        let nth = usize::from(change[0]) / 2 % files.len();
        let Some(bytes) = files.values_mut().nth(nth) else {
            continue;
        };
        let used: Vec<_> = (0..bytes.len()).filter(|n| bytes[*n] != 0).collect();
        if let Some(at) = used.get(place % used.len().max(1)) {
            match change[0].is_multiple_of(2) {
                true => bytes[*at] ^= change[5],
                false => bytes.truncate(*at),
            }
        }
    }
    let is_changed = files != STORE.0;
    let dir = tempfile::tempdir().unwrap();
    for (name, bytes) in files {
        fs::write(dir.path().join(name), bytes).unwrap();
    }
    match HostStore::open(dir.path()) {
        Ok(store) => {
            // Either the changed bytes were unused, or the loss is reported.
            let rows = store.scan(Part::Journal).unwrap();
            assert!(rows.len() <= STORE.1.len());
            let row = (b"new".to_vec(), Some(vec![1]));
            let _ = store.write(Part::Journal, [row]);
        }
        Err(e) => assert!(is_changed, "{e}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold_for;

    #[test]
    fn the_store_survives_corruption_anywhere() {
        hold_for(&PARSERS[0], 24);
    }
}
