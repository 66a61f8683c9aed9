//! The notifications that only this node has, and their file format. It performs no I/O.

use hale_consensus::ledger::outbox::{Counters, Outbox};
use hale_model::notify::{Alert, Message, Notice, NoticeKind, Receiver, Silence};
use hale_model::{Digest, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};

/// The maximum length of each list of notices.
const MAX_NOTICES: usize = 1024;

/// This node's notices and its fallback outbox.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Local {
    /// New notices, in order.
    inbox: VecDeque<Notice>,
    /// Recoveries that the ledger has not seen. It may have an open alert for them.
    recoveries: VecDeque<Notice>,
    /// Notices dropped from the two lists.
    overflowed: u64,
    /// The latest deliveries of which the ledger may not know.
    #[serde(default)]
    delivered: VecDeque<(Digest, Receiver)>,
    pub(super) outbox: Outbox,
}

/// Returns the recovery that a closing notice reports, without its fix.
pub(super) fn recovery_of(notice: &Notice) -> Notice {
    Notice {
        kind: NoticeKind::Recovered,
        receivers: vec![],
        ..notice.clone()
    }
}

/// Returns the order in which the limit keeps new notices. A recovery may end a page.
fn rank(notice: &Notice) -> (bool, bool, Urgency) {
    (notice.is_page(), notice.closes(), notice.urgency())
}

impl Local {
    pub(super) fn decode(bytes: &[u8]) -> Self {
        serde_json::from_slice(bytes).unwrap_or_else(|error| {
            tracing::error!(%error, "cannot read the saved notification queue; its messages are lost");
            Self::default()
        })
    }

    pub(super) fn encode(&mut self) -> Vec<u8> {
        self.outbox.take_touched();
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Adds a new notice. At the limit, the least urgent one is dropped.
    pub(super) fn push(&mut self, mut notice: Notice) {
        // The ledger has missed the recovery, so it would take the relapse for a repetition.
        let is_relapse = self.recoveries.iter().any(|r| r.has_subject_of(&notice));
        notice.detail.is_worse |= is_relapse && notice.kind.opens();
        self.inbox.push_back(notice);
        if self.inbox.len() > MAX_NOTICES {
            // The first one may be on its way to the ledger.
            let waiting = self.inbox.iter().enumerate().skip(1).rev();
            let least = waiting.min_by_key(|(_, notice)| rank(notice));
            if let Some(index) = least.map(|(index, _)| index) {
                self.inbox.remove(index);
                self.overflowed += 1;
            }
        }
    }

    pub(super) fn has_new_page(&self) -> bool {
        self.inbox.iter().any(Notice::is_page)
    }

    /// Notes a delivery, so that the ledger's copy of the message is not sent too.
    pub(super) fn note_delivered(&mut self, message: &Message) {
        // The ledger may know more keys to resolve, and PagerDuty ignores a repetition.
        if message.notice.closes() && message.receiver.is_pager() {
            return;
        }
        if self.delivered.len() >= MAX_NOTICES {
            self.delivered.pop_front();
        }
        (self.delivered).push_back((message.notice.id, message.receiver.clone()));
    }

    /// Returns the messages of the ledger that this node has sent or is sending by itself. A
    /// proposal that timed out can still be committed.
    pub(super) fn duplicates<'a>(&self, shared: &'a Outbox) -> Vec<&'a Message> {
        let queued = self.outbox.messages().filter(|m| !m.notice.closes());
        let queued = queued.map(|m| (&m.notice.id, &m.receiver));
        let delivered = self.delivered.iter().map(|(id, receiver)| (id, receiver));
        let own: BTreeSet<_> = queued.chain(delivered).collect();
        let messages = shared.messages();
        messages
            .filter(|m| own.contains(&(&m.notice.id, &m.receiver)))
            .collect()
    }

    /// Returns the ledger's outbox as it will be once it has this node's recoveries and alerts.
    pub(super) fn overlay<'a>(&self, shared: &'a Outbox) -> Cow<'a, Outbox> {
        let mut all = Cow::Borrowed(shared);
        for recovery in &self.recoveries {
            all.to_mut().submit(recovery.clone(), &[]);
        }
        for alert in self.outbox.alerts().filter(|alert| alert.is_open()) {
            all.to_mut().adopt(alert.clone());
        }
        all
    }

    /// Removes the receivers that a dependent's cause has paged from the oldest new notice.
    pub(super) fn skip_paged(&mut self, shared: &Outbox) {
        if let Some(notice) = self
            .inbox
            .front_mut()
            .filter(|n| n.kind.opens() && !n.detail.is_worse)
            && let Some(alert) = (notice.detail.root.as_ref()).and_then(|r| shared.alert_for(r))
            && !shared.has_messages_for(&alert.key)
        {
            notice.receivers.retain(|r| !alert.detail.woken.contains(r));
        }
    }

    /// Gives what was meant for a notifier's earlier destination to the current one.
    pub(super) fn redirect(&mut self, new: &Receiver) {
        let is_old = |receiver: &Receiver| receiver.name() == new.name() && receiver != new;
        let paged = self.outbox.alerts().flat_map(Alert::paged);
        let old: BTreeSet<_> = paged.chain(self.queued().cloned()).filter(is_old).collect();
        for old in &old {
            self.outbox.redirect(old, new);
        }
        let routed = self.inbox.iter_mut().flat_map(|n| &mut n.receivers);
        routed.filter(|r| is_old(r)).for_each(|r| *r = new.clone());
    }

    /// Returns the oldest new notice.
    pub(super) fn next(&self) -> Option<&Notice> {
        self.inbox.front()
    }

    /// Removes the oldest new notice, which an outbox now has.
    pub(super) fn pop(&mut self) -> Option<Notice> {
        let notice = self.inbox.pop_front()?;
        if notice.kind.opens() {
            // The fault is back, so the earlier recovery must not close its alert.
            self.recoveries.retain(|r| !r.has_subject_of(&notice));
        }
        Some(notice)
    }

    /// Moves the oldest new notice to the local outbox. `is_shared` says whether the ledger has an
    /// outbox too, and `known` is the ledger's alert, which the notice then continues.
    pub(super) fn keep_next(
        &mut self,
        silences: &[Silence],
        is_shared: bool,
        known: Option<Alert>,
    ) {
        let Some(notice) = self.pop() else { return };
        let own = self.outbox.excerpt(&notice);
        if let Some(known) = known.filter(|_| notice.kind.opens() && own.is_none()) {
            self.outbox.adopt(known);
        }
        if is_shared && notice.closes() {
            let mut recovery = recovery_of(&notice);
            recovery.detail.delivery.was_sent = own.is_some() && notice.has_detail();
            recovery.detail.delivery.pager_keys =
                own.map(|alert| alert.detail.pager_keys).unwrap_or_default();
            match self.recoveries.len() < MAX_NOTICES {
                true => self.recoveries.push_back(recovery),
                false => self.overflowed += 1,
            }
        }
        self.outbox.submit(notice, silences);
    }

    /// Returns the oldest recovery that the ledger has not seen.
    pub(super) fn next_recovery(&self) -> Option<&Notice> {
        self.recoveries.front()
    }

    pub(super) fn pop_recovery(&mut self) {
        self.recoveries.pop_front();
    }

    /// Returns an open alert that the ledger can take over, because its messages are delivered.
    /// Without `has_details`, the ledger would lose its further keys in PagerDuty.
    pub(super) fn next_to_adopt(&self, has_details: bool) -> Option<&Alert> {
        let mut open = self.outbox.alerts().filter(|alert| alert.is_open());
        open.find(|alert| {
            (has_details || alert.detail.pager_keys.is_empty())
                && !self.outbox.has_messages_for(&alert.key)
        })
    }

    /// Turns the notices that wait for a silence into new ones. Returns whether there were any.
    pub(super) fn resubmit_withheld(&mut self, now: Timestamp) -> bool {
        let withheld = self.outbox.take_withheld();
        let is_any = !withheld.is_empty();
        for notice in withheld.into_iter().rev() {
            self.inbox.push_front(Notice { at: now, ..notice });
        }
        is_any
    }

    /// Returns whether nothing waits to be sent or handed to the ledger.
    pub(super) fn is_settled(&self) -> bool {
        let is_handed_over = self.recoveries.is_empty() && self.next_to_adopt(true).is_none();
        self.inbox.is_empty() && self.outbox.is_drained() && is_handed_over
    }

    /// Returns the receiver of each undelivered message.
    pub(super) fn queued(&self) -> impl Iterator<Item = &Receiver> {
        let new = self.inbox.iter().flat_map(|notice| &notice.receivers);
        new.chain(self.outbox.messages().map(|message| &message.receiver))
    }

    pub(super) fn counters(&self) -> Counters {
        let mut counters = self.outbox.counters();
        counters.overflowed += self.overflowed;
        counters
    }
}
