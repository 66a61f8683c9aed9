//! Versions of the playbooks that are published to every host.

use crate::crypto::Digest;
use crate::id::PlaybookName;
use crate::time::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The `schema` of a [`Publication`].
pub const PUBLICATION_SCHEMA: &str = "hale.playbooks.v1";
/// The maximum number of playbooks in one version.
pub const MAX_PUBLISHED_PLAYBOOKS: usize = 256;
/// The maximum total size of the playbooks in one version, in bytes.
pub const MAX_PUBLISHED_BYTES: usize = 512 << 10;
/// The number of versions that the ledger retains.
pub const MAX_PUBLICATIONS: usize = 16;

/// One version of the published playbooks. It replaces all playbooks of the previous version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Publication {
    /// Always `hale.playbooks.v1`.
    pub schema: String,
    /// The version number, from 1.
    pub version: u64,
    /// The earlier version that this one restores. Version 0 has no playbooks.
    pub reverts_to: Option<u64>,
    /// The operator.
    pub by: String,
    /// The operator's reason.
    pub reason: String,
    /// The time of publication.
    pub at: Timestamp,
    /// The playbooks, sorted by name.
    pub playbooks: Vec<PublishedPlaybook>,
}

/// A playbook in a published version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishedPlaybook {
    /// The playbook's name.
    pub name: PlaybookName,
    /// The SHA-256 of its file.
    pub sha256: Digest,
    /// The SHA-256 of its canonical form, which plans state as `playbook_digest`.
    pub digest: Digest,
}
