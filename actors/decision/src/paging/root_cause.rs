//! Finds the failure that explains an incident.
//!
//! Each node describes its failures with the root that it has found for them, so a dependent needs
//! to ask only its direct dependencies. The path to that root reveals cycles, as in BGP.

use hale_model::IncidentId;
use hale_model::ServiceName;
use hale_model::map::{Root, RootKind};
use hale_model::measurement::Blame;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

/// A dependent may detect a fault this much earlier than its dependency does.
const MAX_HEAD_START: Duration = Duration::from_secs(20);
/// An outage this long after a resource became scarce is more harm, and pages again.
const WORSENING_DELAY: Duration = Duration::from_secs(60);
/// Limit on the incidents between a dependent and its root.
const MAX_PATH: usize = 8;

/// An incident with lasting harm, as its dependents see it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// Its service.
    pub service: Option<ServiceName>,
    /// The root under whose alert it is announced, which may be the incident itself.
    pub root: Root,
    /// The incidents from this one to that root.
    pub(super) path: Vec<IncidentId>,
    /// A duration, because the hosts' clocks may differ.
    pub(super) lasted: Duration,
    /// It fails its clients, and is not merely near a limit.
    pub(super) is_down: bool,
    /// Its root has paged.
    pub(super) is_paged: bool,
    /// The keys of its symptoms that are about a resource of the host.
    pub(super) resources: Vec<String>,
}

/// A dependency that is not known to work.
#[derive(Debug, Clone, PartialEq)]
pub enum Upstream {
    /// Its node reports this failure, of the service or of the host.
    Failing(Failure),
    /// Its host is dead, or it is an outside address that was measured as down.
    Down(Root),
    /// Its node does not respond.
    Silent,
}

/// An incident's way to its root.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Link {
    pub(super) root: Root,
    /// The incidents on the way, without the dependent.
    pub(super) path: Vec<IncidentId>,
    /// The root has paged.
    pub(super) is_paged: bool,
    /// The root's page does not cover the dependent's harm.
    pub(super) is_worse: bool,
}

/// An incident whose root is sought.
pub(super) struct Dependent<'a> {
    pub(super) id: &'a IncidentId,
    pub(super) own: &'a Failure,
    pub(super) blame: &'a Blame,
    pub(super) link: Option<&'a Link>,
}

/// Returns whether a symptom's key names a resource that a host's services share.
pub(super) fn is_resource(key: &str) -> bool {
    mount(key).is_some() || key.ends_with(":host")
}

fn mount(key: &str) -> Option<&str> {
    let (class, mount) = key.split_once(':')?;
    ["disk", "inodes", "mount"]
        .contains(&class)
        .then_some(mount)
}

impl Dependent<'_> {
    /// Returns the link to the deepest failure, given the others of this host and the dependencies.
    pub(super) fn find(&self, local: &[Failure], upstreams: &[Upstream]) -> Option<Link> {
        let is_other = |failure: &&Failure| failure.path.first() != Some(self.id);
        let mut scarce = local
            .iter()
            .filter(is_other)
            .filter(|other| self.lacks(other));
        if let Some((other, mut link)) = scarce.find_map(|other| Some((other, self.follow(other)?)))
        {
            link.root.kind = RootKind::Resource;
            link.is_worse = self.own.is_down
                && !other.is_down
                && other.lasted > self.own.lasted + WORSENING_DELAY;
            return Some(link);
        }
        if !self.blame.allows_dependency() || !self.own.resources.is_empty() {
            return None;
        }
        let links = upstreams.iter().filter_map(|upstream| match upstream {
            Upstream::Failing(other) if is_other(&other) && self.suffers_from(other) => {
                self.follow(other)
            }
            Upstream::Down(root) => Some(Link {
                root: root.clone(),
                path: vec![],
                is_paged: false,
                is_worse: false,
            }),
            _ => None,
        });
        // Of two faults, it stays with the one that it has. The other has an alert of its own.
        links.min_by_key(|link| {
            let is_new = self.link.is_none_or(|old| old.root.key != link.root.key);
            (
                link.root.kind == RootKind::Outside,
                is_new,
                link.root.key.clone(),
            )
        })
    }

    /// Returns whether it fails for lack of the resource that another incident is about.
    fn lacks(&self, other: &Failure) -> bool {
        let is_needed = |key: &String| match self.blame {
            _ if self.own.resources.contains(key) => true,
            Blame::Disk(path) => {
                mount(key).is_some_and(|mount| path.iter().all(|p| Path::new(p).starts_with(mount)))
            }
            Blame::Memory => key == "memory:host",
            _ => false,
        };
        // The resource's own incident leads, unless a service has paged for it already.
        (self.own.service.is_some() || other.is_paged) && other.resources.iter().any(is_needed)
    }

    fn suffers_from(&self, other: &Failure) -> bool {
        if other.service.is_none() {
            // The dependency passes its checks, but rejects requests for lack of space.
            return matches!(self.blame, Blame::Disk(None) | Blame::Dependency(None))
                && other.resources.iter().any(|key| mount(key).is_some());
        }
        let is_blamed = *self.blame != Blame::Unknown;
        let is_linked = self
            .link
            .is_some_and(|link| link.path.first() == other.path.first());
        is_blamed
            || other.is_down
                && (is_linked || self.own.lasted <= other.lasted.saturating_add(MAX_HEAD_START))
    }

    fn follow(&self, other: &Failure) -> Option<Link> {
        if let Some(at) = other.path.iter().position(|id| id == self.id) {
            // The oldest incident of a cycle gives up its link, and the others keep theirs.
            let is_oldest = other.path.iter().take(at).all(|id| id > self.id);
            let is_kept = |link: &&Link| !is_oldest && link.path.first() == other.path.first();
            return self.link.filter(is_kept).cloned();
        }
        let mut root = other.root.clone();
        if root.kind == RootKind::Resource {
            root.kind = RootKind::Incident;
        }
        (other.path.len() < MAX_PATH).then(|| Link {
            root,
            path: other.path.clone(),
            is_paged: other.is_paged,
            is_worse: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Timestamp;

    fn failure(n: i64, lasted: u64) -> Failure {
        let id = IncidentId::at(Timestamp::from_secs(n), 0);
        let root = Root {
            kind: RootKind::Incident,
            host: None,
            service: None,
            incident: Some(id.clone()),
            title: String::new(),
            key: n.to_string(),
        };
        Failure {
            service: "shop".parse().ok(),
            root,
            path: vec![id],
            lasted: Duration::from_secs(lasted),
            is_down: true,
            is_paged: false,
            resources: vec![],
        }
    }

    fn find(own: &Failure, blame: &Blame, link: Option<&Link>, other: Failure) -> Option<Link> {
        let dependent = Dependent {
            id: &own.path[0],
            own,
            blame,
            link,
        };
        match other.service {
            Some(_) => dependent.find(&[], &[Upstream::Failing(other)]),
            None => dependent.find(&[other], &[]),
        }
    }

    #[test]
    fn a_dependent_with_a_cause_of_its_own_has_no_root() {
        for (blame, lasted, is_down, expected) in [
            (Blame::Unknown, 12, true, true),
            (Blame::Own, 12, true, false),
            (Blame::Unknown, 45, true, false),
            (Blame::Unknown, 12, false, false),
            (Blame::Dependency(None), 45, false, true),
        ] {
            let other = Failure {
                is_down,
                ..failure(1, 10)
            };
            let link = find(&failure(0, lasted), &blame, None, other);
            assert_eq!(link.is_some(), expected, "{blame:?} {lasted} {is_down}");
        }
    }

    #[test]
    fn a_full_disk_explains_only_a_service_that_writes_to_it() {
        for (path, lasted, expected) in [
            ("/data/wal", 20, Some(false)),
            ("/data/wal", 900, Some(true)),
            ("/database", 20, None),
        ] {
            let disk = Failure {
                service: None,
                is_down: false,
                resources: vec!["disk:/data".into()],
                ..failure(1, lasted)
            };
            let link = find(&failure(0, 5), &Blame::Disk(Some(path.into())), None, disk);
            assert_eq!(link.map(|link| link.is_worse), expected);
        }
    }

    #[test]
    fn a_cycle_settles_on_its_oldest_incident() {
        for size in 2..6 {
            let mut links: Vec<Option<Link>> = vec![None; size];
            for _ in 0..20 {
                links = Vec::from_iter((0..size).map(|n| {
                    let next = (n + 1) % size;
                    let mut other = failure(next as i64, 5);
                    if let Some(link) = links[next].clone() {
                        other.root = link.root;
                        other.path.extend(link.path);
                    }
                    find(
                        &failure(n as i64, 5),
                        &Blame::Unknown,
                        links[n].as_ref(),
                        other,
                    )
                }));
            }
            assert_eq!(links.remove(0), None);
            assert!(links.into_iter().all(|link| link.unwrap().root.key == "0"));
        }
    }
}
