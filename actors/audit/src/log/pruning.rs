//! Deletes archived segments, and passes their summaries to nodes that never had the entries.

use super::active::{segment_path, sync_dir, write_atomically};
use super::segments::{Sealed, Segments};
use super::summary::Summary;
use crate::error::AuditError;
use crate::merkle::Leaves;
use std::fs;
use std::ops::Range;

impl Segments {
    /// Returns the index of the first entry that can be read locally.
    pub fn pruned(&self) -> u64 {
        self.view().pruned()
    }

    /// Returns the entries of the oldest sealed segment that is not pruned.
    pub fn oldest_sealed(&self) -> Option<Range<u64>> {
        let view = self.view();
        let oldest = view.sealed.iter().find(|s| !s.is_pruned);
        oldest.map(|s| s.first..s.end)
    }

    /// Deletes the sealed segment that starts at `first`, and keeps its summary. The caller must have
    /// read its entries back from an archive.
    ///
    /// # Errors
    /// Fails if the summary cannot be stored or the file cannot be deleted.
    pub fn prune(&self, first: u64) -> Result<(), AuditError> {
        let segment = self.view().sealed_at(first).cloned();
        let Some(segment) = segment.filter(|s| s.first == first && !s.is_pruned) else {
            return Ok(());
        };
        self.summary(&segment)?;
        // Building a summary tolerates a failure to store it; pruning must not.
        segment.stored_summary()?;
        for sealed in &mut self.view_mut().sealed {
            sealed.is_pruned |= sealed.first == first;
        }
        fs::remove_file(&segment.path).map_err(AuditError::io("removing", &segment.path))?;
        sync_dir(&self.dir)
    }

    /// Returns the summary from `first` to the end of its segment, if those entries cannot be read
    /// locally.
    ///
    /// # Errors
    /// Fails if the summary cannot be read.
    pub fn pruned_summary(&self, first: u64) -> Result<Option<Summary>, AuditError> {
        let view = self.view();
        let segment = view
            .sealed_at(first)
            .filter(|_| first < view.pruned())
            .cloned();
        drop(view);
        let mut summary = segment.map(|s| self.summary(&s)).transpose()?;
        summary.iter_mut().for_each(|summary| summary.trim(first));
        Ok(summary)
    }

    /// Appends entries that another node has pruned.
    ///
    /// # Errors
    /// Fails if the summary does not continue the log, or cannot be stored.
    pub fn append_pruned(&self, summary: &Summary) -> Result<(), AuditError> {
        let mut writer = self.usable_writer()?;
        if summary.start != *self.view().leaves.frontier() {
            return Err(AuditError::BadSummary("it does not continue the log"));
        }
        self.seal_active(&mut writer)?;
        let Range { start, end } = summary.range();
        let segment = Sealed {
            path: segment_path(&self.dir, start).into(),
            first: start,
            end,
            known_tip: Some(summary.tip),
            is_pruned: true,
        };
        // An active file without entries would hide the summary.
        if writer.active.take().is_some() {
            self.view_mut().active = None;
            fs::remove_file(&segment.path).map_err(AuditError::io("removing", &segment.path))?;
        }
        write_atomically(&self.dir, &segment.summary_path(), &summary.to_bytes())?;
        let mut view = self.view_mut();
        view.sealed.push(segment);
        view.previous_leaves = summary.leaves();
        view.leaves = Leaves::after(view.previous_leaves.frontier().clone());
        view.tip = summary.tip;
        Ok(())
    }
}
