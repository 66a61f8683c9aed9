//! What is stored of a service, because many outages begin with a reboot.

use super::Watch;
use hale_monitor::Memory;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// What a watch and its monitor have learned. It has no text or client's address.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Learned {
    monitor: Memory,
    /// A server that starts slowly has clients before an inspection finds its ports.
    listeners: Vec<SocketAddr>,
    longest_pause: Duration,
    /// What releases up to 0.13 stored in place of `monitor`.
    #[serde(skip_serializing)]
    usual: EarlierUsual,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct EarlierUsual {
    ports: BTreeMap<u16, EarlierPort>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct EarlierPort {
    clients: BTreeMap<u16, IgnoredAny>,
}

impl Watch {
    /// Returns what it has learned.
    pub fn learned(&self) -> Learned {
        Learned {
            monitor: self.service.feed.with(|monitor| monitor.memory()),
            listeners: self.sockets.listeners.clone(),
            longest_pause: self.queues.backlog.longest_pause,
            usual: EarlierUsual::default(),
        }
    }

    /// Continues from what an earlier node has learned.
    pub fn resume(&mut self, mut learned: Learned) {
        for (port, earlier) in learned.usual.ports {
            for client in earlier.clients.into_keys() {
                learned.monitor.add_client(port, client.into());
            }
        }

        self.service
            .feed
            .with(|monitor| monitor.resume(learned.monitor));
        self.sockets.listeners = learned.listeners;
        self.queues.backlog.longest_pause = learned.longest_pause;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_monitor::{Connection, Input};

    #[test]
    fn the_clients_that_release_0_13_stored_are_still_known() {
        let stored = r#"{"usual": {"ports": {"25": {"clients": {"7": [20, 9]}, "replies": {"hits": 9}}},
            "messages": {"polls": 3}}, "standing_peers": [53], "longest_pause": {"secs": 70, "nanos": 0}}"#;
        let mut watch = Watch::default();
        watch.resume(serde_json::from_str(stored).unwrap());
        assert_eq!(watch.learned().longest_pause, Duration::from_secs(70));

        for (client, is_amiss) in [(8, false), (7, true)] {
            let unanswered = Connection {
                port: 25,
                client,
                ..Connection::default()
            };
            watch
                .service
                .feed
                .take(Input::Connections(vec![unanswered; 2]));
            assert_eq!(watch.service.feed.report().is_amiss(), is_amiss);
        }
    }
}
