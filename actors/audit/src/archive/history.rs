//! Reads any entry of the log: locally, or from an archive if it was pruned. An archived entry is
//! accepted only if it matches the local Merkle leaf.

use super::segment::{MAX_SEGMENT_ENTRIES, SEGMENTS, parse_key, segment_key};
use super::store::Object;
use super::{Archive, ArchiveError};
use crate::error::AuditError;
use crate::log::{Entries, LogTree, Segments};
use hale_model::chain::Entry;
use hale_model::planted::{self, Mistake};

/// A reader of the whole log, which is fastest for ascending indexes.
pub struct History<'a> {
    log: &'a Segments,
    /// The local reader, which keeps its segment open.
    local: Option<Entries>,
    archives: Vec<ArchiveReader<'a>>,
}

impl<'a> History<'a> {
    /// Creates a reader that tries the archives in order.
    pub fn new(log: &'a Segments, archives: &'a [Archive]) -> Self {
        let reader = |archive| ArchiveReader {
            archive,
            tree: log.tree(),
            folders: vec![],
            entries: vec![],
        };
        Self {
            log,
            local: None,
            archives: archives.iter().map(reader).collect(),
        }
    }

    pub(super) fn log(&self) -> &'a Segments {
        self.log
    }

    /// Returns an entry.
    ///
    /// # Errors
    /// Fails if it does not exist, is damaged, or was pruned and no archive provides it.
    pub fn get(&mut self, index: u64) -> Result<Entry, AuditError> {
        let pruned = self.log.pruned();
        if index >= pruned {
            return self.get_local(index);
        }
        let mut error = AuditError::Pruned(pruned);
        for at in 0..self.archives.len() {
            match self.archives[at].get(index) {
                Ok(entry) => {
                    self.archives.swap(0, at);
                    return Ok(entry);
                }
                Err(e) => error = e,
            }
        }
        Err(error)
    }

    fn get_local(&mut self, index: u64) -> Result<Entry, AuditError> {
        let log = self.log;
        self.local.take_if(|entries| !entries.seek(index));
        let entries = self.local.get_or_insert_with(|| log.read(index..u64::MAX));
        entries.next().unwrap_or_else(|| {
            let (asked, have) = (index.saturating_add(1), log.len());
            Err(AuditError::TooShort { asked, have })
        })
    }

    /// Prunes the oldest sealed segment if it ends at or before `end`, and returns whether it did. It
    /// first reads every entry back from every archive, so a false receipt cannot cause a loss.
    ///
    /// # Errors
    /// Fails if an archive lacks an entry or cannot be read. Nothing is pruned then.
    pub fn prune_oldest(&mut self, end: u64) -> Result<bool, AuditError> {
        let oldest = self.log.oldest_sealed().filter(|range| range.end <= end);
        let Some(range) = oldest.filter(|_| !self.archives.is_empty()) else {
            return Ok(false);
        };
        if !planted::is(Mistake::PrunedOnReceipt) {
            for archive in &mut self.archives {
                range
                    .clone()
                    .try_for_each(|index| archive.get(index).map(drop))?;
            }
        }
        self.log.prune(range.start).map(|()| true)
    }
}

struct ArchiveReader<'a> {
    archive: &'a Archive,
    tree: LogTree<'a>,
    /// The archive's folders, the last useful one first.
    folders: Vec<String>,
    /// The segment read last.
    entries: Vec<Entry>,
}

impl ArchiveReader<'_> {
    fn get(&mut self, index: u64) -> Result<Entry, AuditError> {
        if let Some(entry) = self.cached(index)? {
            return Ok(entry);
        }
        if self.folders.is_empty() {
            self.folders = self.archive.store.folders(SEGMENTS)?;
        }
        let mut error = ArchiveError::Missing(self.archive.destination.clone(), index);
        for at in 0..self.folders.len() {
            let Some(object) = self.locate(&self.folders[at], index)? else {
                continue;
            };
            // Another origin's folder may hold the entry intact.
            match self.archive.read_segment(&object) {
                Ok(segment) => self.entries = segment.entries,
                Err(e) => error = e,
            }
            if let Some(entry) = self.cached(index)? {
                self.folders.swap(0, at);
                return Ok(entry);
            }
        }
        Err(error.into())
    }

    fn cached(&mut self, index: u64) -> Result<Option<Entry>, AuditError> {
        let at = self
            .entries
            .first()
            .and_then(|first| index.checked_sub(first.index));
        match at.and_then(|at| self.entries.get(at as usize)) {
            Some(entry) if self.tree.holds(entry)? => Ok(Some(entry.clone())),
            _ => Ok(None),
        }
    }

    /// Returns the last segment of a folder that starts at or before `index`.
    fn locate(&self, folder: &str, index: u64) -> Result<Option<Object>, ArchiveError> {
        if let Some(exact) = self.archive.object(&segment_key(folder, index))? {
            return Ok(Some(exact));
        }
        let mut found = None;
        for object in self
            .archive
            .segments(folder, index.saturating_sub(MAX_SEGMENT_ENTRIES))
        {
            let object = object?;
            match parse_key(&object.key) {
                Some((_, first)) if first > index => break,
                Some(_) => found = Some(object),
                None => {}
            }
        }
        Ok(found)
    }
}
