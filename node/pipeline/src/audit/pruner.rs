//! Summarizes and indexes sealed segments, and prunes those that are old and archived.

use super::{AuditLog, lock};
use hale_audit::AuditError;
use hale_audit::archive::History;
use hale_audit::log::{Filter, Order, Segments};
use hale_consensus::ChainStore;
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;

const SUMMARY_INTERVAL: Duration = Duration::from_secs(8);
/// Pruning runs once per `prune_after`, within these limits.
const MIN_PRUNE_INTERVAL: Duration = Duration::from_secs(5);
const MAX_PRUNE_INTERVAL: Duration = Duration::from_secs(3600);

/// Writes the summaries and the index of new segments, until it is aborted.
pub(super) async fn summarize(audit: Arc<AuditLog>) {
    let mut summarized = 0;
    loop {
        let entries = audit.chain.len();
        if std::mem::replace(&mut summarized, entries) != entries
            && let Err(error) = audit.with_log(|_, log| log.summarize()).await
        {
            tracing::warn!(error, "failed to summarize the audit log");
        }
        hale_support::next_tick(SUMMARY_INTERVAL).await;
    }
}

/// Prunes entries older than `age`, until it is aborted.
pub(super) async fn run(audit: Arc<AuditLog>, age: Duration) {
    loop {
        tokio::time::sleep(age.clamp(MIN_PRUNE_INTERVAL, MAX_PRUNE_INTERVAL)).await;
        let error = audit
            .with_log(move |audit, log| prune(audit, log, age))
            .await
            .err();
        let earlier = std::mem::replace(&mut *lock(&audit.prune_error), error.clone());
        if let Some(error) = error.filter(|_| earlier.is_none()) {
            tracing::warn!(error, "failed to prune the audit log; will retry");
        }
    }
}

fn prune(audit: &AuditLog, log: &Segments, age: Duration) -> Result<(), AuditError> {
    let archived = audit
        .progress
        .iter()
        .map(|progress| lock(progress).archived())
        .min();
    let archived = archived.unwrap_or(0).min(log.len());
    if archived <= log.pruned() && log.oldest_sealed().is_none() {
        return Ok(());
    }
    let recent = Filter {
        from: Some(now().minus(age)),
        ..Filter::default()
    };
    let first_recent = log.search(&recent, 0..archived, Order::OldestFirst, 1)?;
    let end = first_recent.first().copied().unwrap_or(archived);
    // A quiet log could take years to fill a segment.
    if log.oldest_sealed().is_none() && log.pruned() < end {
        log.seal()?;
    }
    let mut history = History::new(log, &audit.archives);
    while history.prune_oldest(end)? {
        tracing::info!(
            entries = log.pruned(),
            "pruned archived entries from the local audit log"
        );
    }
    Ok(())
}
