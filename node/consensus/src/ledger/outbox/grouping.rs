//! Decides which alert a notice belongs to, and which receivers are notified.

use super::{
    GROUP_WINDOW, MAX_ALERT_HOSTS, MAX_NAMED_HOSTS, MAX_SENT, MAX_WITHHELD, Outbox, OutboxRow,
    dependents, members, news, rank, rises, withheld_key,
};
use hale_model::notify::{
    Alert, AlertDetail, AlertHost, Delivery, Detail, HostDetail, Message, Notice, NoticeKind,
    Receiver, Rise, Sent, Silence,
};
use hale_model::{OutcomeStatus, Timestamp, Urgency};
use std::collections::{BTreeMap, BTreeSet};

/// The effect of a notice on one receiver.
enum Verdict {
    /// A message that must get attention: the first page, or more harm.
    Wake,
    /// A message.
    Send,
    /// No new page, because the receiver got the same notice for another host.
    Group,
    /// Nothing.
    Skip,
}

impl Outbox {
    /// Adds a notice. Repeating a host's latest notice changes nothing.
    pub fn submit(&mut self, mut notice: Notice, silences: &[Silence]) {
        if notice.kind.opens() {
            self.regroup(&mut notice);
        } else if notice.detail.root.take().is_some() && notice.kind == NoticeKind::Update {
            return;
        }
        notice.detail.is_quiet &= notice.detail.root.is_some();
        if notice.closes() {
            let informed = self.recover(&notice);
            if notice.detail.delivery.was_sent {
                self.mark_split(&notice.key);
            }
            if notice.kind == NoticeKind::Recovered {
                return;
            }
            // The other receivers get the fix alone. For a pager it is a separate change event.
            notice
                .receivers
                .retain(|r| r.is_pager() || !informed.contains(r));
            notice.detail.resolves = false;
        }
        if notice.kind == NoticeKind::Digest && self.alerts().any(|a| a.key == notice.key) {
            return;
        }
        if !notice.detail.is_quiet && silences.iter().any(|s| s.covers(&notice, notice.at)) {
            return self.withhold(notice);
        }
        match &notice.detail.root {
            Some(root) => self.join(&notice, root),
            None => self.report(notice),
        }
    }

    /// Adds a notice to the alert of its own fault.
    fn report(&mut self, mut notice: Notice) {
        self.mark_total(&mut notice);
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
                detail: AlertDetail {
                    members: alert.detail.members,
                    ..AlertDetail::default()
                },
                ..new(&notice)
            };
        }
        if notice.has_detail() {
            rises::upgrade(&mut alert);
        }
        let rise = rises::of(&alert, &notice);
        for receiver in &notice.receivers {
            match verdict_for(&alert, &notice, rise.as_ref(), receiver) {
                Verdict::Wake => self.wake(&mut alert, &notice, rise.as_ref(), receiver),
                Verdict::Send => {
                    let mut message = message(&alert, &notice, receiver);
                    // Without more harm, what follows a page is an update.
                    if notice.has_detail()
                        && notice.is_page()
                        && !notice.detail.delivery.every_anomaly
                    {
                        message.notice.detail.urgency = Urgency::Notice;
                    }
                    self.send(&mut alert, message);
                }
                Verdict::Group => self.group(&alert, &notice, receiver),
                Verdict::Skip => {}
            }
        }
        if triggers_again(&alert, &notice) && notice.receivers.iter().any(Receiver::is_pager) {
            alert.detail.was_split = false;
        }
        add_host(&mut alert, &notice);
        rises::record(&mut alert, &notice, rise);
        members::record(&mut alert, &notice);
        news::record(&mut alert, &notice);
        // An update must wait for the other hosts, whose deadlines are near too.
        let has_page = || {
            self.messages()
                .any(|m| m.alert == alert.id && m.notice.is_page() && !m.notice.detail.is_due)
        };
        if notice.detail.is_due && (notice.detail.news.is_none() || has_page()) {
            self.hasten(&alert.id);
        }
        self.put_alert(alert);
    }

    /// Returns whether a notice continues something that this outbox has not finished.
    pub fn continues(&self, notice: &Notice) -> bool {
        let is_unfinished = |a: &Alert| a.is_open() || self.has_messages_for(&a.key);
        self.has_messages_for(&notice.key) || self.find(notice).is_some_and(is_unfinished)
    }

    pub(super) fn find(&self, notice: &Notice) -> Option<&Alert> {
        if let Some(root) = notice.detail.root.as_ref().filter(|_| notice.kind.opens()) {
            return self.alert_for(root);
        }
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
    fn withhold(&mut self, mut notice: Notice) {
        self.count(|c| &mut c.silenced);
        let key = withheld_key(&notice);
        if !notice.kind.opens() {
            return;
        }
        if let Some(earlier) = self.withheld.get(&key) {
            if earlier.has_detail() && rank(earlier) > rank(&notice) {
                return;
            }
            notice.detail.is_worse |= earlier.detail.is_worse;
        } else if self.withheld.len() >= MAX_WITHHELD {
            self.count(|c| &mut c.overflowed);
            let lesser = self.withheld.values().filter(|n| rank(n) < rank(&notice));
            let Some(least) = lesser.min_by_key(|n| (rank(n), n.at)).map(withheld_key) else {
                return;
            };
            self.withheld.remove(&least);
            self.touched.insert(OutboxRow::Withheld(least));
        }
        self.touched.insert(OutboxRow::Withheld(key.clone()));
        self.withheld.insert(key, notice);
    }

    pub(super) fn wake(
        &mut self,
        alert: &mut Alert,
        notice: &Notice,
        rise: Option<&Rise>,
        to: &Receiver,
    ) {
        if notice.is_page() {
            alert.detail.paged_failure = news::failure(notice);
        }
        let mut message = message(alert, notice, to);
        let detail = &mut message.notice.detail;
        detail.is_worse = alert.paged().contains(to);
        detail.delivery.reporter = notice.detail.delivery.reporter.filter(|_| notice.is_page());
        // PagerDuty is silent about a key that is acknowledged, and Hale cannot see whether it is.
        if let Some(rise) = rise.filter(|_| detail.is_worse && to.is_pager()) {
            detail
                .delivery
                .pager_keys
                .extend(rises::pager_key(alert, rise));
        }
        self.send(alert, message);
    }

    pub(super) fn send(&mut self, alert: &mut Alert, mut message: Message) {
        let (notice, receiver) = (&message.notice, &message.receiver);
        message.is_first_page = notice.kind.opens() && !alert.paged().contains(receiver);
        let sent = Sent {
            receiver: receiver.clone(),
            outcome: dependents::topic(notice),
            is_page: notice.kind.opens(),
            host: notice.host.clone(),
            severity: notice.severity,
            at: notice.at,
        };
        remember(alert, sent);
        self.push_message(message);
    }

    /// Adds a host to the undelivered message with the same outcome. If there is none, a new
    /// target starts an update, which further ones join. A thread gets every notice.
    fn group(&mut self, alert: &Alert, notice: &Notice, receiver: &Receiver) {
        let same = self.messages.values_mut().rev().find(|m| {
            m.alert == alert.id
                && m.receiver == *receiver
                && m.notice.kind.outcome() == notice.kind.outcome()
                && m.notice.closes() == notice.closes()
                && m.notice.detail.root.is_none()
                && news::covers(&m.notice, notice)
                // A page that is due may be on its way already.
                && !(m.notice.is_page() && m.notice.detail.is_due && news::is_target(alert, notice) && news::goes_to(notice, receiver))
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
            None if news::is_target(alert, notice) && news::goes_to(notice, receiver) => {
                let mut update = message(alert, notice, receiver);
                let detail = &mut update.notice.detail;
                (detail.urgency, detail.is_due) = (Urgency::Notice, false);
                self.push_message(update);
            }
            None => {}
        }
    }
}

fn verdict_for(
    alert: &Alert,
    notice: &Notice,
    rise: Option<&Rise>,
    receiver: &Receiver,
) -> Verdict {
    use OutcomeStatus::{Escalated, Expired, WouldHaveRun};
    if rises::wakes(alert, notice, rise, receiver)
        || receiver.is_pager() && triggers_again(alert, notice)
    {
        return Verdict::Wake;
    }
    let is_news = news::cause(alert, notice).is_some() || news::is_offer(alert, notice, receiver);
    if is_news && news::goes_to(notice, receiver) {
        return Verdict::Send;
    }
    let is_triggered =
        receiver.is_pager() && notice.kind.opens() && alert.paged().contains(receiver);
    if is_triggered && notice.has_detail() && !notice.detail.delivery.every_anomaly {
        return Verdict::Group;
    }
    // Another host has already reported that this fault needs a person.
    let is_plain = matches!(notice.kind, NoticeKind::Raised);
    let is_reported =
        alert.detail.woken.contains(receiver) && members::causes(alert).any(|m| m.is_open());
    if is_plain
        && is_reported
        && notice.is_page()
        && !alert.hosts.contains_key(&notice.host)
        && !notice.detail.delivery.every_anomaly
    {
        return Verdict::Group;
    }
    let is_known = alert.hosts.get(&notice.host).is_some_and(|h| h.is_open)
        && notice.severity <= alert.severity
        && alert.paged().contains(receiver);
    match notice.kind {
        // Each request needs its own buttons.
        NoticeKind::Approval { .. } if receiver.has_threads() => return Verdict::Send,
        _ if rise.is_some() => return Verdict::Group,
        NoticeKind::Raised if is_known && has_same_incident(alert, notice) => return Verdict::Skip,
        NoticeKind::Unresolved(Escalated | Expired | WouldHaveRun)
            if is_known && alert.acknowledged.is_some() && !news::is_useless_run(notice) =>
        {
            return Verdict::Skip;
        }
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

/// Returns whether a further outage cannot rely on the alert in PagerDuty, which ignores the trigger if
/// that is still open.
fn triggers_again(alert: &Alert, notice: &Notice) -> bool {
    alert.detail.was_split
        && notice.is_page()
        && members::causes(alert).next().is_some()
        && members::open(alert, notice).is_none()
}

pub(super) fn is_within_window(a: Timestamp, b: Timestamp) -> bool {
    a.since(b).max(b.since(a)) < GROUP_WINDOW
}

fn has_same_incident(alert: &Alert, notice: &Notice) -> bool {
    let host = alert.hosts.get(&notice.host);
    host.is_some_and(|host| host.incident == notice.incident)
}

fn has_incident(alert: &Alert, notice: &Notice) -> bool {
    let is_named = alert
        .detail
        .root
        .iter()
        .any(|root| root.incident == notice.incident);
    let is_member = alert.detail.members.iter().any(|member| {
        members::is_subject(member, notice) && !(member.is_dependent && notice.kind.opens())
    });
    notice.incident.is_some() && (is_named || is_member || has_same_incident(alert, notice))
}

fn is_repeated(alert: &Alert, notice: &Notice) -> bool {
    alert.hosts.get(&notice.host).is_some_and(|host| {
        // A known request is reported again with more harm or a higher urgency.
        let detail = &notice.detail;
        let is_news = detail.is_worse
            || detail.urgency > alert.urgency()
            || (notice.has_detail() && !host.is_open);
        let last = host.last_approval.as_ref().filter(|_| !is_news);
        host.last_notice == notice.id
            || matches!(&notice.kind, NoticeKind::Approval { id, .. } if last == Some(id))
    })
}

pub(super) fn new(notice: &Notice) -> Alert {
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
        detail: AlertDetail::default(),
    }
}

pub(super) fn add_host(alert: &mut Alert, notice: &Notice) {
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
        detail: HostDetail::default(),
    });
    let is_dependent = match notice.kind.opens() {
        true => notice.detail.root.is_some(),
        false => {
            (alert.detail.members.iter()).any(|m| m.is_dependent && members::is_subject(m, notice))
        }
    };
    if !is_dependent && (notice.kind.opens() || !host.is_open) {
        host.incident.clone_from(&notice.incident);
    }
    host.is_open |= notice.kind.opens();
    host.last_notice = notice.id;
    if let NoticeKind::Approval { id, .. } = &notice.kind {
        host.last_approval = Some(id.clone());
    }
}

pub(super) fn remember(alert: &mut Alert, sent: Sent) {
    let is_other = |old: &Sent| old.receiver != sent.receiver || old.outcome != sent.outcome;
    alert.sent.retain(is_other);
    if alert.sent.len() < MAX_SENT {
        alert.sent.push(sent);
    }
}

pub(super) fn message(alert: &Alert, notice: &Notice, receiver: &Receiver) -> Message {
    Message {
        seq: 0,
        receiver: receiver.clone(),
        alert: alert.id.clone(),
        notice: Notice {
            key: alert.key.clone(),
            receivers: vec![],
            detail: Detail {
                is_worse: false,
                delivery: Delivery::default(),
                ..notice.detail.clone()
            },
            ..notice.clone()
        },
        other_hosts: BTreeSet::new(),
        host_count: 1,
        is_first_page: false,
        overdue_since: None,
    }
}
