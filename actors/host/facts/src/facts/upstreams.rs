//! `facts.upstreams`: the servers on this host behind a proxy, and which of them hang.

mod backend;

pub(crate) use backend::addresses;
pub use backend::is_intact_proxy_of;

use super::{Facts, Read};
use futures_util::future::join_all;
use hale_host::proxy_config::{self, Upstream};
use hale_host::sockets::{Connection, requests};
use hale_host::{ReadError, Target, blocking, proc, tool, traffic};
use hale_model::products::{self, roles};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const MAX_SERVERS: usize = 16;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST: &[u8] = b"GET / HTTP/1.0\r\nHost: localhost\r\n\r\n";

/// The loopback ports to which nginx or HAProxy forwards, from the configuration in the target's
/// `proxy_config`, `nginx_conf` or `haproxy_conf`, or the default one. Absent for other targets.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Upstreams {
    /// Every such port.
    pub ports: Vec<u16>,
    /// The servers on the first 16 of them.
    pub servers: Vec<Server>,
    /// The units of the servers that are `hung`.
    pub hung_units: Vec<String>,
}

/// A server behind a proxy.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Server {
    /// Its port.
    pub port: u16,
    /// The unit that listens there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// How it treats a request. Without a response in 2 s, it is `busy` if it works, `blocked` if it
    /// waits for a server, a file lock or a debugger, and else `hung`. Only the units of applications
    /// are asked; the others are `unknown`.
    pub state: State,
}

/// How a server treats a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It responds, with whatever status.
    Up,
    /// Nothing listens.
    Down,
    /// It works, and does not respond.
    Busy,
    /// It waits for something else.
    Blocked,
    /// It does nothing, and does not respond.
    Hung,
    /// It was not probed, or could not be reached.
    Unknown,
}

pub(super) async fn read(facts: &Facts) -> Read<Upstreams> {
    let Some(config) = config_path(facts.target()) else {
        return Ok(None);
    };
    let upstreams = blocking(move || proxy_config::upstreams(&config)).await?;
    let port = |upstream| match upstream {
        Upstream::Port(port) => Some(port),
        Upstream::Socket(_) | Upstream::Remote => None,
    };
    let ports: Vec<u16> = upstreams.into_iter().filter_map(port).collect();
    let all = tool::sockets().await?;
    let servers = ports.iter().take(MAX_SERVERS);
    let servers = join_all(servers.map(|port| server(facts, *port, &all))).await;
    let servers = servers.into_iter().collect::<Result<Vec<_>, _>>()?;
    let hung = servers.iter().filter(|s| s.state == State::Hung);
    let hung: BTreeSet<_> = hung.filter_map(|s| s.unit.clone()).collect();
    Ok(Some(Upstreams {
        ports,
        hung_units: hung.into_iter().collect(),
        servers,
    }))
}

pub(crate) fn config_path(target: &Target) -> Option<PathBuf> {
    let keys = ["proxy_config", "nginx_conf", "haproxy_conf"];
    let names = target.text("software").zip(target.text("unit"));
    let default = names.and_then(|(software, unit)| products::default_config_file(software, unit));
    let configured = keys.into_iter().find_map(|key| target.text(key));
    configured.or(default).map(PathBuf::from)
}

async fn server(facts: &Facts, port: u16, all: &[Connection]) -> Result<Server, ReadError> {
    let mut listeners = all.iter().filter(|c| c.is_listening);
    let Some(listener) = listeners.find(|c| c.port() == Some(port)) else {
        let (unit, state) = (None, State::Down);
        return Ok(Server { port, unit, state });
    };
    let owners = listener.processes.clone();
    let unit_of = |(name, pid): (String, i32)| Some((hale_host::belonging::unit_of(pid)?, name));
    let owner = blocking(move || owners.into_iter().find_map(unit_of)).await?;
    let state = match &owner {
        Some((unit, name)) if roles::is_application(unit, name) => match probe(listener).await {
            State::Hung => why_silent(facts, unit).await?,
            state => state,
        },
        _ => State::Unknown,
    };
    let unit = owner.map(|(unit, _)| unit);
    Ok(Server { port, unit, state })
}

/// Sends a request and closes the sending side, so that a server of another protocol, such as
/// FastCGI, does not wait for more.
async fn probe(listener: &Connection) -> State {
    let host = match listener.local.starts_with("[::1]") {
        true => "::1",
        false => "127.0.0.1",
    };
    let mut is_connected = false;
    let exchange = async {
        let mut stream = TcpStream::connect((host, listener.port()?)).await.ok()?;
        is_connected = true;
        // A reset is a response too.
        let _ = stream.write_all(REQUEST).await;
        let _ = stream.shutdown().await;
        let _ = stream.read_u8().await;
        hale_host::linger::close(stream);
        Some(())
    };
    match tokio::time::timeout(RESPONSE_TIMEOUT, exchange).await {
        Ok(Some(())) => State::Up,
        // Without a full queue, it is a firewall that drops the connection.
        Err(_) if is_connected || listener.unread > 0 => State::Hung,
        _ => State::Unknown,
    }
}

async fn why_silent(facts: &Facts, unit: &str) -> Result<State, ReadError> {
    let facts = facts.about(Target {
        settings: [("unit".to_owned(), unit.into())].into_iter().collect(),
        ..Target::default()
    });
    let (process, activity) = tokio::try_join!(facts.process(), facts.activity())?;
    let Some((process, activity)) = process.zip(activity) else {
        return Ok(State::Down);
    };
    let (pids, all) = (
        process.pids.iter().copied().collect(),
        tool::sockets().await?,
    );
    // A backend whose title is unreadable counts as working.
    let title = |pid| proc::of(pid).cmdline().unwrap_or_default();
    let waits_for_server = blocking(move || {
        !requests::unresponsive_peers(&pids, &all).is_empty()
            || requests::requests(&pids, &all, title).is_waiting
    });
    let is_blocked = process.is_traced || process.waits_for_file_lock || waits_for_server.await?;
    let is_busy = activity.is_working
        || !is_blocked
            && traffic::observe(&process.pids, None, traffic::FACT_TIMEOUT)
                .await?
                .is_served();
    Ok(match (is_busy, is_blocked) {
        (true, _) => State::Busy,
        (false, true) => State::Blocked,
        (false, false) => State::Hung,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    async fn listen() -> (TcpListener, Connection) {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let line = format!("tcp LISTEN 0 9 {} *:*", socket.local_addr().unwrap());
        (socket, hale_host::sockets::parse(&line).unwrap())
    }

    #[tokio::test]
    async fn only_a_server_that_stays_silent_hangs() {
        let ((_silent, hung), (socket, other_protocol)) = (listen().await, listen().await);
        let reads_to_the_end = async {
            let (mut stream, _) = socket.accept().await.unwrap();
            stream.read_to_end(&mut vec![]).await.unwrap();
        };
        let (hung, up, ()) = tokio::join!(probe(&hung), probe(&other_protocol), reads_to_the_end);
        assert_eq!((hung, up), (State::Hung, State::Up));
    }
}
