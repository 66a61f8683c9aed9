//! Gathers what shows that work flows through a service in any protocol: its closed connections, its
//! log lines, its servers and its queues. At each poll it publishes their signs.

use super::closings::NO_DIAGNOSTICS;
use super::exchanges::Exchange;
use super::peers::Peers;
use super::queues::{Queues, RedisServer};
use super::signs::{self, Evidence, Sign};
use super::usual::{Circumstances, Usual};
use crate::health::Failure;
use hale_host::Target;
use hale_host::proc::Process;
use hale_host::proc::namespace::Network;
use hale_host::proc::net::{self, TcpSocket, TcpState};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

const MAX_LISTENERS: usize = 32;
/// The most lines that a poll reads from one log, and from all of them.
const MAX_LOG_LINES: usize = 500;
const MAX_POLL_LINES: usize = 2000;

/// What a watch has learned that is worth keeping across restarts. It has no text or client's address.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Learned {
    usual: Usual,
    /// A server that starts slowly has clients before an inspection finds its ports.
    listeners: Vec<SocketAddr>,
    longest_pause: Duration,
}

/// The flow of work through one service.
#[derive(Debug, Default)]
pub struct Flow {
    /// The Redis servers in which it may have queues. With `None`, no broker is asked about it.
    pub brokers: Option<Vec<RedisServer>>,
    pub(super) network: Network,
    /// Where it listens, or did before it went down.
    pub(super) listeners: Vec<SocketAddr>,
    /// Why its closed connections cannot be read.
    pub(super) blindness: Option<String>,
    /// The connections since the last poll, by port.
    pub(super) closed: BTreeMap<u16, Vec<Exchange>>,
    /// The inodes of its sockets, from an inspection until their peers are known.
    sockets: Option<BTreeSet<u64>>,
    pids: Vec<i32>,
    lines_read: usize,
    usual: Usual,
    peers: Peers,
    queues: Queues,
    /// Whether other evidence showed a failure at the last poll.
    was_explained: bool,
    pub(super) is_in_doubt: bool,
}

impl Flow {
    /// Returns what it has learned.
    pub fn learned(&self) -> Learned {
        Learned {
            usual: self.usual.clone(),
            listeners: self.listeners.clone(),
            longest_pause: self.queues.backlog.longest_pause,
        }
    }

    /// Continues from what an earlier node has learned.
    pub fn resume(&mut self, learned: Learned) {
        self.usual = learned.usual;
        self.usual.excuse();
        self.listeners = learned.listeners;
        self.queues.backlog.longest_pause = learned.longest_pause;
    }

    /// Advances the readings that run in the background.
    pub(super) async fn prepare(&mut self, target: &Target) {
        if let Some(brokers) = &self.brokers {
            self.queues
                .advance(
                    target,
                    &self.pids,
                    |port| self.peers.is_connected_to(port),
                    brokers,
                )
                .await;
        }
    }

    /// Takes the result of an inspection: its processes, oldest first, and the inodes of their sockets.
    /// `listeners` are those of them that listen in the host's namespace.
    pub(super) fn inspect(
        &mut self,
        processes: &[Process],
        sockets: BTreeSet<u64>,
        listeners: &[TcpSocket],
    ) {
        let Some(main) = processes.first() else {
            return;
        };
        // `hale discover` reports the coverage before any subscription.
        if self.pids.is_empty() && !listeners.is_empty() && !net::has_diagnostics() {
            self.blindness = Some(NO_DIAGNOSTICS.into());
        }
        if self.pids.first() != Some(&main.pid) {
            self.peers = Peers::default();
            self.queues.restart();
            if !self.pids.is_empty() {
                self.usual.restart();
            }
        }
        self.pids = processes.iter().map(|process| process.pid).collect();

        // A container's processes are all in its namespace, unless its engine's monitor is among them.
        // Its newest process may be a health check that soon ends, so the oldest one leads there.
        let networks = || processes.iter().filter_map(|p| Network::of(p.pid).ok());
        let newest = networks().next_back().filter(|_| listeners.is_empty());
        let network = newest.and_then(|newest| networks().find(|one| one.id == newest.id));
        let network = network.unwrap_or_default();
        let listeners = match network.is_own() {
            true => listeners.to_vec(),
            false => network.run(net::listeners).unwrap_or_default(),
        };
        let own = listeners
            .iter()
            .filter(|socket| sockets.contains(&socket.inode));
        let own = Vec::from_iter(own.map(|socket| socket.local_address).take(MAX_LISTENERS));
        if !own.is_empty() || network.id != self.network.id {
            self.listeners = own;
        }
        self.network = network;
        self.sockets = network.is_own().then_some(sockets);
    }

    pub(super) fn needs_sockets(&self) -> bool {
        self.sockets.is_some()
    }

    /// Finds its connections to servers among all sockets, if it was just inspected.
    pub(super) fn take_sockets(&mut self, all: &[TcpSocket]) {
        let Some(own) = self.sockets.take() else {
            return;
        };
        let outbound = Vec::from_iter(all.iter().filter(|socket| {
            own.contains(&socket.inode)
                && socket.state == TcpState::Established
                && !self.listens_at(socket.local_address)
        }));
        self.peers.record(outbound.into_iter());
    }

    pub(super) fn listens_at(&self, local: SocketAddr) -> bool {
        self.listeners.iter().any(|listener| {
            let ip = listener.ip().to_canonical();
            listener.port() == local.port()
                && (ip.is_unspecified() || ip == local.ip().to_canonical())
        })
    }

    pub(super) fn has_fallen_silent(&self) -> bool {
        let mut ports = self.listeners.iter().map(SocketAddr::port);
        self.network.is_own()
            && ports
                .any(|port| !self.closed.contains_key(&port) && self.usual.has_fallen_silent(port))
    }

    pub(super) fn take_exchange(&mut self, port: u16, exchange: Exchange) {
        self.closed.entry(port).or_default().push(exchange);
    }

    /// Takes the newest lines of a log. Those of an access log are another kind of evidence.
    pub(super) fn take_lines(&mut self, text: &str, is_request: impl Fn(&str) -> bool) {
        let limit = MAX_LOG_LINES.min(MAX_POLL_LINES - self.lines_read);
        for line in text.lines().rev().take(limit) {
            self.lines_read += 1;
            if !is_request(line) {
                self.usual.messages.take(line);
            }
        }
    }

    /// Ends a poll, and publishes the signs. A failure that `is_explained` needs no further evidence.
    pub(super) fn poll(&mut self, service: &str, upstream: Option<&str>, is_explained: bool) {
        if std::mem::replace(&mut self.was_explained, is_explained) && !is_explained {
            self.usual.excuse();
        }
        let services = || [service].into_iter().chain(upstream);
        let circumstances = Circumstances {
            has_requests: super::has_new_requests(service),
            has_failed_requests: super::recent(service).is_some_and(|percent| percent < 100),
            is_failing: is_explained || services().any(|name| signs::failure(name).is_some()),
        };
        let assessment = self
            .usual
            .poll(&std::mem::take(&mut self.closed), circumstances);
        self.lines_read = 0;
        let has_shortfall = assessment.connections.is_some();

        // An access log knows better, because an error page can be as large as any other.
        if assessment.has_served && !circumstances.has_requests && !has_shortfall {
            super::set_served(service);
        }
        signs::set_telling_line(service, assessment.telling_line);
        self.is_in_doubt = assessment.is_in_doubt && !is_explained;
        let connections = assessment.connections.filter(|_| !is_explained);
        let lines = assessment.lines.filter(|_| !is_explained);

        // What a proxy's clients get may come from its upstream, but only that one's own lines show it.
        if let Some(upstream) = upstream {
            let hint = |sign: &Sign| Sign::hint(sign.evidence, &sign.text, Evidence::Lines);
            signs::replace(upstream, service, connections.iter().map(hint).collect());
        }
        let backlog = self.queues.backlog.failure();
        let backlog = backlog.map(|stall| Sign::deviation(Evidence::Backlog, stall.message));
        let own = [connections, lines, backlog].into_iter().flatten();
        signs::replace(service, service, own.collect());
    }

    /// Returns the stall of a worker.
    pub(super) fn failure(&self) -> Option<Failure> {
        self.queues.backlog.failure()
    }

    /// Returns whether a broker shows that it takes jobs.
    pub(super) fn has_queue(&self) -> bool {
        self.queues.is_linked
    }

    /// Names what it has actually read.
    pub(super) fn evidence(&self) -> impl Iterator<Item = String> {
        let is_listening = !self.listeners.is_empty() && self.blindness.is_none();
        let all = [
            (is_listening, "its closed connections"),
            (self.usual.messages.has_usual(), "its usual log lines"),
            (self.has_queue(), "its queue"),
        ];
        all.into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.to_owned())
    }

    /// Says why it cannot read the closed connections of a service that listens.
    pub(super) fn gap(&self) -> Option<String> {
        let why = self
            .blindness
            .as_ref()
            .filter(|_| !self.listeners.is_empty())?;
        Some(format!("cannot read closed connections: {why}"))
    }
}
