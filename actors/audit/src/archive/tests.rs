//! The archive's protocol, on a directory. `tests/archive.rs` runs it against MinIO.

use super::*;
use crate::error::AuditError;
use crate::log::{Options, Segments};
use crate::tests_support::{CosignedLog, at};
use crate::verify::{Basis, Check, Report, Trust};
use hale_model::ledger::Receipt;
use std::fs;
use tempfile::TempDir;

struct Site {
    dir: TempDir,
    archives: [Archive; 1],
}

impl Site {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let archives = [Archive::directory(&dir.path().join("archive"))];
        Self { dir, archives }
    }

    fn store(&self, name: &str, log: &CosignedLog) -> Segments {
        let segments = Segments::open(&self.dir.path().join(name), Options::default()).unwrap();
        segments
            .append(&log.entries[segments.len() as usize..])
            .unwrap();
        segments
    }

    fn upload(
        &self,
        log: &CosignedLog,
        cursor: Option<&Receipt>,
        end: u64,
    ) -> Result<Receipt, AuditError> {
        let segments = self.store(&log.set.log_key.short(), log);
        let mut history = History::new(&segments, &self.archives);
        self.archives[0].upload(
            &mut history,
            cursor,
            (&log.set.origin, end),
            Some(&log.note()),
            at(0),
        )
    }

    /// Uploads whatever the archive lacks.
    fn catch_up(&self, log: &CosignedLog) -> Receipt {
        let segments = self.store(&log.set.log_key.short(), log);
        let cursor = self.archives[0]
            .find_cursor(&segments, &log.set.origin)
            .unwrap();
        drop(segments);
        self.upload(log, cursor.as_ref(), log.size()).unwrap()
    }

    fn verify(&self, log: &CosignedLog) -> (Report, Inspection) {
        let trust = Trust {
            file: Some(log.trust()),
            ..Trust::default()
        };
        self.archives[0].verify(None, trust, at(0), |_| ()).unwrap()
    }

    fn path(&self, receipt: &Receipt) -> PathBuf {
        self.dir
            .path()
            .join("archive")
            .join(receipt.key.as_ref().unwrap())
    }
}

#[test]
fn a_second_writer_continues_after_the_segment_of_the_first() {
    let (site, mut log) = (Site::new(), CosignedLog::new(3));
    let first = site.upload(&log, None, log.size()).unwrap();
    log.run(2, "inc_a");
    assert_eq!(site.upload(&log, None, log.size()).unwrap(), first);
    let second = site.upload(&log, Some(&first), log.size()).unwrap();
    assert_eq!((second.first, second.end), (first.end, log.size()));
    let (report, inspection) = site.verify(&log);
    assert_eq!(report.faults, []);
    assert_eq!((report.entries, inspection.segments), (log.size(), 2));
    assert_eq!(report.assurance.basis, Basis::PinnedVoters);
}

#[test]
fn a_segment_with_other_entries_is_not_adopted() {
    let (site, mut log) = (Site::new(), CosignedLog::new(3));
    let cursor = site.catch_up(&log);
    let mut fork = log.clone();
    fork.run(1, "inc_forged");
    let segments = site.store("fork", &fork);
    let mut history = History::new(&segments, &[]);
    let target = (fork.set.origin.as_str(), fork.size());
    site.archives[0]
        .upload(&mut history, Some(&cursor), target, None, at(0))
        .unwrap();
    log.run(2, "inc_a");
    let error = site.upload(&log, Some(&cursor), log.size()).unwrap_err();
    assert!(
        error.to_string().contains("differs from this node's log"),
        "{error}"
    );
}

#[test]
fn a_missing_segment_is_reported_in_the_middle_and_at_the_end() {
    for missing in [1, 2] {
        let (site, mut log) = (Site::new(), CosignedLog::new(3));
        let (pinned, mut receipts) = (log.clone(), vec![site.catch_up(&log)]);
        for incident in ["inc_a", "inc_b"] {
            log.run(2, incident);
            receipts.push(site.catch_up(&log));
        }
        fs::remove_file(site.path(&receipts[missing])).unwrap();
        assert!(!site.verify(&pinned).0.passes(Check::Archive));
    }
}

#[test]
fn a_new_origin_continues_after_the_last_segment_that_survived_the_restore() {
    let (site, mut log) = (Site::new(), CosignedLog::new(3));
    log.run(2, "inc_kept");
    let kept = site.catch_up(&log);
    let mut restored = log.clone();
    log.run(2, "inc_lost");
    site.catch_up(&log);
    restored.recover(1);
    assert_eq!(site.catch_up(&restored).first, kept.end);
    let (report, inspection) = site.verify(&restored);
    assert_eq!((report.faults, report.entries), (vec![], restored.size()));
    assert_eq!((inspection.folders.len(), inspection.superseded), (2, 1));
    let (report, inspection) = site.verify(&log);
    assert_eq!((report.faults, report.entries), (vec![], log.size()));
    assert_eq!(inspection.other_folders.len(), 1);
}

#[test]
fn entries_are_pruned_only_once_the_archive_returns_them() {
    let (site, mut log) = (Site::new(), CosignedLog::new(3));
    site.catch_up(&log);
    log.run(2, "inc_a");
    let segments = site.store("node", &log);
    segments.seal().unwrap();
    let prune = || History::new(&segments, &site.archives).prune_oldest(u64::MAX);
    assert!(prune().is_err(), "the last entries are not archived");
    let path = site.path(&site.catch_up(&log));
    let whole = fs::read_to_string(&path).unwrap();
    let replace = |text: &str| {
        fs::remove_file(&path).unwrap();
        fs::write(&path, text).unwrap();
    };
    replace(&whole.replace("inc_a", "inc_b"));
    assert!(prune().is_err() && segments.pruned() == 0);
    replace(&whole);
    assert!(prune().unwrap());
    assert_eq!(segments.pruned(), log.size());
    let mut history = History::new(&segments, &site.archives);
    for entry in log.entries.iter().rev() {
        assert_eq!(history.get(entry.index).unwrap(), *entry);
    }
    assert!(matches!(
        History::new(&segments, &[]).get(0),
        Err(AuditError::Pruned(_))
    ));
}

#[test]
fn a_directory_passes_the_check_with_a_warning_about_locks() {
    let verdicts = |archive: &Archive| {
        archive
            .check(at(0))
            .iter()
            .map(|f| f.verdict)
            .collect::<Vec<_>>()
    };
    use Verdict::{Fail, Pass, Warn};
    assert_eq!(verdicts(&Site::new().archives[0]), [Pass, Pass, Pass, Warn]);
    assert_eq!(
        verdicts(&Archive::directory(Path::new("/dev/null/archive"))),
        [Fail]
    );
}
