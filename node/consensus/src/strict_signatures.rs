//! The leader's check of forwarded signatures. The state machine verifies in batches, which also
//! accepts some signatures that an auditor's OpenSSL rejects. Only their signer can make those, so
//! they are stopped before they reach the log.

use crate::proposer::MAX_INLINE_SIGNATURES;
use crate::types::Batch;
use hale_model::ledger::{Command, Signed};
use tokio::task::JoinSet;

/// The number of threads that share a batch. The write waits for them.
const THREADS: usize = 2;

/// Returns whether the state machine and OpenSSL agree on every signature in a batch.
pub(crate) async fn agree(batch: &Batch) -> bool {
    let agrees = |entry: &Signed| entry.verify_strictly().is_ok() || entry.verify().is_err();
    let entries: Vec<&Signed> = batch.0.iter().filter_map(Command::entry).collect();
    if entries.len() <= MAX_INLINE_SIGNATURES {
        return entries.into_iter().all(agrees);
    }
    let mut checks = JoinSet::new();
    for part in entries.chunks(entries.len().div_ceil(THREADS)) {
        let part: Vec<Signed> = part.iter().copied().cloned().collect();
        checks.spawn_blocking(move || part.iter().all(agrees));
    }
    while let Some(result) = checks.join_next().await {
        if !result.unwrap_or(false) {
            return false;
        }
    }
    true
}
