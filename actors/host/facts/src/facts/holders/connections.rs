//! The clients of a database that is out of connections. They are counted by their sockets, so a
//! server that refuses the node too can be examined.

use super::clients::{self, Callers, Sockets};
use super::share::{Party, Shortage};
use super::{Found, Holder, Survey, is_nearly_full};
use crate::facts::database::{Pool, Reachability, State};
use crate::facts::{Facts, Read, service};
use hale_host::clients::is_server;
use hale_host::clients::postgres::{Address, Server};
use hale_host::owners::Owners;
use hale_host::sockets::Connection;
use hale_host::{ReadError, Target, address, proc};
use hale_model::products::{MYSQL_PORT, POSTGRESQL_PORT, REDIS_PORT};
use std::collections::BTreeSet;

/// The most servers of one product that are queried for a client's incident.
const MAX_SERVERS: usize = 4;

/// How full a server is.
#[derive(Debug, Default)]
pub(super) struct Load {
    /// Whether it did not respond in time.
    pub(super) is_silent: bool,
    /// Whether it refuses clients, or is about to.
    pub(super) is_full: bool,
    /// The connections in use and their limit. Both are 0 if the server cannot be queried.
    pub(super) used: u64,
    pub(super) limit: u64,
    /// The user or database whose own limit this is.
    pub(super) user: Option<String>,
    pub(super) database: Option<String>,
    pub(super) port: u16,
}

pub(super) async fn holders(survey: &Survey<'_>, product: &str) -> Found {
    let facts = survey.facts;
    if is_server(facts.target(), product) {
        // A server that is only nearly full concerns its own incident, but harms no client yet.
        let load = load(facts, product).await?;
        let load = load.filter(|load| load.is_full || is_nearly_full(load.used, load.limit));
        return of_server(survey, Some(facts), product, load).await;
    }
    let is_client = !service::identify(facts.target()).is_backend;
    if !is_client || !survey.is_affected(&["connections", "clients", "error"]) {
        return Ok(vec![]);
    }
    let servers = Vec::from_iter(servers(facts, product).into_iter().map(|s| facts.about(s)));
    // The client's own facts describe the only server, and `facts.cause` reads them anyway.
    if servers.len() <= 1 {
        let load = load(facts, product).await?.filter(|load| load.is_full);
        return of_server(survey, servers.first(), product, load).await;
    }
    let mut found = vec![];
    for server in &servers {
        let load = load(server, product).await?.filter(|load| load.is_full);
        found.extend(of_server(survey, Some(server), product, load).await?);
    }
    Ok(found)
}

/// Returns the node's services that are servers of a product.
fn servers(facts: &Facts, product: &str) -> Vec<Target> {
    let all = facts.resources.clients.targets();
    let with_incident = |target: Target| Target {
        incident: facts.target().incident.clone(),
        ..target
    };
    let servers = all.filter(|target| is_server(target, product));
    servers.take(MAX_SERVERS).map(with_incident).collect()
}

/// Returns the clients of an exhausted server, which may be one of the node's services.
async fn of_server(
    survey: &Survey<'_>,
    service: Option<&Facts>,
    product: &str,
    exhausted: Option<Load>,
) -> Found {
    let Some(load) = exhausted else {
        return Ok(vec![]);
    };
    let (all, owners) = survey.sockets().await?;
    let pids = match service {
        Some(service) => clients::server_pids(service, owners).await?,
        None => BTreeSet::new(),
    };
    let name = service.and_then(|service| service.target().text("name"));
    Ok(load.holders(name.unwrap_or(product), pids, all, owners))
}

async fn load(facts: &Facts, product: &str) -> Read<Load> {
    let configured = facts
        .target()
        .number("port")
        .filter(|_| is_server(facts.target(), product));
    let configured = configured.and_then(|port| u16::try_from(port).ok());
    let found = match product {
        "postgresql" => facts.postgres().await?.map(|found| {
            let port = postgres_port(facts)
                .or(configured)
                .unwrap_or(POSTGRESQL_PORT);
            Load::of(&found.server, found.pool.as_ref(), port)
        }),
        "mysql" => facts.mysql().await?.map(|found| {
            let port = configured.unwrap_or(MYSQL_PORT);
            Load::of(&found.server, found.sessions.pool.as_ref(), port)
        }),
        _ => facts.redis().await?.map(|found| {
            let located = facts.resources.clients.redis(facts.target());
            let port =
                located.and_then(|l| address::split(l.server.address()).map(|(_, port)| port));
            let mut load = Load::of(&found.server, None, port.unwrap_or(REDIS_PORT));
            if let Some(info) = found.info.as_ref().filter(|info| info.max_clients > 0) {
                load.used = info.clients.unsigned_abs();
                load.limit = info.max_clients.unsigned_abs();
                load.is_full |= load.used >= load.limit;
            }
            load
        }),
    };
    match found.as_ref().is_some_and(|load| load.is_silent) {
        true => Err(ReadError::TimedOut(format!("{product} does not respond"))),
        false => Ok(found),
    }
}

fn postgres_port(facts: &Facts) -> Option<u16> {
    match facts
        .resources
        .clients
        .postgres
        .locate(facts.target())?
        .server
    {
        Server::Address(_, port) => Some(port),
        Server::Database(name) => {
            let url = &facts.resources.clients.settings.databases.get(&name)?.url;
            Some(url.parse::<Address>().ok()?.endpoint()?.1)
        }
    }
}

impl Load {
    fn of(server: &Reachability, pool: Option<&Pool>, port: u16) -> Self {
        Self {
            is_silent: server.state == State::Timeout,
            is_full: server.state == State::Full || pool.is_some_and(|pool| pool.is_full),
            used: pool.map_or(0, |pool| pool.total.unsigned_abs()),
            limit: pool.map_or(0, |pool| pool.limit.unsigned_abs()),
            user: pool.and_then(|pool| pool.user.clone()),
            database: pool.and_then(|pool| pool.database.clone()),
            port,
        }
    }

    /// Returns the largest clients. Without `pids`, the server is found by its port.
    pub(super) fn holders(
        &self,
        server: &str,
        mut pids: BTreeSet<i32>,
        all: &[Connection],
        owners: &Owners,
    ) -> Vec<Holder> {
        if pids.is_empty() {
            let listeners = all
                .iter()
                .filter(|c| c.is_listening && c.port() == Some(self.port));
            pids.extend(listeners.flat_map(|listener| listener.pids()));
        }
        let sockets = Sockets::new(all);
        let mut inbound = sockets.inbound(&pids);
        let scope = self.user.as_ref().or(self.database.as_ref());
        let title = |pid: i32| proc::of(pid).cmdline().unwrap_or_default();
        inbound.retain(|c| scope.is_none() || c.pids().any(|pid| self.covers(&title(pid))));
        let Callers { mut parties, proxy } = sockets.callers(inbound, |_| true, owners);
        if let (Some(name), true) = (scope, parties.is_empty()) {
            parties.push((Party::Client(name.clone()), self.used));
        } else if pids.is_empty() {
            let outbound = all
                .iter()
                .filter(|c| !c.is_local() && c.peer_port() == Some(self.port));
            let callers = outbound.filter_map(|c| owners.of(c.pids().next()?));
            parties.extend(callers.map(|owner| (Party::Local(owner, None), 1)));
        }
        let (limit, label) = match (proxy, scope) {
            (Some(proxy), _) => (0, format!("connections to {proxy}, in front of {server}")),
            (None, Some(name)) => (
                self.limit,
                format!("connections that {server} allows {name}"),
            ),
            (None, None) if self.limit > 0 => {
                (self.limit, format!("connections that {server} allows"))
            }
            (None, None) if pids.is_empty() => (
                0,
                format!("connections from this host to {server}, which is full"),
            ),
            (None, None) => (0, format!("connections to {server}, which is full")),
        };
        let shortage = Shortage {
            resource: "connections",
            total: limit.max(parties.len() as u64),
            label,
        };
        let is_partial = limit == 0 && pids.is_empty();
        let largest = shortage.largest(parties, owners).into_iter();
        largest
            .map(|holder| Holder {
                is_partial,
                ..holder
            })
            .collect()
    }

    /// Returns whether a PostgreSQL backend counts against the limit. Its title is
    /// `postgres: [CLUSTER: ]USER DATABASE CLIENT STATE`.
    pub(super) fn covers(&self, title: &str) -> bool {
        let mut words = title.split(' ').skip_while(|word| word.ends_with(':'));
        let fits = |wanted: &Option<String>, word: Option<&str>| {
            wanted.is_none() || wanted.as_deref() == word
        };
        fits(&self.user, words.next()) && fits(&self.database, words.next())
    }
}
