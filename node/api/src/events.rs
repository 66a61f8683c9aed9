//! The live event feed: a bounded ring buffer that each subscriber reads at its own pace. A slow
//! subscriber never blocks the node; it misses evicted events and sees a gap in `seq`.

use hale_model::sync::lock;
use hale_model::{IncidentId, TimelineEvent};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;

/// The number of retained events. An incident produces about 15.
pub(crate) const MAX_RETAINED_EVENTS: usize = 2048;

/// The live event feed. Clones share the buffer.
#[derive(Debug, Clone)]
pub struct Feed(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    ring: Mutex<VecDeque<Arc<Retained>>>,
    /// The sequence number of the last published event.
    last: watch::Sender<u64>,
}

/// An event whose `detail` is JSON text, which takes a fraction of the memory of a parsed value.
#[derive(Debug)]
struct Retained {
    event: TimelineEvent,
    detail: Box<str>,
}

impl Retained {
    fn restore(&self) -> TimelineEvent {
        TimelineEvent {
            detail: serde_json::from_str(&self.detail).unwrap_or_default(),
            ..self.event.clone()
        }
    }
}

impl Default for Feed {
    fn default() -> Self {
        Self::new()
    }
}

impl Feed {
    /// Creates an empty feed.
    pub fn new() -> Self {
        let ring = Mutex::new(VecDeque::with_capacity(64));
        Self(Arc::new(Inner {
            ring,
            last: watch::Sender::new(0),
        }))
    }

    /// Assigns the next `seq` to an event and publishes it.
    pub fn publish(&self, mut event: TimelineEvent) {
        let detail = event.detail.take().to_string().as_str().into();
        let mut ring = self.ring();
        let seq = *self.0.last.borrow() + 1;
        event.seq = seq;
        if ring.len() == MAX_RETAINED_EVENTS {
            ring.pop_front();
        }
        ring.push_back(Arc::new(Retained { event, detail }));
        self.0.last.send_replace(seq);
    }

    /// Returns the sequence number of the last published event, or 0.
    pub fn last(&self) -> u64 {
        *self.0.last.borrow()
    }

    /// Returns up to `limit` retained events after `seq`, oldest first.
    pub fn after(&self, seq: u64, limit: usize) -> Vec<TimelineEvent> {
        let ring = self.ring();
        let start = ring.partition_point(|retained| retained.event.seq <= seq);
        let found: Vec<_> = ring.range(start..).take(limit).cloned().collect();
        drop(ring);
        found.iter().map(|retained| retained.restore()).collect()
    }

    /// Returns the retained events of an incident, oldest first.
    pub fn of_incident(&self, id: &IncidentId) -> Vec<TimelineEvent> {
        let ring = self.ring();
        let found = ring
            .iter()
            .filter(|r| r.event.incident.as_ref() == Some(id));
        found.map(|retained| retained.restore()).collect()
    }

    /// Waits for at least one event after `seq` and returns up to `limit`.
    pub async fn next(&self, seq: u64, limit: usize) -> Vec<TimelineEvent> {
        let mut last = self.0.last.subscribe();
        loop {
            let found = self.after(seq, limit);
            if !found.is_empty() {
                return found;
            }
            // `self` owns the sender, so the channel cannot be closed.
            last.wait_for(|last| *last > seq).await.ok();
        }
    }

    fn ring(&self) -> MutexGuard<'_, VecDeque<Arc<Retained>>> {
        // Every operation leaves the buffer consistent, so a poisoned lock is safe to use.
        lock(&self.0.ring)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::{HostName, Stage, Timestamp};

    fn event() -> TimelineEvent {
        TimelineEvent {
            seq: 0,
            at: Timestamp::from_secs(1),
            stage: Stage::Detected,
            incident: None,
            host: HostName::new("h").unwrap(),
            service: None,
            text: String::new(),
            detail: serde_json::Value::Null,
        }
    }

    #[test]
    fn numbers_have_no_gap_and_the_ring_has_a_bound() {
        let feed = Feed::new();
        for _ in 0..MAX_RETAINED_EVENTS + 10 {
            feed.publish(event());
        }
        let all = feed.after(0, usize::MAX);
        assert_eq!(all.len(), MAX_RETAINED_EVENTS);
        assert!(all.windows(2).all(|w| w[1].seq == w[0].seq + 1));
        assert_eq!(all.last().unwrap().seq, feed.last());
        assert_eq!(feed.after(feed.last() - 3, 2).len(), 2);
    }

    #[test]
    fn an_event_keeps_its_detail() {
        let detail = serde_json::json!({"sum": 0.1 + 0.2, "list": [u64::MAX, null, "ä\"\n"]});
        let (feed, event) = (
            Feed::new(),
            TimelineEvent {
                seq: 1,
                detail,
                ..event()
            },
        );
        feed.publish(event.clone());
        assert_eq!(feed.after(0, 1), [event]);
    }

    #[tokio::test]
    async fn a_new_event_wakes_a_subscriber() {
        let feed = Feed::new();
        feed.publish(event());
        let waiting = tokio::spawn({
            let feed = feed.clone();
            async move { feed.next(1, 10).await }
        });
        feed.publish(event());
        assert_eq!(waiting.await.unwrap()[0].seq, 2);
    }
}
