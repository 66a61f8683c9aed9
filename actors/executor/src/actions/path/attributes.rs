//! Owners and modes.

use super::entry::{Entry, kind, objection};
use crate::actions::ActionError::{self, Invalid};
use crate::actions::Attempt;
use hale_host::path::{Access, Last};
use hale_playbooks::Template;
use hale_playbooks::steps::file::mode::FileMode;
use hale_snapshots::known_good;
use rustix::fs::{AtFlags, Dir, FileType, Gid, Mode, OFlags, Stat, Uid, chmod, chownat, openat};
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// The limits of a recursive change.
const MAX_ENTRIES: usize = 200_000;
const MAX_DEPTH: usize = 24;
const MODE_BITS: u32 = 0o7777;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Attributes {
    uid: u32,
    gid: u32,
    mode: u32,
}

impl Attributes {
    fn of(stat: &Stat) -> Self {
        Self {
            uid: stat.st_uid,
            gid: stat.st_gid,
            mode: stat.st_mode & MODE_BITS,
        }
    }
}

/// A change to one file's attributes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Change {
    path: PathBuf,
    from: Attributes,
    to: Attributes,
}

impl Change {
    pub(super) fn reversed(&self) -> Self {
        Self {
            path: self.path.clone(),
            from: self.to,
            to: self.from,
        }
    }
}

/// The attributes that a step sets.
#[derive(Debug, Clone, Default)]
pub(super) struct Wanted {
    uid: Option<u32>,
    gid: Option<u32>,
    mode: Option<FileMode>,
}

impl Wanted {
    pub(super) async fn parse(
        attempt: &Attempt<'_>,
        owner: Option<&Template>,
        mode: Option<&Template>,
    ) -> Result<Self, ActionError> {
        let mut wanted = Self::default();
        if let Some(mode) = mode {
            let mode = attempt.text(mode)?;
            let parsed = FileMode::parse(&mode);
            wanted.mode = Some(parsed.ok_or_else(|| {
                Invalid(format!("`{mode}` is not an octal mode or a symbolic one"))
            })?);
        }
        if let Some(owner) = owner {
            let owner = attempt.text(owner)?;
            let user = async |name| id(attempt, "passwd", name, 2).await;
            let group = async |name| id(attempt, "group", name, 2).await;
            (wanted.uid, wanted.gid) = match owner.split_once(':') {
                None => (Some(user(&owner).await?), None),
                Some(("", name)) => (None, Some(group(name).await?)),
                Some((name, "")) => {
                    let login_group = id(attempt, "passwd", name, 3).await?;
                    (Some(user(name).await?), Some(login_group))
                }
                Some((name, other)) => (Some(user(name).await?), Some(group(other).await?)),
            };
        }
        Ok(wanted)
    }

    pub(super) fn or_mode(self, mode: u32) -> Self {
        let mode = self.mode.or_else(|| Some(FileMode::octal(mode)));
        Self { mode, ..self }
    }

    /// Returns the user, group and mode of a new regular file, given their defaults.
    pub(super) fn of_new_file(&self, (uid, gid, mode): (u32, u32, u32)) -> (u32, u32, u32) {
        let mode = self
            .mode
            .as_ref()
            .map_or(mode, |wanted| wanted.apply(mode, false));
        (
            self.uid.unwrap_or(uid),
            self.gid.unwrap_or(gid),
            mode & 0o777,
        )
    }

    fn change(&self, entry: &Entry, stat: &Stat) -> Option<Change> {
        let (from, is_directory) = (Attributes::of(stat), kind(stat) == FileType::Directory);
        let to = Attributes {
            uid: self.uid.unwrap_or(from.uid),
            gid: self.gid.unwrap_or(from.gid),
            mode: (self.mode.as_ref())
                .map_or(from.mode, |mode| mode.apply(from.mode, is_directory)),
        };
        let path = entry.path.clone();
        (from != to).then_some(Change { path, from, to })
    }
}

impl From<known_good::Attributes> for Wanted {
    fn from(known: known_good::Attributes) -> Self {
        Self {
            uid: Some(known.uid),
            gid: Some(known.gid),
            mode: Some(FileMode::octal(known.mode)),
        }
    }
}

impl std::fmt::Display for Wanted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = [
            self.uid.map(|uid| format!("user {uid}")),
            self.gid.map(|gid| format!("group {gid}")),
            self.mode
                .as_ref()
                .map(|mode| format!("mode {}", mode.as_str())),
        ];
        f.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(", "))
    }
}

/// Returns a numeric field of a user or group. `getent` also finds accounts from a directory service.
async fn id(
    attempt: &Attempt<'_>,
    database: &str,
    name: &str,
    field: usize,
) -> Result<u32, ActionError> {
    // The kernel reads the highest ID as "no change".
    let number = |text: &str| text.parse().ok().filter(|id| *id != u32::MAX);
    if let Some(id) = number(name).filter(|_| field == 2) {
        return Ok(id);
    }
    let found = attempt.query(&["getent", "--", database, name]).await?;
    let id = found
        .stdout
        .trim_end()
        .split(':')
        .nth(field)
        .and_then(number);
    let noun = if database == "group" { "group" } else { "user" };
    id.ok_or_else(|| Invalid(format!("unknown {noun} `{name}`")))
}

/// Returns the changes for the paths or their whole trees, and the number of files in the trees
/// that were skipped.
pub(super) fn plan(
    paths: &[PathBuf],
    wanted: &Wanted,
    is_recursive: bool,
    limit: usize,
    protected: &[PathBuf],
) -> Result<(Vec<Change>, usize), ActionError> {
    let mut tree = Tree {
        wanted,
        device: 0,
        changes: vec![],
        skipped: 0,
        visited: 0,
    };
    let is_set_id = wanted
        .mode
        .as_ref()
        .is_some_and(|mode| mode.apply(0, false) & 0o6000 != 0);
    for path in paths {
        let entry = Entry::open(path, Last::Follow, Access::Own, protected)?;
        let (fd, stat) = entry.pin()?;
        let is_directory = kind(&stat) == FileType::Directory;
        if is_set_id && (is_recursive || !is_directory) {
            return Err(entry.error("change", "the mode is set-user-ID or set-group-ID"));
        }
        tree.changes.extend(wanted.change(&entry, &stat));
        if is_recursive && is_directory {
            tree.device = stat.st_dev;
            tree.visit(&entry, &fd, 0)?;
        }
        let count = tree.changes.len();
        if count > limit {
            let why = format!("{count} files need a change, but `limit` is {limit}");
            return Err(entry.error("change", why));
        }
    }
    Ok((tree.changes, tree.skipped))
}

struct Tree<'a> {
    wanted: &'a Wanted,
    device: u64,
    changes: Vec<Change>,
    skipped: usize,
    visited: usize,
}

impl Tree<'_> {
    fn visit(&mut self, parent: &Entry, fd: &OwnedFd, depth: usize) -> Result<(), ActionError> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let listing = openat(fd, ".", flags, Mode::empty()).and_then(Dir::new);
        for item in listing.map_err(|e| parent.error("read", e))? {
            let item = item.map_err(|e| parent.error("read", e))?;
            let name = OsStr::from_bytes(item.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            self.visited += 1;
            if self.visited > MAX_ENTRIES || depth > MAX_DEPTH {
                return Err(parent.error("read", "the tree is too large or too deep"));
            }
            let entry = parent.child(name)?;
            let Some(stat) = entry.stat()? else { continue };
            let is_elsewhere = kind(&stat) == FileType::Directory && stat.st_dev != self.device;
            let is_refused = entry.resolved.require(Access::Own).is_err();
            if is_elsewhere || is_refused || objection(&stat).is_some() || name.to_str().is_none() {
                self.skipped += 1;
                continue;
            }
            self.changes.extend(self.wanted.change(&entry, &stat));
            if kind(&stat) == FileType::Directory {
                self.visit(&entry, &entry.pin()?.0, depth + 1)?;
            }
        }
        Ok(())
    }
}

/// Applies every change that it can, and returns the first failure.
pub(super) fn apply(changes: &[Change], protected: &[PathBuf]) -> Result<bool, ActionError> {
    let mut outcome = Ok(false);
    for change in changes {
        let applied = apply_one(change, protected);
        outcome = outcome.and_then(|earlier| Ok(applied? || earlier));
    }
    outcome
}

fn apply_one(
    Change { path, from, to }: &Change,
    protected: &[PathBuf],
) -> Result<bool, ActionError> {
    let entry = match Entry::find(path, Last::Keep, Access::Own, protected)? {
        Some(entry) if entry.stat()?.is_some() => entry,
        _ => return Ok(false),
    };
    let (fd, stat) = entry.pin()?;
    let now = Attributes::of(&stat);
    let owner = |of: &Attributes| (of.uid, of.gid);
    let sets_owner = owner(from) != owner(to) && owner(&now) != owner(to);
    let sets_mode = from.mode != to.mode && now.mode != to.mode;
    if sets_owner && owner(&now) != owner(from) || sets_mode && now.mode != from.mode {
        return Err(entry.error("change", "another program has changed its owner or mode"));
    }
    if sets_owner {
        let (uid, gid) = (Uid::from_raw(to.uid), Gid::from_raw(to.gid));
        let done = chownat(&fd, "", Some(uid), Some(gid), AtFlags::EMPTY_PATH);
        done.map_err(|e| entry.error("set the owner of", e))?;
    }
    if sets_mode {
        // `fchmod` rejects an `O_PATH` descriptor.
        let pinned = hale_host::proc::fd_link(&fd);
        let done = chmod(pinned, Mode::from_raw_mode(to.mode));
        done.map_err(|e| entry.error("set the mode of", e))?;
    }
    Ok(sets_owner || sets_mode)
}
