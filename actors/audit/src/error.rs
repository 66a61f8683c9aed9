//! What can go wrong with the chain on disk, its exports and its proofs.

use hale_model::chain::ChainError;
use std::path::{Path, PathBuf};

/// What can go wrong. What a verifier finds in somebody's file is no error of ours: that is a
/// [`crate::verify::Fault`].
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// The disk or directory does not do what is asked.
    #[error("error {doing} {}; check its owner, its mount and the free disk space", path.display())]
    Io {
        /// What was being done: `reading`.
        doing: &'static str,
        /// With what.
        path: PathBuf,
        /// Why it failed.
        #[source]
        source: std::io::Error,
    },
    /// Another process has the archive open.
    #[error("the archive in {} is in use by another process; stop it first (`hale status`)", .0.display())]
    InUse(PathBuf),
    /// What is there is not what was written.
    #[error(
        "{} is damaged at byte {offset}: {what}. Nothing was changed. Stop the node, keep a \
         copy of this file, restore it from the segment archive or another member (`hale \
         restore`), then run `hale audit verify`", path.display()
    )]
    Damaged {
        /// Which file.
        path: PathBuf,
        /// Where in it.
        offset: u64,
        /// What is wrong.
        what: String,
    },
    /// An entry that does not follow the last one was to be written.
    #[error("the entry was not written")]
    DoesNotFollow(#[source] ChainError),
    /// A write or a flush failed before, so what is on the platter is not known.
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
    /// There are not that many entries.
    #[error("the audit log has {have} entries, but {asked} were requested")]
    TooShort {
        /// How many were asked for.
        asked: u64,
        /// How many there are.
        have: u64,
    },
    /// An entry can't be exported as text.
    #[error("the body of entry {0} is not UTF-8; export the segment files instead")]
    NotText(u64),
    /// Nothing in the chain is about this incident.
    #[error("no audit log entry refers to {0}; `hale incidents` lists the recorded incidents")]
    UnknownIncident(String),
    /// An incident with more entries than a proof may have.
    #[error(
        "the incident has {found} entries, but a proof is limited to {limit}; use `hale audit export`"
    )]
    ProofTooLarge {
        /// How many.
        found: usize,
        /// How many there may be.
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
    /// The actor has too much waiting.
    #[error(
        "{0} records are already waiting for the ledger; retry when it is available (`hale status`)"
    )]
    Busy(usize),
    /// The outbox does not take the record.
    #[error("cannot store the record in the outbox: {0}")]
    Outbox(String),
}

impl AuditError {
    /// For `map_err`: what was being done, and with what.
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
