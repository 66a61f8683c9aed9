//! The lines of exports, extracts and archive segments. A line has exactly one valid form, so that
//! any changed byte is detected.

use crate::checkpoint::Checkpoint;
use crate::error::AuditError;
use crate::prove::Proven;
use hale_model::chain::Entry;
use hale_model::ledger::{EntryKind, MAX_BODY_BYTES};
use hale_model::{Digest, Fence, NodeId, Signature};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The version of all three formats.
pub const VERSION: u32 = 1;
/// The longest line. A body of control characters grows sixfold as a JSON string.
pub const MAX_LINE_BYTES: usize = MAX_BODY_BYTES * 6 + 1024;

/// The first line of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "format")]
pub enum Header {
    /// The whole log.
    #[serde(rename = "hale.audit.export")]
    Export {
        /// Always [`VERSION`].
        version: u32,
    },
    /// Consecutive entries in an archive.
    #[serde(rename = "hale.audit.segment")]
    Segment {
        /// Always [`VERSION`].
        version: u32,
        /// The origin when the segment was written.
        origin: String,
        /// The index of the first entry.
        first: u64,
        /// The preceding segment.
        previous: Option<ObjectRef>,
    },
    /// Selected entries, each with its inclusion proof.
    #[serde(rename = "hale.audit.extract")]
    Extract {
        /// Always [`VERSION`].
        version: u32,
        /// The selection, for readers.
        filter: String,
        /// The checkpoint that includes the entries.
        note: Option<String>,
        /// The voter changes that lead to the checkpoint's cosigners.
        changes: Vec<Proven>,
    },
}

/// An object in an archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectRef {
    /// The key below the prefix.
    pub key: String,
    /// The version, if the store has versions.
    pub version_id: Option<String>,
}

/// An entry as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EntryLine {
    /// The entry's index.
    pub index: u64,
    /// The entry's kind.
    pub kind: EntryKind,
    /// The fencing token of its lease, or 0.
    pub fence: u64,
    /// The previous entry's hash.
    pub previous_hash: Digest,
    /// The entry's hash.
    pub hash: Digest,
    /// The signing node.
    pub signer: NodeId,
    /// The signature over the kind and the body.
    pub signature: Signature,
    /// The signed bytes.
    pub body: String,
    /// The inclusion proof, in an extract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inclusion: Option<Vec<Digest>>,
}

impl TryFrom<&Entry> for EntryLine {
    type Error = AuditError;

    fn try_from(e: &Entry) -> Result<Self, AuditError> {
        let body = String::from_utf8(e.body.clone()).map_err(|_| AuditError::NotText(e.index))?;
        Ok(Self {
            index: e.index,
            kind: e.kind,
            fence: e.fence.0,
            previous_hash: e.previous,
            hash: e.hash(),
            signer: e.signer,
            signature: e.signature,
            body,
            inclusion: None,
        })
    }
}

impl From<EntryLine> for Entry {
    fn from(line: EntryLine) -> Self {
        Self {
            index: line.index,
            kind: line.kind,
            fence: Fence(line.fence),
            previous: line.previous_hash,
            signer: line.signer,
            signature: line.signature,
            body: line.body.into_bytes(),
        }
    }
}

/// The last line of an export.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportEnd {
    /// The exporting node's statement.
    pub checkpoint: Checkpoint,
    /// The cosigned checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Proves that the export extends `note`, if that covers fewer entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Vec<Digest>>,
}

/// The last line of a segment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentEnd {
    /// A cosigned checkpoint that ends with the segment.
    pub note: String,
}

/// The last line of an extract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtractEnd {
    /// The number of entries.
    pub entries: u64,
}

/// A line of any of the formats.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Line {
    /// The first line.
    Header(Header),
    /// An entry.
    Entry(EntryLine),
    /// The last line of an export.
    ExportEnd(ExportEnd),
    /// The last line of a segment.
    SegmentEnd(SegmentEnd),
    /// The last line of an extract.
    ExtractEnd(ExtractEnd),
}

/// The position and cause of an error in a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadLine {
    /// The byte in the line, from 0.
    pub column: usize,
    /// The cause.
    pub what: String,
}

impl Line {
    /// The first line of an export.
    pub const EXPORT_HEADER: Self = Self::Header(Header::Export { version: VERSION });

    /// Returns the line of an entry.
    ///
    /// # Errors
    /// Fails if the body is not UTF-8.
    pub fn entry(entry: &Entry) -> Result<Self, AuditError> {
        EntryLine::try_from(entry).map(Self::Entry)
    }

    /// Appends the line and its line feed.
    pub fn write(&self, out: &mut Vec<u8>) {
        // These types have no maps and no floats, and a vector accepts every write.
        let _ = serde_json::to_writer(&mut *out, self);
        out.push(b'\n');
    }

    /// Reads a line without its line feed.
    ///
    /// # Errors
    /// Fails unless the bytes are exactly what [`Line::write`] writes for their value.
    pub fn read(bytes: &[u8]) -> Result<Self, BadLine> {
        let text = std::str::from_utf8(bytes).map_err(|e| BadLine {
            column: e.valid_up_to(),
            what: "invalid UTF-8".into(),
        })?;
        let mut line = match text.split('"').nth(1) {
            Some("format") => Self::Header(parse(text)?),
            Some("checkpoint") => Self::ExportEnd(parse(text)?),
            Some("note") => Self::SegmentEnd(parse(text)?),
            Some("entries") => Self::ExtractEnd(parse(text)?),
            _ => Self::Entry(parse(text)?),
        };
        if line.is_plain_entry(text) {
            return Ok(line);
        }
        let mut again = Vec::with_capacity(bytes.len() + 1);
        line.write(&mut again);
        again.pop();
        if again == bytes {
            return Ok(line);
        }
        Err(BadLine {
            column: again.iter().zip(bytes).take_while(|(a, b)| a == b).count(),
            what: "the line is not in canonical form".into(),
        })
    }

    /// Returns whether `text` is the canonical line of this entry, in the common case that needs no
    /// encoding of the body. `\u` and `\/` are the only escapes that give a string a second spelling.
    fn is_plain_entry(&mut self, text: &str) -> bool {
        const END: &str = "\"}";
        let Self::Entry(entry) = self else {
            return false;
        };
        if entry.inclusion.is_some() || text.contains("\\u") || text.contains("\\/") {
            return false;
        }
        let body = std::mem::take(&mut entry.body);
        let without_body = serde_json::to_string(entry).unwrap_or_default();
        entry.body = body;
        // The parser refused unknown and repeated members, so only the body lies between these.
        let start = without_body.strip_suffix(END);
        start.is_some_and(|start| text.starts_with(start)) && text.ends_with(END)
    }
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, BadLine> {
    serde_json::from_str(text).map_err(|e| BadLine {
        column: e.column().saturating_sub(1),
        what: e.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_only_one_spelling() {
        let mut entry = crate::tests_support::chain(0).remove(0);
        entry.body = "a/\"\n".into();
        let mut bytes = vec![];
        Line::entry(&entry).unwrap().write(&mut bytes);
        let text = std::str::from_utf8(bytes.trim_ascii_end()).unwrap();
        assert_eq!(
            Line::read(text.as_bytes()),
            Ok(Line::entry(&entry).unwrap())
        );
        for (from, to) in [
            ("a/", "a\\/"),
            ("a/", "\\u0061/"),
            ("\\n", "\\u000a"),
            ("\"body\":", "\"body\": "),
            ("\"}", "\" }"),
            ("\"}", "\",\"inclusion\":null}"),
            ("\"}", "\",\"body\":\"\"}"),
            ("\"}", "\",\"other\":\"\"}"),
        ] {
            assert!(
                Line::read(text.replace(from, to).as_bytes()).is_err(),
                "{to}"
            );
        }
    }
}
