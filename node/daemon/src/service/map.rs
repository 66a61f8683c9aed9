//! Assembles the map of services from the hosts' parts.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::{MapBackend, Reply};
use hale_cluster::remote::Request;
use hale_model::ledger::MAX_SERVICES;
use hale_model::map::{HostMap, MAX_DEPENDENCIES, MappedService, ServiceHealth, ServiceMap};
use hale_model::port::port;
use hale_model::{HostName, Urgency};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long the map is reused for each host, which limits its readers to 50 requests a second.
const MAX_AGE_PER_HOST: Duration = Duration::from_millis(20);

/// The latest map, and when it expires. Readers share one round of requests.
#[derive(Default)]
pub(crate) struct MapCache(tokio::sync::Mutex<(ServiceMap, Option<Instant>)>);

#[async_trait]
impl MapBackend for NodeBackend {
    async fn service_map(&self) -> Reply<ServiceMap> {
        self.check_direct()?;
        let mut cached = self.node.map_cache.0.lock().await;
        if cached.1.is_none_or(|expiry| Instant::now() >= expiry) {
            let map = self.node.assemble_map(&cached.0).await;
            let hosts = u32::try_from(self.node.roster().len()).unwrap_or(1);
            *cached = (map, Some(Instant::now() + MAX_AGE_PER_HOST * hosts));
        }
        Ok(cached.0.clone())
    }

    async fn host_map(&self) -> HostMap {
        self.node.own_map().await
    }
}

impl NodeState {
    /// Lets the pipeline's map reach the other hosts.
    pub(crate) fn connect_map(self: &Arc<Self>) {
        let node = Arc::downgrade(self);
        self.map.connect(port(move |hosts: BTreeSet<HostName>| {
            let node = node.upgrade();
            async move {
                match node {
                    Some(node) => node.maps_of(hosts).await,
                    None => vec![],
                }
            }
        }));
    }

    pub(super) async fn own_map(&self) -> HostMap {
        let mut map = self.map.local();
        let Ok(incidents) = self.local_incidents().await else {
            return map;
        };
        for service in &mut map.services {
            let open = incidents.iter().filter(|i| {
                i.resolved_at.is_none()
                    && i.host == self.host
                    && i.service.as_ref() == Some(&service.service)
            });
            let lasting = open
                .flat_map(|i| &i.symptoms)
                .filter(|s| s.ended_at.is_none());
            service.health = match lasting.map(|symptom| symptom.urgency).max() {
                Some(Urgency::Page) => ServiceHealth::Failing,
                Some(Urgency::Notice) => ServiceHealth::Degraded,
                Some(Urgency::None) | None => ServiceHealth::Healthy,
            };
        }
        map
    }

    /// Returns the parts of other hosts. Each can describe only itself.
    async fn maps_of(&self, hosts: BTreeSet<HostName>) -> Vec<HostMap> {
        let is_selected = |host: &HostName| hosts.contains(host);
        let (responses, _) = self
            .query_hosts::<HostMap>(Request::get("/v1/map/local"), is_selected)
            .await;
        let confined = |(host, mut map): (HostName, HostMap)| {
            map.services.retain(|service| service.host == host);
            map.services.truncate(2 * MAX_SERVICES);
            map.sites.truncate(hale_model::map::MAX_SITES);
            map.services
                .iter_mut()
                .for_each(|s| s.dependencies.truncate(MAX_DEPENDENCIES));
            HostMap { host, ..map }
        };
        responses.into_iter().map(confined).collect()
    }

    async fn assemble_map(&self, previous: &ServiceMap) -> ServiceMap {
        let roster = self.roster();
        let hosts = BTreeSet::from_iter(roster.iter().map(|(_, host)| host.clone()));
        let (others, own) = tokio::join!(self.maps_of(hosts), self.own_map());
        let mut parts = BTreeMap::from_iter(
            others
                .into_iter()
                .chain([own])
                .map(|map| (map.host, map.services)),
        );
        let mut silent = vec![];
        for (node, host) in roster {
            if parts.contains_key(&host) {
                continue;
            }
            let names = self
                .consensus
                .read_stale(|ledger| ledger.services(&node).to_vec());
            let services = Vec::from_iter(names.into_iter().map(|service| {
                let old = previous
                    .services
                    .iter()
                    .find(|s| s.host == host && s.service == service);
                MappedService {
                    host: host.clone(),
                    service,
                    health: ServiceHealth::Unknown,
                    listens: old.map(|old| old.listens.clone()).unwrap_or_default(),
                    dependencies: old.map(|old| old.dependencies.clone()).unwrap_or_default(),
                }
            }));
            parts.insert(host.clone(), services);
            silent.push(host);
        }
        silent.sort();
        ServiceMap {
            services: parts.into_values().flatten().collect(),
            silent,
        }
    }
}
