//! Time-based maintenance of the outbox. The time is an argument, so every node gets the same
//! result.

use super::{Outbox, OutboxRow, RETRY_PERIOD};
use hale_model::notify::{Alert, Message, Notice, Silence};
use hale_model::{Timestamp, Urgency};
use std::time::Duration;

/// The age at which a message's retry period starts. Most are delivered before, without a sweep.
const OVERDUE_DELAY: Duration = Duration::from_secs(60);
/// How long a resolved alert keeps its thread for a fault that returns.
const RESOLVED_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// The same for an announced alert that lists its incidents, which a postmortem needs.
const POSTMORTEM_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long an open alert is kept without an update.
const OPEN_RETENTION: Duration = Duration::from_secs(30 * 24 * 3600);

fn is_due(outbox: &Outbox, message: &Message, now: Timestamp) -> bool {
    let at = message.notice.at;
    let is_kept = message.notice.detail.urgency == Urgency::Page && outbox.is_outstanding(message);
    match message.overdue_since {
        None => now.since(at).max(at.since(now)) >= OVERDUE_DELAY,
        Some(since) if is_kept => now.since(since) >= OPEN_RETENTION,
        Some(since) => now.since(since) >= RETRY_PERIOD,
    }
}

fn is_released(notice: &Notice, silences: &[Silence], now: Timestamp) -> bool {
    !silences.iter().any(|silence| silence.covers(notice, now))
}

impl Outbox {
    /// Returns whether no message is queued or withheld.
    pub fn is_drained(&self) -> bool {
        self.messages.is_empty() && self.withheld.is_empty()
    }

    /// Returns whether [`Outbox::sweep`] would change anything.
    pub fn needs_sweep(&self, now: Timestamp, silences: &[Silence]) -> bool {
        self.messages().any(|message| is_due(self, message, now))
            || self.alerts().any(|alert| self.is_obsolete(alert, now))
            || (self.withheld.values()).any(|notice| is_released(notice, silences, now))
    }

    /// Queues the pages whose silence has ended, and removes expired messages and old alerts.
    pub fn sweep(&mut self, now: Timestamp, silences: &[Silence]) {
        for notice in self.take_withheld_if(|notice| is_released(notice, silences, now)) {
            self.submit(Notice { at: now, ..notice }, &[]);
        }
        let due = self.messages().filter(|message| is_due(self, message, now));
        for seq in due.map(|message| message.seq).collect::<Vec<_>>() {
            match self.messages.get_mut(&seq) {
                Some(message) if message.overdue_since.is_none() => {
                    message.overdue_since = Some(now);
                    self.touched.insert(OutboxRow::Message(seq));
                }
                _ => {
                    self.remove_message(seq);
                    self.count(|c| &mut c.expired);
                }
            }
        }
        let obsolete = self.alerts().filter(|alert| self.is_obsolete(alert, now));
        for id in obsolete.map(|alert| alert.id.clone()).collect::<Vec<_>>() {
            self.remove_alert(&id);
        }
    }

    fn is_obsolete(&self, alert: &Alert, now: Timestamp) -> bool {
        let retention = match alert.is_open() {
            true => OPEN_RETENTION,
            false if !alert.detail.members.is_empty() && alert.is_announced() => {
                POSTMORTEM_RETENTION
            }
            false => RESOLVED_RETENTION,
        };
        now.since(alert.updated_at) >= retention && !self.has_messages_for(&alert.key)
    }
}
