//! The format of a segment file.
//!
//! ```text
//! segment  = header frame* zero*
//! header   = "HALEWAL1"  number: u64  crc: u32  0: u32
//! frame    = length: u32  crc: u32  number: u64  body  zero*      (to a multiple of 8 bytes)
//! body     = record*
//! record   = 1 state     = 1  vote?  committed?  purged?
//!          | 2 entry     = 2  id  length: u32  crc: u32  payload
//!          | 3 vote      = 3  term: u64  node: u64  is committed: u8
//!          | 4 committed = 4  id
//!          | 5 purged    = 5  id
//!          | 6 truncated = 6  index: u64       removes entries from this index
//! id       = term: u64  node: u64  index: u64
//! x?       = 0: u8 | 1: u8  x
//! ```
//!
//! Numbers are little-endian, checksums are CRC-32 (IEEE 802.3). A frame's checksum covers the
//! segment's number and the frame's number, length and body. Frames are numbered across segments,
//! and each is written only after the previous one is durable. An invalid frame is therefore a torn
//! write if no valid frame follows it, and corruption otherwise.

use crate::store::wal_types::{WalId, WalVote};

const MAGIC: &[u8; 8] = b"HALEWAL1";
pub(super) const HEADER_BYTES: usize = 24;
pub(super) const FRAME_HEAD_BYTES: usize = 16;
/// The size of an entry record without its payload.
const ENTRY_HEAD_BYTES: usize = 1 + 24 + 8;

/// A change to the log. Records are replayed in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Record<'a> {
    /// The metadata carried over from earlier segments.
    State(State),
    Entry(WalId, &'a [u8]),
    Vote(WalVote),
    Committed(WalId),
    Purged(WalId),
    Truncated(u64),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) vote: Option<WalVote>,
    pub(super) committed: Option<WalId>,
    pub(super) purged: Option<WalId>,
}

pub(super) fn header(segment: u64) -> [u8; HEADER_BYTES] {
    let mut bytes = [0; HEADER_BYTES];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..16].copy_from_slice(&segment.to_le_bytes());
    let crc = crc32fast::hash(&bytes[..16]);
    bytes[16..20].copy_from_slice(&crc.to_le_bytes());
    bytes
}

fn put_id(body: &mut Vec<u8>, id: &WalId) {
    for n in [id.term, id.node, id.index] {
        body.extend_from_slice(&n.to_le_bytes());
    }
}

fn put_vote(body: &mut Vec<u8>, vote: &WalVote) {
    body.extend_from_slice(&vote.term.to_le_bytes());
    body.extend_from_slice(&vote.node.to_le_bytes());
    body.push(u8::from(vote.committed));
}

fn put_option<T>(body: &mut Vec<u8>, value: Option<&T>, put: impl Fn(&mut Vec<u8>, &T)) {
    body.push(u8::from(value.is_some()));
    if let Some(value) = value {
        put(body, value);
    }
}

/// Adds a record to a frame's body; an entry's payload then ends where the body does.
pub(super) fn put(body: &mut Vec<u8>, record: &Record<'_>) {
    match record {
        Record::State(state) => {
            body.push(1);
            put_option(body, state.vote.as_ref(), put_vote);
            put_option(body, state.committed.as_ref(), put_id);
            put_option(body, state.purged.as_ref(), put_id);
        }
        Record::Entry(id, payload) => {
            body.reserve(ENTRY_HEAD_BYTES + payload.len());
            body.push(2);
            put_id(body, id);
            let len = u32::try_from(payload.len()).unwrap_or(u32::MAX);
            body.extend_from_slice(&len.to_le_bytes());
            body.extend_from_slice(&crc32fast::hash(payload).to_le_bytes());
            body.extend_from_slice(payload);
        }
        Record::Vote(vote) => {
            body.push(3);
            put_vote(body, vote);
        }
        Record::Committed(id) => {
            body.push(4);
            put_id(body, id);
        }
        Record::Purged(id) => {
            body.push(5);
            put_id(body, id);
        }
        Record::Truncated(index) => {
            body.push(6);
            body.extend_from_slice(&index.to_le_bytes());
        }
    }
}

fn checksum(segment: u64, number: u64, body: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&segment.to_le_bytes());
    crc.update(&number.to_le_bytes());
    crc.update(&(body.len() as u64).to_le_bytes());
    crc.update(body);
    crc.finalize()
}

/// Fills in the header reserved at the start of the buffer, and pads the frame.
pub(super) fn seal(segment: u64, number: u64, frame: &mut Vec<u8>) {
    let body = &frame[FRAME_HEAD_BYTES..];
    let crc = checksum(segment, number, body);
    let len = u32::try_from(body.len()).unwrap_or(u32::MAX);
    frame[..4].copy_from_slice(&len.to_le_bytes());
    frame[4..8].copy_from_slice(&crc.to_le_bytes());
    frame[8..16].copy_from_slice(&number.to_le_bytes());
    frame.resize(frame.len().next_multiple_of(8), 0);
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    let bytes = bytes.get(at..at.checked_add(4)?)?;
    Some(u32::from_le_bytes(bytes.try_into().ok()?))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    let bytes = bytes.get(at..at.checked_add(8)?)?;
    Some(u64::from_le_bytes(bytes.try_into().ok()?))
}

/// Returns the number and body range of the valid frame at an offset.
fn frame_at(bytes: &[u8], segment: u64, at: usize) -> Option<(u64, std::ops::Range<usize>)> {
    let len = u32_at(bytes, at)? as usize;
    let (crc, number) = (u32_at(bytes, at + 4)?, u64_at(bytes, at + 8)?);
    let body = at + FRAME_HEAD_BYTES..(at + FRAME_HEAD_BYTES).checked_add(len)?;
    let is_valid = len > 0 && checksum(segment, number, bytes.get(body.clone())?) == crc;
    is_valid.then_some((number, body))
}

/// The result of scanning a segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Scan {
    /// The body ranges of the valid frames.
    pub(super) frames: Vec<std::ops::Range<usize>>,
    /// The number of the first frame.
    pub(super) first: Option<u64>,
    /// The offset at which the valid data ends.
    pub(super) end: usize,
    /// Whether only zeros follow the valid data.
    pub(super) ends_clean: bool,
}

/// Limits the frame numbers considered when searching past an invalid frame.
const MAX_FRAMES_AHEAD: u64 = 1 << 32;

/// Scans a segment's frames. `first` is the expected number of the first one, if known.
///
/// # Errors
/// Fails if a frame is out of sequence, or a valid frame follows invalid data.
pub(super) fn scan(bytes: &[u8], segment: u64, first: Option<u64>) -> Result<Scan, String> {
    let mut scan = Scan {
        frames: vec![],
        first: None,
        end: 0,
        ends_clean: true,
    };
    let mut next = first;
    let has_header = bytes.get(..HEADER_BYTES) == Some(&header(segment)[..]);
    if has_header {
        scan.end = HEADER_BYTES;
        while let Some((number, body)) = frame_at(bytes, segment, scan.end) {
            if next.is_some_and(|next| next != number) {
                let next = next.unwrap_or_default();
                return Err(format!("expected frame {next}, found frame {number}"));
            }
            scan.first.get_or_insert(number);
            next = Some(number + 1);
            scan.end = body.end.next_multiple_of(8).min(bytes.len());
            scan.frames.push(body);
        }
    }
    let from = scan.end.max(if has_header { 0 } else { HEADER_BYTES });
    let rest = bytes.get(scan.end..).unwrap_or_default();
    scan.ends_clean = rest.iter().all(|b| *b == 0);
    if scan.ends_clean {
        return Ok(scan);
    }
    let min_number = next.unwrap_or(0);
    let mut at = from;
    while at + FRAME_HEAD_BYTES <= bytes.len() {
        let number = u64_at(bytes, at + 8).unwrap_or(0);
        let is_plausible = number >= min_number && number - min_number < MAX_FRAMES_AHEAD;
        // The offset at which the scan stopped is already known to be invalid.
        if is_plausible && (at > scan.end || !has_header) && frame_at(bytes, segment, at).is_some()
        {
            return Err(format!(
                "corrupt data at byte {}, followed by a valid frame at byte {at}",
                scan.end
            ));
        }
        at += 8;
    }
    Ok(scan)
}

/// Parses a frame's body into records, each with the offset of its payload if it has one.
///
/// # Errors
/// Fails if a record is malformed.
pub(super) fn records(body: &[u8]) -> Result<Vec<(Record<'_>, usize)>, String> {
    let mut reader = Reader { body, at: 0 };
    let mut found = vec![];
    while reader.at < body.len() {
        let start = reader.at;
        let record = reader.record();
        let record =
            record.ok_or_else(|| format!("invalid record at offset {start} of a frame"))?;
        let payload = match &record {
            Record::Entry(_, payload) => reader.at - payload.len(),
            _ => start,
        };
        found.push((record, payload));
    }
    Ok(found)
}

/// Verifies a payload against the checksum that precedes it.
pub(super) fn is_payload_valid(crc_and_payload: &[u8]) -> bool {
    let crc = u32_at(crc_and_payload, 0);
    crc_and_payload
        .get(4..)
        .is_some_and(|payload| Some(crc32fast::hash(payload)) == crc)
}

struct Reader<'a> {
    body: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    fn byte(&mut self) -> Option<u8> {
        let byte = *self.body.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    fn flag(&mut self) -> Option<bool> {
        match self.byte()? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }

    fn u64(&mut self) -> Option<u64> {
        let n = u64_at(self.body, self.at)?;
        self.at += 8;
        Some(n)
    }

    fn id(&mut self) -> Option<WalId> {
        Some(WalId {
            term: self.u64()?,
            node: self.u64()?,
            index: self.u64()?,
        })
    }

    fn vote(&mut self) -> Option<WalVote> {
        Some(WalVote {
            term: self.u64()?,
            node: self.u64()?,
            committed: self.flag()?,
        })
    }

    /// Reads an optional value. The outer `None` means malformed input.
    fn option<T>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<Option<T>> {
        if self.flag()? {
            Some(Some(read(self)?))
        } else {
            Some(None)
        }
    }

    fn record(&mut self) -> Option<Record<'a>> {
        Some(match self.byte()? {
            1 => Record::State(State {
                vote: self.option(Self::vote)?,
                committed: self.option(Self::id)?,
                purged: self.option(Self::id)?,
            }),
            2 => {
                let id = self.id()?;
                let len = u32_at(self.body, self.at)? as usize;
                let start = self.at + 8;
                let payload = self.body.get(start..start.checked_add(len)?)?;
                if !is_payload_valid(&self.body[self.at + 4..start + len]) {
                    return None;
                }
                self.at = start + len;
                Record::Entry(id, payload)
            }
            3 => Record::Vote(self.vote()?),
            4 => Record::Committed(self.id()?),
            5 => Record::Purged(self.id()?),
            6 => Record::Truncated(self.u64()?),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(index: u64) -> WalId {
        WalId {
            term: 3,
            node: 7,
            index,
        }
    }

    fn segment(frames: &[&[Record<'_>]]) -> Vec<u8> {
        let mut bytes = header(5).to_vec();
        for (n, records) in (40..).zip(frames) {
            let mut frame = vec![0; FRAME_HEAD_BYTES];
            for record in *records {
                put(&mut frame, record);
            }
            seal(5, n, &mut frame);
            bytes.extend(frame);
        }
        bytes
    }

    fn three_frames() -> Vec<u8> {
        let vote = WalVote {
            term: 3,
            node: 7,
            committed: true,
        };
        let state = State {
            vote: Some(vote),
            committed: None,
            purged: Some(id(8)),
        };
        segment(&[
            &[Record::State(state), Record::Entry(id(9), b"nine")],
            &[Record::Vote(vote), Record::Committed(id(9))],
            &[Record::Truncated(9), Record::Purged(id(8))],
        ])
    }

    #[test]
    fn records_round_trip() {
        let bytes = three_frames();
        let scan = scan(&bytes, 5, Some(40)).unwrap();
        assert_eq!((scan.frames.len(), scan.end), (3, bytes.len()));
        let all: Vec<_> = scan
            .frames
            .iter()
            .flat_map(|body| records(&bytes[body.clone()]).unwrap())
            .collect();
        assert_eq!(all.len(), 6);
        assert_eq!(all[1].0, Record::Entry(id(9), b"nine"));
        let at = scan.frames[0].start + all[1].1;
        assert_eq!(&bytes[at..at + 4], b"nine");
        assert!(is_payload_valid(&bytes[at - 4..at + 4]));
        assert!(!is_payload_valid(&bytes[at - 4..at + 3]));
        assert_eq!(all[4].0, Record::Truncated(9));
    }

    #[test]
    fn a_torn_last_frame_is_dropped_and_other_damage_is_an_error() {
        let whole = three_frames();
        let ends: Vec<_> = scan(&whole, 5, None).unwrap().frames;
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 0x55;
            let found = scan(&bytes, 5, Some(40));
            if at >= ends[1].end.next_multiple_of(8) {
                // The last frame is dropped, unless the damage is in its padding.
                let found = found.unwrap();
                assert!(found.frames.len() >= 2, "{at}");
                continue;
            }
            let is_padding = (ends[0].end..ends[0].end.next_multiple_of(8)).contains(&at)
                || (ends[1].end..ends[1].end.next_multiple_of(8)).contains(&at)
                || (20..24).contains(&at);
            if !is_padding {
                assert!(found.is_err(), "{at}: {found:?}");
            }
        }
        for at in 0..whole.len() {
            let found = scan(&whole[..at], 5, Some(40)).unwrap();
            let before = ends.iter().filter(|e| e.end <= at).count();
            assert_eq!(found.frames.len(), before, "cut at {at}");
        }
    }

    #[test]
    fn a_wrong_segment_or_frame_number_is_rejected() {
        let bytes = three_frames();
        assert!(scan(&bytes, 6, None).unwrap().frames.is_empty());
        assert!(scan(&bytes, 5, Some(41)).is_err());
    }
}
