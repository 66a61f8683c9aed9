//! `facts.worker`: what a background worker waits for, and how it is connected to its broker.

use super::{Facts, Read, process};
use hale_host::proc;
use hale_host::proc::usage::{self, Wait};
use hale_host::sockets::{Connection, requests};
use hale_host::{ReadError, blocking, tool};
use hale_model::products::{self, roles};
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a response must be outstanding, in milliseconds.
const MIN_WAIT_MS: u64 = 1000;

/// The target as a consumer of a queue or spool. Absent if none of its processes runs.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Worker {
    /// What it is doing. `deadlocked`: every thread waits for a lock, without a timeout.
    /// `awaiting_response`: see `request`. `connected`: it has connections besides its broker's, so it
    /// may be serving clients or waiting for a database. `sleeping`: no thread listens for work, or
    /// work lies unread. `idle`: it listens for work.
    pub state: State,
    /// The kind of broker that it is connected to, such as `rabbitmq` or `nats`; empty if none.
    pub broker: String,
    /// The bytes from its broker that it has not read.
    pub unread_bytes: u64,
    /// Whether it is connected to a broker on this host that started after it.
    pub broker_restarted: bool,
    /// Whether a broker listens on this host, while it has no TCP socket at all.
    pub is_disconnected: bool,
    /// Whether a query to a database on its usual port is outstanding.
    pub awaits_database: bool,
    /// How often the main threads that sleep on a timer have woken. It grows while a worker polls for the end of a pause.
    pub wakeups: u64,
    /// Its only connection besides the broker's, if a response is outstanding there and the server is
    /// not a database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<Request>,
}

/// What a worker is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// A signal, a debugger or the freezer has stopped it.
    Suspended,
    /// It computes or moves data.
    Busy,
    /// Every thread waits for a lock, without a timeout.
    Deadlocked,
    /// It waits for a server that is not a database.
    AwaitingResponse,
    /// It has other connections than those to its broker.
    Connected,
    /// It does not listen for work.
    Sleeping,
    /// It listens for work.
    Idle,
}

/// A request without a response.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Request {
    /// The server's address and port.
    pub peer: String,
    /// How long the response has been outstanding.
    pub seconds: u64,
    /// Whether the server accepts a new connection and, if it is local, is neither stopped nor behind
    /// with accepting.
    pub peer_is_available: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Worker> {
    let (pids, activity) = (process::pids(facts).await?, facts.activity().await?);
    let Some(is_working) = activity.map(|a| a.is_working) else {
        return Ok(None);
    };
    let all = tool::sockets().await?;
    let broker_unit = facts.target().text("broker_unit").map(str::to_owned);
    let mut worker = blocking(move || {
        let waits = usage::threads(&pids)?.into_iter().map(|thread| thread.wait);
        let frozen = proc::each(&pids, |pid| proc::of(pid).is_frozen())?.contains(&true);
        let waits: Vec<_> = waits.chain(frozen.then_some(Wait::Stopped)).collect();
        let mains = pids
            .iter()
            .filter_map(|pid| usage::threads(&[*pid]).ok()?.into_iter().next());
        let wakeups = mains
            .filter(|main| main.wait == Wait::Sleep)
            .map(|main| main.switches)
            .sum();
        let view = View {
            pids: pids.into_iter().collect(),
            brokers: broker_unit.map_or(Ok(vec![]), |unit| proc::in_unit(&unit))?,
            all,
        };
        Ok::<_, ReadError>(Worker {
            wakeups,
            ..view.worker(&waits, is_working)
        })
    })
    .await??;
    if let Some(request) = &mut worker.request {
        let connect = tokio::time::timeout(CONNECT_TIMEOUT, hale_host::tcp::probe(&request.peer));
        request.peer_is_available &= matches!(connect.await, Ok(Ok(_)));
    }
    Ok(Some(worker))
}

/// The host's sockets, as seen from a worker.
struct View {
    pids: BTreeSet<i32>,
    /// The processes of the configured broker.
    brokers: Vec<i32>,
    all: Vec<Connection>,
}

impl View {
    fn worker(&self, waits: &[Wait], is_working: bool) -> Worker {
        let own = || self.all.iter().filter(|c| c.is_of(&self.pids));
        let open = own().filter(|c| !c.is_listening && c.port().is_some());
        let (to_broker, others): (Vec<_>, Vec<_>) = open.partition(|c| self.broker(c).is_some());
        let uses_socket = own().any(|c| self.leads_to_local_server(c));
        let request = match others[..] {
            [only] if !uses_socket => self.request(only),
            _ => None,
        };
        let unread_bytes = to_broker.iter().map(|c| c.unread).sum();
        let listens = waits.contains(&Wait::Input) || waits.contains(&Wait::Running);
        let state = match () {
            () if waits.contains(&Wait::Stopped) => State::Suspended,
            () if is_working => State::Busy,
            () if waits.is_empty() => State::Idle,
            () if waits.iter().all(|wait| *wait == Wait::Lock) => State::Deadlocked,
            () if request.is_some() => State::AwaitingResponse,
            () if uses_socket || !others.is_empty() => State::Connected,
            () if !listens || unread_bytes > 0 && waits.contains(&Wait::Sleep) => State::Sleeping,
            () => State::Idle,
        };
        let is_local_broker = |c: &Connection| self.broker_at(c.port(), Some(c)).is_some();
        let broker = to_broker.iter().find_map(|c| self.broker(c));
        Worker {
            state,
            broker: broker.unwrap_or_default().to_owned(),
            unread_bytes,
            broker_restarted: to_broker.iter().any(|c| self.is_younger(c)),
            is_disconnected: own().all(|c| c.port().is_none())
                && self.listeners().any(is_local_broker),
            awaits_database: others.iter().any(|c| {
                c.peer_port().is_some_and(roles::may_respond_late) && c.received_ago > c.sent_ago
            }),
            wakeups: 0,
            request,
        }
    }

    fn listeners(&self) -> impl Iterator<Item = &Connection> {
        self.all.iter().filter(|c| c.is_listening)
    }

    /// Returns the listener on this host that a connection leads to.
    fn server(&self, connection: &Connection) -> Option<&Connection> {
        let port = connection.peer_port().filter(|_| connection.is_local())?;
        self.listeners().find(|c| c.port() == Some(port))
    }

    fn broker(&self, connection: &Connection) -> Option<&'static str> {
        self.broker_at(connection.peer_port(), self.server(connection))
    }

    fn broker_at(&self, port: Option<u16>, server: Option<&Connection>) -> Option<&'static str> {
        let (port, owners) = (port?, server.map_or(&[][..], |c| &c.processes));
        let runs = |names: &[&str]| owners.iter().any(|(name, _)| names.contains(&&**name));
        let mut known = roles::BROKERS.iter();
        let known = known.find(|(_, ports, names)| ports.contains(&port) || runs(names));
        let is_configured = owners.iter().any(|(_, pid)| self.brokers.contains(pid));
        let name = known.map(|(name, ..)| *name);
        name.or(is_configured.then_some("other"))
    }

    /// Returns whether the server of a connection started after the worker.
    fn is_younger(&self, connection: &Connection) -> bool {
        let server = self.server(connection).into_iter().flat_map(|c| c.pids());
        let start_time = |pid| Some(proc::of(pid).stat().ok()?.start_time());
        let worker = self.pids.iter().copied().filter_map(start_time).min();
        let started = server.filter_map(start_time).min().zip(worker);
        started.is_some_and(|(server, worker)| server > worker)
    }

    /// Returns whether a connection leads to the UNIX socket of a server, such as a database. Those
    /// of the journal and of name services are open in every process.
    fn leads_to_local_server(&self, connection: &Connection) -> bool {
        const SYSTEM: [&str; 4] = ["/run/systemd/", "/run/dbus/", "/run/nscd/", "/lib/sss/"];
        let is_server = |end: &Connection| {
            let path = end.path.trim_start_matches("/var");
            !path.is_empty() && !SYSTEM.iter().any(|root| path.starts_with(root))
        };
        let mut ends = self.all.iter().filter(|c| c.is_other_end_of(connection));
        connection.port().is_none() && ends.any(is_server)
    }

    fn request(&self, connection: &Connection) -> Option<Request> {
        let (c, port, server) = (connection, connection.peer_port()?, self.server(connection));
        let is_data_store = |(name, _): &(String, i32)| {
            let product = products::name_of_program(name).and_then(products::of_service);
            product.is_some_and(products::Product::is_backend)
        };
        let may_take_long = roles::may_respond_late(port)
            || server.is_some_and(|s| s.processes.iter().any(is_data_store));
        let is_outbound = requests::outbound(&self.pids, &self.all).any(|other| other == c);
        let is_outstanding = c.sent_ago >= MIN_WAIT_MS
            && (c.bytes_received == 0 || c.received_ago > c.sent_ago)
            && requests::is_dialogue(c);
        let is_suspended = |pid| proc::of(pid).stat().is_ok_and(|p| p.is_suspended());
        let is_stalled = |s: &Connection| s.unread > 0 || s.pids().any(is_suspended);
        (is_outbound && is_outstanding && !may_take_long).then(|| Request {
            peer: c.peer.clone(),
            seconds: c.sent_ago / 1000,
            peer_is_available: !c.is_connecting && !server.is_some_and(is_stalled),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::sockets::parse;

    const BROKER: &str = "tcp ESTAB 0 0 127.0.0.1:40000 127.0.0.1:5672 OWN";
    const CALL: &str = "tcp ESTAB 0 0 10.0.0.1:40001 10.0.0.2:443 OWN bytes_sent:90 lastsnd:7000";

    fn worker(lines: &[&str], waits: &[Wait]) -> Worker {
        let own = r#"users:(("python3",pid=-7,fd=3))"#;
        let all = lines.iter().map(|line| parse(&line.replace("OWN", own)));
        let view = View {
            pids: [-7].into(),
            brokers: vec![],
            all: all.map(Option::unwrap).collect(),
        };
        view.worker(waits, false)
    }

    #[test]
    fn a_worker_that_listens_for_work_is_not_stuck() {
        use Wait::{Input, Lock, Sleep, Stopped};
        let state = |waits: &[Wait]| worker(&[BROKER], waits).state;
        assert_eq!(state(&[Input]), State::Idle);
        assert_eq!(state(&[Input, Sleep, Lock]), State::Idle);
        assert_eq!(state(&[Sleep, Lock]), State::Sleeping);
        assert_eq!(state(&[Lock, Lock]), State::Deadlocked);
        assert_eq!(state(&[Lock, Stopped]), State::Suspended);
    }

    #[test]
    fn only_a_single_call_to_something_other_than_a_database_is_a_request() {
        let state = |lines: &[&str]| worker(lines, &[Wait::Input]).state;
        let waiting = worker(&[BROKER, CALL], &[Wait::Input]);
        assert_eq!(waiting.state, State::AwaitingResponse);
        assert_eq!(waiting.broker, "rabbitmq");
        assert_eq!(waiting.request.unwrap().seconds, 7);

        let query = CALL.replace(":443", ":5432");
        let answered = format!("{CALL} bytes_received:9 lastrcv:6900");
        let socket = [
            "u_str ESTAB 0 0 * 42 * 41 OWN",
            "u_str ESTAB 0 0 /run/postgresql/.s.PGSQL.5432 41 * 42",
        ];
        assert_eq!(state(&[BROKER, &query]), State::Connected);
        assert_eq!(state(&[BROKER, &answered]), State::Connected);
        assert_eq!(state(&[CALL, &query]), State::Connected);
        assert_eq!(state(&[CALL, socket[0], socket[1]]), State::Connected);
        let journal = "u_str ESTAB 0 0 /run/systemd/journal/stdout 41 * 42";
        assert_eq!(state(&[CALL, socket[0], journal]), State::AwaitingResponse);
    }

    #[test]
    fn a_worker_is_disconnected_only_from_a_broker_that_listens() {
        let nats = r#"tcp LISTEN 0 9 *:14222 *:* users:(("nats-server",pid=-8,fd=3))"#;
        let is_disconnected = |lines: &[&str]| worker(lines, &[Wait::Sleep]).is_disconnected;
        assert!(is_disconnected(&[nats]));
        assert!(!is_disconnected(&[]) && !is_disconnected(&[nats, BROKER]));
    }
}
