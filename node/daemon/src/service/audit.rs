//! Serves the audit log. A node outside the Raft group has no copy of it, and forwards.

mod checkpoints;
mod download;
mod entries;
mod files;
mod incidents;
mod status;

pub(super) use download::Pieces;
pub(super) use incidents::recorded_row;
pub(super) use status::families;

use super::NodeState;
use crate::cluster::remote::Request;
use hale_api::{Code, Problem};
use hale_audit::AuditError;
use hale_audit::archive::History;
use hale_audit::log::Segments;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// Converts an error of the log or an archive.
pub(super) fn problem(error: AuditError) -> Problem {
    let (code, next) = match &error {
        AuditError::UnknownIncident(_) => (Code::NotFound, "hale incidents --state all"),
        AuditError::ProofTooLarge { .. } => (Code::Refused, "hale audit export --incident ID"),
        AuditError::Pruned(_) | AuditError::Archive(_) => (
            Code::Unavailable,
            "check the archive with `hale audit archive check`",
        ),
        AuditError::TooShort { .. } => (Code::Unavailable, "retry"),
        _ => (Code::Internal, "hale audit verify"),
    };
    Problem::new(code, error.to_string(), next)
}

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

    /// Returns whether this node's audit log is current.
    pub(crate) fn has_audit_log(&self) -> bool {
        self.consensus.is_raft_member() || self.cluster.is_none()
    }

    /// Runs blocking work on the log.
    async fn read_log<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &Segments, &mut History<'_>) -> Result<T, AuditError> + Send + 'static,
    ) -> Result<T, Problem> {
        let (node, log) = (Arc::clone(self), self.segments()?);
        let read = move || work(&node, &log, &mut History::new(&log, &node.audit.archives));
        let result = tokio::task::spawn_blocking(read).await;
        result
            .map_err(|_| Problem::internal("reading the audit log failed"))?
            .map_err(problem)
    }

    /// Gets JSON of any size from the Raft group.
    pub(crate) async fn get_from_group<T: DeserializeOwned>(
        &self,
        path: String,
    ) -> Result<T, Problem> {
        let (mut pieces, mut body) = (self.stream_from_group(Request::get(path)).await?, vec![]);
        while let Some(piece) = pieces.recv().await {
            body.append(&mut piece?);
        }
        serde_json::from_slice(&body)
            .map_err(|e| Problem::internal(format!("cannot decode another node's response: {e}")))
    }
}
