//! The ledger's record of what an archive holds.

use crate::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A range of audit entries that is stored in an archive. The last receipt of a destination is the
/// cursor from which archiving resumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The archive, as `s3://BUCKET/PREFIX` or a directory.
    pub destination: String,
    /// The index of the first entry.
    pub first: u64,
    /// The index after the last entry.
    pub end: u64,
    /// The object's key below the prefix; `None` once several old receipts were merged.
    pub key: Option<String>,
    /// The object's version, if the store has versions.
    pub version_id: Option<String>,
    /// The end of the Object Lock retention; of merged receipts, the earliest.
    pub retain_until: Option<Timestamp>,
}
