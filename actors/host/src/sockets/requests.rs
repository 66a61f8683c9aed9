//! Infers requests from TCP statistics: those of a service's clients, and its own that another host
//! has not responded to. A service that is blocked on such a request would repeat it after a
//! restart, and lose its state for nothing.

use super::Connection;
use std::collections::{BTreeMap, BTreeSet};

/// How long a response must be outstanding, in milliseconds.
const MIN_WAIT_MS: u64 = 900;
/// Data that arrived within this many milliseconds of a request may be the end of an earlier
/// response.
const RESPONSE_TAIL_MS: u64 = 20;
/// The start of the ephemeral port range (`ip_local_port_range`), which clients use.
pub const MIN_EPHEMERAL_PORT: u16 = 32768;

/// Returns the addresses of the hosts that have not responded to these processes or are
/// unreachable.
pub fn unresponsive_peers(own_pids: &BTreeSet<i32>, all: &[Connection]) -> BTreeSet<String> {
    // A local tunnel or pool accepts a request and waits for the remote host on the client's
    // behalf.
    let forwarded = all
        .iter()
        .filter(|c| c.is_of(own_pids) && c.is_local() && waits(c));
    let forwarded: BTreeSet<_> = forwarded.map(|c| (&c.peer, &c.local)).collect();
    let taken = all
        .iter()
        .filter(|c| forwarded.contains(&(&c.local, &c.peer)));
    let mut requesters = own_pids.clone();
    requesters.extend(taken.flat_map(Connection::proxy_pids));
    let served = served(all);
    let own = all.iter().filter(|c| c.is_listening && c.is_of(own_pids));
    let own: Vec<_> = own.filter_map(Connection::port).collect();
    let is_its_own = |address: &str| {
        own.iter()
            .any(|port| address.ends_with(&format!(":{port}")))
    };
    let is_unresponsive = |c: &&Connection| {
        let is_pending = c.is_connecting || expects_responses(c, &served) && waits(c);
        // A local connection is accepted or refused immediately, unless packets are dropped or the
        // backlog is full.
        let is_stuck = c.is_connecting && !is_its_own(&c.peer);
        c.is_of(&requesters) && if c.is_local() { is_stuck } else { is_pending }
    };
    all.iter()
        .filter(is_unresponsive)
        .map(|c| c.peer.clone())
        .collect()
}

/// The connections that a service has opened to servers.
#[derive(Debug, Default)]
pub struct Requests {
    /// The bytes moved so far, by local address.
    pub moved: BTreeMap<String, u64>,
    /// Whether a server has accepted a request and not responded yet.
    pub is_waiting: bool,
}

/// `title` returns a process's command line, in which a PostgreSQL backend shows its state.
pub fn requests(
    own_pids: &BTreeSet<i32>,
    all: &[Connection],
    title: fn(i32) -> String,
) -> Requests {
    let served = served(all);
    let is_outgoing = |c: &&Connection| {
        !c.is_listening && c.is_of(own_pids) && c.port().is_none_or(|port| !served.contains(&port))
    };
    let is_working = |(name, pid): &(String, i32)| {
        name == "postgres" && !own_pids.contains(pid) && !title(*pid).contains(" idle")
    };
    let mut requests = Requests::default();
    for own in all.iter().filter(is_outgoing) {
        let mut ends = all.iter().filter(|other| other.is_other_end_of(own));
        requests.moved.insert(own.local.clone(), own.moved());
        requests.is_waiting |= expects_responses(own, &served) && waits(own)
            || ends.any(|end| end.processes.iter().any(is_working));
    }
    requests
}

/// Returns the bytes that these processes exchanged with their clients between two samples.
pub fn moved(own_pids: &BTreeSet<i32>, before: &[Connection], now: &[Connection]) -> u64 {
    let before = before.iter().map(|c| ((&c.local, &c.peer), c.moved()));
    let before: BTreeMap<_, _> = before.collect();
    let since = |c: &Connection| {
        let before = before.get(&(&c.local, &c.peer))?;
        Some(c.moved().saturating_sub(*before))
    };
    clients(own_pids, now).filter_map(since).sum()
}

/// Returns the inbound connections of these processes.
pub fn clients<'a>(
    own_pids: &'a BTreeSet<i32>,
    all: &'a [Connection],
) -> impl Iterator<Item = &'a Connection> {
    let served = served(all);
    let is_served = move |c: &&Connection| c.port().is_some_and(|port| served.contains(&port));
    all.iter()
        .filter(|c| !c.is_listening && c.is_of(own_pids))
        .filter(is_served)
}

/// Returns the outbound TCP connections of these processes.
pub fn outbound<'a>(
    own_pids: &'a BTreeSet<i32>,
    all: &'a [Connection],
) -> impl Iterator<Item = &'a Connection> {
    let served = served(all);
    let is_outbound = move |c: &&Connection| c.port().is_some_and(|port| !served.contains(&port));
    all.iter().filter(|c| c.is_of(own_pids)).filter(is_outbound)
}

/// Returns the listening ports.
fn served(all: &[Connection]) -> BTreeSet<u16> {
    let listening = all.iter().filter(|c| c.is_listening);
    listening.filter_map(Connection::port).collect()
}

/// Returns whether the connection has sent a request and received no response since.
fn waits(c: &Connection) -> bool {
    c.sent_ago >= MIN_WAIT_MS
        && c.bytes_sent > 0
        && (c.bytes_received == 0 || c.received_ago > c.sent_ago + RESPONSE_TAIL_MS)
}

/// Returns whether a client connection expects responses. One that only sends, like a log
/// shipper's, does not.
fn expects_responses(c: &Connection, served: &BTreeSet<u16>) -> bool {
    let is_chosen = |port| port >= MIN_EPHEMERAL_PORT && !served.contains(&port);
    c.port().is_some_and(is_chosen) && is_dialogue(c)
}

/// Returns whether a connection has received about as often as it has sent.
pub fn is_dialogue(c: &Connection) -> bool {
    c.segments_sent <= 20 + 10 * c.segments_received
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sockets::parse;

    fn line(local: &str, peer: &str, user: &str, info: &str) -> Connection {
        let line = format!(
            "tcp ESTAB 0 0 {local} {peer} users:(({user},fd=3)) cubic rto:204 {info} rcv_space:1"
        );
        parse(&line).unwrap()
    }

    const PENDING: &str =
        "bytes_sent:40 bytes_received:9 data_segs_out:2 data_segs_in:1 lastsnd:2000 lastrcv:5000";

    #[test]
    fn a_pending_request_to_another_host_blocks_the_service() {
        let shop = r#""shop",pid=7"#;
        let of = |c: Connection| unresponsive_peers(&[7].into(), &[c]).len();
        let remote = |info| line("10.0.0.1:40000", "10.0.0.2:80", shop, info);
        assert_eq!(of(remote(PENDING)), 1);
        let responded = "bytes_sent:40 bytes_received:9 lastsnd:2000 lastrcv:1990";
        assert_eq!(of(remote(responded)), 0);
        assert_eq!(
            of(remote("bytes_sent:40 lastsnd:100 lastrcv:100")),
            0,
            "just sent"
        );
        assert_eq!(
            of(remote(
                "bytes_sent:9000 data_segs_out:900 lastsnd:2000 lastrcv:5000"
            )),
            0,
            "a log shipper"
        );
        assert_eq!(
            of(line("10.0.0.1:80", "10.0.0.2:40000", shop, PENDING)),
            0,
            "an inbound connection"
        );
        assert_eq!(
            of(line("127.0.0.1:40000", "127.0.0.1:80", shop, PENDING)),
            0
        );
        let listener = parse("tcp LISTEN 0 128 *:40000 *:*").unwrap();
        assert!(
            unresponsive_peers(&[7].into(), &[remote(PENDING), listener]).is_empty(),
            "also inbound"
        );
        let other = line("10.0.0.1:40000", "10.0.0.2:80", r#""stock",pid=8"#, PENDING);
        assert_eq!(of(other), 0);
        let unreachable = parse(
            r#"tcp SYN-SENT 0 1 10.0.0.1:40000 10.0.0.2:80 users:(("shop",pid=7,fd=3)) cubic"#,
        );
        assert_eq!(of(unreachable.unwrap()), 1);
    }

    #[test]
    fn client_traffic_excludes_unread_bytes() {
        let upload = |unread: u64, received: u64| {
            let line = format!(
                r#"tcp ESTAB {unread} 0 10.0.0.1:80 10.0.0.2:40000 users:(("shop",pid=7,fd=3)) bytes_received:{received}"#
            );
            let listener = r#"tcp LISTEN 0 128 0.0.0.0:80 0.0.0.0:* users:(("shop",pid=7,fd=4))"#;
            [parse(&line).unwrap(), parse(listener).unwrap()]
        };
        let own_pids = [7].into();
        assert_eq!(
            moved(&own_pids, &upload(0, 1000), &upload(0, 90_000)),
            89_000
        );
        assert_eq!(
            moved(&own_pids, &upload(0, 1000), &upload(89_000, 90_000)),
            0,
            "the service does not read it"
        );
        assert_eq!(moved(&[8].into(), &upload(0, 1000), &upload(0, 90_000)), 0);
    }

    #[test]
    fn a_tunnel_waits_on_behalf_of_its_client() {
        let forwarded = line(
            "127.0.0.1:40000",
            "127.0.0.1:5432",
            r#""till",pid=7"#,
            PENDING,
        );
        let far = |name: &str| {
            let user = format!(r#""{name}",pid=9"#);
            [
                line(
                    "127.0.0.1:5432",
                    "127.0.0.1:40000",
                    &user,
                    "bytes_received:40",
                ),
                line("10.0.0.1:40001", "10.0.0.2:22", &user, PENDING),
            ]
        };
        let owed = |name| {
            let [near, far] = far(name);
            unresponsive_peers(&[7].into(), &[forwarded.clone(), near, far])
        };
        assert_eq!(owed("ssh"), ["10.0.0.2:22".to_owned()].into());
        assert!(owed("postgres").is_empty(), "it is not a proxy");
    }
}
