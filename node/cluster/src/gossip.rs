//! The driver of [`hale_membership::Membership`]. One task feeds it packets and timers, performs
//! its effects and publishes its view to [`Members`].

use super::members::Members;
use super::raft_transport::PeerNetwork;
use hale_membership::{Contact, Effect, Event, Membership};
use hale_model::{NodeId, wire};
use hale_transport::{Lane, Peer};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc, oneshot};

/// The first byte of a gossip datagram.
pub(crate) const PACKET: u8 = 0x01;
/// The frame kind of a full state exchange between two nodes.
pub(crate) const EXCHANGE: u8 = 0x20;
/// Capacity of the event queue. Packets are dropped when it is full.
const QUEUE_CAPACITY: usize = 1024;
/// Maximum number of packets waiting for a connection. Dials to unreachable nodes take a while to
/// time out and must not accumulate.
pub(super) const MAX_DIALS: usize = 64;
/// Maximum number of concurrent incoming state exchanges. Each can be several megabytes.
const MAX_EXCHANGES: usize = 2;
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the view is published while the membership does not change.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum interval between views, per member. Each view copies all members, so a wave of joins
/// must not cause one per join.
const PUBLISH_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(2);

/// A message to the driver task.
pub(crate) enum Message {
    Event(Event),
    /// A peer's full state, and the channel for this node's state in response.
    Exchange(Vec<u8>, oneshot::Sender<Vec<u8>>),
}

/// A handle to the driver task.
#[derive(Clone)]
pub(crate) struct Gossip {
    messages: mpsc::Sender<Message>,
    exchanges: Arc<Semaphore>,
}

impl Gossip {
    pub(crate) fn channel() -> (Self, mpsc::Receiver<Message>) {
        let (send, receive) = mpsc::channel(QUEUE_CAPACITY);
        let gossip = Self {
            messages: send,
            exchanges: Arc::new(Semaphore::new(MAX_EXCHANGES)),
        };
        (gossip, receive)
    }

    /// Queues a packet, or drops it if the queue is full.
    pub(crate) fn packet(&self, from: NodeId, bytes: Vec<u8>) {
        let _ = self
            .messages
            .try_send(Message::Event(Event::Packet { from, bytes }));
    }

    /// Queues an event that must not be dropped.
    pub(crate) async fn send(&self, event: Event) {
        // Sending fails only after the driver has stopped, when the event no longer matters.
        let _ = self.messages.send(Message::Event(event)).await;
    }

    /// Merges a peer's state and returns this node's, or `None` if too many exchanges are running.
    pub(crate) async fn exchange(&self, theirs: &[u8]) -> Option<Vec<u8>> {
        let _permit = self.exchanges.try_acquire().ok()?;
        let (reply, response) = oneshot::channel();
        let theirs = theirs.to_vec();
        self.messages
            .send(Message::Exchange(theirs, reply))
            .await
            .ok()?;
        response.await.ok()
    }
}

/// The resources that the driver needs to perform effects.
pub(crate) struct Driver {
    pub(crate) network: PeerNetwork,
    pub(crate) members: Arc<Members>,
    pub(crate) cluster: u64,
    pub(crate) gossip: Gossip,
    pub(crate) dials: Arc<Semaphore>,
    /// Closes the connections to a node that is down.
    pub forget: Arc<dyn Fn(&NodeId) + Send + Sync>,
}

/// Runs the membership state machine until its queue closes or the node leaves.
pub(crate) async fn run(
    mut membership: Membership,
    mut messages: mpsc::Receiver<Message>,
    driver: Driver,
) {
    let started = Instant::now();
    let (mut published_at, mut has_changed) = (Duration::ZERO, false);
    driver.members.publish(&membership);
    loop {
        let members = u32::try_from(driver.members.alive_count()).unwrap_or(u32::MAX);
        let publish_at = published_at + PUBLISH_INTERVAL.min(PUBLISH_INTERVAL_PER_MEMBER * members);
        let deadlines = [
            membership.next_deadline(),
            has_changed.then_some(publish_at),
        ];
        let deadline = deadlines.into_iter().flatten().min();
        let wait = deadline.map_or(PUBLISH_INTERVAL, |at| at.saturating_sub(started.elapsed()));
        let message = tokio::select! {
            // A queued acknowledgement must be read before its timeout is.
            biased;
            message = messages.recv() => match message {
                Some(message) => message,
                None => return,
            },
            () = tokio::time::sleep(wait) => Message::Event(Event::Tick),
        };
        let event = match message {
            Message::Event(event) => event,
            Message::Exchange(theirs, reply) => {
                // The requester may have disconnected.
                let _ = reply.send(membership.everything().unwrap_or_default());
                Event::Everything(theirs)
            }
        };
        has_changed |= !matches!(event, Event::Tick | Event::Packet { .. });
        let left = matches!(event, Event::Leave);
        let now = started.elapsed();
        for effect in membership.on(now, event) {
            has_changed |= !matches!(effect, Effect::Send { .. });
            driver.perform(effect, &membership);
        }
        if (has_changed && now >= publish_at) || now >= published_at + PUBLISH_INTERVAL {
            (published_at, has_changed) = (now, false);
            driver.members.publish(&membership);
        }
        if left {
            // The final packets are queued. The leaving node closes the transport itself.
            return;
        }
    }
}

impl Driver {
    fn perform(&self, effect: Effect, membership: &Membership) {
        match effect {
            Effect::Send { to, bytes } => {
                let endpoint = self.network.endpoint.clone();
                // Gossip tolerates lost packets.
                if let Some(link) = endpoint.linked(peer(to), Lane::Main) {
                    let _ = link.datagram(PACKET, &bytes);
                    return;
                }
                let Ok(permit) = Arc::clone(&self.dials).try_acquire_owned() else {
                    return;
                };
                tokio::spawn(async move {
                    let _ = endpoint.datagram(peer(to), PACKET, &bytes).await;
                    drop(permit);
                });
            }
            Effect::Exchange { with } => {
                let Ok(everything) = membership.everything() else {
                    return;
                };
                let Ok(frame) = wire::frame(EXCHANGE, self.cluster, &everything) else {
                    return;
                };
                let (endpoint, gossip) = (self.network.endpoint.clone(), self.gossip.clone());
                tokio::spawn(async move {
                    let result = endpoint
                        .ask(peer(with), Lane::Main, &frame, EXCHANGE_TIMEOUT)
                        .await;
                    if let Ok(response) = result
                        && let Some(theirs) = response.get(wire::FRAME_HEADER_BYTES..)
                    {
                        gossip.send(Event::Everything(theirs.to_vec())).await;
                    }
                });
            }
            Effect::Up(contact) => {
                tracing::info!(node = %contact.node.short(), addr = %contact.addr, "member is up");
            }
            Effect::Down(contact) => {
                tracing::warn!(node = %contact.node.short(), addr = %contact.addr, "member is down");
                (self.forget)(&contact.node);
            }
            Effect::Rejoined { incarnation } => {
                tracing::info!(incarnation, "refuted a report that this node is down");
            }
        }
    }
}

fn peer(contact: Contact) -> Peer {
    Peer {
        node: contact.node,
        addr: contact.addr,
    }
}
