//! Decides which messages of one receiver may be sent now. It performs no I/O.

use hale_model::notify::{Message, NoticeKind};
use hale_model::{NodeId, Urgency, risk};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Each receiver is sent one message per lane at a time, so that notices do not delay pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Pages, and the earlier messages about their faults.
    Pages,
    Rest,
}

/// What one lane remembers about the messages of one outbox.
#[derive(Debug)]
pub(super) struct Queue {
    lane: Lane,
    seen: BTreeMap<u64, Seen>,
}

#[derive(Debug)]
struct Seen {
    at: Instant,
    failures: u32,
    retry_at: Instant,
    is_refused: bool,
    /// Since when this node has been its sender, with a quorum.
    elected_at: Option<Instant>,
}

/// A message whose time has come.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ready {
    pub(super) seq: u64,
    pub(super) failures: u32,
    /// Whether the receiver has refused it, and its alert has been resolved.
    pub(super) is_moot: bool,
    /// The node that makes the first attempt.
    pub(super) reporter: Option<NodeId>,
    /// Whether it is a page of this node, or must be sent before one.
    pub(super) leads_to_own_page: bool,
}

impl Queue {
    pub(super) fn new(lane: Lane) -> Self {
        Self {
            lane,
            seen: BTreeMap::new(),
        }
    }

    /// Returns the next message about each fault: the most urgent first, and then the one that
    /// failed least.
    pub(super) fn ready<'a>(
        &mut self,
        messages: impl Iterator<Item = &'a Message>,
        me: NodeId,
        group_wait: Duration,
        now: Instant,
    ) -> Vec<Ready> {
        let mut before = std::mem::take(&mut self.seen);
        let mut faults = BTreeMap::<&str, Vec<&Message>>::new();
        for message in messages {
            let seen = before.remove(&message.seq).unwrap_or(Seen {
                at: now,
                failures: 0,
                retry_at: now,
                is_refused: false,
                elected_at: None,
            });
            self.seen.insert(message.seq, seen);
            faults.entry(&message.notice.key).or_default().push(message);
        }
        let mut ready = vec![];
        for all in faults.values() {
            let is_due = all.iter().any(|m| m.notice.detail.is_due);
            let has_own_page = all
                .iter()
                .any(|m| m.notice.detail.delivery.reporter == Some(me));
            for (message, seen) in self.heads(all) {
                // A refused message is dropped without delay once its alert is resolved.
                let is_moot =
                    seen.is_refused && all.iter().any(|m| m.seq > message.seq && m.notice.closes());
                let is_risk =
                    message.notice.kind.opens() && message.notice.key.starts_with(risk::KEY_PREFIX);
                let group_wait = match is_risk && !group_wait.is_zero() {
                    true => group_wait + risk::POLL_INTERVAL,
                    false => group_wait,
                };
                if (is_due || now >= seen.at + group_wait) && (is_moot || now >= seen.retry_at) {
                    let urgency = match self.lane {
                        Lane::Pages => Urgency::Page,
                        Lane::Rest => message.notice.urgency(),
                    };
                    let next = Ready {
                        seq: message.seq,
                        failures: seen.failures,
                        is_moot,
                        reporter: message.notice.detail.delivery.reporter,
                        leads_to_own_page: has_own_page && self.lane == Lane::Pages,
                    };
                    ready.push((urgency, next));
                }
            }
        }
        ready.sort_by_key(|(urgency, next)| (Reverse(*urgency), next.failures, next.seq));
        ready.into_iter().map(|(_, next)| next).collect()
    }

    /// Returns the messages about one fault that wait for no other. They keep their order, except
    /// that a page passes information, a notice that fails and a message that was refused.
    fn heads<'a>(&self, all: &[&'a Message]) -> Vec<(&'a Message, &Seen)> {
        let last_page = all.iter().rposition(|m| m.notice.is_page());
        let mut heads = vec![];
        for (index, message) in all.iter().enumerate() {
            let notice = &message.notice;
            let is_state =
                notice.kind.opens() || notice.closes() || notice.kind == NoticeKind::Acknowledged;
            let is_urgent = is_state && Some(index) <= last_page;
            let Some(seen) = self.seen.get(&message.seq) else {
                continue;
            };
            match (self.lane, is_urgent) {
                (Lane::Pages, false) => continue,
                (Lane::Rest, true) => break,
                _ if !heads.is_empty() && notice.closes() => break,
                _ => heads.push((*message, seen)),
            }
            let is_failing_notice = seen.failures > 0 && notice.kind.opens() && !notice.is_page();
            if self.lane == Lane::Rest || !(seen.is_refused || is_failing_notice) {
                break;
            }
        }
        heads
    }

    pub(super) fn count_failure(&mut self, seq: u64, is_refused: bool, retry_at: Instant) {
        if let Some(seen) = self.seen.get_mut(&seq) {
            seen.failures = seen.failures.saturating_add(1);
            (seen.is_refused, seen.retry_at) = (is_refused, retry_at);
        }
    }

    /// Ends the delays after failures.
    pub(super) fn retry_now(&mut self) {
        self.seen
            .values_mut()
            .for_each(|seen| seen.retry_at = seen.at);
    }

    /// Notes whether this node is the receiver's sender and has a quorum.
    pub(super) fn set_elected(&mut self, ready: &[Ready], now: Option<Instant>) {
        for next in ready {
            if let Some(seen) = self.seen.get_mut(&next.seq) {
                seen.elected_at = now.map(|now| seen.elected_at.unwrap_or(now));
            }
        }
    }

    /// Returns since when [`Self::set_elected`] has held for a message.
    pub(super) fn elected_at(&self, seq: u64) -> Option<Instant> {
        self.seen.get(&seq)?.elected_at
    }
}
