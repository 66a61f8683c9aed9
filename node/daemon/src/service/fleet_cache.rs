//! A cache of every host's status, services and recent incidents, for the console.
//!
//! One task polls the hosts while the cache is being read, so the load on the fleet does not depend
//! on the number of readers. An unread cache is emptied, and never serves an old report as current.

use super::fan_out::gather;
use super::{NodeState, services};
use hale_api::{
    Consistency, Fleet, FleetHost, HostHealth, IncidentFilter, IncidentMatches, IncidentQuery,
    IncidentRow, IncidentSearch, Incidents, Reply, ServiceList, Status,
};
use hale_cluster::remote::Request;
use hale_model::sync::lock;
use hale_model::{Digest, HostName, IncidentId, IncidentState, NodeId, SourceState};
use hale_support::now;
use serde::de::DeserializeOwned;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The shortest pause between two rounds.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The pause for each host, which limits a large cluster to 100 polls a second.
const POLL_INTERVAL_PER_HOST: Duration = Duration::from_millis(10);
/// Polling stops this long after the last read.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long after the start of polling a reader still waits for the first round.
const FIRST_ROUND_TIMEOUT: Duration = Duration::from_millis(120);
/// The number of recent incidents per host.
const MAX_RECENT: usize = 50;
/// The number of open incidents per host that are older than those.
const MAX_OPEN: usize = 200;

/// A host's last response.
struct Report {
    view: FleetHost,
    incidents_digest: Option<Digest>,
    incidents: Arc<[IncidentRow]>,
    /// `None` if its release reports none.
    services: Option<ServiceList>,
}

/// What is known while the hosts are polled.
struct Polled {
    started_at: Instant,
    read_at: Instant,
    has_finished_round: watch::Sender<bool>,
    reports: BTreeMap<HostName, Report>,
    /// The hosts whose last poll failed.
    silent: BTreeSet<HostName>,
    /// The hosts that were not polled, because they were down. Their reports are outdated.
    skipped: BTreeSet<HostName>,
}

/// The cache. It is `None` while no task polls.
#[derive(Default)]
pub(crate) struct FleetCache(Mutex<Option<Polled>>);

impl FleetCache {
    fn lock(&self) -> MutexGuard<'_, Option<Polled>> {
        lock(&self.0)
    }

    fn with<T>(&self, use_it: impl FnOnce(&mut Polled) -> T) -> Option<T> {
        self.lock().as_mut().map(use_it)
    }

    /// Returns the host of a cached incident.
    pub(super) fn host_of(&self, id: &IncidentId) -> Option<HostName> {
        self.with(|polled| {
            let mut rows = polled.reports.values().flat_map(|r| r.incidents.iter());
            rows.find(|row| row.id == *id).map(|row| row.host.clone())
        })?
    }

    /// Returns a host's cached incidents, unless they may have changed. The digest does not cover
    /// the decisions about an open incident.
    fn unchanged(&self, host: &HostName, digest: Option<Digest>) -> Option<Arc<[IncidentRow]>> {
        self.with(|polled| {
            let report = polled.reports.get(host)?;
            let is_unchanged = digest.is_some()
                && digest == report.incidents_digest
                && !report.incidents.iter().any(is_open);
            is_unchanged.then(|| Arc::clone(&report.incidents))
        })?
    }

    /// Empties the cache if it is idle, and returns whether it was.
    fn clear_if_idle(&self) -> bool {
        let mut polled = self.lock();
        polled.take_if(|polled| polled.read_at.elapsed() >= IDLE_TIMEOUT);
        polled.is_none()
    }
}

fn is_open(row: &IncidentRow) -> bool {
    row.state == IncidentState::Open
}

fn poll_interval(hosts: usize) -> Duration {
    let hosts = u32::try_from(hosts).unwrap_or(u32::MAX);
    MIN_POLL_INTERVAL.max(POLL_INTERVAL_PER_HOST * hosts)
}

impl NodeState {
    pub(super) async fn cached_fleet(self: &Arc<Self>) -> Fleet {
        self.keep_polling().await;
        let hosts = self.cached_hosts();
        let interval = poll_interval(hosts.len());
        Fleet {
            watched: self.cached_services(&hosts),
            hosts,
            incidents: self.cached_rows(is_open),
            poll_interval_ms: u64::try_from(interval.as_millis()).unwrap_or(u64::MAX),
        }
    }

    pub(super) async fn cached_incidents(
        self: &Arc<Self>,
        search: &IncidentSearch,
    ) -> IncidentMatches {
        use HostHealth::{Down, Pending, Stopped, Unresponsive};
        self.keep_polling().await;
        let hosts = self.cached_hosts();
        let with = |wanted: &[HostHealth]| {
            let found = hosts.iter().filter(|view| wanted.contains(&view.health));
            found.map(|view| view.host.clone()).collect()
        };
        let incidents = self.cached_rows(|row| search.wants(row));
        IncidentMatches {
            total: incidents.len() as u64,
            incidents,
            silent: with(&[Down, Unresponsive, Stopped]),
            pending: with(&[Pending]),
        }
    }

    /// Starts polling if necessary, and gives a first round a moment to finish.
    async fn keep_polling(self: &Arc<Self>) {
        let (mut finished, deadline) = {
            let mut polled = self.fleet_cache.lock();
            let polled = polled.get_or_insert_with(|| {
                tokio::spawn(poll_until_idle(Arc::downgrade(self)));
                Polled {
                    started_at: Instant::now(),
                    read_at: Instant::now(),
                    has_finished_round: watch::Sender::new(false),
                    reports: BTreeMap::new(),
                    silent: BTreeSet::new(),
                    skipped: BTreeSet::new(),
                }
            });
            polled.read_at = Instant::now();
            let deadline = polled.started_at + FIRST_ROUND_TIMEOUT;
            (polled.has_finished_round.subscribe(), deadline)
        };
        // After the timeout, the hosts that have not responded are reported as pending.
        let finished = finished.wait_for(|has_finished| *has_finished);
        drop(tokio::time::timeout_at(deadline.into(), finished).await);
    }

    /// Returns this node and the members that gossip reports as alive.
    fn alive(&self) -> BTreeSet<NodeId> {
        let me = self.key.node_id();
        let others = self.cluster.iter().flat_map(|c| c.members.others(&me));
        others.map(|contact| contact.node).chain([me]).collect()
    }

    fn cached_hosts(&self) -> Vec<FleetHost> {
        let (alive, roster) = (self.alive(), self.roster());
        let stopped: BTreeSet<NodeId> = self.consensus.read_stale(|ledger| {
            let nodes = ledger.roster().map(|(node, _)| *node);
            let is_stopped = |node: &NodeId| {
                let has_gone = !alive.contains(node) && ledger.participation(node).is_ephemeral();
                has_gone || ledger.is_stopped(node)
            };
            nodes.filter(is_stopped).collect()
        });
        let polled = self.fleet_cache.lock();
        let view = |(node, host): (NodeId, HostName)| {
            let report = polled.as_ref().and_then(|p| p.reports.get(&host));
            let is_silent = polled.as_ref().is_some_and(|p| p.silent.contains(&host));
            let was_skipped = polled.as_ref().is_some_and(|p| p.skipped.contains(&host));
            let mut view = report.map_or_else(|| unreported(host), |r| r.view.clone());
            view.health = match (alive.contains(&node), is_silent) {
                (true, false) if !was_skipped => view.health,
                _ if stopped.contains(&node) => HostHealth::Stopped,
                (true, false) => HostHealth::Pending,
                (false, _) => HostHealth::Down,
                (true, true) => HostHealth::Unresponsive,
            };
            view
        };
        let mut hosts: Vec<FleetHost> = roster.into_iter().map(view).collect();
        hosts.sort_by(|a, b| a.host.cmp(&b.host));
        hosts
    }

    /// Returns the services. The last verdicts of a silent host are not shown as current.
    fn cached_services(&self, hosts: &[FleetHost]) -> ServiceList {
        let (mut all, mut missing) = (ServiceList::default(), BTreeMap::new());
        self.fleet_cache.with(|polled| {
            for view in hosts {
                let report = polled.reports.get(&view.host);
                let reason = match (view.health, report.and_then(|r| r.services.as_ref())) {
                    (HostHealth::Pending, _) => "its host has not responded yet",
                    (HostHealth::Stopped, _) => "the node on its host was stopped",
                    (HostHealth::Down | HostHealth::Unresponsive, _) => services::SILENT,
                    (_, None) => services::OUTDATED,
                    (_, Some(list)) => {
                        all.append(list.clone());
                        continue;
                    }
                };
                missing.insert(view.host.clone(), reason);
            }
        });

        all.services.extend(self.unknown_services(&missing));
        all
    }

    /// Returns the wanted incidents, newest first. This node's view of those about the cluster is
    /// newer than any report of them.
    fn cached_rows(&self, is_wanted: impl Fn(&IncidentRow) -> bool) -> Vec<IncidentRow> {
        let reported = self.fleet_cache.with(|polled| {
            let reports = polled.reports.values();
            Vec::from_iter(reports.map(|report| Arc::clone(&report.incidents)))
        });
        let (reported, watched) = (reported.unwrap_or_default(), self.fleet_watch.incidents());
        let ids: BTreeSet<&IncidentId> = watched.iter().map(|incident| &incident.id).collect();
        let watched = Vec::from_iter(watched.iter().map(|incident| self.row(incident, None)));
        let reported = reported.iter().flat_map(|rows| rows.iter());
        let all = reported
            .filter(|row| !ids.contains(&row.id))
            .chain(&watched);
        let mut rows: Vec<IncidentRow> = all.filter(|row| is_wanted(row)).cloned().collect();
        rows.sort_by_cached_key(|row| Reverse(row.opened_at));
        rows
    }

    /// Polls every live host once, and returns the number of members.
    async fn poll_round(self: Arc<Self>) -> usize {
        let (alive, roster) = (self.alive(), self.roster());
        let members: BTreeSet<HostName> = roster.iter().map(|(_, host)| host.clone()).collect();
        let (live, down): (Vec<_>, Vec<_>) =
            (roster.into_iter()).partition(|(node, _)| alive.contains(node));
        let poll = |(node, host): (NodeId, HostName)| {
            (host.clone(), Arc::clone(&self).poll_host(node, host))
        };
        let (_, silent) = gather(
            live.into_iter().map(poll).collect(),
            super::fan_out::HOST_TIMEOUT,
        )
        .await;
        self.fleet_cache.with(|polled| {
            polled.skipped = down.into_iter().map(|(_, host)| host).collect();
            polled.silent = silent.into_iter().collect();
            polled.reports.retain(|host, _| members.contains(host));
            polled.has_finished_round.send_replace(true);
        });
        members.len()
    }

    /// Stores a host's report as soon as it arrives, so that a hung host delays no other.
    async fn poll_host(self: Arc<Self>, node: NodeId, host: HostName) -> Reply<()> {
        let status: Status = match host == self.host {
            true => self.status(Consistency::Stale).await?,
            false => self.get(node, "/v1/status?consistency=stale").await?,
        };
        let incidents = match self.fleet_cache.unchanged(&host, status.incidents_digest) {
            Some(incidents) => incidents,
            None => self.recent_incidents(node, &host, &status).await?.into(),
        };
        let services = match host == self.host {
            _ if status.services.is_empty() => Ok(ServiceList::default()),
            true => Ok(self.own_services(None).await),
            false => self.get(node, "/v1/services").await,
        };

        let report = Report {
            services: services::reported(&host, services)?,
            incidents_digest: status.incidents_digest,
            view: reported(host.clone(), status),
            incidents,
        };
        self.fleet_cache.with(|polled| {
            polled.silent.remove(&host);
            polled.skipped.remove(&host);
            polled.reports.insert(host, report);
        });
        Ok(())
    }

    async fn recent_incidents(
        &self,
        node: NodeId,
        host: &HostName,
        status: &Status,
    ) -> Reply<Vec<IncidentRow>> {
        let list = async |state, limit| {
            let query = IncidentQuery {
                state,
                service: None,
                // A node without a digest may be one that rejects this filter.
                host: status.incidents_digest.map(|_| host.clone()),
                since: None,
                limit,
                consistency: Consistency::Stale,
            };
            if *host == self.host {
                return self.incidents(query).await;
            }
            let path = format!("/v1/incidents?{}", query.to_query_string());
            Ok(self.get::<Incidents>(node, &path).await?.incidents)
        };
        let mut rows = list(IncidentFilter::All, MAX_RECENT).await?;
        if rows.len() == MAX_RECENT && status.incidents_open > 0 {
            let mut open = list(IncidentFilter::Open, MAX_OPEN).await?;
            open.retain(|row| rows.iter().all(|recent| recent.id != row.id));
            rows.append(&mut open);
        }
        rows.retain(|row| row.host == *host);
        rows.truncate(MAX_RECENT + MAX_OPEN);
        Ok(rows)
    }

    async fn get<T: DeserializeOwned>(&self, node: NodeId, path: &str) -> Reply<T> {
        let cluster = self.cluster.as_ref();
        let cluster = cluster.ok_or_else(super::cluster::standalone_error)?;
        cluster.forward(node, &Request::get(path)).await?.read()
    }
}

/// Holds the node only during a round, so that it can stop in between.
async fn poll_until_idle(node: Weak<NodeState>) {
    while let Some(node) = node.upgrade().filter(|n| !n.fleet_cache.clear_if_idle()) {
        let hosts = node.poll_round().await;
        tokio::time::sleep(poll_interval(hosts)).await;
    }
}

fn unreported(host: HostName) -> FleetHost {
    FleetHost {
        host,
        health: HostHealth::Pending,
        reported_at: None,
        environment: None,
        mode: None,
        problems: Vec::new(),
        incidents_open: 0,
    }
}

fn reported(host: HostName, status: Status) -> FleetHost {
    let mut problems = status.problems;
    // Those lines repeat incidents about the cluster, which are listed as incidents.
    problems.retain(|line| !line.contains(hale_pipeline::watch::INCIDENT_REFERENCE));
    let failing = (status.sources.iter()).filter(|source| source.state == SourceState::Failing);
    problems.extend(failing.map(|source| {
        let name = format!("{} {}", source.name, source.target);
        format!("cannot read {}: {}", name.trim_end(), source.detail)
    }));
    FleetHost {
        health: match problems.is_empty() {
            true => HostHealth::Healthy,
            false => HostHealth::Warning,
        },
        reported_at: Some(now()),
        environment: Some(status.environment),
        mode: Some(status.mode),
        problems,
        ..unreported(host)
    }
}
