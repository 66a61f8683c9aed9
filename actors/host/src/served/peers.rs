//! Finds a server to which a service used to stay connected, and which it has failed to reach since.
//!
//! A program that starts before its server often logs one error and never tries again. No later line
//! then shows why its clients fail.

use super::messages::is_complaint;
use crate::facts::{Facts, log};
use crate::proc::net::TcpSocket;
use crate::{Target, time};
use hale_model::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::task::JoinHandle;

const MAX_PORTS: usize = 8;
const MAX_SOCKETS: usize = 256;
const MAX_LINES: usize = 200;
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// The servers of a service, by their ports.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Those to which a connection has lasted from one inspection to the next.
    pub(super) standing: BTreeSet<u16>,
    /// When it was last seen to be connected to each of them, or else when it started.
    seen_at: BTreeMap<u16, Timestamp>,
    started_at: Option<Timestamp>,
    /// The server's port of each connection at the last inspection, by inode.
    connections: BTreeMap<u64, u16>,
    /// The port that it has lost, and its complaint about that.
    complaint: Option<(u16, String)>,
    search: Option<JoinHandle<Option<(u16, String)>>>,
    searched_at: Option<Instant>,
}

fn names_port(line: &str, port: u16) -> bool {
    [":", "port ", "port="].into_iter().any(|prefix| {
        let name = format!("{prefix}{port}");
        let mut after = line.split(name.as_str()).skip(1);
        after.any(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()))
    })
}

/// Returns the last complaint that names one of the ports, and is newer than its time.
fn complaint(lines: Vec<(Timestamp, String)>, lost: &[(u16, Timestamp)]) -> Option<(u16, String)> {
    lines.into_iter().rev().find_map(|(at, line)| {
        let mut lost = lost.iter();
        let (port, _) = lost.find(|(port, since)| at >= *since && names_port(&line, *port))?;
        is_complaint(&line).then_some((*port, line))
    })
}

impl Peers {
    /// Records that the service has a new main process, of this age.
    pub(super) fn restart(&mut self, age: Duration) {
        *self = Self {
            standing: std::mem::take(&mut self.standing),
            started_at: Some(time::timestamp(SystemTime::now()).minus(age)),
            ..Self::default()
        };
    }

    /// Records the connections that the service has opened.
    pub(super) fn record<'a>(&mut self, outbound: impl Iterator<Item = &'a TcpSocket>) {
        let ends = outbound.map(|socket| (socket.inode, socket.remote_address.port()));
        let current = BTreeMap::from_iter(ends.take(MAX_SOCKETS));
        for (inode, port) in &current {
            if self.connections.contains_key(inode) && self.standing.len() < MAX_PORTS {
                self.standing.insert(*port);
            }
            if self.standing.contains(port) {
                self.seen_at
                    .insert(*port, time::timestamp(SystemTime::now()));
            }
        }
        self.connections = current;
    }

    pub(super) fn is_connected_to(&self, port: u16) -> bool {
        self.connections.values().any(|known| *known == port)
    }

    /// Returns the service's complaint about a server to which it is not connected again.
    pub(super) fn complaint(&self) -> Option<&(u16, String)> {
        let complaint = self.complaint.as_ref();
        complaint.filter(|(port, _)| !self.is_connected_to(*port))
    }

    /// Searches its log for such a complaint, in the background.
    pub(super) async fn search(&mut self, target: &Target) {
        if let Some(done) = self.search.take_if(|search| search.is_finished()) {
            self.complaint = done.await.ok().flatten();
        }
        let is_due = self
            .searched_at
            .is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL);
        if !is_due || self.search.is_some() || self.complaint().is_some() {
            return;
        }

        let lost = self
            .standing
            .iter()
            .filter(|port| !self.is_connected_to(**port));
        let since = |port: &u16| self.seen_at.get(port).copied().or(self.started_at);
        let lost = Vec::from_iter(lost.filter_map(|port| Some((*port, since(port)?))));
        if lost.is_empty() {
            return;
        }
        let facts = Facts::new(target.clone(), Arc::default());
        self.searched_at = Some(Instant::now());
        self.search = Some(tokio::spawn(Box::pin(async move {
            complaint(Box::pin(log::recent(&facts, MAX_LINES)).await.ok()?, &lost)
        })));
    }

    /// Forgets the complaint, because the clients are served without that server.
    pub(super) fn dismiss(&mut self) {
        self.complaint = None;
        self.search = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complaint_about_the_lost_port_since_it_was_lost_counts() {
        let counts = |second, line: &str| {
            let lines = vec![(Timestamp::from_secs(second), line.to_owned())];
            complaint(lines, &[(4900, Timestamp::from_secs(100))]).is_some()
        };
        assert!(counts(101, "[error] connect ECONNREFUSED 10.0.0.9:4900"));
        assert!(counts(101, "connection to \"db\", port 4900 failed"));
        assert!(!counts(99, "[error] connect ECONNREFUSED 10.0.0.9:4900"));
        assert!(!counts(101, "[error] connect ECONNREFUSED 10.0.0.9:49001"));
        assert!(!counts(101, "no longer using 10.0.0.9:4900"));
    }
}
