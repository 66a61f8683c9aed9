//! What it takes to undo a change. This only reads; the executor's `restore` step acts.

mod goal;
mod hazard;
mod packaged;
mod upgrade;
mod whole;

pub use goal::Goal;

use super::scan::Scan;
use super::tree::Delta;
use super::{Attributes, Purpose, Snapshot, Store, layout};
use goal::describe;
use hale_host::path::{self, Access, Control, Last, Resolved};
use hale_host::proc::mounts;
use hale_model::Digest;
use hale_model::change::{Change, Kind, Part, State};
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How many entries of a directory are examined for their owner and mode.
const MAX_ENTRIES: usize = 1000;

/// The undoing of one change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Revert {
    /// The part of the service.
    pub part: Part,
    /// The path, without symbolic links in its directory.
    pub path: PathBuf,
    /// What it returns to.
    pub goal: Goal,
    /// The missing directories to create first, outermost first.
    pub directories: Vec<(PathBuf, Attributes)>,
    /// What an approver reads. It has no file content.
    pub description: String,
    /// Identifies the rejected state when it returns. It never leaves the host.
    pub fingerprint: Digest,
    /// The user of the service.
    pub account: Option<u32>,
    /// The withdrawal that this would reverse.
    pub withdrawal: Option<String>,
    /// Identifies both versions by their metadata, which reveals nothing of their content.
    version: String,
    /// The state that it undoes.
    #[serde(default)]
    pub from: Option<Goal>,
    /// The changes to a tree, until they are kept.
    #[serde(skip)]
    pub delta: Option<Arc<Delta>>,
    /// What is known of the package or image that it takes back.
    #[serde(skip)]
    pub upgrade: Option<Box<upgrade::Upgrade>>,
    /// The object that holds them from then on.
    #[serde(default)]
    pub(super) kept: Option<Digest>,
    /// Whether it brings a rejected version back.
    #[serde(default)]
    pub is_reversal: bool,
}

impl Revert {
    /// Returns the ways to undo each change, if the snapshots, newest first, allow that. The first
    /// undoes only the last edit, and the last returns to a snapshot. This blocks.
    pub fn all(changes: &[Change], snapshots: &[Arc<Snapshot>], store: &Store) -> Vec<Vec<Self>> {
        let has_additions = changes.iter().any(|change| change.kind == Kind::Added);
        let latest = snapshots.first().filter(|_| has_additions);
        let present = latest
            .map(|latest| Scan::of(&latest.sources).state)
            .unwrap_or_default();
        changes
            .iter()
            .map(|change| {
                let is_tree = snapshots
                    .iter()
                    .take(1)
                    .any(|latest| latest.trees.contains_key(Path::new(&change.subject)));
                let whole = match change.part {
                    Part::Release if is_tree => Self::of_tree(change, snapshots, store),
                    _ => Self::of(change, snapshots, &present, changes),
                };
                whole
                    .map(|whole| whole.in_steps(change, store))
                    .unwrap_or_default()
            })
            .collect()
    }

    /// Precedes a return to the snapshot with a return to each version since.
    fn in_steps(self, change: &Change, store: &Store) -> Vec<Self> {
        let is_edit =
            change.state != State::Good && matches!(self.goal, Goal::File(..) | Goal::Absent);
        let edits = store
            .edits(&change.service, &self.path)
            .into_iter()
            .filter(|_| is_edit);
        let mut all = Vec::from_iter(edits.map(|(goal, at)| {
            let description = describe(&self.path, &goal, at);
            let version = format!("{description}\0{}", self.version);
            Self {
                goal,
                description,
                version,
                ..self.clone()
            }
        }));
        all.retain(|one| one.goal_fingerprint() != one.fingerprint);
        all.push(self);
        all
    }

    /// Identifies this attempt: a return from the current state to the goal.
    pub fn attempt(&self) -> Digest {
        Digest::of_parts(&[
            self.fingerprint.as_bytes(),
            self.goal_fingerprint().as_bytes(),
        ])
    }

    /// Returns whether the path's state is the one that this undoes.
    pub fn starts_from(&self, state: &Goal) -> bool {
        state.fingerprint(&self.path) == self.fingerprint
    }

    fn of(
        change: &Change,
        snapshots: &[Arc<Snapshot>],
        present: &Snapshot,
        all: &[Change],
    ) -> Option<Self> {
        let path = Path::new(&change.subject);
        if !path.is_absolute() || layout::is_packaged(path) {
            return None;
        }
        // A link that has appeared on the way must not redirect the restore.
        let found = path::resolve(path, Last::Keep).ok();
        let found = found.filter(|found| found.path() == path)?;
        let towards = |snapshot: &Arc<Snapshot>| {
            let revert = Self::towards(snapshot, change.part, &found, all)?;
            let origin = match revert.goal {
                Goal::Absent if change.kind != Kind::Added => return None,
                Goal::Absent => present.origins.get(path),
                _ => snapshot.origins.get(path),
            };
            revert.lends_nothing_to(&origin?.named_by).then_some(revert)
        };
        let (latest, earlier) = snapshots.split_first()?;
        match (change.state, towards(latest)) {
            (State::Good, None) => earlier.iter().find_map(towards),
            // The path has changed again since.
            (State::Good, Some(_)) => None,
            (_, revert) => revert,
        }
    }

    /// Returns a value that changes if any version on either side of the reverts does.
    pub fn version_of(all: &[Self]) -> String {
        let mut parts = Vec::from_iter(all.iter().map(|one| one.version.as_bytes()));
        parts.sort_unstable();
        Digest::of_parts(&parts).to_string()
    }

    /// Returns the fingerprint that the restored state would have if it were rejected.
    pub fn goal_fingerprint(&self) -> Digest {
        self.goal.fingerprint(&self.path)
    }

    /// Returns whether the accounts that led Hale to the path could do the same, or owned it.
    fn lends_nothing_to(&self, accounts: &Control) -> bool {
        let owner = match &self.goal {
            Goal::Attributes(known) => Some(known.uid),
            Goal::Directory => self.directories.last().map(|(_, known)| known.uid),
            _ => None,
        };
        let access = if matches!(self.goal, Goal::Attributes(_)) {
            Access::Own
        } else {
            Access::Replace
        };
        let found = path::resolve_for(accounts, &self.path, Last::Keep);
        owner.is_some() && owner == accounts.sole_user()
            || found.is_ok_and(|found| found.require(access).is_ok())
    }

    fn towards(snapshot: &Snapshot, part: Part, found: &Resolved, all: &[Change]) -> Option<Self> {
        let (path, now) = (found.path(), found.metadata().ok());
        let (current, goal) = match part {
            Part::Permissions => (Goal::Attributes(now?.into()), permissions(snapshot, found)?),
            Part::Directory => {
                let purpose = snapshot.places.get(&path)?.purpose;
                let is_disposable = matches!(purpose, Purpose::Log | Purpose::Runtime);
                (is_disposable && now.is_none()).then_some((Goal::Absent, Goal::Directory))?
            }
            Part::Release | Part::Definition | Part::Configuration => {
                (current(found)?, content(snapshot, part, found, all)?)
            }
            Part::Mount | Part::Network | Part::Role => return None,
        };
        let missing = path.ancestors().take(found.missing_components());
        let missing = missing.skip(usize::from(goal != Goal::Directory));
        let directories = missing.map(|missing| directory(snapshot, missing));
        let mut directories = directories.collect::<Option<Vec<_>>>()?;
        directories.reverse();
        let description = describe(&path, &goal, snapshot.taken_at);
        let identity = match &current {
            Goal::File(..) => format!(
                "{:?}",
                now.map(|m| (m.ino(), m.len(), m.ctime(), m.ctime_nsec()))
            ),
            other => format!("{other:?}"),
        };
        let revert = Self {
            version: format!("{description}\0{identity}\0{directories:?}"),
            withdrawal: withdrawal(snapshot, found, &goal),
            account: snapshot.account,
            directories,
            ..Self::between(part, &path, [goal, current], snapshot.taken_at)
        };
        (revert.fingerprint != revert.goal_fingerprint()).then_some(revert)
    }
}

/// Returns the file or link that is at a path now, unless it cannot be read.
fn current(found: &Resolved) -> Option<Goal> {
    Some(match found.metadata().ok() {
        None => Goal::Absent,
        Some(now) if now.is_symlink() => Goal::Link(found.link_target().ok()?, now.into()),
        Some(now) => Goal::File(
            Digest::of(&path::read_bounded(found.open().ok()?).ok()?),
            now.into(),
        ),
    })
}

/// Returns the known good state of a file or link. `all` are the service's changes.
fn content(snapshot: &Snapshot, part: Part, found: &Resolved, all: &[Change]) -> Option<Goal> {
    let path = found.path();
    if snapshot.unloaded.contains(&path) {
        return None;
    }
    if let Some(link) = snapshot.links.get(&path) {
        let target = path::resolve(path.parent()?.join(&link.target), Last::Follow).ok()?;

        // A deleted release is a change of its own only while a deploy is being undone.
        let real = target.path();
        let is_it =
            |change: &Change| change.state != State::Good && real == Path::new(&change.subject);
        let can_return = match part {
            Part::Release => snapshot.trees.contains_key(&real) && all.iter().any(is_it),
            _ => snapshot.files.contains_key(&real),
        };
        let leads_somewhere = target.metadata().is_ok() || can_return;
        return leads_somewhere.then(|| Goal::Link(link.target.clone(), link.attributes));
    }
    if let Some(file) = snapshot.files.get(&path) {
        // The snapshot holds only a part of a release, and a key may have been destroyed on purpose.
        let missing = found.missing_components();
        let is_lost = part == Part::Release && missing > 1 || is_private_key(&path) && missing > 0;
        return (!is_lost).then_some(Goal::File(file.content?, file.attributes));
    }
    (part != Part::Release && !snapshot.places.contains_key(&path)).then_some(Goal::Absent)
}

pub(crate) fn is_private_key(path: &Path) -> bool {
    layout::is_key(path) && layout::name(path).contains("key")
}

/// Returns whether a known mode would let every user read a file that was written since.
fn publishes(snapshot: &Snapshot, now: &std::fs::Metadata, known: Attributes) -> bool {
    let is_new = now.mtime() > snapshot.taken_at.as_millis() / 1000;
    now.is_file() && is_new && known.mode & !now.mode() & 0o004 != 0
}

fn permissions(snapshot: &Snapshot, found: &Resolved) -> Option<Goal> {
    let (path, now) = (found.path(), found.metadata().ok()?);
    let place = snapshot.places.get(&path);
    let file = snapshot.files.get(&path).map(|file| file.attributes);
    let known = file.or(place.map(|place| place.attributes))?;
    // What another account has written must not become root's, because Hale trusts root's files.
    if known.uid == 0
        && now.uid() != 0
        && let Some(digest) = snapshot.files.get(&path).and_then(|file| file.content)
        && current(found) != Some(Goal::File(digest, now.into()))
    {
        return None;
    }
    // The snapshot does not list a whole tree, so it cannot undo a recursive `chown` or `chmod`.
    let (purpose, new) = (place.map(|place| place.purpose), Attributes::from(now));
    let has_changed_too = |entry: std::fs::DirEntry| {
        let is_recorded = snapshot.origins.contains_key(&path.join(entry.file_name()));
        entry
            .metadata()
            .is_ok_and(|inner| match new.uid == known.uid {
                true => !is_recorded && Attributes::from(&inner) == new,
                false => purpose == Some(Purpose::Data) && inner.uid() == new.uid,
            })
    };
    let is_partial = matches!(purpose, Some(Purpose::Data | Purpose::Input))
        && found
            .entries()
            .is_ok_and(|all| all.take(MAX_ENTRIES).any(has_changed_too));
    let is_same_kind = !now.is_symlink() && now.is_dir() == place.is_some_and(|p| p.is_directory);
    // An approver could not see what such a file holds now.
    let is_unseen = purpose == Some(Purpose::Input) && publishes(snapshot, now, known);
    (is_same_kind && !is_partial && !is_unseen)
        .then(|| Goal::Attributes(least_access(snapshot, known, new).unwrap_or(known)))
}

/// Returns the earlier owner with a mode that lets only the service's account back in, if the path
/// was taken from that account. Closing it to others may have been the purpose of the change.
fn least_access(snapshot: &Snapshot, known: Attributes, new: Attributes) -> Option<Attributes> {
    let user = snapshot.worker.filter(|user| *user != 0)?;
    let is_own_group = Control::of_group(known.gid).sole_user() == Some(user);
    let was_taken = known.uid == user && new.uid != user
        || is_own_group && known.gid != new.gid && known.uid == new.uid;
    let group = if is_own_group {
        0o7
    } else {
        new.rights_of_group(known.gid)
    };
    let mode = known.mode & (0o7700 | group << 3 | new.mode & 0o7);
    was_taken.then_some(Attributes { mode, ..known })
}

/// Returns a missing directory as it was, unless an empty one would hide a loss of data or a volume.
fn directory(snapshot: &Snapshot, path: &Path) -> Option<(PathBuf, Attributes)> {
    let place = snapshot
        .places
        .get(path)
        .filter(|place| place.is_directory)?;
    let mut below = snapshot
        .places
        .iter()
        .filter(|(other, _)| other.starts_with(path));
    let mounted = mounts::all().ok()?;
    let is_safe = below.all(|(_, place)| {
        let mut points = place.mount.iter().map(|mount| &mount.point);
        place.purpose != Purpose::Data && points.all(|at| mounted.iter().any(|m| m.point == *at))
    });
    is_safe.then(|| (path.to_owned(), place.attributes))
}

fn withdrawal(snapshot: &Snapshot, found: &Resolved, goal: &Goal) -> Option<String> {
    let (Goal::File(_, known) | Goal::Attributes(known)) = goal else {
        return None;
    };
    let (path, now) = (found.path(), found.metadata().ok()?);
    let name = path.display();
    if found
        .link_target()
        .is_ok_and(|target| target == Path::new("/dev/null"))
    {
        return Some(format!("{name} was masked"));
    }
    if now.is_file() && known.mode & !now.mode() & 0o111 != 0 {
        return Some(format!("an execute bit of {name} was removed"));
    }
    // A file that was written again may just have got the wrong umask.
    let is_untouched = now.mtime() <= snapshot.taken_at.as_millis() / 1000;
    let is_input = snapshot
        .places
        .get(&path)
        .is_none_or(|place| place.purpose == Purpose::Input);
    if is_input && matches!(goal, Goal::Attributes(_)) && publishes(snapshot, now, *known) {
        return Some(format!(
            "{name} has new content and was closed to other users"
        ));
    }
    let was_granted = now.is_file() && is_input && known.uid == 0;
    (was_granted && is_untouched && matches!(goal, Goal::Attributes(_)))
        .then(|| format!("the service's access to {name} was revoked"))
}
