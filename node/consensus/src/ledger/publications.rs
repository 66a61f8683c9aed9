//! Published playbooks. A signed entry lists the SHA-256 of each file, and every node checks the
//! files against it. Versions share the files that they have in common.

use super::{Applied, Ledger, RULES_WITH_USERS, Row, bad_entry, check, limits};
use hale_model::ledger::{
    EntryKind, MAX_PUBLICATIONS, MAX_PUBLISHED_BYTES, MAX_PUBLISHED_PLAYBOOKS, PUBLICATION_SCHEMA,
    Publication, PublishedPlaybook, Refusal, Signed,
};
use hale_model::{Digest, PlaybookName};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default)]
pub(super) struct Published {
    pub(super) versions: BTreeMap<u64, Publication>,
    /// The files of the retained versions, by SHA-256.
    pub(super) texts: BTreeMap<Digest, String>,
    pub(super) names: BTreeSet<PlaybookName>,
}

impl Ledger {
    /// Returns the retained versions, oldest first.
    pub fn publications(&self) -> impl DoubleEndedIterator<Item = &Publication> {
        self.published.versions.values()
    }

    /// Returns the version in force.
    pub fn publication(&self) -> Option<&Publication> {
        self.publications().next_back()
    }

    /// Returns the file of a playbook in a retained version.
    pub fn published_text(&self, playbook: &PublishedPlaybook) -> Option<&str> {
        self.published
            .texts
            .get(&playbook.sha256)
            .map(String::as_str)
    }

    /// Returns the name of every playbook that was ever published.
    pub fn published_names(&self) -> &BTreeSet<PlaybookName> {
        &self.published.names
    }

    /// Adds the next version. Repeating the command changes nothing.
    pub(super) fn publish(
        &mut self,
        entry: Signed,
        texts: Vec<String>,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&entry.signer, RULES_WITH_USERS)?;
        let new: Publication = self.read(&entry, EntryKind::Playbooks)?;
        if self.published.versions.get(&new.version) == Some(&new) {
            return Ok(Applied::nothing());
        }
        self.check_publication(&new)?;
        let hashed = texts
            .into_iter()
            .map(|text| (Digest::of(text.as_bytes()), text));
        let mut texts: BTreeMap<Digest, String> = hashed.collect();
        self.check_files(&new, &texts)?;
        for playbook in &new.playbooks {
            if let Some(text) = texts.remove(&playbook.sha256) {
                self.published.texts.insert(playbook.sha256, text);
                self.touched.insert(Row::PublishedText(playbook.sha256));
            }
            if self.published.names.len() < limits::MAX_PUBLISHED_NAMES
                && self.published.names.insert(playbook.name.clone())
            {
                self.touched
                    .insert(Row::PublishedName(playbook.name.clone()));
            }
        }
        self.touched.insert(Row::Publication(new.version));
        self.published.versions.insert(new.version, new);
        self.drop_old_publication();
        Ok(self.finish(entry, Applied::nothing()))
    }

    fn check_publication(&self, new: &Publication) -> Result<(), Refusal> {
        check::text("the name", &new.by, limits::MAX_BY_BYTES)?;
        check::text("the reason", &new.reason, limits::MAX_TEXT_BYTES)?;
        let current = self.publication().map_or(0, |p| p.version);
        if new.version != current + 1 {
            return Err(Refusal::Conflict(format!(
                "version {current} of the playbooks was published in the meantime; review it and retry"
            )));
        }
        if new.schema != PUBLICATION_SCHEMA {
            return bad_entry(format!("the schema is not {PUBLICATION_SCHEMA}"));
        }
        if new.playbooks.len() > MAX_PUBLISHED_PLAYBOOKS {
            return bad_entry(format!(
                "a version has at most {MAX_PUBLISHED_PLAYBOOKS} playbooks"
            ));
        }
        if !new.playbooks.is_sorted_by(|a, b| a.name < b.name) {
            return bad_entry("the playbooks are not sorted by name, or a name is repeated");
        }
        let is_restored = |version| match self.published.versions.get(&version) {
            Some(earlier) => earlier.playbooks == new.playbooks,
            None => version == 0 && new.playbooks.is_empty(),
        };
        match new.reverts_to {
            Some(version) if !is_restored(version) => {
                bad_entry(format!("the playbooks are not those of version {version}"))
            }
            _ => Ok(()),
        }
    }

    fn check_files(
        &self,
        new: &Publication,
        given: &BTreeMap<Digest, String>,
    ) -> Result<(), Refusal> {
        let mut bytes = 0;
        for playbook in &new.playbooks {
            let text = given.get(&playbook.sha256).map(String::as_str);
            let Some(text) = text.or_else(|| self.published_text(playbook)) else {
                return bad_entry(format!(
                    "no file has the signed SHA-256 of {}",
                    playbook.name
                ));
            };
            bytes += text.len();
        }
        if bytes > MAX_PUBLISHED_BYTES {
            return bad_entry(format!(
                "the playbooks have {bytes} bytes; the limit is {MAX_PUBLISHED_BYTES}"
            ));
        }
        Ok(())
    }

    /// Drops the oldest version if there are too many, with the files that only it lists.
    fn drop_old_publication(&mut self) {
        let Published {
            versions, texts, ..
        } = &mut self.published;
        if versions.len() > MAX_PUBLICATIONS
            && let Some((version, _)) = versions.pop_first()
        {
            self.touched.insert(Row::Publication(version));
            let listed = versions.values().flat_map(|v| &v.playbooks);
            let listed: BTreeSet<Digest> = listed.map(|p| p.sha256).collect();
            let unused = texts.keys().filter(|hash| !listed.contains(*hash));
            self.touched.extend(unused.copied().map(Row::PublishedText));
            texts.retain(|hash, _| listed.contains(hash));
        }
    }
}
