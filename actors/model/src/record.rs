//! The audit record of an incident.
//!
//! A record is signed before its position in the log is known, so the signed bytes exclude
//! `hash_chain` and `signature`. [`Record::with_proof`] adds both for display.

use crate::chain::Entry;
use crate::execution::LogLine;
use crate::id::{ExecutionId, IncidentId};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The schema of a [`Record`].
pub const RECORD_SCHEMA: &str = "hale.record.v1";

/// The audit record of an incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// Always [`RECORD_SCHEMA`].
    pub schema: String,
    /// The incident.
    pub incident_id: IncidentId,
    /// The run, if there was one.
    pub execution_id: Option<ExecutionId>,
    /// The time of the first abnormal sample or event. Records before 0.7.0 lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_first_signal: Option<Timestamp>,
    /// When the incident opened.
    pub timestamp_start: Timestamp,
    /// When it ended.
    pub timestamp_end: Timestamp,
    /// The time from start to end.
    pub duration_seconds: f64,
    /// The incident's details.
    pub incident_context: IncidentContext,
    /// The decision.
    pub decision: DecisionSummary,
    /// The pre-execution checks.
    pub pre_check_log: Vec<LogLine>,
    /// The steps.
    pub execution_log: Vec<LogLine>,
    /// The verifications.
    pub verification_log: Vec<LogLine>,
    /// The rollback steps.
    pub rollback_log: Vec<LogLine>,
    /// The outcome.
    pub outcome: crate::execution::Outcome,
    /// The signer, lease and compliance controls.
    pub audit_metadata: AuditMetadata,
}

/// The details of a recorded incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct IncidentContext {
    /// The host.
    pub host: String,
    /// The environment.
    pub environment: String,
    /// The host's tags, and the service as `service`.
    pub tags: BTreeMap<String, String>,
    /// A one-line summary.
    pub title: String,
    /// The incident's severity. Older records lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub severity: Option<crate::reading::Severity>,
    /// The incident's urgency. Older records lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub urgency: Option<crate::Urgency>,
    /// The most severe anomaly, or none if only events opened the incident.
    pub anomaly: Option<AnomalySummary>,
    /// All anomalies.
    pub anomalies: Vec<AnomalySummary>,
    /// The events, as `count × message`.
    pub events: Vec<String>,
    /// The largest consumers of resources.
    pub top_consumers: Vec<String>,
    /// The cause, and what changed. Records before 0.11 lack its fields.
    #[serde(flatten)]
    pub analysis: crate::Analysis,
    /// Example traces and the failing downstream, if the incident has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traces: Option<crate::TraceEvidence>,
    /// The number of similar incidents in the previous 30 days.
    pub recurrence_30d: u32,
}

/// An anomaly in the record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AnomalySummary {
    /// The series, with its labels.
    pub metric: String,
    /// Its value.
    pub value: f64,
    /// The baseline's mean.
    pub baseline_mean: f64,
    /// The baseline's standard deviation.
    pub baseline_stddev: f64,
    /// The deviation from the baseline, in standard deviations.
    pub sigma: f64,
    /// The severity.
    pub severity: crate::reading::Severity,
    /// The slope per hour.
    pub trend_per_hour: f64,
}

/// The decision in a record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DecisionSummary {
    /// The playbook, if any.
    pub playbook_selected: Option<String>,
    /// Its version.
    pub playbook_version: Option<String>,
    /// The decision's confidence.
    pub confidence: f64,
    /// The reason for the decision.
    pub decision_rationale: String,
    /// `autonomous`, `approved`, `manual`, or `none`.
    pub execution_mode: String,
    /// Whether the run needed approval.
    pub approval_required: bool,
    /// The identity that proposed the run, if it was a proposal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposed_by: Option<String>,
    /// The operator who approved or started the run.
    pub approved_by: Option<String>,
    /// The standing approval under which the run was unattended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing_approval: Option<crate::ApprovalId>,
    /// The digest of the plan that was run.
    pub plan_digest: Option<String>,
    /// The earlier runs for the same outage, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_steps: Vec<crate::decision::Step>,
}

/// The signer, lease and compliance controls of a record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AuditMetadata {
    /// The node that ran the playbook and signed the record.
    pub node_id: String,
    /// The lease's fencing token.
    pub fence: Option<u64>,
    /// The controls that this record is evidence for: `soc2_cc7.4`, `hipaa_164.312.b`, …
    pub compliance_tags: Vec<String>,
}

impl Record {
    /// Returns the record as JSON, with its entry's hash chain and signature. This form is for
    /// display: the signature covers the entry's stored bytes.
    pub fn with_proof(entry: &Entry) -> Option<Value> {
        let mut record: Value = serde_json::from_slice(&entry.body).ok()?;
        let meta = record.get_mut("audit_metadata")?.as_object_mut()?;
        meta.insert(
            "hash_chain".into(),
            json!({
                "index": entry.index,
                "current_hash": entry.hash(),
                "previous_hash": entry.previous,
            }),
        );
        meta.insert(
            "signature".into(),
            json!({
                "algorithm": "Ed25519",
                "public_key": entry.signer,
                "value": entry.signature,
            }),
        );
        Some(record)
    }
}
