//! The timeline of an alert, and its Markdown.

use super::*;
use serde_json::json;

/// Returns an outage of db-1 with 20 dependents. Only db-1 has explained its incident.
fn outage(title: &str, diff: &str) -> Postmortem {
    let at = Timestamp::from_secs;
    let member = |host: &str, service: &str| {
        json!({
            "host": host, "service": service, "incident": format!("inc_{host}"), "requests": [],
            "title": format!("{service} on {host} fails"), "is_dependent": service == "shop",
            "joined_at": at(14), "ended_at": at(50),
        })
    };
    let mut members = vec![member("db-1", "db")];
    members.extend((10..30).map(|n| member(&format!("w{n}"), "shop")));
    let briefing = |cause| Briefing {
        headline: title.into(),
        cause,
        ..Briefing::default()
    };
    let alert = json!({
        "id": "alr_1", "title": title, "severity": "critical", "urgency": "page", "environment": "",
        "opened_at": at(12), "resolved_at": at(51), "hosts": [], "incidents": [], "members": members,
        "acknowledged": {"by": "ada", "at": at(30)}, "briefing": briefing(vec![]),
    });
    let why = json!({
        "incident": {
            "id": "inc_db-1", "host": "db-1", "service": "db", "severity": "critical", "title": title,
            "state": "resolved", "opened_at": at(10), "updated_at": at(45), "resolved_at": at(45),
        },
        "briefing": briefing(vec!["a bad port".into()]), "story": [],
        "changes": [{
            "service": "db", "at": at(5), "part": "configuration", "kind": "modified",
            "state": "unverified", "subject": "/a", "summary": "/a changed", "diff": diff,
        }],
    });
    Postmortem::of_alert(
        &serde_json::from_value(alert).unwrap(),
        &[serde_json::from_value(why).unwrap()],
    )
}

#[test]
fn the_timeline_orders_all_hosts_and_folds_equal_events() {
    let account = outage("db is down", "");
    let lines = account
        .timeline
        .iter()
        .map(|m| (m.hosts.len(), m.text.as_str()));
    let expected = [
        (1, "/a changed (a suspect)"),
        (1, "detected: db is down"),
        (0, "opened, with the urgency page"),
        (20, "reported: shop fails"),
        (0, "acknowledged by ada"),
        (1, "the incident ended"),
        (20, "no longer affected by this cause"),
        (0, "resolved"),
    ];
    assert_eq!(Vec::from_iter(lines), expected);
    let text = account.markdown();
    for part in [
        "- **Cause:** a bad port",
        "(41 s)",
        "w17 and 12 more |",
        "For 21 incidents",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_hosts_text_cannot_leave_its_cell_or_its_fence() {
    let text = outage("a|b\n# <i> ![x](y) _z_ \\", " ```\n+x\r````").markdown();
    assert!(
        text.contains(r"| detected: a\|b \# &lt;i> !\[x\](y) \_z\_ \\ |"),
        "{text}"
    );
    assert!(text.ends_with("`````diff\n ```\n+x ````\n`````"), "{text}");
    let names = "/var/pg_wal of postgresql@15-main is 97.5 % full";
    assert_eq!(markdown::escaped(names), names);
}
