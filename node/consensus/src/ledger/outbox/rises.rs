//! Decides whether a notice makes its alert worse. Each rise notifies once, however many hosts
//! report it. Notices without a detail change nothing here.

use super::grouping::is_within_window;
use super::{GROUP_WINDOW, MAX_RISES, MAX_SENT, members};
use hale_model::notify::{Alert, AlertHost, Notice, NoticeKind, Receiver, Rise};
use hale_model::{Digest, Timestamp, Urgency};
use std::collections::BTreeSet;
use std::time::Duration;

/// The length of a rise's ID.
pub(super) const ID_BYTES: usize = 8;
/// Before ledger rules 26, a dependent that fails this long after its cause is more harm.
const LATE_DEPENDENT_DELAY: Duration = Duration::from_secs(300);
/// The same once the alert is acknowledged.
const ACKNOWLEDGED_DEPENDENT_DELAY: Duration = Duration::from_secs(90);
/// A host that is reported dead this long after a page did not die together with the others.
const LATE_ROOT_DELAY: Duration = Duration::from_secs(5);

/// Returns the rise that a notice starts or joins, if it reports one.
pub(super) fn of(alert: &Alert, notice: &Notice) -> Option<Rise> {
    let urgency = notice.detail.urgency.as_str();
    let harm = Digest::of_parts(&[urgency.as_bytes(), harm(alert, notice)?.as_bytes()]).short();
    let latest = alert.detail.rises.iter().rfind(|rise| rise.harm == harm);
    let host = alert.hosts.get(&notice.host);
    let is_joined = |rise: &&Rise| {
        alert.acknowledged.is_none()
            && is_within_window(rise.at, notice.at)
            && host.is_none_or(|host| !host.detail.rises.contains(&rise.id))
    };
    let previous = latest.map_or("", |rise| rise.id.as_str());
    Some(latest.filter(is_joined).cloned().unwrap_or_else(|| Rise {
        id: Digest::of_parts(&[harm.as_bytes(), previous.as_bytes()]).short(),
        harm,
        at: notice.at,
        receivers: BTreeSet::new(),
    }))
}

/// Names what a notice adds to the harm that is known.
fn harm<'a>(alert: &Alert, notice: &'a Notice) -> Option<&'a str> {
    if !notice.has_detail() || !notice.kind.opens() {
        return None;
    }
    if notice.detail.is_worse && !super::news::repeats_failure(alert, notice) {
        return Some(&notice.detail.harm);
    }
    if !alert.is_open() || !notice.is_page() {
        return None;
    }
    if alert.urgency() < Urgency::Page {
        return Some("urgency");
    }
    if notice.detail.root.is_some() {
        return is_late(alert, notice).then_some("dependents");
    }
    let is_first = alert.detail.woken.is_empty() || members::causes(alert).next().is_none();
    let is_recent = match joins_recent_page(notice) {
        true => is_within_window(paged_at(alert), notice.at),
        false => (alert.sent.iter()).any(|s| s.is_page && is_within_window(s.at, notice.at)),
    };
    match alert.hosts.get(&notice.host).filter(|h| h.detail.has_paged) {
        Some(_) if members::has_cause_ended(alert) => Some("relapse"),
        Some(host) if !host.is_open || host.detail.paged_incident < notice.incident => {
            Some("relapse")
        }
        None if is_first || notice.detail.delivery.every_anomaly => None,
        None if !is_recent => Some("spread"),
        None if alert.acknowledged.is_some() && !joins_recent_page(notice) => Some("spread"),
        None => super::news::harm(alert, notice),
        Some(_) => None,
    }
}

/// Returns when an alert last woke anyone.
pub(super) fn paged_at(alert: &Alert) -> Timestamp {
    (alert.detail.rises.last()).map_or(alert.opened_at, |rise| rise.at)
}

fn joins_recent_page(notice: &Notice) -> bool {
    notice.detail.news.iter().any(|news| news.joins_recent_page)
}

/// Returns whether a dependent's first page comes too late to be part of the known outage.
fn is_late(alert: &Alert, notice: &Notice) -> bool {
    let member = members::open(alert, notice);
    let joined_at = member.map_or(notice.at, |member| member.joined_at);
    let delay = match alert.acknowledged.as_ref().filter(|ack| ack.at < joined_at) {
        _ if joins_recent_page(notice) => GROUP_WINDOW,
        Some(_) => ACKNOWLEDGED_DEPENDENT_DELAY,
        None => LATE_DEPENDENT_DELAY,
    };
    let paged_at = paged_at(alert);
    member.is_none_or(|member| member.is_quiet)
        && (joined_at.since(paged_at) >= delay || has_later_root(alert, notice, paged_at))
}

/// Returns whether a dependent's root joined the alert of another host after its page. Dead hosts
/// share one alert, so that page said nothing about this outage.
fn has_later_root(alert: &Alert, notice: &Notice, paged_at: Timestamp) -> bool {
    let root = notice
        .detail
        .root
        .as_ref()
        .filter(|root| root.incident.is_none());
    root.and_then(|root| root.host.as_ref())
        .is_some_and(|host| {
            members::causes(alert).any(|m| m.host != *host && m.joined_at <= paged_at)
                && members::causes(alert)
                    .any(|m| m.host == *host && m.joined_at.since(paged_at) >= LATE_ROOT_DELAY)
        })
}

/// Returns whether a receiver must get a notice, whatever it has been sent before.
pub(super) fn wakes(alert: &Alert, notice: &Notice, rise: Option<&Rise>, to: &Receiver) -> bool {
    match rise {
        Some(rise) => !rise.receivers.contains(to),
        None => notice.has_detail() && notice.is_page() && !alert.detail.woken.contains(to),
    }
}

/// Gives an alert that was opened without a detail the one that its messages implied.
pub(super) fn upgrade(alert: &mut Alert) {
    if alert.is_open() && !alert.has_detail() {
        alert.detail.urgency = alert.urgency();
        if alert.detail.urgency == Urgency::Page {
            alert.detail.woken = alert.paged();
            alert.hosts.values_mut().for_each(mark_paged);
        }
    }
    if alert.is_open() && alert.detail.members.is_empty() {
        alert.detail.members = alert.members().into_owned();
    }
}

/// Returns the key with which a rise is triggered. At the limit, it is an earlier one.
pub(super) fn pager_key(alert: &mut Alert, rise: &Rise) -> Option<String> {
    add_pager_keys(alert, [&rise.id]);
    let keys = &alert.detail.pager_keys;
    keys.get(&rise.id).or(keys.last()).cloned()
}

pub(super) fn add_pager_keys<'a>(alert: &mut Alert, keys: impl IntoIterator<Item = &'a String>) {
    let valid = keys.into_iter().filter(|key| key.len() == ID_BYTES);
    extend(&mut alert.detail.pager_keys, valid, MAX_RISES);
}

/// Records the urgency and the rise of a notice whose messages are queued.
pub(super) fn record(alert: &mut Alert, notice: &Notice, rise: Option<Rise>) {
    if !notice.has_detail() {
        return;
    }
    describe(alert, notice);
    if !notice.kind.opens() && !alert.detail.members.is_empty() {
        return;
    }
    if notice.is_page() {
        extend(&mut alert.detail.woken, &notice.receivers, MAX_SENT);
        if let (Some(host), None) = (alert.hosts.get_mut(&notice.host), &notice.detail.root) {
            mark_paged(host);
        }
    }
    if notice.detail.urgency >= alert.detail.urgency {
        alert.detail.urgency = notice.detail.urgency;
        if rise.as_ref().is_some_and(|rise| !has(alert, &rise.id)) {
            alert.acknowledged = None;
        }
    }
    let Some(mut rise) = rise else { return };
    extend(&mut rise.receivers, &notice.receivers, MAX_SENT);
    if let Some(host) = alert.hosts.get_mut(&notice.host) {
        let known = &alert.detail.rises;
        (host.detail.rises).retain(|id| known.iter().any(|rise| rise.id == *id));
        host.detail.rises.insert(rise.id.clone());
    }
    put(alert, rise);
}

/// Takes a notice's title and briefing if they describe the cause best.
fn describe(alert: &mut Alert, notice: &Notice) {
    let is_first = members::causes(alert).next().is_none();
    let is_lead = alert.detail.lead == notice.incident && members::open(alert, notice).is_some();
    let is_best = match (&notice.detail.root, notice.kind.opens()) {
        (Some(_), _) => is_first,
        (None, true) => is_first || is_lead || notice.detail.urgency >= alert.detail.urgency,
        (None, false) => {
            alert.detail.members.is_empty() || (is_lead && notice.kind == NoticeKind::Update)
        }
    };
    if is_best {
        alert.title.clone_from(&notice.title);
        alert.detail.briefing.clone_from(&notice.detail.briefing);
        alert.detail.lead.clone_from(&notice.incident);
        alert
            .detail
            .closing
            .take_if(|closing| closing.host == notice.host);
    }
}

/// Adds what another outbox has recorded for the same fault.
pub(super) fn merge(alert: &mut Alert, other: &Alert) {
    if !other.has_detail() {
        return;
    }
    upgrade(alert);
    let rises = other.detail.rises.iter();
    let new: Vec<_> = rises.filter(|rise| !has(alert, &rise.id)).collect();
    let is_worse = (other.detail.urgency, !new.is_empty()) > (alert.detail.urgency, false);
    let has_cause = |alert: &Alert| members::causes(alert).next().is_some();
    if (has_cause(other), is_worse) > (has_cause(alert), false) {
        alert.title.clone_from(&other.title);
        alert.detail.briefing.clone_from(&other.detail.briefing);
        alert.detail.lead.clone_from(&other.detail.lead);
    }
    if is_worse {
        (alert.detail.urgency, alert.acknowledged) = (other.detail.urgency, None);
        alert.detail.paged_failure = other.detail.paged_failure;
    }
    alert.detail.root = alert
        .detail
        .root
        .take()
        .or_else(|| other.detail.root.clone());
    if other.id != alert.id && other.id.len() == alert.id.len() {
        extend(&mut alert.detail.aliases, [&other.id], MAX_SENT);
    }
    for rise in new {
        put(alert, rise.clone());
    }
    extend(&mut alert.detail.woken, &other.detail.woken, MAX_SENT);
    extend(&mut alert.detail.named, &other.detail.named, MAX_SENT);
    add_pager_keys(alert, &other.detail.pager_keys);
}

fn mark_paged(host: &mut AlertHost) {
    host.detail.has_paged = true;
    host.detail.paged_incident = host.detail.paged_incident.take().max(host.incident.clone());
}

fn has(alert: &Alert, id: &str) -> bool {
    alert.detail.rises.iter().any(|rise| rise.id == id)
}

fn put(alert: &mut Alert, rise: Rise) {
    let rises = &mut alert.detail.rises;
    rises.retain(|known| known.id != rise.id);
    if rises.len() >= MAX_RISES {
        rises.remove(0);
    }
    rises.push(rise);
}

pub(super) fn extend<'a, T: Ord + Clone + 'a>(
    set: &mut BTreeSet<T>,
    items: impl IntoIterator<Item = &'a T>,
    limit: usize,
) {
    for item in items {
        if set.len() < limit {
            set.insert(item.clone());
        }
    }
}
