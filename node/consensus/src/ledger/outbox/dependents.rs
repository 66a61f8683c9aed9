//! Joins the incidents of dependents to the alert of their cause, and takes them out again.
//!
//! A dependent is sent only to receivers that the alert has not reached. So one cause is one page,
//! and neither a silence nor a route of the cause hides the dependent.

use super::grouping::{add_host, message, new};
use super::{Outbox, members, news, rises};
use hale_model::notify::{Alert, AlertRoot, Notice, NoticeKind, Receiver};
use hale_model::{OutcomeStatus, Urgency};

impl Outbox {
    /// Returns the open alert of a cause, which may itself be a dependent.
    pub fn alert_for(&self, root: &AlertRoot) -> Option<&Alert> {
        let open = || self.alerts().filter(|alert| alert.is_open());
        let holds = |alert: &&Alert| {
            let named = alert.detail.root.iter().map(|root| &root.incident);
            let members = alert.detail.members.iter().filter(|m| m.is_open());
            let mut incidents = members.map(|m| &m.incident).chain(named);
            root.incident.is_some() && incidents.any(|incident| *incident == root.incident)
        };
        let holder = open().filter(holds).max_by_key(|alert| alert.urgency());
        holder.or_else(|| open().find(|alert| alert.key == root.key))
    }

    /// Takes an opening notice's incident out of the alerts that no longer explain it. It stays in
    /// one that is more urgent than what would replace it, so that no page ends during its outage.
    pub(super) fn regroup(&mut self, notice: &mut Notice) {
        let target = (notice.detail.root.as_ref()).and_then(|root| self.alert_for(root));
        let mut urgency = target.map_or(Urgency::None, Alert::urgency);
        if !notice.detail.is_quiet {
            urgency = urgency.max(notice.urgency());
        }
        let former = self.alerts().filter(|alert| {
            target.is_none_or(|target| target.id != alert.id)
                && members::open(alert, notice).is_some_and(|member| member.is_dependent)
        });
        for mut alert in former.cloned().collect::<Vec<_>>() {
            if alert.urgency() > urgency {
                notice.detail.root = notice.detail.root.take().or(alert.detail.root);
                continue;
            }
            members::end(&mut alert, notice.at, |m| members::is_subject(m, notice));
            if alert.is_open() {
                self.put_alert(alert);
                continue;
            }
            let text = format!("Another alert covers what still fails: {}", notice.title);
            match alert.detail.closing.take() {
                Some(mut closing) => {
                    closing.details = text;
                    self.conclude(alert, *closing, notice.at);
                }
                None => self.resolve(alert, text, notice.at),
            }
        }
    }

    /// Adds a dependent's opening notice to the alert of its cause, which it opens if necessary.
    pub(super) fn join(&mut self, notice: &Notice, root: &AlertRoot) {
        let mut alert = self.alert_for(root).cloned().unwrap_or_else(|| Alert {
            key: root.key.clone(),
            title: root.title.clone(),
            service: root.service.clone(),
            ..new(notice)
        });
        if alert
            .hosts
            .get(&notice.host)
            .is_some_and(|host| host.last_notice == notice.id)
        {
            return;
        }
        rises::upgrade(&mut alert);
        alert.detail.root.get_or_insert_with(|| root.clone());
        let rise = rises::of(&alert, notice);
        let is_news = news::name_dependent(&mut alert, notice);
        let about_cause = about_cause(notice, &alert);
        for receiver in notice.receivers.iter().filter(|_| !notice.detail.is_quiet) {
            let is_new = !alert.paged().contains(receiver);
            if is_new || rises::wakes(&alert, notice, rise.as_ref(), receiver) {
                self.wake(&mut alert, &about_cause, rise.as_ref(), receiver);
            } else if is_news && news::goes_to(notice, receiver)
                || needs_own_message(&alert, notice, receiver)
            {
                let mut own = message(&alert, notice, receiver);
                own.notice.detail.urgency = Urgency::Notice;
                self.send(&mut alert, own);
            }
        }
        if notice.detail.is_due {
            self.hasten(&alert.id);
        }
        add_host(&mut alert, notice);
        if !notice.detail.is_quiet {
            rises::record(&mut alert, &about_cause, rise);
        }
        members::record(&mut alert, notice);
        self.put_alert(alert);
    }
}

/// Returns the name under which an alert remembers a message. A dependent's does not stand for the
/// same outcome of the cause.
pub(super) fn topic(notice: &Notice) -> String {
    let prefix = notice.detail.root.as_ref().map_or("", |_| "dependent ");
    format!("{prefix}{}", notice.kind.outcome())
}

/// Returns whether a dependent reports a request or a failed run, which the cause does not imply.
fn needs_own_message(alert: &Alert, notice: &Notice, receiver: &Receiver) -> bool {
    use OutcomeStatus::{Abandoned, Failed, RolledBack};
    let is_own = matches!(
        notice.kind,
        NoticeKind::Approval { .. } | NoticeKind::Unresolved(Abandoned | Failed | RolledBack)
    );
    let is_sent =
        (alert.sent.iter()).any(|s| s.receiver == *receiver && s.outcome == topic(notice));
    is_own && !receiver.is_pager() && (receiver.has_threads() || !is_sent)
}

/// Returns a dependent's notice under the headline of its cause.
pub(super) fn about_cause(notice: &Notice, alert: &Alert) -> Notice {
    let mut notice = notice.clone();
    notice.title.clone_from(&alert.title);
    notice.detail.root.clone_from(&alert.detail.root);
    if let Some(briefing) = &mut notice.detail.briefing {
        briefing.headline.clone_from(&alert.title);
    }
    notice
}
