//! The JSON that describes an incident in the audit log and in the API, as one template each.

use crate::scenarios::Scenario;
use crate::template::Template;
use hale_model::OutcomeStatus::{Escalated, RolledBack, Success};
use hale_model::record::RECORD_SCHEMA;
use serde_json::{Value, json};

/// The time from an incident's first signal to its end.
pub(crate) const DURATION_SECONDS: u64 = 42;
const RATIONALE: &str = "The playbook matches the incident with confidence 0.93, its probes \
    confirm the cause, and the runner-up is 0.41 behind.";
const EVENT: &str = "request failed after 3 attempts: upstream timed out while reading the \
    response header, client 10.12.0.17, request GET /api/v2/orders";

/// The templates of one scenario.
pub(crate) struct Documents {
    pub(crate) intent: Template,
    pub(crate) record: Template,
    /// An item of `GET /v1/incidents`.
    pub(crate) row: Template,
    /// The response to `GET /v1/incidents/{id}`.
    pub(crate) view: Template,
    /// The response to `GET /v1/incidents/{id}/why`.
    pub(crate) why: Template,
}

impl Documents {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let (decision, outcome) = (decision(scenario), outcome(scenario));
        let view =
            json!({ "incident": incident(scenario), "decision": decision, "outcome": outcome });
        let why = json!({
            "incident": row(scenario), "decision": decision, "outcome": outcome, "story": [],
        });
        Self {
            intent: Template::new(&intent(scenario)),
            record: Template::new(&record(scenario)),
            row: Template::new(&row(scenario)),
            view: Template::new(&view),
            why: Template::new(&why),
        }
    }
}

fn intent(scenario: &Scenario) -> Value {
    let step = |name| {
        let argv = ["systemctl", name, scenario.service];
        json!({
            "name": name, "action": { "type": "command", "argv": argv, "timeout": "30s" },
            "reason": "Returns the service to its last known good state.",
            "fail_action": "rollback", "undoes": null,
        })
    };
    json!({
        "schema": "hale.intent.v1", "at": "$opened$", "mode": { "mode": "autonomous" },
        "plan": {
            "execution": "$execution$", "incident": "$id$", "host": "$host$",
            "service": scenario.service, "scope": { "service": ["$host$", scenario.service] },
            "playbook": scenario.playbook, "version": "1.0.0", "playbook_digest": "$digest$",
            "params": { "unit": scenario.service, "grace": "10s" }, "idempotent": true,
        },
        "plan_digest": "$digest$", "confidence_ppm": 930_000, "rationale": RATIONALE,
        "steps": (["reset-failed", "reload", "restart"].map(step)),
    })
}

fn record(scenario: &Scenario) -> Value {
    let has_run = scenario.has_run();
    let log = |kind: &str, steps: &[&str], is_written: bool| -> Vec<Value> {
        let line = |step| {
            json!({
                "step": step, "kind": kind, "at": "$ended$", "duration_ms": 120, "attempts": 1,
                "status": "success", "message": "completed within its timeout",
                "result": { "exit_code": 0, "stdout": "ActiveState=active", "stderr": "" },
            })
        };
        steps.iter().filter(|_| is_written).map(line).collect()
    };
    let anomaly = json!({
        "metric": scenario.metric, "value": 98.2, "baseline_mean": 41.5, "baseline_stddev": 7.25,
        "sigma": 7.8, "severity": severity(scenario), "trend_per_hour": 12.5,
    });
    json!({
        "schema": RECORD_SCHEMA, "incident_id": "$id$",
        "execution_id": has_run.then_some("$execution$"),
        "timestamp_first_signal": "$opened$", "timestamp_start": "$opened$",
        "timestamp_end": "$ended$", "duration_seconds": DURATION_SECONDS,
        "incident_context": {
            "host": "$host$", "environment": "test", "title": scenario.title,
            "tags": { "service": scenario.service, "team": "shop", "region": "eu-west-1" },
            "severity": severity(scenario), "anomaly": anomaly, "anomalies": [anomaly],
            "events": [format!("17 × {EVENT}")], "recurrence_30d": 3,
            "top_consumers": [format!("{} 3.1 GB of memory", scenario.service)],
        },
        "decision": {
            "playbook_selected": has_run.then_some(scenario.playbook),
            "playbook_version": has_run.then_some("1.0.0"),
            "plan_digest": has_run.then_some("$digest$"),
            "execution_mode": if has_run { "autonomous" } else { "none" },
            "confidence": 0.93, "decision_rationale": RATIONALE,
            "approval_required": false, "approved_by": null,
        },
        "pre_check_log": log("check", &["unit_exists", "may_restart", "still_failing"], has_run),
        "execution_log": log("command", &["reset-failed", "reload", "restart"], has_run),
        "verification_log": log("check", &["unit_active", "health_check"], has_run),
        "rollback_log": log("command", &["restore"], scenario.outcome == RolledBack),
        "outcome": outcome(scenario),
        "audit_metadata": {
            "node_id": "$node$", "fence": "#$fence$#",
            "compliance_tags": ["soc2_cc7.3", "soc2_cc7.4"],
        },
    })
}

fn severity(scenario: &Scenario) -> &'static str {
    match scenario.has_run() {
        true => "critical",
        false => "warning",
    }
}

fn route(scenario: &Scenario) -> &'static str {
    match scenario.outcome {
        Escalated => "escalate",
        _ => "execute",
    }
}

fn outcome(scenario: &Scenario) -> Value {
    json!({
        "status": scenario.outcome, "resolution_time_seconds": DURATION_SECONDS,
        "verification_passed": scenario.outcome == Success,
        "rollback_triggered": scenario.outcome == RolledBack,
        "human_intervention_required": scenario.outcome == Escalated,
        "reason": "The simulated host reported this outcome.",
    })
}

fn row(scenario: &Scenario) -> Value {
    json!({
        "id": "$id$", "host": "$host$", "service": scenario.service, "title": scenario.title,
        "severity": severity(scenario), "state": "$state$", "opened_at": "$opened$",
        "updated_at": "$ended$", "resolved_at": "#$resolved$#", "playbook": scenario.playbook,
        "confidence": 0.93, "route": route(scenario), "outcome": scenario.outcome,
        "urgency": "notice",
    })
}

fn incident(scenario: &Scenario) -> Value {
    let event = json!({
        "at": "$opened$", "source": "log", "service": scenario.service, "level": "error",
        "template": EVENT, "message": EVENT, "count": 17, "origin": "/var/log/shop/error.log",
    });
    json!({
        "id": "$id$", "host": "$host$", "service": scenario.service, "title": scenario.title,
        "severity": severity(scenario), "state": "$state$", "opened_at": "$opened$",
        "updated_at": "$ended$", "resolved_at": "#$resolved$#", "environment": "test",
        "tags": { "team": "shop" }, "anomalies": [], "events": [event], "top_consumers": [],
        "signature": "$digest$", "recurrence_30d": 3,
    })
}

fn decision(scenario: &Scenario) -> Value {
    let candidate = json!({
        "playbook": scenario.playbook, "version": "1.0.0", "similarity": 0.93, "features": {},
    });
    json!({
        "incident": "$id$", "at": "$opened$", "text": scenario.title, "matches": [candidate],
        "confidence": { "similarity": 0.93, "history": 0, "recurrence": 0, "total": 0.93 },
        "route": route(scenario), "rationale": RATIONALE, "gates": [], "took_us": 900,
    })
}
