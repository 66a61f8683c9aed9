//! Differences between a service and its last known good state. All text is redacted.

use crate::id::ServiceName;
use crate::time::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The subject of the change that an upgrade of a package makes.
pub const PACKAGE: &str = "package";
/// The same for a container's image.
pub const IMAGE: &str = "container image";
/// The directory of the pins that keep apt from installing a rejected version. Hale's are named `hale-*`.
pub const PINS: &str = "/etc/apt/preferences.d";

/// The part of a service that changed.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ChangePart")]
pub enum Part {
    /// A link on the way to the program or working directory, the program, its code or its package.
    Release,
    /// The unit, a drop-in, an environment file or the container image.
    Definition,
    /// A configuration file.
    Configuration,
    /// The owner or mode of a file or directory that the service uses.
    Permissions,
    /// The existence of a directory to which the service writes.
    Directory,
    /// The file system under such a directory.
    Mount,
    /// The addresses on which the service listens.
    Network,
    /// The role in replication, the replicas, or persistence.
    Role,
}

/// How something changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ChangeKind")]
pub enum Kind {
    /// It did not exist before.
    Added,
    /// It no longer exists.
    Removed,
    /// It differs.
    Modified,
}

/// Whether the service has worked with a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ChangeState")]
pub enum State {
    /// The service has not started or reloaded since the change.
    Pending,
    /// The change is in effect, or a start or reload tried it. The checks have not passed since.
    Unverified,
    /// The service loaded the change and then passed its checks.
    Good,
}

/// One difference from an earlier healthy state of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceChange")]
pub struct Change {
    /// The service.
    pub service: ServiceName,
    /// The time of the change, or else the time when Hale noticed it.
    pub at: Timestamp,
    /// The part of the service.
    pub part: Part,
    /// How it changed.
    pub kind: Kind,
    /// Whether the service has worked with the change.
    pub state: State,
    /// The path, package or address that changed.
    pub subject: String,
    /// The change in one line, such as `/srv/shop/current changed from releases/41 to releases/42`.
    pub summary: String,
    /// A redacted unified diff. Absent for keys and environment files, and for what is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diff: Option<String>,
    /// The error or test result that ties the change to the fault. Without it, the change is only
    /// a suspect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<String>,
    /// When a restore undid the change. It is present while the change is not in force, until its
    /// path changes again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected_at: Option<Timestamp>,
}

impl Change {
    /// Returns whether a package or an image has been replaced.
    pub fn is_upgrade(&self) -> bool {
        self.kind == Kind::Modified && [PACKAGE, IMAGE].contains(&self.subject.as_str())
    }
}

/// Says what a restore of a package leaves behind.
pub fn pin_note() -> String {
    format!("a pin in {PINS}/hale-* keeps apt from installing the rejected version again")
}

/// Returns the command that brings back what a restore has undone.
pub fn reapply_command(host: &crate::HostName, service: &ServiceName) -> String {
    format!("hale playbook run change_reapply --host {host} --service {service} --wait")
}

/// A file whose content a snapshot does not hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SkippedFile")]
pub struct Skipped {
    /// The file's path.
    pub path: String,
    /// The reason, such as its size.
    pub reason: String,
}

/// The recorded changes of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceChanges {
    /// The service.
    pub service: ServiceName,
    /// The time of the latest snapshot. Null if Hale has not seen the service healthy.
    pub known_good_at: Option<Timestamp>,
    /// The changes, newest first.
    pub changes: Vec<Change>,
    /// The files whose content Hale cannot compare or restore.
    pub skipped: Vec<Skipped>,
}
