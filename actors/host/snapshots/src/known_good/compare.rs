//! Lists the differences between a snapshot and the host. What cannot be read is no difference.

use super::places::{is_writable, mount_under};
use super::running::Running;
use super::scan::Scan;
use super::snapshot::changed_at;
use super::{Attributes, Purpose, Snapshot, Store, diff, layout, tree};
use hale_host::ReadError;
use hale_host::account::Names;
use hale_host::path::{self, Account, Last, Principal};
use hale_host::proc::mounts;
use hale_host::time::now;
use hale_model::change::{Change, Kind, Part, State};
use hale_model::{ServiceName, Timestamp, redact};
use std::collections::BTreeSet;
use std::fs::Metadata;
use std::path::{Path, PathBuf};

const MAX_DIFFS: usize = 10;
const MAX_SUMMARY_CHARS: usize = 400;

/// A change with the path that its redacted subject stands for.
pub(crate) type Difference = (PathBuf, Change);

/// Returns a modification that was noticed now. `predicate` follows the subject in the summary.
pub fn change(service: &ServiceName, part: Part, subject: &str, predicate: &str) -> Change {
    let subject = redact::text(subject).into_owned();
    let summary = format!("{subject} {}", redact::text(predicate));
    let printable = summary.chars().filter(|c| !c.is_control());
    Change {
        service: service.clone(),
        at: now(),
        part,
        kind: Kind::Modified,
        state: match part {
            Part::Release | Part::Definition | Part::Configuration => State::Pending,
            _ => State::Unverified,
        },
        subject,
        summary: printable.take(MAX_SUMMARY_CHARS).collect(),
        diff: None,
        evidence: None,
        rejected_at: None,
    }
}

/// Reports a service that has moved to other addresses. A closed port alone is a symptom.
pub fn listeners(service: &ServiceName, old: &Snapshot, running: &Running) -> Option<Change> {
    let only = |a: &BTreeSet<String>, b: &BTreeSet<String>| Vec::from_iter(a - b).join(", ");
    let (gone, new) = (
        only(&old.listens, &running.listens),
        only(&running.listens, &old.listens),
    );
    let predicate = format!("is closed; the service listens on {new} instead");
    (!gone.is_empty() && !new.is_empty()).then(|| change(service, Part::Network, &gone, &predicate))
}

/// Compares the files, links and places. This blocks.
pub fn with_host(
    store: &Store,
    service: &ServiceName,
    old: &Snapshot,
) -> Result<Vec<Change>, ReadError> {
    let found = with_scan(
        store,
        service,
        old,
        &Scan::of(&old.sources),
        &mounts::all()?,
    );
    Ok(found.into_iter().map(|(_, change)| change).collect())
}

/// Does the same with a scan of the snapshot's sources.
pub(crate) fn with_scan(
    store: &Store,
    service: &ServiceName,
    old: &Snapshot,
    scan: &Scan,
    table: &[mounts::Mount],
) -> Vec<Difference> {
    let mut comparison = Comparison {
        store,
        service,
        old,
        scan,
        found: vec![],
        remounted: vec![],
    };
    comparison.mounts(table);
    let switched = comparison.links();
    comparison.files(&switched);
    comparison.trees();
    comparison.places(&switched);
    comparison.found
}

pub(super) enum Presence {
    Present(Box<Metadata>),
    /// It is gone, since this time at the latest.
    Absent(Timestamp),
    Unknown,
}

pub(super) fn presence(path: &Path) -> Presence {
    let Some(found) = path::resolve(path, Last::Keep)
        .ok()
        .filter(|f| f.path() == path)
    else {
        return Presence::Unknown;
    };
    if let Ok(metadata) = found.metadata() {
        return Presence::Present(Box::new(metadata.clone()));
    }
    let mut above = std::iter::successors(found.parent(), path::Resolved::parent);
    let at = above.find_map(|directory| directory.metadata().ok().map(changed_at));
    Presence::Absent(at.unwrap_or_else(now))
}

/// Returns whether a path is below the place to which one of these links led.
pub(crate) fn is_behind(snapshot: &Snapshot, links: &BTreeSet<PathBuf>, path: &Path) -> bool {
    let target = |link: &PathBuf| Some(link.parent()?.join(&snapshot.links.get(link)?.target));
    links
        .iter()
        .filter_map(target)
        .any(|target| path.starts_with(target))
}

struct Comparison<'a> {
    store: &'a Store,
    service: &'a ServiceName,
    old: &'a Snapshot,
    scan: &'a Scan,
    found: Vec<Difference>,
    /// The mount points that changed. They explain every difference below them.
    remounted: Vec<PathBuf>,
}

impl Comparison<'_> {
    fn add(&mut self, path: &Path, part: Part, kind: Kind, at: Timestamp, predicate: &str) {
        let change = change(self.service, part, &path.to_string_lossy(), predicate);
        if !self.remounted.iter().any(|point| path.starts_with(point)) {
            self.found
                .push((path.to_owned(), Change { kind, at, ..change }));
        }
    }

    /// Describes how the content differs, in the change that was just added for `subject`.
    fn add_diff(
        &mut self,
        subject: &Path,
        before: Option<&Path>,
        after: Option<&Path>,
    ) -> Option<()> {
        let diffs = self.found.iter().filter(|(_, c)| c.diff.is_some()).count();
        let (_, change) = self.found.last_mut().filter(|(path, _)| path == subject)?;
        let Some(new) = after.map_or(Some(String::new()), |path| self.scan.text(path)) else {
            change.summary += " (too large, binary or unreadable, so not compared)";
            return None;
        };
        let old = match before {
            Some(path) => self
                .store
                .content(self.service, &self.old.files.get(path)?.content?)
                .ok()?,
            None => vec![],
        };
        let old = String::from_utf8_lossy(&old);
        let is_environment = |of: &Snapshot, path: Option<&Path>| {
            path.and_then(|p| of.origins.get(p))
                .is_some_and(|o| o.is_environment)
        };
        if is_environment(self.old, before) || is_environment(&self.scan.state, after) {
            change.summary += &diff::names(&old, &new);
        } else if diffs < MAX_DIFFS {
            change.diff = diff::unified(after.or(before)?, &old, &new);
        }
        Some(())
    }

    fn mounts(&mut self, table: &[mounts::Mount]) {
        let old = self.old;
        for (path, place) in &old.places {
            let (Some(was), Some(is)) = (&place.mount, mount_under(path, table)) else {
                continue;
            };
            if *was == is || was.point == is.point && is.point == Path::new("/") {
                continue;
            }
            let [before, after] = [was, &is].map(|m| format!("{} ({})", m.source, m.filesystem));
            let (point, kind, predicate) = if was.point == is.point {
                (
                    &is.point,
                    Kind::Modified,
                    format!("is mounted from {after} instead of {before}"),
                )
            } else if was.point.starts_with(&is.point) {
                (
                    &was.point,
                    Kind::Removed,
                    format!("is no longer mounted; it was {before}"),
                )
            } else {
                (&is.point, Kind::Added, format!("is now a mount of {after}"))
            };
            self.add(point, Part::Mount, kind, now(), &predicate);
            self.remounted.push(point.clone());
        }
    }

    /// Returns when a file or link that the scan found last changed.
    fn time(&self, path: &Path) -> Timestamp {
        self.scan
            .state
            .origins
            .get(path)
            .map_or_else(now, |o| o.changed_at)
    }

    /// Reports the links that changed, and returns them.
    fn links(&mut self) -> BTreeSet<PathBuf> {
        let (old, scan) = (self.old, self.scan);
        let new = &scan.state;
        let mut all = vec![];
        for (path, link) in &new.links {
            let (at, target) = (self.time(path), link.target.display());
            let (kind, predicate) = match old.links.get(path) {
                Some(was) if was.target == link.target => continue,
                Some(was) => (
                    Kind::Modified,
                    format!("changed from {} to {target}", was.target.display()),
                ),
                None if old.origins.contains_key(path) => {
                    (Kind::Modified, format!("now links to {target}"))
                }
                None if at <= old.started_at => continue,
                None => (Kind::Added, format!("was added as a link to {target}")),
            };
            all.push((path, link.part, kind, at, predicate));
        }
        for (path, link) in old
            .links
            .iter()
            .filter(|(p, _)| !new.links.contains_key(*p))
        {
            let (kind, at) = match presence(path) {
                Presence::Absent(at) => (Kind::Removed, at),
                Presence::Present(is) if !is.is_symlink() => (Kind::Modified, changed_at(&is)),
                _ => continue,
            };
            let verb = if kind == Kind::Removed {
                "removed"
            } else {
                "replaced"
            };
            let predicate = format!("was {verb}; it was a link to {}", link.target.display());
            all.push((path, link.part, kind, at, predicate));
        }
        let switched: BTreeSet<PathBuf> = all.iter().map(|(path, ..)| (*path).clone()).collect();
        for (path, part, kind, at, predicate) in all {
            let mut outer = old.links_to(path).iter().chain(new.links_to(path));
            if outer.any(|link| switched.contains(link)) {
                continue;
            }
            self.add(path, part, kind, at, &predicate);
            let (before, after) = (file_at(old, path), file_at(new, path));
            if part != Part::Release && (before.is_some() || kind == Kind::Added) {
                self.add_diff(path, before, after);
            }
        }
        switched
    }

    fn files(&mut self, switched: &BTreeSet<PathBuf>) {
        let (old, scan) = (self.old, self.scan);
        let new = &scan.state;
        let is_explained = |of: &Snapshot, path: &PathBuf| {
            of.links_to(path)
                .iter()
                .chain([path])
                .any(|link| switched.contains(link))
        };
        for (path, file) in &new.files {
            let at = self.time(path);
            let Some(was) = old.files.get(path) else {
                // An older file is not new; only the include that leads to it is.
                let is_new = at > old.started_at || file.part == Part::Definition;
                if is_new && !is_explained(new, path) {
                    self.add(path, file.part, Kind::Added, at, "was added");
                    self.add_diff(path, None, Some(path));
                }
                continue;
            };
            if old.unloaded.contains(path) {
                let predicate = "changed before Hale's first snapshot of it";
                self.add(path, was.part, Kind::Modified, at, predicate);
            } else if !old.has_same_file(new, path) {
                self.add(path, was.part, Kind::Modified, at, "changed");
                self.add_diff(path, Some(path), Some(path));
            }
            self.attributes(path, was.attributes, file.attributes, at);
        }
        for (path, file) in &old.files {
            if new.files.contains_key(path) || is_explained(old, path) || self.is_managed(path) {
                continue;
            }
            match presence(path) {
                Presence::Absent(at) => {
                    self.add(path, file.part, Kind::Removed, at, "was removed");
                    self.add_diff(path, Some(path), None);
                }
                Presence::Present(is) if is.is_dir() => {
                    self.add(
                        path,
                        file.part,
                        Kind::Modified,
                        changed_at(&is),
                        "is now a directory",
                    );
                }
                Presence::Present(is) if is.is_file() => {
                    self.attributes(path, file.attributes, (&*is).into(), changed_at(&is));
                }
                _ => {}
            }
        }
    }

    /// Reports a deploy in place as one change. An edit of settings or of one script stays as it is.
    fn trees(&mut self) {
        for (root, tree) in &self.old.trees {
            let Ok(delta) = tree.compare(self.store, root) else {
                continue;
            };
            let is_listed = |step: &tree::Step| {
                let path = tree::at(root, &step.name);
                let is_script = delta.steps.len() == 1
                    && path != *root
                    && self
                        .old
                        .files
                        .get(&path)
                        .is_some_and(|file| file.content.is_some());
                self.found.iter().any(|(own, change)| {
                    *own == path
                        && (is_script
                            || matches!(change.part, Part::Definition | Part::Configuration))
                })
            };
            if delta.steps.iter().all(is_listed) && delta.context.kept.is_empty() {
                // A program that was put back has a new inode.
                self.found.retain(|(path, change)| {
                    let is_uncopied = self
                        .old
                        .files
                        .get(path)
                        .is_some_and(|file| file.content.is_none());
                    !(change.part == Part::Release && is_uncopied && path.starts_with(root))
                });
                continue;
            }
            let is_step = |path: &Path| {
                delta
                    .steps
                    .iter()
                    .any(|step| tree::at(root, &step.name) == path)
            };
            self.found.retain(|(path, change)| {
                !(path.starts_with(root) && (change.part == Part::Release || is_step(path)))
            });
            self.add(
                root,
                Part::Release,
                Kind::Modified,
                delta.last_at,
                &delta.summary,
            );
            let mut edited = delta
                .steps
                .iter()
                .filter(|step| layout::is_code(step.name.as_ref()));
            if let (Some(only), None, Some((_, change))) = (
                edited.next(),
                edited.next(),
                self.found.last_mut().filter(|(path, _)| path == root),
            ) {
                change.diff = only
                    .texts(self.store, tree, root)
                    .and_then(|(old, new)| diff::unified(only.name.as_ref(), &old, &new));
            }
        }
    }

    fn is_managed(&self, path: &Path) -> bool {
        self.old.sources.managed.iter().any(|d| path.starts_with(d))
    }

    fn places(&mut self, switched: &BTreeSet<PathBuf>) {
        let old = self.old;
        let account = Account::of(Principal::User(old.account.unwrap_or(0)));
        let mut lost_data: Option<&PathBuf> = None;
        for (path, place) in &old.places {
            if is_behind(old, switched, path) || lost_data.is_some_and(|d| path.starts_with(d)) {
                continue;
            }
            let is_written = place.purpose != Purpose::Input;
            match presence(path) {
                Presence::Absent(at)
                    if place.is_directory && is_written && !self.is_managed(path) =>
                {
                    self.add(path, Part::Directory, Kind::Removed, at, "was removed");
                    lost_data = (place.purpose == Purpose::Data).then_some(path);
                }
                Presence::Present(is) if !is.is_symlink() && is.is_dir() == place.is_directory => {
                    let attributes = Attributes::from(&*is);
                    // Rotation and restarts create such files again, often with another owner.
                    let is_harmless = is_writable(attributes, &account)
                        || !is_writable(place.attributes, &account);
                    if place.is_directory || !is_written || !is_harmless {
                        self.attributes(path, place.attributes, attributes, changed_at(&is));
                    }
                }
                _ => {}
            }
        }
    }

    fn attributes(&mut self, path: &Path, was: Attributes, is: Attributes, at: Timestamp) {
        if was == is {
            return;
        }
        let (users, groups) = (Names::of_users(), Names::of_groups());
        let [before, after] =
            [was, is].map(|a| format!("{}:{} {:04o}", users.get(a.uid), groups.get(a.gid), a.mode));
        let predicate = format!("changed from {before} to {after}");
        self.add(path, Part::Permissions, Kind::Modified, at, &predicate);
    }
}

/// Returns the file that is at a path, or to which the link at that path leads directly.
fn file_at<'a>(snapshot: &'a Snapshot, path: &Path) -> Option<&'a Path> {
    let name = snapshot
        .links
        .get(path)
        .and_then(|link| link.target.file_name());
    let mut files = snapshot.files.keys().map(PathBuf::as_path);
    files.find(|file| {
        *file == path
            || file.file_name() == name && snapshot.links_to(file).iter().any(|l| l == path)
    })
}
