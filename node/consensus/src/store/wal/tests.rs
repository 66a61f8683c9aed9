use super::*;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::fs;

fn id(index: u64) -> WalId {
    WalId {
        term: 1,
        node: 1,
        index,
    }
}

fn entry(index: u64, bytes: usize) -> (WalId, Vec<u8>) {
    let payload = (0..bytes).map(|n| (index as usize * 31 + n) as u8);
    (id(index), payload.collect())
}

fn indexes(wal: &Wal) -> Vec<u64> {
    let all = wal.read(0, u64::MAX, usize::MAX).unwrap();
    for (id, payload) in &all {
        assert_eq!(**payload, entry(id.index, payload.len()).1);
    }
    all.iter().map(|(id, _)| id.index).collect()
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir).unwrap().map(|f| f.unwrap().path());
    let mut files: Vec<_> = files
        .filter(|f| f.extension().is_some_and(|e| e == "wal"))
        .collect();
    files.sort();
    files
}

/// Opens a log and writes `count` entries of 1 MiB, syncing after each.
fn with_large_entries(dir: &Path, count: u64) -> Wal {
    let wal = Wal::open(dir).unwrap();
    for n in 0..count {
        wal.append(vec![entry(n, 1 << 20)]).unwrap();
        wal.sync_and_wait().unwrap();
    }
    wal
}

#[test]
fn entries_and_metadata_survive_a_reopen() {
    let dir = tempfile::tempdir().unwrap();
    let vote = WalVote {
        term: 4,
        node: 2,
        committed: true,
    };
    {
        let wal = Wal::open(dir.path()).unwrap();
        assert_eq!((wal.last(), wal.vote()), (None, None));
        wal.append((0..9).map(|n| entry(n, 100)).collect()).unwrap();
        wal.save_vote(vote).unwrap();
        wal.commit(id(6)).unwrap();
        wal.sync_and_wait().unwrap();
        wal.truncate(8).unwrap();
        wal.purge(id(2)).unwrap();
        assert_eq!(indexes(&wal), [3, 4, 5, 6, 7]);
    }
    for _ in 0..3 {
        let wal = Wal::open(dir.path()).unwrap();
        assert_eq!(indexes(&wal), [3, 4, 5, 6, 7]);
        assert_eq!(wal.vote(), Some(vote));
        assert_eq!(wal.committed(), Some(id(6)));
        assert_eq!((wal.purged(), wal.last()), (Some(id(2)), Some(id(7))));
    }
    // Opening without writing creates no segment.
    assert_eq!(files(dir.path()).len(), 1);
}

#[test]
fn an_out_of_sequence_entry_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let wal = Wal::open(dir.path()).unwrap();
    wal.append(vec![entry(0, 1)]).unwrap();
    assert!(wal.append(vec![entry(2, 1)]).is_err());
    assert!(wal.append(vec![entry(0, 1)]).is_err());
    wal.append(vec![entry(1, 1)]).unwrap();
}

#[test]
fn purging_deletes_segments_and_keeps_later_entries() {
    let dir = tempfile::tempdir().unwrap();
    let wal = with_large_entries(dir.path(), 48);
    let count = files(dir.path()).len();
    assert!(count >= 6, "{count} segments");
    assert_eq!(indexes(&wal).len(), 48);
    let some = wal.read(3, 40, 2 << 20).unwrap();
    assert_eq!(
        some.iter().map(|(id, _)| id.index).collect::<Vec<_>>(),
        [3, 4]
    );
    wal.purge(id(30)).unwrap();
    wal.sync_and_wait().unwrap();
    wal.append(vec![entry(48, 10)]).unwrap();
    wal.sync_and_wait().unwrap();
    assert!(files(dir.path()).len() <= count - 2);
    drop(wal);
    let wal = Wal::open(dir.path()).unwrap();
    assert_eq!(indexes(&wal), (31..49).collect::<Vec<_>>());
    // The metadata survives a purge beyond the last entry.
    wal.purge(id(100)).unwrap();
    wal.sync_and_wait().unwrap();
    drop(wal);
    for _ in 0..3 {
        let wal = Wal::open(dir.path()).unwrap();
        assert_eq!((wal.purged(), wal.last()), (Some(id(100)), Some(id(100))));
    }
    assert!(files(dir.path()).len() <= 2);
}

#[test]
fn a_failed_deletion_leaves_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let wal = with_large_entries(dir.path(), 40);
    // Moving the file away makes its deletion fail.
    let (second, aside) = (writer::path(dir.path(), 2), dir.path().join("aside"));
    fs::rename(&second, &aside).unwrap();
    for upto in [20, 35] {
        wal.purge(id(upto)).unwrap();
        wal.sync_and_wait().unwrap();
    }
    fs::rename(&aside, &second).unwrap();
    drop(wal);
    let wal = Wal::open(dir.path()).unwrap();
    assert_eq!(indexes(&wal), (36..40).collect::<Vec<_>>());
}

#[test]
fn an_open_log_locks_its_directory() {
    let dir = tempfile::tempdir().unwrap();
    let wal = Wal::open(dir.path()).unwrap();
    assert!(matches!(Wal::open(dir.path()), Err(OpenError::InUse)));
    wal.close();
    assert!(wal.append(vec![entry(0, 1)]).is_err());
    Wal::open(dir.path()).unwrap();
}

#[test]
fn a_missing_segment_is_reported_as_damage() {
    let dir = tempfile::tempdir().unwrap();
    drop(with_large_entries(dir.path(), 30));
    let files = files(dir.path());
    assert!(files.len() >= 3);
    for file in &files[..files.len() - 1] {
        let bytes = fs::read(file).unwrap();
        fs::remove_file(file).unwrap();
        let opened = Wal::open(dir.path());
        assert!(matches!(opened, Err(OpenError::Damaged(..))), "{file:?}");
        drop(opened);
        fs::write(file, bytes).unwrap();
    }
    Wal::open(dir.path()).unwrap();
}

#[test]
fn a_disk_failure_is_reported_and_rejects_later_writes() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    fs::create_dir(&log).unwrap();
    let wal = Wal::open(&log).unwrap();
    fs::remove_dir_all(&log).unwrap();
    wal.append(vec![entry(0, 10)]).unwrap();
    let failed = wal.sync_and_wait().unwrap_err();
    assert_eq!(failed.kind(), io::ErrorKind::NotFound);
    assert!(wal.append(vec![entry(1, 10)]).is_err());
    assert!(wal.sync_and_wait().is_err());
}

#[derive(Debug, Clone)]
enum Step {
    Append(usize, usize),
    Truncate(u64),
    Purge(u64),
    Vote(u64),
    Sync,
    Reopen,
    /// A crash that preserves this percentage of the unsynced bytes.
    Crash(usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => (1..5usize, 0..3000usize).prop_map(|(n, bytes)| Step::Append(n, bytes)),
        1 => (0..8u64).prop_map(Step::Truncate),
        1 => (0..8u64).prop_map(Step::Purge),
        1 => any::<u64>().prop_map(Step::Vote),
        3 => Just(Step::Sync),
        1 => Just(Step::Reopen),
        2 => (0..100usize).prop_map(Step::Crash),
    ];
    prop::collection::vec(step, 1..40)
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    entries: BTreeMap<u64, usize>,
    purged: Option<u64>,
    vote: Option<u64>,
}

impl Model {
    fn end(&self) -> u64 {
        let last = self
            .entries
            .last_key_value()
            .map(|(n, _)| *n)
            .or(self.purged);
        last.map_or(0, |n| n + 1)
    }

    fn of(wal: &Wal) -> Self {
        indexes(wal);
        let entries = wal.read(0, u64::MAX, usize::MAX).unwrap();
        Self {
            entries: entries.iter().map(|(id, p)| (id.index, p.len())).collect(),
            purged: wal.purged().map(|p| p.index),
            vote: wal.vote().map(|v| v.term),
        }
    }
}

/// Simulates a crash that preserves only part of the data written since the last sync.
fn crash(dir: &Path, synced: &BTreeMap<PathBuf, Vec<u8>>, part: usize) {
    // A segment is deleted only after its purge record is synced.
    for (file, bytes) in synced {
        if !file.exists() {
            fs::write(file, bytes).unwrap();
        }
    }
    for file in files(dir) {
        let now = fs::read(&file).unwrap();
        let before = synced.get(&file).cloned().unwrap_or_default();
        let changed: Vec<usize> = (0..now.len())
            .filter(|n| before.get(*n).copied().unwrap_or(0) != now[*n])
            .collect();
        let keep = changed.len() * part / 100;
        let mut then = now.clone();
        for at in &changed[keep..] {
            then[*at] = before.get(*at).copied().unwrap_or(0);
        }
        fs::write(&file, then).unwrap();
    }
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    files(dir)
        .into_iter()
        // Purged segments are deleted concurrently, oldest first. Reading the newest first avoids a
        // gap.
        .rev()
        .filter_map(|f| Some((f.clone(), fs::read(f).ok()?)))
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]

    /// After a crash, the log holds all synced records and possibly a prefix of the later ones.
    #[test]
    fn the_log_matches_its_model_across_crashes(steps in steps()) {
        let dir = tempfile::tempdir().unwrap();
        let mut wal = Some(Wal::open(dir.path()).unwrap());
        // A crash must leave one of these two states.
        let (mut model, mut synced) = (Model::default(), Model::default());
        let mut on_disk = contents(dir.path());
        for step in steps {
            let log = wal.as_ref().unwrap();
            match step {
                Step::Append(count, bytes) => {
                    let from = model.end();
                    let new = (from..from + count as u64).map(|n| entry(n, bytes));
                    log.append(new.collect()).unwrap();
                    model.entries.extend((from..from + count as u64).map(|n| (n, bytes)));
                }
                Step::Truncate(back) => {
                    let from = model.end().saturating_sub(back);
                    log.truncate(from).unwrap();
                    model.entries.retain(|n, _| *n < from);
                }
                Step::Purge(back) => {
                    let upto = model.end().saturating_sub(back);
                    log.purge(id(upto)).unwrap();
                    model.purged = model.purged.max(Some(upto));
                    model.entries.retain(|n, _| Some(*n) > model.purged);
                }
                Step::Vote(term) => {
                    log.save_vote(WalVote { term, node: 1, committed: false }).unwrap();
                    model.vote = Some(term);
                }
                Step::Sync => {
                    log.sync_and_wait().unwrap();
                    synced = model.clone();
                    on_disk = contents(dir.path());
                }
                Step::Reopen => {
                    drop(wal.take());
                    wal = Some(Wal::open(dir.path()).unwrap());
                    synced = model.clone();
                    on_disk = contents(dir.path());
                }
                Step::Crash(part) => {
                    // The pending records form one frame, which is atomic.
                    log.sync_and_wait().unwrap();
                    log.close();
                    crash(dir.path(), &on_disk, part);
                    drop(wal.take());
                    let log = Wal::open(dir.path()).unwrap();
                    let found = Model::of(&log);
                    prop_assert!(found == synced || found == model, "{found:?}\n{synced:?}\n{model:?}");
                    model = found.clone();
                    synced = found;
                    wal = Some(log);
                    on_disk = contents(dir.path());
                }
            }
            prop_assert_eq!(&Model::of(wal.as_ref().unwrap()), &model);
        }
    }
}
