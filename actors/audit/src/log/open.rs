//! Opens the log: lists the segments, checks that they are contiguous and recovers from a crash.

use super::active::{Active, SUFFIX, SUMMARY_SUFFIX, segment_path, sync_dir};
use super::format::{FILE_HEADER, FileHeader};
use super::recover;
use super::segments::{Options, Sealed, TornTail, View, Writer};
use super::summary::Summary;
use crate::error::AuditError;
use crate::merkle::Leaves;
use hale_model::Digest;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

pub(super) fn lock(dir: &Path) -> Result<File, AuditError> {
    let path = dir.join("lock");
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path);
    let file = file.map_err(AuditError::io("opening", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(AuditError::InUse(dir.to_owned())),
        Err(TryLockError::Error(e)) => Err(AuditError::io("locking", &path)(e)),
    }
}

/// Lists the segments by their first index. A pruned segment is listed with its summary's path.
pub(super) fn list(dir: &Path) -> Result<Vec<(u64, PathBuf)>, AuditError> {
    let mut found = vec![];
    for item in fs::read_dir(dir).map_err(AuditError::io("listing", dir))? {
        let path = item.map_err(AuditError::io("listing", dir))?.path();
        let stem = path
            .file_stem()
            .and_then(|s| s.to_str())
            .and_then(|s| s.parse().ok());
        match (path.extension().and_then(|e| e.to_str()), stem) {
            (Some(SUFFIX | SUMMARY_SUFFIX), Some(first)) => found.push((first, path)),
            // A crash left this file incomplete.
            (Some("part"), _) => {
                fs::remove_file(&path).map_err(AuditError::io("removing", &path))?
            }
            _ => {}
        }
    }
    found.sort_by_key(|(first, path)| (*first, is_summary(path)));
    found.dedup_by_key(|(first, _)| *first);
    Ok(found)
}

fn is_summary(path: &Path) -> bool {
    path.extension().is_some_and(|e| e == SUMMARY_SUFFIX)
}

/// Adds a pruned segment. Only the last of a run is read, for the frontier and the head after it.
fn load_pruned(dir: &Path, files: &[(u64, PathBuf)], view: &mut View) -> Result<(), AuditError> {
    let (first, path) = &files[0];
    let expected = view.sealed.last().map_or(0, |s| s.end);
    let end = match files.get(1) {
        Some((next, next_path)) if is_summary(next_path) => *next,
        _ => {
            let bytes = fs::read(path).map_err(AuditError::io("reading", path))?;
            let summary = Summary::from_bytes(&bytes)
                .map_err(|e| AuditError::damaged(path, 0, e.to_string()))?;
            view.leaves = Leaves::after(summary.leaves().frontier().clone());
            view.tip = summary.tip;
            summary.range().end
        }
    };
    if *first != expected || end <= *first {
        let what = format!("the summary does not continue the log at entry {expected}");
        return Err(AuditError::damaged(path, 0, what));
    }
    view.sealed.push(Sealed {
        path: segment_path(dir, *first).into(),
        first: *first,
        end,
        known_tip: None,
        is_pruned: true,
    });
    Ok(())
}

pub(super) fn load(
    dir: &Path,
    options: Options,
) -> Result<(View, Writer, Option<TornTail>), AuditError> {
    let mut files = list(dir)?;
    remove_headerless(dir, &mut files)?;
    let (mut writer, mut torn) = (Writer::default(), None);
    let mut view = View {
        sealed: vec![],
        active: None,
        offsets: vec![],
        leaves: Leaves::default(),
        previous_leaves: Leaves::default(),
        tip: Digest::ZERO,
    };
    let last = files.len().saturating_sub(1);
    for (i, (first, path)) in files.iter().enumerate() {
        if is_summary(path) {
            load_pruned(dir, &files[i..], &mut view)?;
            continue;
        }
        let file = File::open(path).map_err(AuditError::io("opening", path))?;
        let damaged = |offset, what: &str| AuditError::damaged(path, offset, what);
        let mut head = [0; FILE_HEADER];
        file.read_exact_at(&mut head, 0)
            .map_err(AuditError::io("reading", path))?;
        let header = FileHeader::read(&head)
            .ok_or_else(|| damaged(0, "the header does not match its checksum"))?;
        let expected = FileHeader {
            first: view.leaves.frontier().size(),
            previous: view.tip,
        };
        if header != expected || *first != header.first {
            let what = format!(
                "the segment does not continue the log at entry {}",
                expected.first
            );
            return Err(AuditError::damaged(path, 0, what));
        }
        if let Some((footer, at)) = recover::footer(path, &file)? {
            if footer.first != *first {
                return Err(damaged(at, "the footer belongs to another file"));
            }
            view.tip = footer.tip;
            let end = footer.frontier.size();
            view.leaves = Leaves::after(footer.frontier);
            view.sealed.push(Sealed {
                path: path.as_path().into(),
                first: *first,
                end,
                known_tip: Some(footer.tip),
                is_pruned: false,
            });
        } else if i == last {
            torn = load_active(path, header, &mut view, &mut writer)?;
        } else {
            let size = file_size(path)?;
            return Err(damaged(size, "the footer is missing or damaged"));
        }
    }
    check_sealed(&view, options.check_bytes)?;
    Ok((view, writer, torn))
}

/// Removes the last file if it is shorter than a header, and therefore has no entries.
fn remove_headerless(dir: &Path, files: &mut Vec<(u64, PathBuf)>) -> Result<(), AuditError> {
    let Some((_, path)) = files.last().filter(|(_, path)| !is_summary(path)) else {
        return Ok(());
    };
    let size = file_size(path)?;
    if size < FILE_HEADER as u64 {
        fs::remove_file(path).map_err(AuditError::io("removing", path))?;
        sync_dir(dir)?;
        files.pop();
    }
    Ok(())
}

fn load_active(
    path: &Path,
    header: FileHeader,
    view: &mut View,
    writer: &mut Writer,
) -> Result<Option<TornTail>, AuditError> {
    let bytes = fs::read(path).map_err(AuditError::io("reading", path))?;
    let scan = recover::scan(path, &bytes, header)?;
    scan.leaves.iter().for_each(|l| view.leaves.push(*l));
    view.tip = scan.tip;
    view.offsets = scan.offsets;
    let mut active = Active::open(path, header.first, scan.end)?;
    let torn = (scan.torn > 0).then(|| TornTail {
        path: path.to_owned(),
        offset: scan.end,
        bytes: scan.torn,
        kept: path.with_extension(format!("torn-at-{}", scan.end)),
    });
    let settle = |active: &mut Active| {
        if let Some(torn) = &torn {
            let from = torn.offset as usize;
            let tail = bytes.get(from..from + torn.bytes as usize);
            let mut copy = File::create(&torn.kept)?;
            copy.write_all(tail.unwrap_or_default())?;
            copy.sync_all()?;
            active.forget_tail()?;
        }
        // A crash may have left complete batches that were never synced.
        active.file.sync_all()
    };
    settle(&mut active).map_err(AuditError::io("syncing", path))?;
    view.active = Some((active.file.clone(), active.path.clone(), active.first));
    writer.active = Some(active);
    Ok(torn)
}

/// Verifies sealed segments, newest first, up to `budget` bytes.
fn check_sealed(view: &View, mut budget: u64) -> Result<(), AuditError> {
    for sealed in view.sealed.iter().rev().filter(|s| !s.is_pruned) {
        let size = file_size(&sealed.path)?;
        let Some(left) = budget.checked_sub(size) else {
            return Ok(());
        };
        budget = left;
        check_segment(&sealed.path)?;
    }
    Ok(())
}

/// Verifies a sealed segment against its footer.
///
/// # Errors
/// If it is damaged or not sealed.
pub(super) fn check_segment(path: &Path) -> Result<(), AuditError> {
    let damaged = |offset, what: &str| AuditError::damaged(path, offset, what);
    let file = File::open(path).map_err(AuditError::io("opening", path))?;
    let bytes = fs::read(path).map_err(AuditError::io("reading", path))?;
    let header = FileHeader::read(&bytes)
        .ok_or_else(|| damaged(0, "the header does not match its checksum"))?;
    let (footer, end) = recover::footer(path, &file)?
        .ok_or_else(|| damaged(bytes.len() as u64, "the footer is missing or damaged"))?;
    let scan = recover::scan(path, &bytes[..end as usize], header)?;
    if scan.end != end || scan.torn > 0 {
        return Err(damaged(scan.end, "a batch does not match its checksum"));
    }
    if scan.tip != footer.tip || scan.offsets != footer.offsets || header.first != footer.first {
        return Err(damaged(end, "the footer does not match the entries"));
    }
    Ok(())
}

fn file_size(path: &Path) -> Result<u64, AuditError> {
    let metadata = fs::metadata(path).map_err(AuditError::io("reading", path))?;
    Ok(metadata.len())
}
