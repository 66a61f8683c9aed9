//! Finds a run that held a scope while this node had lost its lease on it.

use super::Context;
use hale_executor::actor::InterventionQuery;
use hale_model::ExecutionId;
use hale_model::ledger::{EntryKind, Scope};
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;

/// The number of audit entries that are read at a time.
const PAGE_ENTRIES: u64 = 256;
/// The ledger counts an entry a moment before it can be read.
const MAX_ATTEMPTS: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Deserialize)]
struct Intent {
    plan: Plan,
}

#[derive(Deserialize)]
struct Plan {
    execution: ExecutionId,
    scope: Scope,
}

impl Context {
    /// Returns a run of another node that was granted the scope after the lost lease. The ledger
    /// forgets closed leases, so this reads their intents from the audit log.
    pub(super) async fn intervention(
        self: Arc<Self>,
        query: InterventionQuery,
    ) -> Result<Option<ExecutionId>, String> {
        let end = self.read_ledger(|ledger| ledger.tip().entries).await?;
        let mut attempts = 1;
        loop {
            let (this, query) = (Arc::clone(&self), query.clone());
            let search = tokio::task::spawn_blocking(move || this.search_intents(&query, end));
            match search.await.map_err(|e| e.to_string())? {
                Err(_) if attempts < MAX_ATTEMPTS => tokio::time::sleep(RETRY_DELAY).await,
                found => return found.map_err(|e| e.to_string()),
            }
            attempts += 1;
        }
    }

    fn search_intents(
        &self,
        query: &InterventionQuery,
        mut end: u64,
    ) -> std::io::Result<Option<ExecutionId>> {
        let consensus = &self.deps.consensus;
        while end > 0 {
            let start = end.saturating_sub(PAGE_ENTRIES);
            let page = consensus.entries(start..end)?;
            if page.len() as u64 != end - start {
                break;
            }
            for entry in page.iter().rev().filter(|e| e.kind == EntryKind::Intent) {
                if entry.fence == query.since {
                    return Ok(None);
                }
                let Intent { plan } = serde_json::from_slice(&entry.body)?;
                if entry.signer != consensus.node() && plan.scope.conflicts(&query.scope) {
                    return Ok(Some(plan.execution));
                }
            }
            end = start;
        }
        Err(std::io::Error::other(
            "this node does not store that part of the audit log",
        ))
    }
}
