//! Acknowledges and resolves alerts, at the receivers at which they were opened.

use super::grouping::message;
use super::{MAX_NAMED_HOSTS, Outbox, rises};
use hale_model::notify::{
    Acknowledgment, Alert, Delivery, Detail, Message, Notice, NoticeKind, Receiver,
};
use hale_model::{Digest, HostName, Timestamp};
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

    /// Records a host's recovery. Returns the receivers that are sent the notice as a resolution.
    pub(super) fn recover(&mut self, notice: &Notice) -> BTreeSet<Receiver> {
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
        let mut informed = BTreeSet::new();
        for mut alert in affected.cloned().collect::<Vec<_>>() {
            rises::add_pager_keys(&mut alert, &notice.detail.delivery.pager_keys);
            let Some(mut alert) = self.close_host(alert, &notice.host) else {
                continue;
            };
            if !notice.has_detail() {
                self.resolve(alert, notice.text.clone(), notice.at);
                continue;
            }
            alert.detail.urgency = alert.urgency();
            alert.updated_at = notice.at;
            informed.extend(alert.paged());
            let resolution = Notice {
                id: Digest::of_parts(&[notice.id.as_bytes(), alert.key.as_bytes()]),
                severity: alert.severity,
                ..notice.clone()
            };
            self.announce(&alert, resolution);
            self.put_alert(alert);
        }
        informed
    }

    /// Returns the alert if the host was its last open one, and otherwise stores it.
    fn close_host(&mut self, mut alert: Alert, host: &HostName) -> Option<Alert> {
        if let Some(state) = alert.hosts.get_mut(host) {
            state.is_open = false;
        }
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
        let (host, state) = alert.hosts.first_key_value()?;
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
            incident: state.incident.clone(),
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
        let others = alert.hosts.keys().filter(|host| **host != notice.host);
        for receiver in alert.paged() {
            let mut update = Message {
                other_hosts: others.clone().take(MAX_NAMED_HOSTS).cloned().collect(),
                host_count: alert.hosts.len() as u32,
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
