//! The backup format: the ledger state and the audit log up to that state, in one file that can be
//! verified without a node.
//!
//! ```text
//! "HALEBKUP" version(1)
//! { kind(1) len(4, big-endian) payload(len) }*
//!   1  the header, once, first: JSON, see [`Header`]
//!   2  a chunk of the ledger state, as `Ledger::encode` writes it
//!   3  the stored bytes of an audit entry, from the first entry to the state's head
//!   4  the summary of pruned entries, in place of their frames; only before the first 3
//!   9  the end marker, once, last: sha256(32) signature(64)
//! ```
//!
//! The digest covers every byte before the end marker. The node named in the header signs it with a
//! domain prefix, and the audit log must enrol that node's key. Verification therefore detects any
//! changed, missing or added byte, and a state that does not match the audit log. A backup contains
//! no private key. Readers and writers hold at most one frame and the state in memory.

mod read;
pub mod restore;
mod write;

pub use read::{Backup, Item, read};
pub use write::write;

use hale_audit::AuditError;
use hale_consensus::{Group, StateError};
use hale_model::chain::{ChainError, HEADER_BYTES};
use hale_model::ledger::MAX_BODY_BYTES;
use hale_model::{Digest, HostName, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

const MAGIC: [u8; 8] = *b"HALEBKUP";
const VERSION: u8 = 1;
const HEADER: u8 = 1;
const STATE: u8 = 2;
const ENTRY: u8 = 3;
const PRUNED: u8 = 4;
const END: u8 = 9;
const END_BYTES: usize = 32 + 64;
/// Maximum payload of a frame: one audit entry.
const MAX_PAYLOAD_BYTES: usize = MAX_BODY_BYTES + HEADER_BYTES;
/// Maximum payload of a summary, which is smaller than its segment.
const MAX_SUMMARY_BYTES: usize = 32 << 20;
const STATE_CHUNK_BYTES: usize = 256 << 10;
/// Maximum size of the ledger state, the same as for a Raft snapshot.
const MAX_STATE_BYTES: u64 = 64 << 20;

/// The metadata of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// The cluster ID, as 16 hexadecimal digits.
    pub cluster: String,
    /// The node that created and signed the backup.
    pub node: NodeId,
    /// That node's host.
    pub host: HostName,
    /// That node's Hale version.
    pub release: String,
    /// The creation time, by that host's clock.
    pub at: Timestamp,
    /// The Raft log index of the state.
    pub applied: u64,
    /// The size of the state.
    pub state_bytes: u64,
    /// The members of the Raft group.
    pub group: Group,
    /// The number of audit entries.
    pub entries: u64,
    /// The hash of the last audit entry.
    pub tip: Digest,
}

fn signed_bytes(digest: &Digest) -> Vec<u8> {
    [&b"hale-backup-v1\0"[..], digest.as_bytes()].concat()
}

/// An error in reading or verifying a backup.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum BackupError {
    #[error("cannot read the backup")]
    Io(#[source] std::io::Error),
    #[error("the file is not a Hale backup")]
    NotABackup,
    #[error(
        "the backup has format version {0}, but this binary supports {VERSION}; use a newer binary"
    )]
    Newer(u8),
    #[error("the backup is truncated at byte {0}; use another copy")]
    Truncated(u64),
    #[error("the backup is damaged at byte {at}: {what}; use another copy")]
    Damaged { at: u64, what: String },
    #[error("the backup does not match its signed digest; use another copy")]
    Digest,
    #[error("the backup is not signed by the member named in its header")]
    Signature,
    #[error("cannot decode the ledger state in the backup")]
    State(#[source] StateError),
    #[error("the audit log in the backup failed verification: {0}")]
    Chain(String),
    #[error("the ledger state in the backup does not match its audit log: {0}")]
    Mismatch(String),
    #[error("cannot write an audit entry from the backup")]
    Write(#[source] std::io::Error),
}

/// Why a backup could not be written.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum WriteError {
    #[error("cannot read the audit log")]
    Chain(#[from] AuditError),
    #[error("cannot read the ledger state")]
    State(#[from] StateError),
    #[error("this node's audit log has only {have} of {wanted} entries; retry in a moment")]
    Behind { have: u64, wanted: u64 },
    #[error("cannot encode the backup header")]
    Header(#[source] serde_json::Error),
    #[error("the client stopped reading the backup")]
    Disconnected,
}

impl From<ChainError> for BackupError {
    fn from(e: ChainError) -> Self {
        Self::Chain(e.to_string())
    }
}

#[cfg(any(test, fuzzing))]
pub(crate) mod tests;
