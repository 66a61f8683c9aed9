//! Background tasks of a cluster member: finding peers while isolated, advertising the audit log's
//! head, saving peer addresses and disconnecting removed members.

use super::{NodeInfo, Shared};
use hale_consensus::LedgerEvent;
use hale_membership::{Contact, Event, Profile};
use hale_support::next_tick;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;

/// Interval between attempts to find peers while none is alive.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between checks while at least [`MANY_PEERS`] are alive. Losing them all takes longer.
const CONNECTED_INTERVAL: Duration = REFRESH_INTERVAL;
const MANY_PEERS: usize = 3;
/// Maximum number of known nodes contacted in one attempt.
const MAX_CONTACTS: usize = 8;
/// Delay before a removed node is disconnected, so that a leaving node receives the response to its
/// removal. Its new requests are not served.
const DISCONNECT_DELAY: Duration = Duration::from_millis(300);
/// Interval at which the profile and the address book are refreshed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(6);
/// The minimum interval between advertisements of the audit log's head, per member. Every node
/// verifies and forwards each one.
const HEAD_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(400);
/// The minimum interval between saves of the address book, per member. A save writes all addresses,
/// and a few that are still valid suffice to find the cluster.
const SAVE_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(200);

pub(super) fn spawn(on: &Handle, shared: &Arc<Shared>, info: &NodeInfo) {
    on.spawn(discover_peers(Arc::downgrade(shared)));
    on.spawn(enforce_removals(Arc::downgrade(shared)));
    on.spawn(refresh(Arc::downgrade(shared), info.clone()));
}

/// Contacts the last known addresses and the seeds whenever no peer is alive.
async fn discover_peers(shared: Weak<Shared>) {
    loop {
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let me = shared.key.node_id();
        let has_others = shared
            .consensus
            .read_stale(|l| l.roster().any(|(n, _)| *n != me));
        let alive = shared.members.alive_count().saturating_sub(1);
        if has_others && alive == 0 {
            let contacts = known_contacts(&shared);
            if !contacts.is_empty() {
                shared.gossip.send(Event::Join(contacts)).await;
            }
            dial_seeds(&shared).await;
        }
        drop(shared);
        if alive < MANY_PEERS {
            tokio::time::sleep(DISCOVERY_INTERVAL.mul_f64(0.75 + jitter() / 2.0)).await;
        } else {
            next_tick(CONNECTED_INTERVAL).await;
        }
    }
}

fn known_contacts(shared: &Shared) -> Vec<Contact> {
    let me = shared.key.node_id();
    let mut contacts: Vec<Contact> = shared
        .network
        .book
        .all()
        .into_iter()
        .filter(|(node, _)| *node != me && shared.consensus.read_stale(|l| l.is_enrolled(node)))
        .map(|(node, addr)| Contact { node, addr })
        .collect();
    while contacts.len() > MAX_CONTACTS {
        let index = (jitter() * contacts.len() as f64) as usize;
        contacts.swap_remove(index.min(contacts.len() - 1));
    }
    contacts
}

/// Rejoins gossip through any member at a seed address. Dials all seeds concurrently, because a
/// dial to a dead one takes seconds to time out.
async fn dial_seeds(shared: &Shared) {
    let mut dials = JoinSet::new();
    for seed in shared.settings.seeds.clone() {
        let (endpoint, own) = (shared.network.endpoint.clone(), shared.advertised);
        dials.spawn(async move {
            let found = tokio::net::lookup_host(seed.as_str()).await;
            let others = found.into_iter().flatten().filter(|a| *a != own);
            let mut reached = vec![];
            for addr in others.collect::<Vec<SocketAddr>>() {
                // The peer's ID is not known yet. Its key is checked against the member list below.
                if let Ok(link) = endpoint.join(addr).await {
                    reached.push((link.peer(), addr));
                }
            }
            reached
        });
    }
    while let Some(reached) = dials.join_next().await {
        for (node, addr) in reached.unwrap_or_default() {
            let is_other = node != shared.key.node_id();
            if is_other && shared.consensus.read_stale(|l| l.is_enrolled(&node)) {
                shared.network.book.update([(node, addr)], |_| true);
                let join = Event::Join(vec![Contact { node, addr }]);
                shared.gossip.send(join).await;
            }
        }
    }
}

/// Disconnects removed members and evicts them from gossip.
async fn enforce_removals(shared: Weak<Shared>) {
    let Some(mut events) = shared.upgrade().map(|s| s.consensus.subscribe()) else {
        return;
    };
    loop {
        let is_relevant = match events.recv().await {
            Ok(LedgerEvent::Removed { .. } | LedgerEvent::Replaced) | Err(RecvError::Lagged(_)) => {
                true
            }
            Ok(_) => false,
            Err(RecvError::Closed) => return,
        };
        let Some(shared) = shared.upgrade() else {
            return;
        };
        if !is_relevant {
            continue;
        }
        tokio::time::sleep(DISCONNECT_DELAY).await;
        // This pass also covers the removals that have arrived meanwhile.
        events = events.resubscribe();
        shared.network.endpoint.enforce_roster();
        for member in shared.members.all() {
            let node = member.contact.node;
            let stays = shared.consensus.read_stale(|l| l.is_enrolled(&node));
            if !stays && node != shared.key.node_id() {
                tracing::info!(node = %node.short(), "disconnected a removed member");
                shared.gossip.send(Event::Evict(node)).await;
            }
        }
    }
}

async fn refresh(shared: Weak<Shared>, info: NodeInfo) {
    let (mut last, mut saved) = (None, None::<(Instant, _)>);
    loop {
        next_tick(REFRESH_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let profile = info.profile(&shared.consensus);
        let members = u32::try_from(shared.members.alive_count()).unwrap_or(u32::MAX);
        let is_due = |(at, sent): &(Instant, Profile)| {
            let is_head_due = at.elapsed() >= HEAD_INTERVAL_PER_MEMBER * members;
            let mut expected = sent.clone();
            if !is_head_due {
                expected.chain = profile.chain;
            }
            expected != profile
        };
        if last.as_ref().is_none_or(is_due) {
            shared.gossip.send(Event::Profile(profile.clone())).await;
            last = Some((Instant::now(), profile));
        }

        let roster = shared.consensus.read_stale(|l| l.roster().count());
        let revision = (shared.members.revision(), roster);
        let pause = SAVE_INTERVAL_PER_MEMBER * members;
        if saved.is_some_and(|(at, known)| known == revision || at.elapsed() < pause) {
            continue;
        }
        saved = Some((Instant::now(), revision));

        // Saving syncs the disk, which must not hold up probes and heartbeats on this thread.
        let saving = tokio::task::spawn_blocking(move || {
            let seen = shared.members.others(&shared.key.node_id());
            let is_enrolled = |node: &_| shared.consensus.read_stale(|l| l.is_enrolled(node));
            let addresses = seen.into_iter().map(|c| (c.node, c.addr));
            let own = (shared.key.node_id(), shared.advertised);
            shared
                .network
                .book
                .update(addresses.chain([own]), is_enrolled);
        });
        drop(saving.await);
    }
}

/// Returns a random number in [0, 1). A new `RandomState` is seeded by the operating system.
pub(super) fn jitter() -> f64 {
    use std::hash::{BuildHasher, Hasher, RandomState};
    (RandomState::new().build_hasher().finish() % 1024) as f64 / 1024.0
}
