//! The outbox: groups notices into alerts and queues a message for each receiver. The ledger has
//! one for the cluster, and each node has its own for the time without a ledger.

mod closing;
mod dependents;
mod grouping;
mod handover;
mod members;
mod news;
mod rises;
mod sweep;
#[cfg(test)]
pub(crate) mod tests;

use hale_model::Urgency;
use hale_model::notify::{Alert, Delivered, Message, Notice, Receiver};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The maximum number of undelivered messages.
pub const MAX_MESSAGES: usize = 1024;
/// The maximum number of alerts, open or recently resolved.
const MAX_ALERTS: usize = 1024;
/// The maximum number of notices that wait for the end of a silence.
const MAX_WITHHELD: usize = 1024;
/// The maximum number of hosts that an alert tracks.
const MAX_ALERT_HOSTS: usize = 2048;
/// The maximum number of further hosts that a message names.
const MAX_NAMED_HOSTS: usize = 64;
/// The maximum length of an alert's list of sent messages.
const MAX_SENT: usize = 256;
/// The maximum number of rises that an alert remembers, and of its further keys in PagerDuty.
const MAX_RISES: usize = 32;
/// For this long after a message, the same notice from another host is not sent again.
pub const GROUP_WINDOW: Duration = Duration::from_secs(15 * 60);
/// How long a message is retried, unless it is a page whose alert is open.
pub const RETRY_PERIOD: Duration = Duration::from_secs(24 * 3600);

/// Totals since the outbox was created.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Messages queued; also the next [`Message::seq`].
    pub queued: u64,
    /// Messages and withheld notices dropped at a size limit.
    pub overflowed: u64,
    /// Messages dropped after [`RETRY_PERIOD`].
    pub expired: u64,
    /// Messages that their receiver will never accept.
    pub rejected: u64,
    /// Notices that matched a silence.
    pub silenced: u64,
}

/// The name of a stored part of the outbox. Append-only.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OutboxRow {
    /// The counters.
    Counters,
    /// An alert, by its ID.
    Alert(String),
    /// A message, by its position.
    Message(u64),
    /// A withheld notice, by its host and key.
    Withheld(String),
    /// Exists if the cluster had ledger rules without urgency.
    Upgraded,
    /// Exists if release 0.11 or an earlier one created the cluster.
    PredatesWorkers,
    /// The same for release 0.12.
    PredatesExtendedRepairs,
    /// The same for release 0.13.
    PredatesConsent,
}

/// The content of an [`OutboxRow`]. Append-only.
#[derive(Serialize, Deserialize)]
pub(super) enum OutboxContent {
    Counters(Counters),
    Alert(Box<Alert>),
    Message(Box<Message>),
    Withheld(Box<Notice>),
    Upgraded,
    DetailedAlert(#[serde(with = "hale_model::wire::as_json")] Box<Alert>),
    DetailedMessage(#[serde(with = "hale_model::wire::as_json")] Box<Message>),
    DetailedWithheld(#[serde(with = "hale_model::wire::as_json")] Box<Notice>),
    PredatesWorkers,
    PredatesExtendedRepairs,
    PredatesConsent,
}

/// Alerts and their undelivered messages.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Outbox {
    counters: Counters,
    alerts: BTreeMap<String, Alert>,
    messages: BTreeMap<u64, Message>,
    withheld: BTreeMap<String, Notice>,
    /// Whether the cluster had ledger rules without urgency.
    #[serde(skip)]
    pub(super) is_upgraded: bool,
    #[serde(skip)]
    pub(super) predates_workers: bool,
    #[serde(skip)]
    pub(super) predates_extended_repairs: bool,
    #[serde(skip)]
    pub(super) predates_consent: bool,
    #[serde(skip)]
    touched: BTreeSet<OutboxRow>,
}

fn withheld_key(notice: &Notice) -> String {
    match notice.detail.root.as_ref().and(notice.service.as_ref()) {
        Some(dependent) => format!("{} {} {dependent}", notice.host, notice.key),
        None => format!("{} {}", notice.host, notice.key),
    }
}

/// Returns the order in which limits keep notices. One without a detail may be a page.
fn rank(notice: &Notice) -> Urgency {
    match notice.has_detail() {
        true => notice.detail.urgency,
        false => Urgency::Page,
    }
}

fn alert_rank(alert: &Alert) -> (bool, Urgency) {
    match alert.has_detail() {
        true => (alert.is_open(), alert.detail.urgency),
        false => (alert.is_open(), Urgency::Page),
    }
}

impl Outbox {
    /// Returns the totals.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Returns the open and the recently resolved alerts.
    pub fn alerts(&self) -> impl Iterator<Item = &Alert> {
        self.alerts.values()
    }

    /// Returns an alert by its ID.
    pub fn alert(&self, id: &str) -> Option<&Alert> {
        self.alerts.get(id)
    }

    /// Returns the undelivered messages, oldest first.
    pub fn messages(&self) -> impl Iterator<Item = &Message> {
        self.messages.values()
    }

    /// Returns an undelivered message.
    pub fn message(&self, seq: u64) -> Option<&Message> {
        self.messages.get(&seq)
    }

    /// Returns whether a message with this key is undelivered.
    pub fn has_messages_for(&self, key: &str) -> bool {
        self.messages().any(|message| message.notice.key == key)
    }

    /// Returns whether a message opens an alert that is still open.
    pub fn is_outstanding(&self, message: &Message) -> bool {
        message.notice.kind.opens() && self.alert(&message.alert).is_some_and(Alert::is_open)
    }

    /// Removes a message whose delivery has ended. Repeating this changes nothing.
    pub fn finish(&mut self, seq: u64, delivered: Delivered) {
        let Some(message) = self.remove_message(seq) else {
            return;
        };
        match delivered {
            Delivered::Rejected => self.count(|c| &mut c.rejected),
            Delivered::Accepted(None) => {}
            Delivered::Accepted(Some(thread)) => {
                if let Some(alert) = self.alerts.get_mut(&message.alert) {
                    alert.threads.insert(message.receiver, thread);
                    self.touched.insert(OutboxRow::Alert(message.alert));
                }
            }
        }
    }

    /// Removes an alert.
    pub fn remove_alert(&mut self, id: &str) -> Option<Alert> {
        let alert = self.alerts.remove(id)?;
        self.touched.insert(OutboxRow::Alert(alert.id.clone()));
        Some(alert)
    }

    /// Returns whether any notice waits for the end of a silence.
    pub fn is_withholding(&self) -> bool {
        !self.withheld.is_empty()
    }

    /// Removes and returns the notices that wait for the end of a silence.
    pub fn take_withheld(&mut self) -> Vec<Notice> {
        self.take_withheld_if(|_| true)
    }

    /// Returns the rows that changed since the last call.
    pub fn take_touched(&mut self) -> BTreeSet<OutboxRow> {
        std::mem::take(&mut self.touched)
    }

    fn take_withheld_if(&mut self, is_taken: impl Fn(&Notice) -> bool) -> Vec<Notice> {
        let taken = self.withheld.extract_if(.., |_, notice| is_taken(notice));
        let (keys, notices): (Vec<_>, Vec<_>) = taken.unzip();
        let rows = keys.into_iter().map(OutboxRow::Withheld);
        self.touched.extend(rows);
        notices
    }

    fn count(&mut self, counter: impl FnOnce(&mut Counters) -> &mut u64) {
        *counter(&mut self.counters) += 1;
        self.touched.insert(OutboxRow::Counters);
    }

    /// Stores an alert. At the limit it replaces a resolved one, or else the least urgent.
    fn put_alert(&mut self, alert: Alert) {
        if self.alerts.len() >= MAX_ALERTS && !self.alerts.contains_key(&alert.id) {
            let oldest = self.alerts().min_by_key(|a| (alert_rank(a), a.updated_at));
            if alert.has_detail()
                && oldest.is_some_and(|a| a.is_open() && alert_rank(a) > alert_rank(&alert))
            {
                return;
            }
            if let Some(id) = oldest.map(|a| a.id.clone()) {
                self.remove_alert(&id);
            }
        }
        self.touched.insert(OutboxRow::Alert(alert.id.clone()));
        self.alerts.insert(alert.id.clone(), alert);
        self.limit_members();
    }

    /// Ends the wait for other hosts of an alert's pages.
    fn hasten(&mut self, alert: &str) {
        for message in self.messages.values_mut().filter(|m| m.alert == alert) {
            if message.notice.detail.urgency == Urgency::Page {
                message.notice.detail.is_due = true;
                self.touched.insert(OutboxRow::Message(message.seq));
            }
        }
    }

    /// Queues a message under the next position.
    fn push_message(&mut self, mut message: Message) {
        if self.messages.len() >= MAX_MESSAGES
            && let Some((urgency, seq)) = self.least_important()
        {
            self.count(|c| &mut c.overflowed);
            if rank(&message.notice) < urgency {
                return;
            }
            self.remove_message(seq);
        }
        message.seq = self.counters.queued;
        self.count(|c| &mut c.queued);
        self.touched.insert(OutboxRow::Message(message.seq));
        self.messages.insert(message.seq, message);
    }

    /// Returns the message to drop at the limit. Of the least urgent ones, it comes from the longest
    /// queue, so that one unreachable receiver does not cost the others anything.
    fn least_important(&self) -> Option<(Urgency, u64)> {
        let lowest = self.messages().map(|m| rank(&m.notice)).min()?;
        let candidates = || self.messages().filter(move |m| rank(&m.notice) == lowest);
        let mut lengths = BTreeMap::<&Receiver, usize>::new();
        for message in candidates() {
            *lengths.entry(&message.receiver).or_default() += 1;
        }
        let (longest, _) = lengths.into_iter().max_by_key(|(_, length)| *length)?;
        let queue = candidates().filter(|m| m.receiver == *longest);
        let least = queue.min_by_key(|m| (m.is_first_page || m.notice.detail.is_worse, m.seq));
        least.map(|message| (lowest, message.seq))
    }

    fn remove_message(&mut self, seq: u64) -> Option<Message> {
        let message = self.messages.remove(&seq)?;
        self.touched.insert(OutboxRow::Message(seq));
        Some(message)
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = OutboxRow> {
        std::iter::once(OutboxRow::Counters)
            .chain(self.alerts.keys().cloned().map(OutboxRow::Alert))
            .chain(self.messages.keys().copied().map(OutboxRow::Message))
            .chain(self.withheld.keys().cloned().map(OutboxRow::Withheld))
            .chain([
                OutboxRow::Upgraded,
                OutboxRow::PredatesWorkers,
                OutboxRow::PredatesExtendedRepairs,
                OutboxRow::PredatesConsent,
            ])
    }

    pub(super) fn content(&self, row: &OutboxRow) -> Option<OutboxContent> {
        Some(match row {
            // Without this row, a binary with older rules can still read the state.
            OutboxRow::Counters if self.counters == Counters::default() => return None,
            OutboxRow::Counters => OutboxContent::Counters(self.counters),
            OutboxRow::Alert(id) => match Box::new(self.alert(id)?.clone()) {
                alert if alert.has_detail() => OutboxContent::DetailedAlert(alert),
                alert => OutboxContent::Alert(alert),
            },
            OutboxRow::Message(seq) => match Box::new(self.message(*seq)?.clone()) {
                message if message.notice.has_detail() => OutboxContent::DetailedMessage(message),
                message => OutboxContent::Message(message),
            },
            OutboxRow::Withheld(key) => match Box::new(self.withheld.get(key)?.clone()) {
                notice if notice.has_detail() => OutboxContent::DetailedWithheld(notice),
                notice => OutboxContent::Withheld(notice),
            },
            OutboxRow::PredatesWorkers => self
                .predates_workers
                .then_some(OutboxContent::PredatesWorkers)?,
            OutboxRow::PredatesExtendedRepairs => self
                .predates_extended_repairs
                .then_some(OutboxContent::PredatesExtendedRepairs)?,
            OutboxRow::PredatesConsent => self
                .predates_consent
                .then_some(OutboxContent::PredatesConsent)?,
            OutboxRow::Upgraded => self.is_upgraded.then_some(OutboxContent::Upgraded)?,
        })
    }

    pub(super) fn unload(&mut self, row: OutboxRow) {
        match row {
            OutboxRow::Counters => self.counters = Counters::default(),
            OutboxRow::Alert(id) => _ = self.alerts.remove(&id),
            OutboxRow::Message(seq) => _ = self.messages.remove(&seq),
            OutboxRow::Withheld(key) => _ = self.withheld.remove(&key),
            OutboxRow::Upgraded => self.is_upgraded = false,
            OutboxRow::PredatesWorkers => self.predates_workers = false,
            OutboxRow::PredatesExtendedRepairs => self.predates_extended_repairs = false,
            OutboxRow::PredatesConsent => self.predates_consent = false,
        }
    }

    pub(super) fn load(&mut self, content: OutboxContent) {
        match content {
            OutboxContent::Counters(counters) => self.counters = counters,
            OutboxContent::PredatesWorkers => self.predates_workers = true,
            OutboxContent::PredatesExtendedRepairs => self.predates_extended_repairs = true,
            OutboxContent::PredatesConsent => self.predates_consent = true,
            OutboxContent::Upgraded => self.is_upgraded = true,
            OutboxContent::Alert(alert) | OutboxContent::DetailedAlert(alert) => {
                self.alerts.insert(alert.id.clone(), *alert);
            }
            OutboxContent::Message(message) | OutboxContent::DetailedMessage(message) => {
                self.messages.insert(message.seq, *message);
            }
            OutboxContent::Withheld(notice) | OutboxContent::DetailedWithheld(notice) => {
                self.withheld.insert(withheld_key(&notice), *notice);
            }
        }
    }
}
