//! The routes of the map of services: what they need of the node, and their handler.

use crate::backend::Reply;
use crate::call::Call;
use async_trait::async_trait;
use hale_model::map::{HostMap, ServiceMap, Target};

/// The map of services.
#[async_trait]
pub trait MapBackend {
    /// Returns the cluster's map.
    async fn service_map(&self) -> Reply<ServiceMap>;

    /// Returns this node's part of it.
    async fn host_map(&self) -> HostMap;
}

pub(crate) async fn visible(c: Call) -> Reply<ServiceMap> {
    let mut map = c.backend().service_map().await?;
    map.silent.retain(|host| c.check_host(host).is_ok());
    map.services.retain(|s| c.sees(&s.host, Some(&s.service)));
    for service in &mut map.services {
        service
            .dependencies
            .retain(|dependency| match &dependency.target {
                Target::Service(to) => c.sees(&to.host, Some(&to.service)),
                Target::Host(host) => c.check_host(host).is_ok(),
                Target::Outside => true,
            });
    }
    Ok(map)
}
