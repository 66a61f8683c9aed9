//! Notices with an urgency.

use super::*;
use hale_model::wire;

fn page(host: u32, second: i64) -> Notice {
    let mut page = notice(NoticeKind::Raised, host, second);
    page.detail.urgency = Urgency::Page;
    page
}

fn worse(host: u32, second: i64, harm: &str) -> Notice {
    let mut worse = page(host, second);
    (worse.detail.is_worse, worse.detail.harm) = (true, harm.into());
    worse
}

fn minor(kind: NoticeKind, host: u32, second: i64) -> Notice {
    let mut minor = notice(kind, host, second);
    minor.detail.urgency = Urgency::Notice;
    minor.receivers.remove(0);
    minor
}

/// Submits and delivers a notice, and restores the outbox from its rows. Returns the further keys
/// of the pager's message, if it got one.
fn keys(outbox: &mut Outbox, notice: Notice) -> Option<BTreeSet<String>> {
    outbox.submit(notice, &[]);
    let mut restored = Outbox::default();
    for content in outbox.rows().filter_map(|row| outbox.content(&row)) {
        restored.load(wire::decode(&wire::encode(&content).unwrap()).unwrap());
    }
    assert!(restored.alerts().eq(outbox.alerts()) && restored.messages().eq(outbox.messages()));
    deliver(outbox, PAGER);
    let message = restored.messages().filter(|m| m.receiver.is_pager()).last();
    message.map(|m| m.notice.detail.delivery.pager_keys.clone())
}

#[test]
fn the_binary_encoding_of_a_notice_ends_with_its_receivers() {
    let bytes = wire::encode(&worse(0, 0, "a")).unwrap();
    assert!(bytes.ends_with(CHAT.as_bytes()));
    assert_eq!(
        wire::decode::<Notice>(&bytes).unwrap(),
        notice(NoticeKind::Raised, 0, 0)
    );
}

#[test]
fn each_harm_pages_once_for_fifty_hosts_and_recovery_resolves_every_key() {
    let mut outbox = Outbox::default();
    let mut all = |of: &dyn Fn(u32) -> Notice| -> Vec<_> {
        (0..50)
            .filter_map(|host| keys(&mut outbox, of(host)))
            .collect()
    };
    assert_eq!(all(&|host| page(host, 0)), [BTreeSet::new()]);
    assert!(
        all(&|host| Notice {
            kind: approval(host),
            ..page(host, 1)
        })
        .is_empty()
    );
    let mut further = BTreeSet::new();
    for (second, harm) in [(2, "a"), (3, "b"), (4, "a")] {
        let triggers = all(&|host| worse(host, second, harm));
        assert_eq!(triggers.len(), 1);
        further.extend(triggers.into_iter().flatten());
    }
    assert_eq!(further.len(), 3);
    assert_eq!(
        all(&|host| minor(NoticeKind::Recovered, host, 5)),
        [further]
    );
}

/// Adds a failed run to a page.
fn failed(mut page: Notice, error: &str) -> Notice {
    page.kind = NoticeKind::Unresolved(hale_model::OutcomeStatus::Escalated);
    page.detail.news = Some(News {
        failure: Some(hale_model::Digest::of(error.as_bytes())),
        is_only_failure: page.detail.is_worse,
        ..News::default()
    });
    page
}

#[test]
fn a_failed_run_pages_again_unless_the_latest_page_reported_the_same_failure() {
    let wakes = |earlier: &[Notice], change: fn(&mut News)| {
        let mut outbox = Outbox::default();
        for notice in earlier.iter().cloned().chain([page(1, 5)]) {
            keys(&mut outbox, notice);
        }
        let mut last = failed(worse(1, 60, "a"), "still fails");
        change(last.detail.news.as_mut().unwrap());
        keys(&mut outbox, last).is_some()
    };
    let same = || failed(page(0, 0), "still fails");
    assert!(wakes(&[page(0, 0)], |_| {}));
    assert!(wakes(&[failed(page(0, 0), "does not start")], |_| {}));
    // The earlier failure joined a page, or a later page said nothing of it.
    assert!(wakes(&[page(2, 0), same()], |_| {}));
    assert!(wakes(&[same(), worse(0, 1, "b")], |_| {}));
    assert!(wakes(&[same()], |news| news.is_only_failure = false));
    assert!(wakes(&[same()], |news| news.causes = ["0a1b2c3d".into()].into()));
    assert!(wakes(&[page(0, 0)], |news| news.failure = None));
    assert!(!wakes(&[same()], |_| {}));
}

#[test]
fn an_outage_triggers_again_if_another_outbox_may_have_resolved_the_key() {
    let (mut local, mut shared) = (Outbox::default(), Outbox::default());
    keys(&mut local, page(0, 0));
    keys(&mut shared, page(1, 0));
    keys(&mut shared, minor(NoticeKind::Recovered, 1, 1));
    shared.adopt(local.alerts().next().unwrap().clone());
    assert_eq!(keys(&mut shared, page(2, 2)), Some(BTreeSet::new()));
    assert_eq!(keys(&mut shared, page(3, 3)), None);
    let mut recovery = minor(NoticeKind::Recovered, 4, 4);
    recovery.detail.delivery.was_sent = true;
    keys(&mut shared, recovery);
    assert_eq!(keys(&mut shared, page(5, 5)), Some(BTreeSet::new()));
}

#[test]
fn a_relapse_pages_within_the_window_and_ends_the_acknowledgment() {
    let mut outbox = Outbox::default();
    for notice in [page(0, 0), page(1, 0), minor(NoticeKind::Recovered, 1, 1)] {
        keys(&mut outbox, notice);
    }
    let alert = outbox.alerts().next().unwrap().clone();
    let by = Acknowledgment {
        by: "ada".into(),
        at: at(2),
    };
    outbox.acknowledge(alert, by, String::new());
    assert_eq!(keys(&mut outbox, page(1, 3)).unwrap().len(), 1);
    assert!(outbox.alerts().all(|alert| alert.acknowledged.is_none()));
}

#[test]
fn a_notice_becomes_a_page_and_one_message_reports_its_fix_and_end() {
    let mut outbox = Outbox::default();
    assert_eq!(keys(&mut outbox, minor(approval(0), 0, 0)), None);
    outbox.submit(
        Notice {
            kind: approval(0),
            ..page(0, 1)
        },
        &[],
    );
    assert_eq!(outbox.messages().filter(|m| m.notice.is_page()).count(), 2);
    deliver(&mut outbox, PAGER);
    let mut fixed = minor(FIXED, 0, 2);
    fixed.detail.resolves = true;
    outbox.submit(fixed.clone(), &[]);
    outbox.submit(fixed, &[]);
    assert!(outbox.messages().all(|m| m.notice.closes()));
    assert_eq!(deliver(&mut outbox.clone(), CHAT), ["success×1"]);
    assert_eq!(deliver(&mut outbox, PAGER), ["success×1"]);
}

#[test]
fn pages_outlast_a_flood_of_notices_and_the_retry_period() {
    for silences in [vec![], vec![silence(100)]] {
        let mut outbox = Outbox::default();
        for host in 0..=1100 {
            let mut notice = match host {
                0 | 1100 => page(host, 1),
                _ => minor(ESCALATED, host, 2),
            };
            notice.key = host.to_string();
            outbox.submit(notice, &silences);
        }
        for second in [100, 200, 200 + RETRY_PERIOD.as_secs() as i64] {
            outbox.sweep(at(second), &silences);
        }
        assert_eq!(outbox.messages().count(), 4);
        assert!(outbox.messages().all(|m| m.notice.is_page()));
    }
}

#[test]
fn an_alert_that_was_left_open_does_not_hide_the_next_outage() {
    let mut outbox = Outbox::default();
    keys(&mut outbox, page(0, 0));
    let later = |notice: Notice| Notice {
        incident: Some(IncidentId::at(at(9), 0)),
        ..notice
    };
    assert_eq!(keys(&mut outbox, later(minor(ESCALATED, 0, 9))), None);
    assert_eq!(keys(&mut outbox, later(page(0, 10))).unwrap().len(), 1);
}

#[test]
fn a_warning_on_another_host_neither_keeps_a_page_open_nor_absorbs_the_next() {
    let mut outbox = Outbox::default();
    for host in 0..3 {
        assert_eq!(keys(&mut outbox, minor(ESCALATED, host, 0)), None);
    }
    for host in 0..2 {
        let second = 10 + i64::from(host) * 10;
        assert!(keys(&mut outbox, worse(host, second, "check")).is_some());
        outbox.submit(minor(NoticeKind::Recovered, host, second + 5), &[]);
        assert_eq!(deliver(&mut outbox, PAGER), ["recovered×1"]);
    }
    let open = Vec::from_iter(outbox.alerts().filter(|alert| alert.is_open()));
    assert!(matches!(open[..], [alert] if alert.urgency() == Urgency::Notice));
    assert_eq!(keys(&mut outbox, minor(NoticeKind::Recovered, 2, 60)), None);
    assert!(outbox.alerts().all(|alert| !alert.is_open()));
}

#[test]
fn a_further_host_wakes_after_an_acknowledgment_only_with_news_or_after_the_window() {
    let wakes = |second, news: News| {
        let (mut outbox, mut first, mut further) = (Outbox::default(), page(0, 0), page(1, second));
        (first.detail.news, further.detail.news) = (Some(recent_news("a")), Some(news));
        keys(&mut outbox, first);
        deliver(&mut outbox, CHAT);
        acknowledge(&mut outbox, 30);

        // An update does not prolong the time for which the page covers further hosts.
        let failed = NoticeKind::Unresolved(hale_model::OutcomeStatus::Failed);
        keys(&mut outbox, minor(failed, 0, 200));
        deliver(&mut outbox, CHAT);

        outbox.submit(further, &[]);
        Vec::from_iter(
            outbox
                .messages()
                .map(|message| message.notice.detail.is_worse),
        )
    };
    let last_host = News {
        replicas: 2,
        began_at: at(300),
        ..recent_news("a")
    };
    assert_eq!(wakes(300, recent_news("a")), [false]);
    assert_eq!(wakes(300, recent_news("b")), [true, true]);
    assert_eq!(wakes(300, last_host), [true, true]);
    assert_eq!(wakes(1000, recent_news("a")), [true, true]);
}
