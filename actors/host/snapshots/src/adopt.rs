//! Decides which differences a healthy service has loaded, and builds its next snapshot. No I/O.

use crate::known_good::compare::{Difference, is_behind};
use crate::known_good::layout::is_generator_output;
use crate::known_good::places::MAX_PLACES;
use crate::known_good::{Purpose, Snapshot};
use hale_model::Timestamp;
use hale_model::change::{Part, Skipped};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// What the service has done since its last snapshot.
#[derive(Debug, Clone, Default)]
pub struct Loads {
    /// When its main process started, if that is a new one.
    pub start: Option<Timestamp>,
    /// When it reloaded successfully.
    pub reload: Option<Timestamp>,
    /// The time up to which it has worked with the code that each request reads again.
    pub served: Option<Timestamp>,
    /// The programs and working directories of its workers.
    pub worker_paths: Vec<PathBuf>,
    /// Whether systemd has not read the unit's files since they changed.
    pub is_unit_stale: bool,
    /// The places that already differed when the new process was first seen.
    pub inherited: BTreeSet<PathBuf>,
}

impl Loads {
    /// Returns whether the service has loaded a change.
    pub fn cover(&self, old: &Snapshot, (path, change): &Difference) -> bool {
        let is_environment = old.origins.get(path).is_some_and(|o| o.is_environment);
        let loaded_at = match change.part {
            Part::Release | Part::Configuration if old.is_live(path) => self.served,
            Part::Definition if self.is_unit_stale && !is_environment => None,
            Part::Definition => self.start,
            Part::Release if !self.workers_load(old, path) => self.start,
            Part::Release | Part::Configuration => self.start.max(self.reload),
            Part::Permissions if old.files.contains_key(path) => self.start.max(self.reload),
            _ => return self.start.is_some() && self.inherited.contains(path),
        };
        Some(change.at) <= loaded_at
    }

    /// Returns whether new workers load this part of a release. They keep their parent's program,
    /// and often its directory.
    fn workers_load(&self, old: &Snapshot, path: &Path) -> bool {
        let link = BTreeSet::from([path.to_owned()]);
        !self.worker_paths.is_empty()
            && !old
                .program
                .as_ref()
                .is_some_and(|program| program.starts_with(path))
            && !self.worker_paths.iter().any(|p| is_behind(old, &link, p))
    }
}

/// The paths that some differences concern.
struct Affected<'a>(&'a [Difference]);

impl Affected<'_> {
    fn includes(&self, of: &Snapshot, path: &Path) -> bool {
        self.0.iter().any(|(subject, change)| {
            subject == path
                || of.links_to(path).contains(subject)
                || path.starts_with(subject)
                    && (change.part == Part::Mount
                        || change.part == Part::Release && !of.places.contains_key(path))
        })
    }
}

/// Turns the current state into the next snapshot: whatever is `pending` keeps its old state.
pub(super) fn merge(
    next: &mut Snapshot,
    old: &Snapshot,
    good: &[Difference],
    pending: &[Difference],
) {
    let (adopted, held) = (Affected(good), Affected(pending));
    for path in Vec::from_iter(next.origins.keys().cloned()) {
        if held.includes(next, &path) {
            remove(next, &path);
        }
    }
    let switched: BTreeSet<PathBuf> = good.iter().map(|(path, _)| path.clone()).collect();
    for path in old.origins.keys() {
        let is_obsolete = adopted.includes(old, path)
            || is_behind(old, &switched, path)
            || good
                .iter()
                .any(|(gone, c)| c.part == Part::Directory && path.starts_with(gone));
        // A pending change can hide files, and a service does not always have its places open.
        let is_hidden = match old.places.get(path) {
            Some(_) if next.places.len() >= MAX_PLACES => false,
            Some(place) if place.purpose != Purpose::Input => place.is_directory,
            _ => !pending.is_empty(),
        };
        if held.includes(old, path) || is_hidden && !is_obsolete && !next.origins.contains_key(path)
        {
            copy(next, old, path);
        }
    }
    for (path, known) in &old.files {
        // The copy of an unchanged file stays valid even if the file cannot be read now.
        if old.has_same_file(next, path)
            && let Some(file) = next.files.get_mut(path)
        {
            file.content = file.content.or(known.content);
        }
    }
    if !pending.is_empty() {
        for source in &old.sources.list {
            if !is_behind(old, &switched, &source.path) {
                next.sources
                    .add(&source.path, source.role, &source.named_by);
            }
        }
    }
    set_unloaded_aside(next, old, &adopted);
}

/// Forgets the state of each newly found file or link that is newer than the service's last load.
fn set_unloaded_aside(next: &mut Snapshot, old: &Snapshot, adopted: &Affected<'_>) {
    let files = next.files.iter().map(|(path, file)| (path, file.part));
    for (path, part) in files.chain(next.links.iter().map(|(path, link)| (path, link.part))) {
        let needs_start = part == Part::Definition || next.program.as_ref() == Some(path);
        let loaded_at = if needs_start {
            next.started_at
        } else {
            next.loaded_at
        };
        let is_newer = next
            .origins
            .get(path)
            .is_some_and(|o| o.changed_at > loaded_at);
        let is_judged = old.origins.contains_key(path)
            || adopted
                .0
                .iter()
                .any(|(p, c)| p == path || c.part == Part::Release && path.starts_with(p));
        if is_newer && !is_judged && !is_generator_output(path) {
            next.unloaded.insert(path.clone());
        }
    }
    for path in Vec::from_iter(next.origins.keys().cloned()) {
        if next
            .links_to(&path)
            .iter()
            .any(|link| next.unloaded.contains(link))
        {
            remove(next, &path);
        }
    }
    next.unloaded.retain(|path| next.origins.contains_key(path));
    for path in &next.unloaded {
        next.links.remove(path);
        if let Some(file) = next.files.get_mut(path) {
            file.content = None;
        }
        next.skipped.push(Skipped {
            path: hale_model::redact::text(&path.to_string_lossy()).into_owned(),
            reason: "Hale has not seen the version that the service loaded".into(),
        });
    }
}

fn remove(snapshot: &mut Snapshot, path: &Path) {
    snapshot.files.remove(path);
    snapshot.links.remove(path);
    snapshot.places.remove(path);
    snapshot.origins.remove(path);
}

fn copy(next: &mut Snapshot, old: &Snapshot, path: &Path) {
    fn entry<T: Clone>((path, value): (&PathBuf, &T)) -> (PathBuf, T) {
        (path.clone(), value.clone())
    }
    next.files.extend(old.files.get_key_value(path).map(entry));
    next.links.extend(old.links.get_key_value(path).map(entry));
    next.places
        .extend(old.places.get_key_value(path).map(entry));
    next.origins
        .extend(old.origins.get_key_value(path).map(entry));
    next.unloaded.extend(old.unloaded.get(path).cloned());
}
