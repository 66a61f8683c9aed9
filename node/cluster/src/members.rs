//! The gossip view of the members and their addresses. It is only a hint; the ledger decides who
//! belongs.

use hale_consensus::{Alive, Peer};
use hale_membership::{Contact, Counts, Member, Membership, State};
use hale_model::{HostName, NodeId, sync};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

/// How long the time of a member's failure is remembered.
const LOSS_RETENTION: Duration = Duration::from_secs(3600);

/// The tag with which a node's profile names a stalled part. Earlier releases could not decode a field.
pub(crate) const STALLED_TAG: &str = "hale.stalled";

#[derive(Default)]
struct View {
    /// Sorted by ID.
    members: Vec<Member>,
    /// The revision of the membership that `members` shows.
    revision: u64,
    timeout_factor: f64,
    /// When each live member was first seen alive.
    since: BTreeMap<NodeId, Instant>,
    /// When each member that was seen alive has failed.
    lost_at: BTreeMap<NodeId, Instant>,
    counts: Counts,
}

impl View {
    fn find(&self, node: &NodeId) -> Option<&Member> {
        let found = self.members.binary_search_by_key(node, |m| m.contact.node);
        self.members.get(found.ok()?)
    }
}

/// The latest gossip view of the members.
#[derive(Default)]
pub struct Members(RwLock<View>);

impl Members {
    fn read(&self) -> RwLockReadGuard<'_, View> {
        sync::read(&self.0)
    }

    /// Takes over the counters, and the members if they have changed.
    pub fn publish(&self, membership: &Membership) {
        let revision = membership.revision();
        let members = (revision != self.revision()).then(|| membership.members());
        let mut view = sync::write(&self.0);
        view.counts = membership.counts();
        view.timeout_factor = membership.timeout_factor();
        let Some(members) = members else { return };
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
        let down = members.iter().filter(|m| m.state == State::Down);
        let down: BTreeSet<NodeId> = down.map(|m| m.contact.node).collect();
        lost_at.retain(|node, _| down.contains(node));
        view.since = alive;
        view.members = members;
        view.revision = revision;
    }

    /// Returns a number that changes with the members.
    pub(crate) fn revision(&self) -> u64 {
        self.read().revision
    }

    /// Returns the factor by which this node's slowness lengthens its gossip timeouts.
    pub fn timeout_factor(&self) -> f64 {
        self.read().timeout_factor
    }

    /// Returns for how long a node has been down, if this node saw it fail within the last hour.
    pub fn lost_for(&self, node: &NodeId) -> Option<Duration> {
        let lasted = self.read().lost_at.get(node).map(Instant::elapsed);
        lasted.filter(|lasted| *lasted < LOSS_RETENTION)
    }

    /// Returns a node's last known address.
    pub(crate) fn addr_of(&self, node: &NodeId) -> Option<SocketAddr> {
        self.read().find(node).map(|m| m.contact.addr)
    }

    /// Returns the address of a node that is alive or suspect.
    pub fn live_addr_of(&self, node: &NodeId) -> Option<SocketAddr> {
        let view = self.read();
        let alive = view.find(node).filter(|m| m.state != State::Down);
        alive.map(|m| m.contact.addr)
    }

    /// Returns all known members, including this node.
    pub fn all(&self) -> Vec<Member> {
        self.read().members.clone()
    }

    /// Returns the tags that a host last advertised.
    pub fn tags_of(&self, host: &HostName) -> BTreeMap<String, String> {
        let view = self.read();
        let mut profiles = view.members.iter().filter_map(|m| m.profile.as_ref());
        let profile = profiles.find(|profile| profile.host == *host);
        profile.map(|p| p.tags.clone()).unwrap_or_default()
    }

    /// Returns the live members that report a stall.
    pub fn stalled(&self) -> Vec<NodeId> {
        let view = self.read();
        let has_stalled = |m: &&Member| {
            m.state != State::Down
                && m.profile
                    .as_ref()
                    .is_some_and(|p| p.tags.contains_key(STALLED_TAG))
        };
        view.members
            .iter()
            .filter(has_stalled)
            .map(|m| m.contact.node)
            .collect()
    }

    /// Returns the number of live members, including this node.
    pub fn alive_count(&self) -> usize {
        self.read().since.len()
    }

    /// Returns the number of members in a state.
    pub fn count(&self, state: State) -> usize {
        let view = self.read();
        view.members.iter().filter(|m| m.state == state).count()
    }

    /// Returns the members other than `me` that are alive or suspect.
    pub fn others(&self, me: &NodeId) -> Vec<Contact> {
        let view = self.read();
        let alive = view.members.iter().filter(|m| m.state != State::Down);
        alive.map(|m| m.contact).filter(|c| c.node != *me).collect()
    }

    /// Returns the live members other than `me`, as candidates for the Raft group.
    pub fn alive(&self, me: &NodeId) -> Vec<Alive> {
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

    /// Counts the members by their state.
    pub fn counts(&self) -> Counts {
        self.read().counts
    }
}
