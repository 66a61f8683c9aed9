//! Returns one path to its known good state, with the journaled operations of the `file` step.

use super::attributes::Wanted;
use super::entry::{Entry, kind};
use super::{State, change, content, create, directory, set_attributes, with_protected};
use crate::actions::ActionError::{self, Refused};
use crate::actions::{Attempt, undo};
use hale_host::known_good::{Attributes, Goal, Revert};
use hale_host::path::{Access, Last};
use hale_model::{Digest, ServiceName};
use rustix::fs::{FileType, RenameFlags, renameat_with, symlinkat};
use rustix::io::Errno;
use std::fs::{File, Permissions};
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::{Path, PathBuf};

const ACL_ATTRIBUTE: &str = "system.posix_acl_access";

/// Applies a revert, and returns where the rejected version is kept.
pub(in crate::actions) async fn apply(
    attempt: &Attempt<'_>,
    service: &ServiceName,
    revert: &Revert,
) -> Result<Option<String>, ActionError> {
    for (path, known) in &revert.directories {
        directory(attempt, path.clone(), Wanted::from(*known)).await?;
    }
    let path = revert.path.clone();
    match &revert.goal {
        Goal::Directory => Ok(None),
        Goal::Attributes(known) => {
            set_attributes(attempt, vec![path], Wanted::from(*known), false, 1).await?;
            Ok(None)
        }
        Goal::Absent => Ok(set_aside(attempt, path).await?.0),
        Goal::File(digest, known) => {
            let bytes = attempt.tools.clients.known_good.content(service, digest)?;
            let (kept, rejected) = set_aside(attempt, path.clone()).await?;
            write(attempt, path, bytes, *known, rejected).await?;
            Ok(kept)
        }
        Goal::Link(target, known) => {
            let (kept, _) = set_aside(attempt, path.clone()).await?;
            link(attempt, path, target.clone(), *known).await?;
            Ok(kept)
        }
    }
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

/// Renames what is at a path, which keeps its owner and mode. Returns the new path, and the file if
/// it is a regular one. Include patterns skip a name that is hidden and ends like a backup's.
async fn set_aside(
    attempt: &Attempt<'_>,
    path: PathBuf,
) -> Result<(Option<String>, Option<File>), ActionError> {
    let name = path.file_name().unwrap_or_default().display().to_string();
    let kept = path.with_file_name(format!(".{name}.hale-{}~", attempt.context.execution));
    let from = path.clone();
    let (exists, file) = with_protected(attempt, move |protected| {
        let entry = open(&from, protected)?;
        match entry.stat()?.map(|stat| kind(&stat)) {
            Some(FileType::Directory) => Err(entry.error("replace", "it is a directory")),
            found => Ok((found.is_some(), entry.resolved.open().ok())),
        }
    })
    .await?;
    if exists {
        let moved = |from: &Path, to: &Path| State::Moved {
            from: from.into(),
            to: to.into(),
        };
        change(attempt, moved(&kept, &path), moved(&path, &kept)).await?;
    }
    Ok((exists.then(|| kept.display().to_string()), file))
}

async fn write(
    attempt: &Attempt<'_>,
    path: PathBuf,
    bytes: Vec<u8>,
    known: Attributes,
    rejected: Option<File>,
) -> Result<(), ActionError> {
    let previous = State::Absent {
        path: path.clone(),
        content: Digest::of(&bytes),
    };
    attempt.remember(undo::State::Path(previous)).await?;
    // An account must not read another user's file through an ACL on its own replacement.
    let is_owners =
        move |file: &File| rustix::fs::fstat(file).is_ok_and(|stat| stat.st_uid == known.uid);
    with_protected(attempt, move |protected| {
        let entry = open(&path, protected)?;
        let written = content::install(&entry, &bytes, RenameFlags::NOREPLACE, |file| {
            drop_foreign_acl(file, rustix::fs::fstat(&entry.directory)?.st_uid, known.uid)?;
            fchown(file, Some(known.uid), Some(known.gid))?;
            if let Some(rejected) = rejected.filter(is_owners) {
                content::copy_extended_attributes(&rejected, file)?;
            }
            file.set_permissions(Permissions::from_mode(known.mode & 0o777))
        });
        written.map_err(|e| entry.error("restore", e))
    })
    .await
}

/// Removes the ACL that a new file inherits from another account's directory. That account could
/// otherwise delete a file that it cannot read, and read the restored one.
fn drop_foreign_acl(file: &File, directory_owner: u32, owner: u32) -> Result<(), Errno> {
    if directory_owner == 0 || directory_owner == owner {
        return Ok(());
    }
    match rustix::fs::fremovexattr(file, ACL_ATTRIBUTE) {
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
        other => other,
    }
}

/// Creates a link with its known owner, because one of root's could lead anywhere.
async fn link(
    attempt: &Attempt<'_>,
    path: PathBuf,
    target: PathBuf,
    known: Attributes,
) -> Result<(), ActionError> {
    let previous = State::Link {
        path: path.clone(),
        from: Some(target.clone()),
        to: None,
    };
    attempt.remember(undo::State::Path(previous)).await?;
    with_protected(attempt, move |protected| {
        let entry = open(&path, protected)?;
        let directory = &entry.directory;
        let created = match known.uid {
            // A link of root's that has been renamed counts as placed by the directory's writers.
            0 => symlinkat(target, directory, &entry.name),
            _ => {
                let (new, flags) = (content::temporary(&entry), RenameFlags::NOREPLACE);
                symlinkat(target, directory, &new)
                    .and_then(|()| create::set_link_owner(&entry, &new, known.uid, known.gid))
                    .and_then(|()| renameat_with(directory, &new, directory, &entry.name, flags))
            }
        };
        created.map_err(|e| entry.error("link", e))
    })
    .await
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
