//! Writes the next segment, and finds the position from which to continue.

use super::segment::{
    MAX_SEGMENT_ENTRIES, SEGMENTS, checkpoint_key, cluster_of, folder_of, parse_key, segment_key,
};
use super::store::{MAX_OBJECT_BYTES, Object};
use super::{Archive, ArchiveError, History};
use crate::error::AuditError;
use crate::export::{Header, Line, ObjectRef, SegmentEnd, VERSION};
use crate::log::Segments;
use crate::note::Note;
use hale_model::Timestamp;
use hale_model::ledger::Receipt;

/// A segment takes no further entry once it has this many bytes.
const SEGMENT_BYTES: usize = MAX_OBJECT_BYTES / 2;

impl Archive {
    /// Stores the next segment after `cursor`, with entries below `end`, and returns its receipt. The
    /// segment includes `note` if it ends where that does. If the segment exists, the receipt is that
    /// of the existing one.
    ///
    /// # Errors
    /// Fails if the log or the store does, or if the existing segment has other entries.
    pub fn upload(
        &self,
        history: &mut History<'_>,
        cursor: Option<&Receipt>,
        (origin, end): (&str, u64),
        note: Option<&Note>,
        now: Timestamp,
    ) -> Result<Receipt, AuditError> {
        let first = cursor.map_or(0, |c| c.end);
        let previous = cursor.and_then(|c| {
            let (key, version_id) = (c.key.clone()?, c.version_id.clone());
            Some(ObjectRef { key, version_id })
        });
        let mut bytes = vec![];
        Line::Header(Header::Segment {
            version: VERSION,
            origin: origin.to_owned(),
            first,
            previous,
        })
        .write(&mut bytes);
        let mut next = first;
        loop {
            Line::entry(&history.get(next)?)?.write(&mut bytes);
            next += 1;
            if next >= end.min(first + MAX_SEGMENT_ENTRIES) || bytes.len() >= SEGMENT_BYTES {
                break;
            }
        }
        let note = note.filter(|n| n.tree.size == next).map(Note::to_string);
        if let Some(note) = note.clone() {
            Line::SegmentEnd(SegmentEnd { note }).write(&mut bytes);
        }
        let folder = folder_of(origin);
        let key = segment_key(&folder, first);
        // Whole seconds, because not every store keeps fractions.
        let whole = |at: Timestamp| Timestamp::from_secs(at.as_millis().div_euclid(1000) + 1);
        let retain_until = self.retention().map(|retention| whole(now.plus(retention)));
        let (receipt, note) = match self.store.create(&key, bytes, retain_until)? {
            Some(version_id) => {
                let receipt = Receipt {
                    destination: self.destination.clone(),
                    first,
                    end: next,
                    key: Some(key),
                    version_id,
                    retain_until,
                };
                (receipt, note)
            }
            None => {
                let missing = || ArchiveError::Missing(self.destination.clone(), first);
                self.adopt(history.log(), &self.object(&key)?.ok_or_else(missing)?)?
            }
        };
        if let Some(note) = note {
            let key = checkpoint_key(&folder, receipt.end);
            self.store.create(&key, note.into_bytes(), retain_until)?;
        }
        Ok(receipt)
    }

    /// Checks that a stored segment has the log's entries, and returns its receipt and checkpoint.
    fn adopt(
        &self,
        log: &Segments,
        object: &Object,
    ) -> Result<(Receipt, Option<String>), AuditError> {
        let (segment, mut tree) = (self.read_segment(object)?, log.tree());
        for entry in &segment.entries {
            if !tree.holds(entry)? {
                let key = object.key.clone();
                let what = format!("differs from this node's log at entry {}", entry.index);
                return Err(ArchiveError::Foreign { key, what }.into());
            }
        }
        let first = segment.entries[0].index;
        let receipt = Receipt {
            destination: self.destination.clone(),
            first,
            end: first + segment.entries.len() as u64,
            key: Some(object.key.clone()),
            version_id: segment.version_id,
            retain_until: segment
                .lock
                .filter(|l| l.mode == "COMPLIANCE")
                .map(|l| l.until),
        };
        Ok((receipt, segment.note))
    }

    /// Finds the last stored segment of the log, for a writer without a cursor. A new origin continues
    /// after the last segment of an earlier one whose entries the log still has.
    ///
    /// # Errors
    /// Fails if the log or the store does, or if the origin's last segment has other entries.
    pub fn find_cursor(&self, log: &Segments, origin: &str) -> Result<Option<Receipt>, AuditError> {
        let own = folder_of(origin);
        let mut last = None;
        for object in self.segments(&own, 0) {
            last = Some(object?)
                .filter(|o| parse_key(&o.key).is_some())
                .or(last);
        }
        if let Some(last) = last {
            return Ok(Some(self.adopt(log, &last)?.0));
        }
        let mut best: Option<Receipt> = None;
        for folder in self.store.folders(SEGMENTS)? {
            if cluster_of(&folder) != cluster_of(&own) {
                continue;
            }
            let objects: Vec<Object> = self.segments(&folder, 0).collect::<Result<_, _>>()?;
            for object in objects.iter().rev() {
                match self.adopt(log, object) {
                    Ok((receipt, _)) => {
                        best = best.into_iter().chain([receipt]).max_by_key(|r| r.end);
                        break;
                    }
                    // The recovery lost these entries.
                    Err(
                        AuditError::TooShort { .. }
                        | AuditError::Archive(ArchiveError::Foreign { .. }),
                    ) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(best)
    }
}
