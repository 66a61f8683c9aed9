//! Compares a service's connections and log lines with what is usual for it. No I/O.

use super::exchanges::{Exchange, Exchanges};
use super::habit::MIN_POLLS;
use super::messages::Messages;
use super::signs::{Evidence, Sign};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(super) const MAX_PORTS: usize = 8;
/// Without clients, a doubt ends after 30 s, and a failure after 15 min.
const MAX_QUIET_POLLS: u16 = 15;
const MAX_QUIET_FAILURE_POLLS: u16 = 450;
/// A complaint is worth quoting once it has come with the clients of this many polls.
const MIN_TELLING_POLLS: u16 = 2;
/// An access log takes up to 50 s to judge failed requests, and says more about them.
const ACCESS_LOG_POLLS: u16 = 25;

/// What else is known of a service at a poll.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Circumstances {
    /// Whether its access log, or that of its proxy, has new requests.
    pub(super) has_requests: bool,
    /// Whether some of the latest ones have failed.
    pub(super) has_failed_requests: bool,
    /// Whether it is known to fail, by any evidence.
    pub(super) is_failing: bool,
}

/// The result of a poll.
#[derive(Debug, Default)]
pub(super) struct Assessment {
    pub(super) connections: Option<Sign>,
    pub(super) lines: Option<Sign>,
    pub(super) telling_line: Option<String>,
    /// Whether a complaint has begun to replace the usual lines.
    pub(super) is_in_doubt: bool,
    /// Whether a client has had a usual exchange.
    pub(super) has_served: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Usual {
    ports: BTreeMap<u16, Exchanges>,
    pub(super) messages: Messages,
    /// The polls since the last client.
    quiet_polls: u16,
}

impl Usual {
    /// Ends a poll, with the connections that have closed on each port.
    pub(super) fn poll(
        &mut self,
        closed: &BTreeMap<u16, Vec<Exchange>>,
        circumstances: Circumstances,
    ) -> Assessment {
        let is_failing = circumstances.is_failing;
        for port in closed.keys() {
            self.add_port(*port);
        }
        for (port, exchanges) in &mut self.ports {
            exchanges.record(closed.get(port).map_or(&[][..], Vec::as_slice), is_failing);
        }
        let has_clients = circumstances.has_requests || !closed.is_empty();
        self.messages.record(has_clients, is_failing);

        // No traffic is not an outage.
        self.quiet_polls = match has_clients {
            true => 0,
            false => self.quiet_polls.saturating_add(1),
        };
        if self.quiet_polls >= MAX_QUIET_FAILURE_POLLS {
            self.excuse();
        }
        if self.quiet_polls > MAX_QUIET_POLLS && !is_failing {
            return Assessment::default();
        }

        let telling_line = self.messages.replacement(MIN_TELLING_POLLS);
        Assessment {
            connections: self.connections(circumstances),
            lines: self.lines(),
            has_served: closed
                .keys()
                .filter_map(|port| self.ports.get(port))
                .any(Exchanges::has_served),
            is_in_doubt: telling_line.is_some() && self.messages.are_overdue(),
            telling_line: telling_line.map(str::to_owned),
        }
    }

    fn add_port(&mut self, port: u16) {
        if self.ports.len() >= MAX_PORTS && !self.ports.contains_key(&port) {
            let idlest = self.ports.iter().max_by_key(|(_, one)| one.replies.absence);
            if let Some((&idlest, _)) = idlest {
                self.ports.remove(&idlest);
            }
        }
        self.ports.entry(port).or_default();
    }

    fn connections(&self, circumstances: Circumstances) -> Option<Sign> {
        let min_polls = match circumstances.has_failed_requests {
            true => ACCESS_LOG_POLLS,
            false => 0,
        };

        // Shorter sessions count only together with work that has ceased.
        let is_failing = circumstances.is_failing;
        let has_lost_work = is_failing || self.messages.have_only_ceased();
        let signs = self.ports.iter().flat_map(|(port, exchanges)| {
            let how = exchanges.sessions.early_end(is_failing);
            let of_sessions = how.filter(|_| has_lost_work).map(|how| {
                let text = format!("its clients' sessions on port {port} {how}");
                Sign::deviation(Evidence::Connections, text)
            });
            of_sessions
                .into_iter()
                .chain(exchanges.sign(*port, min_polls))
        });
        signs.max_by_key(Sign::is_deviation)
    }

    fn lines(&self) -> Option<Sign> {
        let is_replaced = self.messages.replacement(MIN_POLLS).is_some();
        let text = match (self.messages.have_ceased(), is_replaced) {
            (true, true) => "an error has replaced its usual log lines",
            (false, true) if !self.messages.has_usual() => "it logs a new error for most clients",
            (true, false) => {
                let text = "its usual log lines have stopped";
                return Some(Sign::hint(Evidence::Lines, text, Evidence::Connections));
            }
            _ => return None,
        };
        Some(Sign::deviation(Evidence::Lines, text))
    }

    /// Returns whether a port's replies have just stopped. A server that hangs closes nothing, so its
    /// clients must then be sought among the open sockets.
    pub(super) fn has_fallen_silent(&self, port: u16) -> bool {
        self.ports.get(&port).is_some_and(|exchanges| {
            let replies = exchanges.replies;
            let is_due = [3, 6, 12, 24, 48].contains(&replies.absence);
            replies.is_usual() && (is_due || replies.missed > 0)
        })
    }

    /// Records that the service has started again.
    pub(super) fn restart(&mut self) {
        for exchanges in self.ports.values_mut() {
            exchanges.sessions.restart();
        }
    }

    /// Forgets what is currently absent, because something else accounts for it.
    pub(super) fn excuse(&mut self) {
        self.ports.values_mut().for_each(Exchanges::excuse);
        self.messages.excuse();
    }
}

#[cfg(test)]
mod tests;
