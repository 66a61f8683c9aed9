//! Opens the log and replays its segments.

use super::frame;
use super::index::Index;
use super::writer::{self, begin_segment, path};
use super::{PendingFrame, Shared, State, SyncStats};
use crate::store::write_via;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex};

/// The reason why a log cannot be opened.
#[derive(Debug)]
pub(in crate::store) enum OpenError {
    /// Another process holds the lock.
    InUse,
    /// The directory holds an unconverted log of a release before 0.5.0.
    OldFormat,
    Io(io::Error),
    /// A segment is corrupt or missing.
    Damaged(PathBuf, String),
}

impl From<io::Error> for OpenError {
    fn from(e: io::Error) -> Self {
        Self::Io(e)
    }
}

/// Returns the sorted segment numbers in a directory.
fn segments(dir: &Path) -> io::Result<Vec<u64>> {
    let mut found = vec![];
    for file in fs::read_dir(dir)? {
        let name = file?.file_name();
        let number = name.to_str().and_then(|n| n.strip_suffix(".wal"));
        let number = number.filter(|n| n.len() == 20 && n.bytes().all(|b| b.is_ascii_digit()));
        found.extend(number.and_then(|n| n.parse::<u64>().ok()));
    }
    found.sort_unstable();
    Ok(found)
}

/// Rejects a log from before 0.5.0 (`r-*.wal`), which would otherwise open as an empty log.
///
/// Hale 0.5.0 converts such a log, moves the first segment into place last and then deletes the old
/// files. If the first segment exists, only that deletion is missing. It is done here: once the
/// first segment is purged, the leftovers would look like an unconverted log.
fn check_old_format(dir: &Path) -> Result<(), OpenError> {
    let mut old_files = vec![];
    for file in fs::read_dir(dir)? {
        let file = file?;
        let is_old = |name: &str| name.starts_with("r-") && name.ends_with(".wal");
        if file.file_name().to_str().is_some_and(is_old) {
            old_files.push(file.path());
        }
    }
    if old_files.is_empty() {
        return Ok(());
    }
    if !path(dir, 1).try_exists()? {
        return Err(OpenError::OldFormat);
    }
    for file in old_files {
        fs::remove_file(file)?;
    }
    Ok(File::open(dir)?.sync_all()?)
}

pub(super) fn open(dir: &Path) -> Result<(Shared, File), OpenError> {
    let lock = File::create(dir.join("LOCK"))?;
    lock.try_lock().map_err(|e| match e {
        TryLockError::WouldBlock => OpenError::InUse,
        TryLockError::Error(e) => OpenError::Io(e),
    })?;
    check_old_format(dir)?;
    let (index, last, number) = read(dir)?;
    let mut state = State {
        index,
        next: PendingFrame {
            segment: 0,
            offset: 0,
            number,
            bytes: vec![0; frame::FRAME_HEAD_BYTES],
            empty_len: 0,
            callbacks: vec![],
            is_sync_requested: false,
        },
        times: SyncStats::default(),
        is_closing: false,
        failed: None,
        reading: None,
    };
    let purged = state.index.metadata.purged.map(|p| p.index);
    let purged = purged.map(|upto| state.index.take_purged(upto, last));
    begin_segment(&mut state, last + 1);
    writer::delete(dir, &mut purged.unwrap_or_default())?;
    let shared = Shared {
        dir: dir.to_owned(),
        state: Mutex::new(state),
        work: Condvar::new(),
    };
    Ok((shared, lock))
}

/// Replays all segments. Returns the index, the last segment's number and the next frame's number.
fn read(dir: &Path) -> Result<(Index, u64, u64), OpenError> {
    let mut index = Index::default();
    let numbers = segments(dir)?;
    let (mut previous, mut next) = (None, None);
    for segment in &numbers {
        let path = path(dir, *segment);
        let damaged = |what: String| OpenError::Damaged(path.clone(), what);
        if previous.is_some_and(|previous| previous + 1 != *segment) {
            return Err(damaged("the previous segment is missing".to_owned()));
        }
        previous = Some(*segment);
        let bytes = fs::read(&path)?;
        let scan = frame::scan(&bytes, *segment, next).map_err(damaged)?;
        let is_last = Some(segment) == numbers.last();
        if !is_last && (!scan.ends_clean || scan.frames.is_empty()) {
            let what = format!("corrupt data at byte {}", scan.end);
            return Err(damaged(what));
        }
        for body in &scan.frames {
            let records = frame::records(&bytes[body.clone()]).map_err(damaged)?;
            for (record, at) in records {
                let at = (body.start + at) as u64;
                index.replay(&record, *segment, at).map_err(damaged)?;
            }
        }
        next = match scan.first {
            Some(first) => Some(first + scan.frames.len() as u64),
            None => next,
        };
        if !scan.ends_clean {
            let (path, at) = (path.display(), scan.end);
            tracing::warn!(%path, at, "dropped an incomplete write from the end of the Raft log");
        }
        if is_last {
            rewrite_last_segment(dir, &path, &bytes[..scan.end], scan.frames.is_empty())?;
        }
        if !scan.frames.is_empty() {
            index.close(*segment);
        }
    }
    if let Some(last) = numbers.last() {
        let result = index.check_contiguous();
        result.map_err(|what| OpenError::Damaged(path(dir, *last), what))?;
    }
    // A segment that a crash left empty was deleted, so its number is reused.
    let last = index.newest_closed().unwrap_or(0);
    Ok((index, last, next.unwrap_or(1)))
}

/// Copies the valid part of the newest segment to a new, synced file. After a failed sync, the
/// kernel may mark pages clean and keep serving bytes that never reached the disk.
fn rewrite_last_segment(dir: &Path, path: &Path, bytes: &[u8], is_empty: bool) -> io::Result<()> {
    if is_empty {
        fs::remove_file(path)?;
    } else {
        write_via(&dir.with_extension("new"), path, bytes)?;
    }
    File::open(dir)?.sync_all()
}
