//! Moves alerts to another outbox, and messages to another receiver.

use super::grouping::remember;
use super::{MAX_ALERT_HOSTS, MAX_SENT, Outbox, OutboxRow, members, rises};
use hale_model::notify::{Alert, Notice, Receiver};

impl Outbox {
    /// Returns the part of an open alert that concerns a notice's host, with which another outbox
    /// can continue it.
    pub fn excerpt(&self, notice: &Notice) -> Option<Alert> {
        let mut alert = self.find(notice)?.clone();
        alert.hosts.retain(|host, _| *host == notice.host);
        alert.detail.members.retain(|m| m.host == notice.host);
        alert.is_open().then_some(alert)
    }

    /// Merges an open alert of another outbox into this one. It queues nothing.
    pub fn adopt(&mut self, mut other: Alert) {
        other.detail.was_split = other.has_detail();
        let same = self.alerts().find(|a| a.is_open() && a.key == other.key);
        let same = same.or_else(|| self.alert_for(other.detail.root.as_ref()?));
        let Some(mut alert) = same.cloned() else {
            return self.put_alert(other);
        };
        rises::merge(&mut alert, &other);
        alert.detail.was_split |= other.detail.was_split;
        if !alert.detail.members.is_empty() {
            for member in other.members().iter().filter(|m| m.is_open()) {
                members::put(&mut alert, member.clone());
            }
        }
        let capacity = MAX_ALERT_HOSTS.saturating_sub(alert.hosts.len());
        let open = other.hosts.into_iter().filter(|(_, host)| host.is_open);
        alert.hosts.extend(open.take(capacity));
        members::update_hosts(&mut alert);
        for sent in other.sent {
            remember(&mut alert, sent);
        }
        for (receiver, thread) in other.threads {
            if alert.threads.len() < MAX_SENT {
                alert.threads.entry(receiver).or_insert(thread);
            }
        }
        alert.severity = alert.severity.max(other.severity);
        self.put_alert(alert);
    }

    /// Notes that another outbox has resolved a fault that may still be open here.
    pub(super) fn mark_split(&mut self, key: &str) {
        let same = self
            .alerts()
            .find(|a| a.is_open() && a.has_detail() && a.key == key);
        if let Some(mut alert) = same.cloned() {
            alert.detail.was_split = true;
            self.put_alert(alert);
        }
    }

    /// Gives a receiver's messages and alerts to the one that replaces it.
    pub fn redirect(&mut self, old: &Receiver, new: &Receiver) {
        for message in self.messages.values_mut().filter(|m| m.receiver == *old) {
            message.receiver = new.clone();
            self.touched.insert(OutboxRow::Message(message.seq));
        }
        for (id, alert) in &mut self.alerts {
            for sent in alert.sent.iter_mut().filter(|sent| sent.receiver == *old) {
                sent.receiver = new.clone();
                if let Some(thread) = alert.threads.remove(old) {
                    alert.threads.entry(new.clone()).or_insert(thread);
                }
                if alert.detail.woken.remove(old) {
                    alert.detail.woken.insert(new.clone());
                }
                self.touched.insert(OutboxRow::Alert(id.clone()));
            }
        }
        for (key, notice) in &mut self.withheld {
            for receiver in notice.receivers.iter_mut().filter(|r| **r == *old) {
                *receiver = new.clone();
                self.touched.insert(OutboxRow::Withheld(key.clone()));
            }
        }
    }
}
