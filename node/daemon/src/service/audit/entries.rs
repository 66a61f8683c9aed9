//! Pages of the audit log, and statistics over it.

use super::NodeState;
use hale_api::{Consistency, EntryPage, EntryQuery, EntryView, Problem, Reply, StatsQuery};
use hale_audit::AuditError;
use hale_audit::log::{Filter, Order, Segments};
use hale_audit::stats;
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use hale_model::stats::Stats;
use serde_json::json;
use std::sync::Arc;

/// Returns the indexes of a page, and the first index of the next.
fn page(
    log: &Segments,
    query: &EntryQuery,
    total: u64,
) -> Result<(Vec<u64>, Option<u64>), AuditError> {
    let limit = query.limit as u64;
    if query.filter.is_empty() {
        let first = query.from.unwrap_or(total.saturating_sub(limit));
        let end = first.saturating_add(limit).min(total);
        return Ok(((first..end).collect(), (end < total).then_some(end)));
    }
    let Some(from) = query.from else {
        let mut newest = log.search(&query.filter, 0..total, Order::NewestFirst, query.limit)?;
        newest.reverse();
        return Ok((newest, None));
    };
    let with_next = query.limit.saturating_add(1);
    let mut found = log.search(&query.filter, from..total, Order::OldestFirst, with_next)?;
    let next = found.get(query.limit).copied();
    found.truncate(query.limit);
    Ok((found, next))
}

impl NodeState {
    pub(crate) async fn entries(self: &Arc<Self>, query: EntryQuery) -> Reply<EntryPage> {
        self.ledger(query.consistency, |_| ()).await?;
        self.read_log(move |node, log, history| {
            let total = log.len();
            let (indexes, next) = page(log, &query, total.min(query.before.unwrap_or(total)))?;
            let entries = indexes
                .into_iter()
                .map(|index| history.get(index).map(|e| node.view(&e)));
            Ok(EntryPage {
                entries: entries.collect::<Result<_, _>>()?,
                next,
                total,
            })
        })
        .await
    }

    pub(crate) async fn entry(
        self: &Arc<Self>,
        index: u64,
        consistency: Consistency,
    ) -> Reply<EntryView> {
        let query = EntryQuery {
            from: Some(index),
            before: None,
            limit: 1,
            filter: Filter::default(),
            consistency,
        };
        let missing =
            || Problem::not_found("entry", index, "`hale audit tail` shows the latest entries");
        self.entries(query).await?.entries.pop().ok_or_else(missing)
    }

    /// Returns an entry's view. A record that is locked in S3 shows where.
    fn view(&self, entry: &Entry) -> EntryView {
        let mut view = EntryView::from(entry);
        let lock = self.consensus.read_stale(|ledger| {
            let receipts = ledger
                .archives()
                .filter_map(|archive| ledger.receipt(archive, entry.index));
            let receipt = receipts.max_by_key(|receipt| receipt.retain_until)?;
            Some(json!({
                "mode": "COMPLIANCE",
                "retain_until": receipt.retain_until?,
                "destination": receipt.destination,
                "key": receipt.key,
                "version_id": receipt.version_id,
            }))
        });
        let metadata = view
            .body
            .get_mut("audit_metadata")
            .and_then(|m| m.as_object_mut());
        if let (EntryKind::Record, Some(metadata), Some(lock)) = (entry.kind, metadata, lock) {
            metadata.insert("s3_object_lock".into(), lock);
        }
        view
    }

    pub(crate) async fn stats(self: &Arc<Self>, query: StatsQuery) -> Reply<Stats> {
        // An outage in the range may repeat one before it.
        let since = query
            .filter
            .from
            .map(|from| from.minus(stats::REPEAT_PERIOD));
        let (histories, silent) = self.histories(since.unwrap_or_default()).await;
        let settled = self.settled_incidents();
        self.read_log(move |_, log, history| {
            let (service, playbook) = (
                query.service.map(String::from),
                query.playbook.map(String::from),
            );
            let mut collector = stats::Collector::new(query.period, service, playbook);
            let filter = Filter {
                kinds: stats::KINDS.into(),
                ..query.filter
            };
            for index in log.select(&filter, log.len())? {
                collector.add(&history.get(index)?);
            }
            collector.settle(settled);
            collector.add_histories(&histories, &filter);
            Ok(Stats {
                silent,
                ..collector.finish(filter.from, filter.until)
            })
        })
        .await
    }
}
