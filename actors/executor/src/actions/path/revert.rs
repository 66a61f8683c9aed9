//! Returns one path to an earlier version. The rejected one is first copied to the data directory,
//! and one rename replaces it, so the path always has one whole version.

use super::attributes::Wanted;
use super::content::ExtendedAttributes;
use super::entry::Entry;
use super::{State, content, create, directory, set_attributes, with_protected};
use crate::actions::ActionError::{self, Refused};
use crate::actions::{Attempt, kept, undo};
use hale_host::path::{Access, Last};
use hale_model::{Digest, ServiceName};
use hale_snapshots::known_good::{Attributes, Goal, Revert};
use rustix::fs::{AtFlags, RenameFlags, renameat, symlinkat, unlinkat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::fs::{File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const ACL_ATTRIBUTE: &str = "system.posix_acl_access";
/// The directory of the rejected versions, in the data directory.
const REJECTED: &str = "rejected";
/// The limit for a rejected file, which is also that for planning its restore.
const MAX_REJECTED_BYTES: u64 = 16 << 20;
pub(super) const CHANGED_MEANWHILE: &str = "another program has changed it";

/// What is at a path, except for a file's bytes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Version {
    state: Goal,
    /// `None` leaves what a new file inherits from its directory.
    extended: Option<ExtendedAttributes>,
    modified: Option<SystemTime>,
}

/// A rejected version, which a rollback puts back in place of the restored one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rejected {
    path: PathBuf,
    version: Version,
    /// The copy of its bytes.
    copy: Option<PathBuf>,
    restored: Goal,
}

/// Applies a revert, unless an interrupted attempt has done so.
pub(in crate::actions) async fn apply(
    attempt: &Attempt<'_>,
    service: &ServiceName,
    revert: &Revert,
) -> Result<(), ActionError> {
    for (path, known) in &revert.directories {
        directory(attempt, path.clone(), Wanted::from(*known)).await?;
    }
    let bytes = match &revert.goal {
        Goal::Directory => return Ok(()),
        Goal::Attributes(known) => {
            let paths = vec![revert.path.clone()];
            return set_attributes(attempt, paths, Wanted::from(*known), false, 1)
                .await
                .map(drop);
        }
        Goal::File(digest, _) => attempt
            .tools
            .resources
            .known_good
            .content(service, digest)?,
        _ => vec![],
    };
    let data_dir = attempt.tools.data_dir.clone();
    let data_dir =
        data_dir.ok_or_else(|| Refused("a restore needs a node's data directory".into()))?;
    let (owned, run) = (revert.clone(), attempt.context.execution.to_string());
    let keep = move |protected: &[PathBuf]| {
        Rejected::keep(
            &open(&owned.path, protected)?,
            &owned,
            &data_dir.join(REJECTED),
            &run,
        )
    };
    let Some(rejected) = with_protected(attempt, keep).await? else {
        return Ok(());
    };
    let previous = State::Rejected(Box::new(rejected.clone()));
    attempt.remember(undo::State::Path(previous)).await?;
    let wanted = rejected.version.successor(revert);
    with_protected(attempt, move |protected| {
        let entry = open(&rejected.path, protected)?;
        replace(&entry, &rejected.version.state, &wanted, &bytes).map(drop)
    })
    .await
}

/// Returns where the rejected versions of a step are kept.
pub(in crate::actions) fn copies(attempt: &Attempt<'_>) -> Vec<String> {
    let states = attempt.context.undo.of_step(&attempt.perform.step.name);
    let mut all = Vec::from_iter(states.into_iter().filter_map(|state| match state {
        undo::State::Path(State::Rejected(rejected)) => Some(rejected.copy?.display().to_string()),
        _ => None,
    }));
    all.dedup();
    all
}

/// Opens an entry, unless a link has appeared on the way to it.
fn open(path: &Path, protected: &[PathBuf]) -> Result<Entry, ActionError> {
    let entry = Entry::open(path, Last::Keep, Access::Replace, protected)?;
    match entry.path == path {
        true => Ok(entry),
        false => Err(Refused(format!(
            "{} leads to another place now",
            path.display()
        ))),
    }
}

impl Rejected {
    /// Copies what a revert replaces. Returns `None` if the path is restored already.
    fn keep(
        entry: &Entry,
        revert: &Revert,
        directory: &Path,
        run: &str,
    ) -> Result<Option<Self>, ActionError> {
        let (version, bytes) = Version::read(entry).map_err(|e| entry.error("read", e))?;
        if version.state.has_content_of(&revert.goal) {
            return Ok(None);
        } else if !revert.starts_from(&version.state) {
            return Err(entry.error("restore", CHANGED_MEANWHILE));
        }
        let name = match version.state {
            Goal::File(..) => Some(entry.path.clone()),
            Goal::Link(..) => Some(entry.path.with_added_extension("link")),
            _ => None,
        };
        let copy = name
            .map(|name| kept::write(directory, run, &name, &bytes))
            .transpose();
        Ok(Some(Self {
            copy: copy.map_err(|e| {
                entry.error("keep a copy of", format!("{}: {e}", directory.display()))
            })?,
            path: entry.path.clone(),
            restored: revert.goal.clone(),
            version,
        }))
    }

    pub(super) fn put_back(&self, protected: &[PathBuf]) -> Result<bool, ActionError> {
        let entry = open(&self.path, protected)?;
        let bytes = self.copy.as_deref().map_or(Ok(vec![]), kept::read);
        let bytes = bytes.map_err(|e| entry.error("read the copy of", e))?;
        if matches!(self.version.state, Goal::File(digest, _) if digest != Digest::of(&bytes)) {
            return Err(entry.error("put back", "its copy is damaged"));
        }
        replace(&entry, &self.restored, &self.version, &bytes)
    }
}

impl Version {
    fn of(state: Goal) -> Self {
        Self {
            state,
            extended: None,
            modified: None,
        }
    }

    /// Returns the version at an entry, with a file's bytes or a link's target.
    fn read(entry: &Entry) -> io::Result<(Self, Vec<u8>)> {
        let Ok(metadata) = entry.resolved.metadata() else {
            return Ok((Self::of(Goal::Absent), vec![]));
        };
        if metadata.is_symlink() {
            let target = entry.resolved.link_target()?;
            let bytes = target.as_os_str().as_encoded_bytes().to_vec();
            return Ok((Self::of(Goal::Link(target, metadata.into())), bytes));
        }
        let (file, mut bytes) = (entry.resolved.open()?, vec![]);
        (&file)
            .take(MAX_REJECTED_BYTES + 1)
            .read_to_end(&mut bytes)?;
        let version = Self {
            state: Goal::File(Digest::of(&bytes), metadata.into()),
            extended: Some(content::extended_attributes(&file)?),
            modified: metadata.modified().ok(),
        };
        Ok((version, bytes))
    }

    /// Returns the version with which a revert replaces this one. It never widens access.
    fn successor(&self, revert: &Revert) -> Self {
        let (Goal::File(_, now), Goal::File(digest, known)) = (&self.state, &revert.goal) else {
            return Self::of(revert.goal.clone());
        };
        let attributes = known.narrowed_to(*now, revert.account);
        // An account must not read another user's file through an ACL on its own replacement.
        let extended = self.extended.clone().filter(|_| attributes.uid == now.uid);
        Self {
            extended: Some(extended.unwrap_or_default()),
            ..Self::of(Goal::File(*digest, attributes))
        }
    }

    fn write(&self, entry: &Entry, attributes: Attributes, bytes: &[u8]) -> io::Result<()> {
        content::install(entry, bytes, RenameFlags::empty(), |file| {
            let directory_owner = rustix::fs::fstat(&entry.directory)?.st_uid;
            match self.extended {
                Some(_) => drop_acl(file)?,
                None => drop_foreign_acl(file, directory_owner, attributes.uid)?,
            }
            fchown(file, Some(attributes.uid), Some(attributes.gid))?;
            content::set_extended_attributes(file, self.extended.as_deref().unwrap_or_default())?;
            file.set_permissions(Permissions::from_mode(attributes.mode & 0o777))?;
            self.modified.map_or(Ok(()), |at| file.set_modified(at))?;
            // The sync can take seconds, and an edit in that time must not be lost.
            file.sync_all()?;
            let identity = |m: &std::fs::Metadata| (m.ino(), m.ctime(), m.ctime_nsec());
            let now = hale_host::path::resolve(&entry.path, Last::Keep)?;
            match now.metadata().ok().map(identity) == entry.resolved.metadata().ok().map(identity)
            {
                true => Ok(()),
                false => Err(io::Error::other(CHANGED_MEANWHILE)),
            }
        })
    }
}

/// Replaces the `expected` state of an entry in one step. Returns whether that was necessary.
fn replace(
    entry: &Entry,
    expected: &Goal,
    wanted: &Version,
    bytes: &[u8],
) -> Result<bool, ActionError> {
    let (directory, temporary) = (&entry.directory, content::temporary(entry));
    let (now, _) = Version::read(entry).map_err(|e| entry.error("read", e))?;
    let replaced = match &wanted.state {
        state if now.state.has_content_of(state) => return Ok(false),
        _ if !now.state.has_content_of(expected) => Err(io::Error::other(CHANGED_MEANWHILE)),
        Goal::File(_, attributes) => wanted.write(entry, *attributes, bytes),
        // The link gets its known owner, because one of root's could lead anywhere.
        Goal::Link(target, known) => symlinkat(target, directory, &temporary)
            .and_then(|()| create::set_link_owner(entry, &temporary, known.uid, known.gid))
            .and_then(|()| renameat(directory, &temporary, directory, &entry.name))
            .map_err(Into::into),
        _ => unlinkat(directory, &entry.name, AtFlags::empty()).map_err(Into::into),
    };
    replaced
        .map(|()| true)
        .map_err(|e| entry.error("restore", e))
}

/// Removes the ACL that a new file inherits from another account's directory. That account could
/// otherwise delete a file that it cannot read, and read the restored one.
pub(super) fn drop_foreign_acl(file: &File, directory_owner: u32, owner: u32) -> Result<(), Errno> {
    if directory_owner == 0 || directory_owner == owner {
        return Ok(());
    }
    drop_acl(file)
}

fn drop_acl(file: &File) -> Result<(), Errno> {
    match rustix::fs::fremovexattr(file, ACL_ATTRIBUTE) {
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{XattrFlags, fgetxattr, fsetxattr};

    #[test]
    fn only_the_acl_from_another_accounts_directory_is_dropped() {
        let file = tempfile::tempfile().unwrap();
        let mut acl = vec![2_u8, 0, 0, 0];
        // The owner, user 7, the group, the mask and all others may read.
        for tag in [1_u8, 2, 4, 16, 32] {
            acl.extend_from_slice(&[tag, 0, 4, 0, 7, 0, 0, 0]);
        }
        let is_supported = fsetxattr(&file, ACL_ATTRIBUTE, &acl, XattrFlags::empty()).is_ok();
        for (directory_owner, remains) in [(0, is_supported), (7, false), (7, false)] {
            drop_foreign_acl(&file, directory_owner, 0).unwrap();
            let found = fgetxattr(&file, ACL_ATTRIBUTE, &mut [0_u8; 64][..]);
            assert_eq!(found.is_ok(), remains);
        }
    }
}
