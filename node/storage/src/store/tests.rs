//! Tests of durability and of corruption detection.

use super::*;

#[test]
fn writes_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    let store = HostStore::open(&path).unwrap();
    store
        .write(Part::Journal, [(b"a".to_vec(), Some(b"1".to_vec()))])
        .unwrap();
    store
        .write(
            Part::Journal,
            [(b"b".to_vec(), Some(b"2".to_vec())), (b"a".to_vec(), None)],
        )
        .unwrap();
    drop(store);
    let store = HostStore::open(&path).unwrap();
    assert_eq!(
        store.scan(Part::Journal).unwrap(),
        [(b"b".to_vec(), b"2".to_vec())]
    );
    assert_eq!(store.scan(Part::Outbox).unwrap(), []);
}

#[test]
fn concurrent_writes_beside_large_rows_lose_nothing_and_take_bounded_space() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    let store = HostStore::open(&path).unwrap();
    let large = Vec::from_iter((1..10).map(|n| (vec![n], vec![n; 40_000])));
    let parts = [Part::Journal, Part::Incidents];
    // Each round splits and merges a page, and sled leaks its file.
    let churn = |part| {
        let rows = large.iter().cloned().map(|(key, value)| (key, Some(value)));
        store.write(part, rows).unwrap();
        for _ in 0..100 {
            for value in [Some(vec![]), None] {
                let rows = (10..24).map(|n| (vec![n], value.clone()));
                store.write(part, rows).unwrap();
            }
        }
    };
    let directory = || std::os::unix::fs::MetadataExt::ino(&fs::metadata(&path).unwrap());
    // The open handle keeps the original's inode from being reused.
    let (_original, before) = (File::open(&path).unwrap(), directory());
    std::thread::scope(|scope| drop(parts.map(|part| scope.spawn(move || churn(part)))));
    assert_ne!(directory(), before, "the store was never compacted");
    assert!(store.size() < 16 << 20, "{} bytes", store.size());
    drop(store);
    let store = HostStore::open(&path).unwrap();
    assert!(parts.iter().all(|part| store.scan(*part).unwrap() == large));
}

#[test]
fn lost_rows_are_reported_as_damage() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    let store = HostStore::open(&path).unwrap();
    for n in 0..40u8 {
        let row = (vec![b'k', n], Some(vec![n; 2000]));
        store.write(Part::Journal, [row]).unwrap();
    }
    store.write(Part::Journal, [(vec![b'k', 7], None)]).unwrap();
    drop(store);
    let rows = HostStore::open(&path).unwrap().scan(Part::Journal).unwrap();
    assert_eq!(rows.len(), 39);
    let db = fs::read(path.join("db")).unwrap();
    let used: Vec<usize> = (0..db.len()).filter(|n| db[*n] != 0).collect();
    let mut refused = 0;
    for part in 0..20 {
        let mut corrupted = db.clone();
        corrupted[used[used.len() * part / 20]] ^= 0x5a;
        fs::write(path.join("db"), &corrupted).unwrap();
        match HostStore::open(&path) {
            // The flipped byte belonged to an overwritten row.
            Ok(store) => assert_eq!(store.scan(Part::Journal).unwrap(), rows, "part {part}"),
            Err(e) => {
                assert!(e.to_string().contains("damaged"), "{e}");
                refused += 1;
            }
        }
    }
    assert!(refused > 10, "only {refused} of 20 were refused");
}

#[test]
fn the_next_read_or_write_reopens_a_closed_store() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    let store = HostStore::open(&path).unwrap();
    let row = |n: u8| [(vec![n], Some(vec![n; 3000]))];
    for n in 0..9 {
        store.write(Part::Journal, row(n)).unwrap();
    }
    drop(store.database.write().unwrap().take());
    assert_eq!(store.scan(Part::Journal).unwrap().len(), 9);
    drop(store.database.write().unwrap().take());
    store.clone().write(Part::Journal, row(9)).unwrap();
    assert_eq!(store.scan(Part::Journal).unwrap().len(), 10);
    drop(store);
    let retried = HostStore::open(&path).unwrap();
    assert_eq!(retried.scan(Part::Journal).unwrap().len(), 10);
}

#[test]
fn a_damaged_value_is_reported_with_the_fix() {
    let dir = tempfile::tempdir().unwrap();
    let store = HostStore::open(dir.path()).unwrap();
    let corrupt = |database: &Database| {
        let tree = database.tree(Part::Incidents);
        tree.insert(b"k", b"no checksum here").unwrap();
    };
    store.with(corrupt).unwrap();
    let error = store.scan(Part::Incidents).unwrap_err().to_string();
    assert!(
        error.contains("damaged") && error.contains("mv "),
        "{error}"
    );
}

#[test]
fn an_empty_format_marker_is_rewritten() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    fs::create_dir(&path).unwrap();
    fs::write(path.join("FORMAT"), "").unwrap();
    drop(HostStore::open(&path).unwrap());
    assert_eq!(fs::read_to_string(path.join("FORMAT")).unwrap(), FORMAT);
    HostStore::open(&path).unwrap();
}

#[test]
fn a_newer_format_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("FORMAT"), "hale host state 9").unwrap();
    assert!(matches!(
        HostStore::open(dir.path()),
        Err(StoreError::Newer { .. })
    ));
}

#[tokio::test]
async fn a_stuck_operation_times_out_and_is_not_overtaken() {
    let dir = tempfile::tempdir().unwrap();
    let store = HostStore::open(&dir.path().join("state")).unwrap();
    let (limit, part) = (Duration::from_millis(20), Part::Journal);
    let put = move |store: HostStore, value| store.write(part, [(vec![1], Some(vec![value]))]);
    let (release, released) = std::sync::mpsc::channel();
    let stuck = store.within(limit, part, move |store| {
        put(store, released.recv().unwrap())
    });
    assert!(matches!(stuck.await, Err(StoreError::Unresponsive(_))));
    assert!(
        store
            .within(limit, part, move |store| put(store, 2))
            .await
            .is_err()
    );
    assert!(tokio::time::timeout(limit, store.settled()).await.is_err());
    release.send(1).unwrap();
    assert_eq!(store.load(part).await.unwrap(), [(vec![1], vec![1])]);
}
