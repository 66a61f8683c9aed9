//! Serves requests about hosts, and forwards those about another host to its node.

use super::backend::NodeBackend;
use super::{peer_baselines, timed_out};
use async_trait::async_trait;
use hale_api::backend::HostBackend;
use hale_api::{
    BaselineQuery, ChangeList, ChangeQuery, ClusterSummary, Consistency, ExcludeRequest, Excluded,
    FactsView, Fleet, HostView, Reply, SeriesView, States, StatesRequest, Status,
};
use hale_cluster::remote::Request;
use hale_model::{HostName, Reading, SeriesKey, ServiceName};
use hale_pipeline::CALL_TIMEOUT;
use hale_support::text::percent_encode;
use serde_json::Value;

#[async_trait]
impl HostBackend for NodeBackend {
    async fn hosts(&self, _consistency: Consistency) -> Reply<Vec<HostView>> {
        let own = self.node.own_host().await;
        self.node.all_hosts(own).await
    }

    async fn host_status(&self, host: HostName) -> Reply<Status> {
        let Some(node) = self.remote(&host)? else {
            return self.node.status(Consistency::Stale).await;
        };
        let request = Request::get("/v1/status?consistency=stale");
        self.node.call_node(node, request).await
    }

    async fn facts(&self, host: HostName, service: Option<ServiceName>) -> Reply<FactsView> {
        let Some(node) = self.remote(&host)? else {
            return super::facts::read(&self.node, service).await;
        };
        super::facts::read_remote(&self.node, node, service).await
    }

    async fn changes(&self, query: ChangeQuery) -> Reply<ChangeList> {
        super::changes::list(self, query).await
    }

    async fn service_log(
        &self,
        host: HostName,
        service: ServiceName,
    ) -> Reply<hale_api::ServiceLog> {
        let Some(node) = self.remote(&host)? else {
            return Box::pin(super::facts::log(&self.node, &service)).await;
        };
        self.node
            .call_node(
                node,
                Request::get(format!("/v1/hosts/{host}/logs/{service}")),
            )
            .await
    }

    async fn services(
        &self,
        host: Option<HostName>,
        service: Option<ServiceName>,
    ) -> Reply<hale_api::ServiceList> {
        super::services::list(self, host, service).await
    }

    fn is_heartbeat_token(&self, name: &str, token: &str) -> bool {
        super::heartbeats::is_token(&self.node, name, token)
    }

    async fn ping(&self, name: String) -> Reply<hale_api::Ping> {
        super::heartbeats::ping(&self.node, name).await
    }

    async fn risks(
        &self,
        host: Option<HostName>,
        service: Option<ServiceName>,
    ) -> Reply<hale_api::RiskList> {
        super::risks::list(self, host, service).await
    }

    async fn fleet(&self) -> Reply<Fleet> {
        self.check_direct()?;
        Ok(self.node.cached_fleet().await)
    }

    async fn cluster_summary(&self) -> Reply<ClusterSummary> {
        self.check_direct()?;
        self.node.cluster_summary().await
    }

    async fn telemetry(&self, host: HostName) -> Reply<Value> {
        if let Some(node) = self.remote(&host)? {
            let path = format!("/v1/hosts/{host}/telemetry");
            return self.node.call_node(node, Request::get(path)).await;
        }
        let snapshot = self
            .node
            .slots
            .telemetry
            .call(CALL_TIMEOUT, hale_telemetry::Message::Snapshot)
            .await;
        let mut snapshot = snapshot.ok_or_else(|| timed_out("telemetry actor"))?;
        hale_telemetry::snapshot::add_external(&mut snapshot, &self.node.cache.samples());
        Ok(snapshot)
    }

    async fn baselines(&self, host: HostName, query: BaselineQuery) -> Reply<Vec<Reading>> {
        if let Some(node) = self.remote(&host)? {
            return self.node.remote_baselines(node, &host, &query).await;
        }
        self.node.baselines(query).await
    }

    async fn series(&self, host: HostName, series: SeriesKey) -> Reply<SeriesView> {
        if let Some(node) = self.remote(&host)? {
            let series = percent_encode(&series.to_string());
            let path = format!("/v1/hosts/{host}/series/{series}");
            return self.node.call_node(node, Request::get(path)).await;
        }
        let mut view = self.node.series(series).await?;
        view.changes = super::changes::marks(&self.node, &view);
        Ok(view)
    }

    async fn states(&self, host: HostName, request: StatesRequest) -> Reply<States> {
        if let Some(node) = self.remote(&host)? {
            let path = format!("/v1/hosts/{host}/baselines/states");
            return self
                .node
                .call_node(node, Request::post(path, &request)?)
                .await;
        }
        peer_baselines::states(&self.node, request).await
    }

    async fn exclude(&self, host: HostName, request: ExcludeRequest) -> Reply<Excluded> {
        if let Some(node) = self.remote(&host)? {
            let path = format!("/v1/hosts/{host}/baselines/exclude");
            let request = Request::post(path, &request)?.on_behalf_of(self.caller()?);
            return self.node.call_node(node, request).await;
        }
        let by = self.claiming(&request.by)?.actor.to_string();
        self.node.exclude(ExcludeRequest { by, ..request }).await
    }
}
