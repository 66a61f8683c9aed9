//! What this host knows about one of its services, and when that expires.

use hale_model::Timestamp;
use hale_model::map::{Dependency, MAX_DEPENDENCIES, ServiceRef, Source, Target};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const MAX_ADDRESS_BYTES: usize = 260;
/// How long an edge is kept while its service is healthy without using it.
const RETENTION: Duration = Duration::from_secs(86_400);
/// The same for an address that was only seen failing, and may have been a mistake.
const MEASURED_RETENTION: Duration = Duration::from_secs(3600);
const MIN_LOOKUP_INTERVAL: Duration = Duration::from_secs(3);
const MAX_LOOKUP_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Edges {
    pub(super) listens: BTreeSet<String>,
    pub(super) by_address: BTreeMap<String, Edge>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Edge {
    /// For how long each source has not confirmed it, counting only the service's healthy time.
    unused: BTreeMap<Source, Duration>,
    /// Empty before the first lookup. A name can denote several services.
    pub(super) targets: Vec<Target>,
    /// The times of the first and the latest lookup since the node started.
    #[serde(skip)]
    lookups: Option<(Timestamp, Timestamp)>,
}

impl Edges {
    /// Confirms an edge, and returns whether it is new. At the limit it replaces one that leads outside.
    pub(super) fn see(&mut self, address: &str, source: Source) -> bool {
        if address.is_empty() || address.len() > MAX_ADDRESS_BYTES {
            return false;
        }
        let is_new = !self.by_address.contains_key(address);
        if is_new && self.by_address.len() >= MAX_DEPENDENCIES {
            let spare = self.by_address.iter().filter(|(_, edge)| {
                !edge.unused.contains_key(&Source::Declared)
                    && (edge.is_outside() || source == Source::Declared)
            });
            let oldest = spare
                .max_by_key(|(_, edge)| (edge.is_outside(), edge.unused.values().min().copied()));
            let Some(oldest) = oldest.map(|(address, _)| address.clone()) else {
                return false;
            };
            self.by_address.remove(&oldest);
        }
        let edge = self.by_address.entry(address.to_owned()).or_default();
        edge.unused.insert(source, Duration::ZERO);
        is_new
    }

    /// Sets all edges of a source that is a configuration.
    pub(super) fn replace(&mut self, source: Source, addresses: &BTreeSet<String>) {
        self.by_address.retain(|address, edge| {
            edge.unused
                .retain(|own, _| *own != source || addresses.contains(address));
            !edge.unused.is_empty()
        });
        for address in addresses {
            self.see(address, source);
        }
    }

    /// Counts time in which the service was healthy. An outage therefore expires nothing.
    pub(super) fn age(&mut self, elapsed: Duration) {
        self.by_address.retain(|_, edge| {
            edge.unused.retain(|source, unused| {
                *unused = unused.saturating_add(elapsed);
                match source {
                    Source::Measured => *unused < MEASURED_RETENTION,
                    _ => *unused < RETENTION,
                }
            });
            !edge.unused.is_empty()
        });
    }

    /// Returns the dependencies, with one for all addresses of the same service.
    pub(super) fn dependencies(&self, own: &ServiceRef) -> Vec<Dependency> {
        let mut all: Vec<Dependency> = vec![];
        for (address, edge) in &self.by_address {
            // A name in a trace does not show which of several servers is meant.
            let is_certain = edge.targets.len() == 1 || edge.unused.contains_key(&Source::Declared);
            for target in edge
                .targets
                .iter()
                .filter(|t| is_certain && t.service() != Some(own))
            {
                let sources = edge.unused.keys().copied();
                match all
                    .iter_mut()
                    .find(|d| target.service().is_some() && d.target == *target)
                {
                    Some(known) => known.sources.extend(sources),
                    None => all.push(Dependency {
                        address: address.clone(),
                        target: target.clone(),
                        sources: sources.collect(),
                    }),
                }
            }
        }
        all.sort_by(|a, b| a.target.cmp(&b.target));
        all.truncate(MAX_DEPENDENCIES);
        all
    }
}

impl Edge {
    fn is_outside(&self) -> bool {
        self.targets == [Target::Outside]
    }

    /// Returns whether a lookup is due, and notes it. An unresolved edge is retried with backoff.
    pub(super) fn start_lookup(&mut self, now: Timestamp) -> bool {
        let (first, last) = self.lookups.unwrap_or((now, Timestamp::default()));
        let interval = match self.targets.first() {
            Some(Target::Service(_)) => MAX_LOOKUP_INTERVAL,
            _ => (last.since(first) / 4).clamp(MIN_LOOKUP_INTERVAL, MAX_LOOKUP_INTERVAL),
        };
        let is_due = now < last || now.since(last) >= interval;
        if is_due {
            self.lookups = Some((first, now));
        }
        is_due
    }

    /// Makes a lookup due, because the cluster has changed.
    pub(super) fn invalidate(&mut self) {
        self.lookups = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_lasts_while_any_source_confirms_it() {
        let mut edges = Edges::default();
        edges.replace(Source::Upstream, &["a:1".into(), "b:1".into()].into());
        edges.see("b:1", Source::Connection);
        edges.see("c:1", Source::Measured);
        edges.replace(Source::Upstream, &BTreeSet::new());
        edges.age(MEASURED_RETENTION);
        assert_eq!(Vec::from_iter(edges.by_address.keys()), ["b:1"]);
        edges.age(RETENTION);
        assert!(edges.by_address.is_empty());
    }

    #[test]
    fn a_crawler_does_not_displace_its_database() {
        let mut edges = Edges::default();
        for n in 0..200 {
            let address = format!("peer-{n}:1");
            assert!(edges.see(&address, Source::Connection));
            let target = if n == 0 {
                Target::Host("db-1".parse().unwrap())
            } else {
                Target::Outside
            };
            edges.by_address.get_mut(&address).unwrap().targets = vec![target];
            edges.age(Duration::from_secs(1));
        }
        assert_eq!(edges.by_address.len(), MAX_DEPENDENCIES);
        assert!(edges.by_address.contains_key("peer-0:1"));
    }
}
