//! Persistent state: the Raft log (`log`, on `wal`), the applied state (`state`, in a `sled_dir`),
//! the newest snapshot (`snapshot`), and the state machine that feeds the audit log (`machine`).
//!
//! A command is acknowledged only once it is durable in the Raft log. The applied state lives in
//! memory and is stored at checkpoints, after the audit log is synced. The stored state is
//! therefore never ahead of the audit log, and the Raft log is never purged past it. After a crash,
//! replaying the Raft log's tail reproduces the same entries.

pub(crate) mod event_bus;
pub(crate) mod live_ledger;
pub(crate) mod log;
pub(crate) mod machine;
pub(crate) mod sled_dir;
pub(crate) mod snapshot;
pub(crate) mod state;
pub(crate) mod syncs;
#[cfg(test)]
mod tests;
mod wal;
mod wal_types;

use crate::ledger::StateError;
use hale_model::NodeId;
use openraft::{AnyError, ErrorSubject, ErrorVerb, StorageIOError};
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use tokio::runtime::{Handle, RuntimeFlavor};

/// An error in the persistent state. Each message names the file and the remedy.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A file or directory is inaccessible.
    #[error("cannot access {path}; check its owner and the free disk space")]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Another process has locked the directory.
    #[error("{path} is in use by another process; stop the other `hale node` first")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another node or cluster.
    #[error(
        "{path} belongs to {found}, but this is {expected}; start with the key and \
         configuration that created it, or with an empty data directory"
    )]
    Foreign {
        /// The marker file.
        path: PathBuf,
        /// The recorded owner.
        found: String,
        /// This node and its cluster.
        expected: String,
    },
    /// The data was written by a newer binary.
    #[error("{path} has format `{found}`, but this binary supports `{FORMAT}`; use a newer binary")]
    Newer {
        /// The marker file.
        path: PathBuf,
        /// The recorded format.
        found: String,
    },
    /// The Raft log has the format of a release before 0.5.0.
    #[error(
        "cannot open the Raft log in {path}: it was written by a release before 0.5.0; start the \
         node once with Hale 0.5.0, which converts it, then upgrade"
    )]
    OldLogFormat {
        /// The log directory.
        path: PathBuf,
    },
    /// The data is corrupt.
    #[error(
        "{path} is damaged ({what}). The node will not start, to avoid losing acknowledged \
         writes. Restore the data directory from a backup, or move it away and join as a new \
         node; keep the damaged files for `hale audit verify`"
    )]
    Damaged {
        /// The affected path.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// The audit log is inaccessible.
    #[error("cannot access the audit log")]
    Chain {
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The audit log does not match the ledger's state.
    #[error(
        "the audit log does not match {path} ({what}). The node will not start, to avoid \
         losing acknowledged writes. Restore the whole data directory from a single backup"
    )]
    ChainMismatch {
        /// The ledger's directory.
        path: PathBuf,
        /// A description of the mismatch.
        what: String,
    },
}

impl StoreError {
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io {
            path: path.to_owned(),
            source,
        }
    }

    pub(crate) fn damaged(path: &Path, what: impl ToString) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            what: what.to_string(),
        }
    }
}

pub(crate) const FORMAT: &str = "hale consensus 2";
/// The marker of releases before 0.5.0. Their log files are rejected when the log is opened.
const PREVIOUS_FORMAT: &str = "hale consensus 1";

/// Creates the directory, or checks its node, cluster and format. The directory stays locked until
/// the returned file is dropped.
pub(crate) fn claim(dir: &Path, node: NodeId, cluster: u64) -> Result<File, StoreError> {
    fs::create_dir_all(dir).map_err(StoreError::io(dir))?;
    let path = dir.join("LOCK");
    let lock = File::create(&path).map_err(StoreError::io(&path))?;
    lock.try_lock().map_err(|e| match e {
        TryLockError::WouldBlock => StoreError::InUse {
            path: dir.to_owned(),
        },
        TryLockError::Error(e) => StoreError::io(&path)(e),
    })?;
    let path = dir.join("FORMAT");
    let mine = format!("node {node} of cluster {cluster:016x}");
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            let text = format!("{FORMAT}\n{mine}\n");
            write_file(&path, text.as_bytes()).map_err(StoreError::io(&path))?;
            text
        }
        Err(e) => return Err(StoreError::io(&path)(e)),
    };
    let (format, owner) = text
        .trim_end()
        .split_once('\n')
        .unwrap_or((text.trim(), ""));
    if format != FORMAT && format != PREVIOUS_FORMAT {
        let found = format.chars().take(40).collect();
        return Err(StoreError::Newer { path, found });
    }
    if owner != mine {
        let found = owner.chars().take(120).collect();
        return Err(StoreError::Foreign {
            path,
            found,
            expected: mine,
        });
    }
    if format == PREVIOUS_FORMAT {
        // Upgrade the marker, so that older binaries refuse the directory.
        let text = format!("{FORMAT}\n{mine}\n");
        write_file(&path, text.as_bytes()).map_err(StoreError::io(&path))?;
    }
    Ok(lock)
}

/// Reads a file if it exists.
pub(crate) fn read_file(path: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    sled_dir::unless_deleted(fs::read(path)).map_err(StoreError::io(path))
}

/// Replaces a file atomically and durably.
pub(crate) fn write_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let Some(dir) = path.parent() else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    write_via(&path.with_extension("new"), path, bytes)?;
    File::open(dir)?.sync_all()
}

/// Like [`write_file`], through `new` on the same file system, but does not sync the directory.
pub(crate) fn write_via(new: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(new)?;
    io::Write::write_all(&mut file, bytes)?;
    file.sync_all()?;
    fs::rename(new, path)
}

/// Runs blocking work without stalling the runtime's other tasks.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|threads| threads.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        // There is no runtime, or no other thread to move its tasks to.
        _ => work(),
    }
}

/// Builds an openraft storage error, which stops the Raft instance.
pub(crate) fn fatal(
    subject: ErrorSubject<u64>,
    verb: ErrorVerb,
    error: impl std::error::Error + 'static,
) -> crate::types::StorageError {
    StorageIOError::new(subject, verb, AnyError::new(&error)).into()
}

impl From<StateError> for io::Error {
    fn from(e: StateError) -> Self {
        io::Error::new(io::ErrorKind::InvalidData, e)
    }
}
