//! The outbox and silences as commands of the ledger.

use super::record::with_rules;
use super::*;
use crate::ledger::outbox::tests::{notice, silence};
use hale_model::notify::{
    Delivered, NOTIFICATION_SCHEMA, NoticeKind, NotificationAction, NotificationEntry,
    OutboxChange, Receiver,
};

pub(super) fn change(by: u8, change: OutboxChange) -> Command {
    Command::Outbox {
        node: key(by).node_id(),
        change,
    }
}

pub(super) fn entry(action: NotificationAction, id: &str) -> Command {
    let body = NotificationEntry {
        schema: NOTIFICATION_SCHEMA.into(),
        action,
        id: id.into(),
        title: String::new(),
        by: "ada".into(),
        reason: String::new(),
        at: Timestamp::from_secs(1),
        silence: Some(silence(100)),
    };
    let body = canonical::to_bytes(&body).unwrap();
    Command::Notification {
        entry: Signed::new(EntryKind::Notification, body, &key(0)),
    }
}

fn raise() -> Command {
    let mut raised = notice(NoticeKind::Raised, 1, 1);
    raised.host = host(1);
    change(1, OutboxChange::Submit(raised.into()))
}

fn is_refused(ledger: &mut Ledger, command: Command) -> bool {
    matches!(ledger.apply(50, command).answer, Answer::Refused(_))
}

#[test]
fn only_what_operators_do_is_logged_and_only_once() {
    let mut ledger = with_rules(RULES_WITH_USERS);
    assert_eq!(ledger.apply(20, raise()).entries, []);
    let alert = ledger.outbox().alerts().next().unwrap().id.clone();
    for (action, id) in [
        (NotificationAction::Silence, "sil_1"),
        (NotificationAction::Acknowledge, &alert),
        (NotificationAction::Resolve, &alert),
        (NotificationAction::Unsilence, "sil_1"),
    ] {
        assert_eq!(ledger.apply(21, entry(action, id)).entries.len(), 1);
        assert_eq!(ledger.apply(21, entry(action, id)).entries, []);
        let restored = ledger.reopened();
        assert_eq!(restored.encode().unwrap(), ledger.encode().unwrap());
        let now = Timestamp::from_secs(1);
        assert_eq!(restored.silences(now), ledger.silences(now));
        assert!(restored.outbox().messages().eq(ledger.outbox().messages()));
    }
    assert_eq!(ledger.outbox().messages().count(), 6);
}

#[test]
fn early_oversized_and_foreign_changes_are_refused() {
    assert!(is_refused(&mut with_rules(RULES_WITH_USERS - 1), raise()));
    let mut ledger = with_rules(RULES_WITH_USERS);
    let mut large = notice(NoticeKind::Raised, 1, 1);
    large.text = "x".repeat(limits::MAX_NOTICE_BYTES);
    let large = change(1, OutboxChange::Submit(large.into()));
    assert!(is_refused(&mut ledger, large));

    ledger.apply(20, raise());
    let finish = || change(0, OutboxChange::Finish(0, Delivered::Accepted(None)));
    assert!(is_refused(&mut ledger, finish()));
    let receivers = [Receiver("pagerduty.oncall".into())].into();
    ledger.apply(50, change(0, OutboxChange::Receivers(receivers)));
    assert!(!is_refused(&mut ledger, finish()));
    let sweep = change(0, OutboxChange::Sweep(Timestamp::from_secs(1)));
    assert!(!may_forward(&key(0).node_id(), &sweep));
}

#[test]
fn removing_a_host_resolves_its_alert() {
    let mut ledger = with_rules(RULES_WITH_USERS);
    ledger.apply(20, raise());
    assert!(!is_refused(&mut ledger, remove(1, 0)));
    assert!(ledger.outbox().alerts().all(|alert| !alert.is_open()));
    assert_eq!(ledger.outbox().messages().count(), 4);
}

#[test]
fn details_need_their_rules_and_an_upgrade_is_remembered() {
    let mut page = notice(NoticeKind::Raised, 1, 1);
    page.detail.urgency = hale_model::Urgency::Page;
    let detailed = change(1, OutboxChange::SubmitDetailed(page.clone().into()));
    let mut ledger = with_rules(RULES_WITH_URGENCY - 1);
    assert!(is_refused(&mut ledger, detailed.clone()));
    assert!(!is_refused(
        &mut ledger,
        change(1, OutboxChange::Submit(page.into()))
    ));
    assert!(ledger.outbox().alerts().all(|alert| !alert.has_detail()));
    ledger.apply(50, Command::Rules { version: RULES });
    assert!(!is_refused(&mut ledger, detailed));
    assert!(
        Ledger::decode(&ledger.encode().unwrap())
            .unwrap()
            .predates_urgency()
    );
    assert!(!with_rules(RULES).predates_urgency());
}

#[test]
fn a_cluster_remembers_that_it_is_older_than_the_discovery_of_workers() {
    let mut ledger = with_rules(14);
    assert!(ledger.predates_workers() && !with_rules(RULES).predates_workers());
    ledger.apply(50, Command::Rules { version: RULES });
    assert!(
        Ledger::decode(&ledger.encode().unwrap())
            .unwrap()
            .predates_workers()
    );
}

#[test]
fn a_cluster_remembers_that_it_is_older_than_the_extended_repairs() {
    let mut ledger = with_rules(19);
    assert!(ledger.predates_extended_repairs());
    assert!(!with_rules(RULES).predates_extended_repairs());

    ledger.apply(50, Command::Rules { version: RULES });
    let reopened = ledger.reopened();
    assert!(reopened.predates_extended_repairs() && !reopened.predates_workers());
}

#[test]
fn a_cluster_remembers_that_it_is_older_than_consent() {
    let mut ledger = with_rules(22);
    assert!(ledger.predates_consent());
    assert!(!with_rules(RULES).predates_consent());

    ledger.apply(50, Command::Rules { version: RULES });
    let reopened = Ledger::decode(&ledger.encode().unwrap()).unwrap();
    assert!(reopened.predates_consent() && !reopened.predates_extended_repairs());
}
