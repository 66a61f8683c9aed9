//! Approves a request as an operator would, and checks the fix and what follows it.

use super::case::{Case, Expect};
use super::node::{Node, POLL_INTERVAL};
use super::runner::RUN_TIMEOUT;
use super::stop;
use super::verdict::{self, Seen};
use hale_model::Timestamp;
use serde_json::Value;
use std::time::Duration;

/// How long the operator takes to respond. The node evaluates the incident again meanwhile.
pub(crate) const RESPONSE_DELAY: Duration = Duration::from_secs(20);
/// An incident that only log lines showed resolves after 60 s without them.
const RESOLUTION_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the node is watched after the run. It reports a fault that persists after 15 s.
const FOLLOW_UP_PERIOD: Duration = Duration::from_secs(20);

/// Returns the earliest request for the case's playbook or, once that has succeeded, for another
/// that the case allows.
pub(crate) fn first_request<'a>(case: &Case, seen: &'a Seen) -> Option<&'a Value> {
    earliest(case, seen, |_| true)
}

/// Returns the earliest such request that a notification names, or else the first. One that was
/// replaced before its announcement has reached no operator.
pub(crate) fn first_announced<'a>(
    case: &Case,
    seen: &'a Seen,
    notifications: &[String],
) -> Option<&'a Value> {
    let is_named = |id: &str| notifications.iter().any(|text| text.contains(id));
    let is_announced = |request: &Value| request["id"].as_str().is_some_and(is_named);
    earliest(case, seen, is_announced).or_else(|| first_request(case, seen))
}

fn earliest<'a>(case: &Case, seen: &'a Seen, counts: impl Fn(&Value) -> bool) -> Option<&'a Value> {
    let requests = seen.approvals.values().filter(|request| counts(request));
    let requests = requests.filter(|request| {
        let playbook = request["playbook"].as_str().unwrap_or_default();
        case.wanted().is_none_or(|name| playbook == name)
            || seen.success(case).is_some() && case.allows(playbook)
    });
    requests.min_by_key(|request| request["asked_at"].as_str()?.parse::<Timestamp>().ok())
}

/// Returns the case as it is judged once the request is approved.
pub(crate) fn approved(case: &Case, request: &Value) -> Case {
    let mut case = case.clone();
    case.spec.expect = Expect::Resolved;
    if case.spec.playbook.is_none() {
        case.spec.playbook = request["playbook"].as_str().map(str::to_owned);
    }
    case
}

/// Approves a request by its ID and digest, and returns the record of its run.
pub(crate) fn approve(node: &Node<'_>, request: &Value) -> Result<Value, String> {
    let [id, plan] = ["id", "plan_digest"].map(|key| request[key].as_str().unwrap_or_default());
    let earlier = node.records()?.len();
    let ended = node.cli(&["approve", id, "--plan", plan, "--by", "gallery"])?;
    if !ended.success() {
        return Err(format!("cannot approve {id}: {}", ended.output.trim()));
    }
    // A restart may first wait out systemd's stop timeout.
    let timeout = node.host.stretch(2 * RUN_TIMEOUT);
    stop::wait_for("the approved run is recorded", timeout, || {
        stop::sleep(POLL_INTERVAL).ok()?;
        node.records()
            .ok()?
            .into_iter()
            .skip(earlier)
            .find(|record| {
                record["incident_id"] == request["incident"]
                    && record["decision"]["approved_by"].is_string()
            })
    })
}

/// Returns whether the incident with this ID is open.
pub(crate) fn is_open(node: &Node<'_>, incident: &Value) -> Result<bool, String> {
    let open = node.list("/v1/incidents?state=open&limit=100", "incidents")?;
    Ok(open.iter().any(|row| row["id"] == *incident))
}

/// Approves a request. Fails unless its run succeeds and ends the incident.
pub(crate) fn fix(node: &Node<'_>, request: &Value, seen: &mut Seen) -> Result<(), String> {
    let record = approve(node, request)?;
    let (status, reason) = (verdict::status(&record), &record["outcome"]["reason"]);
    if status != "success" {
        return Err(format!("the approved run ended as {status}: {reason}"));
    }
    settle(node, &record)?;
    seen.poll(node)
}

/// Waits until the incident of a successful run is resolved. Fails if anything follows the run.
pub(crate) fn settle(node: &Node<'_>, record: &Value) -> Result<(), String> {
    let fixed_at = node.host.now()?;
    let mut later = Seen::default();
    let mut is_settled = || {
        later.poll(node)?;
        if let Some(what) = sequel(record, &later) {
            return Err(format!("after the successful run: {what}"));
        }
        let has_waited = node.host.now()?.since(fixed_at) >= FOLLOW_UP_PERIOD;
        Ok(has_waited && later.running.is_empty() && !is_open(node, &record["incident_id"])?)
    };
    let timeout = node.host.stretch(RESOLUTION_TIMEOUT);
    stop::wait_for("the incident is resolved", timeout, || {
        Some(is_settled()).filter(|settled| *settled != Ok(false))
    })?
    .map(drop)
}

/// Describes a request, escalation or run that follows a record, for its incident or its service.
pub(crate) fn sequel(record: &Value, later: &Seen) -> Option<String> {
    let service_of = |record: &Value| record["incident_context"]["tags"]["service"].clone();
    let is_related = |incident: &Value, service: &Value| {
        *incident == record["incident_id"] || service.is_string() && *service == service_of(record)
    };
    let records = later.records.iter().skip_while(|r| *r != record).skip(1);
    let records = records
        .filter(|r| is_related(&r["incident_id"], &service_of(r)))
        .filter(|r| verdict::status(r) != "self_resolved");
    let mut approvals = later.approvals.clone();
    approvals.retain(|_, a| is_related(&a["incident"], &a["plan"]["plan"]["service"]));
    let related = Seen {
        records: records.cloned().collect(),
        approvals,
        running: vec![],
    };
    related.anything()
}
