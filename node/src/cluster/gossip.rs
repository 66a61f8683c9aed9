//! The driver of [`hale_membership::Membership`]. One task feeds it packets and timers, performs
//! its effects and publishes its view to [`Members`].

use super::members::Members;
use super::raft_transport::Wires;
use hale_membership::{Contact, Effect, Event, Membership};
use hale_model::{NodeId, wire};
use hale_transport::{Lane, Peer};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc, oneshot};

/// The first byte of a gossip datagram.
pub(crate) const PACKET: u8 = 0x01;
/// The frame kind of a full state exchange between two nodes.
pub(crate) const EXCHANGE: u8 = 0x20;
/// Capacity of the event queue. Packets are dropped when it is full.
const QUEUE: usize = 1024;
/// Maximum number of packets waiting for a connection. Dials to unreachable nodes take a while to
/// time out and must not accumulate.
const DIALS: usize = 64;
/// Maximum number of concurrent incoming state exchanges. Each can be several megabytes.
const EXCHANGES: usize = 2;
/// Timeout for a state exchange.
const EXCHANGE_TIME: Duration = Duration::from_secs(5);
/// Interval at which the view is published while the membership does not change.
const SHOW: Duration = Duration::from_secs(1);

/// Returns the semaphore that limits packets waiting for a connection.
pub(crate) fn dials() -> Arc<Semaphore> {
    Arc::new(Semaphore::new(DIALS))
}

/// A message to the driver task.
pub(crate) enum Ask {
    Event(Event),
    /// A peer's full state, and the channel for this node's state in response.
    Exchange(Vec<u8>, oneshot::Sender<Vec<u8>>),
}

/// A handle to the driver task.
#[derive(Clone)]
pub(crate) struct Gossip {
    asks: mpsc::Sender<Ask>,
    exchanges: Arc<Semaphore>,
}

impl Gossip {
    pub(crate) fn channel() -> (Self, mpsc::Receiver<Ask>) {
        let (send, receive) = mpsc::channel(QUEUE);
        let asks = Self {
            asks: send,
            exchanges: Arc::new(Semaphore::new(EXCHANGES)),
        };
        (asks, receive)
    }

    /// Queues a packet, or drops it if the queue is full.
    pub(crate) fn packet(&self, from: NodeId, bytes: Vec<u8>) {
        let _ = self
            .asks
            .try_send(Ask::Event(Event::Packet { from, bytes }));
    }

    /// Queues an event that must not be dropped.
    pub(crate) async fn tell(&self, event: Event) {
        // Sending fails only after the driver has stopped, when the event no longer matters.
        let _ = self.asks.send(Ask::Event(event)).await;
    }

    /// Merges a peer's state and returns this node's, or `None` if too many exchanges are running.
    pub(crate) async fn exchange(&self, theirs: &[u8]) -> Option<Vec<u8>> {
        let _turn = self.exchanges.try_acquire().ok()?;
        let (reply, answer) = oneshot::channel();
        let theirs = theirs.to_vec();
        self.asks.send(Ask::Exchange(theirs, reply)).await.ok()?;
        answer.await.ok()
    }
}

/// The resources that the driver needs to perform effects.
pub(crate) struct Shell {
    pub(crate) wires: Wires,
    pub(crate) members: Arc<Members>,
    pub(crate) cluster: u64,
    pub(crate) gossip: Gossip,
    pub(crate) dials: Arc<Semaphore>,
    /// Closes the connections to a node that is down.
    pub(crate) forget: Arc<dyn Fn(&NodeId) + Send + Sync>,
}

/// Runs the membership state machine until its queue closes or the node leaves.
pub(crate) async fn run(mut membership: Membership, mut asks: mpsc::Receiver<Ask>, shell: Shell) {
    let began = Instant::now();
    let mut shown = Instant::now();
    shell.members.set(membership.members(), membership.counts());
    loop {
        let wait = membership
            .next_deadline()
            .map_or(SHOW, |at| at.saturating_sub(began.elapsed()));
        let asked = tokio::select! {
            asked = asks.recv() => match asked {
                Some(asked) => asked,
                None => return,
            },
            () = tokio::time::sleep(wait) => Ask::Event(Event::Tick),
        };
        let event = match asked {
            Ask::Event(event) => event,
            Ask::Exchange(theirs, reply) => {
                // The requester may have disconnected.
                let _ = reply.send(membership.everything().unwrap_or_default());
                Event::Everything(theirs)
            }
        };
        let is_news = !matches!(event, Event::Tick | Event::Packet { .. });
        let left = matches!(event, Event::Leave);
        let mut changed = is_news;
        let effects = membership.on(began.elapsed(), event);
        for effect in effects {
            changed |= !matches!(effect, Effect::Send { .. });
            shell.perform(effect, &membership);
        }
        if changed || shown.elapsed() >= SHOW {
            shown = Instant::now();
            shell.members.set(membership.members(), membership.counts());
        }
        if left {
            // The final packets are queued. The leaving node closes the transport itself.
            return;
        }
    }
}

impl Shell {
    fn perform(&self, effect: Effect, membership: &Membership) {
        match effect {
            Effect::Send { to, bytes } => {
                let endpoint = self.wires.endpoint.clone();
                // Gossip tolerates lost packets.
                if let Some(link) = endpoint.linked(peer(to), Lane::Main) {
                    let _ = link.datagram(PACKET, &bytes);
                    return;
                }
                let Ok(turn) = Arc::clone(&self.dials).try_acquire_owned() else {
                    return;
                };
                tokio::spawn(async move {
                    let _ = endpoint.datagram(peer(to), PACKET, &bytes).await;
                    drop(turn);
                });
            }
            Effect::Exchange { with } => {
                let Ok(everything) = membership.everything() else {
                    return;
                };
                let Ok(frame) = wire::frame(EXCHANGE, self.cluster, &everything) else {
                    return;
                };
                let (endpoint, gossip) = (self.wires.endpoint.clone(), self.gossip.clone());
                tokio::spawn(async move {
                    let asked = endpoint
                        .ask(peer(with), Lane::Main, &frame, EXCHANGE_TIME)
                        .await;
                    if let Ok(answer) = asked
                        && let Some(theirs) = answer.get(wire::FRAME_HEADER_BYTES..)
                    {
                        gossip.tell(Event::Everything(theirs.to_vec())).await;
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

/// Returns the contact for a node at its presumed address.
pub(crate) fn contact(node: NodeId, addr: SocketAddr) -> Contact {
    Contact { node, addr }
}
