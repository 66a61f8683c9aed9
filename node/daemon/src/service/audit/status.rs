//! The audit log's part of the node's status and metrics.

use super::NodeState;
use hale_api::AuditStatus;
use hale_api::metrics::{Family, Kind};
use hale_consensus::{ChainStore, Ledger};

impl NodeState {
    pub(crate) fn audit_status(&self) -> AuditStatus {
        let (entries, cosigned) = self
            .consensus
            .read_stale(|l| (l.tip().entries, l.last_cosigned().map(|c| c.size)));
        AuditStatus {
            cosigned_entries: cosigned.unwrap_or(0),
            pruned_entries: self.chain.pruned(),
            conflict: self.consensus.checkpoint_conflict().is_some(),
            archives: self.audit.views(entries),
        }
    }

    /// Returns the problems of the audit log. They need an operator, but the node can still act.
    pub(crate) fn audit_problems(&self) -> Vec<String> {
        let mut problems = self
            .audit
            .problems(self.consensus.read_stale(Ledger::tip).entries);
        problems.extend(self.consensus.checkpoint_conflict().map(|conflict| {
            format!(
                "the audit log has forked: {}. Treat the voters as compromised, and move {} away \
                 once that is resolved",
                conflict.what,
                conflict.file.display()
            )
        }));
        let stalled = self.consensus.checkpoint_problem();
        problems.extend(stalled.map(|cause| format!("cannot cosign the audit log: {cause}")));
        problems.extend(self.witness_problems());
        problems
    }

    /// Only the leader submits checkpoints, so a former leader's failures are outdated.
    fn witness_problems(&self) -> Vec<String> {
        match self.consensus.group().leader == Some(self.key.node_id()) {
            true => self.witnesses.problems(),
            false => Vec::new(),
        }
    }
}

/// Adds the metrics of checkpoints and archives.
pub(crate) fn families(node: &NodeState, out: &mut Vec<Family>) {
    let status = node.audit_status();
    out.extend([
        Family::gauge(
            "hale_audit_cosigned_entries",
            "Audit log entries that the latest cosigned checkpoint covers.",
            status.cosigned_entries as f64,
        ),
        Family::gauge(
            "hale_audit_pruned_entries",
            "Audit log entries that this node has pruned.",
            status.pruned_entries as f64,
        ),
        Family::gauge(
            "hale_audit_checkpoint_conflict",
            "1 if this node has evidence that 2 checkpoints disagree.",
            f64::from(u8::from(status.conflict)),
        ),
        Family::gauge(
            "hale_audit_witnesses_failing",
            "Outside witnesses that did not cosign the last checkpoint; 0 unless this node leads.",
            node.witness_problems().len() as f64,
        ),
    ]);
    let by_archive = |name, help, value: fn(&hale_api::ArchiveView) -> Option<u64>| {
        let points = status
            .archives
            .iter()
            .filter_map(|view| Some((view, value(view)?)));
        points.fold(
            Family::new(Kind::Gauge, name, help),
            |family, (view, value)| {
                family.point([("destination", view.destination.as_str())], value as f64)
            },
        )
    };
    if status.archives.iter().any(|view| view.entries.is_some()) {
        out.extend([
            by_archive(
                "hale_audit_archive_up",
                "0 if this node's last upload to the archive failed, otherwise 1.",
                |view| view.entries.map(|_| u64::from(view.error.is_none())),
            ),
            by_archive(
                "hale_audit_archive_lag_entries",
                "Audit log entries not archived yet.",
                |view| view.lag_entries,
            ),
            by_archive(
                "hale_audit_archive_lag_seconds",
                "How long the oldest entry not archived yet has waited.",
                |view| view.lag_seconds,
            ),
        ]);
    }
}
