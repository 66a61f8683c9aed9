//! Verifies the log from an archive alone, and reports attempts to change the archive.

use super::segment::{CHECKPOINTS, SEGMENTS, cluster_of, folder_of, parse_key, read_header};
use super::store::{Listing, Lock, Object};
use super::{Archive, ArchiveError};
use crate::export::ObjectRef;
use crate::verify::{Check, FileVerifier, MAX_FAULTS, Place, Report, Trust};
use hale_model::Timestamp;
use serde::Serialize;

/// The state of the objects from which a log was verified.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Inspection {
    /// The archive.
    pub destination: String,
    /// The folders read, oldest first.
    pub folders: Vec<String>,
    /// The cluster's folders that are not part of this log, such as those of a later recovery.
    pub other_folders: Vec<String>,
    /// The number of segments read.
    pub segments: u64,
    /// The number of them under a COMPLIANCE lock that has not expired.
    pub locked: u64,
    /// The earliest end of those locks.
    pub locked_until: Option<Timestamp>,
    /// The number of segments of an earlier origin that a later one does not continue.
    pub superseded: u64,
    /// The number of versions written over an original.
    pub overwrites: u64,
    /// The number of delete markers.
    pub delete_markers: u64,
    /// The first [`MAX_FAULTS`] problems, which become faults of the report.
    #[serde(skip)]
    problems: Vec<String>,
}

impl Inspection {
    fn problem(&mut self, what: String) {
        if self.problems.len() < MAX_FAULTS {
            self.problems.push(what);
        }
    }

    /// Records the changes to an object, and returns the number in its key if it is Hale's.
    fn examine(&mut self, object: &Object) -> Option<u64> {
        let key = &object.key;
        let overwrites = object.versions.len().saturating_sub(1);
        self.overwrites += overwrites as u64;
        self.delete_markers += object.delete_markers as u64;
        if overwrites > 0 {
            self.problem(format!(
                "{key} was overwritten and has {} versions; the original was used",
                overwrites + 1
            ));
        }
        match (object.delete_markers, object.versions.is_empty()) {
            (0, _) => {}
            (_, false) => self.problem(format!(
                "{key} has a delete marker; the original is still there and was used"
            )),
            (_, true) => self.problem(format!(
                "{key} has a delete marker, and the original is gone"
            )),
        }
        let number = parse_key(key).map(|(_, number)| number);
        if number.is_none() {
            self.problem(format!("{key} is not one of Hale's objects"));
        }
        number
    }

    fn count_lock(&mut self, key: &str, lock: Option<Lock>, now: Timestamp) {
        match lock {
            Some(Lock { mode, .. }) if mode != "COMPLIANCE" => {
                self.problem(format!(
                    "{key} is locked in {mode} mode, which an administrator can lift"
                ));
            }
            Some(Lock { until, .. }) if until > now => {
                self.locked += 1;
                self.locked_until = Some(self.locked_until.map_or(until, |u| u.min(until)));
            }
            _ => {}
        }
    }
}

impl Archive {
    /// Verifies the log of `origin`, or else of the trust file's origin, or else the newest one.
    /// `progress` receives the number of entries verified so far.
    ///
    /// # Errors
    /// Fails if the archive cannot be read, is empty, or has several clusters and none was chosen.
    pub fn verify(
        &self,
        origin: Option<&str>,
        trust: Trust,
        now: Timestamp,
        mut progress: impl FnMut(u64),
    ) -> Result<(Report, Inspection), ArchiveError> {
        let pinned = trust.file.as_ref().map(|file| file.set.origin.as_str());
        let folders = self.store.folders(SEGMENTS)?;
        let newest = self.choose(&folders, origin.or(pinned))?;
        let lineage = self.lineage(&newest)?;
        let mut inspection = Inspection {
            destination: self.destination.clone(),
            folders: lineage.iter().map(|(folder, _)| folder.clone()).collect(),
            ..Inspection::default()
        };
        let is_other =
            |f: &String| cluster_of(f) == cluster_of(&newest) && !inspection.folders.contains(f);
        inspection.other_folders = folders.into_iter().filter(is_other).collect();
        // Listed before the segments, so that a concurrent upload does not look like a truncation.
        let mut expected = 0;
        for (folder, end) in &lineage {
            for object in Listing::new(&*self.store, format!("{CHECKPOINTS}/{folder}/"), None) {
                let size = inspection.examine(&object?).filter(|size| size <= end);
                expected = expected.max(size.unwrap_or(0));
            }
        }
        let (mut verifier, mut previous) = (FileVerifier::new(trust), None);
        for (folder, end) in &lineage {
            for object in self.segments(folder, 0) {
                let object = object?;
                match inspection.examine(&object) {
                    Some(first) if first >= *end => inspection.superseded += 1,
                    Some(_) => verifier.feed(&self.read_original(
                        &object,
                        &mut previous,
                        &mut inspection,
                        now,
                    )?),
                    None => {}
                }
                progress(verifier.entries());
            }
        }
        let mut report = verifier.finish();
        if report.entries < expected {
            let found = report.entries;
            inspection.problem(format!("segments are missing: they have {found} entries, but a checkpoint covers {expected}"));
        }
        for what in std::mem::take(&mut inspection.problems) {
            report.fault(Place::default(), Check::Archive, what);
        }
        Ok((report, inspection))
    }

    /// Reads a segment's oldest version, and checks that it names the version read before it.
    fn read_original(
        &self,
        object: &Object,
        previous: &mut Option<ObjectRef>,
        inspection: &mut Inspection,
        now: Timestamp,
    ) -> Result<Vec<u8>, ArchiveError> {
        let (key, Some(original)) = (&object.key, object.versions.last()) else {
            return Ok(vec![]);
        };
        let fetched = self.store.get(key, original.id.as_deref())?;
        inspection.segments += 1;
        inspection.count_lock(key, fetched.lock, now);
        let stated = read_header(&fetched.bytes).and_then(|(_, previous)| previous);
        let read = previous.replace(ObjectRef {
            key: key.clone(),
            version_id: original.id.clone(),
        });
        // A copy of a bucket in a directory has no versions to compare.
        if let Some((stated, read)) = stated.zip(read.filter(|read| read.version_id.is_some()))
            && stated.key == read.key
            && stated
                .version_id
                .is_some_and(|id| Some(id) != read.version_id)
        {
            inspection.problem(format!(
                "{} is not the version that the next segment names",
                read.key
            ));
        }
        Ok(fetched.bytes)
    }

    fn choose(&self, folders: &[String], origin: Option<&str>) -> Result<String, ArchiveError> {
        let refuse = |why: &str| {
            let (archive, found) = (&self.destination, folders.join(", "));
            Err(ArchiveError::Origin(match folders {
                [] => format!(
                    "{archive} holds no audit log; check the bucket, the prefix or the path"
                ),
                _ => format!("{archive} {why}; choose one of these with --origin: {found}"),
            }))
        };
        if let Some(origin) = origin {
            return match folders.iter().find(|f| **f == folder_of(origin)) {
                Some(folder) => Ok(folder.clone()),
                None => refuse(&format!("has no segments of {origin}")),
            };
        }
        let mut newest: Option<(Timestamp, &String)> = None;
        for folder in folders {
            if newest.is_some_and(|(_, other)| cluster_of(other) != cluster_of(folder)) {
                return refuse("holds the logs of several clusters");
            }
            let first = self.segments(folder, 0).next().transpose()?;
            let started = first.and_then(|object| Some(object.versions.last()?.modified));
            newest = newest.max(started.map(|at| (at, folder)));
        }
        newest.map_or_else(
            || refuse("has no segments"),
            |(_, folder)| Ok(folder.clone()),
        )
    }

    /// Returns the folders that make up a log, oldest first, each with the index at which the next
    /// takes over.
    fn lineage(&self, newest: &str) -> Result<Vec<(String, u64)>, ArchiveError> {
        let mut lineage = vec![];
        let mut next = Some((newest.to_owned(), u64::MAX));
        while let Some((folder, end)) = next.take() {
            let first = self
                .segments(&folder, 0)
                .find(|o| !matches!(o, Ok(o) if parse_key(&o.key).is_none()));
            lineage.push((folder, end));
            let Some(object) = first.transpose()? else {
                break;
            };
            let Some(original) = object.versions.last() else {
                break;
            };
            let bytes = self.store.get(&object.key, original.id.as_deref())?.bytes;
            next = read_header(&bytes).and_then(|(first, previous)| {
                let folder = parse_key(&previous?.key)?.0.to_owned();
                lineage
                    .iter()
                    .all(|(seen, _)| *seen != folder)
                    .then_some((folder, first.min(end)))
            });
        }
        lineage.reverse();
        Ok(lineage)
    }
}
