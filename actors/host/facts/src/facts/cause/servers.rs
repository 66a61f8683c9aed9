//! Measures the servers on which a failing service depends.
//!
//! They are the one that its log names, or else the peers in its snapshot and the host's other
//! services. Hale connects only to a peer in the snapshot, never to an address that only a log names.

use super::classify::dependency_down;
use super::evidence::Evidence;
use super::findings::{self, Finding};
use super::patterns::Test;
use super::{Kind, blocking, databases};
use crate::facts::Facts;
use crate::facts::database::State;
use futures_util::future::join_all;
use hale_host::address;
use hale_host::proc::net;
use hale_model::Timestamp;
use hale_model::log_meaning::{Meaning, is_any};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

pub(in crate::facts) const MAX_PEERS: usize = 8;
const MAX_SERVICES: usize = 32;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A service that takes longer to examine is not ready.
const READY_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that a running service has to reconnect to a server that is back.
const RECONNECT_DELAY: Duration = Duration::from_secs(10);
/// A server's earlier start does not explain the errors of a running service.
const MAX_RECOVERY_AGE: Duration = Duration::from_secs(600);
const DNS_PORT: u16 = 53;
const LOST_CONNECTION: [Meaning; 3] = [Meaning::DatabaseLost, Meaning::Disconnect, Meaning::Outage];

/// Another service of this host.
#[derive(Debug, Clone, Default)]
pub(super) struct Neighbor {
    pub(super) is_backend: bool,
    pub(super) is_ready: bool,
    /// Its name, if it is down and served DNS when it was healthy.
    pub(super) lost_resolver: Option<String>,
    pub(super) ports: BTreeSet<u16>,
    /// The age of its oldest process, if it runs.
    pub(super) age: Option<Duration>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Servers {
    /// Whether each peer in the snapshot accepts connections.
    pub(super) peers: BTreeMap<String, bool>,
    /// The same for each logged address that is on this host or in the snapshot.
    pub(super) logged: BTreeMap<String, bool>,
    pub(super) neighbors: Vec<Neighbor>,
}

fn is_about_server(finding: &Finding) -> bool {
    finding.cause.kind == Kind::DependencyDown
}

/// Returns whether a server may be why the service exited, although its log blames none.
fn may_lack_server(evidence: &Evidence) -> bool {
    let has_exited = evidence
        .unit
        .as_ref()
        .is_some_and(|unit| unit.exit_status != 0);
    let lost_one = evidence
        .error_line()
        .is_some_and(|line| is_any(&line, &LOST_CONNECTION));
    has_exited
        && evidence.failed_at().is_some()
        && !evidence.service.is_proxy
        && !evidence.service.is_backend
        && (evidence.fails_to_start() && !evidence.has_tried_change() || lost_one)
}

pub(super) async fn examine(facts: &Facts, evidence: &mut Evidence) {
    let is_failing = evidence.failed_at().is_some()
        || !evidence.service.is_proxy && evidence.health.as_ref().is_some_and(|h| !h.is_up);
    if !(is_failing && evidence.findings.iter().any(is_about_server) || may_lack_server(evidence)) {
        return;
    }
    let known = evidence
        .snapshot
        .as_ref()
        .map(|snapshot| snapshot.peers.clone());
    let known: Vec<String> = known.into_iter().flatten().take(MAX_PEERS).collect();
    let peers: Vec<_> = known.iter().map(|peer| accepts(peer)).collect();
    // If the log blames no server, only a peer or a newly started backend can change the result.
    let blames_one = evidence.findings.iter().any(is_about_server);
    let down_for = evidence.failed_at().map(|at| evidence.checked_at.since(at));
    let matters =
        |n: &Neighbor| blames_one || n.age < down_for || known.iter().any(|peer| n.may_serve(peer));
    let mut others = other_services(facts);
    others.retain(|other| {
        blames_one
            || !known.is_empty()
            || crate::facts::service::identify(other.target()).is_backend
    });
    let listeners: Arc<[_]> = blocking(net::listeners)
        .await
        .flatten()
        .unwrap_or_default()
        .into();
    let neighbors = Vec::from_iter(
        others
            .iter()
            .map(|other| neighbor(other, Arc::clone(&listeners), &matters)),
    );
    let (accepting, neighbors) = tokio::join!(join_all(peers), join_all(neighbors));
    let mut servers = Servers {
        peers: known.into_iter().zip(accepting).collect(),
        neighbors: neighbors.into_iter().flatten().collect(),
        ..Servers::default()
    };
    for address in logged_addresses(evidence) {
        let is_up = match listens(&address).await {
            // No client can have supplied the names in a failed start.
            None if evidence.fails_to_start() => resolved(&address, &servers.peers).await,
            None => servers.peers.get(&address).copied(),
            local => local,
        };
        servers.logged.extend(is_up.map(|is_up| (address, is_up)));
    }
    apply(evidence, &servers);
}

fn logged_addresses(evidence: &Evidence) -> Vec<String> {
    let findings = evidence
        .findings
        .iter()
        .filter(|f| is_about_server(f) && f.test != Test::Name);
    findings
        .filter_map(|f| f.cause.peer.clone())
        .take(3)
        .collect()
}

async fn listens(address: &str) -> Option<bool> {
    let address = address.to_owned();
    blocking(move || findings::listens_here(&address))
        .await
        .ok()?
}

/// Returns whether a peer in the snapshot accepts connections.
pub(in crate::facts) async fn accepts(peer: &str) -> bool {
    match listens(peer).await {
        Some(true) => true,
        // A container's port may be forwarded without a listener.
        _ => matches!(
            timeout(CONNECT_TIMEOUT, hale_host::tcp::probe(peer)).await,
            Ok(Ok(_))
        ),
    }
}

async fn resolved(address: &str, peers: &BTreeMap<String, bool>) -> Option<bool> {
    let found = timeout(findings::LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await;
    let found: Vec<String> = found.ok()?.ok()?.map(|a| a.to_string()).collect();
    match found.iter().find_map(|address| peers.get(address)).copied() {
        None => listens(found.first()?).await,
        known => known,
    }
}

fn other_services(facts: &Facts) -> Vec<Facts> {
    let own = facts.target();
    let targets = facts.resources.clients.targets();
    let key = if own.text("unit").is_some() {
        "unit"
    } else {
        "name"
    };
    let others = targets.filter(|other| other.text(key) != own.text(key));
    others
        .take(MAX_SERVICES)
        .map(|target| facts.about(target))
        .collect()
}

/// Tests its readiness only if it `matters`, because that sends it requests.
async fn neighbor(
    facts: &Facts,
    listeners: Arc<[net::TcpSocket]>,
    matters: &(dyn Fn(&Neighbor) -> bool + Sync),
) -> Option<Neighbor> {
    let service = facts.service().await.ok()??;
    let pids = service.pids.clone();
    let ports = blocking(move || ports_of(&pids, &listeners)).await.ok()?;
    let is_ready = async {
        let is_active = facts.unit().await.ok()?.is_none_or(|unit| unit.is_active);
        // A proxy's check may lead to the service that is failing.
        let is_up =
            service.is_proxy || facts.health().await.ok()?.is_none_or(|health| health.is_up);
        let state = Box::pin(databases::own_state(facts, &service.product)).await;
        let is_unready = matches!(
            state,
            Some(State::Starting | State::Busy | State::Full | State::Timeout)
        );
        Some(is_active && is_up && !is_unready)
    };
    let runs = service.is_running && !service.is_suspended;
    let snapshot = facts.known_good().ok().flatten();
    let is_dns = |local: &String| address::split(local).is_some_and(|(_, port)| port == DNS_PORT);
    let is_lost = !runs && snapshot.is_some_and(|known| known.listens.iter().any(is_dns));
    let mut found = Neighbor {
        lost_resolver: facts
            .target()
            .text("name")
            .filter(|_| is_lost)
            .map(str::to_owned),
        is_backend: service.is_backend,
        is_ready: false,
        ports,
        age: service.age,
    };
    found.is_ready =
        runs && matters(&found) && matches!(timeout(READY_TIMEOUT, is_ready).await, Ok(Some(true)));
    Some(found)
}

fn ports_of(pids: &[i32], listeners: &[net::TcpSocket]) -> BTreeSet<u16> {
    let descriptors = pids
        .iter()
        .filter_map(|pid| hale_host::proc::of(*pid).descriptors().ok());
    let inodes: BTreeSet<u64> = descriptors
        .flatten()
        .filter_map(|fd| fd.socket_inode())
        .collect();
    listeners
        .iter()
        .filter(|s| inodes.contains(&s.inode))
        .map(|s| s.local_address.port())
        .collect()
}

impl Neighbor {
    fn may_serve(&self, peer: &str) -> bool {
        match address::split(peer) {
            Some((_, port)) => self.ports.contains(&port),
            None => self.is_backend && self.age.is_some(),
        }
    }

    /// Returns whether it has started since the service failed, or while the service kept running.
    fn has_recovered(&self, evidence: &Evidence) -> bool {
        let Some(age) = self.age.filter(|_| self.is_ready) else {
            return false;
        };
        match evidence.failed_at() {
            Some(at) => age < evidence.checked_at.since(at),
            None => {
                let was_up_since =
                    |at: Timestamp| age > evidence.checked_at.since(at) + RECONNECT_DELAY;
                (RECONNECT_DELAY..MAX_RECOVERY_AGE).contains(&age)
                    && evidence.service.age > Some(age + RECONNECT_DELAY)
                    && !evidence.opened_at.is_some_and(was_up_since)
            }
        }
    }
}

/// What the host shows about the server of a finding.
#[derive(Debug, Clone, PartialEq)]
enum Verdict {
    /// It is unavailable, at this address.
    Down(String),
    /// It responds, and may have done so all along.
    Up,
    /// It has been started again or the service has given up on it, and it responds.
    Recovered,
    Unknown,
}

impl Servers {
    fn of_address(&self, peer: &str, is_up: bool, evidence: &Evidence) -> Verdict {
        let mut owners = self.neighbors.iter().filter(|n| n.may_serve(peer));
        if !is_up || owners.clone().any(|owner| !owner.is_ready) {
            Verdict::Down(peer.to_owned())
        } else if owners.any(|owner| owner.has_recovered(evidence)) {
            Verdict::Recovered
        } else {
            Verdict::Up
        }
    }

    /// A snapshot can miss a peer with short connections, so the `candidates` count as well.
    fn of_unnamed(&self, evidence: &Evidence, candidates: impl Fn(&Neighbor) -> bool) -> Verdict {
        let peers = self
            .peers
            .iter()
            .map(|(peer, is_up)| self.of_address(peer, *is_up, evidence));
        let peers: Vec<Verdict> = peers.collect();
        let mut others = self.neighbors.iter().filter(|n| candidates(n));
        let backends: Vec<&Neighbor> = self.neighbors.iter().filter(|n| n.is_backend).collect();
        let down = peers.iter().find(|peer| matches!(peer, Verdict::Down(_)));
        let has_recovered = peers.contains(&Verdict::Recovered)
            || down.is_none() && others.any(|n| n.has_recovered(evidence));
        // A start shows whether the service still needs a peer that remains down.
        if has_recovered && (down.is_none() || !evidence.service.is_running) {
            Verdict::Recovered
        } else if let Some(down) = down {
            down.clone()
        } else if peers.is_empty() && backends.is_empty()
            || backends.iter().any(|n| !n.is_ready)
            || evidence.has_tried_change()
        {
            Verdict::Unknown
        } else {
            Verdict::Up
        }
    }

    fn of_finding(&self, finding: &Finding, evidence: &Evidence) -> Verdict {
        if finding.test == Test::Name {
            let mut resolvers = self
                .neighbors
                .iter()
                .filter(|n| n.ports.contains(&DNS_PORT));
            let lost = self.neighbors.iter().find_map(|n| n.lost_resolver.clone());
            return match resolvers.any(|n| n.has_recovered(evidence)) {
                true => Verdict::Recovered,
                false => lost
                    .filter(|_| !finding.is_cleared)
                    .map_or(Verdict::Unknown, Verdict::Down),
            };
        }
        // A chain of exceptions names the address in only one of its lines.
        let named = finding
            .cause
            .peer
            .clone()
            .or_else(|| logged_addresses(evidence).into_iter().next());
        match named {
            Some(peer) => self.logged.get(&peer).map_or(Verdict::Unknown, |is_up| {
                self.of_address(&peer, *is_up, evidence)
            }),
            // A start shows at little cost whether a guess was right. A restart does not.
            None if evidence.service.is_running && finding.test == Test::Never => Verdict::Unknown,
            None => self.of_unnamed(evidence, |n| {
                n.is_backend || !evidence.service.is_running && !n.ports.is_empty()
            }),
        }
    }
}

pub(super) fn apply(evidence: &mut Evidence, servers: &Servers) {
    let verdict = |f: &Finding| is_about_server(f).then(|| servers.of_finding(f, evidence));
    let mut verdicts: Vec<Option<Verdict>> = evidence.findings.iter().map(verdict).collect();
    let is_down = !evidence.service.is_running;
    for (finding, verdict) in evidence.findings.iter_mut().zip(&verdicts) {
        match verdict {
            Some(Verdict::Down(peer)) => {
                (finding.is_cleared, finding.cause.is_confirmed) = (false, true);
                finding.cause.peer = Some(peer.clone());
            }
            Some(Verdict::Recovered) => finding.is_cleared = true,
            Some(Verdict::Up) => finding.is_cleared |= is_down,
            Some(Verdict::Unknown) | None => {}
        }
    }
    if verdicts.iter().all(Option::is_none) && may_lack_server(evidence) {
        match servers.of_unnamed(evidence, |n| n.is_backend) {
            Verdict::Down(peer) => evidence.blocked_by = Some(dependency_down(&peer)),
            other => verdicts.push(Some(other)),
        }
    }
    if verdicts.contains(&Some(Verdict::Recovered)) {
        evidence.repaired = Some(Kind::DependencyDown);
    }
}
