//! Decides which alert a notice belongs to, and which receivers are notified.

use super::{
    GROUP_WINDOW, MAX_ALERT_HOSTS, MAX_NAMED_HOSTS, MAX_SENT, MAX_WITHHELD, Outbox, OutboxRow,
    withheld_key,
};
use hale_model::notify::{
    Acknowledgment, Alert, AlertHost, Message, Notice, NoticeKind, Receiver, Sent, Silence,
};
use hale_model::{Digest, HostName, OutcomeStatus, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// The effect of a notice on one receiver.
enum Verdict {
    /// A message.
    Send,
    /// No new page, because the receiver got the same notice for another host.
    Group,
    /// Nothing.
    Skip,
}

impl Outbox {
    /// Adds a notice. Repeating a host's latest notice changes nothing.
    pub fn submit(&mut self, notice: Notice, silences: &[Silence]) {
        if notice.kind == NoticeKind::Recovered {
            return self.recover(&notice);
        }
        if silences.iter().any(|s| s.covers(&notice, notice.at)) {
            return self.withhold(notice);
        }
        let mut alert = self.find(&notice).cloned().unwrap_or_else(|| new(&notice));
        if is_repeated(&alert, &notice) {
            return;
        }
        if notice.kind.opens() && !alert.is_open() {
            // A fault that returns keeps its thread, and pages again.
            alert = Alert {
                id: alert.id,
                key: alert.key,
                threads: alert.threads,
                ..new(&notice)
            };
        }
        for receiver in &notice.receivers {
            match verdict_for(&alert, &notice, receiver) {
                Verdict::Send => self.send(&mut alert, &notice, receiver),
                Verdict::Group => self.group(&alert, &notice, receiver),
                Verdict::Skip => {}
            }
        }
        add_host(&mut alert, &notice);
        self.put_alert(alert);
    }

    /// Returns whether a notice continues something that this outbox has not finished.
    pub fn continues(&self, notice: &Notice) -> bool {
        let is_unfinished = |a: &Alert| a.is_open() || self.has_messages_for(&a.key);
        self.has_messages_for(&notice.key) || self.find(notice).is_some_and(is_unfinished)
    }

    /// Merges an open alert of another outbox into this one. It queues nothing.
    pub fn adopt(&mut self, other: Alert) {
        let same = self.alerts().find(|a| a.is_open() && a.key == other.key);
        let Some(mut alert) = same.cloned() else {
            return self.put_alert(other);
        };
        let capacity = MAX_ALERT_HOSTS.saturating_sub(alert.hosts.len());
        let open = other.hosts.into_iter().filter(|(_, host)| host.is_open);
        alert.hosts.extend(open.take(capacity));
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

    /// Acknowledges an alert, and notifies the receivers that were paged.
    pub(crate) fn acknowledge(&mut self, mut alert: Alert, by: Acknowledgment, text: String) {
        self.announce(&alert, NoticeKind::Acknowledged, text, by.at);
        alert.acknowledged = Some(by);
        self.put_alert(alert);
    }

    /// Resolves an alert on all of its hosts.
    pub(crate) fn resolve(&mut self, mut alert: Alert, text: String, at: Timestamp) {
        alert.hosts.values_mut().for_each(|h| h.is_open = false);
        alert.updated_at = at;
        self.announce(&alert, NoticeKind::Recovered, text, at);
        self.put_alert(alert);
    }

    /// Stops waiting for the recovery of a host that has left the cluster.
    pub(crate) fn forget_host(&mut self, host: &HostName) {
        self.take_withheld_if(|notice| notice.host == *host);
        let affected = self.alerts().filter(|a| a.open_hosts().any(|h| h == host));
        for alert in affected.cloned().collect::<Vec<_>>() {
            let (text, at) = (
                format!("{host} was removed from the cluster."),
                alert.updated_at,
            );
            self.close_host(alert, host, text, at);
        }
    }

    fn find(&self, notice: &Notice) -> Option<&Alert> {
        let open = || self.alerts().filter(|alert| alert.is_open());
        // Informational notices, such as the same fix on many hosts, are grouped too.
        let is_same_notice = |alert: &&Alert| {
            !notice.kind.opens()
                && alert.key == notice.key
                && alert.paged().is_empty()
                && !alert.hosts.contains_key(&notice.host)
                && is_within_window(alert.opened_at, notice.at)
        };
        let with_incident = self.alerts().filter(|alert| has_incident(alert, notice));
        open()
            .find(|alert| has_incident(alert, notice))
            .or_else(|| open().find(|alert| alert.key == notice.key))
            .or_else(|| with_incident.max_by_key(|alert| alert.updated_at))
            .or_else(|| self.alerts().find(is_same_notice))
    }

    /// Keeps a page until its silence ends or its host recovers. Other notices are only counted.
    fn withhold(&mut self, notice: Notice) {
        self.count(|c| &mut c.silenced);
        let key = withheld_key(&notice);
        if !notice.kind.opens() {
            return;
        }
        if self.withheld.len() >= MAX_WITHHELD && !self.withheld.contains_key(&key) {
            return self.count(|c| &mut c.overflowed);
        }
        self.touched.insert(OutboxRow::Withheld(key.clone()));
        self.withheld.insert(key, notice);
    }

    fn recover(&mut self, notice: &Notice) {
        // The host may already have a later incident with the same key.
        let is_about = |key: &str, incident: &Option<_>| match (incident, &notice.incident) {
            (Some(open), Some(recovered)) => open == recovered,
            _ => key == notice.key,
        };
        self.take_withheld_if(|n| n.host == notice.host && is_about(&n.key, &n.incident));
        let affected = self.alerts().filter(|alert| {
            let host = alert.hosts.get(&notice.host);
            host.is_some_and(|host| host.is_open && is_about(&alert.key, &host.incident))
        });
        for alert in affected.cloned().collect::<Vec<_>>() {
            self.close_host(alert, &notice.host, notice.text.clone(), notice.at);
        }
    }

    fn close_host(&mut self, mut alert: Alert, host: &HostName, text: String, at: Timestamp) {
        if let Some(state) = alert.hosts.get_mut(host) {
            state.is_open = false;
        }
        match alert.is_open() {
            true => self.put_alert(alert),
            false => self.resolve(alert, text, at),
        }
    }

    /// Queues an update about a whole alert for the receivers that were paged.
    fn announce(&mut self, alert: &Alert, kind: NoticeKind, text: String, at: Timestamp) {
        let Some((host, state)) = alert.hosts.first_key_value() else {
            return;
        };
        let position = self.counters.queued.to_be_bytes();
        let notice = Notice {
            id: Digest::of_parts(&[alert.id.as_bytes(), &position]),
            kind,
            key: alert.key.clone(),
            at,
            severity: alert.severity,
            host: host.clone(),
            environment: alert.environment.clone(),
            service: alert.service.clone(),
            tags: BTreeMap::new(),
            incident: state.incident.clone(),
            title: alert.title.clone(),
            text,
            details: String::new(),
            next: String::new(),
            receivers: vec![],
        };
        let others = alert.hosts.keys().skip(1).take(MAX_NAMED_HOSTS);
        for receiver in alert.paged() {
            self.push_message(Message {
                other_hosts: others.clone().cloned().collect(),
                host_count: alert.hosts.len() as u32,
                ..message(alert, &notice, &receiver)
            });
        }
    }

    fn send(&mut self, alert: &mut Alert, notice: &Notice, receiver: &Receiver) {
        self.push_message(Message {
            is_first_page: notice.kind.opens() && !alert.paged().contains(receiver),
            ..message(alert, notice, receiver)
        });
        let sent = Sent {
            receiver: receiver.clone(),
            outcome: notice.kind.outcome().into(),
            is_page: notice.kind.opens(),
            host: notice.host.clone(),
            severity: notice.severity,
            at: notice.at,
        };
        remember(alert, sent);
    }

    /// Adds a host to the undelivered message with the same outcome. If there is none, only a
    /// receiver with threads is notified.
    fn group(&mut self, alert: &Alert, notice: &Notice, receiver: &Receiver) {
        let same = self.messages.values_mut().rev().find(|m| {
            m.alert == alert.id
                && m.receiver == *receiver
                && m.notice.kind.outcome() == notice.kind.outcome()
        });
        match same {
            Some(m) if m.notice.host == notice.host || m.other_hosts.contains(&notice.host) => {}
            Some(m) => {
                m.host_count = m.host_count.saturating_add(1);
                if m.other_hosts.len() < MAX_NAMED_HOSTS {
                    m.other_hosts.insert(notice.host.clone());
                }
                self.touched.insert(OutboxRow::Message(m.seq));
            }
            None if receiver.has_threads() => self.push_message(message(alert, notice, receiver)),
            None => {}
        }
    }
}

fn verdict_for(alert: &Alert, notice: &Notice, receiver: &Receiver) -> Verdict {
    use OutcomeStatus::{Escalated, Expired, WouldHaveRun};
    let is_known = alert.hosts.get(&notice.host).is_some_and(|h| h.is_open)
        && notice.severity <= alert.severity
        && alert.paged().contains(receiver);
    match notice.kind {
        NoticeKind::Raised if is_known && has_same_incident(alert, notice) => return Verdict::Skip,
        NoticeKind::Unresolved(Escalated | Expired | WouldHaveRun)
            if is_known && alert.acknowledged.is_some() =>
        {
            return Verdict::Skip;
        }
        // Each request needs its own buttons.
        NoticeKind::Approval { .. } if receiver.has_threads() => return Verdict::Send,
        _ => {}
    }
    let is_covered = alert.sent.iter().any(|sent| {
        sent.receiver == *receiver
            && sent.outcome == notice.kind.outcome()
            && sent.host != notice.host
            && sent.severity >= notice.severity
            && is_within_window(sent.at, notice.at)
    });
    match is_covered {
        true => Verdict::Group,
        false => Verdict::Send,
    }
}

fn is_within_window(a: Timestamp, b: Timestamp) -> bool {
    a.since(b).max(b.since(a)) < GROUP_WINDOW
}

fn has_same_incident(alert: &Alert, notice: &Notice) -> bool {
    let host = alert.hosts.get(&notice.host);
    host.is_some_and(|host| host.incident == notice.incident)
}

fn has_incident(alert: &Alert, notice: &Notice) -> bool {
    notice.incident.is_some() && has_same_incident(alert, notice)
}

fn is_repeated(alert: &Alert, notice: &Notice) -> bool {
    alert.hosts.get(&notice.host).is_some_and(|host| {
        let last = host.last_approval.as_ref();
        host.last_notice == notice.id
            || matches!(&notice.kind, NoticeKind::Approval { id, .. } if last == Some(id))
    })
}

fn new(notice: &Notice) -> Alert {
    let id = notice.id.as_bytes().iter().take(5);
    Alert {
        id: id.fold("alr_".to_owned(), |id, byte| format!("{id}{byte:02x}")),
        key: notice.key.clone(),
        title: notice.title.clone(),
        severity: notice.severity,
        environment: notice.environment.clone(),
        service: notice.service.clone(),
        opened_at: notice.at,
        updated_at: notice.at,
        hosts: BTreeMap::new(),
        sent: vec![],
        threads: BTreeMap::new(),
        acknowledged: None,
    }
}

fn add_host(alert: &mut Alert, notice: &Notice) {
    alert.severity = alert.severity.max(notice.severity);
    alert.updated_at = notice.at;
    if alert.hosts.len() >= MAX_ALERT_HOSTS && !alert.hosts.contains_key(&notice.host) {
        alert.hosts.retain(|_, host| host.is_open);
        if alert.hosts.len() >= MAX_ALERT_HOSTS {
            return;
        }
    }
    let host = alert.hosts.entry(notice.host.clone()).or_insert(AlertHost {
        incident: None,
        is_open: false,
        last_notice: notice.id,
        last_approval: None,
    });
    if notice.kind.opens() || !host.is_open {
        host.incident.clone_from(&notice.incident);
    }
    host.is_open |= notice.kind.opens();
    host.last_notice = notice.id;
    if let NoticeKind::Approval { id, .. } = &notice.kind {
        host.last_approval = Some(id.clone());
    }
}

fn remember(alert: &mut Alert, sent: Sent) {
    let is_other = |old: &Sent| old.receiver != sent.receiver || old.outcome != sent.outcome;
    alert.sent.retain(is_other);
    if alert.sent.len() < MAX_SENT {
        alert.sent.push(sent);
    }
}

fn message(alert: &Alert, notice: &Notice, receiver: &Receiver) -> Message {
    Message {
        seq: 0,
        receiver: receiver.clone(),
        alert: alert.id.clone(),
        notice: Notice {
            key: alert.key.clone(),
            receivers: vec![],
            ..notice.clone()
        },
        other_hosts: BTreeSet::new(),
        host_count: 1,
        is_first_page: false,
        overdue_since: None,
    }
}
