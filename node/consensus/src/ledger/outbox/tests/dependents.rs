//! Alerts that hold a cause and its dependents.

use super::*;
use hale_model::briefing::Briefing;
use hale_model::notify::AlertRoot;

fn page(kind: NoticeKind, host: u32, second: i64) -> Notice {
    let mut page = notice(kind, host, second);
    page.title = format!("shop on host-{host} fails");
    page.detail.urgency = Urgency::Page;
    page
}

/// Returns a notice about the database on host 0.
fn cause(kind: NoticeKind, second: i64) -> Notice {
    let mut cause = page(kind, 99, second);
    cause.host = HostName::new("host-0").unwrap();
    cause.service = Some(ServiceName::new("db").unwrap());
    (cause.key, cause.title) = ("db".into(), "db is stopped".into());
    cause.detail.resolves = true;
    cause
}

fn dependent(host: u32, second: i64) -> Notice {
    let (mut page, db) = (page(NoticeKind::Raised, host, second), cause(ESCALATED, 0));
    page.detail.root = Some(AlertRoot {
        key: "an earlier symptom".into(),
        host: Some(db.host),
        service: db.service,
        incident: db.incident,
        title: db.title,
    });
    page
}

/// Returns the messages that the notices cause for a receiver.
fn sent(outbox: &mut Outbox, to: &str, notices: impl IntoIterator<Item = Notice>) -> Vec<String> {
    let step = |notice: Notice| {
        outbox.submit(notice, &[]);
        let own = outbox.messages().filter(|m| m.receiver.0 == to);
        let describe = |m: &Message| match m.notice.is_page() {
            true => format!("page: {}", m.notice.title),
            false => format!("{}: {}", m.notice.kind.outcome(), m.notice.title),
        };
        let described: Vec<_> = own.map(describe).collect();
        deliver(outbox, to);
        described
    };
    notices.into_iter().flat_map(step).collect()
}

fn order() -> impl Strategy<Value = Vec<u32>> {
    Just(vec![0, 1, 2, 99]).prop_shuffle()
}

proptest! {
    #[test]
    fn any_order_gives_one_page_and_one_closing_message(failing in order(), ending in order()) {
        for to in [PAGER, CHAT] {
            let mut outbox = Outbox::default();
            let fail = |n: &u32| if *n == 99 { cause(approval(0), 1) } else { dependent(*n, 1) };
            let mut pages = sent(&mut outbox, to, failing.iter().map(fail));
            pages.retain(|text| to == PAGER || !text.starts_with("approval"));
            prop_assert_eq!(pages, ["page: db is stopped"]);
            let briefing = outbox.alerts().next().unwrap().complete(Briefing::default(), 0);
            prop_assert_eq!(briefing.affects, ["shop on host-0, host-1 and host-2 (fails)"]);
            let end = |n: &u32| match *n {
                99 => Notice { receivers: vec![Receiver(CHAT.into())], ..cause(FIXED, 2) },
                host => page(NoticeKind::Recovered, host, 2),
            };
            prop_assert!(sent(&mut outbox, to, ending[..3].iter().map(end)).is_empty());
            prop_assert_eq!(sent(&mut outbox, to, [end(&ending[3])]), ["success: db is stopped"]);
            let members = Vec::from_iter(outbox.alerts().map(|a| a.members().len()));
            prop_assert_eq!(members, [4]);
        }
    }
}

#[test]
fn a_dependent_pages_a_receiver_that_its_cause_did_not() {
    let mut db = cause(ESCALATED, 0);
    db.receivers.remove(0);
    let notices = [db, dependent(1, 1), dependent(2, 1)];
    assert_eq!(
        sent(&mut Outbox::default(), PAGER, notices),
        ["page: db is stopped"]
    );
}

#[test]
fn a_dependent_that_only_joins_sends_nothing() {
    let (mut outbox, mut quiet) = (Outbox::default(), dependent(1, 0));
    quiet.detail.is_quiet = true;
    assert!(
        sent(
            &mut outbox,
            CHAT,
            [quiet, page(NoticeKind::Recovered, 1, 1)]
        )
        .is_empty()
    );
    assert!(outbox.alerts().all(|a| !a.is_open() && !a.is_announced()));
}

#[test]
fn a_dependent_that_outlasts_its_cause_gets_its_own_alert() {
    let (mut outbox, own) = (Outbox::default(), page(ESCALATED, 1, 60));
    let mut request = page(approval(1), 1, 30);
    request.detail.urgency = Urgency::Notice;
    let notices = [
        cause(ESCALATED, 0),
        dependent(1, 1),
        cause(NoticeKind::Recovered, 2),
        request,
    ];
    assert_eq!(sent(&mut outbox, PAGER, notices), ["page: db is stopped"]);
    let expected = ["recovered: db is stopped", "page: shop on host-1 fails"];
    assert_eq!(sent(&mut outbox, PAGER, [own.clone()]), expected);
    assert_eq!(
        outbox.lookup(own.incident.unwrap().as_str()).unwrap().key,
        own.key
    );
}

#[test]
fn dependents_that_fail_much_later_page_once_more() {
    let notices = [cause(ESCALATED, 0), dependent(1, 3600), dependent(2, 3601)];
    assert_eq!(sent(&mut Outbox::default(), PAGER, notices).len(), 2);
}

#[test]
fn a_dependent_that_paged_without_the_ledger_joins_and_its_id_still_works() {
    let (mut local, mut shared) = (Outbox::default(), Outbox::default());
    local.submit(dependent(1, 0), &[]);
    shared.submit(cause(ESCALATED, 0), &[]);
    let own = local.alerts().next().unwrap();
    shared.adopt(own.clone());
    let alert = shared.lookup(&own.id).unwrap();
    assert_eq!((alert.key.as_str(), alert.open_hosts().count()), ("db", 2));
    let next = alert.complete(Briefing::default(), 2).next;
    assert_eq!(next[0].command, format!("hale approve {}", alert.id));
}

#[test]
fn a_dead_host_does_not_hide_the_dependents_of_one_that_dies_later() {
    let dead = |host, second| Notice {
        key: "host down".into(),
        title: format!("host-{host} is down"),
        ..page(NoticeKind::Raised, host, second)
    };
    for (second, pages) in [(1, 1), (20, 2), (200, 2)] {
        let db = dead(8, second);
        let shop = |host| {
            let mut shop = dependent(host, second + 30);
            let root = shop.detail.root.as_mut().unwrap();
            (root.key, root.host, root.incident) = (db.key.clone(), Some(db.host.clone()), None);
            shop
        };
        let notices = [dead(7, 0), db.clone(), shop(1), shop(2)];
        assert_eq!(
            sent(&mut Outbox::default(), PAGER, notices),
            ["page: host-7 is down", "page: host-8 is down"][..pages]
        );
    }
}

#[test]
fn a_dependent_updates_a_recent_page_and_pages_only_after_the_window() {
    let received = |second, to| {
        let mut outbox = Outbox::default();
        sent(&mut outbox, to, [cause(ESCALATED, 0)]);
        acknowledge(&mut outbox, 30);

        let mut late = dependent(1, second);
        late.detail.news = Some(recent_news(""));
        sent(&mut outbox, to, [late])
    };
    assert_eq!(received(800, PAGER), [""; 0]);
    assert_eq!(received(800, CHAT), ["escalated: shop on host-1 fails"]);
    assert_eq!(received(1000, PAGER), ["page: db is stopped"]);
}
