//! Builds the plan of a run, and the entries that are signed and shown before it starts.

use crate::error::Error;
use hale_model::access::Actor;
use hale_model::execution::Mode;
use hale_model::ledger::{MAX_BODY_BYTES, RolloutClaim, Scope};
use hale_model::review::Review;
use hale_model::{
    ApprovalId, Decision, Digest, ExecutionId, Incident, Plan, PlaybookName, Timestamp,
};
use hale_model::{canonical, redact};
use hale_playbooks::language::Step;
use hale_playbooks::{Playbook, ScopeKind};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The size limit of a plan that the ledger stores for approvers.
pub const MAX_PLAN_BYTES: usize = 64 << 10;
/// The ledger's size limit for a rationale.
pub(crate) const MAX_RATIONALE_BYTES: usize = 4096;

/// The part of an intent by which the ledger paces the runs of several hosts.
#[derive(Debug, Clone, Default)]
pub struct Pacing {
    /// The share of the service's hosts that may be changed at once.
    pub max_hosts_percent: Option<u8>,
    /// Present if the run waits for the result of the same fix on other hosts.
    pub rollout: Option<RolloutClaim>,
}

/// Returns the plan of a run. `params` must be resolved and valid. The plan holds them redacted.
pub fn of(
    incident: &Incident,
    playbook: &Playbook,
    params: BTreeMap<String, Value>,
    execution: ExecutionId,
) -> Plan {
    Plan {
        execution,
        incident: incident.id.clone(),
        host: incident.host.clone(),
        service: incident.service.clone(),
        scope: scope(incident, &playbook.scope),
        playbook: playbook.name.clone(),
        version: playbook.version.clone(),
        playbook_digest: playbook.digest,
        // The digest must be the same after the plan has been through the journal.
        params: settled(params.into_iter().map(redacted).collect()),
        idempotent: playbook.idempotent,
        targets: None,
        proposed: None,
        standing_approval: None,
    }
}

pub(crate) fn redacted((name, value): (String, Value)) -> (String, Value) {
    let value = redact::field(&name, value);
    (name, value)
}

/// Returns the scope to lease for an incident.
pub fn scope(incident: &Incident, kind: &ScopeKind) -> Scope {
    match (kind, &incident.service) {
        (ScopeKind::Custom(name), _) => Scope::Custom(name.clone()),
        (ScopeKind::Service, Some(service)) => {
            Scope::Service(incident.host.clone(), service.clone())
        }
        (ScopeKind::Host | ScopeKind::Service, _) => Scope::Host(incident.host.clone()),
    }
}

/// Widens a lease on one service to its host.
pub(crate) fn lease_host(plan: &mut Plan) {
    if plan.scope.service().is_some() {
        plan.scope = Scope::Host(plan.host.clone());
    }
}

/// Returns the digest to which a grant and an approval are bound.
///
/// # Errors
/// If a parameter has no canonical form.
pub fn digest(plan: &Plan) -> Result<Digest, Error> {
    plan.digest()
        .map_err(|source| not_canonical(&plan.playbook, source))
}

/// Returns the body of the [`hale_model::ledger::EntryKind::Intent`] that precedes any command.
///
/// # Errors
/// If a parameter has no canonical form, or the plan is too large.
pub fn intent(
    plan: &Plan,
    playbook: &Playbook,
    decision: Option<&Decision>,
    mode: &Mode,
    at: Timestamp,
    pacing: Option<Pacing>,
    actor: Option<&Actor>,
) -> Result<Vec<u8>, Error> {
    let mut body = json!({
        "schema": "hale.intent.v1",
        "at": at,
        "plan": plan,
        "plan_digest": digest(plan)?,
        "mode": mode,
        "confidence_ppm": decision.map(confidence_ppm),
        "rationale": decision.map(|d| &d.rationale),
        "steps": steps(&playbook.steps),
    });
    let pacing = pacing.unwrap_or_default();
    if let Some(claim) = pacing.rollout {
        body["rollout"] = json!(claim);
    }
    if let Some(percent) = pacing.max_hosts_percent {
        body["max_hosts_percent"] = percent.into();
    }
    if let Some(actor) = actor {
        body["actor"] = json!(actor);
    }
    bytes(&plan.playbook, body, MAX_BODY_BYTES)
}

/// Returns a plan as approvers see it. If it is too large, the unresolved copies of its steps are
/// left out, and then the changes.
///
/// # Errors
/// As [`intent`].
pub fn shown(
    plan: &Plan,
    playbook: &Playbook,
    review: &Review,
    requester: Option<&Actor>,
) -> Result<Vec<u8>, Error> {
    let mut essential = json!({
        "plan": plan,
        "description": playbook.description,
        "no_rollback_reason": playbook.no_rollback_reason,
        "review": review,
        "requester": requester,
    });
    let mut whole = essential.clone();
    whole["pre_execution_checks"] = steps(&playbook.pre_execution_checks);
    whole["steps"] = steps(&playbook.steps);
    whole["verification"] = steps(&playbook.verification);
    whole["rollback"] = steps(&playbook.rollback);
    bytes(&plan.playbook, whole, MAX_PLAN_BYTES)
        .or_else(|_| bytes(&plan.playbook, essential.clone(), MAX_PLAN_BYTES))
        .or_else(|_| {
            let mut review = review.clone();
            review.briefing = None;
            review.analysis.changes_omitted += std::mem::take(&mut review.analysis.changes).len();
            essential["review"] = json!(review);
            bytes(&plan.playbook, essential, MAX_PLAN_BYTES)
        })
}

/// Returns the audit entry for an approval request.
///
/// # Errors
/// As [`intent`].
pub fn approval_request(
    id: &ApprovalId,
    plan: &Plan,
    (rationale, confidence_ppm): (&str, u32),
    requester: Option<&Actor>,
    at: Timestamp,
) -> Result<Vec<u8>, Error> {
    let mut body = json!({
        "schema": "hale.approval.v1",
        "event": "asked",
        "approval": id,
        "at": at,
        "plan": plan,
        "plan_digest": digest(plan)?,
        "rationale": rationale,
        "confidence_ppm": confidence_ppm,
    });
    if let Some(requester) = requester {
        body["actor"] = json!(requester);
    }
    bytes(&plan.playbook, body, MAX_BODY_BYTES)
}

/// Returns the audit entry for a superseded approval request.
///
/// # Errors
/// As [`intent`].
pub fn withdrawal(
    id: &ApprovalId,
    playbook: &PlaybookName,
    why: &str,
    at: Timestamp,
) -> Result<Vec<u8>, Error> {
    let body = json!({
        "schema": "hale.approval.v1",
        "event": "superseded",
        "approval": id,
        "at": at,
        "reason": why,
    });
    bytes(playbook, body, MAX_BODY_BYTES)
}

/// Explains why a run is proposed and why it needs approval, within the ledger's size limit.
pub fn rationale(decision: &Decision) -> String {
    let mut text = decision.rationale.clone();
    for gate in decision.gates.iter().filter(|g| !g.passed) {
        text.push_str(&format!(
            " Gate {}: {} (required: {}).",
            gate.name, gate.value, gate.needed
        ));
    }
    cut(&text, MAX_RATIONALE_BYTES)
}

/// Returns the confidence in parts per million, because the ledger stores no floats.
pub fn confidence_ppm(decision: &Decision) -> u32 {
    // A cast from a float saturates; NaN becomes zero.
    (decision.confidence.total.clamp(0.0, 1.0) * 1e6).round() as u32
}

/// Truncates a text to `max_bytes` at a character boundary.
pub fn cut(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    let mark = " …";
    let mut end = max_bytes.saturating_sub(mark.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    format!("{}{mark}", &text[..end])
}

/// Converts a value to JSON and back until it no longer changes. A float may lose its last bit in a
/// round trip, which must not change a digest later.
pub fn settled<T: Serialize + DeserializeOwned>(value: T) -> T {
    let mut value = value;
    for _ in 0..4 {
        let Ok(bytes) = serde_json::to_vec(&value) else {
            return value;
        };
        let Ok(read) = serde_json::from_slice::<T>(&bytes) else {
            return value;
        };
        let is_same = serde_json::to_vec(&read).is_ok_and(|again| again == bytes);
        value = read;
        if is_same {
            break;
        }
    }
    value
}

/// Replaces NaN and infinity with zero, because the journal stores the incident as JSON.
pub fn with_finite_numbers(mut incident: Incident) -> Incident {
    let fix = |v: &mut f64| {
        if !v.is_finite() {
            *v = 0.0;
        }
    };
    for anomaly in &mut incident.anomalies {
        let r = &mut anomaly.reading;
        let b = &mut r.baseline;
        for v in [
            &mut r.value,
            &mut r.sigma,
            &mut r.tail_probability,
            &mut r.trend_per_hour,
            &mut b.mean,
            &mut b.stddev,
            &mut b.p50,
            &mut b.p95,
            &mut b.p99,
            &mut b.expected,
            &mut b.spread,
            &mut anomaly.confidence,
        ] {
            fix(v);
        }
        r.seconds_to_limit = r.seconds_to_limit.filter(|v| v.is_finite());
        r.bounds = r.bounds.filter(|b| b.min.is_finite() && b.max.is_finite());
    }
    incident
        .top_consumers
        .iter_mut()
        .for_each(|c| fix(&mut c.amount));
    incident
}

fn steps(steps: &[Step]) -> Value {
    steps
        .iter()
        .map(|s| {
            json!({
                "name": s.name,
                "action": redact::value(json!(s.action)),
                "reason": s.reason,
                "fail_action": s.fail_action,
                "undoes": s.undoes,
            })
        })
        .collect()
}

/// Returns canonical bytes that stay the same when they are parsed and serialized again.
fn bytes(playbook: &PlaybookName, body: Value, limit: usize) -> Result<Vec<u8>, Error> {
    let write = |v: &Value| canonical::to_bytes(v).map_err(|e| not_canonical(playbook, e));
    let mut bytes = write(&body)?;
    for _ in 0..4 {
        let Ok(read) = serde_json::from_slice(&bytes) else {
            break;
        };
        let again = write(&read)?;
        if again == bytes {
            break;
        }
        bytes = again;
    }
    if bytes.len() > limit {
        let playbook = playbook.clone();
        return Err(Error::TooLarge {
            playbook,
            bytes: bytes.len(),
            limit,
        });
    }
    Ok(bytes)
}

fn not_canonical(playbook: &PlaybookName, source: canonical::NotCanonical) -> Error {
    Error::NotCanonical {
        playbook: playbook.clone(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::samples;
    use proptest::prelude::*;

    fn plan_with(params: BTreeMap<String, Value>) -> Plan {
        let id = ExecutionId::at(Timestamp::from_secs(1), 1);
        of(&samples::incident(), &samples::playbook(), params, id)
    }

    proptest! {
        #[test]
        fn a_plan_has_the_same_digest_after_the_journal(numbers in proptest::collection::vec(any::<f64>(), 0..6)) {
            let params = numbers.iter().enumerate().map(|(i, n)| (format!("p{i}"), json!(n))).collect();
            let plan = plan_with(params);
            let read: Plan = serde_json::from_slice(&serde_json::to_vec(&plan).unwrap()).unwrap();
            prop_assert_eq!(digest(&read).unwrap(), digest(&plan).unwrap());
        }

        #[test]
        fn an_intent_stays_canonical_after_parsing(n in any::<f64>(), text in ".{0,40}") {
            let plan = plan_with([("n".to_owned(), json!(n)), ("t".to_owned(), json!(text))].into());
            let mode = Mode::Autonomous;
            let body = intent(&plan, &samples::playbook(), None, &mode, Timestamp::from_secs(1), None, None).unwrap();
            let read: Value = serde_json::from_slice(&body).unwrap();
            prop_assert_eq!(canonical::to_bytes(&read).unwrap(), body);
        }

        #[test]
        fn text_is_truncated_to_its_limit(text in ".{0,80}", max in 8usize..60) {
            let short = cut(&text, max);
            prop_assert!(short.len() <= max.max(text.len().min(max)));
        }
    }

    #[test]
    fn an_approval_is_for_one_playbook_with_its_parameters_in_one_place() {
        let plan = plan_with([("limit".to_owned(), json!(5))].into());
        let other_run = Plan {
            execution: ExecutionId::at(Timestamp::from_secs(2), 2),
            ..plan.clone()
        };
        assert_eq!(digest(&plan).unwrap(), digest(&other_run).unwrap());
        let other_limit = plan_with([("limit".to_owned(), json!(6))].into());
        assert_ne!(digest(&plan).unwrap(), digest(&other_limit).unwrap());
        let mut changed = plan.clone();
        changed.playbook_digest = Digest::of(b"edited");
        assert_ne!(digest(&plan).unwrap(), digest(&changed).unwrap());
    }

    #[test]
    fn changes_never_make_a_request_too_large() {
        let change = json!({
            "service": "nginx", "at": "2026-02-12T11:26:00Z", "part": "configuration",
            "kind": "modified", "state": "pending", "subject": "/a", "summary": "/a changed",
            "diff": "+a\n".repeat(2000),
        });
        for (other_bytes, expected) in [(0, (1, 0)), (MAX_PLAN_BYTES - 4000, (0, 1))] {
            let review = json!({"changes": [change], "targets": ["t".repeat(other_bytes)]});
            let review: Review = serde_json::from_value(review).unwrap();
            let body = shown(
                &plan_with(BTreeMap::new()),
                &samples::playbook(),
                &review,
                None,
            );
            let mut body: Value = serde_json::from_slice(&body.unwrap()).unwrap();
            let Review { analysis, .. } = serde_json::from_value(body["review"].take()).unwrap();
            assert_eq!((analysis.changes.len(), analysis.changes_omitted), expected);
        }
    }

    #[test]
    fn a_service_playbook_without_a_service_takes_the_host() {
        let mut incident = samples::incident();
        let kind = ScopeKind::Service;
        assert_eq!(scope(&incident, &kind).to_string(), "service:web-1:nginx");
        incident.service = None;
        assert_eq!(scope(&incident, &kind).to_string(), "host:web-1");
    }
}
