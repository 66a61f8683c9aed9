//! The fake backend's map of services.

use crate::fake::Fake;
use crate::fixtures::host;
use async_trait::async_trait;
use hale_api::{MapBackend, Reply};
use hale_model::map::*;

#[async_trait]
impl MapBackend for Fake {
    async fn service_map(&self) -> Reply<ServiceMap> {
        Ok(ServiceMap {
            services: self.host_map().await.services,
            silent: vec![],
        })
    }
    async fn host_map(&self) -> HostMap {
        let dependency = |target| Dependency {
            address: "db:5432".into(),
            target,
            sources: [Source::Connection].into(),
        };
        let service = MappedService {
            host: host(),
            service: "shop".parse().unwrap(),
            health: ServiceHealth::Healthy,
            listens: ["0.0.0.0:80".into()].into(),
            dependencies: [Target::Host(host()), Target::Outside]
                .map(dependency)
                .into(),
        };
        HostMap {
            host: host(),
            environment: "production".into(),
            network: None,
            addresses: vec![],
            services: vec![service],
            sites: vec![],
        }
    }
}
