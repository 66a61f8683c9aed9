//! The playbooks that are published through the ledger.

use super::LoadedPlaybook;
use hale_consensus::Ledger;
use hale_model::PlaybookName;
use hale_model::ledger::Publication;
use hale_playbooks::Finding;
use hale_storage::data_dir::write_private;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The `source` of published playbooks.
pub(super) const PUBLISHED_SOURCE: &str = "published";
/// A copy for `hale config check`, which cannot open the ledger. The node never reads it.
const COPY_FILE: &str = "published-playbooks.json";

/// The files of the version in force.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PublishedFiles {
    pub(super) publication: Option<Publication>,
    texts: BTreeMap<PlaybookName, String>,
    /// Every name that was ever published.
    pub(super) names: BTreeSet<PlaybookName>,
}

impl PublishedFiles {
    /// Returns the files that the ledger currently publishes.
    pub fn of(ledger: &Ledger) -> Self {
        let listed = ledger.publication().into_iter().flat_map(|p| &p.playbooks);
        let texts = listed.filter_map(|p| Some((p.name.clone(), ledger.published_text(p)?.into())));
        Self {
            publication: ledger.publication().cloned(),
            texts: texts.collect(),
            names: ledger.published_names().clone(),
        }
    }

    /// Lints files and treats them as published.
    pub fn lint(files: &BTreeMap<String, String>) -> Result<Self, Vec<Finding>> {
        let names = hale_playbooks::load_all(files)?.into_iter().map(|p| p.name);
        let texts: BTreeMap<_, _> = names.zip(files.values().cloned()).collect();
        Ok(Self {
            publication: None,
            names: texts.keys().cloned().collect(),
            texts,
        })
    }

    /// Reads the copy that a node has left in its data directory, if there is one.
    pub fn read_copy(data_dir: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(data_dir.join(COPY_FILE)).ok()?).ok()
    }

    /// Stores a copy in the data directory.
    pub fn write_copy(&self, data_dir: &Path) {
        let bytes = serde_json::to_vec(self).unwrap_or_default();
        if let Err(error) = write_private(&data_dir.join(COPY_FILE), &bytes) {
            tracing::warn!(%error, "failed to save the published playbooks for `hale config check`");
        }
    }

    /// Parses each playbook. One that a newer release has published may fail.
    pub(super) fn parse(
        &self,
    ) -> impl Iterator<Item = (&PlaybookName, Result<LoadedPlaybook, String>)> {
        self.texts.iter().map(|(name, text)| {
            let loaded = match hale_playbooks::parse(name.as_str(), text) {
                Ok(p) if p.name == *name => Ok(LoadedPlaybook::new(p, text, PUBLISHED_SOURCE)),
                Ok(p) => Err(format!("its file defines `{}`", p.name)),
                Err(findings) => {
                    let error = findings.into_iter().find(Finding::is_error);
                    Err(error.map(|e| e.message).unwrap_or_default())
                }
            };
            (name, loaded)
        })
    }

    pub(super) fn contains(&self, name: &PlaybookName) -> bool {
        self.texts.contains_key(name)
    }
}
