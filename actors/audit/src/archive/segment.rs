//! The keys and contents of archived segments.

use super::store::{Listing, Lock, Object};
use super::{Archive, ArchiveError};
use crate::export::{Header, Line, ObjectRef};
use hale_model::chain::Entry;

/// The maximum number of entries in a segment. It bounds the listing that finds an entry.
pub(super) const MAX_SEGMENT_ENTRIES: u64 = 4096;
pub(super) const SEGMENTS: &str = "segments";
pub(super) const CHECKPOINTS: &str = "checkpoints";

/// Returns the folder of an origin.
pub(super) fn folder_of(origin: &str) -> String {
    origin.replace('/', "-")
}

/// Returns the part of a folder's name that all origins of its cluster share.
pub(super) fn cluster_of(folder: &str) -> &str {
    folder
        .rsplit_once('-')
        .map_or(folder, |(cluster, _)| cluster)
}

pub(super) fn segment_key(folder: &str, first: u64) -> String {
    format!("{SEGMENTS}/{folder}/{first:020}.jsonl")
}

pub(super) fn checkpoint_key(folder: &str, size: u64) -> String {
    format!("{CHECKPOINTS}/{folder}/{size:020}.txt")
}

/// Returns the folder and the number in the key of a segment or a checkpoint.
pub(super) fn parse_key(key: &str) -> Option<(&str, u64)> {
    let [_, folder, name] = key.split('/').collect::<Vec<_>>()[..] else {
        return None;
    };
    let number = name.split('.').next()?.parse().ok()?;
    let is_plain = folder
        .bytes()
        .all(|b| b.is_ascii_alphanumeric() || b == b'-');
    let is_own = key == segment_key(folder, number) || key == checkpoint_key(folder, number);
    (is_plain && is_own).then_some((folder, number))
}

/// Returns the first index and the predecessor in a segment's header.
pub(super) fn read_header(bytes: &[u8]) -> Option<(u64, Option<ObjectRef>)> {
    match Line::read(bytes.split(|b| *b == b'\n').next()?).ok()? {
        Line::Header(Header::Segment {
            first, previous, ..
        }) => Some((first, previous)),
        _ => None,
    }
}

/// The original version of a segment, decoded but not verified.
pub(super) struct Segment {
    pub(super) version_id: Option<String>,
    pub(super) lock: Option<Lock>,
    /// Consecutive entries; at least one.
    pub(super) entries: Vec<Entry>,
    pub(super) note: Option<String>,
}

impl Archive {
    /// Lists a folder's segments from the one that starts at `first`.
    pub(super) fn segments(&self, folder: &str, first: u64) -> Listing<'_> {
        let after = first
            .checked_sub(1)
            .map(|before| segment_key(folder, before));
        Listing::new(&*self.store, format!("{SEGMENTS}/{folder}/"), after)
    }

    /// Looks up one key.
    pub(super) fn object(&self, key: &str) -> Result<Option<Object>, ArchiveError> {
        let first = Listing::new(&*self.store, key.to_owned(), None)
            .next()
            .transpose()?;
        Ok(first.filter(|object| object.key == key))
    }

    /// Reads the oldest version of a segment. Later versions are overwrites.
    pub(super) fn read_segment(&self, object: &Object) -> Result<Segment, ArchiveError> {
        let foreign = |what: &str| ArchiveError::Foreign {
            key: object.key.clone(),
            what: what.to_owned(),
        };
        let (_, first) = parse_key(&object.key).ok_or_else(|| foreign("has an unexpected name"))?;
        let version = object
            .versions
            .last()
            .ok_or_else(|| foreign("was deleted"))?;
        let fetched = self.store.get(&object.key, version.id.as_deref())?;
        let malformed = || foreign("is not a valid segment");
        read_header(&fetched.bytes)
            .filter(|(stated, _)| *stated == first)
            .ok_or_else(malformed)?;
        let lines = fetched.bytes.strip_suffix(b"\n").ok_or_else(malformed)?;
        let (mut entries, mut note) = (vec![], None);
        for line in lines.split(|b| *b == b'\n').skip(1) {
            match Line::read(line) {
                _ if note.is_some() => return Err(malformed()),
                Ok(Line::Entry(line))
                    if line.index.checked_sub(first) == Some(entries.len() as u64) =>
                {
                    let (hash, is_plain) = (line.hash, line.inclusion.is_none());
                    let entry = Some(Entry::from(line)).filter(|e| is_plain && e.hash() == hash);
                    entries.push(entry.ok_or_else(malformed)?);
                }
                Ok(Line::SegmentEnd(end)) => note = Some(end.note),
                _ => return Err(malformed()),
            }
        }
        if entries.is_empty() {
            return Err(malformed());
        }
        Ok(Segment {
            version_id: version.id.clone(),
            lock: fetched.lock,
            entries,
            note,
        })
    }
}
