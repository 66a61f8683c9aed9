//! A file of numbered blocks, each of which can be read and checked on its own.
//!
//! ```text
//! file  "\xffHALEQX\x01" slot… block…
//! slot  start(8) len(8) sum(8)
//! ```
//!
//! `sum` covers the file's identity, the block's number and its bytes. The identity is not stored:
//! the reader supplies it, so no block of a file that was built for something else is accepted.

use crate::log::format::{Fields, sum};
use hale_model::Digest;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

const MAGIC: [u8; 8] = *b"\xffHALEQX\x01";
const SLOT_BYTES: u64 = 24;

fn checksum(identity: &Digest, number: u64, block: &[u8]) -> [u8; 8] {
    sum(&[&MAGIC, identity.as_bytes(), &number.to_be_bytes(), block])
}

/// Returns the offset of a block's slot.
fn slot_at(number: u64) -> u64 {
    MAGIC.len() as u64 + number * SLOT_BYTES
}

/// Encodes a file.
pub(super) fn encode(identity: &Digest, blocks: Vec<Vec<u8>>) -> Vec<u8> {
    let (mut out, mut start) = (MAGIC.to_vec(), slot_at(blocks.len() as u64));
    for (number, block) in (0..).zip(&blocks) {
        let len = block.len() as u64;
        out.extend(start.to_be_bytes());
        out.extend(len.to_be_bytes());
        out.extend(checksum(identity, number, block));
        start += len;
    }
    out.reserve_exact(start as usize - out.len());
    blocks.into_iter().for_each(|block| out.extend(block));
    out
}

/// An encoded file.
pub(super) enum Blocks {
    /// On disk, with its size.
    Stored(File, u64),
    /// In memory, so that a search does not depend on a successful write.
    Built(Vec<u8>),
}

impl Blocks {
    pub(super) fn open(path: &Path) -> Option<Self> {
        let file = File::open(path).ok()?;
        let size = file.metadata().ok()?.len();
        Some(Self::Stored(file, size))
    }

    /// Returns a block, or `None` if it is unreadable, damaged or of another identity.
    pub(super) fn get(&self, identity: &Digest, number: u64) -> Option<Vec<u8>> {
        let slot = self.bytes(slot_at(number), SLOT_BYTES)?;
        let mut fields = Fields(&slot);
        let block = self.bytes(fields.number(8)?, fields.number(8)?)?;
        (fields.0 == checksum(identity, number, &block)).then_some(block)
    }

    fn bytes(&self, start: u64, len: u64) -> Option<Vec<u8>> {
        let end = start.checked_add(len)?;
        match self {
            Self::Built(bytes) => bytes.get(start as usize..end as usize).map(<[u8]>::to_vec),
            Self::Stored(_, size) if end > *size => None,
            Self::Stored(file, _) => {
                let mut bytes = vec![0; len as usize];
                file.read_exact_at(&mut bytes, start).ok()?;
                Some(bytes)
            }
        }
    }
}
