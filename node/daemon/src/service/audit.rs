//! Serves the audit log. A node outside the Raft group has no copy of it, and forwards.

mod checkpoints;
mod download;
mod entries;
mod files;
mod incidents;
mod status;

pub(super) use incidents::recorded_row;
pub(super) use status::families;

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::AuditBackend;
use hale_api::{
    CheckpointView, Code, Consistency, EntryPage, EntryQuery, EntryView, IncidentQuery,
    IncidentView, Incidents, Pieces, Problem, Reply, ReportQuery, StatsQuery, TrustView,
    Verification, filter_query,
};
use hale_audit::AuditError;
use hale_audit::archive::History;
use hale_audit::log::{Filter, Segments};
use hale_model::IncidentId;
use hale_model::stats::Stats;
use hale_support::text::percent_encode;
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

#[async_trait]
impl AuditBackend for NodeBackend {
    async fn recorded_incidents(&self, query: IncidentQuery) -> Reply<Incidents> {
        let path = format!("/v1/audit/incidents?{}", query.to_query_string());
        match self.forwards_audit() {
            true => self.node.get_from_group(path).await,
            false => self.node.recorded_incidents(query).await,
        }
    }

    async fn recorded_incident(&self, id: IncidentId) -> Reply<IncidentView> {
        let path = format!("/v1/audit/incidents/{id}");
        match self.forwards_audit() {
            true => self.node.get_from_group(path).await,
            false => self.node.recorded_incident(id).await,
        }
    }

    async fn entries(&self, query: EntryQuery) -> Reply<EntryPage> {
        match self.forwards_audit() {
            true => self.node.get_from_group(query.path()).await,
            false => self.node.entries(query).await,
        }
    }

    async fn entry(&self, index: u64, consistency: Consistency) -> Reply<EntryView> {
        let query = if consistency == Consistency::Stale {
            "?consistency=stale"
        } else {
            ""
        };
        let path = format!("/v1/audit/entries/{index}{query}");
        match self.forwards_audit() {
            true => self.node.get_from_group(path).await,
            false => self.node.entry(index, consistency).await,
        }
    }

    async fn export(&self, filter: Filter) -> Reply<Pieces> {
        let path = format!("/v1/audit/export?{}", filter_query(&filter));
        match self.forwards_audit() {
            true => self.node.stream_from_group(path).await,
            false => self.node.export(filter).await,
        }
    }

    async fn verify(&self) -> Reply<Verification> {
        match self.forwards_audit() {
            true => self.node.get_from_group("/v1/audit/verify".into()).await,
            false => self.node.verify().await,
        }
    }

    async fn checkpoint(&self, consistency: Consistency) -> Reply<CheckpointView> {
        Ok(self.node.latest(consistency).await?.0)
    }

    async fn trust(&self) -> Reply<TrustView> {
        self.node.trust().await
    }

    async fn proof(&self, id: IncidentId) -> Reply<Pieces> {
        let path = format!("/v1/incidents/{}/proof", percent_encode(id.as_str()));
        match self.forwards_audit() {
            true => self.node.stream_from_group(path).await,
            false => self.node.proof(id).await,
        }
    }

    async fn report(&self, query: ReportQuery) -> Reply<Pieces> {
        match self.forwards_audit() {
            true => self.node.stream_from_group(query.path()).await,
            false => self.node.report(query).await,
        }
    }

    async fn stats(&self, query: StatsQuery) -> Reply<Stats> {
        match self.forwards_audit() {
            true => self.node.get_from_group(query.path()).await,
            false => self.node.stats(query).await,
        }
    }
}

impl NodeState {
    /// Returns the audit log's segments. Hold them for one request only.
    pub(crate) fn segments(&self) -> Reply<Arc<Segments>> {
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
    ) -> Reply<T> {
        let (node, log) = (Arc::clone(self), self.segments()?);
        let read = move || work(&node, &log, &mut History::new(&log, &node.audit.archives));
        let result = tokio::task::spawn_blocking(read).await;
        result
            .map_err(|_| Problem::internal("reading the audit log failed"))?
            .map_err(problem)
    }

    /// Gets JSON of any size from the Raft group.
    pub(crate) async fn get_from_group<T: DeserializeOwned>(&self, path: String) -> Reply<T> {
        let (mut pieces, mut body) = (self.stream_from_group(path).await?, vec![]);
        while let Some(piece) = pieces.recv().await {
            body.append(&mut piece?);
        }
        serde_json::from_slice(&body)
            .map_err(|e| Problem::internal(format!("cannot decode another node's response: {e}")))
    }
}
