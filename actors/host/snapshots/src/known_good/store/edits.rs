//! The versions that a file had while its service stayed healthy, without a load that Hale saw. A
//! server may apply an edit by its own means, so a restore must not discard them with a later typo.

use super::Store;
use crate::known_good::scan::Scan;
use crate::known_good::{Attributes, Goal, Snapshot};
use hale_model::change::Part;
use hale_model::{Digest, ServiceName, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const MAX_VERSIONS: usize = 4;

/// The versions of each file since the latest snapshot, newest first.
pub(super) type Edits = BTreeMap<PathBuf, Vec<Version>>;

/// A version that a file had while its service stayed healthy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Version {
    pub(super) content: Digest,
    attributes: Attributes,
    at: Timestamp,
}

/// Returns the settings of a scan whose content differs from a snapshot.
pub(crate) fn edited(scan: &Scan, old: &Snapshot) -> Vec<(PathBuf, Version)> {
    let version = |path: &PathBuf| {
        let file = scan
            .state
            .files
            .get(path)
            .filter(|file| file.part != Part::Release)?;
        let at = scan.state.origins.get(path)?.changed_at;
        let version = Version {
            content: file.content?,
            attributes: file.attributes,
            at,
        };
        (!old.has_same_file(&scan.state, path)).then(|| (path.clone(), version))
    };
    scan.state.files.keys().filter_map(version).collect()
}

impl Store {
    /// Adds the current versions of the files with pending edits, and forgets all other files. The
    /// next snapshot brings their contents.
    pub fn keep_edits(&self, service: &ServiceName, pending: Vec<(PathBuf, Version)>) {
        self.update(service, |entry| {
            let mut known = std::mem::take(&mut entry.history.edits);
            for (path, version) in pending {
                let mut versions = known.remove(&path).unwrap_or_default();
                if versions
                    .first()
                    .is_none_or(|last| last.content != version.content)
                {
                    versions.retain(|old| old.content != version.content);
                    versions.insert(0, version);
                    versions.truncate(MAX_VERSIONS);
                }
                entry.history.edits.insert(path, versions);
            }
        });
    }

    /// Returns the versions of a file since the latest snapshot with their times, newest first.
    pub(in crate::known_good) fn edits(
        &self,
        service: &ServiceName,
        path: &Path,
    ) -> Vec<(Goal, Timestamp)> {
        let all = self.read(service, |entry| entry.history.edits.get(path).cloned());
        let all = all.flatten().into_iter().flatten();
        all.map(|one| (Goal::File(one.content, one.attributes), one.at))
            .collect()
    }
}
