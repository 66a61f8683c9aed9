//! The cluster's outbox, its silences, and which nodes can send to which receivers. Only what
//! operators do is written to the audit log; notices and deliveries are not.

use super::outbox::{Outbox, OutboxRow};
use super::{
    Applied, Ledger, LedgerEvent, RULES_WITH_URGENCY, RULES_WITH_USERS, Row, bad_entry, check,
    full, limits,
};
use hale_model::ledger::{EntryKind, Refusal, Signed};
use hale_model::notify::{
    Acknowledgment, Delivered, MAX_SILENCE, Notice, NoticeKind, NotificationAction,
    NotificationEntry, OutboxChange, Receiver, Silence,
};
use hale_model::{HostName, NodeId, ServiceName, Timestamp, wire};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

/// Returns the rules version that a change requires.
pub(super) fn rules_for(change: &OutboxChange) -> u32 {
    match change {
        OutboxChange::Submit(notice) if notice.kind == NoticeKind::Digest => RULES_WITH_URGENCY,
        OutboxChange::SubmitDetailed(_) | OutboxChange::AdoptDetailed(_) => RULES_WITH_URGENCY,
        _ => RULES_WITH_USERS,
    }
}

/// Returns a change as other nodes decode it. The proposer's copy can have details that its
/// variant does not carry.
fn as_replicated(change: &OutboxChange) -> Result<OutboxChange, Refusal> {
    let decoded = wire::encode(change).and_then(|bytes| wire::decode(&bytes));
    decoded.or_else(|error| bad_entry(error.to_string()))
}

/// Checks that rows with the content of a change can be read again. JSON has fewer valid times.
fn check_json(change: &OutboxChange) -> Result<(), Refusal> {
    let json = serde_json::to_vec(change);
    let read = json.and_then(|json| serde_json::from_slice::<OutboxChange>(&json));
    match read.is_ok_and(|read| read == *change) {
        true => Ok(()),
        false => bad_entry("the notification has a value that is out of range"),
    }
}

fn check_size(what: &str, value: &impl Serialize, limit: usize) -> Result<(), Refusal> {
    match wire::encode(value).is_ok_and(|bytes| bytes.len() <= limit) {
        true => Ok(()),
        false => bad_entry(format!("{what} exceeds the limit of {limit} bytes")),
    }
}

fn check_receivers<'a>(
    mut receivers: impl ExactSizeIterator<Item = &'a Receiver>,
) -> Result<(), Refusal> {
    if receivers.len() > limits::MAX_RECEIVERS {
        return Err(full("notifiers", limits::MAX_RECEIVERS));
    }
    receivers.try_for_each(|r| check::text("a notifier's name", &r.0, limits::MAX_BY_BYTES))
}

impl Ledger {
    /// Returns the cluster's outbox.
    pub fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    /// Returns the silences that are in effect at `now`.
    pub fn silences(&self, now: Timestamp) -> Vec<Silence> {
        let active = self.silences.values().filter(|s| now < s.until);
        active.cloned().collect()
    }

    /// Returns the receivers that a node has registered.
    pub fn receivers(&self, node: &NodeId) -> Option<&BTreeSet<Receiver>> {
        self.receivers.get(node)
    }

    /// Returns the nodes that can send to a receiver.
    pub fn senders<'a>(&'a self, receiver: &'a Receiver) -> impl Iterator<Item = &'a NodeId> {
        let senders = self.receivers.iter().filter(|(_, r)| r.contains(receiver));
        senders.map(|(node, _)| node)
    }

    pub(super) fn change_outbox(
        &mut self,
        node: NodeId,
        change: OutboxChange,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&node, rules_for(&change))?;
        let change = as_replicated(&change)?;
        if self.rules() >= RULES_WITH_URGENCY {
            check_json(&change)?;
        }
        match change {
            OutboxChange::SubmitDetailed(_) => {
                check_size("the notification", &change, limits::MAX_DETAILED_BYTES)?;
            }
            OutboxChange::AdoptDetailed(_) => {
                check_size("the alert", &change, limits::MAX_ADOPTED_BYTES)?;
            }
            _ => {}
        }
        match change {
            OutboxChange::Receivers(receivers) => self.register_receivers(node, receivers)?,
            OutboxChange::Submit(notice) | OutboxChange::SubmitDetailed(notice) => {
                self.submit_notice(node, *notice)?;
            }
            OutboxChange::Adopt(alert) | OutboxChange::AdoptDetailed(alert) => {
                check_size("the alert", &alert, limits::MAX_ADOPTED_BYTES)?;
                self.outbox.adopt(*alert);
            }
            OutboxChange::Finish(seq, delivered) => self.finish_message(node, seq, delivered)?,
            OutboxChange::Sweep(now) => {
                let silences = self.silences(now);
                self.outbox.sweep(now, &silences);
            }
        }
        Ok(self.outbox_changed())
    }

    fn submit_notice(&mut self, node: NodeId, mut notice: Notice) -> Result<(), Refusal> {
        check_receivers(notice.receivers.iter())?;
        // The notice may have been routed just before the rules changed.
        for own in self.receivers.get(&node).into_iter().flatten() {
            notice
                .receivers
                .iter_mut()
                .filter(|to| to.0 == own.name())
                .for_each(|to| to.clone_from(own));
        }
        check::text("the key", &notice.key, limits::MAX_TEXT_BYTES)?;
        check_size("the notification", &notice, limits::MAX_NOTICE_BYTES)?;
        let silences = self.silences(notice.at);
        self.outbox.submit(notice, &silences);
        Ok(())
    }

    fn register_receivers(&mut self, node: NodeId, all: BTreeSet<Receiver>) -> Result<(), Refusal> {
        check_receivers(all.iter())?;
        self.touched.insert(Row::Receivers(node));
        let bound = Vec::from_iter(all.iter().filter(|r| r.is_bound()).cloned());
        let before = match all.is_empty() {
            true => self.receivers.remove(&node),
            false => self.receivers.insert(node, all),
        };
        // A corrected destination is another receiver, which takes over from the unused one.
        for new in bound {
            let unused = before
                .iter()
                .flatten()
                .find(|old| old.name() == new.name() && self.senders(old).next().is_none());
            if let Some(old) = unused.filter(|_| self.rules() >= RULES_WITH_URGENCY) {
                self.outbox.redirect(old, &new);
            }
            self.outbox.redirect(&Receiver(new.name().into()), &new);
        }
        Ok(())
    }

    /// Returns whether a release without urgency created the cluster.
    pub fn predates_urgency(&self) -> bool {
        self.outbox.is_upgraded || (1..RULES_WITH_URGENCY).contains(&self.rules)
    }

    /// Returns whether a release that did not discover workers created the cluster.
    pub fn predates_workers(&self) -> bool {
        self.outbox.predates_workers || (1..super::RULES_WITH_WORKERS).contains(&self.rules)
    }

    /// Returns whether release 0.12 or an earlier one created the cluster.
    pub fn predates_extended_repairs(&self) -> bool {
        self.outbox.predates_extended_repairs
            || (1..super::RULES_WITH_EXTENDED_REPAIRS).contains(&self.rules)
    }

    /// Returns whether release 0.13 or an earlier one created the cluster.
    pub fn predates_consent(&self) -> bool {
        self.outbox.predates_consent || (1..super::RULES_WITH_CONSENT).contains(&self.rules)
    }

    /// Keeps the results of the functions above when the rules are about to change.
    pub(super) fn note_upgrade(&mut self, version: u32) {
        if version >= super::RULES_WITH_CONSENT && self.predates_consent() {
            self.outbox.predates_consent = true;
            self.touched.insert(Row::Outbox(OutboxRow::PredatesConsent));
        }
        if version >= super::RULES_WITH_EXTENDED_REPAIRS && self.predates_extended_repairs() {
            self.outbox.predates_extended_repairs = true;
            self.touched
                .insert(Row::Outbox(OutboxRow::PredatesExtendedRepairs));
        }
        if version >= super::RULES_WITH_WORKERS && self.predates_workers() {
            self.outbox.predates_workers = true;
            self.touched.insert(Row::Outbox(OutboxRow::PredatesWorkers));
        }
        if version >= RULES_WITH_URGENCY && self.predates_urgency() {
            self.outbox.is_upgraded = true;
            self.touched.insert(Row::Outbox(OutboxRow::Upgraded));
        }
    }

    fn finish_message(&mut self, node: NodeId, seq: u64, end: Delivered) -> Result<(), Refusal> {
        check_size("the thread's ID", &end, limits::MAX_BY_BYTES)?;
        let own = self.receivers.get(&node);
        let message = self.outbox.message(seq);
        if message.is_some_and(|m| !own.is_some_and(|own| own.contains(&m.receiver))) {
            let why = "the node has not registered the message's notifier";
            return bad_entry(why);
        }
        self.outbox.finish(seq, end);
        Ok(())
    }

    /// Returns the hosts and the service that an entry affects. No hosts means all of them.
    pub(super) fn notification_target(&self, body: &Value) -> (Vec<HostName>, Option<ServiceName>) {
        let of_silence = |s: &Silence| (Vec::from_iter(s.host.clone()), s.service.clone());
        let target =
            NotificationEntry::deserialize(body)
                .ok()
                .and_then(|entry| match entry.action {
                    NotificationAction::Silence => entry.silence.as_ref().map(of_silence),
                    NotificationAction::Unsilence => self.silences.get(&entry.id).map(of_silence),
                    NotificationAction::Acknowledge | NotificationAction::Resolve => {
                        let alert = self.outbox.alert(&entry.id)?;
                        Some((alert.open_hosts().cloned().collect(), alert.service.clone()))
                    }
                });
        target.unwrap_or_default()
    }

    /// Creates or ends a silence, or acknowledges or resolves an alert.
    pub(super) fn apply_notification_entry(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.check_sender(&entry.signer, RULES_WITH_USERS)?;
        let body: NotificationEntry = self.read(&entry, EntryKind::Notification)?;
        check::text("the ID", &body.id, limits::MAX_BY_BYTES)?;
        check::text("the name", &body.by, limits::MAX_BY_BYTES)?;
        check::text("the reason", &body.reason, limits::MAX_TEXT_BYTES)?;
        let is_changed = match body.action {
            NotificationAction::Silence => self.add_silence(body)?,
            NotificationAction::Unsilence => self.remove_silence(&body.id),
            NotificationAction::Acknowledge | NotificationAction::Resolve => {
                self.answer_alert(body)
            }
        };
        if !is_changed {
            return Ok(Applied::nothing());
        }
        let out = self.outbox_changed();
        Ok(self.finish(entry, out))
    }

    fn add_silence(&mut self, body: NotificationEntry) -> Result<bool, Refusal> {
        let silence = body.silence.filter(|silence| silence.id == body.id);
        let silence = silence.ok_or(Refusal::BadEntry("the entry lacks its silence".into()))?;
        check_size("the silence", &silence, limits::MAX_NOTICE_BYTES)?;
        let length = silence.until.since(silence.started_at);
        if length.is_zero() || length > MAX_SILENCE {
            return bad_entry("a silence lasts at most 30 days");
        }
        if self.silences.contains_key(&silence.id) {
            return Ok(false);
        }
        if self.silences.len() >= limits::MAX_SILENCES {
            let first = self.silences.values().min_by_key(|known| known.until);
            let expired = first.filter(|known| known.until <= silence.started_at);
            let id = expired
                .map(|known| known.id.clone())
                .ok_or(full("active silences", limits::MAX_SILENCES))?;
            self.remove_silence(&id);
        }
        self.touched.insert(Row::Silence(silence.id.clone()));
        self.silences.insert(silence.id.clone(), silence);
        Ok(true)
    }

    fn remove_silence(&mut self, id: &str) -> bool {
        let is_removed = self.silences.remove(id).is_some();
        if is_removed {
            self.touched.insert(Row::Silence(id.to_owned()));
        }
        is_removed
    }

    fn answer_alert(&mut self, body: NotificationEntry) -> bool {
        let Some(alert) = self.outbox.alert(&body.id).filter(|a| a.is_open()).cloned() else {
            return false;
        };
        let NotificationEntry { by, reason, at, .. } = body;
        let text = |verb: &str| match reason.is_empty() {
            true => format!("{verb} by {by}."),
            false => format!("{verb} by {by}: {reason}"),
        };
        if body.action == NotificationAction::Resolve {
            self.outbox.resolve(alert, text("Resolved manually"), at);
        } else if alert.acknowledged.is_none() {
            let text = text("Acknowledged");
            self.outbox
                .acknowledge(alert, Acknowledgment { by, at }, text);
        } else {
            return false;
        }
        true
    }

    /// Removes a departed node's receivers, and its host from the open alerts.
    pub(super) fn forget_notifications(&mut self, node: &NodeId, host: &HostName) {
        if self.receivers.remove(node).is_some() {
            self.touched.insert(Row::Receivers(*node));
        }
        self.outbox.forget_host(host);
        self.outbox_changed();
    }

    fn outbox_changed(&mut self) -> Applied {
        let rows = self.outbox.take_touched();
        self.touched.extend(rows.into_iter().map(Row::Outbox));
        let mut out = Applied::nothing();
        out.news.push(LedgerEvent::Outbox);
        out
    }
}
