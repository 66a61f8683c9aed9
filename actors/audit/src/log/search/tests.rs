use super::*;
use crate::archive::History;
use crate::log::Options;
use crate::prove::is_membership;
use hale_model::ledger::Signed;
use hale_model::{Digest, Fence, Keypair, NodeId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::json;
use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use EntryKind::{Access, Approval, Enrolment, Intent, Record, Recovery};
use Order::{NewestFirst, OldestFirst};

const KINDS: [EntryKind; 6] = [Enrolment, Intent, Record, Approval, Recovery, Access];
const HOUR_MS: i64 = 3_600_000;
/// Every batch starts a new segment.
const OPTIONS: Options = Options {
    segment_bytes: 100,
    preallocate_bytes: 0,
    check_bytes: 0,
};

static KEYS: LazyLock<Vec<NodeId>> = LazyLock::new(|| {
    let key = |n| Keypair::from_seed(&[n; 32]).node_id();
    (0..4).map(key).collect()
});

/// What an entry says. Hosts, incidents, keys and approval requests are numbers.
#[derive(Debug, Clone)]
struct Spec {
    kind: EntryKind,
    hour: Option<i64>,
    host: Option<u64>,
    incident: Option<u64>,
    fence: u64,
    /// The approval request, or the enrolled key.
    object: usize,
    signer: usize,
}

impl Spec {
    fn link(&self) -> (&'static str, u64) {
        match self.kind {
            _ if self.fence != 0 => ("lease", self.fence),
            Approval => ("approval", self.object as u64),
            Enrolment => ("key", self.object as u64),
            _ => ("key", self.signer as u64),
        }
    }
}

fn time(hour: i64) -> Timestamp {
    Timestamp::from_millis(hour * HOUR_MS)
}

fn host(n: u64) -> HostName {
    format!("db-{n}").parse().unwrap()
}

fn incident(n: u64) -> IncidentId {
    format!("inc_{n}").parse().unwrap()
}

/// Returns a chain of entries. The log does not check signatures, so they share one.
fn entries_of(specs: &[Spec]) -> Vec<Entry> {
    let signature = Keypair::from_seed(&[0; 32]).sign(b"");
    let (mut previous, mut entries) = (Digest::ZERO, vec![]);
    for (index, spec) in (0..).zip(specs) {
        let body = json!({
            "at": spec.hour.map(time),
            "host": spec.host.map(host),
            "incident": spec.incident.map(incident),
            "approval": format!("apr_{}", spec.object),
            "node": KEYS[spec.object % KEYS.len()].to_string(),
        });
        let signed = Signed {
            kind: spec.kind,
            body: body.to_string().into_bytes(),
            signer: KEYS[spec.signer],
            signature,
        };
        let entry = Entry::after(index, previous, Fence(spec.fence), signed);
        previous = entry.hash();
        entries.push(entry);
    }
    entries
}

fn append(log: &Segments, entries: &[Entry], per_segment: usize) {
    for batch in entries.chunks(per_segment) {
        log.append(batch).unwrap();
    }
}

fn write(dir: &Path, specs: &[Spec], per_segment: usize) -> Segments {
    let log = Segments::open(dir, OPTIONS).unwrap();
    append(&log, &entries_of(specs), per_segment);
    log
}

fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|item| item.unwrap().path());
    let mut paths: Vec<_> = paths
        .filter(|path| path.extension().is_some_and(|e| e == extension))
        .collect();
    paths.sort();
    paths
}

fn size_of_files(dir: &Path, extension: &str) -> u64 {
    let paths = files(dir, extension);
    paths.iter().map(|p| p.metadata().unwrap().len()).sum()
}

/// Applies a filter to every entry in turn, without the summaries' keys.
fn scan(specs: &[Spec], filter: &Filter) -> Vec<u64> {
    let (mut host_links, mut incident_links) = (HashSet::new(), HashSet::new());
    let mut found = vec![];
    for (index, spec) in (0..).zip(specs) {
        let of_host = match spec.host {
            Some(n) => filter.host == Some(host(n)),
            None => host_links.contains(&spec.link()),
        };
        let of_incident = match spec.incident {
            Some(n) => filter.incident == Some(incident(n)),
            None => incident_links.contains(&spec.link()),
        };
        if of_host && [Intent, Approval, Enrolment, Recovery].contains(&spec.kind) {
            host_links.insert(spec.link());
        }
        if of_incident && [Intent, Approval].contains(&spec.kind) {
            incident_links.insert(spec.link());
        }
        let at = spec.hour.map(time);
        if (of_host || filter.host.is_none())
            && (of_incident || filter.incident.is_none())
            && (filter.kinds.is_empty() || filter.kinds.contains(&spec.kind))
            && (filter.from.is_none() || at >= filter.from)
            && (filter.until.is_none() || at.is_some() && at < filter.until)
        {
            found.push(index);
        }
    }
    found
}

/// Checks the whole result, and its pages in both directions.
fn assert_matches_scan(log: &Segments, specs: &[Spec], filter: &Filter, limit: usize) {
    let all = scan(specs, filter);
    assert_eq!(log.select(filter, u64::MAX).unwrap(), all, "{filter:?}");
    for order in [OldestFirst, NewestFirst] {
        let mut range = 0..log.len();
        let expected = order.arrange(all.clone());
        for expected in expected.chunks(limit).chain([&[][..]]) {
            let page = log.search(filter, range.clone(), order, limit).unwrap();
            assert_eq!(page, expected, "{filter:?} {range:?} {order:?}");
            match (order, page.last()) {
                (OldestFirst, Some(last)) => range.start = last + 1,
                (NewestFirst, Some(last)) => range.end = *last,
                (_, None) => {}
            }
        }
    }
}

/// Few names and keys, so that both are reused. Times are in no order, and some precede 1970.
fn specs() -> impl Strategy<Value = Vec<Spec>> {
    let spec = (
        select(KINDS.to_vec()),
        option::weighted(0.9, -100..200i64),
        (option::of(0..3u64), option::of(0..4u64)),
        prop_oneof![Just(0), 1..12u64],
        (0..KEYS.len(), 0..KEYS.len()),
    );
    let spec = spec.prop_map(
        |(kind, hour, (host, incident), fence, (object, signer))| Spec {
            kind,
            hour,
            host,
            incident,
            fence,
            object,
            signer,
        },
    );
    vec(spec, 100..160)
}

fn filters() -> impl Strategy<Value = Filter> {
    let bound = || option::weighted(0.3, (-110..210i64).prop_map(time));
    let kinds = prop_oneof![Just(vec![]), vec(select(KINDS.to_vec()), 1..4)];
    let names = (option::of(0..4u64), option::weighted(0.4, 0..5u64));
    (bound(), bound(), kinds, names).prop_map(|(from, until, kinds, (h, i))| Filter {
        from,
        until,
        kinds,
        host: h.map(host),
        incident: i.map(incident),
    })
}

/// What happens to a log between two rounds of searches.
#[derive(Debug, Clone, Copy)]
enum Event {
    Seal,
    Prune,
    DeleteIndex,
    TearIndex,
    CorruptIndex,
    /// The log loses its newest segments but not their index, and then continues differently.
    Truncate,
    /// The log is replaced by a copy, as from a backup or a peer, beside the old index.
    Restore,
}

fn events() -> impl Strategy<Value = Vec<(Event, usize)>> {
    use Event::*;
    let all = vec![
        Seal,
        Prune,
        DeleteIndex,
        TearIndex,
        CorruptIndex,
        Truncate,
        Restore,
    ];
    vec((select(all), 0..10_000usize), 4)
}

fn damage_index(dir: &Path, damage: impl Fn(&mut Vec<u8>)) {
    for path in files(dir, "index") {
        let mut bytes = fs::read(&path).unwrap();
        damage(&mut bytes);
        fs::write(&path, bytes).unwrap();
    }
}

/// Applies an event, of which `n` varies the extent, and reopens the log.
fn apply(log: Segments, specs: &mut [Spec], event: Event, n: usize) -> Segments {
    let dir = log.dir.clone();
    let remove = |paths: &[PathBuf]| paths.iter().for_each(|p| fs::remove_file(p).unwrap());
    match event {
        Event::Seal => log.seal().unwrap(),
        Event::Prune => {
            for _ in 0..n % 20 {
                if let Some(oldest) = log.oldest_sealed() {
                    log.prune(oldest.start).unwrap();
                }
            }
        }
        Event::DeleteIndex => remove(&files(&dir, "index")),
        Event::TearIndex => damage_index(&dir, |bytes| bytes.truncate(n % bytes.len().max(1))),
        Event::CorruptIndex => damage_index(&dir, |bytes| {
            let some = bytes.iter_mut().skip(n % 500).step_by(500);
            some.for_each(|byte| *byte ^= 1);
        }),
        Event::Truncate => {
            for path in files(&dir, "seg").iter().rev().take(n % 6) {
                fs::remove_file(path).unwrap();
                fs::remove_file(path.with_extension("idx")).ok();
            }
        }
        Event::Restore => {
            let summaries = files(&dir, "idx");
            let mut pruned = vec![];
            let mut next = 0;
            while let Some(summary) = log.pruned_summary(next).unwrap() {
                next = summary.range().end;
                pruned.push(summary);
            }
            let rest: Vec<_> = log.read(next..u64::MAX).map(Result::unwrap).collect();
            drop(log);
            remove(&summaries);
            remove(&files(&dir, "seg"));
            let log = Segments::open(&dir, OPTIONS).unwrap();
            pruned.iter().for_each(|s| log.append_pruned(s).unwrap());
            append(&log, &rest, 3 + n % 5);
            return log;
        }
    }
    let before = log.len() as usize;
    drop(log);
    let log = Segments::open(&dir, OPTIONS).unwrap();
    let len = log.len() as usize;
    specs[len..before].reverse();
    append(&log, &entries_of(specs)[len..before], 4);
    log
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, max_shrink_iters: 32, ..Default::default() })]
    #[test]
    fn a_search_equals_a_full_scan_whatever_happens_to_the_log_and_its_index(
        mut specs in specs(),
        events in events(),
        filters in vec((filters(), 5..30usize), 10),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let mut log = write(dir.path(), &specs[..60], 4);
        log.summarize().unwrap();
        let step = (specs.len() - 60) / events.len();
        for (event, n) in events {
            let (len, entries) = (log.len() as usize, entries_of(&specs));
            append(&log, &entries[len..len + step], 4);
            if n % 4 != 0 {
                log.summarize().unwrap();
            }
            log = apply(log, &mut specs, event, n);
            let written = &specs[..len + step];
            for (filter, limit) in &filters {
                assert_matches_scan(&log, written, filter, *limit);
            }
            let mut membership = entries_of(written);
            membership.retain(|entry| is_membership(entry.kind));
            prop_assert_eq!(log.membership().unwrap(), membership);
        }
    }
}

/// Returns a fleet's log. Each run has an approval request, a decision that names neither host nor
/// incident, an intent and a record. The clock of host 1 is 10 years behind.
fn fleet(hosts: u64, runs: u64, runs_per_hour: u64) -> Vec<Spec> {
    let run = |run: u64| {
        let skew = if run % hosts == 1 { 87_600 } else { 0 };
        let spec = |kind, is_named: bool, fence| Spec {
            kind,
            hour: Some((run / runs_per_hour).cast_signed() - skew),
            host: is_named.then_some(run % hosts),
            incident: is_named.then_some(run),
            fence,
            object: run as usize,
            signer: 0,
        };
        [
            spec(Approval, true, 0),
            spec(Approval, false, 0),
            spec(Intent, true, run + 1),
            spec(Record, true, run + 1),
        ]
    };
    (0..runs).flat_map(run).collect()
}

fn of_host(n: u64) -> Filter {
    Filter {
        host: Some(host(n)),
        ..Filter::default()
    }
}

/// Returns the result of `work`, and the bytes that it read by the kernel's count.
fn counting_reads<T>(work: impl FnOnce() -> T) -> (T, u64) {
    let counter = || {
        let io = fs::read_to_string("/proc/thread-self/io").unwrap();
        let count = io.lines().find_map(|line| line.strip_prefix("rchar: "));
        (count.unwrap().parse::<u64>().unwrap(), io.len() as u64)
    };
    let (before, own_bytes) = counter();
    let result = work();
    (result, counter().0 - before - own_bytes)
}

#[test]
fn a_search_reads_a_small_share_of_a_fleets_log() {
    // 40 segments of a day each. Every host is in every segment.
    let (dir, specs) = (tempfile::tempdir().unwrap(), fleet(120, 4800, 5));
    let log = write(dir.path(), &specs, 480);
    log.seal().unwrap();
    log.summarize().unwrap();
    drop(log);
    let log = Segments::open(dir.path(), OPTIONS).unwrap();
    let [segments, summaries, index] =
        ["seg", "idx", "index"].map(|e| size_of_files(dir.path(), e));
    assert!(index < 60 * log.len(), "{index} bytes of index");

    let of_incident = Filter {
        incident: Some(incident(2000)),
        ..Filter::default()
    };
    let of_time = Filter {
        from: Some(time(20 * 24 + 3)),
        until: Some(time(20 * 24 + 9)),
        ..Filter::default()
    };
    for (filter, share) in [(of_host(7), 10), (of_incident, 50), (of_time, 25)] {
        let (found, bytes) = counting_reads(|| log.select(&filter, u64::MAX).unwrap());
        println!("{filter:?}: {bytes} of {summaries} bytes");
        assert!(!found.is_empty() && found == scan(&specs, &filter));
        assert!((1..summaries / share).contains(&bytes), "{bytes} bytes");
    }
    let (_, bytes) = counting_reads(|| log.membership().unwrap());
    assert!(bytes < summaries / 100, "{bytes} bytes for the membership");

    let entries = entries_of(&specs);
    for order in [OldestFirst, NewestFirst] {
        let found = log.search(&of_host(7), 0..u64::MAX, order, 999).unwrap();
        let mut history = History::new(&log, &[]);
        let is_right = |&index: &u64| history.get(index).unwrap() == entries[index as usize];
        let (are_right, bytes) = counting_reads(|| found.iter().all(is_right));
        println!("entries {order:?}: {bytes} of {segments} bytes");
        assert!(are_right && bytes < segments / 5, "{bytes} bytes");
    }
}

#[test]
fn a_log_without_an_index_gets_one_in_the_background_and_only_once() {
    let (dir, specs) = (tempfile::tempdir().unwrap(), fleet(3, 20, 1));
    drop(write(dir.path(), &specs[..72], 4));
    let (log, entries) = (
        Segments::open(dir.path(), OPTIONS).unwrap(),
        entries_of(&specs),
    );
    append(&log, &entries[72..76], 4);
    assert!(files(dir.path(), "index").is_empty());
    log.summarize().unwrap();
    assert_eq!(files(dir.path(), "index").len(), 2);
    assert_eq!(counting_reads(|| log.summarize().unwrap()).1, 0);

    // A new segment changes the last part only.
    let read = || files(dir.path(), "index").into_iter().flat_map(fs::read);
    let before: Vec<_> = read().collect();
    append(&log, &entries[76..], 4);
    log.summarize().unwrap();
    let is_same: Vec<_> = read().zip(before).map(|(new, old)| new == old).collect();
    assert_eq!(is_same, [true, false]);
}

#[test]
fn no_changed_byte_of_the_index_changes_a_result() {
    let (dir, mut specs) = (tempfile::tempdir().unwrap(), fleet(1, 4, 1));
    specs[0].kind = Enrolment;
    let log = write(dir.path(), &specs[..14], 7);
    log.seal().unwrap();
    log.summarize().unwrap();
    let path = &files(dir.path(), "index")[0];
    let (whole, expected) = (fs::read(path).unwrap(), scan(&specs[..14], &of_host(0)));
    let membership = entries_of(&specs[..1]);
    // This search reads every block. The first 8 bytes only name the format.
    for at in (8..whole.len()).step_by(5) {
        let mut bytes = whole.clone();
        bytes[at] ^= 0x80;
        fs::write(path, bytes).unwrap();
        assert_eq!(log.select(&of_host(0), u64::MAX).unwrap(), expected);
        assert_eq!(log.membership().unwrap(), membership);
        assert!(fs::read(path).unwrap() == whole, "byte {at} stays damaged");
    }
}

#[test]
fn the_index_and_the_summaries_of_another_history_are_replaced() {
    let [ours, theirs] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let specs = fleet(3, 6, 1);
    let log = write(ours.path(), &specs, 4);
    write(theirs.path(), &fleet(2, 6, 1), 4)
        .summarize()
        .unwrap();
    for path in [files(theirs.path(), "idx"), files(theirs.path(), "index")].concat() {
        fs::copy(&path, ours.path().join(path.file_name().unwrap())).unwrap();
    }
    assert_matches_scan(&log, &specs, &of_host(2), 3);
}

#[test]
fn a_search_works_when_the_index_cannot_be_stored() {
    let (dir, specs) = (tempfile::tempdir().unwrap(), fleet(3, 6, 1));
    let log = write(dir.path(), &specs, 4);
    fs::create_dir(dir.path().join(format!("search-{:020}.index", 0))).unwrap();
    assert_matches_scan(&log, &specs, &of_host(2), 3);
    assert!(files(dir.path(), "part").is_empty());
}
