use super::*;
use hale_model::briefing::{Ending, Reasons, Request};
use hale_model::{Digest, OutcomeStatus, SymptomKind, Urgency};
use serde_json::json;

fn outage(id: &str, title: &str) -> Incident {
    let at = Timestamp::from_secs(0);
    let symptom = hale_model::Symptom {
        first_at: None,
        key: "down".into(),
        kind: SymptomKind::Down,
        urgency: Urgency::Page,
        since: at,
        ended_at: None,
        text: title.into(),
        extent: None,
    };
    let incident = json!({
        "id": id, "host": "web-1", "environment": "", "service": "shop", "tags": {},
        "opened_at": at, "updated_at": at, "state": "open", "severity": "critical",
        "urgency": "page", "title": title, "symptoms": [symptom], "anomalies": [],
        "events": [], "top_consumers": [], "signature": Digest::ZERO, "recurrence_30d": 0,
    });
    serde_json::from_value(incident).unwrap()
}

fn status<'a>(incident: &'a Incident, activity: &'a Activity) -> Status<'a, Activity> {
    Status {
        incident,
        activity: Some(activity),
        doubt: None,
        is_ordinary_work: false,
        is_unconfirmed: false,
    }
}

fn restart() -> Activity {
    Activity::Running("service_restart".parse().unwrap())
}

#[test]
fn an_outage_is_announced_once_for_each_plan_and_at_its_end() {
    let mut announcements = Announcements::default();
    let mut due = |second, incident: &Incident, activity: &Activity, is_acting| {
        let now = Timestamp::from_secs(second);
        let notice = announcements.due(now, &status(incident, activity), is_acting);
        notice.map(|notice| notice.detailed.join("\n"))
    };
    let mut incident = outage("inc_1", "shop has failed");
    assert_eq!(due(1, &incident, &Activity::Diagnosing, false), None);
    assert_eq!(
        due(5, &incident, &Activity::Diagnosing, false).unwrap(),
        "Hale: shop on web-1 has failed\nHale is still looking for a fix (hale why inc_1)"
    );
    assert_eq!(due(6, &incident, &Activity::Diagnosing, false), None);

    let declined = |seconds| Activity::Declined(format!("it has been starting for {seconds} s"));
    assert!(due(7, &incident, &declined(7), false).is_some());
    assert_eq!(due(8, &incident, &declined(8), false), None);

    assert_eq!(due(9, &incident, &restart(), false), None);
    let waiting = due(14, &incident, &restart(), false).unwrap();
    assert!(waiting.contains("\nHale plans to run service_restart"));
    let running = due(15, &incident, &restart(), true).unwrap();
    assert!(running.contains("\nHale is running service_restart"));

    let success = Activity::Ended(Ending {
        status: OutcomeStatus::Success,
        playbook: Some("service_restart".into()),
        by: None,
        reason: String::new(),
        is_verified: true,
        after: Duration::from_secs(10),
        verdict: None,
        earlier: vec![],
        conclusion: None,
        standing: None,
    });
    assert_eq!(due(16, &incident, &success, false), None);
    incident.symptoms[0].ended_at = Some(Timestamp::from_secs(17));
    assert_eq!(
        due(17, &incident, &success, false).unwrap(),
        "Hale: shop on web-1 works again\nHale fixed it with service_restart (hale why inc_1)"
    );
    incident.resolved_at = Some(Timestamp::from_secs(18));
    assert_eq!(due(18, &incident, &success, false), None);
}

#[test]
fn deviations_outside_alerts_and_ordinary_work_are_not_announced() {
    let now = Timestamp::from_secs(30);
    let declined = Activity::Declined("no".into());
    let mut announcements = Announcements::default();
    for (kind, urgency) in [
        (SymptomKind::Deviation, Urgency::Notice),
        (SymptomKind::Alert, Urgency::Page),
    ] {
        let mut incident = outage("inc_1", "shop is slow");
        incident.symptoms[0].kind = kind;
        incident.symptoms[0].urgency = urgency;
        let notice = announcements.due(now, &status(&incident, &declined), false);
        assert_eq!(notice, None);
    }

    let mut incident = outage("inc_2", "shop is stopped");
    let deploy = Status {
        is_ordinary_work: true,
        ..status(&incident, &Activity::Diagnosing)
    };
    assert_eq!(announcements.due(now, &deploy, false), None);
    incident.resolved_at = Some(now);
    let ended = status(&incident, &Activity::Recovered);
    assert_eq!(announcements.due(now, &ended, false), None);
}

#[test]
fn many_outages_leave_room_to_announce_a_run() {
    let mut announcements = Announcements::default();
    let mut count = |second, activity: &Activity, is_acting| {
        let now = Timestamp::from_secs(second);
        let is_announced = |n: &u32| {
            let incident = outage(&format!("inc_{n}"), "shop has failed");
            let status = status(&incident, activity);
            announcements.due(now, &status, is_acting).is_some()
        };
        (0..50).filter(is_announced).count()
    };
    assert_eq!(count(10, &Activity::Diagnosing, false), 8);
    assert_eq!(count(11, &restart(), true), 4);
    assert_eq!(count(400, &Activity::Diagnosing, false), 8);
}

#[test]
fn long_text_leaves_the_change_and_the_command_and_is_not_public() {
    let error = format!(
        "shop fails with password=hunter2\x1b[2J {}",
        "é ".repeat(200)
    );
    let mut incident = outage("inc_1", &error);
    let change = json!({
        "service": "shop", "at": incident.opened_at, "part": "configuration", "kind": "modified",
        "state": "unverified", "subject": "/etc/shop.conf", "summary": "/etc/shop.conf changed",
        "evidence": "bad port",
    });
    incident.changes = vec![serde_json::from_value(change).unwrap()];
    let request = Activity::Requesting(Request {
        id: Some("apr_77c0a1ee".parse().unwrap()),
        playbook: "config_restore".parse().unwrap(),
        effect: String::new(),
        reasons: Reasons {
            clauses: vec![error],
            ..Reasons::default()
        },
        may_stand: false,
    });

    let notice = wording::notice(&incident, &Briefing::of(&incident, &request), &request);
    let [fault, action] = &notice.detailed;
    assert!(fault.starts_with("Hale: shop on web-1 fails with password=***"));
    assert!(fault.ends_with("...; /etc/shop.conf changed"), "{fault}");
    assert!(
        action.ends_with("... (hale approve apr_77c0a1ee)"),
        "{action}"
    );
    assert!(fault.len() <= 100 && action.len() <= 100);
    assert_eq!(
        notice.public,
        [
            "Hale: shop on web-1 is failing",
            "Hale needs approval to run config_restore"
        ]
    );
}

#[test]
fn a_request_that_runs_by_itself_says_when_and_how_to_stop_it() {
    let incident = outage("inc_1", "shop has failed");
    let reason = "ada typed on pts/3; unless denied, it runs by itself once the change has rested";
    let request = Activity::Requesting(Request {
        id: Some("apr_77c0a1ee".parse().unwrap()),
        playbook: "config_restore".parse().unwrap(),
        effect: String::new(),
        reasons: Reasons {
            clauses: vec![reason.into()],
            awaits_rest: true,
            ..Reasons::default()
        },
        may_stand: false,
    });
    let notice = wording::notice(&incident, &Briefing::of(&incident, &request), &request);
    let plan = "Hale will run config_restore once the change has rested";
    assert_eq!(notice.public[1], plan);
    assert_eq!(
        notice.detailed[1],
        format!("{plan} (hale deny apr_77c0a1ee)")
    );
}
