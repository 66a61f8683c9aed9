//! Passes the requests about a deploy to the pipeline of its host.

use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::{BeginDeployRequest, DeployBackend, FollowDeployRequest, Reply};
use hale_cluster::remote::Request;
use hale_consensus::ledger::RULES_WITH_DEPLOYS;
use hale_model::HostName;
use hale_model::deploy::{Deploy, DeployCheck};
use std::time::Duration;

/// Another host may wait for a snapshot. The API's own limit is 30 s.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(29);

#[async_trait]
impl DeployBackend for NodeBackend {
    async fn begin_deploy(&self, host: HostName, request: BeginDeployRequest) -> Reply<Deploy> {
        self.node
            .require_rules(RULES_WITH_DEPLOYS, "deploys")
            .await?;
        if let Some(node) = self.remote(&host)? {
            let request = Request::post("/v1/deploys", &request)?.on_behalf_of(self.caller()?);
            return self
                .node
                .call_node_within(node, request, BEGIN_TIMEOUT)
                .await;
        }
        let caller = self.claiming(&request.by)?;
        Box::pin(self.node.deploys.begin(caller.actor, request)).await
    }

    async fn check_deploy(
        &self,
        host: HostName,
        request: BeginDeployRequest,
    ) -> Reply<DeployCheck> {
        if let Some(node) = self.remote(&host)? {
            let request =
                Request::post("/v1/deploys/check", &request)?.on_behalf_of(self.caller()?);
            return self
                .node
                .call_node_within(node, request, BEGIN_TIMEOUT)
                .await;
        }
        Box::pin(self.node.deploys.check(request)).await
    }

    async fn follow_deploy(&self, host: HostName, request: FollowDeployRequest) -> Reply<Deploy> {
        if let Some(node) = self.remote(&host)? {
            let request = Request::post("/v1/deploys/follow", &request)?;
            return self
                .node
                .call_node(node, request.on_behalf_of(self.caller()?))
                .await;
        }
        self.node
            .deploys
            .follow(&self.caller()?.actor, request)
            .await
    }
}
