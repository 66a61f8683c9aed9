//! Finds the failure that explains an incident.
//!
//! Each node describes its failures with the root that it has found for them, so a dependent needs
//! to ask only its direct dependencies. The path to that root reveals cycles, as in BGP.

use hale_model::IncidentId;
use hale_model::ServiceName;
use hale_model::diagnosis::Blame;
use hale_model::map::{Root, RootKind};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

/// Two hosts detect one fault within this time of each other.
const MAX_HEAD_START: Duration = Duration::from_secs(20);
/// A service that has worked for this long without a dependency does not need it.
pub(super) const MAX_LAG: Duration = Duration::from_secs(90);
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
    /// Its root has no root only because that would close a cycle.
    #[serde(default)]
    pub(super) is_in_cycle: bool,
    /// See [`Link::is_guess`].
    #[serde(default)]
    pub(super) is_guess: bool,
}

/// A dependency that is not known to work.
#[derive(Debug, Clone, PartialEq)]
pub enum Upstream {
    /// Its node reports this failure, of the service or of the host.
    Failing(Failure),
    /// Its host is dead, or it is an outside address that was measured as down. With the time for
    /// which that has been known.
    Down(Root, Duration),
    /// Its node does not respond.
    Silent,
}

/// What is wrong with a service's dependencies.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Upstreams {
    /// The one whose address the service was measured to miss.
    pub named: Vec<Upstream>,
    /// All others.
    pub others: Vec<Upstream>,
    /// The dependencies of which some instance works.
    pub working: Vec<ServiceName>,
    /// The dependencies of its local dependencies, if those report no failure themselves.
    pub indirect: Vec<Upstream>,
    /// The services of this host that it uses, directly or through another.
    pub local: Vec<ServiceName>,
}

impl Upstreams {
    pub(super) fn all(&self) -> impl Iterator<Item = &Upstream> {
        self.named.iter().chain(&self.others)
    }

    /// Returns whether one of them counts an incident among its own causes.
    pub(super) fn lead_back_to(&self, id: &IncidentId) -> bool {
        self.all().any(|upstream| {
            matches!(upstream, Upstream::Failing(other) if other.path.iter().skip(1).any(|i| i == id))
        })
    }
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
    /// See [`Failure::is_in_cycle`].
    #[serde(default)]
    pub(super) is_in_cycle: bool,
    /// Some step on the way rests only on timing. The dependent may then share a page that is
    /// sent, but no window on the root covers it.
    #[serde(default)]
    pub(super) is_guess: bool,
}

/// An incident whose root is sought.
pub(super) struct Dependent<'a> {
    pub(super) id: &'a IncidentId,
    pub(super) own: &'a Failure,
    pub(super) blame: &'a Blame,
    pub(super) is_proxy: bool,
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
    pub(super) fn find(&self, local: &[Failure], upstreams: &Upstreams) -> Option<Link> {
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
        let named = upstreams
            .named
            .iter()
            .filter_map(|one| self.link_to(one, true, &[]));
        let links = named.chain(
            upstreams
                .others
                .iter()
                .filter_map(|one| self.link_to(one, false, &upstreams.working)),
        );
        // Nothing shows that its requests reach the service behind another, so that is a guess.
        let indirect = upstreams.indirect.iter().filter_map(|one| {
            let link = self.link_to(one, false, &[])?;
            Some(Link {
                is_guess: true,
                ..link
            })
        });
        let links = links.chain(indirect);
        // Of two faults, it stays with the one that it has. The other has an alert of its own.
        links.min_by_key(|link| {
            let is_new = self.link.is_none_or(|old| old.root.key != link.root.key);
            (
                link.is_in_cycle,
                link.root.kind == RootKind::Outside,
                link.is_guess,
                is_new,
                link.root.key.clone(),
            )
        })
    }

    /// Returns whether it did not work for long during a failure that has lasted this long.
    fn began_soon_after(&self, lasted: Duration) -> bool {
        let lag = if self.is_proxy || *self.blame != Blame::Unknown {
            MAX_LAG
        } else {
            MAX_HEAD_START
        };
        lasted <= self.own.lasted.saturating_add(lag)
    }

    /// Returns whether its errors are about a dependency that they do not name, and began in time.
    fn may_blame(&self, lasted: Duration) -> bool {
        *self.blame == Blame::Disk(None)
            || *self.blame == Blame::Dependency(None) && self.began_soon_after(lasted)
    }

    /// `is_named` says whether it was measured to miss this dependency's address.
    fn link_to(
        &self,
        upstream: &Upstream,
        is_named: bool,
        working: &[ServiceName],
    ) -> Option<Link> {
        let mut link = match upstream {
            Upstream::Failing(other)
                if other.path.first() != Some(self.id)
                    && self.suffers_from(other, is_named || self.may_blame(other.lasted)) =>
            {
                self.follow(other)?
            }
            Upstream::Down(root, lasted)
                if is_named
                    || self.link.is_some_and(|link| link.root == *root)
                    || self.began_soon_after(*lasted) =>
            {
                Link {
                    root: root.clone(),
                    path: vec![],
                    is_paged: false,
                    is_worse: false,
                    is_in_cycle: false,
                    is_guess: false,
                }
            }
            _ => return None,
        };
        // A later measurement may find no recent error.
        let was_measured = self
            .link
            .is_some_and(|old| !old.is_guess && old.root == link.root);
        let lost = match upstream {
            Upstream::Failing(other) if other.is_down => other.service.as_ref(),
            Upstream::Down(root, _) => root.service.as_ref(),
            _ => None,
        };
        // It has reported a lost dependency ever since every address of this one began to fail.
        let is_cut_off = *self.blame == Blame::Dependency(None)
            && lost.is_some_and(|name| !working.contains(name));
        let names_another = matches!(self.blame, Blame::Dependency(Some(_)));
        link.is_guess |=
            !is_named && (names_another || !self.is_proxy && !was_measured && !is_cut_off);
        Some(link)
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

    fn suffers_from(&self, other: &Failure, is_blamed: bool) -> bool {
        if other.service.is_none() {
            // The dependency passes its checks, but rejects requests for lack of space.
            return matches!(self.blame, Blame::Disk(None) | Blame::Dependency(None))
                && other.resources.iter().any(|key| mount(key).is_some());
        }
        let is_linked = self
            .link
            .is_some_and(|link| link.path.first() == other.path.first());
        let is_simultaneous = self.own.lasted <= other.lasted.saturating_add(MAX_HEAD_START)
            && self.began_soon_after(other.lasted);
        is_blamed || other.is_down && (is_linked || is_simultaneous)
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
            is_in_cycle: other.is_in_cycle,
            is_guess: other.is_guess,
        })
    }
}

#[cfg(test)]
mod tests;
