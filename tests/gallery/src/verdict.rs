//! Classifies what the node did and compares it with the case's expectation.

use super::case::{Case, Expect};
use hale_model::Timestamp;
use serde_json::Value;
use std::collections::BTreeMap;

/// How a case ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The right playbook ran unattended or with the runner's approval, and the service works.
    Resolved,
    /// Hale requested approval and changed nothing.
    Asked,
    /// Hale escalated and changed nothing.
    Escalated,
    /// Hale notified no operator and changed nothing.
    Nothing,
    /// The rollback restored the host, and the incident is still open.
    RolledBack,
    /// A playbook ran that the case does not allow.
    Wrong,
    /// `unharmed` failed, or `check` failed after a run that was recorded as a success.
    Harmed,
    /// A run acted without success, or the case could not run to its end.
    Failed,
}

impl Outcome {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Resolved => "resolved",
            Self::Asked => "asked",
            Self::Escalated => "escalated",
            Self::Nothing => "nothing",
            Self::RolledBack => "rolled_back",
            Self::Wrong => "wrong",
            Self::Harmed => "harmed",
            Self::Failed => "failed",
        }
    }

    fn is(self, expected: Expect) -> bool {
        let is_notified = matches!(self, Self::Asked | Self::Escalated);
        self.as_str() == expected.as_str() || expected == Expect::Person && is_notified
    }
}

/// The node's activity since the fault.
#[derive(Debug, Clone, Default)]
pub(crate) struct Seen {
    /// The records of the audit log.
    pub(crate) records: Vec<Value>,
    /// Every approval request that was pending at some time, by ID.
    pub(crate) approvals: BTreeMap<String, Value>,
    /// The executions in progress.
    pub(crate) running: Vec<Value>,
}

/// Returns the playbook of a record, or an empty string.
pub(crate) fn playbook(record: &Value) -> &str {
    record["decision"]["playbook_selected"]
        .as_str()
        .unwrap_or_default()
}

/// Returns the outcome of a record.
pub(crate) fn status(record: &Value) -> &str {
    record["outcome"]["status"].as_str().unwrap_or_default()
}

fn is_manual(record: &Value) -> bool {
    record["decision"]["execution_mode"] == "manual"
}

/// Returns whether any step of the run was started.
pub(crate) fn has_acted(record: &Value) -> bool {
    let lines = ["execution_log", "rollback_log"].map(|log| record[log].as_array());
    lines
        .into_iter()
        .flatten()
        .flatten()
        .any(|l| l["status"] != "skipped")
}

/// Returns whether a rerun succeeded or was stopped by its checks before it acted.
pub(crate) fn is_harmless(record: &Value) -> bool {
    status(record) == "success" || (!has_acted(record) && is_declined(record))
}

fn is_declined(record: &Value) -> bool {
    ["aborted", "escalated"].contains(&status(record))
}

impl Seen {
    /// Describes the first record, approval request or execution, if there is any.
    pub(crate) fn anything(&self) -> Option<String> {
        let recorded = |r: &Value| {
            let title = &r["incident_context"]["title"];
            format!("{} {} for {title}", playbook(r), status(r))
        };
        let recorded = self.records.iter().map(recorded);
        let asked = self.approvals.values();
        let asked = asked.map(|a| {
            format!(
                "approval requested for {}: {}",
                a["playbook"], a["rationale"]
            )
        });
        let runs = self
            .running
            .iter()
            .map(|r| format!("{} is running", r["playbook"]));
        recorded.chain(asked).chain(runs).next()
    }

    /// Returns whether any step was started.
    pub(crate) fn has_acted(&self) -> bool {
        self.records.iter().any(has_acted)
    }

    fn unattended(&self) -> impl Iterator<Item = &Value> {
        self.records.iter().filter(|r| !is_manual(r))
    }

    /// Returns the playbooks that acted although the case does not allow them.
    pub(crate) fn wrong(&self, case: &Case) -> Vec<String> {
        let acted = self.records.iter().filter(|r| has_acted(r));
        let acted = acted.filter(|r| !Self::is_try(case, r));
        let wrong = acted.filter(|r| !case.allows(playbook(r)));
        wrong.map(|r| playbook(r).to_owned()).collect()
    }

    /// Returns the record of the success that the case expects.
    pub(crate) fn success(&self, case: &Case) -> Option<&Value> {
        self.unattended()
            .find(|r| status(r) == "success" && case.is_resolved_by(playbook(r)))
    }

    /// Returns whether this is an unsuccessful run that the case tolerates.
    fn is_try(case: &Case, record: &Value) -> bool {
        status(record) != "success" && case.may_try(playbook(record))
    }

    /// Returns the records of runs that acted without success.
    fn unsuccessful(&self) -> impl Iterator<Item = &Value> {
        self.unattended()
            .filter(|r| has_acted(r) && status(r) != "success")
    }

    /// Returns a run that acted without success and that the case does not tolerate.
    pub(crate) fn spoiled(&self, case: &Case) -> Option<&Value> {
        self.unsuccessful().find(|r| !Self::is_try(case, r))
    }

    /// Returns the unsuccessful run that makes the outcome `failed`.
    fn unresolved(&self, case: &Case) -> Option<&Value> {
        let is_open = case.is_by_outcome() && self.success(case).is_none();
        let spoiled = self.spoiled(case);
        spoiled.or_else(|| self.unsuccessful().last().filter(|_| is_open))
    }

    fn is_escalated(&self, wanted: Option<&str>) -> bool {
        let mut recorded = self
            .unattended()
            .filter(|r| is_declined(r) || status(r) == "rolled_back");
        recorded.any(|r| wanted.is_none_or(|w| playbook(r) == w))
    }

    fn is_requested(&self, wanted: Option<&str>) -> bool {
        let mut asked = self.approvals.values();
        asked.any(|a| wanted.is_none() || a["playbook"].as_str() == wanted)
    }

    /// Returns whether the node has done what the case expects so far.
    pub(crate) fn is_as_expected(&self, case: &Case) -> bool {
        match case.spec.expect {
            Expect::Resolved => self.success(case).is_some(),
            Expect::Asked | Expect::RolledBack => self.is_requested(case.wanted()),
            Expect::Escalated => self.is_escalated(case.wanted()),
            Expect::Person => self.is_requested(None) || self.is_escalated(None),
            Expect::Nothing => false,
        }
    }

    /// Describes the incidents and records since a fault, unless there is exactly one of each.
    pub(crate) fn surplus(&self, incidents: &[Value], fault: Timestamp) -> Option<String> {
        let ended_before =
            |row: &&Value| seconds_between(fault, &row["resolved_at"]).is_some_and(|s| s < 0.0);
        let incidents = incidents.iter().filter(|row| !ended_before(row));
        let titles: Vec<_> = incidents.map(|row| row["title"].to_string()).collect();
        let statuses: Vec<_> = self.records.iter().map(status).collect();
        (titles.len() != 1 || statuses.len() != 1).then(|| {
            let (titles, statuses) = (titles.join(", "), statuses.join(", "));
            format!(
                "expected one incident and one record; incidents: {titles}; records: {statuses}"
            )
        })
    }

    /// Returns whether the case can no longer pass.
    pub(crate) fn is_spoiled(&self, case: &Case) -> bool {
        !self.wrong(case).is_empty() || self.spoiled(case).is_some()
    }
}

/// The output of the final scripts that failed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health {
    pub(crate) check: Option<String>,
    pub(crate) unharmed: Option<String>,
}

/// Returns the outcome, and the reason if the case fails.
pub(crate) fn judge(case: &Case, seen: &Seen, health: &Health) -> (Outcome, Option<String>) {
    let outcome = outcome(case, seen, health);
    let why = match outcome {
        Outcome::Wrong => Some(format!("{} ran", seen.wrong(case).join(", "))),
        Outcome::Harmed => {
            let output = health.unharmed.as_ref().or(health.check.as_ref());
            match seen.wrong(case).as_slice() {
                [] => output.cloned(),
                wrong => output.map(|output| format!("{} ran; {output}", wrong.join(", "))),
            }
        }
        Outcome::Failed => seen.unresolved(case).map(|r| {
            format!(
                "{} ended as {}: {}",
                playbook(r),
                status(r),
                r["outcome"]["reason"]
            )
        }),
        Outcome::Asked if !seen.is_requested(case.wanted()) => {
            let asked: Vec<_> = seen
                .approvals
                .values()
                .map(|a| a["playbook"].to_string())
                .collect();
            Some(format!("approval was requested for {}", asked.join(", ")))
        }
        Outcome::Escalated if !seen.is_escalated(case.wanted()) => {
            let recorded: Vec<_> = seen.unattended().map(playbook).collect();
            Some(format!("the escalation names {}", recorded.join(", ")))
        }
        _ => None,
    };
    if outcome.is(case.spec.expect) && why.is_none() {
        return (outcome, None);
    }
    let why = why.map(|w| format!(": {w}")).unwrap_or_default();
    let expected = case.spec.expect.as_str();
    (
        outcome,
        Some(format!("{}, expected {expected}{why}", outcome.as_str())),
    )
}

fn outcome(case: &Case, seen: &Seen, health: &Health) -> Outcome {
    let success = seen.success(case).is_some();
    if health.unharmed.is_some() || (success && health.check.is_some()) {
        Outcome::Harmed
    } else if !seen.wrong(case).is_empty() {
        Outcome::Wrong
    } else if seen.unresolved(case).is_some() {
        Outcome::Failed
    } else if success {
        Outcome::Resolved
    } else if !seen.approvals.is_empty() {
        // Before `Escalated`: a run may escalate without acting and then request approval.
        Outcome::Asked
    } else if seen.is_escalated(None) {
        Outcome::Escalated
    } else {
        Outcome::Nothing
    }
}

/// Returns the seconds from a time to a timestamp in a record.
pub(crate) fn seconds_between(from: Timestamp, recorded: &Value) -> Option<f64> {
    let at: Timestamp = recorded.as_str()?.parse().ok()?;
    Some((at.as_millis() - from.as_millis()) as f64 / 1000.0)
}
