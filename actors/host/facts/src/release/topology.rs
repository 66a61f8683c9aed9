//! Which services serve which addresses, so that a deploy can follow a release to another service.

use crate::facts::{Facts, container, upstreams};
use futures_util::future::join_all;
use hale_host::proxy_config::{self, Upstream};
use hale_host::{belonging, blocking, path, proc, tool};
use hale_model::ServiceName;
use hale_snapshots::known_good::sources::command_line;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Where the units of a team are, and the instances that it has enabled.
const UNIT_DIRECTORIES: [&str; 2] = [
    "/etc/systemd/system",
    "/etc/systemd/system/multi-user.target.wants",
];
const MAX_SIBLINGS: usize = 16;

/// Ports and the paths of sockets.
type Addresses = BTreeSet<String>;

/// The services of a host that run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Topology(BTreeMap<ServiceName, Member>);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Member {
    addresses: Addresses,
    /// Where it forwards to, if it is a proxy.
    upstreams: Addresses,
    /// Its program and account, or the name of its image without the tag.
    kind: Option<String>,
}

/// One service has taken the place of another, as in a blue/green deploy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The service that has served so far.
    pub old: ServiceName,
    /// Its successor, once Hale has found that.
    pub new: Option<ServiceName>,
    /// The proxy that was switched, if any.
    pub proxy: Option<ServiceName>,
}

impl std::fmt::Display for Handover {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let new = self
            .new
            .as_ref()
            .map_or("another server", ServiceName::as_str);
        match &self.proxy {
            Some(proxy) => write!(f, "{proxy} forwards to {new} instead of {}", self.old),
            None => write!(f, "{new} has replaced {}", self.old),
        }
    }
}

fn local(all: BTreeSet<Upstream>) -> Addresses {
    let shown = |upstream| match upstream {
        Upstream::Port(port) => Some(port.to_string()),
        Upstream::Socket(path) => Some(path.display().to_string()),
        Upstream::Remote => None,
    };
    all.into_iter().filter_map(shown).collect()
}

/// Returns the local addresses to which a proxy forwards.
async fn upstreams_of(facts: &Facts) -> Addresses {
    let config = upstreams::config_path(facts.target());
    let read = move || config.map(|path| local(proxy_config::upstreams(&path)));
    blocking(read).await.ok().flatten().unwrap_or_default()
}

async fn member(facts: &Facts) -> Option<(ServiceName, Member)> {
    let service = facts.service().await.ok()?.filter(|own| own.is_running)?;
    let mut addresses = local(upstreams::addresses(
        facts.target(),
        &facts.resources.known_good,
    ));

    let kind = match container::in_place_of_unit(facts).await {
        Some(own) => {
            addresses.extend(own.ports.iter().map(u16::to_string));
            let name = own.image.split([' ', '@']).next().unwrap_or_default();
            let untagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
            Some(
                untagged
                    .map_or(name, |(repository, _)| repository)
                    .to_owned(),
            )
        }
        None => service.pids.iter().min().and_then(|pid| {
            let (name, account) = (proc::of(*pid).name().ok()?, belonging::account_of(*pid)?);
            Some(format!("{name} {account}"))
        }),
    };
    let member = Member {
        upstreams: &upstreams_of(facts).await - &addresses,
        addresses,
        kind,
    };
    Some((facts.name().parse().ok()?, member))
}

impl Topology {
    /// Reads all services of the host. `facts` are those of any one.
    pub async fn read(facts: &Facts) -> Self {
        let targets = facts.resources.clients.targets();
        let all = Vec::from_iter(targets.map(|target| facts.about(target)));
        let members = join_all(all.iter().map(|one| Box::pin(member(one)))).await;
        Self(members.into_iter().flatten().collect())
    }

    /// Returns whether a service was running.
    pub fn has(&self, service: &ServiceName) -> bool {
        self.0.contains_key(service)
    }

    /// Returns each proxy with a service behind it, if either is one of these.
    pub fn routes<'a>(
        &'a self,
        named: &'a [ServiceName],
    ) -> impl Iterator<Item = (&'a ServiceName, &'a ServiceName)> {
        self.0.iter().flat_map(move |(proxy, front)| {
            let behind = self.0.iter().filter(move |(name, back)| {
                !front.upstreams.is_disjoint(&back.addresses)
                    && (named.contains(proxy) || named.contains(name))
            });
            behind.map(move |(name, _)| (proxy, name))
        })
    }

    /// Returns whether a proxy forwards to another local address by now.
    pub async fn is_switched(&self, proxy: &Facts) -> bool {
        let known = proxy.name().parse().ok().and_then(|name| self.0.get(&name));
        let now = upstreams_of(proxy).await;
        known.is_some_and(|known| !known.upstreams.is_subset(&now))
    }

    /// Returns how the `named` services, or those behind them, have been replaced since. Those that are
    /// `stopped` were stopped on request.
    pub fn handovers(
        &self,
        now: &Self,
        named: &[ServiceName],
        stopped: &[ServiceName],
    ) -> Vec<Handover> {
        let mut all = vec![];
        for (proxy, old) in self.routes(named) {
            let Some(front) = now.0.get(proxy) else {
                continue;
            };
            let gained = &front.upstreams - &self.0[proxy].upstreams;
            if !gained.is_empty() && front.upstreams.is_disjoint(&self.0[old].addresses) {
                // A service that has only moved to another address is still the same.
                let new = now.find(|_, one| !one.addresses.is_disjoint(&gained));
                let (old, proxy) = (old.clone(), Some(proxy.clone()));
                all.extend((new.as_ref() != Some(&old)).then_some(Handover { old, new, proxy }));
            }
        }

        // Hale cannot read every proxy. A neighbor that ran before is no successor, however alike it is.
        for (old, own) in self.0.iter().filter(|(name, _)| stopped.contains(name)) {
            let heir =
                now.find(|name, one| !self.has(name) && !one.addresses.is_disjoint(&own.addresses));
            let new = heir.or(now.find(|name, one| {
                let is_alike = own.kind.is_some() && own.kind == one.kind;
                !self.has(name) && is_alike && own.addresses.is_empty() == one.addresses.is_empty()
            }));
            if new.is_some() && all.iter().all(|known| known.old != *old) {
                let (old, proxy) = (old.clone(), None);
                all.push(Handover { old, new, proxy });
            }
        }
        all
    }

    fn find(&self, test: impl Fn(&ServiceName, &Member) -> bool) -> Option<ServiceName> {
        let found = self.0.iter().find(|(name, one)| test(name, one));
        found.map(|(name, _)| name.clone())
    }

    /// Returns a unit that stands by to take the place of a service behind a proxy: it has the same
    /// command apart from its own name and its numbers, and the proxy does not forward to it.
    pub async fn standby(&self, facts: &Facts) -> Option<String> {
        let own = facts.target().text("unit")?;
        let (stem, _) = own.rsplit_once(['-', '_', '@'])?;
        let files = UNIT_DIRECTORIES.iter().flat_map(path::list).flatten();
        let mut names = BTreeSet::from_iter(
            files.filter_map(|file| Some(file.file_name()?.to_str()?.to_owned())),
        );
        names.retain(|name| {
            name.starts_with(stem) && name.ends_with(".service") && !name.contains("@.")
        });

        let wanted = [own].into_iter().chain(names.iter().map(String::as_str));
        let wanted = Vec::from_iter(wanted.take(MAX_SIBLINGS));
        let shown = Box::pin(tool::show(&wanted, "Id,ExecStart")).await.ok()?;
        let command = |unit: &hale_host::Properties| {
            let color = unit
                .id()
                .trim_end_matches(".service")
                .get(stem.len() + 1..)?;
            let command = command_line(unit.get("ExecStart")).replace(color, "");
            Some(command.replace(|c: char| c.is_ascii_digit(), "")).filter(|it| !it.is_empty())
        };

        let (first, others) = shown.split_first()?;
        let is_served = |unit: &str| {
            let mut targets = facts.resources.clients.targets();
            let name = targets.find(|one| one.text("unit") == Some(unit));
            let name = Vec::from_iter(name.and_then(|one| one.text("name")?.parse().ok()));
            self.routes(&name).next().is_some()
        };
        let own = command(first)?;
        let mut twins = others
            .iter()
            .filter(|one| command(one).as_ref() == Some(&own));
        let twin = twins.find(|one| one.id() != first.id() && !is_served(one.id()))?;
        Some(twin.id().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `NAME:KIND:ADDRESS>UPSTREAM,…`.
    fn topology(text: &str) -> Topology {
        let member = |text: &str| {
            let (own, upstreams) = text.split_once('>').unwrap_or((text, ""));
            let [name, kind, address] =
                <[&str; 3]>::try_from(Vec::from_iter(own.split(':'))).unwrap();
            let member = Member {
                addresses: address.split_terminator(',').map(str::to_owned).collect(),
                upstreams: upstreams.split_terminator(',').map(str::to_owned).collect(),
                kind: Some(kind.into()),
            };
            (name.parse().unwrap(), member)
        };
        Topology(text.split(' ').map(member).collect())
    }

    fn handovers(before: &str, after: &str, named: &str) -> Vec<String> {
        let (before, after) = (topology(before), topology(after));
        let named = [named.parse().unwrap()];
        let behind = before.routes(&named).map(|(_, behind)| behind);
        let own = named.iter().chain(behind);
        let stopped = Vec::from_iter(own.filter(|name| !after.has(name)).cloned());
        let all = before.handovers(&after, &named, &stopped);
        all.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_service_is_followed_to_what_serves_its_clients() {
        let before = "front:n:80>1 east:g:1";
        let switched = ["front forwards to west instead of east"];
        assert_eq!(handovers(before, "front:n:80>2 west:g:2", "east"), switched);
        assert_eq!(
            handovers(before, "front:n:80>2 east:g:1 west:g:2", "front"),
            switched
        );
        assert_eq!(
            handovers("east:g:1", "admin:g:2 west:h:1", "east"),
            ["west has replaced east"]
        );
        assert_eq!(
            handovers("east:g:1", "west:g:2", "east"),
            ["west has replaced east"]
        );
    }

    #[test]
    fn a_forgotten_start_a_move_or_another_site_is_no_handover() {
        for (before, after) in [
            ("east:g:1 admin:g:2", "admin:g:2"),
            ("east:g:1", "cache:r:2"),
            ("east:g:1", "jobs:g:"),
            ("front:n:80>1 east:g:1", "front:n:80>2 east:g:2"),
            ("front:n:80>1 east:g:1", "front:n:80>1,2 east:g:1 wiki:g:2"),
            (
                "front:n:80>1,2 east:g:1 wiki:g:2",
                "front:n:80>1,3 east:g:1 blog:g:3",
            ),
        ] {
            assert_eq!(handovers(before, after, "east"), [""; 0], "{after}");
        }
    }
}
