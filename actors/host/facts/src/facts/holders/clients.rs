//! Finds the clients of a server in a list of sockets, also behind a proxy or pool on this host.

use super::share::Party;
use crate::facts::Facts;
use hale_host::ReadError;
use hale_host::owners::Owners;
use hale_host::sockets::Connection;
use hale_model::products::PROXY_PROGRAMS;
use hale_model::products::roles::WEB_PROXIES;
use std::collections::{BTreeMap, BTreeSet};

/// The longest chain of proxies that is followed.
const MAX_PROXIES: usize = 3;

/// The host's sockets, with an index of their addresses.
pub(super) struct Sockets<'a> {
    all: &'a [Connection],
    ends: BTreeMap<(&'a str, &'a str), &'a Connection>,
}

/// The clients of a server.
pub(super) struct Callers {
    /// The party of each connection, with an amount of 1.
    pub(super) parties: Vec<(Party, u64)>,
    /// The program to which they are connected, if that is a proxy.
    pub(super) proxy: Option<String>,
}

/// Returns the processes among which a service's listener is.
pub(super) async fn server_pids(
    facts: &Facts,
    owners: &Owners,
) -> Result<BTreeSet<i32>, ReadError> {
    let unit = facts.target().text("unit");
    let members = owners
        .members
        .values()
        .filter(|m| unit.is_some() && m.unit.as_deref() == unit);
    let mut pids = BTreeSet::from_iter(members.map(|member| member.process.pid));
    if pids.is_empty()
        && let Some(service) = facts.service().await?
    {
        pids.extend(&service.pids);
    }
    Ok(pids)
}

fn host(address: &str) -> Option<&str> {
    Some(address.rsplit_once(':')?.0.trim_matches(['[', ']']))
}

fn is_proxy(program: &str) -> bool {
    let is_web_proxy = |name: &&str| program.starts_with(*name);
    PROXY_PROGRAMS.contains(&program) || WEB_PROXIES.iter().any(is_web_proxy)
}

impl<'a> Sockets<'a> {
    pub(super) fn new(all: &'a [Connection]) -> Self {
        let ends = all.iter().map(|c| ((c.local.as_str(), c.peer.as_str()), c));
        Self {
            all,
            ends: ends.collect(),
        }
    }

    /// Returns the connections to the listeners of some processes, including those that wait to be
    /// accepted, but not the node's own.
    pub(super) fn inbound(&self, pids: &BTreeSet<i32>) -> Vec<&'a Connection> {
        let listeners = Vec::from_iter(self.all.iter().filter(|c| c.is_listening && c.is_of(pids)));
        let node = std::process::id() as i32;
        self.all
            .iter()
            .filter(|c| listeners.iter().any(|l| c.came_through(l)))
            .filter(|c| self.caller(c).is_none_or(|(_, pid)| *pid != node))
            .collect()
    }

    /// Returns the name and ID of the process at the other end.
    fn caller(&self, connection: &'a Connection) -> Option<&'a (String, i32)> {
        let key = (connection.peer.as_str(), connection.local.as_str());
        self.ends.get(&key).copied()?.processes.first()
    }

    /// Returns who opened the connections that `counts` accepts. If a proxy opened most of them,
    /// its clients take their place.
    pub(super) fn callers(
        &self,
        mut inbound: Vec<&'a Connection>,
        counts: fn(&Connection) -> bool,
        owners: &Owners,
    ) -> Callers {
        let mut proxy = None;
        inbound.retain(|c| counts(c));
        for _ in 0..MAX_PROXIES {
            let callers = inbound.iter().filter_map(|c| self.caller(c));
            let proxies = Vec::from_iter(callers.filter(|(name, _)| is_proxy(name)));
            let mut behind = self.inbound(&proxies.iter().map(|(_, pid)| *pid).collect());
            behind.retain(|c| counts(c));
            // A pool with far fewer clients than connections holds them itself.
            if proxies.len() * 2 <= inbound.len() || behind.len() * 2 < proxies.len() {
                break;
            }
            proxy = proxies.first().map(|(name, _)| name.clone());
            inbound = behind;
        }
        let parties = inbound.into_iter().map(|c| (self.party(c, owners), 1));
        Callers {
            parties: parties.collect(),
            proxy,
        }
    }

    fn party(&self, connection: &'a Connection, owners: &Owners) -> Party {
        let address = host(&connection.peer);
        match self.caller(connection).and_then(|(_, pid)| owners.of(*pid)) {
            Some(owner) => {
                let is_chosen = address != host(&connection.local) && address != Some("127.0.0.1");
                Party::Local(owner, address.filter(|_| is_chosen).map(str::to_owned))
            }
            None => Party::Client(address.unwrap_or("on this host").to_owned()),
        }
    }
}
