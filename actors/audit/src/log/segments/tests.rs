use super::super::open::list;
use super::super::recover;
use super::*;
use crate::log::Filter;
use crate::merkle::{self, Subtrees};
use crate::tests_support::chain;
use hale_model::ledger::EntryKind;
use proptest::prelude::*;

const SMALL: Options = Options {
    segment_bytes: 2_000,
    preallocate_bytes: 300,
    check_bytes: 1 << 20,
};
const ONE_FILE: Options = Options {
    segment_bytes: 1 << 20,
    preallocate_bytes: 0,
    check_bytes: 1 << 20,
};

fn temp() -> tempfile::TempDir {
    tempfile::tempdir().unwrap()
}

fn root_of(entries: &[Entry]) -> Digest {
    let mut f = Frontier::default();
    entries
        .iter()
        .for_each(|e| f.push(merkle::leaf(&e.to_bytes())));
    f.root()
}

fn tip_of(entries: &[Entry]) -> Digest {
    entries.last().map_or(Digest::ZERO, Entry::hash)
}

fn all(s: &Segments) -> Vec<Entry> {
    s.read(0..u64::MAX).collect::<Result<_, _>>().unwrap()
}

fn assert_contains(s: &Segments, entries: &[Entry]) {
    assert_eq!(
        (s.len(), s.tip(), s.root()),
        (entries.len() as u64, tip_of(entries), root_of(entries))
    );
    assert_eq!(all(s), entries);
}

fn write(dir: &Path, options: Options, entries: &[Entry], batch_size: usize) -> Segments {
    let s = Segments::open(dir, options).unwrap();
    for some in entries.chunks(batch_size) {
        s.append(some).unwrap();
        s.sync().unwrap();
    }
    s
}

#[test]
fn entries_survive_a_restart_across_sealed_segments() {
    let (dir, entries) = (temp(), chain(20));
    assert_contains(&write(dir.path(), SMALL, &entries, 3), &entries);
    let s = Segments::open(dir.path(), SMALL).unwrap();
    assert_contains(&s, &entries);
    assert!(s.view().sealed.len() > 3 && s.torn().is_none());
    let some: Vec<_> = s.read(7..31).map(Result::unwrap).collect();
    assert_eq!(some, entries[7..31]);
    assert_eq!(s.read(30..30).count() + s.read(1_000..2_000).count(), 0);
}

#[test]
fn a_file_truncated_at_any_byte_recovers_its_synced_prefix() {
    let (dir, entries) = (temp(), chain(3));
    let s = Segments::open(dir.path(), ONE_FILE).unwrap();
    let mut synced_at = vec![];
    for some in entries.chunks(2) {
        s.append(some).unwrap();
        s.sync().unwrap();
        synced_at.push((s.writer().active.as_ref().unwrap().end, s.len()));
    }
    drop(s);
    let path = list(dir.path()).unwrap()[0].1.clone();
    let whole = fs::read(&path).unwrap();
    for len in 0..=whole.len() {
        fs::write(&path, &whole[..len]).unwrap();
        let s = Segments::open(dir.path(), ONE_FILE).unwrap();
        let safe = synced_at
            .iter()
            .filter(|(end, _)| *end <= len as u64)
            .map(|(_, n)| *n)
            .max();
        assert_eq!(s.len(), safe.unwrap_or(0), "cut to {len} bytes");
        assert_contains(&s, &entries[..s.len() as usize]);
        // The recovered log accepts appends.
        s.append(&entries[s.len() as usize..]).unwrap();
        assert_contains(&s, &entries);
        drop(s);
        fs::remove_file(&path).unwrap();
    }
}

#[test]
fn a_file_with_a_truncated_footer_becomes_active_again() {
    let (dir, entries) = (temp(), chain(3));
    let s = write(dir.path(), ONE_FILE, &entries, 2);
    s.seal().unwrap();
    drop(s);
    let path = list(dir.path()).unwrap()[0].1.clone();
    let whole = fs::read(&path).unwrap();
    let (_, footer_at) = recover::footer(&path, &File::open(&path).unwrap())
        .unwrap()
        .unwrap();
    for len in footer_at as usize..whole.len() {
        fs::write(&path, &whole[..len]).unwrap();
        assert_contains(&Segments::open(dir.path(), ONE_FILE).unwrap(), &entries);
    }
}

#[test]
fn a_flipped_byte_in_synced_data_is_reported_with_its_offset() {
    let (dir, entries) = (temp(), chain(3));
    drop(write(dir.path(), ONE_FILE, &entries, 2));
    let path = list(dir.path()).unwrap()[0].1.clone();
    let whole = fs::read(&path).unwrap();
    let last_batch = (0..whole.len())
        .rfind(|i| whole[*i..].starts_with(&format::BATCH_MAGIC))
        .unwrap();
    for at in 0..whole.len() {
        let mut forged = whole.clone();
        forged[at] ^= 0x10;
        fs::write(&path, &forged).unwrap();
        match Segments::open(dir.path(), ONE_FILE) {
            Err(AuditError::Damaged {
                offset,
                path: named,
                ..
            }) => {
                assert!(
                    offset <= at as u64 && named == path && at < last_batch,
                    "byte {at}"
                );
            }
            // Damage in the last batch is indistinguishable from a torn write.
            Ok(s) => assert!(at >= last_batch && s.torn().is_some(), "byte {at}"),
            Err(e) => panic!("byte {at}: {e}"),
        }
    }
}

#[test]
fn a_flipped_byte_of_a_sealed_segment_is_damage() {
    let (dir, entries) = (temp(), chain(3));
    let s = write(dir.path(), ONE_FILE, &entries, 2);
    s.seal().unwrap();
    s.append(&crate::tests_support::chain(4)[8..]).unwrap();
    drop(s);
    let path = list(dir.path()).unwrap()[0].1.clone();
    let whole = fs::read(&path).unwrap();
    for at in 0..whole.len() {
        let mut forged = whole.clone();
        forged[at] ^= 1;
        fs::write(&path, &forged).unwrap();
        let error = Segments::open(dir.path(), ONE_FILE)
            .map(|s| s.len())
            .unwrap_err();
        assert!(
            matches!(error, AuditError::Damaged { .. }),
            "byte {at}: {error}"
        );
        assert!(error.to_string().contains("restore"), "{error}");
    }
}

#[test]
fn a_hole_in_unsynced_data_is_a_torn_tail() {
    let (dir, entries) = (temp(), chain(3));
    let s = Segments::open(dir.path(), ONE_FILE).unwrap();
    s.append(&entries[..2]).unwrap();
    s.sync().unwrap();
    let hole = s.writer().active.as_ref().unwrap().end as usize;
    s.append(&entries[2..4]).unwrap();
    s.append(&entries[4..]).unwrap();
    drop(s);
    let path = list(dir.path()).unwrap()[0].1.clone();
    let mut bytes = fs::read(&path).unwrap();
    bytes[hole..hole + 20].fill(0);
    fs::write(&path, &bytes).unwrap();
    let s = Segments::open(dir.path(), ONE_FILE).unwrap();
    let torn = s.torn().unwrap();
    assert_eq!(torn.offset, hole as u64);
    // The truncated bytes are preserved, in case the cause was corruption.
    let kept = fs::read(&torn.kept).unwrap();
    assert_eq!(kept, bytes[hole..hole + torn.bytes as usize]);
    assert_contains(&s, &entries[..2]);
}

/// Checks every root and inclusion proof against a tree built from the entries themselves.
fn assert_tree(s: &Segments, entries: &[Entry]) {
    let (mut tree, size) = (s.tree(), entries.len() as u64);
    let root = root_of(entries);
    for (i, entry) in entries.iter().enumerate() {
        assert_eq!(
            tree.tree(i as u64 + 1).unwrap().root,
            root_of(&entries[..=i])
        );
        let path = tree.inclusion(entry.index, size).unwrap();
        let leaf = merkle::leaf(&entry.to_bytes());
        assert!(merkle::includes(leaf, entry.index, size, &path, &root));
        assert!(tree.holds(entry).unwrap());
    }
}

fn prune_below(s: &Segments, end: u64) {
    while let Some(range) = s.oldest_sealed().filter(|r| r.end <= end) {
        s.prune(range.start).unwrap();
    }
}

#[test]
fn a_pruned_log_keeps_its_tree_its_searches_and_its_members() {
    let (dir, entries) = (temp(), chain(20));
    let s = write(dir.path(), SMALL, &entries[..36], 3);
    let filter = Filter {
        incident: Some("inc_2".parse().unwrap()),
        ..Filter::default()
    };
    prune_below(&s, 20);
    drop(s);
    let s = Segments::open(dir.path(), SMALL).unwrap();
    let pruned = s.pruned();
    assert!((8..=20).contains(&pruned));
    assert!(matches!(s.read(0..40).next(), Some(Err(AuditError::Pruned(end))) if end == pruned));
    s.append(&entries[36..]).unwrap();
    let rest: Vec<_> = s.read(pruned..u64::MAX).map(Result::unwrap).collect();
    assert_eq!(rest, entries[pruned as usize..]);
    assert_tree(&s, &entries);
    assert_eq!(s.select(&filter, u64::MAX).unwrap(), [6, 7]);
    assert_eq!(s.membership().unwrap(), entries[..2]);
}

#[test]
fn a_lagging_log_continues_over_entries_that_its_peer_has_pruned() {
    let (ahead_dir, entries) = (temp(), chain(20));
    let ahead = write(ahead_dir.path(), SMALL, &entries, 3);
    prune_below(&ahead, 30);
    for have in [0, 1, 7] {
        let dir = temp();
        let behind = write(dir.path(), SMALL, &entries[..have], 2);
        let too_late = ahead.pruned_summary(have as u64 + 1).unwrap().unwrap();
        assert!(behind.append_pruned(&too_late).is_err());
        while let Some(summary) = ahead.pruned_summary(behind.len()).unwrap() {
            let summary = Summary::from_bytes(&summary.to_bytes()).unwrap();
            behind.append_pruned(&summary).unwrap();
        }
        behind.append(&entries[behind.len() as usize..]).unwrap();
        drop(behind);
        assert_tree(&Segments::open(dir.path(), SMALL).unwrap(), &entries);
    }
}

#[test]
fn a_damaged_summary_is_rebuilt_while_its_segment_exists() {
    let (dir, entries) = (temp(), chain(12));
    let s = write(dir.path(), SMALL, &entries, 3);
    s.summarize().unwrap();
    let path = dir.path().join(format!("{:020}.idx", 0));
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[1..]).unwrap();
    assert_tree(&s, &entries);
    assert_eq!(fs::read(&path).unwrap(), whole);
}

#[test]
fn a_host_filter_finds_the_entries_that_name_or_belong_to_the_host() {
    let (dir, mut log) = (temp(), crate::tests_support::CosignedLog::new(2));
    log.run(2, "inc_a");
    log.run(1, "inc_b");
    log.approved_run(2, "inc_c", "ada");
    let s = write(dir.path(), SMALL, &log.entries, 3);
    let select = |host: &str, kinds: &[EntryKind]| {
        let filter = Filter {
            host: Some(host.parse().unwrap()),
            kinds: kinds.to_vec(),
            ..Filter::default()
        };
        s.select(&filter, u64::MAX).unwrap()
    };
    assert_eq!(select("db-2", &[]), [3, 6, 7, 10, 11, 12, 13]);
    assert_eq!(select("db-1", &[EntryKind::Record]), [9]);
    assert_eq!(select("db-3", &[]), [0; 0]);
}

#[test]
fn entries_that_do_not_follow_are_refused() {
    let (dir, entries) = (temp(), chain(3));
    let s = write(dir.path(), SMALL, &entries[..2], 1);
    assert!(matches!(
        s.append(&entries[3..]),
        Err(AuditError::DoesNotFollow(_))
    ));
    assert!(matches!(
        s.append(&entries[..1]),
        Err(AuditError::DoesNotFollow(_))
    ));
    assert_contains(&s, &entries[..2]);
}

#[test]
fn a_log_cannot_be_opened_twice() {
    let dir = temp();
    let _first = Segments::open(dir.path(), SMALL).unwrap();
    assert!(matches!(
        Segments::open(dir.path(), SMALL),
        Err(AuditError::InUse(_))
    ));
}

#[test]
fn a_reader_continues_while_the_log_grows() {
    let (dir, entries) = (temp(), chain(20));
    let s = write(dir.path(), SMALL, &entries[..10], 3);
    let mut reader = s.read(0..10);
    let first = reader.next().unwrap().unwrap();
    s.append(&entries[10..]).unwrap();
    let rest: Vec<_> = reader.map(Result::unwrap).collect();
    assert_eq!([vec![first], rest].concat(), entries[..10]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn any_batches_seals_and_restarts_keep_the_entries_and_the_tree(steps in proptest::collection::vec((0u8..5, 1usize..9), 1..25), segment in 300u64..6_000, ahead in 0u64..900) {
        let (dir, entries) = (temp(), chain(60));
        let options = Options { segment_bytes: segment, preallocate_bytes: ahead, check_bytes: 1 << 20 };
        let mut s = Segments::open(dir.path(), options).unwrap();
        let mut len = 0;
        for (step, n) in steps {
            match step {
                0..=1 => {
                    let end = (len + n).min(entries.len());
                    s.append(&entries[len..end]).unwrap();
                    len = end;
                }
                2 => s.sync().unwrap(),
                3 => s.seal().unwrap(),
                _ => {
                    drop(s);
                    s = Segments::open(dir.path(), options).unwrap();
                }
            }
            prop_assert_eq!(s.len(), len as u64);
        }
        assert_contains(&s, &entries[..len]);
        assert_tree(&s, &entries[..len]);
    }
}
