//! Implements the API's [`Backend`] on a [`NodeState`]. The trait of each resource is
//! implemented in the file of that resource.

use super::{NodeState, node_metrics};
use async_trait::async_trait;
use hale_api::{Backend, Consistency, Feed, Problem, Readiness, Reply, Status};
use hale_model::access::Caller;
use hale_model::{HostName, NodeId};
use std::sync::Arc;
use std::time::Duration;

/// The API backend of this node.
#[derive(Clone)]
pub(crate) struct NodeBackend {
    pub(super) node: Arc<NodeState>,
    pub(super) may_forward: bool,
    /// The sender of the request, which every write has.
    pub(super) caller: Option<Caller>,
}

impl NodeBackend {
    /// Creates a backend. That for other nodes must not forward their requests again.
    pub(crate) fn new(node: &Arc<NodeState>, may_forward: bool) -> Arc<Self> {
        Arc::new(Self {
            node: Arc::clone(node),
            may_forward,
            caller: None,
        })
    }

    /// Returns the caller of a write.
    pub(super) fn caller(&self) -> Reply<&Caller> {
        let missing = || Problem::forbidden("a write must name its caller");
        self.caller.as_ref().ok_or_else(missing)
    }

    /// Returns the caller of a write, with the name that the request claims.
    pub(super) fn claiming(&self, by: &str) -> Reply<Caller> {
        Ok(self.caller()?.claiming(by))
    }

    /// Returns the node to which a request about a host is forwarded, or `None` for this host.
    pub(super) fn remote(&self, host: &HostName) -> Reply<Option<NodeId>> {
        match self.node.node_of(host)? {
            Some(_) if !self.may_forward => Err(Problem::not_found("host", host, "hale members")),
            node => Ok(node),
        }
    }

    /// Returns whether a read of the audit log is forwarded to a node that has the log.
    pub(super) fn forwards_audit(&self) -> bool {
        self.may_forward && !self.node.has_audit_log()
    }

    /// Refuses a forwarded request that would make this node query every host.
    pub(super) fn check_direct(&self) -> Reply<()> {
        let why = "a cluster summary cannot be requested through another node";
        match self.may_forward {
            true => Ok(()),
            false => Err(Problem::refused(why, "send the request to a node's API")),
        }
    }
}

#[async_trait]
impl Backend for NodeBackend {
    fn stall(&self) -> Option<String> {
        self.node.liveness.problem()
    }

    async fn readiness(&self) -> Readiness {
        self.node.readiness()
    }

    async fn status(&self, consistency: Consistency) -> Reply<Status> {
        self.node.status(consistency).await
    }

    fn feed(&self) -> Feed {
        self.node.feed.clone()
    }

    async fn metrics(&self) -> Vec<hale_api::metrics::Family> {
        node_metrics::families(&self.node).await
    }

    fn ledger_age(&self) -> Duration {
        self.node
            .consensus
            .age()
            .unwrap_or(Duration::from_secs(3600))
    }
}
