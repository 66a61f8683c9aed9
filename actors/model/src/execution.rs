//! One run of a playbook: its plan, log and outcome.

use crate::canonical::{self, NotCanonical};
use crate::crypto::Digest;
use crate::decision::{Decision, ObjectionKind, Route, StepResult};
use crate::id::{ExecutionId, Fence, HostName, IncidentId, PlaybookName, ServiceName};
use crate::incident::Incident;
use crate::ledger::Scope;
use crate::time::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How an execution was started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", tag = "mode")]
#[schemars(rename = "ExecutionMode")]
pub enum Mode {
    /// Hale started it unattended.
    Autonomous,
    /// An operator approved Hale's proposal.
    Approved {
        /// The operator's name.
        by: String,
    },
    /// An operator started it manually.
    Manual {
        /// The operator's name.
        by: String,
    },
}

/// A playbook run with all values resolved. An approval is bound to the plan's digest.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Plan {
    /// The execution's ID.
    pub execution: ExecutionId,
    /// The incident's ID.
    pub incident: IncidentId,
    /// The target host.
    pub host: HostName,
    /// The target service.
    pub service: Option<ServiceName>,
    /// The scope of the lease that the run needs.
    pub scope: Scope,
    /// The playbook's name.
    pub playbook: PlaybookName,
    /// The playbook's version.
    pub version: String,
    /// The SHA-256 of the playbook's canonical form.
    pub playbook_digest: Digest,
    /// The resolved parameters. Secrets appear by name only.
    pub params: BTreeMap<String, serde_json::Value>,
    /// Whether the playbook is safe to run repeatedly.
    pub idempotent: bool,
    /// What each step may act on, by the step's name. Only a plan that needs approval has targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub targets: Option<crate::targets::Targets>,
    /// Present if the run was proposed through the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposed: Option<Box<Proposed>>,
    /// The standing approval under which it runs unattended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing_approval: Option<crate::ApprovalId>,
}

/// The origin of a run that only someone other than its proposer can approve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Proposed {
    /// The proposer's authenticated name.
    pub by: String,
    /// The proposer's reason, redacted. Nothing verifies it.
    pub reason: String,
}

impl Plan {
    /// Returns the digest that an approval covers: playbook, parameters and targets. It excludes
    /// the run's ID, so that a plan that is rebuilt after a restart has the same digest.
    ///
    /// # Errors
    /// If a parameter has no canonical form.
    pub fn digest(&self) -> Result<Digest, NotCanonical> {
        let mut bound = serde_json::json!({
            "incident": self.incident,
            "host": self.host,
            "service": self.service,
            "scope": self.scope,
            "playbook": self.playbook,
            "version": self.version,
            "playbook_digest": self.playbook_digest,
            "params": self.params,
            "idempotent": self.idempotent,
        });
        if let Some(targets) = &self.targets {
            bound["targets"] = serde_json::json!(targets);
        }
        canonical::digest(&bound)
    }
}

/// The result of a check or step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepStatus {
    /// The step succeeded.
    Success,
    /// The step failed.
    Failed,
    /// The step exceeded its timeout.
    TimedOut,
    /// The step did not apply.
    Skipped,
    /// The step failed, but the playbook treats that as a warning.
    Warned,
    /// The lease expired or the run was stopped during the step.
    Interrupted,
}

/// One line of an execution's log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LogLine {
    /// The step's or check's name.
    pub step: String,
    /// The step type, such as `sql_query` or `command`.
    pub kind: String,
    /// The start time.
    pub at: Timestamp,
    /// The duration in milliseconds.
    pub duration_ms: u64,
    /// The step's status.
    pub status: StepStatus,
    /// The step's output, redacted and limited in size.
    pub result: serde_json::Value,
    /// The cause of a failure, or the step's message.
    pub message: String,
    /// The number of attempts.
    pub attempts: u32,
}

impl LogLine {
    /// Returns the line without secrets and personal data.
    #[must_use]
    pub fn redacted(mut self) -> Self {
        self.message = crate::redact::output(&self.message).into_owned();
        self.result = crate::redact::output_value(self.result);
        self
    }
}

/// The result of an execution, or of an incident that had none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OutcomeStatus {
    /// Every verification passed, and nothing shows that the service still fails.
    Success,
    /// A pre-check failed; nothing was changed.
    Aborted,
    /// A step or verification failed, and the changes were rolled back.
    RolledBack,
    /// A step failed, and the rollback failed or was not defined.
    Failed,
    /// The incident was escalated to an operator or, if the `verdict` is `progressed`, passed on to
    /// the next remedy.
    Escalated,
    /// An operator denied the approval request.
    Denied,
    /// The approval request expired.
    Expired,
    /// The node crashed or lost its lease during the run, and the run was not resumed.
    Abandoned,
    /// The incident resolved without intervention.
    SelfResolved,
    /// The node is in `observe` mode and only recorded the playbook that it chose.
    WouldHaveRun,
}

impl OutcomeStatus {
    /// Returns the name used in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Success => "success",
            Self::Aborted => "aborted",
            Self::RolledBack => "rolled_back",
            Self::Failed => "failed",
            Self::Escalated => "escalated",
            Self::Denied => "denied",
            Self::Expired => "expired",
            Self::Abandoned => "abandoned",
            Self::SelfResolved => "self_resolved",
            Self::WouldHaveRun => "would_have_run",
        }
    }
}

/// The recorded outcome of an incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Outcome {
    /// The result.
    pub status: OutcomeStatus,
    /// The time from the start of the incident to its end.
    pub resolution_time_seconds: f64,
    /// Whether all verifications passed.
    pub verification_passed: bool,
    /// Whether any change was rolled back.
    pub rollback_triggered: bool,
    /// Whether an operator must investigate or had to approve.
    pub human_intervention_required: bool,
    /// The reason for the result, in one sentence.
    pub reason: String,
    /// The state of the service after the run. Absent unless the run was for an outage and its service
    /// was examined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<StepResult>,
    /// What the result means for the person on call, if its status does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conclusion: Option<Conclusion>,
}

/// What a decision or a run means for the person on call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub enum Conclusion {
    /// No playbook applies.
    NoFix,
    /// A playbook has recognized the fault, but may not act on it.
    Recognized {
        /// Its name.
        playbook: PlaybookName,
    },
    /// The service is overloaded, and does not hang.
    Overloaded,
    /// The run has undone a change, which `change_reapply` brings back.
    ChangeUndone,
    /// A kind that a later release has added.
    #[serde(other)]
    Unknown,
}

impl Conclusion {
    /// Returns why a decision escalates, if that is one of these reasons.
    pub fn of(decision: &Decision) -> Option<Self> {
        if decision.route != Route::Escalate || decision.is_held() {
            return None;
        }
        if decision.gates.iter().any(|g| g.is(ObjectionKind::Overload)) {
            return Some(Self::Overloaded);
        }

        let has_other_reason = decision.refusal().is_some() || !decision.remarks.is_empty();
        match decision.proposed().cloned() {
            Some(playbook) => Some(Self::Recognized { playbook }),
            None => (!has_other_reason).then_some(Self::NoFix),
        }
    }
}

impl Outcome {
    /// Returns whether the run was a step after which the service fails for another cause.
    pub fn is_progress(&self) -> bool {
        self.verdict == Some(StepResult::Progressed)
    }
}

/// The final report of an incident, from which its record is built.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExecutionReport {
    /// The incident at the time of the decision.
    pub incident: Incident,
    /// The decision, or `None` for a manual run.
    pub decision: Option<Decision>,
    /// The plan, or `None` if no playbook was selected.
    pub plan: Option<Plan>,
    /// How the run was started.
    pub mode: Mode,
    /// The fencing token of the run's lease, or `None` if nothing ran.
    pub fence: Option<Fence>,
    /// The start time.
    pub started_at: Timestamp,
    /// The end time.
    pub ended_at: Timestamp,
    /// The pre-execution checks.
    pub pre_check_log: Vec<LogLine>,
    /// The steps.
    pub execution_log: Vec<LogLine>,
    /// The verifications.
    pub verification_log: Vec<LogLine>,
    /// The rollback steps, in execution order.
    pub rollback_log: Vec<LogLine>,
    /// The outcome.
    pub outcome: Outcome,
}

impl ExecutionReport {
    /// Returns whether a guard stopped an unattended run, so that an approval request follows.
    pub fn continues_as_approval(&self) -> bool {
        let is_amended = self.decision.iter().any(|d| d.route == Route::Ask);
        self.outcome.status == OutcomeStatus::Escalated
            && self.mode == Mode::Autonomous
            && self.fence.is_some()
            && is_amended
    }
}
