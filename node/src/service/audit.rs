//! Reads, verifies and exports the audit log.

use super::NodeState;
use hale_api::{ChainProblem, Consistency, EntryPage, EntryQuery, Problem, Verification};
use hale_audit::checkpoint::Checkpoint;
use hale_audit::log::Segments;
use hale_audit::verify::{Trust, Verifier};
use hale_audit::{AuditError, export};
use hale_consensus::{ChainStore, Ledger};
use hale_model::chain::Entry;
use hale_model::{IncidentId, Keypair};
use serde_json::Value;
use std::ops::Range;
use std::sync::Arc;

/// Number of audit entries scanned for one filtered page.
pub(super) const MAX_SCAN_ENTRIES: u64 = 2048;

impl NodeState {
    /// Returns the audit log's segments. Hold them for one request only.
    pub(crate) fn segments(&self) -> Result<Arc<Segments>, Problem> {
        self.chain.segments().map_err(|e| {
            Problem::unavailable(
                format!("cannot read the audit log: {e}"),
                "retry, or check `hale status`",
            )
        })
    }

    /// Returns the audit entries that exist in `range`, from the local log or from the Raft group.
    pub(crate) async fn audit_entries(&self, range: Range<u64>) -> Result<Vec<Entry>, Problem> {
        let damaged = |e: String| Problem::new(hale_api::Code::Internal, e, "hale audit verify");
        if self.consensus.is_raft_member() || self.cluster.is_none() {
            let read: Result<Vec<Entry>, _> = self.segments()?.read(range).collect();
            return read.map_err(|e| damaged(e.to_string()));
        }
        let fetched = self.consensus.fetch_entries(range).await;
        fetched.map_err(|e| Problem::unavailable(e.to_string(), "hale voters"))
    }

    pub(crate) async fn entries(&self, query: EntryQuery) -> Result<EntryPage, Problem> {
        if query.consistency == Consistency::Linearizable {
            self.consensus.read(|_| ()).await.map_err(Problem::from)?;
        }
        let total = match self.consensus.is_raft_member() || self.cluster.is_none() {
            true => self.chain.len(),
            false => self.consensus.read_stale(Ledger::tip).entries,
        };
        let limit = query.limit as u64;
        let filtered = query.kind.is_some() || query.incident.is_some();
        let from = query.from.unwrap_or_else(|| {
            total.saturating_sub(if filtered { MAX_SCAN_ENTRIES } else { limit })
        });
        let mut page = EntryPage {
            entries: Vec::new(),
            next: None,
            total,
        };
        let end = if filtered {
            from.saturating_add(MAX_SCAN_ENTRIES)
        } else {
            from.saturating_add(limit)
        };
        let mut at = from;
        for entry in self.audit_entries(from..end.min(total)).await? {
            at = entry.index + 1;
            if matches_query(&entry, &query) {
                page.entries.push(entry);
            }
            if page.entries.len() as u64 >= limit && query.from.is_some() {
                break;
            }
        }
        // Without `from`, keep the newest entries.
        let surplus = page.entries.len().saturating_sub(query.limit);
        page.entries.drain(..surplus);
        page.next = (at < total).then_some(at);
        Ok(page)
    }
}

fn matches_query(entry: &Entry, query: &EntryQuery) -> bool {
    let of_incident = |id: &IncidentId| {
        let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
        ["incident_id", "incident"]
            .iter()
            .any(|k| body[k].as_str() == Some(id.as_str()))
    };
    query.kind.is_none_or(|k| k == entry.kind) && query.incident.as_ref().is_none_or(of_incident)
}

/// Verifies every hash link, signature and grant in the audit log.
///
/// # Errors
/// Fails if the log cannot be read.
pub(crate) fn verify(chain: &Segments) -> Result<Verification, AuditError> {
    let (frontier, tip) = chain.state();
    let mut verifier = Verifier::new(Trust::FirstEnrolment);
    let mut unreadable = None;
    for entry in chain.read(0..frontier.size()) {
        match entry {
            Ok(entry) => verifier.entry(&entry),
            Err(e) => {
                unreadable = Some(e);
                break;
            }
        }
    }
    let report = verifier.finish();
    let mut problems: Vec<ChainProblem> = report
        .faults
        .iter()
        .map(|f| ChainProblem {
            index: f.place.entry,
            what: f.what.clone(),
        })
        .collect();
    if let Some(e) = unreadable {
        problems.push(ChainProblem {
            index: Some(report.entries),
            what: e.to_string(),
        });
    } else if report.root != frontier.root() || report.tip != tip {
        let what = "the entries do not match the stored Merkle root".into();
        problems.push(ChainProblem { index: None, what });
    }
    let broken = report
        .faults
        .iter()
        .filter(|f| f.check == hale_audit::verify::Check::Chain)
        .count();
    Ok(Verification {
        valid: problems.is_empty() && report.fault_count == 0,
        entries: report.entries,
        chain: report.entries.saturating_sub(broken as u64),
        signatures: report.signatures,
        tip: report.tip,
        root: report.root,
        problems,
    })
}

/// Returns the audit log as export lines, up to a checkpoint signed now.
pub(crate) fn export_lines(
    chain: &Segments,
    key: &Keypair,
) -> impl Iterator<Item = Result<String, AuditError>> + use<> {
    let (frontier, tip) = chain.state();
    let checkpoint = Checkpoint::sign(&frontier, tip, key);
    export::lines(chain.read(0..frontier.size()), &checkpoint)
}
