//! The write-ahead log of runs, from which a node determines after a crash what it may have done.
//!
//! This module defines and interprets the records. Storage is behind a port.

use crate::actions::Previous;
use crate::run::rollback;
use hale_model::execution::{Conclusion, Mode};
use hale_model::ledger::{Approval, Disposition, Lease};
use hale_model::{
    ApprovalId, Decision, ExecutionId, ExecutionReport, Fence, HostName, Incident, IncidentId,
    IncidentState, LogLine, Outcome, OutcomeStatus, Plan, Severity, StepStatus, Timestamp,
};
use hale_playbooks::Playbook;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An atomic batch of changes. It is durable once acknowledged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JournalWrite {
    /// Keys with their new values.
    pub put: Vec<(String, Vec<u8>)>,
    /// Keys to remove.
    pub remove: Vec<String>,
}

/// A phase of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Checks that must pass before any change.
    PreChecks,
    /// The remediation steps.
    Steps,
    /// Checks that must pass afterwards.
    Verification,
    /// Steps that undo the remediation.
    Rollback,
}

/// A finished step and its position in the playbook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Ended {
    /// The step's phase.
    pub phase: Phase,
    /// The step's index in that phase.
    pub index: usize,
    /// The step's result.
    pub line: LogLine,
}

/// One record of the journal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "record")]
pub enum JournalRecord {
    /// A run is about to request its lease.
    Intent(Box<Intent>),
    /// A check or step is about to run. If this is the last record, it may or may not have run.
    Started {
        /// The step's phase.
        phase: Phase,
        /// The step's index in that phase.
        index: usize,
        /// The attempt number, starting at 1.
        attempt: u32,
        /// The start time.
        at: Timestamp,
        /// The lease's fencing token.
        fence: Fence,
        /// The reason for the rollback, or empty outside a rollback.
        why: String,
        /// The steps that finished since the previous record.
        ended: Vec<Ended>,
    },
    /// The run has ended, and this report will close its grant.
    Finished(Box<Finished>),
    /// An approval request is pending.
    Asked(Box<Asked>),
    /// A step is about to change something. Each such record replaces the one before.
    Undo {
        /// The states before all of the run's reversible changes.
        previous: Vec<Previous>,
    },
    /// The first record of a run that continues one whose lease was lost.
    Successor(Box<Successor>),
}

/// A run that verifies or rolls back the changes of one whose lease was lost.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Successor {
    /// The predecessor's intent with a new execution ID.
    pub intent: Intent,
    /// The run that it continues.
    pub predecessor: Predecessor,
    /// That run's log.
    pub ended: Vec<Ended>,
    /// The reason for the rollback. It is empty if only the verification was interrupted.
    pub why: String,
}

/// A run that lost its lease after it had changed the host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Predecessor {
    /// Its ID.
    pub execution: ExecutionId,
    /// The lease under which the steps ran.
    pub fence: Fence,
    /// The start of the last step under that lease.
    pub interrupted_at: Timestamp,
    /// The steps that ran or may have, in order.
    pub ran: Vec<usize>,
}

/// A run's plan, cause and authorization.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Intent {
    /// The plan to run.
    pub plan: Plan,
    /// The incident to remediate.
    pub incident: Incident,
    /// The decision, or `None` for a manual run.
    pub decision: Option<Decision>,
    /// How the run was authorized.
    pub mode: Mode,
    /// The approval that authorizes the run, if any.
    pub approval: Option<ApprovalId>,
    /// The operator who started a manual run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<hale_model::access::Actor>,
    /// The start time.
    pub started_at: Timestamp,
}

/// A finished run's report, and how to close its grant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Finished {
    /// The report.
    pub report: ExecutionReport,
    /// The grant to close, if any.
    pub close: Option<Close>,
    /// Whether it ended with changes that it should have rolled back. Its reason lists them.
    #[serde(default)]
    pub has_left_changes: bool,
    /// The run that takes over those changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Box<Successor>>,
}

/// An instruction to close a grant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Close {
    /// The grant's fencing token.
    pub fence: Fence,
    /// The outcome to record.
    pub disposition: Disposition,
}

/// An approval request and its context.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Asked {
    /// The request.
    pub approval: Approval,
    /// The incident at the time of the decision.
    pub incident: Incident,
    /// The decision, unless an operator requested the run.
    pub decision: Option<Decision>,
    /// The plan with its resolved parameters.
    pub plan: Plan,
    /// The parameters that the requester gave. The journal holds them redacted.
    #[serde(default)]
    pub given: std::collections::BTreeMap<String, serde_json::Value>,
    /// Whether it replaces a request whose targets had changed by the time it was approved.
    #[serde(default)]
    pub is_renewal: bool,
    /// The hazards of a start that it has named.
    #[serde(default)]
    pub hazards: Vec<hale_model::Gate>,
}

/// Returns the key of a run's record.
pub fn key(execution: &ExecutionId, seq: u64) -> String {
    format!("{execution}/{seq:08}")
}

/// Returns the key of a run's [`JournalRecord::Undo`]. It sorts after the run's other keys.
pub fn undo_key(execution: &ExecutionId) -> String {
    key(execution, 99_999_999)
}

/// Returns the key of an approval request's record.
pub fn approval_key(approval: &ApprovalId) -> String {
    format!("{approval}/00000000")
}

/// The contents of a journal, grouped into runs and approval requests.
#[derive(Debug, Default)]
pub struct Found {
    /// The ordered records of each run, by execution ID.
    pub runs: BTreeMap<String, Vec<(u64, JournalRecord)>>,
    /// Pending approval requests.
    pub approvals: Vec<Asked>,
    /// The key and error of each record that could not be parsed.
    pub unreadable: Vec<(String, String)>,
}

/// Parses the rows of a journal.
pub fn read(rows: &[(String, Vec<u8>)]) -> Found {
    let mut found = Found::default();
    for (key, bytes) in rows {
        let parsed_key = key
            .rsplit_once('/')
            .and_then(|(id, n)| Some((id, n.parse::<u64>().ok()?)));
        match (parsed_key, serde_json::from_slice(bytes)) {
            (Some(_), Ok(JournalRecord::Asked(request))) => found.approvals.push(*request),
            (Some((id, seq)), Ok(record)) => {
                found
                    .runs
                    .entry(id.to_owned())
                    .or_default()
                    .push((seq, record));
            }
            (None, Ok(_)) => found
                .unreadable
                .push((key.clone(), "the key has no sequence number".into())),
            (_, Err(e)) => found.unreadable.push((key.clone(), e.to_string())),
        }
    }
    found
        .runs
        .values_mut()
        .for_each(|records| records.sort_by_key(|(seq, _)| *seq));
    found
}

/// The progress of an interrupted run.
#[derive(Debug, Clone, PartialEq)]
pub struct Progressed {
    /// The run's intent.
    pub intent: Intent,
    /// The finished steps, in order.
    pub ended: Vec<Ended>,
    /// The step that started and is not known to have finished.
    pub in_flight: Option<InFlight>,
    /// The reason for the rollback, or empty if none had started.
    pub why: String,
    /// The sequence number of the next record.
    pub next_seq: u64,
    /// The states before its reversible changes.
    pub previous: Vec<Previous>,
    /// The run whose changes it has inherited.
    pub predecessor: Option<Predecessor>,
}

/// A check or step that was started and is not known to have ended.
#[derive(Debug, Clone, PartialEq)]
pub struct InFlight {
    /// The step's phase.
    pub phase: Phase,
    /// The step's index in that phase.
    pub index: usize,
    /// The attempt number.
    pub attempt: u32,
    /// The start time.
    pub at: Timestamp,
    /// The lease's fencing token.
    pub fence: Fence,
}

/// The action to take for a run that is found in the journal.
#[derive(Debug, Clone, PartialEq)]
pub enum Recovery {
    /// The run had ended. Its report must be submitted, possibly for the second time.
    HandOver(Box<Finished>, u64),
    /// The run was interrupted. [`crate::Run::recovered`] resumes, rolls back or abandons it,
    /// depending on the state of its lease.
    TakeUp(Box<Progressed>),
    /// The first record is missing, so only the run's ID is known.
    Lost,
}

/// Reconstructs the state of a run from its records.
pub fn recover(records: &[(u64, JournalRecord)]) -> Recovery {
    let mut progressed: Option<Progressed> = None;
    let mut next_seq = 0;
    for (seq, record) in records {
        if !matches!(record, JournalRecord::Undo { .. }) {
            next_seq = seq.saturating_add(1);
        }
        match (record, &mut progressed) {
            (JournalRecord::Undo { previous }, Some(p)) => p.previous.clone_from(previous),
            (JournalRecord::Finished(finished), _) => {
                return Recovery::HandOver(finished.clone(), next_seq);
            }
            (JournalRecord::Intent(intent), None) => progressed = Some(Progressed::new(intent)),
            (JournalRecord::Successor(successor), None) => {
                progressed = Some(Progressed {
                    ended: successor.ended.clone(),
                    why: successor.why.clone(),
                    predecessor: Some(successor.predecessor.clone()),
                    ..Progressed::new(&successor.intent)
                });
            }
            (
                JournalRecord::Started {
                    phase,
                    index,
                    attempt,
                    at,
                    fence,
                    why,
                    ended,
                },
                Some(p),
            ) => {
                p.ended.extend(ended.iter().cloned());
                p.why.clone_from(why);
                let (phase, index, attempt) = (*phase, *index, *attempt);
                p.in_flight = Some(InFlight {
                    phase,
                    index,
                    attempt,
                    at: *at,
                    fence: *fence,
                });
            }
            _ => {}
        }
    }
    match progressed {
        Some(p) => Recovery::TakeUp(Box::new(Progressed { next_seq, ..p })),
        None => Recovery::Lost,
    }
}

/// Builds the report of a run that cannot resume, for example because its playbook has changed.
pub fn abandoned(
    progressed: Progressed,
    lease: Option<&Lease>,
    at: Timestamp,
    why: &str,
) -> Finished {
    let touched = progressed.touched(None);
    let Progressed { intent, ended, .. } = progressed;
    let left = if touched {
        let steps = ended
            .iter()
            .filter(|e| e.phase == Phase::Steps && e.line.status != StepStatus::Skipped);
        let mut names: Vec<_> = steps.map(|e| format!("`{}`", e.line.step)).collect();
        names.push("any step that was interrupted".into());
        format!(
            "its changes were not rolled back; left to do: check the effect of {}",
            names.join(", ")
        )
    } else {
        "nothing was changed".into()
    };
    let outcome = Outcome {
        status: OutcomeStatus::Abandoned,
        resolution_time_seconds: at.since(intent.incident.opened_at).as_millis() as f64 / 1000.0,
        verification_passed: false,
        verdict: None,
        conclusion: None,
        rollback_triggered: ended.iter().any(|e| e.phase == Phase::Rollback),
        human_intervention_required: true,
        reason: format!("{why}; {left}"),
    };
    let log_of = |phase| {
        ended
            .iter()
            .filter(move |e| e.phase == phase)
            .map(|e| e.line.clone())
            .collect()
    };
    let report = ExecutionReport {
        pre_check_log: log_of(Phase::PreChecks),
        execution_log: log_of(Phase::Steps),
        verification_log: log_of(Phase::Verification),
        rollback_log: log_of(Phase::Rollback),
        incident: intent.incident,
        decision: intent.decision,
        plan: Some(intent.plan),
        mode: intent.mode,
        fence: lease.map(|l| l.fence),
        started_at: intent.started_at,
        ended_at: at,
        outcome,
    };
    let disposition = if touched {
        Disposition::Abandoned
    } else {
        Disposition::Released
    };
    let close = lease.map(|l| Close {
        fence: l.fence,
        disposition,
    });
    Finished {
        report: crate::plan::settled(report),
        close,
        has_left_changes: touched,
        successor: None,
    }
}

/// Builds the report that closes a grant for which this node has no journal records.
pub fn orphan(lease: &Lease, environment: &str, host: &HostName, at: Timestamp) -> Finished {
    let incident = Incident {
        id: IncidentId::at(at, lease.fence.0 as u32),
        host: host.clone(),
        environment: environment.into(),
        service: lease.service.clone(),
        tags: BTreeMap::new(),
        opened_at: at,
        updated_at: at,
        resolved_at: None,
        state: IncidentState::Open,
        severity: Severity::Warning,
        title: format!(
            "run {} of {} has no journal",
            lease.execution, lease.playbook
        ),
        anomalies: vec![],
        events: vec![],
        traces: None,
        cause: None,
        changes: vec![],
        holders: vec![],
        peers: vec![],
        symptoms: vec![],
        root: None,
        dependency_recovered_at: None,
        cause_kind: None,
        urgency: hale_model::Urgency::None,
        top_consumers: vec![],
        signature: lease.plan_digest,
        recurrence_30d: 0,
        earlier_fix: None,
        circumstances: Default::default(),
    };
    let reason = format!(
        "the node holds a lease for run {} of {}, but has no journal for it; its changes are \
         unknown, so inspect the host",
        lease.execution, lease.playbook
    );
    let mut finished = without_run(
        incident,
        None,
        None,
        Mode::Autonomous,
        OutcomeStatus::Abandoned,
        reason,
        at,
    );
    finished.report.fence = Some(lease.fence);
    finished.close = Some(Close {
        fence: lease.fence,
        disposition: Disposition::Abandoned,
    });
    finished
}

/// Builds the report of an incident for which nothing was run.
pub fn without_run(
    incident: Incident,
    decision: Option<Decision>,
    plan: Option<Plan>,
    mode: Mode,
    status: OutcomeStatus,
    reason: String,
    at: Timestamp,
) -> Finished {
    let outcome = Outcome {
        status,
        resolution_time_seconds: at.since(incident.opened_at).as_millis() as f64 / 1000.0,
        verification_passed: false,
        verdict: None,
        conclusion: decision.as_ref().and_then(Conclusion::of),
        rollback_triggered: false,
        human_intervention_required: status != OutcomeStatus::SelfResolved,
        reason: hale_model::redact::text(&reason).into_owned(),
    };
    let report = ExecutionReport {
        incident,
        decision,
        plan,
        mode,
        fence: None,
        started_at: at,
        ended_at: at,
        pre_check_log: vec![],
        execution_log: vec![],
        verification_log: vec![],
        rollback_log: vec![],
        outcome,
    };
    Finished {
        report: crate::plan::settled(report),
        close: None,
        has_left_changes: false,
        successor: None,
    }
}

impl Progressed {
    fn new(intent: &Intent) -> Self {
        Self {
            intent: intent.clone(),
            ended: vec![],
            in_flight: None,
            why: String::new(),
            next_seq: 0,
            previous: vec![],
            predecessor: None,
        }
    }

    /// Returns the indices of the steps that ran or may have run, in execution order.
    pub fn ran(&self) -> Vec<usize> {
        let inherited = self.predecessor.as_ref().map(|p| p.ran.clone());
        let mut ran = inherited.unwrap_or_default();
        let ended = self
            .ended
            .iter()
            .filter(|e| e.phase == Phase::Steps && e.line.status != StepStatus::Skipped)
            .map(|e| e.index);
        let in_flight = self.in_flight.iter().filter(|f| f.phase == Phase::Steps);
        for index in ended.chain(in_flight.map(|f| f.index)) {
            if !ran.contains(&index) {
                ran.push(index);
            }
        }
        ran
    }

    /// Returns whether the run may have changed the host. Without the playbook, every step that ran
    /// counts as a change.
    pub fn touched(&self, playbook: Option<&Playbook>) -> bool {
        match playbook {
            Some(p) => rollback::has_touched(p, &self.ran()),
            None => !self.ran().is_empty(),
        }
    }
}
