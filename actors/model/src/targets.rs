//! What the steps of a plan act on. An approval is bound to these targets.

use crate::{Digest, Timestamp, redact};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The targets of each step that changes the host, by the step's name.
pub type Targets = BTreeMap<String, StepTargets>;

/// What one step may act on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StepTargets {
    /// The systemd units.
    pub units: BTreeSet<String>,
    /// The files and directories.
    pub paths: BTreeSet<String>,
    /// The files, if they are too many to list.
    pub file_set: Option<FileSet>,
    /// The processes.
    pub processes: BTreeSet<TargetProcess>,
    /// The database server.
    pub server: Option<String>,
    /// The values that are taken when the step runs, by their expression in the playbook.
    pub rules: BTreeMap<String, TargetRule>,
    /// The SHA-256 of the step's action with all its other values, without secrets.
    pub action_digest: Digest,
}

/// The bounds of a value that cannot be fixed in advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TargetRule {
    /// What may change.
    pub kind: RuleKind,
    /// The highest number of items.
    pub limit: u32,
}

/// Why a value cannot be fixed in advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RuleKind {
    /// It lists sessions or rows of the step's database server.
    Sessions,
    /// Its numbers change by the second. The rest of its text is fixed.
    Numbers,
    /// An earlier change of the same run produces it.
    Deferred,
}

/// Files that are too many to list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FileSet {
    /// The directory that contains them all.
    pub directory: String,
    /// Their number.
    pub count: u32,
    /// The time of the latest change to any of them. A file that changed later is left alone.
    pub changed_until: Timestamp,
}

/// A process that a step acts on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct TargetProcess {
    /// Its ID.
    pub pid: i32,
    /// Its name.
    pub name: String,
    /// Its start time in clock ticks since boot, which distinguishes it from a later use of the ID.
    pub started_ticks: u64,
}

/// Returns a path as plans show it. One that had to be altered gets a digest, so that it still
/// differs from every other path.
pub fn path_label(path: &Path) -> String {
    let shown = redact::text(&path.to_string_lossy()).replace(char::is_control, "?");
    match path.to_str() == Some(&shown) {
        true => shown,
        false => format!(
            "{shown} ({})",
            Digest::of(path.as_os_str().as_encoded_bytes())
        ),
    }
}

impl StepTargets {
    /// Returns whether a file that last changed at this time is among the targets.
    pub fn has_file(&self, path: &Path, changed_at: Timestamp) -> bool {
        let contains = |set: &FileSet| {
            changed_at <= set.changed_until
                && path.ancestors().any(|a| path_label(a) == set.directory)
        };
        self.file_set
            .as_ref()
            .map_or_else(|| self.paths.contains(&path_label(path)), contains)
    }

    /// Describes each target in one line.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.units.iter().map(|unit| format!("unit {unit}")));
        lines.extend(self.paths.iter().cloned());
        lines.extend(self.file_set.iter().map(|set| {
            let FileSet {
                directory,
                count,
                changed_until,
            } = set;
            format!("at most {count} files in {directory}, unchanged since {changed_until}")
        }));
        lines.extend(
            self.processes
                .iter()
                .map(|p| format!("process {} ({})", p.pid, p.name)),
        );
        lines.extend(self.server.iter().map(|server| format!("server {server}")));
        lines
    }
}
