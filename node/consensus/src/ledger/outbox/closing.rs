//! Acknowledges and resolves alerts, at the receivers at which they were opened.

use super::dependents::about_cause;
use super::grouping::{message, new};
use super::{MAX_NAMED_HOSTS, Outbox, members, rises};
use hale_model::notify::{
    Acknowledgment, Alert, AlertDetail, Delivery, Detail, Member, Message, Notice, NoticeKind,
    Receiver,
};
use hale_model::{Digest, HostName, Severity, Timestamp, Urgency};
use std::collections::{BTreeMap, BTreeSet};

impl Outbox {
    /// Acknowledges an alert, and notifies the receivers that were paged.
    pub(crate) fn acknowledge(&mut self, mut alert: Alert, by: Acknowledgment, text: String) {
        if let Some(update) = self.update(&alert, NoticeKind::Acknowledged, text, by.at) {
            self.announce(&alert, update);
        }
        alert.acknowledged = Some(by);
        self.put_alert(alert);
    }

    /// Resolves an alert on all of its hosts.
    pub(crate) fn resolve(&mut self, mut alert: Alert, text: String, at: Timestamp) {
        alert.hosts.values_mut().for_each(|h| h.is_open = false);
        members::end(&mut alert, at, |_| true);
        alert.detail.closing = None;
        alert.updated_at = at;
        if let Some(update) = self.update(&alert, NoticeKind::Recovered, text, at) {
            self.announce(&alert, update);
        }
        self.put_alert(alert);
    }

    /// Stops waiting for the recovery of a host that has left the cluster.
    pub(crate) fn forget_host(&mut self, host: &HostName) {
        self.take_withheld_if(|notice| notice.host == *host);
        let affected = self.alerts().filter(|a| a.open_hosts().any(|h| h == host));
        for alert in affected.cloned().collect::<Vec<_>>() {
            if let Some(alert) = self.close_host(alert, host) {
                let at = alert.updated_at;
                self.resolve(alert, format!("{host} was removed from the cluster."), at);
            }
        }
    }

    /// Records a host's recovery. Returns the receivers that learn of it with the resolution.
    pub(super) fn recover(&mut self, notice: &Notice) -> BTreeSet<Receiver> {
        // The host may already have a later incident with the same key.
        let is_about = |key: &str, incident: &Option<_>| match (incident, &notice.incident) {
            (Some(open), Some(recovered)) => open == recovered,
            _ => key == notice.key,
        };
        self.take_withheld_if(|n| n.host == notice.host && is_about(&n.key, &n.incident));
        let affected = self.alerts().filter(|alert| {
            let host = alert.hosts.get(&notice.host);
            match alert.detail.members.is_empty() {
                true => {
                    host.is_some_and(|host| host.is_open && is_about(&alert.key, &host.incident))
                }
                false => members::open(alert, notice).is_some(),
            }
        });
        let mut informed = BTreeSet::new();
        for mut alert in affected.cloned().collect::<Vec<_>>() {
            if notice.has_detail() || !alert.detail.members.is_empty() {
                rises::upgrade(&mut alert);
                informed.extend(self.end_member(alert, notice));
            } else if let Some(alert) = self.close_host(alert, &notice.host) {
                self.resolve(alert, notice.text.clone(), notice.at);
            }
        }
        informed
    }

    /// Ends one incident. The closing message describes the cause, and waits for the last member.
    fn end_member(&mut self, mut alert: Alert, notice: &Notice) -> BTreeSet<Receiver> {
        rises::add_pager_keys(&mut alert, &notice.detail.delivery.pager_keys);
        let is_cause = members::open(&alert, notice).is_some_and(|m| !m.is_dependent);
        members::end(&mut alert, notice.at, |m| members::is_subject(m, notice));
        self.split_off_warnings(&mut alert, notice);
        let is_held = is_cause && !(notice.detail.delivery.every_anomaly && alert.is_open());
        if is_held && (notice.kind != NoticeKind::Recovered || alert.detail.closing.is_none()) {
            alert.detail.closing = Some(Box::new(notice.clone()));
        }
        if is_cause && members::has_cause_ended(&alert) {
            note_end(&mut alert, notice);
        }
        let is_last_word = !alert.is_open() && alert.detail.closing.is_none();
        let informed = match is_held || is_last_word {
            true => alert.paged(),
            false => BTreeSet::new(),
        };
        if alert.is_open() {
            self.put_alert(alert);
            return informed;
        }
        let closing = alert.detail.closing.take();
        let mut closing = closing.map_or_else(|| about_cause(notice, &alert), |held| *held);
        closing.id = notice.id;
        self.conclude(alert, closing, notice.at);
        informed
    }

    /// Moves the open members to a new alert if none of them has paged. A warning that several hosts
    /// share can last for days, and must neither keep a page open nor absorb the next one.
    fn split_off_warnings(&mut self, alert: &mut Alert, notice: &Notice) {
        let is_warning = |member: &Member| {
            let host = alert.hosts.get(&member.host);
            !member.is_dependent && host.is_some_and(|host| !host.detail.has_paged)
        };
        let open = || alert.detail.members.iter().filter(|m| m.is_open());
        let is_page = alert.detail.urgency == Urgency::Page;
        let Some(first) = open().next().filter(|_| is_page && open().all(is_warning)) else {
            return;
        };
        let mut rest = Alert {
            key: alert.key.clone(),
            title: first.title.clone(),
            severity: Severity::Warning,
            opened_at: first.joined_at,
            detail: AlertDetail {
                urgency: Urgency::Notice,
                lead: first.incident.clone(),
                members: open().cloned().collect(),
                ..AlertDetail::default()
            },
            ..new(notice)
        };
        alert.detail.members.retain(|member| !member.is_open());
        let hosts = std::mem::take(&mut alert.hosts).into_iter();
        (rest.hosts, alert.hosts) = hosts.partition(|(_, host)| host.is_open);
        self.put_alert(rest);
    }

    /// Sends the closing message of an alert whose members have all ended.
    pub(super) fn conclude(&mut self, mut alert: Alert, closing: Notice, at: Timestamp) {
        alert.updated_at = at;
        let resolution = Notice {
            id: Digest::of_parts(&[closing.id.as_bytes(), alert.key.as_bytes()]),
            severity: alert.severity,
            at,
            ..closing
        };
        self.announce(&alert, resolution);
        self.put_alert(alert);
    }

    /// Returns the alert if the host was its last open one, and otherwise stores it.
    fn close_host(&mut self, mut alert: Alert, host: &HostName) -> Option<Alert> {
        if let Some(state) = alert.hosts.get_mut(host) {
            state.is_open = false;
        }
        let at = alert.updated_at;
        members::end(&mut alert, at, |member| member.host == *host);
        if !alert.is_open() {
            return Some(alert);
        }
        self.put_alert(alert);
        None
    }

    /// Returns a notice about a whole alert.
    fn update(
        &self,
        alert: &Alert,
        kind: NoticeKind,
        text: String,
        at: Timestamp,
    ) -> Option<Notice> {
        let (host, incident) = match alert.detail.members.iter().min_by_key(|m| m.is_dependent) {
            Some(member) => (&member.host, &member.incident),
            None => (alert.hosts.first_key_value()).map(|(host, state)| (host, &state.incident))?,
        };
        let position = self.counters.queued.to_be_bytes();
        Some(Notice {
            id: Digest::of_parts(&[alert.id.as_bytes(), &position]),
            kind,
            key: alert.key.clone(),
            at,
            severity: alert.severity,
            host: host.clone(),
            environment: alert.environment.clone(),
            service: alert.service.clone(),
            tags: BTreeMap::new(),
            incident: incident.clone(),
            title: alert.title.clone(),
            text,
            details: String::new(),
            next: String::new(),
            receivers: vec![],
            detail: Detail::default(),
        })
    }

    /// Queues an update for the receivers that were paged. It is as urgent as the alert.
    fn announce(&mut self, alert: &Alert, mut notice: Notice) {
        notice.detail.urgency = alert.detail.urgency;
        // The hosts of a message are those with its fault, which dependents do not have.
        let causes = BTreeSet::from_iter(members::causes(alert).map(|member| &member.host));
        let others = alert.hosts.keys().filter(|host| {
            **host != notice.host && (alert.detail.members.is_empty() || causes.contains(*host))
        });
        for receiver in alert.paged() {
            let mut update = Message {
                other_hosts: others.clone().take(MAX_NAMED_HOSTS).cloned().collect(),
                host_count: others.clone().count() as u32 + 1,
                ..message(alert, &notice, &receiver)
            };
            update.notice.detail.delivery = Delivery {
                pager_keys: alert.detail.pager_keys.clone(),
                ..Delivery::default()
            };
            self.push_message(update);
        }
    }
}

/// Says in an alert's briefing how its cause ended. The cause and the changes stay.
fn note_end(alert: &mut Alert, notice: &Notice) {
    if let Some((briefing, end)) = alert
        .detail
        .briefing
        .as_mut()
        .zip(notice.detail.briefing.as_ref())
    {
        if alert.detail.lead == notice.incident {
            briefing.headline.clone_from(&end.headline);
        }
        briefing.action.clone_from(&end.action);
        briefing.is_over = end.is_over;
    }
}
