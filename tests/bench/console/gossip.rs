//! Keeps a simulated host alive in the real nodes' gossip.
//!
//! The host runs the product's SWIM with a clock that stands still: it responds to probes and relays
//! them, but starts none. Hundreds of hosts that probe each other would occupy the machine.

use crate::history::now;
use hale_membership::{Effect, Event, Membership, Profile, Settings, Tuning};
use hale_model::{HostName, Keypair, wire};
use hale_transport::{Datagram, Endpoint, Lane, Peer};
use std::sync::{Arc, Mutex};
use std::time::Duration;

// As in `node/cluster/src/gossip.rs`.
const PACKET: u8 = 0x01;
pub(crate) const EXCHANGE: u8 = 0x20;
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Gossip {
    endpoint: Endpoint,
    settings: Settings,
    profile: Profile,
    membership: Mutex<Membership>,
}

impl Gossip {
    pub(crate) fn new(key: &Keypair, host: &HostName, version: &str, endpoint: Endpoint) -> Self {
        let settings = Settings {
            key: key.clone(),
            addr: endpoint.local_addr().unwrap(),
            started_ms: 0,
            seed: key.node_id().raft_id(),
            admit: Arc::new(|_| true),
            tuning: Tuning::default(),
        };
        let profile = Profile {
            host: host.clone(),
            // The real nodes' zone. Another one would make the leader move a vote here.
            zone: String::new(),
            version: version.to_owned(),
            http: None,
            tags: [("team".into(), "shop".into())].into(),
            chain: None,
        };
        Self {
            membership: Mutex::new(incarnation(&settings, &profile)),
            endpoint,
            settings,
            profile,
        }
    }

    pub(crate) fn receive(&self, datagram: Datagram) {
        let (from, bytes) = (datagram.from, datagram.payload);
        let mut membership = self.membership.lock().unwrap();
        for effect in membership.on(Duration::ZERO, Event::Packet { from, bytes }) {
            if let Effect::Send { to, bytes } = effect {
                let (endpoint, node, addr) = (self.endpoint.clone(), to.node, to.addr);
                let peer = Peer { node, addr };
                tokio::spawn(async move { endpoint.datagram(peer, PACKET, &bytes).await });
            }
        }
    }

    /// Returns what the host sends in a full state exchange.
    pub(crate) fn state(&self) -> Vec<u8> {
        self.membership.lock().unwrap().everything().unwrap()
    }
}

fn incarnation(settings: &Settings, profile: &Profile) -> Membership {
    let settings = Settings {
        started_ms: now().as_millis().unsigned_abs(),
        ..settings.clone()
    };
    Membership::new(settings, profile).unwrap()
}

/// Gives the hosts new incarnations, and sends them all to each real node in one state exchange.
pub(crate) async fn announce(hosts: &[&Gossip], cluster: u64, nodes: &[Peer]) {
    let [sender, others @ ..] = hosts else {
        return;
    };
    let mut all = incarnation(&sender.settings, &sender.profile);
    for host in others {
        *host.membership.lock().unwrap() = incarnation(&host.settings, &host.profile);
        all.on(Duration::ZERO, Event::Everything(host.state()));
    }
    let frame = wire::frame(EXCHANGE, cluster, &all.everything().unwrap()).unwrap();
    *sender.membership.lock().unwrap() = all;
    for node in nodes {
        // The caller checks the result in the node's member list.
        let exchange = (sender.endpoint).ask(*node, Lane::Main, &frame, EXCHANGE_TIMEOUT);
        drop(exchange.await);
    }
}
