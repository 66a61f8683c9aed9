//! Examines the servers on this host for which a proxy waits. It blames one only for what that
//! server's own sockets show.

use super::{Cause, Kind, classify};
use crate::facts::{Facts, upstreams};
use futures_util::future::join_all;
use hale_host::proxy_config::{self, Upstream};
use hale_host::sockets::Connection;
use hale_host::traffic::{self, FACT_TIMEOUT, Traffic};
use hale_host::{ReadError, belonging, blocking, proc, tool};
use std::collections::{BTreeMap, BTreeSet};

const MAX_UPSTREAMS: usize = 4;

/// A server behind a proxy.
#[derive(Debug, Clone, Default)]
struct Server {
    pids: Vec<i32>,
    /// The local addresses of the listeners that the proxy uses.
    addresses: BTreeSet<String>,
}

/// The connections of a server at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Occupancy {
    /// Those that no worker has accepted.
    queued: u64,
    /// The processes that hold an accepted one.
    workers: usize,
}

/// Returns what keeps the proxy waiting. The cause is confirmed if the server still completes
/// requests. Unless the proxy `is_slow`, only a queue that lasts counts.
pub(super) async fn examine(
    facts: &Facts,
    proxy: &[i32],
    is_slow: bool,
) -> Result<Option<Cause>, ReadError> {
    let before = Box::pin(tool::sockets()).await?;
    let config = upstreams::config_path(facts.target());
    let proxy = BTreeSet::from_iter(proxy.iter().copied());
    let find = move || {
        let configured = config.map(|path| proxy_config::upstreams(&path));
        let listeners = used_listeners(&proxy, &configured.unwrap_or_default(), &before);
        servers(&listeners).map(|servers| (servers, before))
    };
    let (mut servers, before) = blocking(find).await??;
    servers.retain(|_, server| is_slow || server.occupancy(&before).queued > 0);

    let observations = servers
        .values()
        .map(|server| traffic::observe(&server.pids, None, FACT_TIMEOUT));
    let observations = join_all(observations).await;

    // Any server has a queue for a moment.
    let has_queue = |server: &Server| server.occupancy(&before).queued > 0;
    let after = match servers.values().any(has_queue) {
        true => Box::pin(tool::sockets()).await?,
        false => vec![],
    };
    let pairs = servers.iter().zip(observations);
    let causes = pairs.filter_map(|((name, server), traffic)| {
        let lasting = Some(server.occupancy(&after)).filter(|now| now.queued > 0);
        let lasting = lasting.filter(|_| has_queue(server));
        describe(name, lasting, &traffic.ok()?, is_slow)
    });
    Ok(causes.min_by_key(|cause| !cause.is_confirmed))
}

fn describe(
    name: &str,
    queue: Option<Occupancy>,
    traffic: &Traffic,
    is_slow: bool,
) -> Option<Cause> {
    let statement = match queue {
        Some(Occupancy { queued, workers }) => {
            let state = match workers {
                0 => format!("{name} accepts no connection"),
                _ if traffic.is_served() => format!("all workers of {name} are busy"),
                _ => format!("{name} has no free worker"),
            };
            format!("{state}, with {queued} more in its queue; it {traffic}")
        }
        None if is_slow && traffic.is_served() => format!("{name} {traffic}"),
        None => return None,
    };

    // A server that has completed nothing yet may be slow or hung, which its own incident shows.
    let cause = match traffic.is_served() {
        true => classify::dependency_down(name),
        false => Cause::suspected(Kind::DependencyDown),
    };
    Some(cause.stated_as(statement))
}

/// Returns the listeners of other processes to which the proxy forwards.
fn used_listeners<'a>(
    proxy: &BTreeSet<i32>,
    configured: &BTreeSet<Upstream>,
    all: &'a [Connection],
) -> Vec<&'a Connection> {
    let ends = all.iter().filter(|c| c.is_of(proxy));
    let ends = BTreeSet::from_iter(ends.map(|c| &c.local));
    let accepted = Vec::from_iter(all.iter().filter(|c| ends.contains(&c.peer)));

    // A proxy also keeps idle Unix connections, such as that to the journal, and they have no counters.
    let is_used = |listener: &&Connection| {
        let is_connected = || accepted.iter().any(|c| c.came_through(listener));
        configured.contains(&Upstream::Socket(listener.path.as_str().into()))
            || (listener.port().is_some() || listener.unread > 0) && is_connected()
    };
    let listeners = all.iter().filter(|c| c.is_listening && !c.is_of(proxy));
    listeners.filter(is_used).take(MAX_UPSTREAMS).collect()
}

/// Returns the servers behind some listeners, by name. This blocks.
fn servers(listeners: &[&Connection]) -> Result<BTreeMap<String, Server>, ReadError> {
    let mut all = BTreeMap::<String, Server>::new();
    for listener in listeners {
        // systemd keeps the listener of a socket unit open too.
        let holders = || listener.processes.iter().filter(|(_, pid)| *pid != 1);
        let unit = holders().find_map(|(_, pid)| belonging::unit_of(*pid));
        let (name, pids) = match (unit, holders().next()) {
            (Some(unit), _) => (unit.clone(), proc::in_unit(&unit)?),
            (None, Some((name, _))) => (name.clone(), holders().map(|(_, pid)| *pid).collect()),
            (None, None) => continue,
        };

        let server = all.entry(name).or_default();
        server.pids = pids;
        server.addresses.insert(listener.local.clone());
    }
    Ok(all)
}

impl Server {
    fn occupancy(&self, all: &[Connection]) -> Occupancy {
        let is_own = |c: &&Connection| c.is_listening && self.addresses.contains(&c.local);
        let listeners = Vec::from_iter(all.iter().filter(is_own));
        let accepted = all
            .iter()
            .filter(|c| listeners.iter().any(|listener| c.came_through(listener)));
        Occupancy {
            queued: listeners.iter().map(|listener| listener.unread).sum(),
            workers: BTreeSet::from_iter(accepted.flat_map(Connection::pids)).len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::sockets::parse;

    /// A web server, 7, with connections to the journal and to a pool of two workers.
    fn host(queued: u64) -> Vec<Connection> {
        let listener =
            format!(r#"u_str LISTEN {queued} 64 /run/pool 10 * 0 users:(("pool",pid=20,fd=3))"#);
        let lines = [
            listener.as_str(),
            r#"u_str ESTAB 0 0 /run/pool 11 * 12 users:(("pool",pid=21,fd=4))"#,
            r#"u_str ESTAB 0 0 /run/pool 13 * 14 users:(("pool",pid=22,fd=4))"#,
            r#"u_str ESTAB 0 0 * 12 * 11 users:(("web",pid=7,fd=5))"#,
            r#"u_str LISTEN 0 64 /run/journal 30 * 0 users:(("journal",pid=3,fd=3))"#,
            r#"u_str ESTAB 0 0 /run/journal 31 * 32 users:(("journal",pid=3,fd=4))"#,
            r#"u_str ESTAB 0 0 * 32 * 31 users:(("web",pid=7,fd=1))"#,
        ];
        lines.into_iter().filter_map(parse).collect()
    }

    #[test]
    fn a_unix_server_is_examined_if_the_proxy_uses_it_and_it_has_a_queue() {
        let used = |proxy: i32, queued| {
            let all = host(queued);
            let found = used_listeners(&[proxy].into(), &BTreeSet::new(), &all);
            Vec::from_iter(found.iter().map(|listener| listener.path.clone()))
        };
        assert_eq!(used(7, 9), ["/run/pool"]);
        assert!(used(7, 0).is_empty());
        assert!(used(8, 9).is_empty(), "the queue is another program's");
    }

    #[test]
    fn busy_workers_are_the_cause_and_a_server_without_a_sign_is_not_blamed() {
        let server = Server {
            addresses: ["10".to_owned()].into(),
            ..Server::default()
        };
        let queue = Some(server.occupancy(&host(9)));
        let mut served = Traffic::default();
        (served.completed, served.waiting) = (3, 11);

        let cause = describe("pool", queue, &served, false)
            .unwrap()
            .summarized();
        let expected = "all workers of pool are busy, with 9 more in its queue";
        assert!(cause.summary.starts_with(expected), "{cause:?}");
        assert_eq!(
            (cause.is_confirmed, cause.peer.as_deref()),
            (true, Some("pool"))
        );

        let stalled = describe("pool", queue, &Traffic::default(), true).unwrap();
        assert!(!stalled.is_confirmed);
        assert_eq!(describe("pool", None, &Traffic::default(), true), None);
        assert_eq!(describe("pool", None, &served, false), None);
    }
}
