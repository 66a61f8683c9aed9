//! Resolves addresses with DNS, the ledger's names and direct requests to other nodes.

use super::owner::{self, Query};
use super::{Behind, Map, Probed};
use hale_host::address;
use hale_model::HostName;
use hale_model::hosts::Claim;
use hale_model::map::{HostMap, MAX_DEPENDENCIES, Target};
use hale_model::sync::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use tokio::time::timeout;

const DNS_TIMEOUT: Duration = Duration::from_secs(1);
/// A host is not asked again within this time.
const REQUEST_INTERVAL: Duration = Duration::from_secs(2);
/// Times the square of the cluster's size, this is the pause between searches of all hosts. That limits
/// a whole cluster to 50 such requests a second.
const SEARCH_INTERVAL: Duration = Duration::from_millis(20);
/// Up to this many hosts, a node's first search is not delayed.
const SMALL_CLUSTER: u32 = 20;

/// The other hosts' addresses and listeners.
#[derive(Default)]
pub(super) struct Directory {
    /// When each was last asked, and its response if it gave one.
    hosts: BTreeMap<HostName, (Instant, Option<HostMap>)>,
    /// The earliest time of the next search of all hosts.
    search_at: Option<Instant>,
}

impl Map {
    /// Returns what is behind an address now. A host that does not respond keeps what it had.
    pub(super) async fn look_up(&self, address: &str) -> Vec<Target> {
        let query = self.query(address).await;
        let local = owner::of(&query, &self.local(), &[]);
        if matches!(query, Query::Socket(_)) || is_resolved(&local) {
            return local;
        }
        let before = self.remembered(address, &query);
        let mut likely = self.named_by(&query);
        likely.extend(before.iter().filter_map(Target::host).cloned());
        self.ask(likely).await;
        let is_member = |host: &HostName| self.members().contains(host);
        if matches!(&query, Query::Port(_, ips, None) if !ips.is_empty())
            && !is_resolved(&self.owners(&query))
            && self.may_search()
        {
            self.ask(self.members()).await;
        }
        let mut found = self.owners(&query);
        let is_name = matches!(query, Query::Name(..));
        if is_name || !is_resolved(&found) {
            let lacks_dns = matches!(&query, Query::Port(_, ips, None) if ips.is_empty());
            let is_kept = |old: &Target| {
                old.host()
                    .is_some_and(|host| is_member(host) && (lacks_dns || self.is_silent(host)))
            };
            found.extend(before.into_iter().filter(is_kept));
        }
        // Services sort first, and `Outside` last.
        found.sort();
        found.dedup();
        let services = found.iter().filter_map(Target::service).count();
        found.truncate(services.clamp(1, MAX_DEPENDENCIES));
        found
    }

    /// Returns the service behind each address, if exactly one member has it. `own` is this host's part.
    pub async fn find_probed(&self, own: &HostMap, addresses: &[Probed]) -> Vec<Option<Behind>> {
        let members = Vec::from_iter(addresses.iter().map(|probed| self.member(probed.host())));
        let mut hosts = BTreeSet::from_iter(members.iter().flatten().cloned());

        // Any member may have a site. Each is asked once, and after that as often as a search is allowed.
        if members.contains(&None) {
            let may_search = self.may_search();
            let is_candidate = |host: &HostName| match lock(&self.directory).hosts.get(host) {
                Some((_, Some(map))) => addresses
                    .iter()
                    .any(|probed| probed.behind(map, false).is_some()),
                Some((_, None)) => false,
                None => true,
            };
            hosts.extend(
                self.members()
                    .into_iter()
                    .filter(|host| may_search || is_candidate(host)),
            );
        }
        self.ask(hosts).await;

        let directory = lock(&self.directory);
        let find = |(probed, member): (&Probed, Option<HostName>)| {
            let others = directory.hosts.values().filter_map(|(_, map)| map.as_ref());
            let maps = std::iter::once(own).chain(others);
            let mut found = maps
                .filter(|map| member.as_ref().is_none_or(|member| *member == map.host))
                .filter_map(|map| probed.behind(map, member.is_some()));
            found.next().filter(|_| found.next().is_none())
        };
        addresses.iter().zip(members).map(find).collect()
    }

    async fn query(&self, address: &str) -> Query {
        if address.starts_with('/') {
            return Query::Socket(address.to_owned());
        }
        let Some((host, port)) = address::split(address) else {
            let placed = address
                .rsplit_once('@')
                .and_then(|(service, host)| Some((service, self.member(host)?)));
            return match placed {
                Some((service, host)) => Query::Name(service.to_owned(), Some(host)),
                None => Query::Name(address.to_owned(), None),
            };
        };
        let found = timeout(DNS_TIMEOUT, tokio::net::lookup_host(address.to_owned())).await;
        let ips: Vec<IpAddr> = found
            .into_iter()
            .flatten()
            .flatten()
            .map(|a| a.ip().to_canonical())
            .collect();
        // `db.example.com` need not be the member `db`, so a name counts only without an address.
        let member = match ips.is_empty() {
            true => self.member(host),
            false => ips.iter().find_map(|ip| self.member(&ip.to_string())),
        };
        Query::Port(port, ips, member)
    }

    /// Returns the targets of an edge with this address, in any spelling.
    fn remembered(&self, address: &str, query: &Query) -> Vec<Target> {
        let mut spellings = vec![address.to_owned()];
        if let Query::Port(port, ips, _) = query {
            spellings.extend(ips.iter().map(|ip| SocketAddr::new(*ip, *port).to_string()));
        }
        spellings
            .iter()
            .filter_map(|address| self.known(address))
            .min()
            .unwrap_or_default()
    }

    /// Returns the hosts that the ledger suggests.
    fn named_by(&self, query: &Query) -> BTreeSet<HostName> {
        match query {
            Query::Name(name, None) => self.deps.consensus.read_stale(|ledger| {
                let hosts = ledger
                    .roster()
                    .filter(|(node, _)| ledger.services(node).iter().any(|s| s.as_str() == name));
                hosts
                    .map(|(_, host)| host.clone())
                    .take(MAX_DEPENDENCIES)
                    .collect()
            }),
            Query::Name(_, host) | Query::Port(_, _, host) => host.iter().cloned().collect(),
            Query::Socket(_) => BTreeSet::new(),
        }
    }

    async fn ask(&self, mut hosts: BTreeSet<HostName>) {
        let is_fresh = |host: &HostName| {
            lock(&self.directory)
                .hosts
                .get(host)
                .is_some_and(|(at, _)| at.elapsed() < REQUEST_INTERVAL)
        };
        hosts.retain(|host| *host != self.deps.host && !is_fresh(host));
        let Some(peers) = self.peers.get().filter(|_| !hosts.is_empty()) else {
            return;
        };
        let (responses, members) = (peers(hosts.clone()).await, self.members());
        let mut directory = lock(&self.directory);
        directory
            .hosts
            .extend(hosts.into_iter().map(|host| (host, (Instant::now(), None))));
        for mut map in responses {
            map.services
                .iter_mut()
                .for_each(|service| service.dependencies = vec![]);
            directory
                .hosts
                .insert(map.host.clone(), (Instant::now(), Some(map)));
        }
        directory.hosts.retain(|host, _| members.contains(host));
    }

    fn owners(&self, query: &Query) -> Vec<Target> {
        let (own, directory) = (self.local(), lock(&self.directory));
        let others = Vec::from_iter(directory.hosts.values().filter_map(|(_, map)| map.as_ref()));
        owner::of(query, &own, &others)
    }

    fn may_search(&self) -> bool {
        let hosts = u32::try_from(self.members().len()).unwrap_or(u32::MAX);
        let mut directory = lock(&self.directory);
        let (now, interval) = (Instant::now(), SEARCH_INTERVAL * hosts.saturating_pow(2));
        // Hosts that start together must not all search at once.
        let phase = (self.deps.consensus.node().raft_id() % 1000) as u32;
        let first = || match hosts <= SMALL_CLUSTER {
            true => now,
            false => now + interval / 1000 * phase,
        };
        let is_due = now >= *directory.search_at.get_or_insert_with(first);
        if is_due {
            directory.search_at = Some(now + interval);
        }
        is_due
    }

    fn is_silent(&self, host: &HostName) -> bool {
        *host != self.deps.host
            && lock(&self.directory)
                .hosts
                .get(host)
                .is_none_or(|(_, map)| map.is_none())
    }

    pub(crate) fn member(&self, name: &str) -> Option<HostName> {
        self.deps
            .consensus
            .read_stale(|ledger| Some(ledger.member(&Claim::new(name))?.1.clone()))
    }

    fn members(&self) -> BTreeSet<HostName> {
        self.deps
            .consensus
            .read_stale(|ledger| ledger.roster().map(|(_, host)| host.clone()).collect())
    }
}

fn is_resolved(targets: &[Target]) -> bool {
    matches!(targets.first(), Some(Target::Service(_)))
}
