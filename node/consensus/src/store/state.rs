//! Stores the ledger's rows and the applied index in sled, and updates them atomically.

use super::StoreError;
use super::sled_dir::SledDir;
use crate::ledger::{Change, Ledger, Row};
use crate::types::{LogId, Membership};
use hale_model::{Digest, wire};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

const CHECKSUM_BYTES: usize = 8;
/// The key of the [`Progress`] value. Row keys start with a different byte.
const APPLIED: &[u8] = b"applied";
const ROW: u8 = b'/';

/// The last applied log entry and the membership at that entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: Membership,
}

/// The applied state.
pub(crate) struct StateStore {
    path: PathBuf,
    dir: SledDir,
}

impl StateStore {
    /// Opens or creates the store in `path`, and loads all of it.
    pub(crate) fn open(path: &Path) -> Result<(Self, Progress, Ledger), StoreError> {
        // sled panics on some kinds of damage, which must be reported as an error.
        let dir = match std::panic::catch_unwind(|| SledDir::open(path)) {
            Ok(Ok(dir)) => dir,
            Ok(Err(sled::Error::Io(e))) if e.to_string().contains("lock") => {
                return Err(StoreError::InUse {
                    path: path.to_owned(),
                });
            }
            Ok(Err(sled::Error::Io(e))) => return Err(StoreError::io(path)(e)),
            Ok(Err(e)) => return Err(StoreError::damaged(path, e)),
            Err(_) => return Err(StoreError::damaged(path, "inconsistent database pages")),
        };
        let store = Self {
            path: path.to_owned(),
            dir,
        };
        let (progress, ledger) = store.load()?;
        Ok((store, progress, ledger))
    }

    fn load(&self) -> Result<(Progress, Ledger), StoreError> {
        let damaged = |what: String| StoreError::damaged(&self.path, what);
        let (mut progress, mut rows) = (Progress::default(), vec![]);
        for found in self.dir.db().iter() {
            let (key, value) = found.map_err(|e| damaged(e.to_string()))?;
            let value = unsealed(&key, &value)
                .ok_or_else(|| damaged("a value does not match its checksum".into()))?;
            if key.as_ref() == APPLIED {
                progress = wire::decode(value).map_err(|e| damaged(e.to_string()))?;
            } else {
                rows.push(value.to_vec());
            }
        }
        if progress == Progress::default() && !rows.is_empty() {
            return Err(damaged("the last applied index is missing".into()));
        }
        let ledger = Ledger::from_rows(rows).map_err(|e| damaged(e.to_string()))?;
        Ok((progress, ledger))
    }

    /// Stores the changed rows and the progress atomically and durably.
    pub(crate) fn write(&self, changes: Vec<Change>, progress: &Progress) -> io::Result<()> {
        self.apply(sled::Batch::default(), changes, progress)
    }

    /// Replaces all rows.
    pub(crate) fn replace(&self, rows: Vec<(Row, Vec<u8>)>, progress: &Progress) -> io::Result<()> {
        let mut batch = sled::Batch::default();
        for key in self.dir.db().iter().keys() {
            batch.remove(key.map_err(io::Error::other)?);
        }
        let changes = rows.into_iter().map(|(row, bytes)| (row, Some(bytes)));
        self.apply(batch, changes.collect(), progress)
    }

    fn apply(&self, mut batch: sled::Batch, rows: Vec<Change>, at: &Progress) -> io::Result<()> {
        for (row, content) in rows {
            let key = key_of(&row)?;
            match content {
                Some(bytes) => batch.insert(key.clone(), sealed(&key, &bytes)),
                None => batch.remove(key),
            }
        }
        let progress = wire::encode(at).map_err(io::Error::other)?;
        batch.insert(APPLIED, sealed(APPLIED, &progress));
        self.dir.write(self.dir.db(), batch)
    }

    /// Reclaims leaked disk space, if there is enough of it.
    pub(crate) fn compacted(mut self) -> io::Result<Self> {
        if self.dir.needs_compaction() {
            self.dir = self.dir.compact(&[])?;
        }
        Ok(self)
    }
}

fn key_of(row: &Row) -> io::Result<Vec<u8>> {
    let mut key = vec![ROW];
    key.extend(wire::encode(row).map_err(io::Error::other)?);
    Ok(key)
}

fn checksum(key: &[u8], value: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut sum = [0; CHECKSUM_BYTES];
    sum.copy_from_slice(&Digest::of_parts(&[key, value]).as_bytes()[..CHECKSUM_BYTES]);
    sum
}

fn sealed(key: &[u8], value: &[u8]) -> Vec<u8> {
    [&checksum(key, value)[..], value].concat()
}

fn unsealed<'a>(key: &[u8], bytes: &'a [u8]) -> Option<&'a [u8]> {
    let (sum, value) = bytes.split_at_checked(CHECKSUM_BYTES)?;
    (checksum(key, value) == sum).then_some(value)
}
