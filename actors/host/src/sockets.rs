//! Lists connections with ss(8). The tables of [`crate::proc::net`] have neither their traffic nor the
//! peers of UNIX sockets.

pub mod requests;

use crate::{Output, ReadError, Runner};
use hale_model::products::PROXY_PROGRAMS;
use std::collections::BTreeSet;

/// The limit for the output of `ss`: about 20,000 connections.
const MAX_OUTPUT_BYTES: usize = 8 << 20;

/// One end of a connection.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Connection {
    /// Whether the peer has not accepted it yet.
    pub is_connecting: bool,
    /// Whether this is a listening socket.
    pub is_listening: bool,
    /// Whether the peer has closed its end.
    pub is_half_closed: bool,
    /// The address and port, or the inode of a UNIX socket.
    pub local: String,
    /// The same for the other end.
    pub peer: String,
    /// The path of a UNIX socket on the server's side; otherwise empty.
    pub path: String,
    /// The names and PIDs of the processes that have it open.
    pub processes: Vec<(String, i32)>,
    /// Milliseconds since data was last sent.
    pub sent_ago: u64,
    /// Milliseconds since data was last received.
    pub received_ago: u64,
    /// The bytes sent so far.
    pub bytes_sent: u64,
    /// The bytes received so far.
    pub bytes_received: u64,
    /// The segments with data that were sent.
    pub segments_sent: u64,
    /// The segments with data that were received.
    pub segments_received: u64,
    /// The sent bytes that the peer has acknowledged.
    pub(crate) bytes_acked: u64,
    /// The bytes that the program has not read; for a listener, the connections not yet accepted.
    pub unread: u64,
    /// The size of the send queue.
    pub unacked: u64,
}

/// Returns all TCP and UNIX connections. An incomplete list is an error.
pub async fn all(runner: Runner) -> Result<Vec<Connection>, ReadError> {
    list(runner, &[]).await
}

/// Also returns the TCP connections that only the peer has closed.
pub(crate) async fn with_half_closed(runner: Runner) -> Result<Vec<Connection>, ReadError> {
    list(runner, &["state", "close-wait"]).await
}

async fn list(runner: Runner, more_states: &[&str]) -> Result<Vec<Connection>, ReadError> {
    let argv = [
        "ss",
        "--tcp",
        "--unix",
        "--numeric",
        "--processes",
        "--info",
        "--oneline",
        "--no-header",
        "state",
        "established",
        "state",
        "syn-sent",
        "state",
        "listening",
    ];
    let argv = [&argv[..], more_states].concat();
    let runner = runner.max_output_bytes(MAX_OUTPUT_BYTES);
    let output = runner.run(&argv).await.and_then(Output::checked)?;
    match output.dropped_bytes {
        0 => Ok(output.stdout.lines().filter_map(parse).collect()),
        _ => Err(ReadError::Unreadable("too many sockets to list".into())),
    }
}

impl Connection {
    /// Returns whether one of these processes has it open.
    pub fn is_of(&self, pids: &BTreeSet<i32>) -> bool {
        self.processes.iter().any(|(_, pid)| pids.contains(pid))
    }

    /// Returns whether the peer is on this host.
    pub fn is_local(&self) -> bool {
        let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_owned());
        let (own, other) = (host(&self.local), host(&self.peer));
        own == other || other.is_none_or(|other| other.starts_with("127.") || other == "[::1]")
    }

    /// Returns whether both are ends of the same connection.
    pub fn is_other_end_of(&self, other: &Self) -> bool {
        self.local == other.peer && self.peer == other.local
    }

    /// Returns whether this is the server's end of a connection to a listener.
    pub fn came_through(&self, listener: &Self) -> bool {
        let is_same = match listener.local.rsplit_once(':') {
            Some(("*" | "0.0.0.0" | "[::]", _)) => self.port() == listener.port(),
            Some(_) => self.local == listener.local,
            None => !self.path.is_empty() && self.path == listener.path,
        };
        is_same && !self.is_listening
    }

    /// Returns the local TCP port.
    pub fn port(&self) -> Option<u16> {
        self.local.rsplit_once(':')?.1.parse().ok()
    }

    /// Returns the peer's TCP port.
    pub fn peer_port(&self) -> Option<u16> {
        self.peer.rsplit_once(':')?.1.parse().ok()
    }

    /// Returns the processes that have it open.
    pub fn pids(&self) -> impl Iterator<Item = i32> {
        self.processes.iter().map(|(_, pid)| *pid)
    }

    /// Returns the bytes that the program has read and written. The queues are accounted for,
    /// because the kernel keeps transferring data for a hung program.
    pub fn moved(&self) -> u64 {
        let written = self.bytes_acked.saturating_add(self.unacked);
        written.saturating_add(self.bytes_received.saturating_sub(self.unread))
    }

    /// Returns the owners of this connection that are tunnels, pools or proxies.
    pub fn proxy_pids(&self) -> impl Iterator<Item = i32> {
        let is_proxy = |(name, _): &&(String, i32)| PROXY_PROGRAMS.contains(&name.as_str());
        self.processes.iter().filter(is_proxy).map(|(_, pid)| *pid)
    }
}

/// `tcp ESTAB 0 0 10.0.0.1:40000 10.0.0.2:80 users:(("shop",pid=7,fd=3)) cubic … bytes_sent:12 … lastsnd:900 …` or
/// `u_str ESTAB 0 0 /run/db.sock 41 * 42 users:(("db",pid=8,fd=5))`
pub fn parse(line: &str) -> Option<Connection> {
    let mut fields = line.split_ascii_whitespace();
    let kind = fields.next()?;
    let state = fields.next()?;
    let mut waiting = || fields.next()?.parse().ok();
    let (unread, unacked) = (waiting()?, waiting()?);
    let path = fields
        .clone()
        .next()
        .filter(|path| kind == "u_str" && *path != "*");
    let (local, peer) = match kind {
        "tcp" => (address(fields.next()?), address(fields.next()?)),
        "u_str" => (fields.nth(1)?.to_owned(), fields.nth(1)?.to_owned()),
        _ => return None,
    };
    let mut connection = Connection {
        is_connecting: state == "SYN-SENT",
        is_listening: state == "LISTEN",
        is_half_closed: state == "CLOSE-WAIT" || state == "ESTAB" && peer == "0",
        local,
        peer,
        path: path.unwrap_or_default().to_owned(),
        unread,
        unacked,
        ..Connection::default()
    };
    if let Some((_, users)) = line.split_once("users:(") {
        connection.processes = users.split("(\"").filter_map(user).collect();
    }
    for (name, value) in fields.filter_map(|field| field.split_once(':')) {
        let Ok(value) = value.parse() else { continue };
        match name {
            "lastsnd" => connection.sent_ago = value,
            "lastrcv" => connection.received_ago = value,
            "bytes_acked" => connection.bytes_acked = value,
            "bytes_sent" => connection.bytes_sent = value,
            "bytes_received" => connection.bytes_received = value,
            "data_segs_out" => connection.segments_sent = value,
            "data_segs_in" => connection.segments_received = value,
            _ => {}
        }
    }
    Some(connection)
}

/// Normalizes an IPv4-mapped address such as `[::ffff:127.0.0.1]:80`.
fn address(text: &str) -> String {
    match text.strip_prefix("[::ffff:") {
        Some(mapped) => mapped.replace(']', ""),
        None => text.to_owned(),
    }
}

/// Parses `shop",pid=7,fd=3),`.
fn user(text: &str) -> Option<(String, i32)> {
    let (name, rest) = text.split_once("\",pid=")?;
    Some((name.to_owned(), rest.split(',').next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_read_as_ss_shows_them() {
        let line = r#"tcp ESTAB 0 0 [::ffff:10.0.0.1]:40000 [::ffff:10.0.0.2]:80 users:(("a shop",pid=7,fd=3),("b",pid=8,fd=3)) cubic rto:204 bytes_sent:40 lastsnd:2000 lastrcv:5000 rcv_space:1"#;
        let read = parse(line).unwrap();
        assert_eq!(
            (read.local.as_str(), read.peer.as_str()),
            ("10.0.0.1:40000", "10.0.0.2:80")
        );
        assert_eq!(
            read.processes,
            [("a shop".to_owned(), 7), ("b".to_owned(), 8)]
        );
        assert_eq!(
            (read.sent_ago, read.received_ago, read.bytes_sent),
            (2000, 5000, 40)
        );
        assert!(!read.is_connecting && !read.is_local() && read.port() == Some(40000));

        let server = parse(
            r#"u_str ESTAB 0 0 /run/a/.s.PGSQL.5432 41 * 42 users:(("postgres",pid=8,fd=5))"#,
        );
        let client = parse(r#"u_str ESTAB 0 0 * 42 * 41 users:(("ssh",pid=9,fd=3))"#);
        let (server, client) = (server.unwrap(), client.unwrap());
        assert!(server.is_other_end_of(&client) && client.is_local());
        assert_eq!(client.proxy_pids().collect::<Vec<_>>(), [9]);
        assert_eq!(server.proxy_pids().count(), 0);

        let own = parse("tcp ESTAB 0 0 10.0.0.1:40000 10.0.0.1:5432");
        assert!(own.unwrap().is_local(), "by the host's own address");
        let listener = parse("tcp LISTEN 0 128 0.0.0.0:50051 0.0.0.0:*").unwrap();
        assert!(listener.is_listening && listener.port() == Some(50051));

        for other in ["", "tcp", "u_seq ESTAB 0 0 * 1 * 0", "u_str ESTAB 0 0 a"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }
}
