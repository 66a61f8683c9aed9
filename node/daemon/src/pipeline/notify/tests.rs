//! Tests of what a notice may contain.

use super::*;
use hale_consensus::ledger::limits::{MAX_NOTICE_BYTES, MAX_RECEIVERS};
use hale_model::notify::Receiver;
use hale_model::{Timestamp, wire};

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
        title: text.into(),
        text: text.into(),
        analysis: Analysis::default(),
        plan: String::new(),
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
    let largest = Notice {
        details: "d".repeat(wording::MAX_PLAN_BYTES),
        next: "n".repeat(600),
        receivers: vec![Receiver("r".repeat(60)); MAX_RECEIVERS],
        ..notice(&"ä ".repeat(5000))
    };
    assert!(wire::encode(&largest).unwrap().len() <= MAX_NOTICE_BYTES);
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
        guard_reasons: vec![padded("/data is not mounted"); count],
    };
    Alert {
        analysis,
        plan: "Steps:".into(),
        ..alert(text)
    }
}

#[test]
fn a_notice_gives_the_cause_the_change_and_the_guard_once_before_what_hale_did() {
    let sent = |kind, text| explained(text, 1, "").into_notice(kind, "", Timestamp::default());
    for kind in [
        NoticeKind::Raised,
        NoticeKind::Fixed {
            is_unattended: true,
        },
    ] {
        let mut expected = vec![
            "Cause: It exited: bad port.",
            "Holder: cron holds 90 % of the memory",
            "Change: /etc/a b changed (2026-02-12 11:25:00 UTC; the cause)",
            "Guard: /data is not mounted",
            "The outcome.",
        ];
        if matches!(kind, NoticeKind::Fixed { .. }) {
            expected.retain(|line| !line.starts_with("Guard:"));
        }
        let notice = sent(kind, "The outcome.");
        assert_eq!(Vec::from_iter(notice.text.lines()), expected);
        let diff = "Diff of /etc/a b:\n  @@ -1 +1 @@\n  -port 80\n  +port \u{fffd}[2J\nSteps:";
        assert_eq!(notice.details, diff);
    }
    let refused = sent(
        NoticeKind::Raised,
        "/data is not mounted; nothing was changed",
    );
    assert_eq!(refused.text.matches("not mounted").count(), 1);
    assert_eq!(sent(NoticeKind::Recovered, "Normal.").text, "Normal.");
}

#[test]
fn a_long_analysis_displaces_neither_the_outcome_nor_the_plan() {
    let mut alert = explained("The outcome.", 10, &"ä".repeat(285));
    alert.plan = "p".repeat(wording::MAX_PLAN_BYTES - 200);
    let plan = alert.plan.clone();
    let notice = alert.into_notice(NoticeKind::Raised, "", Timestamp::default());
    for part in ["; the cause)", "7 more", "Guard: /data", "The outcome."] {
        assert!(notice.text.contains(part), "{part}: {}", notice.text);
    }
    assert!(notice.details.ends_with(&plan) && notice.details.contains("shortened"));
    assert!(notice.details.len() <= wording::MAX_PLAN_BYTES);
}

#[test]
fn a_measured_overload_replaces_a_suspected_hang() {
    let suspected = Analysis {
        cause: Some("it hangs or is very slow".into()),
        ..Analysis::default()
    };
    let count = |rest: &str| analysis::lines(&suspected, rest).len();
    assert_eq!(
        count("shop is overloaded and still completed 6 requests"),
        0
    );
    assert_eq!(count("every verification passed"), 1);
}
