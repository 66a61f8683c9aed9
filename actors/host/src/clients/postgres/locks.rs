//! Finds the lock that blocks a service, on the servers to which its sockets lead. A lock of another
//! client, such as a migration, still blocks the service after a restart. Its own would be released.

use super::{Databases, Instance};
use crate::address::is_this_host;
use crate::clients::{Error, typed, within};
use crate::proc::{self, Process};
use crate::sockets::{self, Connection, requests};
use crate::{ReadError, Runner, reading};
use hale_model::products::POSTGRESQL_PORT;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const SAMPLES: u32 = 3;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const QUERY: &str = include_str!("locks.sql");
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request must be outstanding to count as a wait, as in the query.
const MIN_WAIT_MS: u64 = 400;
const SERVER_PROGRAMS: [&str; 2] = ["postgres", "postmaster"];

/// A connection from the service to a server.
#[derive(Debug, Default)]
struct Session {
    /// The server's address or socket.
    server: String,
    port: u16,
    is_local: bool,
    /// The server's process, if it is visible and not in a container.
    backend: Option<Process>,
    client_port: Option<i32>,
    /// Whether it belongs to a local pool or tunnel, which other clients may use too.
    is_shared: bool,
    /// Whether the host's own evidence leaves open that it waits for a lock.
    may_wait: bool,
}

impl Session {
    fn is(&self, pid: i32, port: Option<i32>) -> bool {
        match &self.backend {
            Some(backend) => backend.pid == pid,
            None => port.is_some() && port == self.client_port,
        }
    }
}

/// One session that waits for another.
#[derive(Debug, Default, Deserialize)]
struct Wait {
    waiter: i32,
    waiter_port: Option<i32>,
    blocker: i32,
    blocker_port: Option<i32>,
    role: String,
}

impl Databases {
    /// Describes another client's lock that the processes wait for. `pids` lists them for each
    /// sample, because a client that retries or forks is blocked only part of the time.
    ///
    /// # Errors
    /// If a session may be waiting and its server cannot be queried.
    pub async fn blocking_lock<F: Future<Output = Result<Vec<i32>, ReadError>>>(
        &self,
        pids: impl Fn() -> F,
        runner: Runner,
    ) -> Result<Option<String>, ReadError> {
        let mut ports: BTreeSet<u16> = self.endpoints().map(|(_, _, port)| port).collect();
        ports.insert(POSTGRESQL_PORT);
        for sample in 0..SAMPLES {
            if sample > 0 {
                tokio::time::sleep(SAMPLE_INTERVAL).await;
            }
            let own = BTreeSet::from_iter(pids().await?);
            let mut servers = reading::scan("the host's processes", proc::commands).await?;
            servers.retain(|(process, _)| SERVER_PROGRAMS.contains(&process.name.as_str()));
            let is_client = |s: &proc::net::TcpSocket| ports.contains(&s.remote_address.port());
            if own.is_empty() || servers.is_empty() && !proc::net::tcp()?.iter().any(is_client) {
                break;
            }
            let all = sockets::all(runner.clone()).await?;
            let sessions = sessions(&own, &all, &servers, &ports);
            if let Some(lock) = Box::pin(self.lock_on(&sessions)).await? {
                return Ok(Some(lock));
            }
        }
        Ok(None)
    }

    /// Queries each server once. A lock on one server outweighs an error of another.
    async fn lock_on(&self, sessions: &[Session]) -> Result<Option<String>, ReadError> {
        let suspects = sessions.iter().filter(|s| s.may_wait || !s.is_local);
        let mut suspects = Vec::from_iter(suspects);
        suspects.sort_by_key(|s| (&s.server, !s.may_wait));
        suspects.dedup_by(|a, b| a.server == b.server);
        let mut outcome = Ok(None);
        for session in suspects {
            let server = format!("PostgreSQL at {}", session.server);
            let is_own = |w: &Wait| sessions.iter().any(|s| s.is(w.waiter, w.waiter_port));
            let problem = match self.waits(session).await {
                Some(Ok(waits)) if waits.iter().any(is_own) => match holder(&waits, sessions) {
                    Some(role) => return Ok(Some(format!("a lock held by {role} in {server}"))),
                    None => continue,
                },
                Some(Ok(waits)) if waits.is_empty() || session.backend.is_some() => continue,
                Some(Ok(_)) => "has blocked sessions, which may be the service's".to_owned(),
                Some(Err(error)) => format!("could not be queried ({error})"),
                None if session.may_wait => "has no login in Hale's configuration".to_owned(),
                None => continue,
            };
            outcome = Err(ReadError::Unreadable(format!("{server} {problem}")));
        }
        outcome
    }

    /// Queries a session's server as its owner, or else with a configured login. Returns `None` if
    /// neither can be tried.
    async fn waits(&self, session: &Session) -> Option<Result<Vec<Wait>, Error>> {
        let mut rows = match session
            .backend
            .as_ref()
            .map(|b| Instance::of_process(b.parent))
        {
            Some(Ok(instance)) => Some(instance.read(QUERY, vec![], QUERY_TIMEOUT).await),
            Some(Err(error)) => Some(Err(error)),
            None => None,
        };
        for (name, host, port) in Vec::from_iter(self.endpoints()) {
            if !matches!(rows, Some(Ok(_)))
                && port == session.port
                && leads_to(&host, session).await
            {
                let read = self.read(&name, QUERY, vec![], QUERY_TIMEOUT);
                rows = Some(within(QUERY_TIMEOUT, Box::pin(read)).await);
            }
        }
        Some(rows?.and_then(typed))
    }

    /// Returns the name, host and port of each configured database.
    fn endpoints(&self) -> impl Iterator<Item = (String, String, u16)> {
        self.configured.keys().filter_map(|name| {
            let (host, port) = self.config(name).ok()?.1.endpoint()?;
            Some((name.clone(), host, port))
        })
    }
}

/// Returns whether a configured host or socket directory is that of a session's server.
async fn leads_to(host: &str, session: &Session) -> bool {
    if host.starts_with('/') {
        return session.is_local;
    }
    if session.client_port.is_none() {
        return is_this_host(host).await;
    }
    let lookup = tokio::net::lookup_host((host, session.port));
    let found = tokio::time::timeout(QUERY_TIMEOUT, lookup).await;
    let mut addresses = found.into_iter().flatten().flatten();
    addresses.any(|address| address.to_string() == session.server)
}

/// Returns the sessions of these processes, and of the local pools and tunnels that they use.
/// `servers` has the host's PostgreSQL processes with their titles, and `ports` the known ports.
fn sessions(
    own: &BTreeSet<i32>,
    all: &[Connection],
    servers: &[(Process, String)],
    ports: &BTreeSet<u16>,
) -> Vec<Session> {
    let ends = BTreeMap::from_iter(all.iter().map(|c| ((&c.peer, &c.local), c)));
    let far_end = |c: &Connection| ends.get(&(&c.local, &c.peer)).map(|far| (*far).clone());
    let socket_port = |c: &Connection| c.path.rsplit_once("/.s.PGSQL.")?.1.parse::<u16>().ok();
    let local_ports = BTreeSet::from_iter(all.iter().filter_map(socket_port));
    let server_of = |c: &Connection| {
        servers
            .iter()
            .find(|(p, _)| c.pids().any(|pid| pid == p.pid))
    };
    let is_any_waiting = servers.iter().any(|(_, title)| title.ends_with(" waiting"));
    let session = |near: &Connection| {
        let far = far_end(near).unwrap_or_default();
        let port = near.peer_port().or(socket_port(&far))?;
        let is_known = ports.contains(&port) || near.is_local() && local_ports.contains(&port);
        let backend = server_of(&far);
        // A server's own connections replicate.
        if !is_known && backend.is_none() || server_of(near).is_some() || far.is_of(own) {
            return None;
        }
        let is_pending = near.sent_ago >= MIN_WAIT_MS && near.received_ago > near.sent_ago;
        let may_wait = match backend {
            Some((_, title)) => !title.trim_end_matches(" in transaction").ends_with(" idle"),
            None => is_pending || near.is_local() && is_any_waiting,
        };
        Some(Session {
            server: near.port().map_or(far.path, |_| near.peer.clone()),
            port,
            is_local: near.is_local(),
            backend: backend
                .map(|(p, _)| p.clone())
                .filter(|p| proc::is_on_host(p.pid)),
            client_port: near.port().map(i32::from),
            is_shared: !near.is_of(own),
            may_wait,
        })
    };
    let mut clients = own.clone();
    for far in outbound(own, all).filter_map(far_end) {
        clients.extend(far.proxy_pids());
    }
    outbound(&clients, all).filter_map(session).collect()
}

/// Returns the established TCP and UNIX connections that these processes have opened.
fn outbound<'a>(
    pids: &'a BTreeSet<i32>,
    all: &'a [Connection],
) -> impl Iterator<Item = &'a Connection> {
    let is_unix = |c: &&Connection| c.port().is_none() && c.path.is_empty() && c.is_of(pids);
    let tcp = requests::outbound(pids, all).filter(|c| !c.is_connecting);
    tcp.chain(all.iter().filter(is_unix))
}

/// Returns the role at the head of the lock queue that blocks the sessions, unless it is one of them.
fn holder<'a>(waits: &'a [Wait], sessions: &[Session]) -> Option<&'a str> {
    let is_own = |w: &&Wait| sessions.iter().any(|s| s.is(w.waiter, w.waiter_port));
    let mut next: Vec<i32> = waits.iter().filter(is_own).map(|w| w.waiter).collect();
    let (mut seen, mut found) = (BTreeSet::new(), None);
    while let Some(pid) = next.pop() {
        if !seen.insert(pid) {
            continue;
        }
        for wait in waits.iter().filter(|w| w.waiter == pid) {
            let holds = |s: &Session| !s.is_shared && s.is(wait.blocker, wait.blocker_port);
            if waits.iter().any(|w| w.waiter == wait.blocker) {
                next.push(wait.blocker);
            } else if sessions.iter().any(holds) {
                return None;
            } else {
                found = Some(wait.role.as_str());
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sessions of process 7. The backends have PIDs that no real process can have.
    fn of_shop() -> Vec<Session> {
        let all = r#"tcp ESTAB 0 0 127.0.0.1:40000 127.0.0.1:7001 users:(("shop",pid=7,fd=3))
            tcp ESTAB 0 0 127.0.0.1:7001 127.0.0.1:40000 users:(("postgres",pid=-1,fd=9))
            tcp ESTAB 0 0 10.0.0.1:40001 10.0.0.2:5432 users:(("shop",pid=7,fd=4)) lastsnd:900 lastrcv:5000
            tcp ESTAB 0 0 10.0.0.1:40002 10.0.0.2:80 users:(("shop",pid=7,fd=5))
            u_str ESTAB 0 0 * 42 * 41 users:(("shop",pid=7,fd=6))
            u_str ESTAB 0 0 /run/pool 41 * 42 users:(("pgbouncer",pid=8,fd=3))
            u_str ESTAB 0 0 * 44 * 43 users:(("pgbouncer",pid=8,fd=4))
            u_str ESTAB 0 0 /srv/.s.PGSQL.7002 43 * 44 users:(("postgres",pid=-2,fd=9))"#;
        let all = Vec::from_iter(all.lines().filter_map(sockets::parse));
        let servers = [(-1, "postgres: idle"), (-2, "postgres: SELECT")];
        let servers = servers.map(|(pid, title)| {
            (
                Process {
                    pid,
                    ..Process::default()
                },
                title.into(),
            )
        });
        sessions(&[7].into(), &all, &servers, &[5432].into())
    }

    #[test]
    fn sessions_are_found_on_any_port_and_behind_a_pool() {
        let found = Vec::from_iter(of_shop().iter().map(|s| (s.port, s.may_wait)));
        assert_eq!(found, [(7001, false), (5432, true), (7002, true)]);
    }

    #[test]
    fn only_another_client_at_the_head_of_the_queue_counts() {
        let is_held = |pairs: &[(i32, i32)]| {
            let wait = |&(waiter, blocker): &(i32, i32)| Wait {
                waiter,
                blocker,
                ..Wait::default()
            };
            holder(&Vec::from_iter(pairs.iter().map(wait)), &of_shop()).is_some()
        };
        assert!(is_held(&[(-1, 50)]) && is_held(&[(-2, 50), (50, 0)]));
        assert!(is_held(&[(-1, -2)]), "a pool has other clients");
        assert!(!is_held(&[(-2, 50), (50, -1)]), "its own lock");
        assert!(!is_held(&[(50, 51)]), "an unrelated wait");
        assert!(
            !is_held(&[(-1, 50), (50, -1)]),
            "the server ends a deadlock"
        );
    }
}
