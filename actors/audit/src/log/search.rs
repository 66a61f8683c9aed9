//! Finds entries in the whole log. The [index](super::index) answers for a host or an incident, and
//! otherwise selects the summaries to read. The active segment's summary is scanned in memory.

use super::index::{Days, Key, PART_SEGMENTS, Part, Posting, day_of, range_of};
use super::segments::Segments;
use super::summaries::Snapshot;
use super::summary::{Field, Summary, key_of};
use crate::error::AuditError;
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use hale_model::{HostName, IncidentId, Timestamp};
use std::collections::BTreeMap;
use std::ops::Range;

/// Up to this many links are looked up one by one. For more, it is cheaper to read a part's list.
const MAX_PROBED_LINKS: usize = 4;

/// A selection of entries. All given conditions must hold.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The earliest [time](super::time_of).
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

    /// Returns whether the conditions on kind and time hold.
    fn includes(&self, kind: EntryKind, at: Option<Timestamp>) -> bool {
        self.includes_kind(kind)
            && self.from.is_none_or(|from| at.is_some_and(|at| at >= from))
            && self.until.is_none_or(|end| at.is_some_and(|at| at < end))
    }

    /// Returns false if those conditions hold for no entry of a segment.
    fn may_include(&self, days: &Days) -> bool {
        let (first, last) = (self.from.map(day_of), self.until.map(day_of));
        days.iter().any(|&(kind, day)| {
            self.includes_kind(kind)
                && first.is_none_or(|first| day.is_some_and(|day| day >= first))
                && last.is_none_or(|last| day.is_some_and(|day| day <= last))
        })
    }

    fn includes_kind(&self, kind: EntryKind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&kind)
    }

    fn subjects(&self) -> Vec<Subject> {
        let (host, incident) = (self.host.as_ref(), self.incident.as_ref());
        let host = host.map(|name| Subject::new(Field::Host, name.as_str()));
        let incident = incident.map(|id| Subject::new(Field::Incident, id.as_str()));
        host.into_iter().chain(incident).collect()
    }
}

/// The end of the log at which a search starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Ascending indexes.
    OldestFirst,
    /// Descending indexes.
    NewestFirst,
}

impl Order {
    /// Puts ascending items into this order.
    fn arrange<T>(self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        if self == Self::NewestFirst {
            items.reverse();
        }
        items
    }
}

/// Matches the entries that name a host or an incident, and later entries that are linked to them.
/// It must see the log in order, from the start, to learn the links.
struct Subject {
    field: Field,
    name: u64,
    /// The index of the first entry that opened each link.
    links: BTreeMap<u64, u64>,
}

impl Subject {
    fn new(field: Field, name: &str) -> Self {
        Self {
            field,
            name: key_of(name),
            links: BTreeMap::new(),
        }
    }

    /// Notes the link of an entry that names the subject. Repeating this changes nothing.
    fn learn(&mut self, named: &Posting) {
        if let Some(link) = named.link.filter(|_| self.field.is_opened_by(named.kind)) {
            self.links.entry(link).or_insert(named.index);
        }
    }

    /// Returns the entries of a part that name the subject.
    fn named_in(&mut self, part: &Part) -> Option<Vec<Posting>> {
        let named = part.postings(Key::Named(self.field, self.name))?;
        named.iter().for_each(|posting| self.learn(posting));
        Some(named)
    }

    /// Returns the subject's entries in a part, in order.
    fn in_part(&mut self, part: &Part) -> Option<Vec<Posting>> {
        let mut found = self.named_in(part)?;
        let links: Vec<_> = match self.links.len() <= MAX_PROBED_LINKS {
            true => self.links.iter().collect(),
            false => {
                let starting_with = |p: u64| self.links.range(p << 32..=p << 32 | 0xffff_ffff);
                let prefixes = part.link_prefixes()?;
                prefixes.into_iter().flat_map(starting_with).collect()
            }
        };
        for (&link, &opened) in links {
            let linked = part.postings(Key::Linked(self.field, link))?;
            found.extend(linked.into_iter().filter(|p| p.index > opened));
        }
        found.sort_by_key(|posting| posting.index);
        Some(found)
    }

    /// Returns the subject's entries in a summary, in order.
    fn in_summary(&mut self, summary: &Summary) -> Vec<Posting> {
        let mut found = vec![];
        for (index, row) in summary.range().zip(&summary.rows) {
            let name = self.field.of(row);
            if name == self.name {
                self.learn(&Posting::of(index, row));
            }
            if name == self.name || name == 0 && self.links.contains_key(&row.link) {
                found.push(Posting::of(index, row));
            }
        }
        found
    }
}

/// The arguments of one search.
struct Search<'a> {
    filter: &'a Filter,
    range: Range<u64>,
    order: Order,
    limit: usize,
}

impl Search<'_> {
    fn overlaps(&self, other: Range<u64>) -> bool {
        other.start < self.range.end && self.range.start < other.end
    }

    fn includes(&self, posting: &Posting) -> bool {
        self.range.contains(&posting.index) && self.filter.includes(posting.kind, posting.at)
    }

    /// Returns the matches of a summary, in the search's order, for a filter without subjects.
    fn in_summary(&self, summary: &Summary) -> Vec<u64> {
        let rows = summary.range().zip(&summary.rows);
        let postings = rows.map(|(index, row)| Posting::of(index, row));
        let matches = postings.filter(|posting| self.includes(posting));
        self.order.arrange(matches.map(|posting| posting.index))
    }

    /// Returns the ascending matches that are in every subject's list.
    fn in_all(&self, lists: &[Vec<Posting>]) -> Vec<u64> {
        let Some((first, others)) = lists.split_first() else {
            return vec![];
        };
        let is_shared = |index: &u64| {
            let has = |list: &Vec<Posting>| list.binary_search_by_key(index, |p| p.index).is_ok();
            others.iter().all(has)
        };
        let matches = first.iter().filter(|posting| self.includes(posting));
        matches.map(|p| p.index).filter(is_shared).collect()
    }

    /// Returns the ascending matches of a part. One that cannot have any only supplies links.
    fn in_part(&self, part: &Part, is_wanted: bool, subjects: &mut [Subject]) -> Option<Vec<u64>> {
        let may_match = is_wanted && part.days()?.iter().any(|d| self.filter.may_include(d));
        let lists = subjects.iter_mut().map(|subject| match may_match {
            true => subject.in_part(part),
            false => subject.named_in(part).map(|_| vec![]),
        });
        Some(self.in_all(&lists.collect::<Option<Vec<_>>>()?))
    }
}

impl Segments {
    /// Returns the indexes of the first `limit` matching entries of a range, in the given order.
    ///
    /// # Errors
    /// Fails if a segment or the summary of a pruned one is needed and cannot be read.
    pub fn search(
        &self,
        filter: &Filter,
        range: Range<u64>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<u64>, AuditError> {
        let search = Search {
            filter,
            range,
            order,
            limit,
        };
        let (log, mut subjects) = (self.snapshot(), filter.subjects());
        let mut found = match subjects.is_empty() {
            true => self.search_days(&log, &search)?,
            false => self.search_subjects(&log, &search, &mut subjects)?,
        };
        found.truncate(limit);
        Ok(found)
    }

    /// Returns the indexes of all matching entries below `end`, ascending.
    ///
    /// # Errors
    /// See [`Segments::search`].
    pub fn select(&self, filter: &Filter, end: u64) -> Result<Vec<u64>, AuditError> {
        self.search(filter, 0..end, Order::OldestFirst, usize::MAX)
    }

    /// Returns the [membership entries](crate::prove::is_membership), pruned or not.
    ///
    /// # Errors
    /// See [`Segments::search`].
    pub fn membership(&self) -> Result<Vec<Entry>, AuditError> {
        let (log, mut entries) = (self.snapshot(), vec![]);
        for segments in log.sealed.chunks(PART_SEGMENTS) {
            entries.extend(self.read_part(segments, Part::membership)?);
        }
        entries.extend(self.active_summary(&log)?.kept);
        Ok(entries)
    }

    /// Reads the summaries of the segments that have a wanted kind on a wanted day, until it has
    /// enough matches.
    fn search_days(&self, log: &Snapshot, search: &Search<'_>) -> Result<Vec<u64>, AuditError> {
        let (order, mut found) = (search.order, vec![]);
        // `None` stands for the active segment.
        for part in order.arrange(log.sealed.chunks(PART_SEGMENTS).map(Some).chain([None])) {
            if found.len() >= search.limit || !search.overlaps(part.map_or(log.active(), range_of))
            {
                continue;
            }
            let Some(segments) = part else {
                found.extend(search.in_summary(&self.active_summary(log)?));
                continue;
            };
            let days = self.read_part(segments, Part::days)?;
            for (segment, days) in order.arrange(segments.iter().zip(&days)) {
                if found.len() < search.limit
                    && search.overlaps(segment.first..segment.end)
                    && search.filter.may_include(days)
                {
                    found.extend(search.in_summary(&self.summary(segment)?));
                }
            }
        }
        Ok(found)
    }

    /// Reads the subjects' postings. In either order it starts with the oldest part, because an
    /// entry may belong to a subject through a link of any age.
    fn search_subjects(
        &self,
        log: &Snapshot,
        search: &Search<'_>,
        subjects: &mut [Subject],
    ) -> Result<Vec<u64>, AuditError> {
        let mut found = vec![];
        for segments in log.sealed.chunks(PART_SEGMENTS) {
            let range = range_of(segments);
            if range.start >= search.range.end {
                break;
            }
            let is_wanted = search.overlaps(range);
            let read = |part: &Part| search.in_part(part, is_wanted, subjects);
            found.extend(self.read_part(segments, read)?);
            match search.order {
                Order::OldestFirst if found.len() >= search.limit => return Ok(found),
                Order::OldestFirst => {}
                Order::NewestFirst => drop(found.drain(..found.len().saturating_sub(search.limit))),
            }
        }
        if search.overlaps(log.active()) {
            let summary = self.active_summary(log)?;
            let lists = subjects.iter_mut().map(|s| s.in_summary(&summary));
            found.extend(search.in_all(&lists.collect::<Vec<_>>()));
        }
        Ok(search.order.arrange(found))
    }
}

#[cfg(test)]
mod tests;
