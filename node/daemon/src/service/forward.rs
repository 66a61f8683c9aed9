//! Forwards requests to the node of the host concerned, to all nodes, or to the Raft group if this
//! node does not store the audit log. A request is forwarded at most once.

use super::cluster::standalone_error;
use super::{NodeState, timed_out};
use hale_api::{ExecutionView, Gathered, HostView, Pieces, Problem, Reply};
use hale_cluster::remote::{Request, Response};
use hale_consensus::Ledger;
use hale_model::{HostName, NodeId, Reading};
use hale_support::text::percent_encode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::future::Future;
use std::time::Duration;

/// Timeout for a request to one host.
const HOST_TIMEOUT: Duration = Duration::from_secs(5);

impl NodeState {
    /// Returns the node of another host, or `None` for this host.
    pub(crate) fn node_of(&self, host: &HostName) -> Reply<Option<NodeId>> {
        if *host == self.host {
            return Ok(None);
        }
        let of_host = |l: &Ledger| l.roster().find(|(_, h)| *h == host).map(|(n, _)| *n);
        let node = self.consensus.read_stale(of_host);
        node.map(Some)
            .ok_or_else(|| Problem::not_found("host", host, "hale members"))
    }

    /// Sends a request to another node and decodes the response.
    pub(crate) async fn call_node<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: Request,
    ) -> Reply<T> {
        self.call_node_within(node, request, HOST_TIMEOUT).await
    }

    /// Sends a request that may take longer than a read.
    pub(crate) async fn call_node_within<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: Request,
        timeout: Duration,
    ) -> Reply<T> {
        let cluster = self.cluster.as_ref().ok_or_else(standalone_error)?;
        cluster.call_node(node, &request, timeout).await?.read()
    }

    /// Tries each other member of the Raft group until one responds.
    pub(crate) async fn try_group_members<T, F>(&self, send: impl Fn(NodeId) -> F) -> Reply<T>
    where
        F: Future<Output = Reply<T>>,
    {
        let group = self.consensus.group();
        let mut last = Problem::unavailable("no known node stores the audit log", "hale voters");
        let leader = group.leader;
        let mut members: Vec<NodeId> = group.members().map(|p| p.node).collect();
        // Try the leader last, since it is the busiest.
        members.sort_by_key(|n| Some(*n) == leader);
        for node in members.into_iter().filter(|n| *n != self.key.node_id()) {
            match send(node).await {
                Ok(response) => return Ok(response),
                Err(e) => last = e,
            }
        }
        Err(last)
    }

    /// Gets a path from the Raft group and streams the response.
    pub(crate) async fn stream_from_group(&self, path: String) -> Reply<Pieces> {
        let cluster = self.cluster.as_ref().ok_or_else(standalone_error)?;
        let request = Request::get(path);
        let send = |node| cluster.forward_streaming(node, &request);
        let mut chunks = self.try_group_members(send).await?;
        if chunks.status == 200 {
            return Ok(chunks.body);
        }
        let mut body = Vec::new();
        while let Some(Ok(chunk)) = chunks.body.recv().await {
            body.extend_from_slice(&chunk);
        }
        let response = Response {
            status: chunks.status,
            body,
        };
        let decoded: Result<serde_json::Value, Problem> = response.read();
        Err(decoded.err().unwrap_or_else(|| timed_out("group")))
    }

    /// Queries the host that has an object, or all other hosts if that is not known.
    pub(crate) async fn find_on_host<T: DeserializeOwned + Send + 'static>(
        &self,
        host: Option<&HostName>,
        request: Request,
        unknown: Problem,
    ) -> Reply<T> {
        let is_selected = |other: &HostName| host.is_none_or(|host| host == other);
        let (mut responses, silent) = self.query_hosts::<T>(request, is_selected).await;
        match responses.pop() {
            Some((_, value)) => Ok(value),
            None if silent.is_empty() => Err(unknown),
            None => {
                let names: Vec<&str> = silent.iter().map(HostName::as_str).take(5).collect();
                let (n, names) = (silent.len(), names.join(", "));
                Err(Problem::unavailable(
                    format!("{}; {n} hosts did not respond: {names}", unknown.message),
                    unknown.next,
                ))
            }
        }
    }

    pub(crate) async fn all_executions(&self) -> Reply<Gathered<ExecutionView>> {
        #[derive(Deserialize)]
        struct Body {
            executions: Vec<ExecutionView>,
        }
        let (own, (responses, silent)) = tokio::join!(
            self.executions(),
            self.fan_out::<Body>(Request::get("/v1/executions"))
        );
        let mut items = own?;
        items.extend(responses.into_iter().flat_map(|(_, t)| t.executions));
        items.sort_by_key(|e| e.started_at);
        Ok(Gathered { items, silent })
    }

    pub(crate) async fn remote_baselines(
        &self,
        node: NodeId,
        host: &HostName,
        query: &hale_api::BaselineQuery,
    ) -> Reply<Vec<Reading>> {
        #[derive(Deserialize)]
        struct Body {
            baselines: Vec<Reading>,
        }
        let mut path = format!("/v1/hosts/{host}/baselines?limit={}", query.limit);
        if let Some(series) = &query.series {
            path.push_str("&series=");
            path.push_str(&percent_encode(series));
        }
        let body: Body = self.call_node(node, Request::get(path)).await?;
        Ok(body.baselines)
    }

    /// Returns all member hosts. Data about other hosts comes from gossip.
    pub(crate) async fn all_hosts(&self, own: HostView) -> Reply<Vec<HostView>> {
        let members = self.members(hale_api::Consistency::Stale).await?;
        let mut hosts: Vec<HostView> = members
            .into_iter()
            .filter(|m| !m.is_self)
            .map(|m| HostView {
                host: m.host,
                node: Some(m.node),
                environment: own.environment.clone(),
                tags: m.tags,
                state: m.state.as_str().to_owned(),
                last_round_at: None,
                incidents_open: None,
            })
            .collect();
        hosts.push(own);
        hosts.sort_by(|a, b| a.host.cmp(&b.host));
        Ok(hosts)
    }
}
