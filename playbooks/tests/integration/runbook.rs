//! Playbooks that are written from an incident.

use hale_model::{Digest, Incident};
use hale_playbooks::runbook::{Runbook, RunbookError};
use hale_playbooks::testing::{Case, Outcome, evaluate, read_cases};
use hale_playbooks::{Playbook, lint, parse, scripts};
use proptest::prelude::*;
use serde_json::{Value, json};

const AT: &str = "2026-02-12T11:26:00Z";

fn event(kind: &str, fields: Value, message: &str) -> Value {
    json!({
        "at": AT, "source": "log", "kind": kind, "fields": fields, "level": "error",
        "template": message, "message": message, "count": 1, "origin": "shop",
    })
}

/// Writes a playbook, and checks that it passes lint and its own tests.
fn write(events: &[Value], evidence: &[String]) -> Result<Playbook, RunbookError> {
    let incident: Incident = serde_json::from_value(json!({
        "id": "inc_20260212_112600_00000007", "host": "alpha.example.com", "environment": "test",
        "service": "shop", "tags": {}, "opened_at": AT, "updated_at": AT, "state": "open",
        "severity": "critical", "title": "", "anomalies": [], "events": events, "top_consumers": [],
        "signature": Digest::ZERO, "recurrence_30d": 0,
    }))
    .unwrap();
    let runbook = Runbook {
        name: "shop_fix",
        incident: &incident,
        description: incident.events.last().map_or("", |e| &e.message),
        evidence,
        script_path: "fix.sh",
        script: "#!/bin/sh\necho ${HOME}",
    };
    let (files, _) = runbook.write()?;
    let text = scripts::embed("p.yaml", &files.playbook, |_| Ok(runbook.script.into())).unwrap();
    assert_eq!(lint("p.yaml", &text), [], "{text}");
    assert!(!text.contains("alpha"), "{text}");
    let playbook = parse("p.yaml", &text).unwrap();
    for case in read_cases("p.test.yaml", &files.tests, &|_| Err(String::new())).unwrap() {
        assert_eq!(
            case.expect.compare(&evaluate(&playbook, &case)),
            [""; 0],
            "{text}"
        );
    }
    Ok(playbook)
}

fn runs(playbook: &Playbook, events: &[Value]) -> bool {
    let case = json!({ "incident": { "service": "shop", "events": events } });
    let report = evaluate(playbook, &serde_json::from_value::<Case>(case).unwrap());
    report.outcome == Outcome::Runs && report.probes.iter().all(|p| p.status.as_str() == "matches")
}

#[test]
fn a_playbook_matches_its_fault_on_another_host_and_no_other_fault() {
    let health = |status| {
        event(
            "health_check_failed",
            json!({"cause": "http_status", "status": status}),
            "",
        )
    };
    let unit = |unit: &str| {
        event(
            "unit_failed",
            json!({"unit": unit, "result": "timeout"}),
            "",
        )
    };
    let check = |name: &str| {
        event(
            "check_failed",
            json!({"check": name, "cause": "output"}),
            "",
        )
    };
    let alert = |name: &str, id: &str| event("alert", json!({"name": name, "id": id}), "");
    let log = |line| event("log", json!({}), line);
    for ([fault, same, other], verification) in [
        ([503, 503, 500].map(health), "health_check_passes"),
        (
            ["a.service", "a.service", "b.service"].map(unit),
            "unit_has_recovered",
        ),
        (
            ["a@alpha.service", "a@beta.service", "b@beta.service"].map(unit),
            "symptom_has_ended",
        ),
        (["orders", "orders", "mail"].map(check), "check_passes"),
        (
            [alert("Stuck", "1"), alert("Stuck", "2"), alert("Slow", "1")],
            "symptom_has_ended",
        ),
        (
            [
                log("Feb 12 11:26:00 alpha shop[41]: the queue is locked by 7"),
                log("Mar 3 01:02:03 beta shop[977]: the queue is locked by 12"),
                log("Feb 12 11:26:00 alpha shop[41]: the queue is empty"),
            ],
            "line_has_stopped",
        ),
    ] {
        let playbook = write(&[fault], &[]).unwrap();
        assert!(
            runs(&playbook, &[same]) && !runs(&playbook, &[other]),
            "{verification}"
        );
        assert!(
            playbook
                .verification
                .iter()
                .any(|step| step.name == verification)
        );
    }
}

#[test]
fn the_text_of_an_audit_record_is_enough() {
    for (evidence, verification) in [
        (
            "3 × health check web of shop fails: it answers with HTTP status 503",
            "health_check_passes",
        ),
        (
            "1 × systemd unit shop.service failed: result exit-code, exit status 3",
            "unit_has_recovered",
        ),
        (
            r#"custom.depth{instance="alpha",queue="mail"} was 12.0k, normally 40"#,
            "metric_recedes",
        ),
    ] {
        assert_eq!(
            write(&[], &[evidence.into()]).unwrap().verification[0].name,
            verification
        );
    }
    assert!(matches!(write(&[], &[]), Err(RunbookError::NoSignal)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn hostile_text_stays_text(
        text in r#"([a-c'"\\(\[*.|: #\n\x1bé]|\$\{secret\.a\}|\nsteps: |'\) \|\| true){1,6}"#,
    ) {
        let events = [
            event("alert", json!({"name": format!("Stuck{text}")}), ""),
            event("log", json!({}), &format!("locked {text}")),
        ];
        let playbook = write(&events, &[]).unwrap();
        prop_assert_eq!(playbook.steps.len(), 1);
        prop_assert!(runs(&playbook, &events));
        prop_assert!(!runs(&playbook, &events[..1]) && !runs(&playbook, &events[1..]));
    }
}
