//! The notifications that only this node has, and their file format. It performs no I/O.

use hale_consensus::ledger::outbox::{Counters, Outbox};
use hale_model::Timestamp;
use hale_model::notify::{Alert, Notice, NoticeKind, Receiver, Silence};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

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
    pub(super) outbox: Outbox,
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

    pub(super) fn push(&mut self, notice: Notice) {
        match self.inbox.len() < MAX_NOTICES {
            true => self.inbox.push_back(notice),
            false => self.overflowed += 1,
        }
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
    /// outbox too. Returns false if there was no notice.
    pub(super) fn keep_next(&mut self, silences: &[Silence], is_shared: bool) -> bool {
        let Some(notice) = self.pop() else {
            return false;
        };
        if is_shared && notice.kind == NoticeKind::Recovered {
            match self.recoveries.len() < MAX_NOTICES {
                true => self.recoveries.push_back(notice.clone()),
                false => self.overflowed += 1,
            }
        }
        self.outbox.submit(notice, silences);
        true
    }

    /// Returns the oldest recovery that the ledger has not seen.
    pub(super) fn next_recovery(&self) -> Option<&Notice> {
        self.recoveries.front()
    }

    pub(super) fn pop_recovery(&mut self) {
        self.recoveries.pop_front();
    }

    /// Returns an open alert that the ledger can take over, because its messages are delivered.
    pub(super) fn next_to_adopt(&self) -> Option<&Alert> {
        let mut open = self.outbox.alerts().filter(|alert| alert.is_open());
        open.find(|alert| !self.outbox.has_messages_for(&alert.key))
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
        let is_handed_over = self.recoveries.is_empty() && self.next_to_adopt().is_none();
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
