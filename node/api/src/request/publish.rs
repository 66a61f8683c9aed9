//! The requests that publish and revert playbooks.

use super::{MAX_BY_BYTES, MAX_REASON_BYTES, Validate, rules, validate_line, validate_operator};
use crate::problem::Problem;
use hale_model::ledger::{MAX_PUBLISHED_BYTES, MAX_PUBLISHED_PLAYBOOKS};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum length of a file name, in bytes.
const MAX_FILE_NAME_BYTES: usize = 1024;

/// A request to replace the published playbooks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishRequest {
    /// The YAML of each playbook by file name: 1 to 256 files of at most 512 KiB in total. The names
    /// appear only in errors. A playbook's own scripts are in its `scripts` section.
    #[schemars(extend(
        "minProperties" = 1,
        "maxProperties" = MAX_PUBLISHED_PLAYBOOKS,
        "propertyNames" = rules::line(0, MAX_FILE_NAME_BYTES),
    ))]
    pub files: BTreeMap<String, String>,
    /// Lints and compares the playbooks, but does not publish them.
    #[serde(default)]
    pub dry_run: bool,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The reason, for the audit log.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
}

impl PublishRequest {
    /// Checks the number and total size of the files.
    ///
    /// # Errors
    /// Names the limit that they exceed.
    pub fn check_limits(files: &BTreeMap<String, String>) -> Result<(), Problem> {
        let (count, bytes) = (files.len(), files.values().map(String::len).sum::<usize>());
        if count == 0 {
            return Err(Problem::invalid(
                "there are no *.yaml or *.yml files to publish",
                "to withdraw all published playbooks, run `hale playbook revert 0`",
            ));
        }
        if count > MAX_PUBLISHED_PLAYBOOKS || bytes > MAX_PUBLISHED_BYTES {
            return Err(Problem::invalid(
                format!(
                    "cannot publish {count} files of {} KiB: the limits are \
                     {MAX_PUBLISHED_PLAYBOOKS} files and {} KiB",
                    bytes.div_ceil(1024),
                    MAX_PUBLISHED_BYTES >> 10
                ),
                "move playbooks that few hosts need to their `[playbooks] directory`",
            ));
        }
        Ok(())
    }
}

impl Validate for PublishRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)?;
        Self::check_limits(&self.files)?;
        let mut names = self.files.keys();
        names.try_for_each(|name| validate_line("file name", name, MAX_FILE_NAME_BYTES))
    }
}

/// A request to restore an earlier version of the published playbooks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevertRequest {
    /// The version to restore. Version 0 has no playbooks.
    pub version: u64,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The reason, for the audit log.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
}

impl Validate for RevertRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}
