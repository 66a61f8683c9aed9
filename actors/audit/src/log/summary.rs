//! The summary of a range of entries: each entry's Merkle leaf and search keys, and the membership
//! entries in full. It is stored as `FIRST.idx` beside a sealed segment, and remains after pruning.
//!
//! ```text
//! summary  "\xffHALEIX\x01" first(8) rows(4) tip(32) peak(32)… row… { len(4) entry(len) }… sum(32)
//! row      leaf(32) kind(1) time(8) host(8) incident(8) link(8)
//! ```
//!
//! The peaks are the frontier before `first`. `sum` is the SHA-256 of everything before it.

use super::format::Fields;
use crate::error::AuditError;
use crate::merkle::{self, Frontier, Leaves};
use crate::prove::is_membership;
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use hale_model::{Digest, Timestamp};
use serde_json::Value;
use std::ops::Range;

const MAGIC: [u8; 8] = *b"\xffHALEIX\x01";
/// The offset of `tip` in an encoded summary.
pub(super) const TIP_OFFSET: u64 = 20;
/// The stored time of an entry that states none.
const NO_TIME: i64 = i64::MIN;
/// The members that hold an entry's time, by priority.
const TIMES: [&str; 5] = [
    "/timestamp_end",
    "/closed/at",
    "/ended/at",
    "/at",
    "/started_at",
];

/// Returns the search key of a text. Zero stands for none.
pub(super) fn key_of(text: &str) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = *Digest::of(text.as_bytes()).as_bytes();
    u64::from_be_bytes([a, b, c, d, e, f, g, h]).max(1)
}

fn first_text<'a>(body: &'a Value, pointers: &[&str]) -> Option<&'a str> {
    pointers.iter().find_map(|p| body.pointer(p)?.as_str())
}

/// Returns the time that an entry's body states, by its signer's clock.
pub fn time_of(body: &Value) -> Option<Timestamp> {
    first_text(body, &TIMES)?.parse().ok()
}

pub(super) fn write_time(at: Option<Timestamp>, out: &mut Vec<u8>) {
    out.extend(at.map_or(NO_TIME, Timestamp::as_millis).to_be_bytes());
}

/// Reads what [`write_time`] wrote. The outer `None` means that the input is too short.
pub(super) fn read_time(fields: &mut Fields<'_>) -> Option<Option<Timestamp>> {
    let ms = fields.number(8)?.cast_signed();
    Some((ms != NO_TIME).then(|| Timestamp::from_millis(ms)))
}

/// A search key of a row.
#[derive(Debug, Clone, Copy)]
pub(super) enum Field {
    Host,
    Incident,
}

impl Field {
    pub(super) const ALL: [Self; 2] = [Self::Host, Self::Incident];

    /// Returns the key of the name in this field, or zero.
    pub(super) fn of(self, row: &Row) -> u64 {
        match self {
            Self::Host => row.host,
            Self::Incident => row.incident,
        }
    }

    /// Returns whether the link of such an entry leads to further entries of what it names.
    pub(super) fn is_opened_by(self, kind: EntryKind) -> bool {
        use EntryKind::{Approval, Enrolment, Intent, Recovery};
        match self {
            Self::Host => matches!(kind, Intent | Approval | Enrolment | Recovery),
            Self::Incident => matches!(kind, Intent | Approval),
        }
    }
}

/// One entry's leaf and search keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Row {
    /// The Merkle leaf hash.
    pub leaf: Digest,
    /// The entry's kind.
    pub kind: EntryKind,
    /// The time that the entry states.
    pub at: Option<Timestamp>,
    pub(super) host: u64,
    pub(super) incident: u64,
    /// Connects entries that name no host or incident with one that does: the lease, the approval
    /// request, the enrolled key or else the signer.
    pub(super) link: u64,
}

impl Row {
    fn of(entry: &Entry) -> Self {
        let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
        let key = |pointers: &[&str]| first_text(&body, pointers).map(key_of);
        let link = match entry.kind {
            _ if entry.fence.0 != 0 => Some(key_of(&format!("lease {}", entry.fence.0))),
            EntryKind::Approval => key(&["/approval"]),
            EntryKind::Enrolment => key(&["/node"]),
            _ => None,
        };
        Self {
            leaf: merkle::leaf(&entry.to_bytes()),
            kind: entry.kind,
            at: time_of(&body),
            host: key(&["/incident_context/host", "/plan/host", "/host"]).unwrap_or(0),
            incident: key(&["/incident_id", "/incident", "/plan/incident"]).unwrap_or(0),
            link: link.unwrap_or_else(|| key_of(&entry.signer.to_string())),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.leaf.as_bytes());
        out.push(self.kind.code());
        write_time(self.at, out);
        for key in [self.host, self.incident, self.link] {
            out.extend(key.to_be_bytes());
        }
    }

    fn read(fields: &mut Fields<'_>) -> Option<Self> {
        Some(Self {
            leaf: fields.digest()?,
            kind: fields.kind()?,
            at: read_time(fields)?,
            host: fields.number(8)?,
            incident: fields.number(8)?,
            link: fields.number(8)?,
        })
    }
}

/// The summary of consecutive entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The frontier before the first entry.
    pub start: Frontier,
    /// The hash of the last entry.
    pub tip: Digest,
    /// One row for each entry.
    pub rows: Vec<Row>,
    /// The [membership entries](is_membership) among them.
    pub kept: Vec<Entry>,
}

impl Summary {
    /// Returns the summary of no entries after `start`.
    pub fn after(start: Frontier) -> Self {
        Self {
            start,
            tip: Digest::ZERO,
            rows: vec![],
            kept: vec![],
        }
    }

    /// Appends the next entry.
    pub fn push(&mut self, entry: Entry) {
        self.rows.push(Row::of(&entry));
        self.tip = entry.hash();
        if is_membership(entry.kind) {
            self.kept.push(entry);
        }
    }

    /// Returns the indexes of the entries.
    pub fn range(&self) -> Range<u64> {
        self.start.size()..self.start.size() + self.rows.len() as u64
    }

    /// Returns the entries' leaves.
    pub fn leaves(&self) -> Leaves {
        let mut leaves = Leaves::after(self.start.clone());
        self.rows.iter().for_each(|row| leaves.push(row.leaf));
        leaves
    }

    /// Drops the entries before `first`.
    pub(super) fn trim(&mut self, first: u64) {
        let count = first.saturating_sub(self.start.size()) as usize;
        for row in self.rows.drain(..count.min(self.rows.len())) {
            self.start.push(row.leaf);
        }
        self.kept.retain(|entry| entry.index >= first);
    }

    /// Encodes the summary.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.extend(self.start.size().to_be_bytes());
        out.extend((self.rows.len() as u32).to_be_bytes());
        for hash in [&self.tip].into_iter().chain(self.start.peaks()) {
            out.extend_from_slice(hash.as_bytes());
        }
        self.rows.iter().for_each(|row| row.write(&mut out));
        self.write_kept(&mut out);
        let sum = Digest::of(&out);
        out.extend_from_slice(sum.as_bytes());
        out
    }

    /// Appends the membership entries, each after its length.
    pub(super) fn write_kept(&self, out: &mut Vec<u8>) {
        for bytes in self.kept.iter().map(Entry::to_bytes) {
            out.extend((bytes.len() as u32).to_be_bytes());
            out.extend(bytes);
        }
    }

    /// Decodes what [`Summary::to_bytes`] wrote.
    ///
    /// # Errors
    /// Fails if the bytes are damaged, or a kept entry is not the one that its row describes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, AuditError> {
        let (body, sum) = bytes.split_at(bytes.len().saturating_sub(32));
        if Digest::of(body).as_bytes() != sum {
            return Err(AuditError::BadSummary("it does not match its checksum"));
        }
        Self::read(Fields(body)).ok_or(AuditError::BadSummary("it is malformed"))
    }

    fn read(mut fields: Fields<'_>) -> Option<Self> {
        let has_magic = fields.bytes(MAGIC.len())? == MAGIC;
        let (first, count, tip) = (fields.number(8)?, fields.number(4)?, fields.digest()?);
        first
            .checked_add(count)
            .filter(|_| has_magic && count > 0)?;
        let peaks = (0..first.count_ones()).map(|_| fields.digest());
        let start = Frontier::from_parts(first, peaks.collect::<Option<_>>()?)?;
        let rows: Vec<Row> = (0..count)
            .map(|_| Row::read(&mut fields))
            .collect::<Option<_>>()?;
        let mut kept = vec![];
        for (index, row) in (first..)
            .zip(&rows)
            .filter(|(_, row)| is_membership(row.kind))
        {
            let len = fields.number(4)? as usize;
            let bytes = fields.bytes(len).filter(|b| merkle::leaf(b) == row.leaf)?;
            kept.push(Entry::from_bytes(bytes).ok().filter(|e| e.index == index)?);
        }
        fields.0.is_empty().then_some(Self {
            start,
            tip,
            rows,
            kept,
        })
    }
}
