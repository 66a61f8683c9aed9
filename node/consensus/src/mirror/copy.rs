//! The file in which a node outside the Raft group keeps its replica.

use crate::ledger::Ledger;
use crate::store::{StoreError, read_file, write_file};
use crate::types::Group;
use hale_model::{Digest, wire};
use serde::{Deserialize, Serialize};
use std::path::Path;

const MAGIC: [u8; 4] = *b"HMIR";
const VERSION: u8 = 1;
const HEADER_BYTES: usize = 4 + 1 + 32;

/// The ledger's state and Raft membership at a log index, as stored or sent to a joining node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copy {
    /// The last applied log index.
    pub applied: u64,
    /// The state, as [`Ledger::encode`] writes it.
    pub state: Vec<u8>,
    /// The Raft membership.
    pub group: Group,
}

impl Copy {
    /// Decodes the ledger.
    ///
    /// # Errors
    /// Fails if the state is malformed, damaged or of a newer version.
    pub fn ledger(&self) -> Result<Ledger, crate::StateError> {
        Ledger::decode(&self.state)
    }

    /// Writes the copy to a node's ledger directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, dir: &Path) -> Result<(), StoreError> {
        std::fs::create_dir_all(dir).map_err(StoreError::io(dir))?;
        let path = dir.join("copy");
        let bytes = self.to_bytes();
        let bytes = bytes.map_err(|e| StoreError::damaged(&path, e))?;
        write_file(&path, &bytes).map_err(StoreError::io(&path))
    }

    /// Encodes the file's contents.
    pub(crate) fn to_bytes(&self) -> Result<Vec<u8>, wire::WireError> {
        let body = wire::encode(self)?;
        let sum = Digest::of(&body);
        Ok([&MAGIC[..], &[VERSION], sum.as_bytes(), &body].concat())
    }

    /// Reads the copy in a directory, if there is one.
    ///
    /// # Errors
    /// Fails if the file is unreadable or damaged.
    pub fn read(dir: &Path) -> Result<Option<Self>, StoreError> {
        let path = dir.join("copy");
        let bytes = read_file(&path)?;
        bytes.map(|bytes| Self::parse(&path, &bytes)).transpose()
    }

    /// Decodes the file's contents.
    pub(crate) fn parse(path: &Path, bytes: &[u8]) -> Result<Self, StoreError> {
        let damaged = |what: &str| StoreError::damaged(path, what);
        let (head, body) = bytes
            .split_at_checked(HEADER_BYTES)
            .ok_or_else(|| damaged("the file is truncated"))?;
        if head[..4] != MAGIC {
            return Err(damaged("the file is not a ledger copy"));
        }
        if head[4] != VERSION {
            let found = format!("copy {}", head[4]);
            let path = path.to_owned();
            return Err(StoreError::Newer { path, found });
        }
        if Digest::of(body).as_bytes() != &head[5..] {
            return Err(damaged("checksum mismatch"));
        }
        wire::decode(body).map_err(|e| StoreError::damaged(path, e))
    }
}
