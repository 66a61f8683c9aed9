//! Folds like hosts together, and orders the result from clients to servers.

use super::{MappedService, ServiceHealth, ServiceMap, Source};
use crate::HostName;
use std::collections::{BTreeMap, BTreeSet};

/// A longer chain is not followed further.
const MAX_DEPTH: usize = 32;

/// A service on hosts that have the same health and dependencies, or an address that is not watched.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// The service's name, or the address.
    pub name: String,
    /// The hosts. There is none for an address outside the cluster.
    pub hosts: BTreeSet<HostName>,
    /// The health of a service.
    pub health: Option<ServiceHealth>,
    /// The indexes of the groups that it uses, and how that is known.
    pub uses: BTreeMap<usize, BTreeSet<Source>>,
    /// The length of the longest chain of clients above it.
    pub depth: usize,
}

impl Group {
    /// Returns up to `limit` hosts by name, and counts the rest.
    pub fn place(&self, limit: usize) -> String {
        let named = Vec::from_iter(self.hosts.iter().take(limit).map(HostName::as_str));
        match self.hosts.len() - named.len() {
            _ if self.hosts.is_empty() => "outside the cluster".to_owned(),
            0 => named.join(", "),
            more => format!("{} and {more} more", named.join(", ")),
        }
    }

    /// Returns its name and place, such as `shop on web-1, web-2`.
    pub fn label(&self) -> String {
        let joint = if self.hosts.is_empty() { "," } else { " on" };
        format!("{}{joint} {}", self.name, self.place(3))
    }
}

impl ServiceMap {
    /// Returns the groups.
    pub fn fold(&self) -> Vec<Group> {
        let mut clients: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        for service in &self.services {
            for target in service
                .dependencies
                .iter()
                .filter_map(|d| d.target.service())
            {
                clients
                    .entry(target.clone())
                    .or_default()
                    .insert(service.service.as_str());
            }
        }
        let mut alike: BTreeMap<_, Vec<&MappedService>> = BTreeMap::new();
        for service in &self.services {
            let targets = service
                .dependencies
                .iter()
                .filter_map(|d| d.target.service());
            let servers = BTreeSet::from_iter(targets.map(|target| target.service.as_str()));
            let key = (
                service.health,
                &service.service,
                servers,
                clients.get(&service.reference()),
            );
            alike.entry(key).or_default().push(service);
        }
        let (mut groups, mut index) = (vec![], BTreeMap::new());
        for ((health, name, ..), members) in &alike {
            index.extend(
                members
                    .iter()
                    .map(|member| (member.reference(), groups.len())),
            );
            groups.push(Group {
                name: name.to_string(),
                hosts: members.iter().map(|member| member.host.clone()).collect(),
                health: Some(*health),
                ..Group::default()
            });
        }
        let mut addresses = BTreeMap::new();
        for (from, members) in alike.values().enumerate() {
            for dependency in members.iter().flat_map(|member| &member.dependencies) {
                let known = dependency
                    .target
                    .service()
                    .and_then(|service| index.get(service));
                let to = match known {
                    Some(to) => *to,
                    None => *addresses.entry(&dependency.address).or_insert(groups.len()),
                };
                if to == groups.len() {
                    groups.push(Group {
                        name: dependency.address.clone(),
                        ..Group::default()
                    });
                }
                groups[to].hosts.extend(dependency.target.host().cloned());
                groups[from]
                    .uses
                    .entry(to)
                    .or_default()
                    .extend(&dependency.sources);
            }
        }
        set_depths(&mut groups);
        groups
    }
}

/// Works in reverse postorder, in which only an edge that closes a cycle points backward.
fn set_depths(groups: &mut [Group]) {
    let used = BTreeSet::from_iter(groups.iter().flat_map(|group| group.uses.keys().copied()));
    let (mut pending, mut order) = (BTreeSet::new(), vec![]);
    for start in (0..groups.len())
        .filter(|at| !used.contains(at))
        .chain(0..groups.len())
    {
        visit(groups, start, 0, &mut pending, &mut order);
    }
    for from in order.into_iter().rev() {
        pending.remove(&from);
        for to in Vec::from_iter(groups[from].uses.keys().copied()) {
            if pending.contains(&to) {
                groups[to].depth = groups[to].depth.max(groups[from].depth + 1);
            }
        }
    }
}

fn visit(
    groups: &[Group],
    at: usize,
    depth: usize,
    seen: &mut BTreeSet<usize>,
    order: &mut Vec<usize>,
) {
    if depth < MAX_DEPTH && seen.insert(at) {
        for next in groups[at].uses.keys() {
            visit(groups, *next, depth + 1, seen, order);
        }
        order.push(at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::{Dependency, Target};

    fn service(host: &str, name: &str, uses: &[(&str, &str)]) -> MappedService {
        let dependency = |&(host, name): &(&str, &str)| Dependency {
            address: name.into(),
            target: match host {
                "" => Target::Outside,
                _ => Target::Service(service(host, name, &[]).reference()),
            },
            sources: [Source::Connection].into(),
        };
        MappedService {
            host: host.parse().unwrap(),
            service: name.parse().unwrap(),
            health: ServiceHealth::Healthy,
            listens: BTreeSet::new(),
            dependencies: uses.iter().map(dependency).collect(),
        }
    }

    fn folded(services: Vec<MappedService>) -> Vec<String> {
        let groups = ServiceMap {
            services,
            silent: vec![],
        }
        .fold();
        groups
            .iter()
            .map(|g| format!("{} {}", g.depth, g.label()))
            .collect()
    }

    #[test]
    fn like_hosts_fold_and_a_failing_one_stands_apart() {
        let mut all = vec![service("db-1", "db", &[])];
        for host in (100..600).map(|n| format!("w{n}")) {
            all.push(service(&host, "shop", &[("db-1", "db"), ("", "pay:443")]));
            all.push(service(&host, "nginx", &[(host.as_str(), "shop")]));
        }
        all[1].health = ServiceHealth::Failing;
        let expected = [
            "1 shop on w100",
            "2 db on db-1",
            "0 nginx on w100, w101, w102 and 497 more",
            "1 shop on w101, w102, w103 and 496 more",
            "2 pay:443, outside the cluster",
        ];
        assert_eq!(folded(all), expected);
    }

    #[test]
    fn a_cycle_is_ordered_from_where_it_is_entered() {
        let all =
            [("a", "b"), ("b", "a"), ("c", "b")].map(|(from, to)| service("h", from, &[("h", to)]));
        assert_eq!(folded(all.into()), ["2 a on h", "1 b on h", "0 c on h"]);
    }
}
