//! Implements [`ChainStore`] on the audit log's segment files.

use crate::chain_store::ChainStore;
use hale_audit::log::{Options, Segments, Summary};
use hale_audit::merkle::Subtrees;
use hale_model::Digest;
use hale_model::chain::Entry;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, RwLock};

/// Segment files that are reopened after a failed write.
pub struct SegmentChain {
    dir: PathBuf,
    options: Options,
    /// `None` only during a reopen or after a failed one.
    segments: RwLock<Option<Arc<Segments>>>,
    failed: AtomicBool,
}

impl SegmentChain {
    /// Opens or creates the audit log in `dir`.
    ///
    /// # Errors
    /// Fails if the directory is inaccessible or in use, or the log is damaged.
    pub fn open(dir: &Path, options: Options) -> io::Result<Self> {
        let segments = Segments::open(dir, options).map_err(io::Error::other)?;
        Ok(Self {
            dir: dir.to_owned(),
            options,
            segments: RwLock::new(Some(Arc::new(segments))),
            failed: AtomicBool::new(false),
        })
    }

    /// Returns the segment files, for checkpoints, archiving and sealing. Drop the handle promptly,
    /// because it prevents a reopen after a failure.
    ///
    /// # Errors
    /// Fails if the files have not been reopened after a failure.
    pub fn segments(&self) -> io::Result<Arc<Segments>> {
        let segments = hale_model::sync::read(&self.segments);
        segments
            .clone()
            .ok_or_else(|| io::Error::other("the audit log is closed"))
    }

    fn track_failure<T>(
        &self,
        result: Result<T, impl Into<Box<dyn std::error::Error + Send + Sync>>>,
    ) -> io::Result<T> {
        result.map_err(|e| {
            self.failed.store(true, Ordering::Relaxed);
            io::Error::other(e)
        })
    }
}

impl ChainStore for SegmentChain {
    fn append(&self, entries: &[Entry]) -> io::Result<()> {
        self.track_failure(self.segments()?.append(entries))
    }

    fn sync(&self) -> io::Result<()> {
        self.track_failure(self.segments()?.sync())
    }

    fn len(&self) -> u64 {
        self.segments().map_or(0, |s| s.len())
    }

    fn tip(&self) -> Digest {
        self.segments().map_or(Digest::ZERO, |s| s.tip())
    }

    fn read(&self, range: Range<u64>) -> io::Result<Vec<Entry>> {
        let entries: Result<_, _> = self.segments()?.read(range).collect();
        entries.map_err(io::Error::other)
    }

    fn reopen(&self) -> io::Result<()> {
        if !self.failed.load(Ordering::Relaxed) && self.segments().is_ok() {
            return Ok(());
        }
        let mut segments = hale_model::sync::write(&self.segments);
        *segments = None;
        let opened = Segments::open(&self.dir, self.options).map_err(io::Error::other)?;
        *segments = Some(Arc::new(opened));
        self.failed.store(false, Ordering::Relaxed);
        Ok(())
    }

    fn root_at(&self, size: u64) -> io::Result<Digest> {
        let tree = self.segments()?.tree().tree(size);
        tree.map(|tree| tree.root).map_err(io::Error::other)
    }

    fn holds(&self, entries: &[Entry]) -> io::Result<bool> {
        let segments = self.segments()?;
        let mut tree = segments.tree();
        let holds = entries
            .iter()
            .try_fold(true, |all, e| tree.holds(e).map(|one| all && one));
        holds.map_err(io::Error::other)
    }

    fn pruned(&self) -> u64 {
        self.segments().map_or(0, |s| s.pruned())
    }

    fn pruned_summary(&self, first: u64) -> io::Result<Option<Summary>> {
        self.segments()?
            .pruned_summary(first)
            .map_err(io::Error::other)
    }

    fn append_pruned(&self, summary: &Summary) -> io::Result<()> {
        self.track_failure(self.segments()?.append_pruned(summary))
    }
}
