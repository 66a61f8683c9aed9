//! The snapshot file: `"HSNP" version(1) sha256(32) meta-length(4) meta state`. It is sent to nodes
//! that need entries which were purged.

use super::{StoreError, read_file, write_file};
use crate::types::SnapshotMeta;
use hale_model::{Digest, wire};
use std::io;
use std::path::{Path, PathBuf};

const MAGIC: [u8; 4] = *b"HSNP";
const VERSION: u8 = 1;
pub(crate) const HEADER_BYTES: usize = 4 + 1 + 32;

/// The file that holds the newest snapshot.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotFile(PathBuf);

impl SnapshotFile {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self(path)
    }

    /// Atomically replaces the snapshot.
    pub(crate) fn write(&self, meta: &SnapshotMeta, state: &[u8]) -> io::Result<()> {
        write_file(&self.0, &bytes(meta, state)?)
    }

    /// Reads the snapshot, if there is one.
    pub(crate) fn read(&self) -> Result<Option<(SnapshotMeta, Vec<u8>)>, StoreError> {
        read_file(&self.0)?.map(|b| parse(&self.0, &b)).transpose()
    }
}

/// Encodes a snapshot file.
pub(crate) fn bytes(meta: &SnapshotMeta, state: &[u8]) -> io::Result<Vec<u8>> {
    let meta = wire::encode(meta).map_err(io::Error::other)?;
    let len = (meta.len() as u32).to_be_bytes();
    let sum = Digest::of_parts(&[&len, &meta, state]);
    Ok([&MAGIC[..], &[VERSION], sum.as_bytes(), &len, &meta, state].concat())
}

/// Decodes a snapshot file.
pub(crate) fn parse(path: &Path, bytes: &[u8]) -> Result<(SnapshotMeta, Vec<u8>), StoreError> {
    let short = || StoreError::damaged(path, "the file is truncated");
    let (head, rest) = bytes.split_at_checked(HEADER_BYTES).ok_or_else(short)?;
    if head[..4] != MAGIC {
        return Err(StoreError::damaged(path, "the file is not a snapshot"));
    }
    if head[4] != VERSION {
        let found = format!("snapshot {}", head[4]);
        return Err(StoreError::Newer {
            path: path.to_owned(),
            found,
        });
    }
    if Digest::of(rest).as_bytes() != &head[5..] {
        return Err(StoreError::damaged(path, "checksum mismatch"));
    }
    let (len, rest) = rest.split_first_chunk::<4>().ok_or_else(short)?;
    let len = u32::from_be_bytes(*len) as usize;
    let (meta, state) = rest.split_at_checked(len).ok_or_else(short)?;
    let meta = wire::decode(meta).map_err(|e| StoreError::damaged(path, e))?;
    Ok((meta, state.to_vec()))
}
