//! Request bodies and query filters, with their limits and validation.

mod audit;
mod changes;
mod cluster;
mod maintenance;
mod notifications;
pub(crate) mod object;
mod proposal;
mod publish;
pub(crate) mod rules;
mod search;

pub use audit::{EntryQuery, ReportQuery, StatsQuery, filter_query};
pub use changes::ChangeQuery;
pub(crate) use cluster::validate_name;
pub use cluster::{
    ByRequest, CreateTokenRequest, MAX_BUDGET, MAX_TOKEN_SECONDS, MAX_TOKEN_USES, MemberName,
    RemoveRequest, SetBudgetRequest, TransferRequest,
};
pub use maintenance::StartWindowRequest;
pub use notifications::{AckRequest, NotifyTestRequest, SilenceRequest};
pub use proposal::ProposeRequest;
pub use publish::{PublishRequest, RevertRequest};
pub use search::IncidentSearch;

use crate::problem::Problem;
use crate::response::IncidentRow;
use hale_model::{Digest, HostName, Incident, IncidentId, IncidentState, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum length of an operator's name, in bytes.
pub(crate) const MAX_BY_BYTES: usize = 200;
/// The maximum length of a reason, in bytes.
pub(crate) const MAX_REASON_BYTES: usize = 2000;
/// The maximum number of baseline states in one request.
pub const MAX_STATES: usize = 200;
/// The maximum length of a pattern, in bytes.
pub(crate) const MAX_PATTERN_BYTES: usize = 256;
/// The maximum number of parameters of one run.
pub(crate) const MAX_PARAMS: usize = 64;

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// Current state, confirmed by a Raft quorum.
    #[default]
    Linearizable,
    /// This node's local state. The `hale-age-ms` response header gives its age.
    Stale,
}

/// A filter on the state of incidents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IncidentFilter {
    /// Open incidents.
    #[default]
    Open,
    /// Resolved incidents.
    Resolved,
    /// All incidents.
    All,
}

/// A query for incidents, newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncidentQuery {
    /// The state to match.
    pub state: IncidentFilter,
    /// The service to match.
    pub service: Option<ServiceName>,
    /// The host to match.
    pub host: Option<HostName>,
    /// The earliest opening time.
    pub since: Option<Timestamp>,
    /// The maximum number of results.
    pub limit: usize,
    /// The consistency level.
    pub consistency: Consistency,
}

impl IncidentQuery {
    /// Returns whether an incident matches.
    pub fn wants(&self, incident: &Incident) -> bool {
        self.wants_row(&IncidentRow::of(incident, None, None))
    }

    /// Returns whether the summary of an incident matches.
    pub fn wants_row(&self, row: &IncidentRow) -> bool {
        let has_state = match self.state {
            IncidentFilter::Open => row.state == IncidentState::Open,
            IncidentFilter::Resolved => row.state == IncidentState::Resolved,
            IncidentFilter::All => true,
        };
        has_state
            && (self.service.is_none() || self.service == row.service)
            && self.host.as_ref().is_none_or(|host| *host == row.host)
            && self.since.is_none_or(|since| row.opened_at >= since)
    }

    /// Returns the query string, without the consistency. No value needs escaping.
    pub fn to_query_string(&self) -> String {
        let state = match self.state {
            IncidentFilter::Open => "open",
            IncidentFilter::Resolved => "resolved",
            IncidentFilter::All => "all",
        };
        let filters = [
            self.service.as_ref().map(|name| format!("&service={name}")),
            self.host.as_ref().map(|name| format!("&host={name}")),
            self.since.map(|time| format!("&since={time}")),
        ];
        let filters: String = filters.into_iter().flatten().collect();
        format!("state={state}&limit={}{filters}", self.limit)
    }
}

/// A query for baselines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaselineQuery {
    /// A substring of the series name, or a glob if it contains `*`.
    pub series: Option<String>,
    /// The maximum number of results.
    pub limit: usize,
}

impl BaselineQuery {
    /// Returns whether a series matches the query.
    pub fn wants(&self, series: &str) -> bool {
        match &self.series {
            None => true,
            Some(part) if !part.contains('*') => series.contains(part.as_str()),
            Some(glob) => glob_matches(glob, series),
        }
    }
}

/// Matches a glob in which only `*` is special. Runs in linear time: each `*` takes the leftmost
/// match.
fn glob_matches(glob: &str, text: &str) -> bool {
    let mut parts = glob.split('*');
    let Some(mut rest) = parts.next().and_then(|first| text.strip_prefix(first)) else {
        return false;
    };
    let parts: Vec<&str> = parts.collect();
    let Some((last, middle)) = parts.split_last() else {
        return rest.is_empty();
    };
    for part in middle {
        match rest.find(part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}

/// A request to approve or deny a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = rules::comment_alias)]
pub struct AnswerRequest {
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The digest of the plan that the operator reviewed. Defaults to the current plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan_digest: Option<Digest>,
    /// A comment, for the audit log. `comment` is an alias.
    #[serde(default, alias = "comment")]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
    /// Makes an approval a standing one: once this run has worked, its remedy runs unattended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub always: bool,
}

/// A request to run a playbook manually.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RunRequest {
    /// The target host. Defaults to this node's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<HostName>,
    /// The target service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The incident to attach the run to. If omitted, a manual incident is opened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<IncidentId>,
    /// Parameters by name. Omitted parameters use the playbook's defaults.
    #[serde(default)]
    #[schemars(extend("maxProperties" = MAX_PARAMS))]
    pub params: BTreeMap<String, serde_json::Value>,
    /// Returns the resolved plan without running it.
    #[serde(default)]
    pub dry_run: bool,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
}

/// A request for the baseline states of some series.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StatesRequest {
    /// The series names.
    #[schemars(length(max = MAX_STATES))]
    pub series: Vec<String>,
}

/// A request to exclude a period from baseline learning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExcludeRequest {
    /// A metric pattern, such as `system.disk_*`. Defaults to all metrics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_PATTERN_BYTES), pattern(rules::LINE))]
    pub series: Option<String>,
    /// A service pattern. Defaults to all services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_PATTERN_BYTES), pattern(rules::LINE))]
    pub service: Option<String>,
    /// The start of the period. Must not be in the future.
    pub from: Timestamp,
    /// The end of the period: after its start, and at most 1 day ahead.
    pub until: Timestamp,
    /// Also resets the matching baselines, so they are learned from scratch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forget: bool,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The reason, for the audit log.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
}

/// A request to pause or resume all remediation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FreezeRequest {
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The reason, for the audit log.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
}

/// A request to close a problem record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseNoteRequest {
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The root cause.
    #[schemars(length(min = 1, max = MAX_REASON_BYTES), pattern(rules::FILLED_LINE))]
    pub cause: String,
}

/// A request body with constraints beyond its JSON shape.
pub(crate) trait Validate {
    fn validate(&self) -> Result<(), Problem>;
}

pub(crate) fn validate_line(field: &str, text: &str, max: usize) -> Result<(), Problem> {
    let why = if text.len() > max {
        format!("`{field}` is {} bytes long; the limit is {max}", text.len())
    } else if text.chars().any(char::is_control) {
        format!("`{field}` contains control characters")
    } else {
        return Ok(());
    };
    Err(Problem::invalid(
        why,
        format!("shorten `{field}` or remove its control characters"),
    ))
}

pub(crate) fn validate_operator(by: &str) -> Result<(), Problem> {
    if by.trim().is_empty() {
        return Err(Problem::invalid(
            "`by` is empty; the audit log records the operator's name",
            "give your name: {\"by\": \"…\"}, or --by NAME",
        ));
    }
    validate_line("by", by, MAX_BY_BYTES)
}

impl Validate for AnswerRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}

impl Validate for CloseNoteRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        if self.cause.trim().is_empty() {
            return Err(Problem::invalid(
                "`cause` is empty; closing a note requires the root cause",
                "give the cause: {\"cause\": \"…\"}, or --cause TEXT",
            ));
        }
        validate_line("cause", &self.cause, MAX_REASON_BYTES)
    }
}

impl Validate for FreezeRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}

impl Validate for StatesRequest {
    fn validate(&self) -> Result<(), Problem> {
        if self.series.len() > MAX_STATES {
            return Err(Problem::invalid(
                format!(
                    "`series` has {} entries; the limit is {MAX_STATES}",
                    self.series.len()
                ),
                "split the series across several requests",
            ));
        }
        Ok(())
    }
}

impl Validate for ExcludeRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)?;
        for (field, text) in [("series", &self.series), ("service", &self.service)] {
            validate_line(field, text.as_deref().unwrap_or(""), MAX_PATTERN_BYTES)?;
        }
        if self.until <= self.from {
            return Err(Problem::invalid(
                "`until` is not after `from`",
                "use timestamps like 2026-02-12T11:26:00Z, with the earlier one as `from`",
            ));
        }
        Ok(())
    }
}

impl Validate for RunRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        if self.params.len() > MAX_PARAMS {
            return Err(Problem::invalid(
                format!(
                    "`params` has {} entries; the limit is {MAX_PARAMS}",
                    self.params.len()
                ),
                "pass only the parameters that differ from the playbook's defaults",
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_matches_by_substring_or_glob() {
        let wants = |series: &str, text: &str| {
            BaselineQuery {
                series: Some(series.into()),
                limit: 1,
            }
            .wants(text)
        };
        assert!(wants("cpu", "system.cpu_percent"));
        assert!(!wants("memory", "system.cpu_percent"));
        assert!(wants(
            "database.connections_*",
            "database.connections_active"
        ));
        assert!(wants(
            "*_percent{mount=*}",
            "system.disk_usage_percent{mount=\"/\"}"
        ));
        assert!(!wants("system.*z", "system.cpu_percent"));
        assert!(!wants("a*a", "a"));
        assert!(wants("a*b*c", "aXbYbZc"));
    }

    #[test]
    fn an_operator_name_must_be_short_printable_and_not_blank() {
        let validate = |by: &str| {
            FreezeRequest {
                by: by.into(),
                reason: String::new(),
            }
            .validate()
        };
        assert!(validate("ana").is_ok());
        assert!(validate("  ").unwrap_err().message.contains("`by`"));
        assert!(validate("a\u{1b}[31m").is_err());
        assert!(
            validate(&"x".repeat(300))
                .unwrap_err()
                .message
                .contains("200")
        );
    }
}
