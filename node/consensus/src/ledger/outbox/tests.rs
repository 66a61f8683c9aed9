//! Grouping, silences and limits of the outbox.

mod dependents;
mod urgency;

use super::*;
use hale_model::notify::{Acknowledgment, News, NoticeKind, Silence};
use hale_model::{
    ApprovalId, Digest, HostName, IncidentId, OutcomeStatus, ServiceName, Severity, Timestamp,
};
use proptest::prelude::*;

const PAGER: &str = "pagerduty.oncall";
const CHAT: &str = "slack.ops";
const ESCALATED: NoticeKind = NoticeKind::Unresolved(OutcomeStatus::Escalated);
const FIXED: NoticeKind = NoticeKind::Fixed {
    is_unattended: true,
};

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_secs(seconds)
}

/// Returns a notice about the service `shop` on a host, for a pager and a chat.
pub(crate) fn notice(kind: NoticeKind, host: u32, second: i64) -> Notice {
    Notice {
        id: Digest::of(format!("{kind:?} {host} {second}").as_bytes()),
        kind,
        key: "production/shop/health.up".into(),
        at: at(second),
        severity: Severity::Warning,
        host: HostName::new(format!("host-{host}")).unwrap(),
        environment: "production".into(),
        service: Some(ServiceName::new("shop").unwrap()),
        tags: BTreeMap::from([("role".into(), "web".into())]),
        incident: Some(IncidentId::at(at(0), host)),
        title: "shop is down".into(),
        text: String::new(),
        details: String::new(),
        next: String::new(),
        receivers: vec![Receiver(PAGER.into()), Receiver(CHAT.into())],
        detail: Default::default(),
    }
}

pub(crate) fn silence(until: i64) -> Silence {
    Silence {
        id: "sil_1".into(),
        host: None,
        service: None,
        tags: BTreeMap::from([("role".into(), "web".into())]),
        by: "ada".into(),
        reason: "migration".into(),
        started_at: at(0),
        until: at(until),
    }
}

/// Returns the news that a node of this release adds to a page.
fn recent_news(cause: &str) -> News {
    News {
        causes: [hale_model::Digest::of(cause.as_bytes()).short()].into(),
        joins_recent_page: true,
        ..News::default()
    }
}

fn acknowledge(outbox: &mut Outbox, second: i64) {
    let alert = outbox.alerts().next().unwrap().clone();
    let by = Acknowledgment {
        by: "ada".into(),
        at: at(second),
    };
    outbox.acknowledge(alert, by, String::new());
    for receiver in [PAGER, CHAT] {
        deliver(outbox, receiver);
    }
}

fn approval(n: u32) -> NoticeKind {
    NoticeKind::Approval {
        id: ApprovalId::at(at(0), n),
        plan_digest: Digest::ZERO,
    }
}

/// Delivers every message, and describes those for one receiver as `outcome×hosts`.
fn deliver(outbox: &mut Outbox, receiver: &str) -> Vec<String> {
    let messages: Vec<_> = outbox.messages().cloned().collect();
    for message in &messages {
        outbox.finish(message.seq, Delivered::Accepted(Some("thread".into())));
    }
    let own = messages.iter().filter(|m| m.receiver.0 == receiver);
    own.map(|m| format!("{}×{}", m.notice.kind.outcome(), m.host_count))
        .collect()
}

/// Submits notices as `(kind, host, second)`, and delivers after each.
fn run(receiver: &str, notices: impl IntoIterator<Item = (NoticeKind, u32, i64)>) -> Vec<String> {
    let mut outbox = Outbox::default();
    let step = |(kind, host, second)| {
        outbox.submit(notice(kind, host, second), &[]);
        deliver(&mut outbox, receiver)
    };
    notices.into_iter().flat_map(step).collect()
}

#[test]
fn fifty_hosts_make_one_page_that_resolves_with_the_last() {
    let mut outbox = Outbox::default();
    (0..50).for_each(|host| outbox.submit(notice(ESCALATED, host, 1), &[]));
    assert_eq!(deliver(&mut outbox, PAGER), ["escalated×50"]);
    (0..49).for_each(|host| outbox.submit(notice(NoticeKind::Recovered, host, 2), &[]));
    assert_eq!(outbox.messages().count(), 0);
    outbox.submit(notice(NoticeKind::Recovered, 49, 3), &[]);
    assert_eq!(deliver(&mut outbox, PAGER), ["recovered×50"]);
}

#[test]
fn a_late_host_is_added_to_the_thread_and_pages_only_after_the_window() {
    let late = GROUP_WINDOW.as_secs() as i64;
    let notices = [(ESCALATED, 0, 0), (ESCALATED, 1, 9), (ESCALATED, 2, late)];
    assert_eq!(run(PAGER, notices.clone()).len(), 2);
    assert_eq!(run(CHAT, notices).len(), 3);
}

#[test]
fn raising_is_idempotent_but_a_follow_up_is_sent() {
    let raised = |second| (NoticeKind::Raised, 0, second);
    assert_eq!(run(PAGER, [raised(0), raised(9000)]).len(), 1);
    assert_eq!(run(PAGER, [raised(0), (ESCALATED, 0, 1)]).len(), 2);
    assert_eq!(run(PAGER, [(ESCALATED, 0, 1), (ESCALATED, 0, 1)]).len(), 1);
}

#[test]
fn a_higher_severity_or_another_fault_pages_again() {
    let mut outbox = Outbox::default();
    outbox.submit(notice(ESCALATED, 0, 0), &[]);
    let mut critical = notice(ESCALATED, 1, 1);
    critical.severity = Severity::Critical;
    outbox.submit(critical, &[]);
    let mut other = notice(ESCALATED, 2, 1);
    other.key = "production/shop/disk".into();
    outbox.submit(other, &[]);
    assert_eq!(deliver(&mut outbox, PAGER).len(), 3);
    assert_eq!(outbox.alerts().count(), 2);
}

#[test]
fn every_approval_reaches_the_thread_once_and_pages_once() {
    let notices = [
        (approval(0), 0, 0),
        (approval(1), 1, 1),
        (approval(1), 1, 2),
    ];
    assert_eq!(run(CHAT, notices.clone()).len(), 2);
    assert_eq!(run(PAGER, notices).len(), 1);
}

#[test]
fn the_same_fix_on_many_hosts_is_one_message_and_needs_no_recovery() {
    let fixes = (0..50).flat_map(|host| [(FIXED, host, 1), (NoticeKind::Recovered, host, 2)]);
    assert_eq!(run(PAGER, fixes), ["success×1"]);
}

#[test]
fn a_fault_that_returns_pages_again_in_its_thread() {
    let mut outbox = Outbox::default();
    outbox.submit(notice(ESCALATED, 0, 0), &[]);
    outbox.submit(notice(NoticeKind::Recovered, 0, 1), &[]);
    deliver(&mut outbox, CHAT);
    outbox.submit(notice(NoticeKind::Raised, 0, 2), &[]);
    assert_eq!(outbox.messages().filter(|m| m.is_first_page).count(), 2);
    let alerts: Vec<_> = outbox.alerts().collect();
    assert!(alerts.len() == 1 && alerts[0].is_open() && !alerts[0].threads.is_empty());
}

#[test]
fn the_recovery_of_an_earlier_incident_does_not_resolve_a_later_one() {
    let mut outbox = Outbox::default();
    let mut later = notice(ESCALATED, 0, 5);
    later.incident = Some(IncidentId::at(at(5), 0));
    outbox.submit(later, &[]);
    outbox.submit(notice(NoticeKind::Recovered, 0, 6), &[]);
    assert_eq!(deliver(&mut outbox, PAGER), ["escalated×1"]);
}

#[test]
fn an_acknowledgment_stops_reminders_but_not_a_failed_run() {
    let mut outbox = Outbox::default();
    outbox.submit(notice(ESCALATED, 0, 0), &[]);
    let alert = outbox.alerts().next().unwrap().clone();
    let by = Acknowledgment {
        by: "ada".into(),
        at: at(1),
    };
    outbox.acknowledge(alert, by, String::new());
    outbox.submit(notice(ESCALATED, 0, 2), &[]);
    let failed = NoticeKind::Unresolved(OutcomeStatus::Failed);
    outbox.submit(notice(failed, 0, 3), &[]);
    let expected = ["escalated×1", "acknowledged×1", "failed×1"];
    assert_eq!(deliver(&mut outbox, PAGER), expected);
}

#[test]
fn a_fault_that_outlasts_its_silence_is_sent_then() {
    let (mut outbox, silences) = (Outbox::default(), [silence(100)]);
    for (kind, host) in [(ESCALATED, 0), (ESCALATED, 1), (FIXED, 2)] {
        outbox.submit(notice(kind, host, 1), &silences);
    }
    outbox.submit(notice(NoticeKind::Recovered, 0, 2), &silences);
    assert!(outbox.messages().count() == 0 && !outbox.needs_sweep(at(99), &silences));
    assert!(outbox.needs_sweep(at(100), &silences));
    outbox.sweep(at(100), &silences);
    assert_eq!(deliver(&mut outbox, PAGER), ["escalated×1"]);

    let mut untagged = notice(FIXED, 3, 1);
    untagged.tags.clear();
    outbox.submit(untagged, &silences);
    assert_eq!(deliver(&mut outbox, PAGER), ["success×1"]);
}

#[test]
fn a_message_is_kept_for_24_hours_even_if_its_host_had_the_wrong_time() {
    let (start, day) = (1_000_000, RETRY_PERIOD.as_secs() as i64);
    for reported in [0, start - 60, 9 * start] {
        let mut outbox = Outbox::default();
        outbox.submit(notice(ESCALATED, 0, reported), &[]);
        outbox.sweep(at(start), &[]);
        assert!(!outbox.needs_sweep(at(start + day - 1), &[]));
        assert_eq!(outbox.messages().count(), 2);
        outbox.sweep(at(start + day), &[]);
        assert_eq!((outbox.messages().count(), outbox.counters.expired), (0, 2));
    }
}

#[test]
fn a_full_outbox_drops_from_the_longest_queue_and_keeps_first_pages() {
    let mut outbox = Outbox::default();
    outbox.submit(notice(ESCALATED, 0, 0), &[]);
    for second in 1..=MAX_MESSAGES as i64 {
        let mut reminder = notice(ESCALATED, 0, second);
        reminder.receivers.pop();
        outbox.submit(reminder, &[]);
    }
    assert_eq!(outbox.messages().count(), MAX_MESSAGES);
    assert_eq!(outbox.counters.overflowed, 2);
    assert_eq!(outbox.messages().filter(|m| m.is_first_page).count(), 2);
}

#[test]
fn an_adopted_host_keeps_the_alert_open() {
    let (mut local, mut shared) = (Outbox::default(), Outbox::default());
    local.submit(notice(ESCALATED, 0, 0), &[]);
    shared.submit(notice(ESCALATED, 1, 0), &[]);
    shared.adopt(local.alerts().next().unwrap().clone());
    shared.submit(notice(NoticeKind::Recovered, 1, 1), &[]);
    assert_eq!(deliver(&mut shared, PAGER), ["escalated×1"]);
    shared.forget_host(&HostName::new("host-0").unwrap());
    assert_eq!(deliver(&mut shared, PAGER), ["recovered×2"]);
}

proptest! {
    /// The pager is open exactly while a host needs a person, and the rows restore the same state.
    #[test]
    fn the_pager_follows_the_hosts(steps in prop::collection::vec((0..5_u32, 0..4_u32, 0..600_i64, any::<bool>()), 0..60)) {
        let (mut outbox, mut rows) = (Outbox::default(), BTreeMap::new());
        let (mut broken, mut is_paging, mut second) = (BTreeSet::new(), false, 0);
        for (n, (kind, host, delay, is_reachable)) in steps.into_iter().enumerate() {
            second += delay + 1;
            let kinds = [NoticeKind::Raised, ESCALATED, approval(n as u32), FIXED, NoticeKind::Recovered];
            let kind = kinds[kind as usize].clone();
            if kind.opens() {
                broken.insert(host);
            } else if kind == NoticeKind::Recovered {
                broken.remove(&host);
            }
            outbox.submit(notice(kind, host, second), &[]);
            outbox.sweep(at(second), &[]);
            if is_reachable {
                for sent in deliver(&mut outbox, PAGER) {
                    if !sent.starts_with("success") {
                        is_paging = !sent.starts_with("recovered");
                    }
                }
                prop_assert_eq!(is_paging, !broken.is_empty());
            }
            for row in outbox.take_touched() {
                rows.insert(row.clone(), outbox.content(&row));
            }
        }
        let mut restored = Outbox::default();
        rows.into_values().flatten().for_each(|content| restored.load(content));
        prop_assert_eq!(format!("{restored:?}"), format!("{outbox:?}"));
    }
}
