//! Serves requests that cost this node more than the requester: the whole ledger state and ranges
//! of the audit log. Reading and encoding run off the threads that handle heartbeats. Concurrency
//! is limited per peer, so a flooding peer delays only itself.

use crate::chain_store::ChainStore;
use crate::context::Context;
use crate::network::{MAX_FRAME_BYTES, Reply};
use hale_model::NodeId;
use hale_model::chain::Entry;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;

/// Limits of one response, in entries and in bytes.
pub(crate) const MAX_ENTRIES: u64 = 512;
const MAX_ENTRIES_BYTES: usize = MAX_FRAME_BYTES / 2;
/// Entries read at a time, until the response is full.
const READ_BATCH_ENTRIES: u64 = 64;
/// Concurrent range reads per peer; further requests wait.
const MAX_READS: usize = 2;
/// Concurrent follow requests per peer. A follower sends one at a time, but abandoned ones may
/// linger. Further requests are rejected, because each is a separate long poll.
const MAX_FOLLOWS: usize = 4;
/// The longest poll that a node outside the group may request.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// Per-peer concurrency limits. Idle peers are dropped.
#[derive(Default)]
pub(crate) struct PeerLimits {
    follows: Mutex<BTreeMap<NodeId, Arc<Semaphore>>>,
    reads: Mutex<BTreeMap<NodeId, Arc<Semaphore>>>,
}

fn semaphore_for(
    all: &Mutex<BTreeMap<NodeId, Arc<Semaphore>>>,
    node: NodeId,
    permits: usize,
) -> Arc<Semaphore> {
    let mut all = lock(all);
    all.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
    let semaphore = all
        .entry(node)
        .or_insert_with(|| Arc::new(Semaphore::new(permits)));
    Arc::clone(semaphore)
}

impl PeerLimits {
    fn follow(&self, node: NodeId) -> Option<OwnedSemaphorePermit> {
        let semaphore = semaphore_for(&self.follows, node, MAX_FOLLOWS);
        semaphore.try_acquire_owned().ok()
    }

    async fn read(&self, node: NodeId) -> Option<OwnedSemaphorePermit> {
        let semaphore = semaphore_for(&self.reads, node, MAX_READS);
        semaphore.acquire_owned().await.ok()
    }
}

impl Context {
    /// Serves a follow request from a node outside the group.
    pub(crate) async fn serve_follow(
        &self,
        to: NodeId,
        after: u64,
        wait_ms: u32,
        takes_delta: bool,
    ) -> Reply {
        let Some(_permit) = self.peer_limits.follow(to) else {
            self.counters.refused.fetch_add(1, Ordering::Relaxed);
            return Reply::Unable("refused: too many concurrent follow requests".into());
        };
        let wait = Duration::from_millis(u64::from(wait_ms)).min(MAX_WAIT);
        match self
            .follower_update(after, wait, takes_delta.then_some(to))
            .await
        {
            Ok(Some(update)) => Reply::of_update(update),
            Ok(None) => Reply::Group(self.group()),
            Err(e) => Reply::Unable(e.to_string()),
        }
    }

    /// Serves a range of the audit log.
    pub(crate) async fn serve_entries(&self, to: NodeId, first: u64, end: u64) -> Reply {
        let _permit = self.peer_limits.read(to).await;
        let chain = Arc::clone(&self.chain);
        let read = spawn_blocking(move || match chain.pruned_summary(first)? {
            Some(summary) => Ok(Reply::Pruned(summary.to_bytes())),
            None => read_range(chain.as_ref(), first, end).map(Reply::Entries),
        });
        match read.await {
            Ok(Ok(reply)) => reply,
            Ok(Err(e)) => Reply::Unable(e.to_string()),
            Err(e) => Reply::Unable(e.to_string()),
        }
    }
}

fn read_range(chain: &dyn ChainStore, first: u64, end: u64) -> std::io::Result<Vec<Vec<u8>>> {
    let end = end.min(first.saturating_add(MAX_ENTRIES));
    let (mut out, mut bytes, mut next) = (vec![], 0, first);
    while next < end {
        let until = end.min(next.saturating_add(READ_BATCH_ENTRIES));
        let entries = chain.read(next..until)?;
        let is_end = entries.len() < (until - next) as usize;
        for entry in entries.iter().map(Entry::to_bytes) {
            bytes += entry.len();
            if bytes > MAX_ENTRIES_BYTES && !out.is_empty() {
                return Ok(out);
            }
            out.push(entry);
        }
        if is_end {
            break;
        }
        next = until;
    }
    Ok(out)
}
