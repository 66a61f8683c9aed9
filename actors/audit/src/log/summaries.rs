//! Builds, stores and reads the segments' summaries.

use super::active::write_atomically;
use super::index::{PART_SEGMENTS, Part};
use super::segments::{Sealed, Segments};
use super::summary::Summary;
use super::{recover, summary};
use crate::error::AuditError;
use crate::merkle::Frontier;
use hale_model::Digest;
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

/// The extent of the log at one moment.
pub(super) struct Snapshot {
    pub(super) sealed: Vec<Sealed>,
    /// The frontier before the active segment.
    start: Frontier,
    end: u64,
}

impl Snapshot {
    /// Returns the indexes of the active segment's entries.
    pub(super) fn active(&self) -> Range<u64> {
        self.start.size()..self.end
    }
}

impl Segments {
    /// Writes the summaries and the parts of the index that sealed segments lack, so that the first
    /// search is fast. After a success, it does nothing until another segment is sealed.
    ///
    /// # Errors
    /// Fails if a segment cannot be read. The other parts are still written.
    pub fn summarize(&self) -> Result<(), AuditError> {
        let done = self.summarized.load(Ordering::Relaxed);
        if self.view().sealed.len() == done {
            return Ok(());
        }
        let (sealed, mut result) = (self.view().sealed.clone(), Ok(()));
        for segments in sealed.chunks(PART_SEGMENTS).skip(done / PART_SEGMENTS) {
            let mut missing = segments.iter().filter(|s| !s.summary_path().exists());
            let written = missing
                .try_for_each(|segment| self.summary(segment).map(drop))
                .and_then(|()| self.read_part(segments, Part::days).map(drop));
            result = result.and(written);
        }
        result.inspect(|()| self.summarized.store(sealed.len(), Ordering::Relaxed))
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        let view = self.view();
        let (first, now) = (
            view.sealed.last().map_or(0, |s| s.end),
            view.leaves.frontier(),
        );
        let start = view.leaves.frontier_before(first);
        Snapshot {
            sealed: view.sealed.clone(),
            start: start.unwrap_or_else(|| now.clone()),
            end: now.size(),
        }
    }

    /// Extends the cached summary of the active segment to the end of a snapshot.
    pub(super) fn active_summary(&self, log: &Snapshot) -> Result<Summary, AuditError> {
        let mut cached = hale_model::sync::lock(&self.active_summary);
        let mut summary = cached
            .take()
            .filter(|s| s.start == log.start)
            .unwrap_or_else(|| Summary::after(log.start.clone()));
        for entry in self.read(summary.range().end..log.end) {
            summary.push(entry?);
        }
        Ok(cached.insert(summary).clone())
    }

    /// Reads a sealed segment's summary. Unless the segment is pruned, a missing or damaged summary
    /// is rebuilt.
    pub(super) fn summary(&self, segment: &Sealed) -> Result<Summary, AuditError> {
        let stored = segment.stored_summary();
        if stored.is_ok() || segment.is_pruned {
            return stored;
        }
        // Concurrent searches would build the same file.
        let _building = hale_model::sync::lock(&self.building);
        if let Ok(built) = segment.stored_summary() {
            return Ok(built);
        }
        let mut summary = Summary::after(self.frontier_before(segment)?);
        for entry in segment.entries() {
            summary.push(entry?);
        }
        if let Err(error) =
            write_atomically(&self.dir, &segment.summary_path(), &summary.to_bytes())
        {
            tracing::warn!(%error, "failed to store the summary of an audit log segment");
        }
        Ok(summary)
    }

    fn frontier_before(&self, segment: &Sealed) -> Result<Frontier, AuditError> {
        let previous = self
            .view()
            .sealed
            .iter()
            .rfind(|s| s.end == segment.first)
            .cloned();
        match previous {
            None => Ok(Frontier::default()),
            Some(previous) if previous.is_pruned => {
                Ok(previous.stored_summary()?.leaves().frontier().clone())
            }
            Some(Sealed { path, .. }) => {
                let file = File::open(&path).map_err(AuditError::io("opening", &path))?;
                let missing = || AuditError::damaged(&path, 0, "the footer is missing");
                Ok(recover::footer(&path, &file)?
                    .ok_or_else(missing)?
                    .0
                    .frontier)
            }
        }
    }
}

impl Sealed {
    /// Returns the hash of the last entry.
    pub(super) fn tip(&self) -> Result<Digest, AuditError> {
        if let Some(tip) = self.known_tip {
            return Ok(tip);
        }
        let (path, mut tip) = (self.summary_path(), [0; 32]);
        File::open(&path)
            .and_then(|file| file.read_exact_at(&mut tip, summary::TIP_OFFSET))
            .map_err(AuditError::io("reading", &path))?;
        Ok(Digest::from_bytes(tip))
    }

    pub(super) fn stored_summary(&self) -> Result<Summary, AuditError> {
        let path = self.summary_path();
        let bytes = fs::read(&path).map_err(AuditError::io("reading", &path))?;
        let is_own = |summary: &Summary| {
            summary.range() == (self.first..self.end)
                && self.known_tip.is_none_or(|tip| tip == summary.tip)
        };
        match Summary::from_bytes(&bytes) {
            Ok(summary) if is_own(&summary) => Ok(summary),
            Ok(_) => Err(AuditError::damaged(&path, 0, "it summarizes other entries")),
            Err(e) => Err(AuditError::damaged(&path, 0, e.to_string())),
        }
    }
}
