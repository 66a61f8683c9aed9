//! Response bodies about published playbooks.

use hale_model::PlaybookName;
use hale_model::ledger::{Publication, PublishedPlaybook};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The retained versions of the published playbooks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlaybookVersions {
    /// The versions, newest first. The first is in force.
    pub versions: Vec<Publication>,
}

/// The result of publishing or reverting playbooks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Published {
    /// The version now in force; 0 if there is none.
    pub version: u64,
    /// Whether this request created that version. False for a dry run, or if nothing changed.
    pub created: bool,
    /// The playbooks that are new.
    pub added: Vec<PlaybookName>,
    /// The playbooks whose files differ.
    pub changed: Vec<PlaybookName>,
    /// The playbooks that are no longer published.
    pub removed: Vec<PlaybookName>,
}

impl Published {
    /// Compares playbooks with those of the version in force.
    pub fn compare(current: Option<&Publication>, next: &[PublishedPlaybook]) -> Self {
        let old = current.map_or(&[][..], |version| &version.playbooks);
        let only_in = |these: &[PublishedPlaybook], those: &[PublishedPlaybook]| {
            let missing = these
                .iter()
                .filter(|p| those.iter().all(|o| o.name != p.name));
            missing.map(|p| p.name.clone()).collect()
        };
        let differs = |p: &&PublishedPlaybook| old.iter().any(|o| o.name == p.name && o != *p);
        Self {
            version: current.map_or(0, |version| version.version),
            created: false,
            added: only_in(next, old),
            changed: next
                .iter()
                .filter(differs)
                .map(|p| p.name.clone())
                .collect(),
            removed: only_in(old, next),
        }
    }

    /// Returns whether any playbook differs.
    pub fn has_changes(&self) -> bool {
        !(self.added.is_empty() && self.changed.is_empty() && self.removed.is_empty())
    }
}

/// The published playbooks that a node has loaded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PublishedStatus {
    /// The version; 0 if there is none.
    pub version: u64,
    /// The published playbooks that a local file replaces on this host.
    pub overridden: Vec<PlaybookName>,
}
