//! The log's segment files: appended, synced, sealed at a size, and read by index.
//!
//! A crash leaves a prefix of what was appended, including everything that [`Segments::sync`]
//! returned for. A failed write or sync stops the log until it is reopened, because the state of the
//! disk is unknown after a failed fsync.

use super::active::{Active, SUMMARY_SUFFIX};
use super::format::{self, FileHeader, Footer};
use super::open::{load, lock};
use super::read::{Entries, Source};
use super::summary::Summary;
use crate::error::AuditError;
use crate::merkle::{Frontier, Leaves};
use hale_model::Digest;
use hale_model::chain::{ChainError, Entry, HEADER_BYTES};
use std::collections::VecDeque;
use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// The maximum size of a batch's entries, which are read back together.
const MAX_BATCH_BYTES: usize = 8 << 20;

/// The size limits of the log.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The size at which a segment is sealed. At most 1 GiB.
    pub segment_bytes: u64,
    /// The number of bytes zeroed ahead of the writer, so that a sync need not write metadata.
    pub preallocate_bytes: u64,
    /// The number of bytes of sealed segments to verify on opening, newest first. The rest is
    /// verified when it is read.
    pub check_bytes: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes: 8 << 20,
            preallocate_bytes: 1 << 20,
            check_bytes: 64 << 20,
        }
    }
}

/// The data after the last complete batch, which was truncated on opening. A copy is kept for
/// investigation, in case the cause was corruption and not a crash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornTail {
    /// The segment file.
    pub path: PathBuf,
    /// The offset at which the file was truncated.
    pub offset: u64,
    /// The number of truncated bytes.
    pub bytes: u64,
    /// The path of the copy.
    pub kept: PathBuf,
}

/// The log on disk. It has one writer and any number of readers.
pub struct Segments {
    pub(super) dir: PathBuf,
    options: Options,
    writer: Mutex<Writer>,
    view: RwLock<View>,
    /// The summary of the active segment, as of the last search.
    pub(super) active_summary: Mutex<Option<Summary>>,
    /// Held while a sealed segment's summary is built.
    pub(super) building: Mutex<()>,
    /// Held while a part of the index is built. It is taken before `building`.
    pub(super) indexing: Mutex<()>,
    /// The number of sealed segments that [`Segments::summarize`] has dealt with.
    pub(super) summarized: AtomicUsize,
    torn: Option<TornTail>,
    /// Excludes other processes.
    _lock: File,
}

#[derive(Default)]
pub(super) struct Writer {
    pub(super) active: Option<Active>,
    pub(super) failed: bool,
}

/// The state that readers see.
pub(super) struct View {
    pub(super) sealed: Vec<Sealed>,
    pub(super) active: Option<(Arc<File>, Arc<Path>, u64)>,
    /// The offset of each entry in the active file.
    pub(super) offsets: Vec<u32>,
    /// The leaves of the active segment. Their frontier is that of the whole log.
    pub(super) leaves: Leaves,
    /// The leaves of the segment sealed last, which a checkpoint may still need.
    pub(super) previous_leaves: Leaves,
    pub(super) tip: Digest,
}

impl View {
    pub(super) fn sealed_at(&self, index: u64) -> Option<&Sealed> {
        self.sealed
            .get(self.sealed.partition_point(|s| s.end <= index))
    }

    pub(super) fn pruned(&self) -> u64 {
        self.sealed
            .iter()
            .rfind(|s| s.is_pruned)
            .map_or(0, |s| s.end)
    }
}

#[derive(Clone)]
pub(super) struct Sealed {
    pub(super) path: Arc<Path>,
    pub(super) first: u64,
    pub(super) end: u64,
    /// The hash of the last entry, unless the segment was already pruned when the log was opened.
    pub(super) known_tip: Option<Digest>,
    /// Whether only the summary is left.
    pub(super) is_pruned: bool,
}

impl Sealed {
    pub(super) fn summary_path(&self) -> PathBuf {
        self.path.with_extension(SUMMARY_SUFFIX)
    }

    pub(super) fn entries(&self) -> Entries {
        let source = (self.first, Source::Sealed(self.path.clone()));
        Entries::new([source].into(), self.first..self.end)
    }
}

impl Segments {
    /// Opens or creates the log in `dir`, and truncates a torn tail.
    ///
    /// # Errors
    /// If the directory is unusable or locked, or if synced data is corrupt.
    pub fn open(dir: &Path, options: Options) -> Result<Self, AuditError> {
        fs::create_dir_all(dir).map_err(AuditError::io("creating", dir))?;
        let lock = lock(dir)?;
        let (view, writer, torn) = load(dir, options)?;
        Ok(Self {
            dir: dir.to_owned(),
            options,
            writer: Mutex::new(writer),
            view: RwLock::new(view),
            active_summary: Mutex::default(),
            building: Mutex::default(),
            indexing: Mutex::default(),
            summarized: AtomicUsize::default(),
            torn,
            _lock: lock,
        })
    }

    /// Returns the number of entries.
    pub fn len(&self) -> u64 {
        self.view().leaves.frontier().size()
    }

    /// Returns whether the log has no entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the last entry's hash, or [`Digest::ZERO`] for an empty log.
    pub fn tip(&self) -> Digest {
        self.view().tip
    }

    /// Returns the root of the Merkle tree over all entries.
    pub fn root(&self) -> Digest {
        self.view().leaves.frontier().root()
    }

    /// Returns a consistent snapshot of the frontier and the head hash, for a checkpoint.
    pub fn state(&self) -> (Frontier, Digest) {
        let view = self.view();
        (view.leaves.frontier().clone(), view.tip)
    }

    /// Returns the unacknowledged bytes that were truncated on opening, if any.
    pub fn torn(&self) -> Option<&TornTail> {
        self.torn.as_ref()
    }

    /// Returns the existing entries of a range. If it starts with pruned entries, the only item is
    /// [`AuditError::Pruned`].
    pub fn read(&self, range: Range<u64>) -> Entries {
        let view = self.view();
        let end = range.end.min(view.leaves.frontier().size());
        let range = range.start.min(end)..end;
        if !range.is_empty() && range.start < view.pruned() {
            return Entries::new([(0, Source::Pruned(view.pruned()))].into(), range);
        }
        let mut sources: VecDeque<_> = view
            .sealed
            .iter()
            .filter(|s| s.end > range.start && s.first < range.end)
            .map(|s| (s.first, Source::Sealed(s.path.clone())))
            .collect();
        if let Some((file, path, first)) = &view.active
            && range.end > *first
        {
            // Copies only the requested part of the index.
            let from = range.start.saturating_sub(*first);
            let offsets = view.offsets[from as usize..(range.end - first) as usize].to_vec();
            let (file, path) = (file.clone(), path.clone());
            sources.push_back((
                first + from,
                Source::Active {
                    file,
                    path,
                    offsets,
                },
            ));
        }
        Entries::new(sources, range)
    }

    /// Appends entries. They are durable once [`Segments::sync`] has returned.
    ///
    /// # Errors
    /// If they do not link to the last entry, or the write fails. If they exceed 8 MiB in total, a
    /// prefix may have been appended; see [`Segments::len`].
    pub fn append(&self, entries: &[Entry]) -> Result<(), AuditError> {
        let mut writer = self.usable_writer()?;
        self.check_follows(entries)?;
        let mut rest = entries;
        while !rest.is_empty() {
            let (now, later) = rest.split_at(batch_len(rest));
            self.append_batch(&mut writer, now)?;
            rest = later;
        }
        Ok(())
    }

    /// Returns once every appended entry is durable.
    ///
    /// # Errors
    /// If the sync fails. The log then refuses further writes.
    pub fn sync(&self) -> Result<(), AuditError> {
        let mut writer = self.usable_writer()?;
        let Some(active) = &mut writer.active else {
            return Ok(());
        };
        if active.synced < active.end {
            if let Err(e) = active.file.sync_data() {
                let error = AuditError::io("syncing", &active.path)(e);
                writer.failed = true;
                return Err(error);
            }
            active.synced = active.end;
        }
        Ok(())
    }

    /// Seals the active segment whatever its size, so that it can be pruned.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn seal(&self) -> Result<(), AuditError> {
        let mut writer = self.usable_writer()?;
        self.seal_active(&mut writer)
    }

    pub(super) fn usable_writer(&self) -> Result<MutexGuard<'_, Writer>, AuditError> {
        let writer = Some(self.writer()).filter(|writer| !writer.failed);
        writer.ok_or_else(|| AuditError::Failed(self.dir.clone()))
    }

    fn check_follows(&self, entries: &[Entry]) -> Result<(), AuditError> {
        let (mut index, mut tip) = (self.len(), self.tip());
        for entry in entries {
            if entry.index != index {
                let wrong = ChainError::Index {
                    expected: index,
                    found: entry.index,
                };
                return Err(AuditError::DoesNotFollow(wrong));
            }
            if entry.previous != tip {
                let found = entry.previous;
                return Err(AuditError::DoesNotFollow(ChainError::Broken {
                    index,
                    expected: tip,
                    found,
                }));
            }
            (index, tip) = (index + 1, entry.hash());
        }
        Ok(())
    }

    fn append_batch(&self, writer: &mut Writer, entries: &[Entry]) -> Result<(), AuditError> {
        if writer
            .active
            .as_ref()
            .is_some_and(|a| a.end >= self.options.segment_bytes)
        {
            self.seal_active(writer)?;
        }
        if writer.active.is_none() {
            let header = FileHeader {
                first: self.len(),
                previous: self.tip(),
            };
            let active = Active::create(&self.dir, header)?;
            self.view_mut().active = Some((active.file.clone(), active.path.clone(), active.first));
            writer.active = Some(active);
        }
        let Some(active) = &mut writer.active else {
            return Ok(());
        };
        let batch = format::batch(entries, active.end, active.synced);
        if let Err(source) = active.write(&batch.bytes, self.options.preallocate_bytes) {
            // Truncates the partial write, so that a full disk does not corrupt the log.
            let error = AuditError::io("writing to", &active.path)(source);
            writer.failed = active.forget_tail().is_err();
            return Err(error);
        }
        let mut view = self.view_mut();
        view.offsets.extend(batch.offsets);
        batch.leaves.into_iter().for_each(|l| view.leaves.push(l));
        view.tip = batch.tip;
        Ok(())
    }

    /// Seals the active segment, unless it has no entries.
    pub(super) fn seal_active(&self, writer: &mut Writer) -> Result<(), AuditError> {
        let Some(active) = writer.active.take_if(|_| !self.view().offsets.is_empty()) else {
            return Ok(());
        };
        let mut view = self.view_mut();
        let footer = Footer {
            first: active.first,
            tip: view.tip,
            frontier: view.leaves.frontier().clone(),
            offsets: view.offsets.clone(),
        };
        if let Err(source) = active.seal(&footer.to_bytes()) {
            writer.failed = true;
            return Err(AuditError::io("sealing", &active.path)(source));
        }
        let end = active.first + footer.offsets.len() as u64;
        view.sealed.push(Sealed {
            path: active.path.clone(),
            first: active.first,
            end,
            known_tip: Some(footer.tip),
            is_pruned: false,
        });
        view.previous_leaves = std::mem::replace(&mut view.leaves, Leaves::after(footer.frontier));
        view.active = None;
        view.offsets.clear();
        Ok(())
    }

    pub(super) fn writer(&self) -> MutexGuard<'_, Writer> {
        hale_model::sync::lock(&self.writer)
    }

    pub(super) fn view(&self) -> RwLockReadGuard<'_, View> {
        hale_model::sync::read(&self.view)
    }

    pub(super) fn view_mut(&self) -> RwLockWriteGuard<'_, View> {
        hale_model::sync::write(&self.view)
    }
}

/// Returns how many of the entries fit into one batch, and at least 1.
fn batch_len(entries: &[Entry]) -> usize {
    let mut bytes = 0;
    let fits = |e: &&Entry| {
        bytes += HEADER_BYTES + e.body.len();
        bytes <= MAX_BATCH_BYTES
    };
    entries.iter().take_while(fits).count().max(1)
}

#[cfg(test)]
mod tests;
