//! Tests of what a notice may contain.

use super::*;
use hale_consensus::ledger::limits::{MAX_NOTICE_BYTES, MAX_RECEIVERS};
use hale_model::notify::Receiver;
use hale_model::{Timestamp, wire};

fn notice(text: &str) -> Notice {
    let tags = (0..1000).map(|n| (format!("{n}{text}"), text.to_owned()));
    let alert = Alert {
        key: text.into(),
        severity: Severity::Critical,
        host: HostName::new("h".repeat(255)).unwrap(),
        service: Some(ServiceName::new("s".repeat(255)).unwrap()),
        tags: tags.filter(|_| text.len() > 100).collect(),
        incident: None,
        title: text.into(),
        text: text.into(),
    };
    alert.into_notice(NoticeKind::Raised, "production", Timestamp::default())
}

#[test]
fn a_notice_has_no_secret_and_a_title_of_one_line() {
    let notice = notice("login failed\npassword=hunter2");
    assert!(!format!("{notice:?}").contains("hunter2"), "{notice:?}");
    assert!(!notice.title.contains('\n') && notice.text.contains('\n'));
}

#[test]
fn the_largest_notice_fits_the_ledger() {
    let largest = Notice {
        details: "d".repeat(wording::MAX_PLAN_BYTES),
        next: "n".repeat(600),
        receivers: vec![Receiver("r".repeat(60)); MAX_RECEIVERS],
        ..notice(&"ä ".repeat(5000))
    };
    assert!(wire::encode(&largest).unwrap().len() <= MAX_NOTICE_BYTES);
}
