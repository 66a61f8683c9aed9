//! Creates a data directory from a backup, after the loss of all nodes.

use super::{Backup, BackupError, Item, read};
use crate::address_book::Settings;
use hale_audit::log::Options;
use hale_consensus::recovery::{self, Recovered, RecoveryError, Restoring};
use hale_consensus::{ChainStore, SegmentChain};
use hale_model::{HostName, Keypair, NodeId, Timestamp};
use hale_storage::data_dir::{DataDir, DataDirError, io_error, write_private};
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// Audit entries are written in batches of this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// An error in restoring a backup.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum RestoreError {
    #[error("cannot restore {path}")]
    Backup {
        path: PathBuf,
        #[source]
        source: BackupError,
    },
    #[error("cannot restore: {0} is not empty; choose an empty directory with --data-dir")]
    NotEmpty(PathBuf),
    #[error(
        "the key in {path} belongs to node {node}, which is not a member in the backup; omit \
         --key-file to restore as a new node"
    )]
    NotAMember { path: PathBuf, node: String },
    #[error("the key belongs to host {0}; omit --host or --key-file")]
    OtherHost(HostName),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("cannot write the audit log to {path}")]
    Chain {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    Ledger(#[from] RecoveryError),
}

/// Reads and verifies a backup file.
pub fn open(path: &Path) -> Result<Backup, RestoreError> {
    read_file(path, |_| Ok(()))
}

fn read_file(
    path: &Path,
    take: impl FnMut(Item) -> io::Result<()>,
) -> Result<Backup, RestoreError> {
    let invalid = |source| RestoreError::Backup {
        path: path.to_owned(),
        source,
    };
    let file = File::open(path).map_err(|e| invalid(BackupError::Io(e)))?;
    let backup = read(BufReader::with_capacity(1 << 20, file), take);
    backup.map_err(invalid)
}

/// The identity of the restored node.
#[derive(Debug)]
pub struct NewNode {
    key: Option<Keypair>,
    /// The name under which the node is enrolled.
    pub host: HostName,
}

impl NewNode {
    /// Returns a new identity on `host`.
    pub fn on(host: HostName) -> Self {
        Self { key: None, host }
    }

    /// Returns the identity of the backup's member whose key is in `path`.
    pub fn with_key_of(
        path: &Path,
        backup: &Backup,
        host: Option<&HostName>,
    ) -> Result<Self, RestoreError> {
        let bytes = fs::read(path).map_err(io_error(path))?;
        let seed = <[u8; 32]>::try_from(bytes);
        let seed = seed.map_err(|_| DataDirError::BadKey(path.to_owned()))?;
        let key = Keypair::from_seed(&seed);
        let node = key.node_id();
        let found = backup.ledger.roster().find(|(n, _)| **n == node);
        let (_, known) = found.ok_or_else(|| RestoreError::NotAMember {
            path: path.to_owned(),
            node: node.short(),
        })?;
        if host.is_some_and(|h| h != known) {
            return Err(RestoreError::OtherHost(known.clone()));
        }
        Ok(Self {
            key: Some(key),
            host: known.clone(),
        })
    }

    /// Returns the member's ID, or `None` for a new identity.
    pub fn member(&self) -> Option<NodeId> {
        self.key.as_ref().map(Keypair::node_id)
    }
}

/// Checks that a directory is empty or missing.
pub fn is_free(dir: &Path) -> Result<(), RestoreError> {
    match fs::read_dir(dir) {
        Ok(mut found) => match found.next() {
            None => Ok(()),
            Some(_) => Err(RestoreError::NotEmpty(dir.to_owned())),
        },
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(io_error(dir)(e).into()),
    }
}

/// Restores a backup into a new data directory, which is left empty on failure.
///
/// # Errors
/// Fails if the directory is not empty, the backup is invalid or a write fails.
pub fn restore(
    file: &Path,
    dir: &Path,
    node: NewNode,
    (settings, advertise): (&Settings, SocketAddr),
    now: Timestamp,
) -> Result<Recovered, RestoreError> {
    is_free(dir)?;
    let data = DataDir::open(dir)?;
    let result = populate(file, &data, node, (settings, advertise), now);
    if result.is_err() {
        remove_contents(dir);
    }
    result
}

/// Populates the directory. The cluster ID is written last, because it marks the directory as
/// complete.
fn populate(
    file: &Path,
    data: &DataDir,
    node: NewNode,
    (settings, advertise): (&Settings, SocketAddr),
    now: Timestamp,
) -> Result<Recovered, RestoreError> {
    if let Some(key) = &node.key {
        write_private(&data.join("node.key"), &key.seed())?;
    }
    let key = data.key()?;
    let path = data.join("chain");
    let failed = |source| RestoreError::Chain {
        path: path.clone(),
        source,
    };
    let chain = SegmentChain::open(&path, Options::default()).map_err(failed)?;
    let (mut batch, mut bytes) = (vec![], 0);
    let backup = read_file(file, |item| {
        let entry = match item {
            Item::Entry(entry) => entry,
            Item::Pruned(summary) => return chain.append_pruned(&summary),
        };
        bytes += entry.body.len();
        batch.push(entry);
        if bytes < BATCH_BYTES {
            return Ok(());
        }
        bytes = 0;
        chain.append(&std::mem::take(&mut batch))
    })?;
    chain.append(&batch).map_err(failed)?;
    chain.sync().map_err(failed)?;
    let invalid = |source| RestoreError::Backup {
        path: file.to_owned(),
        source,
    };
    let cluster = backup.cluster().map_err(invalid)?;
    let done = recovery::restore(
        Restoring {
            dir: &data.join("ledger"),
            key: &key,
            host: node.host,
            addr: advertise.to_string(),
            cluster,
            copy: &backup.copy,
            backup: backup.digest,
            at: now,
        },
        &chain,
    )?;
    settings.write(data.path())?;
    data.token()?;
    if backup.ledger.predates_urgency() {
        data.inherit_every_anomaly()?;
    }
    data.set_cluster(cluster)?;
    Ok(done)
}

/// Removes the contents but not the directory, which may be a mount point.
fn remove_contents(dir: &Path) {
    for found in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = found.path();
        let removed = match path.is_dir() {
            true => fs::remove_dir_all(&path),
            false => fs::remove_file(&path),
        };
        if let Err(error) = removed {
            tracing::warn!(path = %path.display(), %error, "failed to clean up after an incomplete restore");
        }
    }
}
