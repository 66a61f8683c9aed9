//! Asks the nodes of a failing service's dependencies what fails there, and answers such requests.
//! A host without failures sends nothing.

use crate::Context;
use crate::watch::HOST_DOWN_KEY;
use hale_consensus::ledger::RULES_WITH_URGENCY;
use hale_decision::paging::{Failure, Inquiry, Upstream, Upstreams};
use hale_model::diagnosis::Diagnosis;
use hale_model::map::{Root, RootKind, Source, Target};
use hale_model::notify::{Notice, Receiver};
use hale_model::sync::lock;
use hale_model::{Digest, HostName, IncidentId, NodeId, ServiceName};
use hale_services::health::{Attempt, Probe};
use hale_support::now;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Interval between two rounds of requests.
const LINK_INTERVAL: Duration = Duration::from_secs(1);
/// A response of this age is used without asking again.
const FRESH_PERIOD: Duration = Duration::from_millis(400);
/// A response stands for this long if its node stops responding, as in a restart.
const RESPONSE_TTL: Duration = Duration::from_secs(8);
/// Timeout for resolving or connecting to a dependency's address.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(1);
/// Shortest interval between two collection cycles that dependents cause.
const COLLECT_INTERVAL: Duration = Duration::from_secs(5);
/// Limit on the dependencies of one incident that are asked.
const MAX_DEPENDENCIES: usize = 32;
/// Limit on the incidents whose receivers are remembered.
const MAX_PAGED: usize = 64;

#[derive(Default, Serialize, Deserialize)]
struct Request {
    /// Roots on the asked host, each with the part of a dependent's deadline that has passed.
    waiting: Vec<(IncidentId, Duration)>,
    /// A dependent has no root yet, so the asked host should look for a fault now.
    is_searching: bool,
}

#[derive(Serialize, Deserialize)]
struct Response {
    failures: Vec<Failure>,
    paged: BTreeMap<IncidentId, Vec<Receiver>>,
}

/// What this node has learned from others, and what it reports to them.
#[derive(Default)]
pub(super) struct Roots {
    responses: Mutex<BTreeMap<HostName, (Instant, Arc<Response>)>>,
    /// The receivers of this host's recent pages.
    paged: Mutex<BTreeMap<IncidentId, Vec<Receiver>>>,
    collected_at: Mutex<Option<Instant>>,
}

impl Roots {
    pub(super) fn record_page(&self, incident: IncidentId, receivers: Vec<Receiver>) {
        let mut paged = lock(&self.paged);
        paged.insert(incident, receivers);
        if paged.len() > MAX_PAGED {
            paged.pop_first();
        }
    }

    fn cached(&self, host: &HostName, max_age: Duration) -> Option<Arc<Response>> {
        let mut responses = lock(&self.responses);
        responses.retain(|_, (at, _)| at.elapsed() < RESPONSE_TTL);
        let (at, response) = responses.get(host)?;
        (at.elapsed() < max_age).then(|| Arc::clone(response))
    }
}

impl Context {
    /// Answers other nodes, and keeps the roots of this host's incidents up to date.
    pub(crate) async fn link_forever(self: Arc<Self>) {
        if let Some(cluster) = &self.deps.cluster {
            let context = Arc::downgrade(&self);
            let _ = cluster.failures.set(Box::new(move |bytes: &[u8]| {
                let request: Request = serde_json::from_slice(bytes).ok()?;
                serde_json::to_vec(&context.upgrade()?.respond(&request)).ok()
            }));
        }
        loop {
            let inquiries = lock(&self.paging.pager).inquiries(now());
            if inquiries.is_empty() {
                self.paging.relink.notified().await;
                continue;
            }
            let tasks = inquiries
                .into_iter()
                .map(|inquiry| Arc::clone(&self).link(inquiry));
            JoinSet::from_iter(tasks).join_all().await;
            tokio::time::sleep(LINK_INTERVAL).await;
        }
    }

    /// Adds the current root to a measurement that the policy has seen.
    pub(crate) async fn add_root(self: &Arc<Self>, id: &IncidentId, measurement: &mut Diagnosis) {
        let inquiries = lock(&self.paging.pager).inquiries(now());
        if let Some(inquiry) = inquiries.into_iter().find(|i| i.incident == *id) {
            Arc::clone(self).link(inquiry).await;
        }
        self.add_known_root(id, measurement);
    }

    /// Adds the root as the latest round of requests has found it.
    pub(crate) fn add_known_root(&self, id: &IncidentId, measurement: &mut Diagnosis) {
        let pager = lock(&self.paging.pager);
        if let Some(incident) = pager.incidents().find(|i| i.id == *id) {
            measurement.root.clone_from(&incident.root);
            measurement.dependency_recovered_at = incident.dependency_recovered_at;
        }
        measurement.is_dependency_silent = pager.is_dependency_silent(id);
    }

    /// Returns whether the root's node has paged every receiver of a dependent's notice. Without a
    /// quorum, no shared outbox knows that.
    pub(super) async fn is_paged_by_root(&self, notice: &Notice) -> bool {
        let root = notice
            .detail
            .root
            .as_ref()
            .filter(|_| !notice.detail.is_worse);
        let Some((host, id)) = root.and_then(|r| r.host.as_ref().zip(r.incident.as_ref())) else {
            return false;
        };
        let fresh = timeout(FRESH_PERIOD, self.ask_host(host, Duration::ZERO)).await;
        let response = fresh.unwrap_or_else(|_| self.paging.roots.cached(host, RESPONSE_TTL));
        let paged = response.and_then(|response| response.paged.get(id).cloned());
        paged.is_some_and(|paged| {
            self.notifier
                .reached_by(notice)
                .iter()
                .all(|r| paged.contains(r))
        })
    }

    fn respond(&self, request: &Request) -> Response {
        let roots = &self.paging.roots;
        let mut collected_at = lock(&roots.collected_at);
        if request.is_searching && collected_at.is_none_or(|at| at.elapsed() >= COLLECT_INTERVAL) {
            *collected_at = Some(Instant::now());
            self.slots
                .telemetry
                .send(hale_telemetry::Message::CheckDatabases);
        }
        let mut pager = lock(&self.paging.pager);
        for (root, waited) in &request.waiting {
            pager.hasten(now(), root, *waited);
        }
        let mut paged = lock(&roots.paged);
        paged.retain(|id, _| pager.incidents().any(|incident| incident.id == *id));
        Response {
            failures: pager.failures(now()),
            paged: paged.clone(),
        }
    }

    async fn link(self: Arc<Self>, inquiry: Inquiry) {
        let known = inquiry
            .service
            .iter()
            .flat_map(|service| self.map.dependencies(service));
        let mut edges = Vec::from_iter(
            known
                .filter(|d| d.target != Target::Outside)
                .take(MAX_DEPENDENCIES)
                .map(|d| (d.address, d.target)),
        );
        let direct = Vec::from_iter(edges.iter().filter_map(|(_, to)| self.local_service(to)));
        let (mut named, mut named_edge) = (vec![], None);
        if let Some(peer) = inquiry.peer {
            if let Some(service) = &inquiry.service {
                self.map.add(service, &peer, Source::Measured);
            }
            let target = match edges.iter().find(|(address, _)| *address == peer) {
                Some((_, target)) => Some(target.clone()),
                None => timeout(ADDRESS_TIMEOUT, self.map.resolve(&peer)).await.ok(),
            };
            if matches!(target, Some(Target::Outside | Target::Host(_))) {
                named.extend(
                    self.outside(&peer)
                        .map(|root| Upstream::Down(root, Duration::ZERO)),
                );
            }
            edges.retain(|(address, _)| *address != peer);
            named_edge = target.map(|target| (peer, target));
        }
        let examine = |(address, target)| Arc::clone(&self).examine(address, target);
        let named_task = JoinSet::from_iter(named_edge.map(examine));
        let other_tasks = JoinSet::from_iter(edges.into_iter().map(|edge| {
            let service = match &edge.1 {
                Target::Service(at) => Some(at.service.clone()),
                _ => None,
            };
            let faults = examine(edge);
            async { (service, faults.await) }
        }));
        named.extend(named_task.join_all().await.concat());
        let mut upstreams = Upstreams {
            named,
            ..Upstreams::default()
        };
        for (service, faults) in other_tasks.join_all().await {
            upstreams
                .working
                .extend(service.filter(|_| faults.is_empty()));
            upstreams.others.extend(faults);
        }
        Box::pin(self.look_behind(inquiry.service.as_ref(), direct, &mut upstreams)).await;
        lock(&self.paging.pager).link(now(), &inquiry.incident, &upstreams);
        // A root that is further away must learn of the deadline too.
        let root = inquiry
            .root
            .filter(|root| root.incident.is_some() && inquiry.waited.is_some());
        if let Some(host) = root.and_then(|root| root.host) {
            self.ask_host(&host, FRESH_PERIOD).await;
        }
    }

    fn local_service(&self, target: &Target) -> Option<ServiceName> {
        let local = target.service().filter(|at| at.host == self.deps.host)?;
        Some(local.service.clone())
    }

    /// Adds what is wrong behind the local dependencies that seem to work. An application server
    /// passes its checks without its database, while the web server in front of it fails.
    async fn look_behind(
        self: &Arc<Self>,
        own: Option<&ServiceName>,
        direct: Vec<ServiceName>,
        upstreams: &mut Upstreams,
    ) {
        let working = direct.iter().filter(|s| upstreams.working.contains(s));
        let edges = working.flat_map(|service| self.map.dependencies(service));

        let mut tasks = JoinSet::new();
        for edge in edges.take(MAX_DEPENDENCIES) {
            let local = self.local_service(&edge.target);
            if local.is_none() || local.as_ref() != own {
                upstreams.local.extend(local);
                tasks.spawn(Arc::clone(self).examine(edge.address, edge.target));
            }
        }
        upstreams.indirect = tasks.join_all().await.concat();
        upstreams.local.extend(direct);
    }

    /// Returns what is wrong with one dependency.
    async fn examine(self: Arc<Self>, address: String, target: Target) -> Vec<Upstream> {
        let (host, service) = match target {
            Target::Service(at) => (at.host, Some(at.service)),
            Target::Host(host) => (host, None),
            Target::Outside => return vec![],
        };
        // Older nodes do not know the request.
        if host != self.deps.host && self.read_stale(|l| l.rules()) < RULES_WITH_URGENCY {
            return vec![];
        }
        if let Some(response) = self.ask_host(&host, FRESH_PERIOD).await {
            let failures = response.failures.iter();
            let own = failures.filter(|f| f.service.is_none() || f.service == service);
            return own.cloned().map(Upstream::Failing).collect();
        }
        let peer = self.deps.cluster.as_ref().zip(self.node_on(&host));
        if peer.is_some_and(|(cluster, node)| cluster.members.live_addr_of(&node).is_some()) {
            return vec![Upstream::Silent];
        }
        // Perhaps only its node is down.
        let attempt = Attempt {
            timeout: ADDRESS_TIMEOUT,
            reads_body: false,
        };
        let has_port = hale_host::address::split(&address).is_some();
        if has_port
            && Box::pin(Probe::Tcp(address, None).run(attempt))
                .await
                .is_ok()
        {
            return vec![];
        }
        let lasted = peer.and_then(|(cluster, node)| cluster.members.lost_for(&node));
        vec![Upstream::Down(
            dead_host(host, service),
            lasted.unwrap_or(Duration::MAX),
        )]
    }

    pub(crate) fn node_on(&self, host: &HostName) -> Option<NodeId> {
        self.read_stale(|l| {
            l.roster()
                .find(|(_, name)| *name == host)
                .map(|(node, _)| *node)
        })
    }

    async fn ask_host(&self, host: &HostName, max_age: Duration) -> Option<Arc<Response>> {
        let roots = &self.paging.roots;
        if let Some(response) = roots.cached(host, max_age) {
            return Some(response);
        }
        let (mut request, inquiries) = (
            Request::default(),
            lock(&self.paging.pager).inquiries(now()),
        );
        for Inquiry { root, waited, .. } in inquiries {
            request.is_searching |= root.is_none() && waited.is_some();
            let root = root.filter(|root| root.host.as_ref() == Some(host));
            request
                .waiting
                .extend(root.and_then(|root| root.incident).zip(waited));
        }
        if *host == self.deps.host {
            return Some(Arc::new(self.respond(&request)));
        }
        let (cluster, request) = (
            self.deps.cluster.as_ref()?,
            serde_json::to_vec(&request).ok()?,
        );
        let bytes = Box::pin(cluster.ask_failures(self.node_on(host)?, &request)).await;
        if let Some(response) =
            bytes.and_then(|bytes| serde_json::from_slice::<Response>(&bytes).ok())
        {
            lock(&roots.responses).insert(host.clone(), (Instant::now(), Arc::new(response)));
        }
        roots.cached(host, RESPONSE_TTL)
    }

    /// Describes an address that is down. A local one is left to the incident's own playbooks.
    fn outside(&self, address: &str) -> Option<Root> {
        let (name, _) = hale_host::address::split(address)?;
        let is_local =
            name == "localhost" || name.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        let key = format!(
            "{}/outside/{address}",
            self.deps.config.current().node.environment
        );
        (!is_local).then(|| Root {
            kind: RootKind::Outside,
            host: None,
            service: None,
            incident: None,
            title: hale_model::redact::text(&format!("the dependency at {address} is unavailable"))
                .into_owned(),
            key: Digest::of(key.as_bytes()).to_string(),
        })
    }
}

fn dead_host(host: HostName, service: Option<ServiceName>) -> Root {
    Root {
        kind: RootKind::HostDown,
        title: match &service {
            Some(service) => format!("{host}: the host is down, with {service}"),
            None => format!("{host}: the host is down"),
        },
        host: Some(host),
        service,
        incident: None,
        key: Digest::of(HOST_DOWN_KEY.as_bytes()).to_string(),
    }
}
