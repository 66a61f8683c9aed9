//! Subscriptions to ledger events.

use crate::ledger::LedgerEvent;
use hale_model::sync::lock;
use std::sync::Mutex;
use tokio::sync::broadcast;

/// Broadcasts ledger events at most once per log index, even if the log is replayed or an index
/// arrives through both Raft and the mirror.
pub(crate) struct EventBus {
    events: broadcast::Sender<LedgerEvent>,
    published: Mutex<u64>,
    /// Every event from the local log, including repeats. The leader's expiry timers need them.
    own: broadcast::Sender<LedgerEvent>,
}

impl EventBus {
    /// Creates a bus that buffers `capacity` events for slow subscribers.
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            events: broadcast::Sender::new(capacity),
            published: Mutex::new(0),
            own: broadcast::Sender::new(capacity),
        }
    }

    /// Publishes the events of an entry in the local log.
    pub(super) fn applied(&self, index: u64, events: Vec<LedgerEvent>) {
        for event in &events {
            let _ = self.own.send(event.clone());
        }
        self.publish(index, events);
    }

    pub(crate) fn subscribe_own(&self) -> broadcast::Receiver<LedgerEvent> {
        self.own.subscribe()
    }

    /// Publishes the events of a log index, unless it was already published.
    pub(crate) fn publish(&self, index: u64, events: Vec<LedgerEvent>) {
        let mut published = lock(&self.published);
        if index <= *published {
            return;
        }
        *published = index;
        for event in events {
            // Sending fails only if there is no subscriber.
            let _ = self.events.send(event);
        }
    }

    /// Announces a replaced state, and resumes publishing after its index, which may be lower.
    pub(crate) fn replaced(&self, index: u64) {
        *lock(&self.published) = index;
        let _ = self.events.send(LedgerEvent::Replaced);
    }

    pub(crate) fn subscribe(&self) -> broadcast::Receiver<LedgerEvent> {
        self.events.subscribe()
    }
}
