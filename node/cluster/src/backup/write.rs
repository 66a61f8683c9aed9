//! Writes a backup in chunks, at the pace of its consumer.

use super::signed_bytes;
use super::{
    END, ENTRY, HEADER, Header, MAGIC, PRUNED, STATE, STATE_CHUNK_BYTES, VERSION, WriteError,
};
use hale_audit::AuditError;
use hale_audit::log::Segments;
use hale_consensus::Copy;
use hale_model::{Hasher, HostName, Keypair, Timestamp};

/// Output is buffered up to this size.
const CHUNK_BYTES: usize = 256 << 10;

/// Writes a backup of `copy` and of the audit log up to its head, passing each chunk to `take`.
///
/// # Errors
/// Fails if the audit log cannot be read or `take` returns false.
pub fn write(
    copy: &Copy,
    chain: &Segments,
    cluster: u64,
    (key, host): (&Keypair, &HostName),
    at: Timestamp,
    take: impl FnMut(Vec<u8>) -> bool,
) -> Result<(), WriteError> {
    let tip = copy.ledger()?.tip();
    if chain.len() < tip.entries {
        return Err(WriteError::Behind {
            have: chain.len(),
            wanted: tip.entries,
        });
    }
    let header = Header {
        cluster: format!("{cluster:016x}"),
        node: key.node_id(),
        host: host.clone(),
        release: env!("CARGO_PKG_VERSION").into(),
        at,
        applied: copy.applied,
        state_bytes: copy.state.len() as u64,
        group: copy.group.clone(),
        entries: tip.entries,
        tip: tip.hash,
    };
    let header = serde_json::to_vec(&header).map_err(WriteError::Header)?;
    let mut writer = ChunkWriter {
        hasher: Hasher::default(),
        buffer: Vec::with_capacity(CHUNK_BYTES * 2),
        take,
    };
    writer.put(&MAGIC)?;
    writer.put(&[VERSION])?;
    writer.frame(HEADER, &header)?;
    for chunk in copy.state.chunks(STATE_CHUNK_BYTES) {
        writer.frame(STATE, chunk)?;
    }
    let mut next = 0;
    while let Some(summary) = chain.pruned_summary(next)? {
        next = summary.range().end;
        if next > tip.entries {
            return Err(AuditError::Pruned(next).into());
        }
        writer.frame(PRUNED, &summary.to_bytes())?;
    }
    for entry in chain.read(next..tip.entries) {
        writer.frame(ENTRY, &entry?.to_bytes())?;
    }
    writer.end(key)
}

struct ChunkWriter<F> {
    hasher: Hasher,
    buffer: Vec<u8>,
    take: F,
}

impl<F: FnMut(Vec<u8>) -> bool> ChunkWriter<F> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), WriteError> {
        self.hasher.update(bytes);
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= CHUNK_BYTES {
            return self.flush();
        }
        Ok(())
    }

    fn frame(&mut self, kind: u8, payload: &[u8]) -> Result<(), WriteError> {
        self.put(&[kind])?;
        self.put(&(payload.len() as u32).to_be_bytes())?;
        self.put(payload)
    }

    fn end(mut self, key: &Keypair) -> Result<(), WriteError> {
        let digest = std::mem::take(&mut self.hasher).finish();
        let signature = key.sign(&signed_bytes(&digest));
        let end = [&digest.as_bytes()[..], signature.as_bytes()].concat();
        self.frame(END, &end)?;
        self.flush()
    }

    fn flush(&mut self) -> Result<(), WriteError> {
        // A transport frame holds 16 MiB, enough for a full buffer plus one entry.
        let chunk = std::mem::replace(&mut self.buffer, Vec::with_capacity(CHUNK_BYTES * 2));
        if chunk.is_empty() || (self.take)(chunk) {
            return Ok(());
        }
        Err(WriteError::Disconnected)
    }
}
