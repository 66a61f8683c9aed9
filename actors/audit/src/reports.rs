//! Compliance reports: for each control of a framework, the evidence in the log and its gaps. A
//! report offers evidence and never states that a control is met.

mod controls;
mod csv;
mod evidence;
mod gaps;
mod html;
mod oscal;
pub mod outages;
mod summary;

pub use controls::Framework;
pub use evidence::{Collector, MAX_REFERENCES};

use crate::prove::Proof;
use crate::verify;
use hale_model::ledger::EntryKind;
use hale_model::{Digest, HostName, Timestamp};
use serde::Serialize;
use std::str::FromStr;
use std::time::Duration;

/// Every format of a report states this.
const DISCLAIMER: &str = "This report lists evidence from Hale's audit log. It is not an \
    assessment and does not state that any control is met. It covers only what Hale did and \
    recorded; each control needs further evidence and an assessor's judgment.";

/// The file format of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// One page for reading and printing.
    Html,
    /// One row for each statement, gap and entry.
    Csv,
    /// The [`Report`] itself.
    Json,
    /// OSCAL assessment results, in JSON.
    Oscal,
}

impl Format {
    /// The names that [`FromStr`] accepts.
    pub const NAMES: [&str; 4] = ["html", "csv", "json", "oscal"];

    /// Returns the media type.
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Html => "text/html; charset=utf-8",
            Self::Csv => "text/csv; charset=utf-8",
            Self::Json | Self::Oscal => "application/json",
        }
    }
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let all = [Self::Html, Self::Csv, Self::Json, Self::Oscal];
        let found = Self::NAMES.iter().position(|name| *name == text);
        found
            .map(|at| all[at])
            .ok_or_else(|| format!("use one of {}", Self::NAMES.join(", ")))
    }
}

/// The state of an archive when the report was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveState {
    /// `s3://BUCKET/PREFIX` or a directory.
    pub destination: String,
    /// The number of entries that it holds.
    pub entries: u64,
    /// The age of the oldest entry that it lacks.
    pub lag: Duration,
    /// The reason why the last upload failed.
    pub error: Option<String>,
    /// The Object Lock retention; `None` without locks.
    pub retention: Option<Duration>,
    /// The age at which segments move to Deep Archive.
    pub deep_archive_after: Option<Duration>,
}

/// The facts about the whole log that a report needs besides its entries.
#[derive(Debug, Clone)]
pub struct Context {
    /// The host that writes the report.
    pub host: HostName,
    /// The current time.
    pub now: Timestamp,
    /// The result of verifying the log.
    pub verification: verify::Report,
    /// The number of entries that were pruned locally, and so not verified again.
    pub pruned: u64,
    /// The configured archives.
    pub archives: Vec<ArchiveState>,
}

/// A compliance report.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Report {
    /// Always `hale.audit.report`.
    pub format: &'static str,
    /// The version of this format.
    pub version: u32,
    /// The framework's short name.
    pub framework: &'static str,
    /// The framework's title.
    pub title: &'static str,
    /// What the report is not.
    pub disclaimer: &'static str,
    /// The time of writing.
    pub generated_at: Timestamp,
    /// The host that wrote it.
    pub generated_by: HostName,
    /// The start of the period; `None` for the start of the log.
    pub from: Option<Timestamp>,
    /// The end of the period, exclusive.
    pub until: Timestamp,
    /// The state of the whole log.
    pub log: LogState,
    /// The controls.
    pub controls: Vec<Control>,
    /// The entries that the controls refer to, by index.
    pub entries: Vec<Reference>,
    /// A proof of those entries; `None` if there are none, or no checkpoint covers them.
    pub proof: Option<Proof>,
}

/// The state of the whole log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LogState {
    /// The number of entries.
    pub entries: u64,
    /// Their Merkle root.
    pub root: Digest,
    /// Whether the writing node's verification found no fault.
    pub verified: bool,
    /// Who cosigned the last checkpoint.
    pub assurance: verify::Assurance,
}

/// The evidence for one control.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Control {
    /// The framework's identifier.
    pub id: &'static str,
    /// The subject, in this project's words.
    pub title: &'static str,
    /// Statements about the log.
    pub evidence: Vec<String>,
    /// The number of relevant entries in the period.
    pub entry_count: u64,
    /// The indexes of the newest [`MAX_REFERENCES`] of them.
    pub entries: Vec<u64>,
    /// The weaknesses of the evidence.
    pub gaps: Vec<Gap>,
}

/// A weakness of the evidence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// A stable name, such as `no_archive`.
    pub code: &'static str,
    /// The description.
    pub text: String,
    /// The indexes of the newest [`MAX_REFERENCES`] entries concerned.
    pub entries: Vec<u64>,
}

/// An entry that a report refers to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Reference {
    /// The entry's index.
    pub index: u64,
    /// Its kind.
    pub kind: EntryKind,
    /// Its time, by its signer's clock.
    pub at: Option<Timestamp>,
    /// The host that it names.
    pub host: Option<String>,
    /// A one-line summary.
    pub summary: String,
    /// Its hash.
    pub hash: Digest,
    /// What had changed on the service, if the entry is the record of an incident.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<hale_model::Change>,
}

impl Report {
    /// Renders the report.
    pub fn render(&self, format: Format) -> Vec<u8> {
        match format {
            Format::Html => html::render(self).into_bytes(),
            Format::Csv => csv::render(self),
            Format::Json => pretty(self),
            Format::Oscal => pretty(&oscal::document(self)),
        }
    }

    fn entry(&self, index: u64) -> Option<&Reference> {
        let at = self
            .entries
            .binary_search_by_key(&index, |e| e.index)
            .ok()?;
        self.entries.get(at)
    }

    /// Returns an entry's `tlog-proof`.
    fn proof_of(&self, index: u64) -> Option<&str> {
        let proven = &self.proof.as_ref()?.entries;
        let at = proven
            .binary_search_by_key(&index, |p| p.entry.index)
            .ok()?;
        Some(&proven[at].proof)
    }
}

fn pretty(value: &impl Serialize) -> Vec<u8> {
    // These types have only string keys, so encoding cannot fail.
    let mut bytes = serde_json::to_vec_pretty(value).unwrap_or_default();
    bytes.push(b'\n');
    bytes
}

/// Returns a count with its noun, such as `1 entry` or `2 entries`.
fn counted(count: u64, one: &str, several: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { several })
}

#[cfg(test)]
mod tests;
