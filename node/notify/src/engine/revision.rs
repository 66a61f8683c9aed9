//! Turns a notice into an update of the page that its alert has sent.
//!
//! The update keeps the urgency `page` and goes to the receivers of that page, whatever the routes
//! say. It is not marked as worse, so it gets no new key in PagerDuty and wakes no one again.

use hale_consensus::ledger::outbox::Outbox;
use hale_model::notify::{Notice, NoticeKind};
use hale_model::{OutcomeStatus, Urgency};

/// Returns the update for a routed notice, or the plain notice if there is no page to update.
pub(super) fn of(mut notice: Notice, outbox: &Outbox) -> Notice {
    if let Some(update) = update(&notice, outbox) {
        return update;
    }

    // Hosts that worsen alike still share one message.
    notice.detail.harm.clear();
    notice
}

fn update(notice: &Notice, outbox: &Outbox) -> Option<Notice> {
    let alert = outbox.alert_of(notice.incident.as_ref()?)?;
    if alert.detail.woken.is_empty() {
        return None;
    }

    let mut update = notice.clone();
    update.receivers = Vec::from_iter(alert.detail.woken.iter().cloned());
    if update.kind == NoticeKind::Update {
        update.kind = NoticeKind::Unresolved(OutcomeStatus::Escalated);
    } else if notice
        .receivers
        .iter()
        .any(|to| !update.receivers.contains(to))
    {
        // A request or an outcome must also reach the receivers that only its route names.
        return None;
    }

    update.detail.urgency = Urgency::Page;
    update.detail.is_worse = false;
    // Otherwise the outbox would lower it to a notice, and keep it from PagerDuty.
    update.detail.delivery.every_anomaly = true;
    outbox.would_group(&update).then_some(update)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notifiers::tests::notice;
    use hale_model::Digest;
    use hale_model::notify::{Delivered, Detail, Message, News, Receiver};

    const FAILED: NoticeKind = NoticeKind::Unresolved(OutcomeStatus::Failed);

    fn report(kind: NoticeKind, host: u32, cause: &str, receivers: &[&str]) -> Notice {
        let mut report = notice(kind, host);
        report.receivers = Vec::from_iter(receivers.iter().map(|to| Receiver((*to).into())));
        report.detail.urgency = match report.kind {
            NoticeKind::Update => Urgency::Notice,
            _ => Urgency::Page,
        };
        report.detail.news = Some(News {
            causes: [Digest::of(cause.as_bytes()).short()].into(),
            ..News::default()
        });
        report
    }

    /// Submits a notice, and delivers its messages.
    fn send(outbox: &mut Outbox, notice: Notice) -> Vec<Message> {
        outbox.submit(notice, &[]);
        let messages = Vec::from_iter(outbox.messages().cloned());
        for message in &messages {
            outbox.finish(message.seq, Delivered::Accepted(None));
        }
        messages
    }

    fn revise(outbox: &mut Outbox, mut notice: Notice) -> Vec<Message> {
        notice.detail.harm = Detail::REVISION.into();
        let update = of(notice, outbox);
        send(outbox, update)
    }

    #[test]
    fn a_later_cause_reaches_the_receivers_of_the_page_once_and_wakes_no_one() {
        let paged = ["pagerduty.oncall", "webhook.night"];
        let mut outbox = Outbox::default();
        let page = send(&mut outbox, report(NoticeKind::Raised, 1, "errors", &paged));
        send(&mut outbox, report(NoticeKind::Raised, 2, "errors", &paged));

        let cause = |host| report(NoticeKind::Update, host, "a plugin", &["slack.chat"]);
        let updates = revise(&mut outbox, cause(1));
        let receivers = Vec::from_iter(updates.iter().map(|m| m.receiver.name()));
        assert_eq!(receivers, paged);
        for update in &updates {
            let detail = &update.notice.detail;
            assert_eq!(update.alert, page[0].alert);
            assert!(update.notice.is_page() && !update.is_first_page && !detail.is_worse);
            assert!(detail.delivery.pager_keys.is_empty());
            assert!(crate::text::summary(update).starts_with("Page updated"));
        }
        assert_eq!(revise(&mut outbox, cause(2)), []);
    }

    #[test]
    fn a_cause_without_an_open_page_stays_a_notice() {
        let cause = report(NoticeKind::Update, 1, "a plugin", &["slack.chat"]);
        let sent = revise(&mut Outbox::default(), cause);
        assert!(sent.len() == 1 && sent[0].notice.kind == NoticeKind::Update);
        assert!(!sent[0].notice.detail.is_revision());
    }

    #[test]
    fn a_useless_restart_wakes_no_one_again_even_after_an_acknowledgment() {
        let escalated = NoticeKind::Unresolved(OutcomeStatus::Escalated);
        for (is_acknowledged, kind) in [(false, FAILED), (true, FAILED), (true, escalated)] {
            let mut paged = Outbox::default();
            let pager = ["pagerduty.oncall"];
            send(&mut paged, report(NoticeKind::Raised, 1, "a hang", &pager));

            let mut alert = paged.alerts().next().unwrap().clone();
            alert.acknowledged = is_acknowledged.then(|| hale_model::notify::Acknowledgment {
                by: "ada".into(),
                at: alert.opened_at,
            });
            let mut outbox = Outbox::default();
            outbox.adopt(alert);

            let mut failure = report(kind, 1, "a hang", &pager);
            let news = failure.detail.news.as_mut().unwrap();
            (news.is_only_failure, news.joins_recent_page) = (true, true);
            failure.detail.is_worse = true;
            let sent = revise(&mut outbox, failure);
            assert_eq!(sent.len(), 1);
            let detail = &sent[0].notice.detail;
            assert!(!detail.is_worse && detail.delivery.pager_keys.is_empty());
        }
    }
}
