//! The gossip view of the members and their addresses. It is only a hint; the ledger decides who
//! belongs.

use hale_consensus::{Alive, Peer};
use hale_membership::{Contact, Counts, Member, State};
use hale_model::{HostName, NodeId, sync};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

/// How long the time of a member's failure is remembered.
const LOSS_RETENTION: Duration = Duration::from_secs(3600);

#[derive(Default)]
struct View {
    members: Vec<Member>,
    /// When each live member was first seen alive.
    since: BTreeMap<NodeId, Instant>,
    /// When each member that was seen alive has failed.
    lost_at: BTreeMap<NodeId, Instant>,
    counts: Counts,
}

/// The latest gossip view of the members.
#[derive(Default)]
pub(crate) struct Members(RwLock<View>);

impl Members {
    fn read(&self) -> RwLockReadGuard<'_, View> {
        sync::read(&self.0)
    }

    pub(crate) fn set(&self, members: Vec<Member>, counts: Counts) {
        let mut view = sync::write(&self.0);
        let now = Instant::now();
        let alive: BTreeMap<NodeId, Instant> = members
            .iter()
            .filter(|m| m.state != State::Down)
            .map(|m| {
                let node = m.contact.node;
                (node, view.since.get(&node).copied().unwrap_or(now))
            })
            .collect();
        let View { since, lost_at, .. } = &mut *view;
        let lost = since.keys().filter(|node| !alive.contains_key(node));
        lost_at.extend(lost.map(|node| (*node, now)));
        lost_at.retain(|node, at| !alive.contains_key(node) && now - *at < LOSS_RETENTION);
        view.since = alive;
        view.members = members;
        view.counts = counts;
    }

    /// Returns for how long a node has been down, if this node saw it fail within the last hour.
    pub(crate) fn lost_for(&self, node: &NodeId) -> Option<Duration> {
        self.read().lost_at.get(node).map(Instant::elapsed)
    }

    /// Returns a node's last known address.
    pub(crate) fn addr_of(&self, node: &NodeId) -> Option<SocketAddr> {
        let view = self.read();
        let found = view.members.iter().find(|m| m.contact.node == *node);
        found.map(|m| m.contact.addr)
    }

    /// Returns the address of a node that is alive or suspect.
    pub(crate) fn live_addr_of(&self, node: &NodeId) -> Option<SocketAddr> {
        let view = self.read();
        let alive = |m: &&Member| m.contact.node == *node && m.state != State::Down;
        view.members.iter().find(alive).map(|m| m.contact.addr)
    }

    /// Returns all known members, including this node.
    pub(crate) fn all(&self) -> Vec<Member> {
        self.read().members.clone()
    }

    /// Returns the tags that a host last advertised.
    pub(crate) fn tags_of(&self, host: &HostName) -> BTreeMap<String, String> {
        let view = self.read();
        let mut profiles = view.members.iter().filter_map(|m| m.profile.as_ref());
        let profile = profiles.find(|profile| profile.host == *host);
        profile.map(|p| p.tags.clone()).unwrap_or_default()
    }

    /// Returns the number of live members, including this node.
    pub(crate) fn alive_count(&self) -> usize {
        self.read().since.len()
    }

    /// Returns the members other than `me` that are alive or suspect.
    pub(crate) fn others(&self, me: &NodeId) -> Vec<Contact> {
        let view = self.read();
        let alive = view.members.iter().filter(|m| m.state != State::Down);
        alive.map(|m| m.contact).filter(|c| c.node != *me).collect()
    }

    /// Returns the live members other than `me`, as candidates for the Raft group.
    pub(crate) fn alive(&self, me: &NodeId) -> Vec<Alive> {
        let view = self.read();
        let alive = |m: &&Member| m.state == State::Alive && m.contact.node != *me;
        view.members
            .iter()
            .filter(alive)
            .map(|m| {
                let (profile, since) = (m.profile.as_ref(), view.since.get(&m.contact.node));
                Alive {
                    peer: Peer {
                        node: m.contact.node,
                        addr: m.contact.addr.to_string(),
                    },
                    zone: profile.map(|p| p.zone.clone()).unwrap_or_default(),
                    since: since.map(Instant::elapsed).unwrap_or_default(),
                    release: profile.map(|p| p.version.clone()).unwrap_or_default(),
                }
            })
            .collect()
    }

    pub(crate) fn counts(&self) -> Counts {
        self.read().counts
    }
}
