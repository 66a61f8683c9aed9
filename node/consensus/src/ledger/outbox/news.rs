//! Decides what a notice adds to an alert that has been announced: a cause, a target, a fix or the
//! loss of the last healthy host. A notice without [`News`] adds none of these.

use super::grouping::is_within_window;
use super::{MAX_SENT, Outbox, members, rises};
use hale_model::notify::{Alert, News, Notice, NoticeKind, Receiver};
use hale_model::planted::{self, Mistake};
use hale_model::{Digest, Urgency};
use std::collections::BTreeSet;
use std::time::Duration;

/// A host that began to fail this long after the page did not fail together with the others.
const LATE_HOST_DELAY: Duration = Duration::from_secs(20);
/// Starts the name of a dependent service among the causes that an alert has named.
const DEPENDENT: &str = "dependent ";

impl Outbox {
    /// Returns whether a page would wake no receiver, or a fix would get no message of its own.
    pub fn would_group(&self, notice: &Notice) -> bool {
        let mut notice = notice.clone();
        self.mark_total(&mut notice);
        self.find(&notice).is_some_and(|alert| match notice.kind {
            NoticeKind::Fixed { .. } => {
                alert.open_hosts().any(|host| *host != notice.host)
                    || alert.sent.iter().any(|sent| {
                        sent.outcome == notice.kind.outcome()
                            && sent.host != notice.host
                            && is_within_window(sent.at, notice.at)
                    })
            }
            _ => {
                let rise = rises::of(alert, &notice);
                notice.is_page()
                    && alert.is_open()
                    && !notice
                        .receivers
                        .iter()
                        .any(|to| rises::wakes(alert, &notice, rise.as_ref(), to))
            }
        })
    }

    /// Marks the page of the last host on which a service worked.
    pub(super) fn mark_total(&self, notice: &mut Notice) {
        let is_page = notice.is_page();
        let Some(news) = notice
            .detail
            .news
            .as_mut()
            .filter(|news| is_page && news.replicas > 1)
        else {
            return;
        };
        let pages = self
            .alerts()
            .filter(|alert| alert.urgency() == Urgency::Page);
        let failing = pages
            .flat_map(|alert| &alert.detail.members)
            .filter(|m| m.is_open() && m.service == notice.service);
        let mut hosts = BTreeSet::from_iter(failing.map(|member| &member.host));
        news.is_total = hosts.insert(&notice.host) && hosts.len() == news.replicas;
        if let Some(briefing) = notice.detail.briefing.as_mut().filter(|_| news.is_total) {
            briefing.affects.insert(
                0,
                format!(
                    "all {} hosts of this service; no healthy one is left",
                    news.replicas
                ),
            );
            notice.text = briefing.text();
        }
    }
}

fn of(notice: &Notice) -> Option<&News> {
    notice
        .detail
        .news
        .as_ref()
        .filter(|_| notice.kind.opens() || notice.kind == NoticeKind::Update)
}

/// Returns a notice's cause, if no message of the alert has named it.
pub(super) fn cause<'a>(alert: &Alert, notice: &'a Notice) -> Option<&'a str> {
    let (causes, named) = (&of(notice)?.causes, &alert.detail.named);
    let is_new =
        named.is_disjoint(causes) && named.len() < MAX_SENT && !planted::is(Mistake::CauseGrouped);
    causes.first().filter(|_| is_new).map(String::as_str)
}

pub(super) fn failure(notice: &Notice) -> Option<Digest> {
    of(notice)?.failure
}

/// Returns whether a notice only adds a run that has failed like the one in the latest page. The
/// person on call then no longer relies on that fix.
pub(super) fn repeats_failure(alert: &Alert, notice: &Notice) -> bool {
    of(notice).is_some_and(|news| news.is_only_failure && news.failure.is_some())
        && failure(notice) == alert.detail.paged_failure
        && cause(alert, notice).is_none()
}

/// Returns whether a notice says that a run has not helped, which also an acknowledged alert reports.
pub(super) fn is_useless_run(notice: &Notice) -> bool {
    of(notice).is_some_and(|news| news.is_only_failure && news.joins_recent_page)
}

/// Names the news for which a further host pages again.
pub(super) fn harm<'a>(alert: &Alert, notice: &'a Notice) -> Option<&'a str> {
    let news = of(notice)?;
    let has_cause = alert
        .detail
        .named
        .iter()
        .any(|name| !name.starts_with(DEPENDENT));
    let paged_at = rises::paged_at(alert);
    let is_last = news.is_total && news.began_at.since(paged_at) >= LATE_HOST_DELAY;
    cause(alert, notice)
        .filter(|_| has_cause)
        .or(is_last.then_some("total"))
}

/// Returns whether a receiver gets the news that does not page. PagerDuty shows it only in the log
/// of an alert, so it gets that only if no other receiver does.
pub(super) fn goes_to(notice: &Notice, receiver: &Receiver) -> bool {
    !receiver.is_pager() || notice.receivers.iter().all(Receiver::is_pager)
}

/// Returns whether a page is the first about its host.
pub(super) fn is_target(alert: &Alert, notice: &Notice) -> bool {
    let is_known = alert
        .hosts
        .get(&notice.host)
        .is_some_and(|host| host.detail.has_paged)
        && members::open(alert, notice).is_some();
    of(notice).is_some() && notice.is_page() && !is_known && !planted::is(Mistake::TargetGrouped)
}

/// Returns whether a notice is the first that offers a receiver a fix.
pub(super) fn is_offer(alert: &Alert, notice: &Notice, to: &Receiver) -> bool {
    of(notice).is_some()
        && matches!(notice.kind, NoticeKind::Approval { .. })
        && !alert
            .sent
            .iter()
            .any(|sent| sent.receiver == *to && sent.outcome == notice.kind.outcome())
}

/// Returns whether a queued message can stand for another host's notice.
pub(super) fn covers(queued: &Notice, notice: &Notice) -> bool {
    of(queued)
        .zip(of(notice))
        .is_none_or(|(old, new)| new.causes.is_empty() || !old.causes.is_disjoint(&new.causes))
}

/// Returns true once for each dependent service that the page did not list, or that may have a
/// cause of its own.
pub(super) fn name_dependent(alert: &mut Alert, notice: &Notice) -> bool {
    let Some((news, service)) = of(notice)
        .zip(notice.service.as_ref())
        .filter(|_| !notice.detail.is_quiet)
    else {
        return false;
    };
    let paged_at = alert
        .sent
        .iter()
        .filter(|sent| sent.is_page)
        .map(|sent| sent.at)
        .min();
    let was_listed = alert
        .detail
        .members
        .iter()
        .any(|m| m.service == notice.service && Some(m.joined_at) < paged_at);
    let named = &mut alert.detail.named;
    (!was_listed || news.is_link_guessed && !news.causes.is_empty())
        && named.len() < MAX_SENT
        && named.insert(format!("{DEPENDENT}{service}"))
}

pub(super) fn record(alert: &mut Alert, notice: &Notice) {
    let causes = of(notice)
        .into_iter()
        .flat_map(|news| &news.causes)
        .filter(|id| id.len() == rises::ID_BYTES);
    rises::extend(&mut alert.detail.named, causes, MAX_SENT);
}
