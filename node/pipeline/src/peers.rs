//! Compares failing services with their healthy peers, in the background. Messages, decisions and
//! the API take the latest result and never wait for one.

use super::Context;
use hale_consensus::Ledger;
use hale_consensus::ledger::RULES_WITH_URGENCY;
use hale_facts::facts::snapshots::differences_from_peers;
use hale_model::peers::PeerDifference;
use hale_model::port::port;
use hale_model::sync::lock;
use hale_model::{Incident, IncidentId, NodeId, ServiceName, Urgency};
use hale_snapshots::profile::{Peers, Profile, Profiler};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

const TIMEOUT: Duration = Duration::from_secs(2);
/// Limit on the hosts that one comparison asks.
const MAX_PEERS: usize = 16;
/// Limit on the comparisons in progress, and on the responses.
const MAX_RUNNING: usize = 4;
/// Limit on the incidents whose result is kept.
const MAX_INCIDENTS: usize = 256;
/// The limits of the interval between an incident's comparisons, which doubles. An early one may
/// count a host that has not noticed its own failure yet.
const MIN_INTERVAL: Duration = Duration::from_secs(3);
const MAX_INTERVAL: Duration = Duration::from_secs(120);

#[derive(Serialize, Deserialize)]
struct Request {
    service: ServiceName,
    /// A host is healthy if the service has no symptom as urgent as this.
    urgency: Urgency,
    key: [u8; 32],
}

/// The results for this host's recent incidents.
#[derive(Default)]
pub struct Comparisons(Mutex<BTreeMap<IncidentId, Comparison>>);

#[derive(Default)]
struct Comparison {
    differences: Vec<PeerDifference>,
    is_running: bool,
    due_at: Option<Instant>,
    interval: Duration,
}

impl Comparisons {
    /// Adds the latest result to an incident, unless a failing dependency explains it.
    pub fn annotate(&self, incident: &mut Incident) {
        if let Some(known) = lock(&self.0)
            .get(&incident.id)
            .filter(|_| incident.root.is_none())
        {
            incident.peers.clone_from(&known.differences);
        }
    }

    /// Returns whether a comparison is due, and then counts it as running.
    fn begin(&self, now: Instant, id: &IncidentId) -> bool {
        let mut all = lock(&self.0);
        if all.values().filter(|known| known.is_running).count() >= MAX_RUNNING {
            return false;
        }
        let own = all.entry(id.clone()).or_default();
        let is_due = !own.is_running && own.due_at <= Some(now);
        own.is_running |= is_due;
        if all.len() > MAX_INCIDENTS {
            let oldest = all
                .iter()
                .min_by_key(|(_, known)| (known.is_running, known.due_at));
            if let Some(id) = oldest.map(|(id, _)| id.clone()) {
                all.remove(&id);
            }
        }
        is_due
    }

    /// Records a result. Without one, the previous one stays.
    fn finish(&self, now: Instant, id: &IncidentId, found: Option<Vec<PeerDifference>>) {
        if let Some(own) = lock(&self.0).get_mut(id) {
            own.interval = (own.interval * 2).clamp(MIN_INTERVAL, MAX_INTERVAL);
            (own.is_running, own.due_at) = (false, Some(now + own.interval));
            if let Some(found) = found {
                own.differences = found;
            }
        }
    }
}

/// Returns the nodes that follow this one on a ring, so that each is asked by equally many.
fn successors<T: Ord>(me: &T, mut others: Vec<T>) -> Vec<T> {
    others.sort();
    let before = others.partition_point(|other| other < me);
    others.rotate_left(before);
    others.truncate(MAX_PEERS);
    others
}

fn is_peer(ledger: &Ledger, node: &NodeId, environment: &str, service: &ServiceName) -> bool {
    ledger.environment(node) == Some(environment) && ledger.services(node).contains(service)
}

impl Context {
    /// Starts the comparisons that are due.
    pub(super) fn compare_with_peers(self: &Arc<Self>) {
        for (id, service, urgency) in self.paging.failing_services() {
            if self.known_good.peers.begin(Instant::now(), &id) {
                let context = Arc::clone(self);
                tokio::spawn(async move {
                    let found = Box::pin(context.compare(service, urgency)).await;
                    context.known_good.peers.finish(Instant::now(), &id, found);
                });
            }
        }
    }

    async fn compare(&self, service: ServiceName, urgency: Urgency) -> Option<Vec<PeerDifference>> {
        let mut request = Request {
            service,
            urgency,
            key: [0; 32],
        };
        getrandom::fill(&mut request.key).ok()?;
        let peers = self.ask_peers(&request).await?;
        if peers.profiles.is_empty() {
            return Some(vec![]);
        }
        let facts = self.known_good.facts(&request.service);
        let profiler = self.profiler(&request);
        let found = Box::pin(differences_from_peers(&facts, profiler, peers)).await;
        found
            .inspect_err(
                |error| tracing::debug!(%error, "failed to compare a service with its peers"),
            )
            .ok()
    }

    fn profiler(&self, request: &Request) -> Profiler {
        Profiler {
            host: self.deps.host.clone(),
            key: request.key,
        }
    }

    fn is_compared(&self, service: &ServiceName) -> bool {
        let config = self.deps.config.current();
        let settings = config.executor.services.get(service);
        settings.is_some_and(|own| own.get("compare_with_peers") != Some(&Value::Bool(false)))
    }

    async fn ask_peers(&self, request: &Request) -> Option<Peers> {
        let cluster = self
            .deps
            .cluster
            .as_ref()
            .filter(|_| self.is_compared(&request.service))?;
        let (me, config) = (self.deps.key.node_id(), self.deps.config.current());
        let mut nodes = Vec::from_iter(cluster.members.others(&me).iter().map(|other| other.node));
        self.read_stale(|ledger| {
            // Older nodes do not know the request.
            let is_known = ledger.rules() >= RULES_WITH_URGENCY;
            nodes.retain(|node| {
                is_known && is_peer(ledger, node, &config.node.environment, &request.service)
            });
        });
        let (is_sample, bytes) = (nodes.len() > MAX_PEERS, serde_json::to_vec(request).ok()?);
        let mut requests = JoinSet::new();
        for node in successors(&me, nodes) {
            let (cluster, bytes) = (Arc::clone(cluster), bytes.clone());
            requests.spawn(async move {
                serde_json::from_slice::<Profile>(
                    &cluster.ask_profile(node, &bytes, TIMEOUT).await?,
                )
                .ok()
            });
        }
        let profiles = requests.join_all().await.into_iter().flatten().collect();
        Some(Peers {
            profiles,
            is_sample,
        })
    }

    /// Answers the requests of other nodes from now on.
    pub(super) fn serve_profiles(self: &Arc<Self>) {
        let Some(cluster) = &self.deps.cluster else {
            return;
        };
        let (context, slots) = (Arc::downgrade(self), Arc::new(Semaphore::new(MAX_RUNNING)));
        let _ = cluster
            .profiles
            .set(port(move |(from, bytes): (NodeId, Vec<u8>)| {
                let (context, slots) = (context.clone(), Arc::clone(&slots));
                async move {
                    if let Ok(request) = serde_json::from_slice(&bytes) {
                        return Box::pin(context.upgrade()?.schema_for(&from, request)).await;
                    }
                    let slot = slots.acquire_owned().await.ok()?;
                    let responding = tokio::task::spawn_blocking(move || {
                        let _slot = slot;
                        let request: Request = serde_json::from_slice(&bytes).ok()?;
                        serde_json::to_vec(&context.upgrade()?.profile_for(&from, &request)?).ok()
                    });
                    responding.await.ok()?
                }
            }));
    }

    /// Returns the profile of a healthy service, if the caller runs that service too. This blocks.
    fn profile_for(&self, from: &NodeId, request: &Request) -> Option<Profile> {
        let (config, service) = (self.deps.config.current(), &request.service);
        let mut failing = self.paging.failing_services().into_iter();
        if !self.is_compared(service)
            || !self.read_stale(|ledger| is_peer(ledger, from, &config.node.environment, service))
            || self.report(service).is_amiss()
            || failing.any(|(_, name, urgency)| name == *service && urgency >= request.urgency)
        {
            return None;
        }
        self.profiler(request)
            .known_good(&self.known_good.store, service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Timestamp;

    #[test]
    fn when_500_hosts_fail_at_once_each_is_asked_by_16() {
        let mut asked = [0; 500];
        for me in 0..500_usize {
            for peer in successors(&me, (0..500).filter(|other| *other != me).collect()) {
                asked[peer] += 1;
            }
        }
        assert_eq!(asked, [16; 500]);
    }

    #[test]
    fn comparisons_back_off_and_few_run_at_once() {
        let (all, start) = (Comparisons::default(), Instant::now());
        let id = |n: u32| IncidentId::at(Timestamp::from_secs(1_770_000_000), n);
        let mut begun = vec![];
        for second in 0..400 {
            let now = start + Duration::from_secs(second);
            if all.begin(now, &id(0)) {
                assert!(!all.begin(now, &id(0)));
                all.finish(now, &id(0), None);
                begun.push(second);
            }
        }
        assert_eq!(begun, [0, 3, 9, 21, 45, 93, 189, 309]);
        assert_eq!(
            (1..50).filter(|n| all.begin(start, &id(*n))).count(),
            MAX_RUNNING
        );
    }
}
