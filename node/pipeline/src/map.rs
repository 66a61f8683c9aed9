//! This host's part of the map of services. It needs no quorum, and nothing of it passes through Raft.
//!
//! `sampling` finds the addresses that each service uses, and `lookup` what is behind them. Both work
//! ahead of time, because a failed dependency has no connections and may not respond.

mod edges;
mod lookup;
mod owner;
mod probed;
mod sampling;

pub use probed::{Behind, Probed};

use super::Dependencies;
use edges::Edges;
use hale_host::proxy_config;
use hale_model::map::{
    Dependency, HostMap, MAX_SITES, MappedService, ServiceHealth, ServiceRef, Site, SiteLocation,
    Source, Target,
};
use hale_model::port::Port;
use hale_model::sync::lock;
use hale_model::{HostName, Sample, ServiceName, redact};
use hale_storage::data_dir::write_private;
use hale_support::{IDLE_INTERVAL, next_tick, now};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const FILE: &str = "map.json";
/// An unchanged map is saved this often, for the ages of its edges.
const SAVE_INTERVAL: Duration = Duration::from_secs(3600);

/// Requests the parts of other hosts, and returns those that arrive in time.
pub(crate) type Peers = Port<BTreeSet<HostName>, Vec<HostMap>>;

/// The dependencies of this host's services.
pub struct Map {
    deps: Dependencies,
    network: Option<String>,
    state: Mutex<State>,
    directory: Mutex<lookup::Directory>,
    peers: OnceLock<Peers>,
    changed: Notify,
}

struct State {
    addresses: Vec<IpAddr>,
    services: BTreeMap<ServiceName, Edges>,
    /// The sites in each proxy's configuration.
    sites: BTreeMap<ServiceName, Vec<proxy_config::Site>>,
}

impl Map {
    /// Loads the saved map. Without one, it is learned again.
    pub(super) fn open(deps: &Dependencies) -> Arc<Self> {
        let saved = hale_host::path::read_to_string(deps.data_dir.join(FILE)).unwrap_or_default();
        Arc::new(Self {
            deps: deps.clone(),
            network: hale_host::proc::net::stack_id().ok(),
            state: Mutex::new(State {
                addresses: hale_host::proc::net::own_addresses().unwrap_or_default(),
                services: serde_json::from_str(&saved).unwrap_or_default(),
                sites: BTreeMap::new(),
            }),
            directory: Mutex::default(),
            peers: OnceLock::new(),
            changed: Notify::new(),
        })
    }

    /// Sets the source of the other hosts' parts.
    pub fn connect(&self, peers: Peers) {
        self.peers.get_or_init(|| peers);
    }

    /// Returns the services of other hosts, as far as those respond in time.
    pub(crate) async fn services_on(&self, hosts: BTreeSet<HostName>) -> Vec<MappedService> {
        match self.peers.get().filter(|_| !hosts.is_empty()) {
            Some(peers) => peers(hosts)
                .await
                .into_iter()
                .flat_map(|part| part.services)
                .collect(),
            None => vec![],
        }
    }

    /// Returns what a service depends on, without waiting.
    pub(crate) fn dependencies(&self, service: &ServiceName) -> Vec<Dependency> {
        let own = ServiceRef {
            host: self.deps.host.clone(),
            service: service.clone(),
        };
        lock(&self.state)
            .services
            .get(service)
            .map(|edges| edges.dependencies(&own))
            .unwrap_or_default()
    }

    /// Returns what is behind `host:port` or a socket's path. An unknown one can take several seconds.
    pub(crate) async fn resolve(&self, address: &str) -> Target {
        let targets = match self.known(address) {
            Some(known) => known,
            None => Box::pin(self.look_up(address)).await,
        };
        targets.into_iter().next().unwrap_or(Target::Outside)
    }

    /// Returns this host's part. The caller adds the services' health.
    pub fn local(&self) -> HostMap {
        let config = self.deps.config.current();
        let describe = |service: ServiceName| {
            let listens = lock(&self.state)
                .services
                .get(&service)
                .map(|edges| edges.listens.clone());
            MappedService {
                host: self.deps.host.clone(),
                health: ServiceHealth::Unknown,
                listens: listens.unwrap_or_default(),
                dependencies: self.dependencies(&service),
                service,
            }
        };
        let mut names = BTreeSet::from_iter(config.local_services());
        names.extend(lock(&self.state).services.keys().cloned());
        let services = Vec::from_iter(names.into_iter().map(describe));
        let sites = services.iter().flat_map(|service| self.sites_of(service));
        let sites = sites.take(MAX_SITES).collect();
        HostMap {
            host: self.deps.host.clone(),
            environment: config.node.environment.clone(),
            network: self.network.clone(),
            addresses: lock(&self.state).addresses.clone(),
            services,
            sites,
        }
    }

    /// Returns a proxy's sites, each location with its backend. One whose configuration shows only its
    /// upstreams has a single site without a name.
    fn sites_of(&self, proxy: &MappedService) -> Vec<Site> {
        let only_service = |targets: Vec<Target>| {
            let service = targets.first()?.service()?;
            let is_only = targets.iter().all(|other| other.service() == Some(service));
            (is_only && *service != proxy.reference()).then(|| service.clone())
        };
        let location = |own: proxy_config::Location| {
            let known = |address: &String| self.known(address).unwrap_or(vec![Target::Outside]);
            SiteLocation {
                backend: only_service(own.upstreams.iter().flat_map(known).collect()),
                path: own.path,
                is_exact: own.is_exact,
            }
        };
        let site = |own: proxy_config::Site| Site {
            proxy: proxy.service.clone(),
            names: own.names,
            ports: own.ports,
            locations: own.locations.into_iter().map(location).collect(),
        };

        let configured = lock(&self.state).sites.get(&proxy.service).cloned();
        if let Some(configured) = configured.filter(|sites| !sites.is_empty()) {
            return configured.into_iter().map(site).collect();
        }
        let upstreams = proxy
            .dependencies
            .iter()
            .filter(|d| d.sources.contains(&Source::Upstream));
        let backend = only_service(upstreams.map(|d| d.target.clone()).collect());
        Vec::from_iter(backend.map(|backend| Site {
            proxy: proxy.service.clone(),
            names: vec![],
            ports: vec![],
            locations: vec![SiteLocation {
                path: "/".into(),
                is_exact: false,
                backend: Some(backend),
            }],
        }))
    }

    /// Notes the calls that traces show.
    pub(super) fn observe(&self, samples: &[Sample]) {
        for sample in samples.iter().filter(|s| s.series.metric == "trace.calls") {
            if let (Some(service), Some(peer)) =
                (&sample.service, sample.series.labels.get("downstream"))
            {
                self.add(service, peer, Source::Trace);
            }
        }
    }

    /// Notes that a service uses an address.
    pub(super) fn add(&self, service: &ServiceName, address: &str, source: Source) {
        let mut state = lock(&self.state);
        if state.services.len() < hale_model::ledger::MAX_SERVICES
            || state.services.contains_key(service)
        {
            let edges = state.services.entry(service.clone()).or_default();
            if edges.see(&redact::text(address), source) {
                self.changed.notify_one();
            }
        }
    }

    /// Looks up the edges that are due, and saves the map when it has changed.
    pub(super) async fn maintain(self: Arc<Self>) {
        let (mut saved, mut saved_at) = (self.local().services, Instant::now());
        let mut cluster_size = 0;
        loop {
            let has_changed = tokio::select! {
                () = self.changed.notified() => true,
                () = next_tick(IDLE_INTERVAL) => false,
            };
            let size: usize = self
                .deps
                .consensus
                .read_stale(|l| l.roster().map(|(node, _)| 1 + l.services(node).len()).sum());
            let due = self.due(std::mem::replace(&mut cluster_size, size) != size);
            if due.is_empty() && !has_changed {
                continue;
            }
            for address in due {
                let targets = Box::pin(self.look_up(&address)).await;
                self.set_targets(&address, &targets);
            }
            let current = self.local().services;
            if (current != saved || saved_at.elapsed() >= SAVE_INTERVAL) && self.save().await {
                (saved, saved_at) = (current, Instant::now());
            }
        }
    }

    fn due(&self, has_cluster_changed: bool) -> BTreeSet<String> {
        let (mut state, mut due) = (lock(&self.state), BTreeSet::new());
        for (address, edge) in state
            .services
            .values_mut()
            .flat_map(|edges| &mut edges.by_address)
        {
            if has_cluster_changed {
                edge.invalidate();
            }
            if edge.start_lookup(now()) {
                due.insert(address.clone());
            }
        }
        due
    }

    fn known(&self, address: &str) -> Option<Vec<Target>> {
        let state = lock(&self.state);
        let mut edges = state
            .services
            .values()
            .filter_map(|edges| edges.by_address.get(address));
        edges
            .find(|edge| !edge.targets.is_empty())
            .map(|edge| edge.targets.clone())
    }

    fn set_targets(&self, address: &str, targets: &[Target]) {
        for edges in lock(&self.state).services.values_mut() {
            if let Some(edge) = edges.by_address.get_mut(address) {
                edge.targets = targets.to_vec();
            }
        }
    }

    async fn save(&self) -> bool {
        let bytes = serde_json::to_vec(&lock(&self.state).services).unwrap_or_default();
        let path = self.deps.data_dir.join(FILE);
        let written = tokio::task::spawn_blocking(move || write_private(&path, &bytes)).await;
        if let Ok(Err(error)) = &written {
            tracing::warn!(%error, "failed to save the map of services");
        }
        matches!(written, Ok(Ok(())))
    }
}

/// Checks that each kind of address has an owner, whatever another host reports.
#[cfg(any(test, fuzzing))]
pub(super) fn fuzzed(own: &HostMap, other: &HostMap) {
    let queries = [
        owner::Query::Socket("/run/db.sock".into()),
        owner::Query::Name("db".into(), None),
        owner::Query::Port(5432, other.addresses.clone(), None),
    ];
    for query in &queries {
        assert!(!owner::of(query, own, &[other]).is_empty());
    }
}
