//! Creates files and symbolic links. The journal holds only the hash of a new file's content.

use super::attributes::Wanted;
use super::content::{self, Edit, MAX_FILE_BYTES};
use super::entry::Entry;
use super::{State, change, counted, set_attributes, with_protected};
use crate::actions::ActionError::{self, Failed, Invalid};
use crate::actions::{Attempt, Tried, undo};
use hale_host::path::{Access, Last};
use hale_model::Digest;
use rustix::fs::{
    AtFlags, Gid, Mode, OFlags, RenameFlags, Uid, chownat, openat, readlinkat, renameat, symlinkat,
    unlinkat,
};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid};
use std::ffi::{OsStr, OsString};
use std::fs::Permissions;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

/// A user, a group and a mode.
type Ownership = (u32, u32, u32);

const DEFAULT_MODE: u32 = 0o644;

pub(super) async fn write(
    attempt: &Attempt<'_>,
    path: PathBuf,
    text: String,
    wanted: Wanted,
) -> Tried {
    let (real, old) = existing(attempt, path.clone()).await?;
    if old.is_none() {
        let defaults = (geteuid().as_raw(), getegid().as_raw(), DEFAULT_MODE);
        return create(
            attempt,
            real,
            text.into_bytes(),
            wanted.of_new_file(defaults),
        )
        .await;
    }
    // Restrict access before the new content is there.
    let attributes = set_attributes(attempt, vec![path.clone()], wanted, false, 1).await?;
    let content = super::edit(attempt, path, Edit::Whole(text)).await?;
    Ok(if content.result["changed"] == true {
        content
    } else {
        attributes
    })
}

pub(super) async fn copy(
    attempt: &Attempt<'_>,
    path: PathBuf,
    sources: Vec<PathBuf>,
    wanted: Wanted,
) -> Tried {
    let (bytes, defaults) =
        with_protected(attempt, move |protected| join(&sources, protected)).await?;
    match existing(attempt, path.clone()).await? {
        (path, None) => create(attempt, path, bytes, wanted.of_new_file(defaults)).await,
        (_, Some(old)) if old == Digest::of(&bytes) => {
            set_attributes(attempt, vec![path], wanted, false, 1).await
        }
        (path, Some(_)) => Err(Failed(format!(
            "failed to create {}: it exists with other content",
            path.display()
        ))),
    }
}

/// Returns the content of the files, the owner of the first, and their common permissions.
fn join(sources: &[PathBuf], protected: &[PathBuf]) -> Result<(Vec<u8>, Ownership), ActionError> {
    let (mut joined, mut first) = (vec![], None);
    for source in sources {
        let entry = Entry::open(source, Last::Follow, Access::Read, protected)?;
        let (file, bytes) = content::read_bytes(&entry)?;
        let metadata = file.metadata().map_err(|e| entry.error("read", e))?;
        let (_, _, mode) = first.get_or_insert((metadata.uid(), metadata.gid(), metadata.mode()));
        // A private key must not become as readable as its certificate.
        *mode &= metadata.mode();
        if joined.last().is_some_and(|last| *last != b'\n') {
            joined.push(b'\n');
        }
        joined.extend(bytes);
        if joined.len() as u64 > MAX_FILE_BYTES {
            return Err(entry.error("copy", "the result is larger than 4 MiB"));
        }
    }
    Ok((
        joined,
        first.ok_or_else(|| Invalid("`source` is empty".into()))?,
    ))
}

/// Returns the resolved path, and the hash of the file if there is one.
async fn existing(
    attempt: &Attempt<'_>,
    path: PathBuf,
) -> Result<(PathBuf, Option<Digest>), ActionError> {
    with_protected(attempt, move |protected| {
        let entry = Entry::open(&path, Last::Follow, Access::Write, protected)?;
        Ok((entry.path.clone(), digest(&entry)?))
    })
    .await
}

fn digest(entry: &Entry) -> Result<Option<Digest>, ActionError> {
    let read = |_| Ok(Digest::of(&content::read_bytes(entry)?.1));
    entry.stat()?.map(read).transpose()
}

async fn create(
    attempt: &Attempt<'_>,
    path: PathBuf,
    bytes: Vec<u8>,
    (uid, gid, mode): Ownership,
) -> Tried {
    let previous = State::Absent {
        path: path.clone(),
        content: Digest::of(&bytes),
    };
    attempt.remember(undo::State::Path(previous)).await?;
    with_protected(attempt, move |protected| {
        let entry = Entry::open(&path, Last::Keep, Access::Replace, protected)?;
        let created = content::install(&entry, &bytes, RenameFlags::NOREPLACE, |file| {
            fchown(file, Some(uid), Some(gid))?;
            file.set_permissions(Permissions::from_mode(mode))
        });
        created.map_err(|e| entry.error("create", e))?;
        Ok(counted(1, format!("created {}", path.display())))
    })
    .await
}

/// Removes a file that a step created, unless it has changed since.
pub(super) fn remove(
    path: &Path,
    content: Digest,
    protected: &[PathBuf],
) -> Result<bool, ActionError> {
    let Some(entry) = Entry::find(path, Last::Keep, Access::Replace, protected)? else {
        return Ok(false);
    };
    match digest(&entry)? {
        None => Ok(false),
        Some(now) if now != content => Err(entry.error("remove", "another program has changed it")),
        Some(_) => {
            let removed = unlinkat(&entry.directory, &entry.name, AtFlags::empty());
            removed.map(|()| true).map_err(|e| entry.error("remove", e))
        }
    }
}

pub(super) async fn symlink(attempt: &Attempt<'_>, path: PathBuf, target: PathBuf) -> Tried {
    let (path, old) = with_protected(attempt, move |protected| {
        let entry = Entry::open(&path, Last::Keep, Access::Replace, protected)?;
        Ok((entry.path.clone(), target_of(&entry)?))
    })
    .await?;
    let message = format!("{} points to {}", path.display(), target.display());
    let new = Some(target);
    let state = |from: &Option<PathBuf>, to: &Option<PathBuf>| State::Link {
        path: path.clone(),
        from: from.clone(),
        to: to.clone(),
    };
    let changed = change(attempt, state(&new, &old), state(&old, &new)).await?;
    Ok(counted(changed.into(), message))
}

fn target_of(entry: &Entry) -> Result<Option<PathBuf>, ActionError> {
    match readlinkat(&entry.directory, &entry.name, vec![]) {
        Ok(target) => Ok(Some(OsString::from_vec(target.into_bytes()).into())),
        Err(Errno::NOENT) => Ok(None),
        Err(Errno::INVAL) => Err(entry.error("replace", "it is not a symbolic link")),
        Err(e) => Err(entry.error("read", e)),
    }
}

pub(super) fn set_link(
    path: &Path,
    from: Option<PathBuf>,
    to: Option<PathBuf>,
    protected: &[PathBuf],
) -> Result<bool, ActionError> {
    let entry = Entry::open(path, Last::Keep, Access::Replace, protected)?;
    let directory = &entry.directory;
    let done = match (target_of(&entry)?, to) {
        (now, to) if now == to => return Ok(false),
        (now, _) if now != from => {
            return Err(entry.error("link", "another program has changed it"));
        }
        (_, None) => unlinkat(directory, &entry.name, AtFlags::empty()),
        (_, Some(target)) => {
            let temporary = content::temporary(&entry);
            symlinkat(target, directory, &temporary)
                .and_then(|()| keep_link_owner(&entry, &temporary))
                .and_then(|()| renameat(directory, &temporary, directory, &entry.name))
        }
    };
    done.map(|()| true).map_err(|e| entry.error("link", e))
}

/// Gives a new link the owner of the one that it replaces. Otherwise, a rollback would turn an
/// account's link into one of root's, which may lead anywhere.
fn keep_link_owner(entry: &Entry, new: &OsStr) -> rustix::io::Result<()> {
    let Some(old) = entry
        .resolved
        .metadata()
        .ok()
        .filter(|old| old.uid() != 0 && geteuid().is_root())
    else {
        return Ok(());
    };
    set_link_owner(entry, new, old.uid(), old.gid())
}

/// Sets the owner of a new link beside an entry.
pub(super) fn set_link_owner(
    entry: &Entry,
    new: &OsStr,
    uid: u32,
    gid: u32,
) -> rustix::io::Result<()> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let link = openat(&entry.directory, new, flags, Mode::empty())?;
    // This fails if another kind of file has taken the name meanwhile.
    readlinkat(&link, "", vec![])?;
    let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
    chownat(&link, "", Some(uid), Some(gid), AtFlags::EMPTY_PATH)
}
