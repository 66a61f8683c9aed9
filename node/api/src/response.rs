//! Response bodies, where they differ from the domain types. The OpenAPI schemas are derived from
//! these types, and their doc comments are the published descriptions.

mod alerts;
mod approval;
mod audit;
mod changes;
mod cluster;
mod console;
pub(crate) mod envelopes;
mod facts;
mod fleet;
mod notifications;
mod progress;
mod publish;
mod risks;
mod series;
mod services;
pub(crate) mod untyped;

pub use alerts::*;
pub use approval::*;
pub use audit::*;
pub use changes::*;
pub use cluster::*;
pub use console::*;
pub use facts::*;
pub use fleet::*;
pub use notifications::*;
pub use progress::*;
pub use publish::*;
pub use risks::*;
pub use series::*;
pub use services::*;

use hale_model::chain::Entry;
use hale_model::decision::{Decision, Route};
use hale_model::execution::{Mode, Outcome, OutcomeStatus, Plan};
use hale_model::ledger::{EntryKind, EntryRef, History, Level, Window};
use hale_model::record::Record;
use hale_model::schema::Optional;
use hale_model::{
    ApprovalId, Digest, ExecutionId, Fence, HostName, Incident, IncidentId, IncidentState, NodeId,
    NodeMode, PlaybookName, ServiceName, Severity, Signature, TimelineEvent, Timestamp,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Error")]
pub struct ErrorBody {
    /// The error.
    pub error: ErrorView,
}

/// An error and the suggested next action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ErrorDetail")]
pub struct ErrorView {
    /// A machine-readable code, such as `not_found` or `refused`.
    pub code: String,
    /// A human-readable description.
    pub message: String,
    /// The next command to run, or the change to make.
    pub next: String,
}

/// The node's readiness.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Readiness {
    /// Whether the node is ready.
    pub ready: bool,
    /// The reasons why the node is not ready.
    pub reasons: Vec<String>,
}

/// A summary of the node's state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = Optional(vec!["mode", "mode_note", "maintenance", "audit", "config", "published", "sources", "drops", "services", "incidents_digest", "access_warning"]))]
pub struct Status {
    /// The Hale version.
    pub version: String,
    /// The node's host.
    pub host: HostName,
    /// The host's environment.
    pub environment: String,
    /// The ceiling on what the node does unattended. A 0.5.0 node omits it and acts as `auto`.
    #[serde(default = "mode_of_0_5")]
    pub mode: NodeMode,
    /// The reason why the mode differs from the default although none is configured.
    #[serde(default)]
    pub mode_note: Option<String>,
    /// The node's ID.
    pub node: NodeId,
    /// The node's start time.
    pub started_at: Timestamp,
    /// The node's uptime.
    pub uptime_seconds: u64,
    /// Whether the node is ready.
    pub ready: bool,
    /// Current problems, each with a suggested action.
    pub problems: Vec<String>,
    /// The collection interval.
    pub interval_ms: u64,
    /// The time of the last collection cycle (scrape).
    pub last_round_at: Option<Timestamp>,
    /// The number of series with a baseline.
    pub series: u64,
    /// The number of samples collected since the node started.
    pub samples: u64,
    /// The number of samples, events and requests dropped since the node started.
    pub dropped: u64,
    /// What this node's sources have dropped, by source and reason.
    #[serde(default)]
    pub drops: Vec<Dropped>,
    /// The number of open incidents.
    pub incidents_open: u64,
    /// How many of those are deviations without harm.
    #[serde(default)]
    pub deviations_open: u64,
    /// The number of pending approval requests.
    pub approvals_waiting: u64,
    /// The number of running executions.
    pub executions_running: u64,
    /// The number of loaded playbooks.
    pub playbooks: u64,
    /// Whether remediation is paused.
    pub freeze: FreezeState,
    /// The active maintenance windows that apply to this host or to a service on it.
    #[serde(default)]
    pub maintenance: Vec<Window>,
    /// This node's view of the replicated state (Raft).
    pub ledger: LedgerStatus,
    /// The audit log's checkpoints and archives.
    #[serde(default)]
    pub audit: AuditStatus,
    /// The configuration file and its last reload.
    #[serde(default)]
    pub config: ConfigStatus,
    /// The published playbooks that this node has loaded.
    #[serde(default)]
    pub published: PublishedStatus,
    /// The health of each telemetry source.
    #[serde(default)]
    pub sources: Vec<hale_model::SourceStatus>,
    /// The services that are configured or were discovered on the host.
    #[serde(default)]
    pub services: Vec<ServiceName>,
    /// A value that changes whenever one of the host's incidents opens, changes or ends. Null if the
    /// node cannot list them, or is older than 0.10.
    #[serde(default)]
    pub incidents_digest: Option<Digest>,
    /// A warning that a node's local token administers other hosts too. Null if all local tokens are
    /// confined, or the node is standalone.
    #[serde(default)]
    pub access_warning: Option<AccessWarning>,
}

/// What one source has dropped for one reason since the node started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Dropped {
    /// The kind of source, such as `prometheus` or `syslog`.
    pub source: String,
    /// The source's address or file. Empty unless it has exactly one.
    pub target: String,
    /// The reason, as in `hale_dropped_total`.
    pub reason: String,
    /// A description of the dropped items.
    pub description: String,
    /// The remedy. Null if such drops need no action of their own.
    pub fix: Option<String>,
    /// The number of items.
    pub count: u64,
    /// The time of the latest drop.
    pub last_at: Timestamp,
}

/// A weakness in the cluster's access control. It does not make a node unhealthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccessWarning {
    /// A description of the weakness.
    pub message: String,
    /// The commands that remove it.
    pub fix: String,
}

const fn mode_of_0_5() -> NodeMode {
    NodeMode::Auto
}

/// A newly started maintenance window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StartedWindow {
    /// The window.
    pub window: Window,
    /// Likely mistakes in the request, such as a service that is not configured.
    pub warnings: Vec<String>,
}

/// Whether remediation is paused (frozen) across the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct FreezeState {
    /// True while remediation is paused.
    pub frozen: bool,
    /// The operator who last paused or resumed remediation.
    pub by: Option<String>,
    /// The operator's reason.
    pub reason: Option<String>,
    /// The time of the last change.
    pub since: Option<Timestamp>,
}

/// A host in the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Host")]
pub struct HostView {
    /// The host's name.
    pub host: HostName,
    /// The ID of the host's node.
    pub node: Option<NodeId>,
    /// The host's environment.
    pub environment: String,
    /// The host's tags.
    pub tags: BTreeMap<String, String>,
    /// The node's liveness according to gossip.
    #[schemars(with = "MemberState")]
    pub state: String,
    /// The time of the last collection cycle (scrape).
    pub last_round_at: Option<Timestamp>,
    /// The number of open incidents. Null if only the host's own node has this information.
    pub incidents_open: Option<u64>,
}

/// Results collected from several hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gathered<T> {
    /// The combined results.
    pub items: Vec<T>,
    /// The hosts that did not respond in time. Their results are missing.
    pub silent: Vec<HostName>,
}

impl<T> From<Vec<T>> for Gathered<T> {
    fn from(items: Vec<T>) -> Self {
        let silent = Vec::new();
        Self { items, silent }
    }
}

/// A summary of an incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = Optional(vec!["from_audit_log"]))]
pub struct IncidentRow {
    /// The incident's ID.
    pub id: IncidentId,
    /// The affected host.
    pub host: HostName,
    /// The affected service.
    pub service: Option<ServiceName>,
    /// The incident's severity.
    pub severity: Severity,
    /// The highest urgency that the incident has had.
    #[serde(default)]
    pub urgency: hale_model::Urgency,
    /// The incident's state.
    pub state: IncidentState,
    /// A one-line summary.
    pub title: String,
    /// The time of the first signal.
    pub opened_at: Timestamp,
    /// The time of the last change.
    pub updated_at: Timestamp,
    /// The time when the signals returned to normal.
    pub resolved_at: Option<Timestamp>,
    /// The top-ranked playbook.
    pub playbook: Option<PlaybookName>,
    /// The confidence in that playbook.
    pub confidence: Option<f64>,
    /// The automation level.
    pub route: Option<Route>,
    /// The result, once there is one.
    pub outcome: Option<OutcomeStatus>,
    /// Whether the row was read from the audit log instead of the host. The state `open` then means
    /// that no recovery is recorded.
    #[serde(default)]
    pub from_audit_log: bool,
    /// The ID of the alert that holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alert: Option<String>,
}

impl IncidentRow {
    /// Returns the playbook, unless it may be only the best of several poor matches.
    pub fn proposed(&self) -> Option<&PlaybookName> {
        use OutcomeStatus::{Escalated, SelfResolved};
        let is_proposed = self.route.is_some_and(|route| route != Route::Escalate)
            || !matches!(self.outcome, None | Some(Escalated | SelfResolved));
        self.playbook.as_ref().filter(|_| is_proposed)
    }

    /// Returns whether it is a deviation without harm: it has no urgency, and Hale has had no plan.
    /// The audit log cannot show that, because the urgency may have risen after the record.
    pub fn is_harmless(&self) -> bool {
        use OutcomeStatus::{Escalated, SelfResolved};
        self.urgency == hale_model::Urgency::None
            && !self.from_audit_log
            && matches!(self.route, None | Some(Route::Escalate))
            && matches!(self.outcome, None | Some(Escalated | SelfResolved))
    }

    /// Summarizes an incident with its decision and outcome.
    pub fn of(
        incident: &Incident,
        decision: Option<&Decision>,
        outcome: Option<OutcomeStatus>,
    ) -> Self {
        Self {
            id: incident.id.clone(),
            host: incident.host.clone(),
            service: incident.service.clone(),
            severity: incident.severity,
            urgency: incident.urgency,
            state: incident.state,
            title: incident.title.clone(),
            opened_at: incident.opened_at,
            updated_at: incident.updated_at,
            resolved_at: incident.resolved_at,
            playbook: decision
                .and_then(|d| d.chosen())
                .map(|m| m.playbook.clone()),
            confidence: decision.map(|d| d.confidence.total),
            route: decision.map(|d| d.route),
            outcome,
            from_audit_log: false,
            alert: None,
        }
    }
}

/// An incident with its decision, execution and outcome.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = Optional(vec!["recorded"]))]
pub struct IncidentView {
    /// The incident in plain words. Null if its host runs a release before 0.11.
    #[serde(default)]
    pub briefing: Option<hale_model::briefing::Briefing>,
    /// The incident.
    pub incident: Incident,
    /// The decision.
    pub decision: Option<Decision>,
    /// The running execution.
    pub execution: Option<ExecutionView>,
    /// The approval request.
    pub approval: Option<ApprovalView>,
    /// The outcome.
    pub outcome: Option<Outcome>,
    /// The incident's record in the audit log.
    pub entry: Option<EntryRef>,
    /// Set if the incident was read from the audit log. Its signals are then listed here as text,
    /// and its signature is zero.
    #[serde(default)]
    pub recorded: Option<RecordedDetails>,
    /// What preceded the end of its outage, if Hale did not fix it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resolution: Option<hale_model::learned::Resolution>,
}

/// An explanation of how an incident was handled.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Why {
    /// The incident in plain words. Null if its host runs a release before 0.11.
    #[serde(default)]
    pub briefing: Option<hale_model::briefing::Briefing>,
    /// The incident.
    pub incident: IncidentRow,
    /// The cause, and what changed.
    #[serde(flatten)]
    pub analysis: hale_model::Analysis,
    /// The decision, with its candidates, confidence and gates.
    pub decision: Option<Decision>,
    /// The incident timeline, oldest first, as far as this node has retained it.
    pub story: Vec<TimelineEvent>,
    /// The outcome.
    pub outcome: Option<Outcome>,
    /// The incident's record in the audit log.
    pub entry: Option<EntryRef>,
}

/// A summary of a playbook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = Optional(vec!["impact", "unattended", "steps_needing_approval", "levels"]))]
pub struct PlaybookRow {
    /// The playbook's name.
    pub name: PlaybookName,
    /// The playbook's version.
    pub version: String,
    /// What the playbook does, in one line. Null if it has no summary.
    #[serde(default)]
    pub summary: Option<String>,
    /// The built-in playbook that this one inherits its steps from, if it is an alias.
    #[serde(default)]
    pub alias_of: Option<String>,
    /// The fault that the playbook addresses and the actions it takes.
    pub description: String,
    /// The playbook's tags.
    pub tags: Vec<String>,
    /// The services that the playbook applies to.
    pub services: Vec<String>,
    /// Whether the playbook is safe to run repeatedly.
    pub idempotent: bool,
    /// The highest automation level allowed.
    pub max_route: Route,
    /// The playbook's impact class. A 0.5.0 node omits it.
    #[serde(default)]
    #[schemars(extend("enum" = ["routine", "change"]))]
    pub impact: String,
    /// Whether the playbook may run without approval on this node. False if it needs approval for
    /// any service.
    #[serde(default)]
    pub unattended: bool,
    /// The steps that need approval even in an unattended run.
    #[serde(default)]
    pub steps_needing_approval: Vec<String>,
    /// Where this node may choose and run it by itself. Nodes up to 0.11.0 omit it.
    #[serde(default)]
    pub unattended_for: Option<Vec<UnattendedUse>>,
    /// `core`, `product`, `legacy` or `custom`. Nodes up to 0.11.0 omit it.
    #[serde(default)]
    pub group: Option<String>,
    /// The core playbook that replaces it, if it is retired.
    #[serde(default)]
    pub replaced_by: Option<String>,
    /// `proven` if a test saw it resolve the real fault, otherwise `linted`.
    #[schemars(extend("enum" = ["linted", "proven"]))]
    pub proof: String,
    /// Whether it is a built-in playbook that acts and was never tested on the real software.
    #[serde(default)]
    pub experimental: bool,
    /// Whether this node ranks it for incidents. An experimental playbook is ranked only if the
    /// node opts in. Nodes up to 0.10.0 omit it.
    #[serde(default)]
    pub ranked: Option<bool>,
    /// The configured or earned autonomy level on this node: the lowest among `levels`.
    #[schemars(with = "Level")]
    pub level: String,
    /// The reason for the level.
    pub level_reason: String,
    /// The SHA-256 of the playbook's canonical form.
    pub digest: Digest,
    /// `library`, or the path of the playbook's file.
    pub source: String,
    /// The verified outcomes in this node's environment, across all services.
    pub history: History,
    /// The level for each service on which the playbook has a track record.
    #[serde(default)]
    pub levels: Vec<ServiceLevel>,
}

/// A service on which a playbook may run without approval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnattendedUse {
    /// The service. Null means the host itself, or a service that is not watched yet.
    pub service: Option<ServiceName>,
    /// The steps that need approval even so.
    pub steps_needing_approval: Vec<String>,
}

/// A playbook's autonomy level for one service in this node's environment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceLevel {
    /// The service. Null means the host itself.
    pub service: Option<ServiceName>,
    /// The autonomy level.
    #[schemars(with = "Level")]
    pub level: String,
    /// The reason for the level.
    pub reason: String,
    /// The track record on this service.
    pub history: History,
}

/// A playbook with its definition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlaybookView {
    /// The summary.
    #[serde(flatten)]
    pub row: PlaybookRow,
    /// The parsed playbook.
    pub definition: Value,
    /// The YAML source.
    pub text: String,
    /// The source with its inherited parts and shared steps written out. Null if it has neither.
    #[serde(default)]
    pub expanded_text: Option<String>,
    /// The parameters that are accepted and ignored.
    #[serde(default)]
    pub obsolete_parameters: Vec<String>,
    /// The programs that it needs, except those that a service's settings or a parameter name.
    #[serde(default)]
    pub requirements: Vec<RequirementView>,
}

/// A program that a playbook needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RequirementView {
    /// The program's name or path.
    pub program: String,
    /// The lowest version. Null if any version works.
    pub min_version: Option<String>,
    /// Why the responding node does not meet the requirement. Null if it does.
    pub problem: Option<String>,
}

/// A lint finding in a playbook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LintFinding")]
pub struct FindingView {
    /// The file name.
    pub file: String,
    /// The line number, from 1.
    pub line: u64,
    /// The column number, from 1.
    pub column: u64,
    /// The finding's severity.
    #[schemars(extend("enum" = ["error", "warning"]))]
    pub severity: String,
    /// The problem.
    pub message: String,
    /// The suggested fix.
    pub instead: String,
}

/// A step of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedStep {
    /// The phase that the step belongs to.
    #[schemars(extend("enum" = ["pre_check", "step", "verification", "rollback"]))]
    pub phase: String,
    /// The step's name.
    pub name: String,
    /// The step's type, such as `sql_query` or `command`.
    pub kind: String,
    /// The step summary, with every value that is known before the run.
    pub does: String,
    /// The result of a pre-check that was evaluated, such as `success`, `failed` or `skipped`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub status: Option<hale_model::StepStatus>,
    /// Whether the step runs only if a condition holds.
    #[serde(default)]
    pub conditional: bool,
}

/// A manually started run, or its plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Run")]
pub struct RunView {
    /// The plan.
    pub plan: Plan,
    /// The plan's digest, which an approval would be bound to.
    pub plan_digest: Digest,
    /// The steps, in order.
    pub steps: Vec<PlannedStep>,
    /// Whether this was a dry run.
    pub dry_run: bool,
    /// The execution's ID, if one was started.
    pub execution: Option<ExecutionId>,
    /// The ID of the approval request, if the run needs approval.
    pub approval: Option<ApprovalId>,
    /// Problems that do not prevent the run, such as a value for an obsolete parameter.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The next command to run.
    pub next: String,
}

/// A running execution.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Execution")]
pub struct ExecutionView {
    /// The execution's ID.
    pub id: ExecutionId,
    /// The incident's ID.
    pub incident: IncidentId,
    /// The target host.
    pub host: HostName,
    /// The target service.
    pub service: Option<ServiceName>,
    /// The playbook's name.
    pub playbook: PlaybookName,
    /// The playbook's version.
    pub version: String,
    /// How the execution was started.
    pub mode: Mode,
    /// The fencing token of the execution's lease, once granted.
    pub fence: Option<Fence>,
    /// The current phase: `leasing`, `pre_checks`, `steps`, `verification`, `rollback` or
    /// `closing`.
    pub phase: String,
    /// The current step.
    pub step: Option<String>,
    /// The time when the execution was planned.
    pub started_at: Timestamp,
}

/// A decoded audit log entry. Hashes and signatures cover the stored bytes, which
/// `/v1/audit/export` returns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Entry")]
pub struct EntryView {
    /// The entry's index, from 0.
    pub index: u64,
    /// The entry's type.
    pub kind: EntryKind,
    /// The fencing token of the associated lease. Null if no lease was needed.
    pub fence: Option<Fence>,
    /// The entry's hash.
    pub hash: Digest,
    /// The previous entry's hash.
    pub previous: Digest,
    /// The signing node.
    pub signer: NodeId,
    /// The signature.
    pub signature: Signature,
    /// The entry's content. A record includes its proof in `audit_metadata.hash_chain` and
    /// `audit_metadata.signature`, and once it is archived in S3, `audit_metadata.s3_object_lock`.
    pub body: Value,
}

impl From<&Entry> for EntryView {
    fn from(e: &Entry) -> Self {
        let record = (e.kind == EntryKind::Record)
            .then(|| Record::with_proof(e))
            .flatten();
        Self {
            index: e.index,
            kind: e.kind,
            fence: (e.fence.0 != 0).then_some(e.fence),
            hash: e.hash(),
            previous: e.previous,
            signer: e.signer,
            signature: e.signature,
            body: record.unwrap_or_else(|| {
                serde_json::from_slice(&e.body)
                    .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(&e.body).into()))
            }),
        }
    }
}

/// The result of verifying the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Verification {
    /// Whether every check passed.
    pub valid: bool,
    /// The number of entries checked.
    pub entries: u64,
    /// The number of entries that link correctly to their predecessor.
    pub chain: u64,
    /// The number of valid signatures.
    pub signatures: u64,
    /// The head hash: the hash of the last entry.
    pub tip: Digest,
    /// The Merkle tree root over all entries (RFC 6962).
    pub root: Digest,
    /// The failed checks.
    pub problems: Vec<ChainProblem>,
}

/// A failed check of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VerificationProblem")]
pub struct ChainProblem {
    /// The affected entry's index, if the problem is in one entry.
    pub index: Option<u64>,
    /// The problem.
    pub what: String,
}
