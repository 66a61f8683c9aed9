//! Responses about the audit log's checkpoints and archives.

use super::EntryView;
use hale_model::{Digest, HostName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A page of the audit log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Entries")]
pub struct EntryPage {
    /// The entries, sorted by index.
    pub entries: Vec<EntryView>,
    /// The first index of the next page. Null on the last page.
    pub next: Option<u64>,
    /// The number of entries in the audit log.
    pub total: u64,
}

/// A checkpoint of the audit log that a majority of the voters cosigned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Checkpoint")]
pub struct CheckpointView {
    /// The name of the log. A recovery or a restore starts a new one.
    pub origin: String,
    /// The number of entries covered.
    pub size: u64,
    /// Their Merkle root (RFC 6962).
    pub root: Digest,
    /// The time at which a majority cosigned it.
    pub at: Timestamp,
    /// Whether it was cosigned for this request, so that it covers every earlier entry.
    pub fresh: bool,
    /// The voters.
    pub voters: Vec<HostName>,
    /// The voters that cosigned it.
    pub cosigners: Vec<HostName>,
    /// The checkpoint as a C2SP signed note.
    pub note: String,
}

/// The keys that an auditor pins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Trust")]
pub struct TrustView {
    /// The trust file, a C2SP `tlog-policy`.
    pub policy: String,
    /// The checkpoint that it pins.
    pub checkpoint: CheckpointView,
    /// The outside witnesses that it requires.
    pub witnesses: Vec<String>,
    /// The configured witnesses that it leaves out, because they did not cosign the checkpoint.
    pub missing_witnesses: Vec<String>,
}

/// The state of the audit log's checkpoints and archives.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct AuditStatus {
    /// The number of entries that the latest cosigned checkpoint covers.
    pub cosigned_entries: u64,
    /// The number of entries that this node has pruned.
    pub pruned_entries: u64,
    /// Whether this node has evidence that 2 checkpoints disagree.
    pub conflict: bool,
    /// The archives that this node is configured with.
    pub archives: Vec<ArchiveView>,
}

/// An archive of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Archive")]
pub struct ArchiveView {
    /// `s3://BUCKET/PREFIX` or a directory.
    pub destination: String,
    /// The configured S3 endpoint.
    pub endpoint: Option<String>,
    /// The configured S3 region.
    pub region: Option<String>,
    /// The Object Lock retention of new objects. Null for a directory.
    pub retention_seconds: Option<u64>,
    /// The age at which segments are to move to Deep Archive.
    pub deep_archive_after_seconds: Option<u64>,
    /// The number of entries archived. Null for a directory, outside the Raft group.
    pub entries: Option<u64>,
    /// The number of entries not archived yet.
    pub lag_entries: Option<u64>,
    /// How long the oldest of them has waited, at most since this node started.
    pub lag_seconds: Option<u64>,
    /// The reason why this node's last upload failed.
    pub error: Option<String>,
    /// The reason why this node could not install the Deep Archive rule.
    pub lifecycle_error: Option<String>,
}
