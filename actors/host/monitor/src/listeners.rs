//! Finds the listeners that have had clients, and that a running service has lost.

use crate::input::Endpoint;
use crate::table::PERSISTENCE;
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::time::Duration;

/// From this port on, the kernel may have chosen it for one session or one run.
const FIRST_EPHEMERAL_PORT: u16 = 32768;
const MAX_LISTENERS: usize = 64;
/// A listener that has had no client for this long may be closed.
const DISUSE_PERIOD: Duration = Duration::from_hours(24);

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Listener {
    /// When it was first and last seen to be open.
    opened_at: Timestamp,
    seen_at: Timestamp,
    used_at: Option<Timestamp>,
}

impl Listener {
    /// Returns whether it is more than the socket of one transfer.
    fn has_lasted(&self) -> bool {
        self.seen_at.since(self.opened_at) >= PERSISTENCE
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Listeners {
    pub(crate) known: BTreeMap<Endpoint, Listener>,
    pub(crate) open: BTreeSet<Endpoint>,
}

impl Listeners {
    pub(crate) fn note_client(&mut self, now: Timestamp, port: u16) {
        let endpoint = Endpoint::Tcp(port);
        if let Some(listener) = self.known.get_mut(&endpoint) {
            listener.used_at = Some(now);
            // The listeners are inspected rarely, but a client shows one to be open too.
            if self.open.contains(&endpoint) {
                listener.seen_at = now;
            }
        }
    }

    /// Takes the listeners that are open now, and returns the lost ones.
    pub(crate) fn update(&mut self, now: Timestamp, open: &[Endpoint]) -> Vec<Endpoint> {
        self.open = open.iter().copied().collect();
        let fixed = open.iter().filter(|one| one.port() < FIRST_EPHEMERAL_PORT);
        let mut new = vec![];
        for endpoint in fixed {
            if !self.known.contains_key(endpoint) && self.known.len() < MAX_LISTENERS {
                new.push(*endpoint);
                self.known.entry(*endpoint).or_default().opened_at = now;
            }
            if let Some(listener) = self.known.get_mut(endpoint) {
                listener.seen_at = now;
                // The kernel keeps no trace of a UDP socket's clients.
                if matches!(endpoint, Endpoint::Udp(_)) {
                    listener.used_at = Some(now);
                }
            }
        }

        // Only a listener that is new replaces a lost one. One without clients is remembered all the
        // same, so that it does not pass for new when it returns after a restart.
        self.known.retain(|endpoint, listener| {
            let is_replaced = new
                .iter()
                .any(|one| discriminant(one) == discriminant(endpoint));
            let is_recent = now.since(listener.seen_at) < DISUSE_PERIOD;
            self.open.contains(endpoint) || listener.has_lasted() && !is_replaced && is_recent
        });
        let lost = self.known.iter().filter(|(endpoint, listener)| {
            let was_in_use = |at| listener.seen_at.since(at) < DISUSE_PERIOD;
            !self.open.contains(endpoint) && listener.used_at.is_some_and(was_in_use)
        });
        lost.map(|(endpoint, _)| *endpoint).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Endpoint::{Tcp, Udp};

    fn lost_after(steps: &[&[Endpoint]]) -> Vec<Endpoint> {
        let mut listeners = Listeners::default();
        let at = Timestamp::from_secs;
        let all = [Tcp(53), Udp(53), Tcp(953), Tcp(40_000)];
        for second in [0, 60] {
            listeners.update(at(second), &all);
            listeners.note_client(at(second), 53);
            listeners.note_client(at(second), 40_000);
        }
        let results = steps.iter().map(|open| listeners.update(at(70), open));
        Vec::from_iter(results).pop().unwrap()
    }

    #[test]
    fn only_a_fixed_port_with_clients_is_missed() {
        assert_eq!(lost_after(&[&[Tcp(53), Udp(53)]]), []);
        assert_eq!(lost_after(&[&[Tcp(953)]]), [Tcp(53), Udp(53)]);
    }

    #[test]
    fn clients_show_that_a_listener_has_lasted_between_inspections() {
        let (mut listeners, at) = (Listeners::default(), Timestamp::from_secs);
        listeners.update(at(0), &[Tcp(80), Tcp(81)]);
        listeners.note_client(at(40), 81);
        assert_eq!(listeners.update(at(41), &[Tcp(80)]), [Tcp(81)]);
    }

    #[test]
    fn only_a_new_listener_of_the_same_protocol_replaces_it() {
        assert_eq!(lost_after(&[&[Tcp(5353), Tcp(953)]]), [Udp(53)]);
        assert_eq!(lost_after(&[&[Udp(53)], &[Udp(53), Tcp(953)]]), [Tcp(53)]);
    }
}
