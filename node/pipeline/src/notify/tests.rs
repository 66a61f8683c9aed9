//! Tests of what a notice may contain.

use super::alert::Alert;
use hale_consensus::ledger::limits::{MAX_NOTICE_BYTES, MAX_RECEIVERS};
use hale_model::briefing::{Activity, Briefing, NextStep};
use hale_model::notify::{Notice, NoticeKind, Receiver};
use hale_model::{Analysis, HostName, ServiceName, Severity, Timestamp, Urgency};

fn notice(text: &str) -> Notice {
    alert(text).into_notice(NoticeKind::Raised, "production", Timestamp::default())
}

fn alert(text: &str) -> Alert {
    let tags = (0..1000).map(|n| (format!("{n}{text}"), text.to_owned()));
    Alert {
        key: text.into(),
        severity: Severity::Critical,
        host: HostName::new("h".repeat(255)).unwrap(),
        service: Some(ServiceName::new("s".repeat(255)).unwrap()),
        tags: tags.filter(|_| text.len() > 100).collect(),
        incident: None,
        urgency: Urgency::Page,
        briefing: Briefing {
            headline: text.into(),
            cause: vec![format!("because {text}")],
            action: text.into(),
            next: vec![NextStep::new("hale why inc_1", text); 3],
            ..Briefing::default()
        },
        changes: vec![],
        plan: String::new(),
        is_counted: false,
    }
}

#[test]
fn a_notice_has_no_secret_and_a_title_of_one_line() {
    let notice = notice("login failed\npassword=hunter2");
    assert!(!format!("{notice:?}").contains("hunter2"), "{notice:?}");
    assert!(!notice.title.contains('\n') && notice.text.contains('\n'));
}

#[test]
fn the_largest_notice_fits_the_ledger() {
    let mut alert = alert(&"ä ".repeat(5000));
    alert.plan = "d".repeat(50_000);
    let mut largest = alert.into_notice(NoticeKind::Raised, "", Timestamp::default());
    largest.receivers = vec![Receiver("r".repeat(60)); MAX_RECEIVERS];
    assert!(largest.details.starts_with("The plan is too long"));
    assert!(serde_json::to_vec(&largest).unwrap().len() <= MAX_NOTICE_BYTES);
}

/// Returns an alert whose analysis has `count` of everything, with `padding` after each text.
fn explained(text: &str, count: usize, padding: &str) -> Alert {
    let padded = |text: &str| format!("{text}{padding}");
    let change = serde_json::json!({
        "service": "shop", "at": "2026-02-12T11:25:00Z", "part": "configuration",
        "kind": "modified", "state": "unverified", "subject": "/etc/a\nb",
        "summary": padded("/etc/a\nb changed"), "evidence": padded("bad port"),
        "diff": padded("@@ -1 +1 @@\n-port 80\n+port \x1b[2J\n"),
    });
    let analysis = Analysis {
        cause: Some(padded("It exited: bad port.")),
        holders: vec![padded("cron holds 90 % of the memory"); count],
        changes: vec![serde_json::from_value(change).unwrap(); count],
        changes_omitted: 0,
        peers: vec![],
        guard_reasons: vec![],
    };
    Alert {
        briefing: Briefing::draft("down".into(), &analysis, &Activity::Declined(text.into())),
        changes: analysis.changes,
        plan: "Steps:".into(),
        ..alert(text)
    }
}

#[test]
fn a_notice_gives_the_cause_and_the_change_before_what_hale_did() {
    let sent = |kind| explained("/data is gone", 1, "").into_notice(kind, "", Timestamp::default());
    let notice = sent(NoticeKind::Raised);
    let expected = [
        "Cause    It exited: bad port.",
        "         cron holds 90 % of the memory",
        "Changed  /etc/a b changed (2026-02-12 11:25:00 UTC; the cause)",
        "Hale     has not fixed it: /data is gone",
    ];
    assert_eq!(Vec::from_iter(notice.text.lines()), expected);
    let diff = "Diff of /etc/a b:\n  @@ -1 +1 @@\n  -port 80\n  +port \u{fffd}[2J\nSteps:";
    assert_eq!(notice.details, diff);
    assert_eq!(sent(NoticeKind::Recovered).text, expected[3]);
}

#[test]
fn a_long_analysis_displaces_neither_the_outcome_nor_the_plan() {
    let mut alert = explained("/data is gone", 10, &"ä".repeat(285));
    alert.plan = "p".repeat(7800);
    let plan = alert.plan.clone();
    let notice = alert.into_notice(NoticeKind::Raised, "", Timestamp::default());
    for part in ["/etc/a b changed", "7 more", "/data is gone"] {
        assert!(notice.text.contains(part), "{part}: {}", notice.text);
    }
    assert!(notice.details.ends_with(&plan) && notice.details.contains("shortened"));
}

#[test]
fn a_page_binds_the_steps_and_warnings_but_not_the_time_of_a_snapshot() {
    let outline = |file: &str, second: u8, warning: &str| {
        let does = format!("restore {file} as of 2026-03-01T10:00:{second}.986Z");
        let mut review: hale_model::review::Review = serde_json::from_value(
            serde_json::json!({"steps": [{"name": "restore", "does": does}]}),
        )
        .unwrap();
        review.reasons.clauses.push(warning.into());
        review.outline(&"config_restore".parse().unwrap())
    };
    let shown = outline("/etc/pool1.conf", 10, "");
    assert_eq!(shown, outline("/etc/pool1.conf", 42, ""));
    assert_ne!(shown, outline("/etc/pool2.conf", 10, ""));
    assert_ne!(shown, outline("/etc/pool1.conf", 10, "a migration has run"));
}
