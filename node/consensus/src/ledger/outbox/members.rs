//! Keeps the list of an alert's incidents. An alert from older ledger rules has none.

use super::{MAX_ALERT_HOSTS, Outbox};
use hale_model::human::truncate;
use hale_model::notify::{Alert, Member, Notice};
use hale_model::{IncidentId, Timestamp};
use std::collections::BTreeSet;

/// The maximum number of incidents in one alert.
const MAX_MEMBERS: usize = MAX_ALERT_HOSTS;
/// Above this number of incidents in all alerts, the oldest resolved alerts are removed.
const MAX_TOTAL_MEMBERS: usize = 16_384;
const MAX_TITLE_BYTES: usize = 200;

impl Outbox {
    /// Returns an alert by its ID, or the one that currently holds an incident.
    pub fn lookup(&self, id: &str) -> Option<&Alert> {
        let by_alias = || {
            self.alerts()
                .find(|alert| alert.detail.aliases.contains(id))
        };
        let by_incident = || self.alert_of(&id.parse().ok()?);
        self.alert(id).or_else(by_alias).or_else(by_incident)
    }

    /// Returns the alert that holds an incident, or that held it last.
    pub fn alert_of(&self, incident: &IncidentId) -> Option<&Alert> {
        let held = self
            .alerts()
            .filter(|a| a.is_announced())
            .filter_map(|alert| {
                let members = alert.members();
                let member = members
                    .iter()
                    .find(|m| m.incident.as_ref() == Some(incident))?;
                Some(((member.is_open(), member.joined_at), alert))
            });
        held.max_by_key(|(order, _)| *order).map(|(_, alert)| alert)
    }

    pub(super) fn limit_members(&mut self) {
        while self.alerts().map(|a| a.detail.members.len()).sum::<usize>() > MAX_TOTAL_MEMBERS {
            let oldest = self
                .alerts()
                .filter(|a| !a.is_open())
                .min_by_key(|a| a.updated_at);
            let Some(id) = oldest.map(|alert| alert.id.clone()) else {
                return;
            };
            self.remove_alert(&id);
        }
    }
}

/// Returns whether a notice is about a member.
pub(super) fn is_subject(member: &Member, notice: &Notice) -> bool {
    member.host == notice.host
        && match (&member.incident, &notice.incident) {
            (Some(known), Some(reported)) => known == reported,
            _ => member.key == notice.key && member.service == notice.service,
        }
}

/// Returns the member that a notice is about, if it has not ended.
pub(super) fn open<'a>(alert: &'a Alert, notice: &Notice) -> Option<&'a Member> {
    (alert.detail.members.iter()).find(|m| m.is_open() && is_subject(m, notice))
}

/// Returns the members that are not dependents.
pub(super) fn causes(alert: &Alert) -> impl Iterator<Item = &Member> {
    alert.detail.members.iter().filter(|m| !m.is_dependent)
}

/// Returns whether the cause has been reported and has ended.
pub(super) fn has_cause_ended(alert: &Alert) -> bool {
    causes(alert).next().is_some() && !causes(alert).any(Member::is_open)
}

/// Records a notice's incident. One that has needed no person is recorded as ended.
pub(super) fn record(alert: &mut Alert, notice: &Notice) {
    let members = &alert.detail.members;
    let is_known = members.iter().any(|m| is_subject(m, notice));
    if (!notice.has_detail() && members.is_empty()) || (is_known && !notice.kind.opens()) {
        return;
    }
    let member = Member {
        host: notice.host.clone(),
        service: notice.service.clone(),
        incident: notice.incident.clone(),
        key: notice.key.clone(),
        title: truncate(&notice.title, MAX_TITLE_BYTES),
        is_dependent: notice.detail.root.is_some(),
        is_quiet: notice.detail.is_quiet,
        joined_at: notice.at,
        ended_at: (!notice.kind.opens()).then_some(notice.at),
    };
    put(alert, member);
    update_hosts(alert);
}

/// Adds or updates a member. It replaces an earlier incident of the same fault, whose host reports
/// only the recovery of the latest one.
pub(super) fn put(alert: &mut Alert, mut new: Member) {
    let members = &mut alert.detail.members;
    let is_same_service = |m: &Member| m.host == new.host && m.service == new.service;
    let index = members
        .iter()
        .position(|m| is_same_service(m) && m.incident == new.incident);
    for old in members.iter_mut().filter(|m| is_same_service(m)) {
        if new.is_open() && old.key == new.key {
            old.ended_at.get_or_insert(new.joined_at);
        }
    }
    if let Some(old) = index.and_then(|index| members.get_mut(index)) {
        new.joined_at = old.joined_at;
        new.is_quiet &= old.is_quiet;
        // In a cycle, the cause is also a dependent.
        new.is_dependent &= old.is_dependent;
        *old = new;
        return;
    }
    if members.len() >= MAX_MEMBERS {
        members.retain(Member::is_open);
    }
    // Dependents leave room for the cause.
    if members.len() + usize::from(new.is_dependent) < MAX_MEMBERS {
        members.push(new);
    }
}

/// Ends the selected members.
pub(super) fn end(alert: &mut Alert, at: Timestamp, is_selected: impl Fn(&Member) -> bool) {
    for member in alert.detail.members.iter_mut().filter(|m| is_selected(m)) {
        member.ended_at.get_or_insert(at);
    }
    update_hosts(alert);
}

/// Marks a host as open while any of its members is.
pub(super) fn update_hosts(alert: &mut Alert) {
    let members = &alert.detail.members;
    if members.is_empty() {
        return;
    }
    let open = BTreeSet::from_iter(members.iter().filter(|m| m.is_open()).map(|m| &m.host));
    for (host, state) in &mut alert.hosts {
        state.is_open = open.contains(host);
    }
}
