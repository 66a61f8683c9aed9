//! The request that proposes a run.

use super::{
    MAX_BY_BYTES, MAX_PARAMS, MAX_REASON_BYTES, RunRequest, Validate, rules, validate_line,
};
use crate::problem::Problem;
use hale_model::{HostName, IncidentId, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A request that someone else approve a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProposeRequest {
    /// The target host. Defaults to this node's host.
    pub host: Option<HostName>,
    /// The target service.
    pub service: Option<ServiceName>,
    /// The open incident of that host which the run should fix.
    pub incident: Option<IncidentId>,
    /// Parameters by name. One that becomes a program or its options cannot be proposed.
    #[serde(default)]
    #[schemars(extend("maxProperties" = MAX_PARAMS))]
    pub params: BTreeMap<String, serde_json::Value>,
    /// Returns the plan without requesting approval.
    #[serde(default)]
    pub dry_run: bool,
    /// Why the run should help, for the approver and the audit log.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
    /// The proposer's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
}

impl ProposeRequest {
    /// Returns the run that is proposed.
    pub fn run(&self) -> RunRequest {
        RunRequest {
            host: self.host.clone(),
            service: self.service.clone(),
            incident: self.incident.clone(),
            params: self.params.clone(),
            dry_run: self.dry_run,
            by: self.by.clone(),
        }
    }
}

impl Validate for ProposeRequest {
    fn validate(&self) -> Result<(), Problem> {
        self.run().validate()?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}
