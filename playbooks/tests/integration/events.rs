//! `signature.events`: what it matches and what lint reports.

use expect_test::expect;
use hale_model::Event;
use hale_playbooks::{lint, parse};
use serde_json::{Value, json};

fn playbook(signature: &str) -> String {
    format!(
        r#"metadata:
  name: example
  version: "1.0.0"
  description: >
    An example service does not answer and its health check fails again and again. Restarts it and
    watches until it answers.
  idempotent: false
  signature:
    series: [{{ metric: health.up }}]
    {signature}
steps:
  - {{ name: restart, type: command, argv: [example] }}
verification:
  - {{ name: responds, type: http_check, url: "http://127.0.0.1/" }}
no_rollback_reason: A restart cannot be undone.
"#
    )
}

fn matches(pattern: &str, kind: &str, fields: &Value) -> bool {
    let playbook = parse("p.yaml", &playbook(&format!("events: [{pattern}]"))).unwrap();
    let event = json!({
        "at": hale_model::Timestamp::default(), "source": "unit", "level": "error", "count": 1,
        "template": "", "message": "", "origin": "", "kind": kind, "fields": fields,
    });
    let event: Event = serde_json::from_value(event).unwrap();
    playbook.signature.events[0].matches(&event)
}

#[test]
fn an_entry_needs_one_of_its_kinds_and_one_value_of_each_field() {
    let unit = json!({ "unit": "nginx.service", "result": "exit-code", "restart_loop": false });
    for (pattern, expected) in [
        ("{ kind: unit_failed }", true),
        ("{ kind: unit_down }", false),
        ("{ kind: [unit_down, unit_failed], unit: 'nginx*' }", true),
        ("{ kind: unit_failed, unit: nginx }", false),
        ("{ kind: unit_failed, result: [timeout, exit-code] }", true),
        (
            "{ kind: unit_failed, result: exit-code, restart_loop: true }",
            false,
        ),
        ("{ kind: unit_failed, exit_status: 203 }", false),
    ] {
        assert_eq!(
            matches(pattern, "unit_failed", &unit),
            expected,
            "{pattern}"
        );
    }
    let pattern = "{ kind: health_check_failed, status: [502, 503] }";
    assert!(matches(
        pattern,
        "health_check_failed",
        &json!({ "status": 503 })
    ));
}

#[test]
fn a_signature_without_events_is_digested_as_before() {
    let parsed = parse("p.yaml", &playbook("events: []")).unwrap();
    let signature = serde_json::to_value(&parsed.signature).unwrap();
    assert!(signature.get("events").is_none());
    let with = parse("p.yaml", &playbook("events: [{ kind: unit_down }]")).unwrap();
    assert_ne!(with.digest, parsed.digest);
}

#[test]
fn an_unknown_kind_field_or_value_is_an_error_with_a_suggestion() {
    let signature = "events:
      - { kind: unit_faild }
      - { kind: log }
      - { kind: unit_failed, reslt: timeout, exit_status: '1' }
      - { kind: health_check_failed, cause: [timeout, refuse] }
      - { kind: [] }
      - unit_failed";
    let findings = lint("p.yaml", &playbook(signature));
    let errors = findings.iter().filter(|finding| finding.is_error());
    let errors: Vec<_> = errors.map(ToString::to_string).collect();
    expect![[r#"
        p.yaml:11:17: error: unknown event kind "unit_faild"
            did you mean `unit_failed`?
        p.yaml:12:17: error: log lines have no fields to match
            add a pattern to `signature.logs`
        p.yaml:13:30: error: the event `unit_failed` has no field `reslt`
            did you mean `result`?
        p.yaml:13:59: error: `exit_status` is never "1"
            use an unquoted integer
        p.yaml:14:55: error: `cause` is never "refuse"
            did you mean `refused`?
        p.yaml:15:17: error: `kind` is an empty list, which matches no event
            list at least one value
        p.yaml:16:9: error: an entry of `events` must be a map with a `kind`
            write it as `{ kind: unit_failed }`"#]]
    .assert_eq(&errors.join("\n"));
}

fn wording_findings(file: &str, text: &str) -> Vec<String> {
    let findings = lint(file, text).into_iter();
    let findings = findings.filter(|finding| finding.message.contains("Hale's own"));
    findings.map(|finding| finding.to_string()).collect()
}

#[test]
fn a_pattern_for_hales_wording_gets_a_warning_that_names_the_kind() {
    for (pattern, kind) in [
        (r"unit nginx\.service failed: result", Some("unit_failed")),
        ("health check .*web.* fails", Some("health_check_failed")),
        (r"no\s+answer\s+within", Some("health_check_failed")),
        (
            "has (become|turned) read-only",
            Some("filesystem_read_only"),
        ),
        ("connection refused", None),
        ("timed out|no answer", None),
        ("certificate .*expired", None),
        ("Failed with result .timeout", None),
    ] {
        let in_logs = playbook(&format!("logs: ['{pattern}']"));
        let condition = format!("incident.events.exists(e, e.message.matches(r'{pattern}'))");
        let probe = format!(
            "diagnose:\n  - name: seen\n    type: condition\n    condition: {condition:?}\n"
        );
        for text in [in_logs, playbook("") + &probe] {
            assert!(parse("p.yaml", &text).is_ok(), "{text}");
            let found = wording_findings("p.yaml", &text).concat();
            match kind {
                Some(kind) => assert!(found.contains(&format!("`{kind}`")), "{pattern}: {found}"),
                None => assert_eq!(found, ""),
            }
        }
    }
}
