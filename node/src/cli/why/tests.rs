//! `hale why` for typical and extreme incidents.

use super::*;
use hale_api::explain::playbook;
use hale_model::ledger::ApprovalState;
use hale_model::{Digest, NodeId};
use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;

const ID: &str = "inc_20260212_112600_a8f3b2c1";
const AT: &str = "2026-02-12T11:26:00Z";

fn gate(name: &str, passed: bool) -> Value {
    json!({"name": name, "passed": passed, "value": "v", "needed": "n", "flip": "f"})
}

fn event(stage: &str, text: &str, detail: Value) -> Value {
    json!({
        "seq": 1, "at": AT, "stage": stage, "incident": ID, "host": "db-01", "service": "shop",
        "text": text, "detail": detail,
    })
}

fn step(stage: &str, name: &str, status: &str) -> Value {
    let text = format!("{name}: {status}: `result.exit == 0` is false");
    event(
        stage,
        &text,
        json!({"step": name, "status": status, "duration_ms": 1200}),
    )
}

fn recorded(playbook: &str, status: &str) -> Value {
    event(
        "recorded",
        "",
        json!({"playbook": playbook, "status": status, "index": 9}),
    )
}

/// Returns an incident whose best match is `service_restart`, with these gates failing.
fn incident(confidence: f64, route: &str, failed: &[&str], outcome: Option<&str>) -> Value {
    let names = [
        "confidence_to_ask",
        "confidence_to_execute",
        "runner_up",
        "level",
        "maintenance",
    ];
    let gates = names.map(|name| gate(name, !failed.contains(&name)));
    json!({
        "incident": {
            "id": ID, "host": "db-01", "service": "shop", "severity": "critical", "state": "open",
            "title": "shop on db-01: health check fails", "opened_at": AT, "updated_at": AT,
        },
        "decision": {
            "incident": ID, "at": AT, "text": "health check fails", "read_by": "embedded",
            "matches": [{
                "playbook": "service_restart", "version": "1.27.0", "similarity": confidence,
                "features": {"dense_sentence": 0.6572},
                "findings": [{
                    "probe": "it_hangs", "found": true, "is_strong": true, "took_ms": 4,
                    "saw": "`result.count > 0` holds",
                }],
            }],
            "confidence": {
                "similarity": confidence, "history": 0.0, "recurrence": 0.0, "total": confidence,
            },
            "route": route, "rationale": "r", "gates": gates, "took_us": 900,
        },
        "story": [],
        "outcome": outcome.map(|status| json!({
            "status": status, "resolution_time_seconds": 8.6, "verification_passed": true,
            "rollback_triggered": false, "human_intervention_required": false,
            "reason": "the outcome's reason",
        })),
        "entry": {"index": 9, "hash": Digest::of(b"a"), "previous": Digest::of(b"b")},
    })
}

fn parsed(why: &Value) -> Why {
    serde_json::from_value(why.clone()).unwrap()
}

fn rendered(why: &Value, context: &Context, verbose: bool) -> Vec<String> {
    let mut out = Out::plain();
    out.verbose = verbose;
    sections::render(&parsed(why), context, &out).lines
}

#[track_caller]
fn check(why: &Value, decision: &str, reason: &str, shown: Option<&str>) {
    let lines = rendered(why, &Context::default(), false);
    let expected = [
        "Incident: shop on db-01: health check fails".to_owned(),
        format!("Decision: {decision}"),
        format!("Reason:   {reason}"),
        String::new(),
    ];
    assert_eq!(lines[..4], expected);
    assert_eq!(playbook(&parsed(why)), shown);
}

#[test]
fn the_first_three_lines_give_the_incident_the_decision_and_the_reason() {
    let restart = Some("service_restart");
    let passed = "The playbook matches with confidence 0.98, and all gates passed";
    for (outcome, decision) in [
        (None, "Run service_restart"),
        (Some("success"), "Ran service_restart, which succeeded"),
        (
            Some("would_have_run"),
            "Would have run service_restart (observe mode)",
        ),
    ] {
        check(
            &incident(0.98, "execute", &[], outcome),
            decision,
            passed,
            restart,
        );
    }
    check(
        &incident(
            0.8999,
            "ask",
            &["confidence_to_execute", "runner_up"],
            Some("denied"),
        ),
        "Requested approval for service_restart, which was denied",
        "Confidence is 0.89, but unattended runs need a higher confidence (+1 more)",
        restart,
    );
    check(
        &incident(0.98, "execute", &[], Some("aborted")),
        "Started service_restart, which stopped before any change",
        "the outcome's reason",
        restart,
    );
}

#[test]
fn a_poor_match_is_only_a_candidate() {
    let mut why = incident(0.07, "escalate", &["confidence_to_ask"], Some("escalated"));
    why["story"] = json!([recorded("service_restart", "escalated")]);
    let reason = "No playbook matches: the best confidence, 0.07, is below the approval threshold";
    check(&why, "Escalated to an operator", reason, None);
    let mut lines = rendered(&why, &Context::default(), false);
    lines.retain(|line| line.contains("service_restart"));
    assert_eq!(lines, ["  0.07  service_restart"]);

    why["story"] = json!([recorded("tmp_cleanup", "success")]);
    why["outcome"]["status"] = json!("success");
    check(
        &why,
        "Ran tmp_cleanup, which succeeded",
        reason,
        Some("tmp_cleanup"),
    );
}

#[test]
fn a_good_match_is_shown_when_another_gate_stops_it() {
    check(
        &incident(0.95, "escalate", &["level"], Some("escalated")),
        "Escalated to an operator; the best match is service_restart",
        "Confidence is 0.95, but the playbook may not run unattended here",
        Some("service_restart"),
    );
    check(
        &incident(0.95, "escalate", &["maintenance"], None),
        "Held for maintenance; nothing runs",
        "A maintenance window pauses remediation and notifications",
        Some("service_restart"),
    );
}

#[test]
fn the_reason_names_the_cause_of_a_lowered_level() {
    let mut why = incident(0.95, "ask", &["level"], None);
    why["decision"]["gates"][3]["value"] =
        json!("the playbook needs approval: ask, the node is in ask mode");
    let lines = rendered(&why, &Context::default(), false);
    assert_eq!(
        lines[2],
        "Reason:   Confidence is 0.95, but autonomy is limited: the node is in ask mode"
    );
}

#[test]
fn the_other_gates_of_a_poor_match_are_not_listed() {
    let why = incident(0.07, "escalate", &["confidence_to_ask", "runner_up"], None);
    let page = rendered(&why, &Context::default(), false).concat();
    assert!(page.contains("confidence_to_ask") && !page.contains("runner_up"));
}

#[test]
fn the_outcome_of_an_earlier_playbook_is_not_attributed_to_the_next() {
    let mut why = incident(0.98, "execute", &[], Some("failed"));
    why["story"] = json!([
        recorded("tmp_cleanup", "failed"),
        event("confident", "", Value::Null)
    ]);
    let lines = rendered(&why, &Context::default(), false);
    assert_eq!(lines[1], "Decision: Run service_restart");
}

#[test]
fn an_approval_that_the_executor_requires_overrides_the_route() {
    let approval = json!({
        "id": "apr_20260212_112604_77c0a1ee", "incident": ID, "host": "db-01",
        "node": NodeId::from_bytes([1; 32]), "playbook": "service_restart", "version": "1.27.0",
        "plan_digest": Digest::of(b"p"), "plan": {}, "rationale": "mode is ask", "confidence": 0.98,
        "asked_at": AT, "expires_at": AT, "state": ApprovalState::Waiting,
    });
    let context = Context {
        evidence: Vec::new(),
        approval: serde_json::from_value(approval).unwrap(),
    };
    let lines = rendered(&incident(0.98, "execute", &[], None), &context, false);
    assert_eq!(
        lines[1],
        "Decision: Waiting for approval to run service_restart"
    );
    assert!(lines[2].ends_with("requires approval"), "{lines:#?}");
    assert!(
        lines
            .concat()
            .contains("hale approve apr_20260212_112604_77c0a1ee")
    );
}

#[test]
fn internals_need_verbose() {
    let mut why = incident(0.8, "ask", &["runner_up"], Some("failed"));
    why["story"] = json!([
        step("checked", "not_in_maintenance", "success"),
        step("acted", "restart_unit", "skipped"),
        step("acted", "restart_by_command", "success"),
        step("verified", "it_answers", "failed"),
    ]);
    let [short, long] = [false, true].map(|v| rendered(&why, &Context::default(), v).join("\n"));
    for shown in ["restart_by_command", "it_answers", "runner_up", "it_hangs"] {
        assert!(short.contains(shown), "{shown}:\n{short}");
    }
    for hidden in [
        "result.",
        "dense_sentence",
        "restart_unit",
        "not_in_maintenance",
        "✓ level",
    ] {
        assert!(
            !short.contains(hidden) && long.contains(hidden),
            "{hidden}:\n{short}\n{long}"
        );
    }
}

#[test]
fn every_line_fits_100_columns_whatever_the_node_sends() {
    for piece in [
        "word ",
        "x",
        "接続がタイムアウト ",
        "漢",
        "⚠\u{fe0f}",
        "e\u{301}",
        "a\tb\n\x1b[2J",
    ] {
        let long = json!(piece.repeat(300));
        let mut why = incident(0.8, "ask", &["runner_up"], Some("failed"));
        why["story"] = json!([
            step("acted", "restart", "success"),
            step("acted", "x", "failed")
        ]);
        for field in [
            "/incident/title",
            "/decision/text",
            "/decision/read_by",
            "/decision/rationale",
            "/decision/matches/0/findings/0/probe",
            "/decision/matches/0/findings/0/saw",
            "/decision/gates/2/name",
            "/decision/gates/2/value",
            "/decision/gates/2/needed",
            "/decision/gates/2/flip",
            "/story/0/detail/step",
            "/story/1/text",
            "/outcome/reason",
        ] {
            *why.pointer_mut(field).unwrap() = long.clone();
        }
        let context = Context {
            evidence: vec![piece.repeat(300); 20],
            approval: None,
        };
        for verbose in [false, true] {
            let lines = rendered(&why, &context, verbose);
            assert!(lines[0].ends_with('…') && lines[2].starts_with("Reason:"));
            assert!(verbose || lines.len() < 70, "{} lines", lines.len());
            for line in lines {
                assert!(
                    line.width() <= 100 && !line.contains(char::is_control),
                    "{line}"
                );
            }
        }
    }
}

#[test]
fn a_change_is_shown_verbatim_but_cannot_control_the_terminal() {
    let mut why = incident(0.98, "execute", &[], None);
    why["cause"] = json!("Unknown directive `a > b`");
    why["changes"] = json!([{
        "service": "shop", "at": AT, "part": "configuration", "kind": "modified",
        "state": "pending", "subject": "/a", "summary": "/a\nb changed",
        "diff": format!("@@ -1 +1 @@\n-  if `a > b`\n+\x1b[2J\n{}", format!("+{}\n", "語".repeat(99)).repeat(40)),
    }]);
    let lines = rendered(&why, &Context::default(), false);
    assert_eq!(
        lines[5..10],
        [
            "  cause       Unknown directive `a > b`",
            "  change      /a b changed (2026-02-12 11:26:00 UTC; pending, not loaded)",
            "              @@ -1 +1 @@",
            "              -  if `a > b`",
            "              +\u{fffd}[2J",
        ]
    );
    assert!(lines.iter().all(|line| line.width() <= 100));
    assert!(lines.concat().contains("and 3 more with --verbose"));
}
