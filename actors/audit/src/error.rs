//! Errors of the audit log's storage, exports and proofs.

use hale_model::chain::ChainError;
use std::path::{Path, PathBuf};

/// A failed operation. A defect that the verifier finds in its input is a [`crate::verify::Fault`]
/// instead.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// A file system operation failed.
    #[error("error {doing} {}; check its owner, its mount and the free disk space", path.display())]
    Io {
        /// The operation, such as `reading`.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// Another process has the archive open.
    #[error("the archive in {} is in use by another process; stop it first (`hale status`)", .0.display())]
    InUse(PathBuf),
    /// Stored data is corrupt.
    #[error(
        "{} is damaged at byte {offset}: {what}. Nothing was changed. Stop the node, keep a \
         copy of this file, restore it from the segment archive or another member (`hale \
         restore`), then run `hale audit verify`", path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The byte offset in the file.
        offset: u64,
        /// A description of the damage.
        what: String,
    },
    /// An appended entry does not link to the last one.
    #[error("the entry was not written")]
    DoesNotFollow(#[source] ChainError),
    /// An earlier write or sync failed, so the state of the disk is unknown.
    #[error(
        "the archive in {} accepts no more entries after a failed write; restart the node once \
         `dmesg` and `df` show a healthy disk", .0.display()
    )]
    Failed(PathBuf),
    /// The entries were deleted locally after they were archived.
    #[error(
        "entries before {0} were pruned from this node; configure the archive that holds them in \
         `[audit]`, or read it with `hale audit verify --archive`"
    )]
    Pruned(u64),
    /// The request extends past the end of the log.
    #[error("the audit log has {have} entries, but {asked} were requested")]
    TooShort {
        /// The requested number of entries.
        asked: u64,
        /// The number of entries in the log.
        have: u64,
    },
    /// An entry can't be exported as text.
    #[error("the body of entry {0} is not UTF-8; export the segment files instead")]
    NotText(u64),
    /// No entry refers to this incident.
    #[error("no audit log entry refers to {0}; `hale incidents` lists the recorded incidents")]
    UnknownIncident(String),
    /// An incident with more entries than a proof may have.
    #[error(
        "the incident has {found} entries, but a proof is limited to {limit}; use `hale audit export`"
    )]
    ProofTooLarge {
        /// The number of entries.
        found: usize,
        /// The maximum number.
        limit: usize,
    },
    /// A summary of pruned entries is malformed or does not continue the log.
    #[error("invalid summary of pruned audit entries: {0}")]
    BadSummary(&'static str),
    /// A `handover` entry in the local log cannot be decoded.
    #[error("audit log entry {0} is not a valid handover; run `hale audit verify`")]
    BadHandover(u64),
    /// The archive failed.
    #[error(transparent)]
    Archive(#[from] crate::archive::ArchiveError),
    /// The actor's queue is full.
    #[error(
        "{0} records are already waiting for the ledger; retry when it is available (`hale status`)"
    )]
    Busy(usize),
    /// The outbox failed to store the record.
    #[error("cannot store the record in the outbox: {0}")]
    Outbox(String),
}

impl AuditError {
    /// Returns a function for `map_err` that adds the operation and the path.
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io {
            doing,
            path,
            source,
        }
    }

    pub(crate) fn damaged(path: &Path, offset: u64, what: impl Into<String>) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            offset,
            what: what.into(),
        }
    }
}
