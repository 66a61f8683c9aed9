//! Finds entries in the whole log by scanning the summaries, which are built on first use.

use super::active::write_atomically;
use super::segments::{Sealed, Segments};
use super::summary::{Row, Summary, key_of};
use super::{recover, summary};
use crate::error::AuditError;
use crate::merkle::Frontier;
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use hale_model::{HostName, IncidentId, Timestamp};
use std::collections::HashSet;
use std::fs::{self, File};
use std::ops::ControlFlow;

/// A selection of entries. All given conditions must hold.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The earliest [time](summary::time_of).
    pub from: Option<Timestamp>,
    /// The end of the time range, exclusive.
    pub until: Option<Timestamp>,
    /// The host that an entry names, or whose lease or approval request it concerns, or else the
    /// host that signed it.
    pub host: Option<HostName>,
    /// The kinds; empty for all.
    pub kinds: Vec<EntryKind>,
    /// The incident that an entry names, or whose lease or approval request it concerns.
    pub incident: Option<IncidentId>,
}

impl Filter {
    /// Returns whether the filter selects every entry.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn includes(&self, row: &Row) -> bool {
        let is_timed = |bound: Option<Timestamp>, holds: fn(&Timestamp, &Timestamp) -> bool| {
            bound.is_none_or(|bound| row.at.is_some_and(|at| holds(&at, &bound)))
        };
        (self.kinds.is_empty() || self.kinds.contains(&row.kind))
            && is_timed(self.from, Timestamp::ge)
            && is_timed(self.until, Timestamp::lt)
    }
}

/// Matches the rows that name a host or an incident, and later rows that are linked to them.
struct Subject {
    key: u64,
    /// The kinds whose links lead to further entries of the subject.
    opening: &'static [EntryKind],
    links: HashSet<u64>,
}

impl Subject {
    fn new(name: &str, opening: &'static [EntryKind]) -> Self {
        Self {
            key: key_of(name),
            opening,
            links: HashSet::new(),
        }
    }

    fn matches(&mut self, named: u64, row: &Row) -> bool {
        if named == self.key && self.opening.contains(&row.kind) {
            self.links.insert(row.link);
        }
        named == self.key || named == 0 && self.links.contains(&row.link)
    }
}

impl Segments {
    /// Passes the index of each entry that matches to `found`, in order, until it breaks.
    ///
    /// # Errors
    /// Fails if a segment or a summary cannot be read.
    pub fn search(
        &self,
        filter: &Filter,
        mut found: impl FnMut(u64) -> ControlFlow<()>,
    ) -> Result<(), AuditError> {
        use EntryKind::{Approval, Enrolment, Intent, Recovery};
        let host = filter.host.as_ref();
        let mut host =
            host.map(|h| Subject::new(h.as_str(), &[Intent, Approval, Enrolment, Recovery]));
        let incident = filter.incident.as_ref();
        let mut incident = incident.map(|i| Subject::new(i.as_str(), &[Intent, Approval]));
        for summary in self.summaries() {
            let summary = summary?;
            for (index, row) in summary.range().zip(&summary.rows) {
                // Both subjects must see every row, to learn their links.
                let of_host = host.as_mut().is_none_or(|h| h.matches(row.host, row));
                let of_incident = incident
                    .as_mut()
                    .is_none_or(|i| i.matches(row.incident, row));
                if of_host && of_incident && filter.includes(row) && found(index).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns the indexes of the matching entries below `end`.
    ///
    /// # Errors
    /// See [`Segments::search`].
    pub fn select(&self, filter: &Filter, end: u64) -> Result<Vec<u64>, AuditError> {
        let mut selected = vec![];
        self.search(filter, |index| {
            if index >= end {
                return ControlFlow::Break(());
            }
            selected.push(index);
            ControlFlow::Continue(())
        })?;
        Ok(selected)
    }

    /// Returns the [membership entries](crate::prove::is_membership), pruned or not.
    ///
    /// # Errors
    /// See [`Segments::search`].
    pub fn membership(&self) -> Result<Vec<Entry>, AuditError> {
        let mut entries = vec![];
        for summary in self.summaries() {
            entries.append(&mut summary?.kept);
        }
        Ok(entries)
    }

    /// Writes the summaries that sealed segments lack, so that the first search is fast.
    ///
    /// # Errors
    /// Fails if a segment cannot be read.
    pub fn summarize(&self) -> Result<(), AuditError> {
        let sealed = self.view().sealed.clone();
        let mut missing = sealed.iter().filter(|s| !s.summary_path().exists());
        missing.try_for_each(|segment| self.summary(segment).map(drop))
    }

    /// Returns the summaries of the whole log as it is now.
    fn summaries(&self) -> impl Iterator<Item = Result<Summary, AuditError>> {
        let view = self.view();
        let (sealed, end) = (view.sealed.clone(), view.leaves.frontier().size());
        let first = sealed.last().map_or(0, |s| s.end);
        let start = view.leaves.frontier_before(first);
        drop(view);
        let active = start
            .into_iter()
            .map(move |start| self.active_summary(start, end));
        sealed.into_iter().map(|s| self.summary(&s)).chain(active)
    }

    /// Extends the cached summary of the active segment up to `end`.
    fn active_summary(&self, start: Frontier, end: u64) -> Result<Summary, AuditError> {
        let mut cached = hale_model::sync::lock(&self.active_summary);
        let mut summary = cached
            .take()
            .filter(|s| s.start == start)
            .unwrap_or_else(|| Summary::after(start));
        for entry in self.read(summary.range().end..end) {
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
    pub(super) fn stored_summary(&self) -> Result<Summary, AuditError> {
        let path = self.summary_path();
        let bytes = fs::read(&path).map_err(AuditError::io("reading", &path))?;
        match summary::Summary::from_bytes(&bytes) {
            Ok(summary) if summary.range() == (self.first..self.end) => Ok(summary),
            Ok(_) => Err(AuditError::damaged(&path, 0, "it summarizes other entries")),
            Err(e) => Err(AuditError::damaged(&path, 0, e.to_string())),
        }
    }
}
