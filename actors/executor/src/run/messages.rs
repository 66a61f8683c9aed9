//! The inputs and outputs of the run state machine.

use crate::journal::{Finished, Intent, JournalRecord, Phase};
use hale_model::cause::Kind;
use hale_model::execution::Mode;
use hale_model::ledger::{Answer, Lease, LedgerError, Scope};
use hale_model::{
    ExecutionId, Fence, Gate, HostName, IncidentId, PlaybookName, ServiceName, Stage, StepStatus,
    Timestamp,
};
use hale_playbooks::Env;
use hale_playbooks::language::{Playbook, Step};
use serde::Serialize;
use serde_json::Value;
use std::time::Duration;

/// Everything that a run needs to start.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The plan, its incident and its authorization.
    pub intent: Intent,
    /// The playbook that the plan names.
    pub playbook: Playbook,
    /// The environment of its expressions; see [`crate::env::base`].
    pub env: Env,
    /// Its time limits.
    pub limits: Limits,
}

/// The time limits that do not come from the playbook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// How long the lease is valid without renewal.
    pub lease_ttl: Duration,
    /// How long the run waits for a lease that another run holds.
    pub queue_wait: Duration,
    /// How long the run tries to reacquire a lost lease.
    pub regain_wait: Duration,
}

/// An input to a run.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// Starts a new run.
    Begin,
    /// Resumes a run that was recovered from the journal.
    Resume {
        /// The execution's open grant in the ledger, if any.
        lease: Option<Lease>,
        /// Whether the incident is open.
        is_open: bool,
    },
    /// A journal write has completed or failed.
    Journaled {
        /// The record's sequence number.
        seq: u64,
        /// Whether the record is on disk.
        result: Result<(), String>,
    },
    /// The ledger's response to [`Effect::Acquire`].
    Leased {
        /// The request's number.
        ask: u64,
        /// The response.
        answer: Result<Answer, LedgerError>,
    },
    /// The ledger's response to [`Effect::Renew`].
    Renewed {
        /// The request's number.
        ask: u64,
        /// The response.
        answer: Result<Answer, LedgerError>,
    },
    /// An action has finished or was stopped. Nothing of it is still running.
    Performed {
        /// The action's number.
        ticket: u64,
        /// Its result.
        result: ActionResult,
    },
    /// The guards' response to [`Effect::Guard`].
    Guarded {
        /// The request's number.
        ticket: u64,
        /// The verdict.
        verdict: Verdict,
    },
    /// The response to [`Effect::Examine`].
    Examined {
        /// The request's number.
        ticket: u64,
        /// The state of the service.
        service: ServiceState,
    },
    /// The incident's signals have returned to normal.
    IncidentResolved,
    /// The cluster was frozen or thawed.
    Frozen(bool),
    /// Time has passed: see [`super::Run::next_wake`].
    Tick,
}

/// An operation that the driver performs for a run.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Write the record durably, then send [`Event::Journaled`].
    Journal {
        /// The record's sequence number.
        seq: u64,
        /// The record.
        record: JournalRecord,
    },
    /// Request the lease for this run's plan.
    Acquire {
        /// The request's number.
        ask: u64,
    },
    /// Request a renewal of the lease.
    Renew {
        /// The request's number.
        ask: u64,
        /// The lease's fencing token.
        fence: Fence,
    },
    /// Evaluate the guards, then send [`Event::Guarded`].
    Guard(Box<Guard>),
    /// Run a check or step, then send [`Event::Performed`].
    Perform(Box<Perform>),
    /// Read the state of the incident's service, then send [`Event::Examined`].
    Examine {
        /// The request's number.
        ticket: u64,
    },
    /// Stop the action, with a grace period.
    Stop {
        /// The action's number.
        ticket: u64,
    },
    /// Kill all of this run's processes immediately.
    KillChildren,
    /// Publish a progress event.
    Progress(Progress),
    /// Close the grant with this report, then delete the run's journal records.
    Finish(Box<Finished>),
}

/// A request to the guards.
#[derive(Debug, Clone, PartialEq)]
pub struct Guard {
    /// Its number in this run.
    pub ticket: u64,
    /// The run's position.
    pub point: Point,
    /// The steps that have run.
    pub ran: Vec<usize>,
    /// The environment of the steps' templates.
    pub env: Env,
}

/// A position at which a run evaluates the guards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    /// Before the first check. An unattended run waits here without a lease.
    Admission,
    /// Before this step, the first that may change the host. All later steps are examined as well.
    FirstChange(usize),
    /// Before another check or step that has an effect.
    Step(Phase, usize),
}

/// The result of the guards.
#[derive(Debug, Clone, PartialEq)]
pub enum Verdict {
    /// The run may continue.
    Clear,
    /// The service finished starting and is healthy.
    Recovered,
    /// The host or service is in maintenance, or waits for the repair of a dependency.
    Maintenance(String),
    /// A cause has shown since the decision, which must be made again.
    Outdated(String),
    /// The run may continue only with approval.
    NeedsApproval(Gate),
    /// The run would disrupt work in progress.
    Refused(String),
    /// The same, because the service is overloaded and still completes requests.
    Overloaded(String),
}

/// The state of a service after a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceState {
    /// It works.
    Works,
    /// Something is amiss or could not be read, and that is no failure by itself.
    Unknown(String),
    /// Its clients have failed, and none has been served since the run began.
    Unserved(String),
    /// It fails.
    Fails(Failure),
}

/// How a service fails.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Failure {
    /// A redacted description.
    pub text: String,
    /// The kind of cause, or `None` if it could not be read.
    pub kind: Option<Kind>,
    /// Whether the host confirms that kind.
    pub is_confirmed: bool,
    /// A cause that the service logged and that is gone.
    pub cleared: Option<Kind>,
    /// Whether its unit is down, and its manager is not starting it.
    pub is_down: bool,
}

/// A check or step to run.
#[derive(Debug, Clone, PartialEq)]
pub struct Perform {
    /// Its number in this run.
    pub ticket: u64,
    /// Its phase.
    pub phase: Phase,
    /// The step, with its templates not yet rendered.
    pub step: Step,
    /// The environment of its templates.
    pub env: Env,
    /// The facts to read first. They replace those in `env`, and the result carries them.
    pub facts: Option<Vec<String>>,
    /// Its timeout.
    pub timeout: Duration,
}

/// The result of an action.
#[derive(Debug, Clone, PartialEq)]
pub struct ActionResult {
    /// Success, or the kind of failure.
    pub status: StepStatus,
    /// The returned value, bounded in size and with secrets masked.
    pub result: Value,
    /// A summary, or the cause of the failure and what to do about it.
    pub message: String,
    /// Whether to escalate immediately, whatever the step's `fail_action` is.
    pub must_escalate: bool,
}

/// A progress event.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Progress {
    /// When it happened.
    pub at: Timestamp,
    /// The stage of the incident's timeline.
    pub stage: Stage,
    /// The incident.
    pub incident: IncidentId,
    /// The run, if one was planned.
    pub execution: Option<ExecutionId>,
    /// The host.
    pub host: HostName,
    /// The service.
    pub service: Option<ServiceName>,
    /// A one-sentence description.
    pub text: String,
    /// Structured details.
    pub detail: Value,
}

/// The status of a run in progress.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Running {
    /// Its ID.
    pub execution: ExecutionId,
    /// Its incident.
    pub incident: IncidentId,
    /// Its playbook.
    pub playbook: PlaybookName,
    /// How it was authorized.
    pub mode: Mode,
    /// The scope of its lease.
    pub scope: Scope,
    /// The fencing token, once the lease is granted.
    pub fence: Option<Fence>,
    /// When it started.
    pub started_at: Timestamp,
    /// Its current activity.
    pub doing: String,
    /// Its phase; `None` while it waits for its lease.
    pub phase: Option<Phase>,
    /// The current check or step.
    pub step: Option<String>,
    /// The number of finished checks and steps.
    pub ended: usize,
}
