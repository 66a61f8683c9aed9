//! What a person reads about typical and extreme incidents.

use super::*;
use crate::cause::Kind;
use crate::review::ReviewStep;
use crate::{
    Confidence, Decision, Digest, OutcomeStatus, Symptom, SymptomKind, Timestamp, Urgency,
};
use serde_json::json;
use std::time::Duration;

fn incident(symptoms: &[(SymptomKind, &str)]) -> Incident {
    let at = Timestamp::from_secs(60);
    let symptoms = Vec::from_iter(symptoms.iter().map(|&(kind, text)| Symptom {
        first_at: None,
        key: text.into(),
        kind,
        urgency: Urgency::Page,
        since: at,
        ended_at: None,
        text: text.into(),
        extent: None,
    }));
    let incident = json!({
        "id": "inc_1", "host": "web-1", "environment": "", "service": "shop", "tags": {},
        "opened_at": at, "updated_at": at, "state": "open", "severity": "critical",
        "urgency": "page", "title": symptoms[0].text, "symptoms": symptoms, "anomalies": [],
        "events": [], "top_consumers": [], "signature": Digest::ZERO, "recurrence_30d": 0,
    });
    serde_json::from_value(incident).unwrap()
}

/// Returns a decision for `restart` in which gates have failed, each with a name and a value.
fn decision(route: &str, failed: &[(&str, &str)]) -> Decision {
    let gate = |name: &str, passed: bool, value: &str| json!({"name": name, "passed": passed, "value": value, "needed": "", "flip": ""});
    let mut gates = Vec::from_iter(failed.iter().map(|&(name, value)| gate(name, false, value)));
    gates.push(gate("confidence_to_ask", true, ""));
    let decision = json!({
        "incident": "inc_1", "at": Timestamp::default(), "text": "", "route": route, "took_us": 0,
        "matches": [{"playbook": "restart", "version": "1.0.0", "similarity": 0.8, "features": {}}],
        "confidence": Confidence::default(), "rationale": "confidence 0.80", "gates": gates,
    });
    serde_json::from_value(decision).unwrap()
}

fn success() -> Activity {
    Activity::Ended(Ending {
        status: OutcomeStatus::Success,
        playbook: Some("restart".into()),
        by: None,
        reason: String::new(),
        is_verified: true,
        after: Duration::from_secs(9),
        verdict: None,
        earlier: vec![],
        conclusion: None,
        standing: None,
    })
}

#[test]
fn an_alert_does_not_inherit_the_cause_of_an_outage_that_is_over() {
    let mut incident = incident(&[
        (SymptomKind::Alert, "Backlog: 9000 jobs wait"),
        (SymptomKind::Check, "port 81 refuses"),
    ]);
    incident.cause = Some("the service crashed".into());
    let cause = |incident: &Incident| Briefing::of(incident, &Activity::Diagnosing).cause;
    assert_eq!(cause(&incident), ["the service crashed"]);
    incident.symptoms[1].ended_at = Some(Timestamp::from_secs(90));
    assert!(cause(&incident).is_empty());
}

#[test]
fn a_deliberate_stop_gives_the_fault_the_cause_the_reason_and_the_command() {
    let mut incident = incident(&[
        (SymptomKind::Down, "shop is stopped"),
        (SymptomKind::Check, "port 81 refuses"),
    ]);
    incident.cause = Some(Kind::Stopped.description().into());
    incident.cause_kind = Some(Kind::Stopped);
    let start = json!({"type": "systemd_unit", "operation": "start", "unit": "shop.service"});
    let review = Review {
        steps: vec![ReviewStep::new("start", &start, None)],
        reasons: Reasons::of(&decision("ask", &[("withdrawal", "ada stopped it")])),
        ..Review::default()
    };
    let activity = Activity::of_review(
        &"apr_1".parse().unwrap(),
        &"restart".parse().unwrap(),
        &review,
    );
    let briefing = Briefing::of(&incident, &activity);
    assert_eq!(briefing.headline, "shop on web-1 is stopped");
    assert_eq!(
        Vec::from_iter(briefing.text().lines()),
        [
            "Affects  port 81 refuses (since 00:01:00 UTC)",
            "Cause    ada stopped it",
            "Hale     needs approval to run restart, because that would undo a deliberate act",
        ]
    );
    assert_eq!(
        briefing.next[0].quoted(),
        "`hale approve apr_1` (starts shop.service)"
    );
}

#[test]
fn a_service_that_is_missing_since_a_reboot_was_not_stopped_deliberately() {
    let absence = "it has not started since the reboot, because it is not enabled";
    let mut decision = decision("ask", &[("withdrawal", absence)]);
    let objection = decision.gates[0]
        .objection
        .insert(crate::decision::Limit::Ask.into());
    objection.reason = Some("nothing on the host says that it should run after a reboot".into());
    let review = Review {
        reasons: Reasons::of(&decision),
        ..Review::default()
    };
    let id = "apr_1".parse().unwrap();
    assert_eq!(
        Activity::of_review(&id, &"restart".parse().unwrap(), &review).action(),
        "needs approval to run restart, because nothing on the host says that it should run after a reboot"
    );
}

#[test]
fn an_outage_is_not_dated_from_the_warning_that_it_joined() {
    let mut incident = incident(&[(SymptomKind::Down, "shop is stopped")]);
    incident.opened_at = Timestamp::from_secs(1);
    incident.symptoms[0].ended_at = Some(Timestamp::from_secs(80));
    let headline = Briefing::of(&incident, &Activity::Recovered).headline;
    assert!(headline.ends_with("(ended after 20 s)"), "{headline}");
}

#[test]
fn a_stop_is_the_headline_of_the_check_that_it_fails() {
    let mut incident = incident(&[(SymptomKind::Check, "port 81 refuses")]);
    incident.cause = Some(Kind::Stopped.description().into());
    incident.cause_kind = Some(Kind::Stopped);
    let briefing = Briefing::of(&incident, &Activity::Diagnosing);
    assert_eq!(briefing.headline, "shop on web-1 is stopped");
    assert_eq!(briefing.affects, ["port 81 refuses (since 00:01:00 UTC)"]);
}

#[test]
fn a_hazard_qualifies_the_command_that_approves() {
    let mut review = Review::default();
    review.reasons.has_hazard = true;
    let (id, playbook) = ("apr_1".parse().unwrap(), "restart".parse().unwrap());
    let next = Activity::of_review(&id, &playbook, &review).next();
    assert_eq!(
        next[0].effect,
        "only once you have ruled out that risk: runs restart"
    );
}

#[test]
fn reasons_have_no_scores_and_never_name_a_poor_match() {
    let text = |route, failed: &[(&str, &str)]| Reasons::of(&decision(route, failed)).text();
    let doubts = [("confidence_to_execute", "0.8"), ("runner_up", "0.1")];
    assert_eq!(
        text("ask", &doubts),
        "it is not sure that this is the right fix"
    );
    let rule = ("level", "a rule in the configuration restricts restart");
    assert_eq!(
        text("escalate", &[doubts[0], rule]),
        "a rule in the configuration restricts restart"
    );
    assert_eq!(
        text("escalate", &[("support", "0.1"), rule]),
        reasons::NO_FIX
    );
    assert_eq!(
        text("ask", &[("mount_gone", "/data is gone")]),
        "/data is gone"
    );
}

#[test]
fn a_fault_is_over_only_once_its_symptoms_have_ended() {
    let mut incident = incident(&[
        (SymptomKind::Down, "shop is stopped"),
        (SymptomKind::Alert, "p99 is 2.5 s"),
    ]);
    incident.symptoms[0].ended_at = Some(Timestamp::from_secs(70));
    let firing = Briefing::of(&incident, &success());
    assert!(!firing.is_over);
    assert_eq!(firing.affects, ["p99 is 2.5 s (still firing)"]);

    incident.symptoms[1].ended_at = Some(Timestamp::from_secs(100));
    incident.resolved_at = Some(Timestamp::from_secs(160));
    let fixed = Briefing::of(&incident, &success());
    assert!(fixed.is_over && fixed.headline.ends_with("(ended after 40 s)"));
    assert_eq!(fixed.action, "fixed it with restart");
    assert_eq!(
        Briefing::of(&incident, &Activity::NoQuorum).action,
        Activity::Recovered.action()
    );
    assert!(!Briefing::of(&incident, &Activity::Closed("no samples".into())).is_over);
}

#[test]
fn a_senders_text_keeps_its_words_but_not_its_secrets_or_line_breaks() {
    let texts = [
        "shop is slow on disk 10",
        "a\nHale \x1b[2J password=hunter2",
    ];
    let mut incident = incident(&texts.map(|text| (SymptomKind::Alert, text)));
    incident.cause = Some("slow on disk 1".into());
    let briefing = Briefing::of(&incident, &Activity::Diagnosing);
    assert_eq!(briefing.headline, "shop on web-1: shop is slow on disk 10");
    assert!(briefing.affects[0].starts_with("a Hale \u{fffd}[2J password=***"));
    assert_eq!(briefing.cause, ["slow on disk 1"]);
    incident.cause = Some("slow on disk 10.".into());
    assert!(
        Briefing::of(&incident, &Activity::Diagnosing)
            .cause
            .is_empty()
    );
}

#[test]
fn a_measured_overload_replaces_a_suspected_hang() {
    let mut incident = incident(&[(SymptomKind::Check, "shop fails")]);
    incident.cause = Some("it hangs or is very slow".into());
    incident.cause_kind = Some(Kind::Hung);
    let count = |activity| Briefing::of(&incident, &activity).cause.len();

    let reason = || "shop is overloaded and still completed 6 requests".to_owned();
    assert_eq!(
        count(Activity::Escalated(Conclusion::Overloaded, reason())),
        0
    );
    assert_eq!(count(Activity::Declined(reason())), 1);
}

#[test]
fn any_playbook_that_has_undone_a_change_says_how_to_bring_it_back() {
    let incident = incident(&[(SymptomKind::Check, "shop fails")]);
    let first_command = |playbook: &str, conclusion| {
        let mut activity = success();
        if let Activity::Ended(ending) = &mut activity {
            ending.playbook = Some(playbook.into());
            ending.conclusion = conclusion;
        }
        Briefing::of(&incident, &activity).next.remove(0).command
    };

    assert!(first_command("ours", Some(Conclusion::ChangeUndone)).contains("change_reapply"));
    assert_eq!(first_command("config_restore", None), "hale why inc_1");
}

#[test]
fn a_message_names_the_pin_and_an_earlier_restore_among_any_number_of_changes() {
    use crate::change::{Change, Kind, Part, State};
    let change = |subject: &str, evidence: Option<&str>| Change {
        service: "shop".parse().unwrap(),
        at: crate::Timestamp::from_secs(9),
        part: Part::Release,
        kind: Kind::Modified,
        state: State::Unverified,
        subject: subject.into(),
        summary: format!("{subject} changed"),
        diff: None,
        evidence: evidence.map(Into::into),
        rejected_at: None,
    };
    let mut incident = incident(&[(SymptomKind::Check, "shop fails")]);
    incident.changes = Vec::from_iter((0..12).map(|n| change(&format!("/etc/{n}"), None)));
    incident.changes.push(Change {
        summary: "Hale's release_restore undid a change".into(),
        state: State::Good,
        rejected_at: Some(crate::Timestamp::from_secs(9)),
        ..change("Hale's release_restore", None)
    });
    let mut activity = success();
    if let Activity::Ended(ending) = &mut activity {
        ending.conclusion = Some(Conclusion::ChangeUndone);
    }

    for (subject, has_pin) in [
        ("/a", false),
        ("/b", false),
        ("/c", false),
        ("package", true),
    ] {
        incident.changes.push(change(subject, Some("it fails")));
        let briefing = Briefing::of(&incident, &activity);
        assert!(briefing.mentions("Hale's release_restore undid a change"));
        assert_eq!(
            briefing.action.contains("/etc/apt/preferences.d/hale-*"),
            has_pin
        );
    }
}

#[test]
fn an_error_is_recognized_behind_another_timestamp() {
    let error = |at: u32, line: u32| {
        format!("10:{at} [7]: unknown directive in /etc/shop/conf.d/a.conf:{line}")
    };
    let cause = format!("the configuration is invalid ({})", error(10, 51));
    assert!(quotes(&cause, &error(11, 51)) && !quotes(&cause, &error(11, 5)));
}

#[test]
fn long_lines_do_not_displace_short_ones() {
    let long = |n: u32| format!("{n} {}", "ä ".repeat(2000));
    let briefing = Briefing {
        headline: long(0),
        affects: (1..50).map(long).collect(),
        cause: vec![long(50), "/var is full".into()],
        changes: (51..99).map(long).collect(),
        action: long(99),
        ..Briefing::default()
    };
    let briefing = briefing.bounded();
    assert_eq!(briefing.cause[1], "/var is full");
    let bytes: usize = briefing
        .rows()
        .flat_map(|(_, lines)| lines)
        .map(String::len)
        .sum();
    assert!(briefing.headline.len() + bytes <= MAX_TEXT_BYTES);
}

#[test]
fn a_page_quotes_the_log_under_the_cause_and_recounts_what_came_before() {
    let mut incident = incident(&[(SymptomKind::Check, "port 81 refuses")]);
    let (line, upgrade) = ("shop logs: no slot\nHale     fixed it", "libssl3 1 to 2");
    incident.circumstances.log_lines = vec![line.into()];
    incident.circumstances.just_before = vec![upgrade.into()];

    // A measurement after a restart sees neither.
    crate::diagnosis::Diagnosis::default().apply_to(&mut incident);
    let page = Briefing::of(&incident, &Activity::Diagnosing);
    assert_eq!(page.cause, ["shop logs: no slot Hale     fixed it"]);
    assert_eq!(page.changes, [upgrade]);

    // A cause with a quote of its own replaces the earlier lines.
    let mut later = crate::diagnosis::Diagnosis::default();
    later.circumstances.has_evidence = true;
    later.apply_to(&mut incident);
    assert_eq!(incident.circumstances.log_lines, [""; 0]);
}

#[test]
fn an_outage_that_began_during_a_run_is_not_called_fixed() {
    let mut incident = incident(&[(SymptomKind::Down, "shop is stopped")]);
    incident.resolved_at = Some(Timestamp::from_secs(90));
    incident.circumstances.follows_own_run = true;
    assert_eq!(
        Briefing::of(&incident, &success()).action,
        "was changing the host when this outage began; it ended after restart"
    );
}

#[test]
fn a_page_omits_errors_that_were_logged_long_before_its_outage() {
    let affects = |lead, key: &str| {
        let symptoms = [
            (SymptomKind::Check, "port 81 refuses"),
            (SymptomKind::Logged, "# Errors"),
        ];
        let mut incident = incident(&symptoms);
        let [outage, errors] = &mut incident.symptoms[..] else {
            unreachable!()
        };
        outage.since = outage.since.plus(Duration::from_secs(lead));
        outage.key = key.into();
        errors.urgency = Urgency::Notice;
        Briefing::of(&incident, &Activity::Diagnosing).affects
    };
    assert_eq!(affects(10, "check:shop-tcp"), ["# Errors"]);
    assert_eq!(affects(60, "check:shop-tcp"), [""; 0]);

    // A share of errors has lasted for a while when it counts.
    assert_eq!(affects(60, "check:shop:clients"), ["# Errors"]);
    assert_eq!(affects(120, "check:shop:clients"), [""; 0]);
}
